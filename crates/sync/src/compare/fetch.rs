//! A walk through the tree of a peer, and the records that it has brought.

use std::time::Duration;

use rs2p_base::Time;
use rs2p_wire::{Limits, Message};

use super::history::Outcome;
use super::staged::Staged;
use crate::horizon::Horizon;
use crate::merkle::{FAN_OUT, Hash, Part, Tree};
use crate::messages::{MAX_KNOWN, MAX_PARTS, Question};
use crate::store::Store;

/// A fetch from one peer. Records arrive in the order of their positions, so the keys of an update are spread over
/// all of it. They are staged, as the messages that brought them, and applied together when the walk has ended.
#[derive(Debug)]
pub(super) struct Fetch {
    /// The number of the last question.
    pub(super) question: u64,
    began: Time,
    /// That of the peer at the beginning. A later one can cover what has replaced the staged records there.
    pub(super) horizon: Horizon,
    /// When the peer last answered.
    pub(super) heard: Time,
    /// Parts that differ.
    parts: Vec<Part>,
    /// How many parts the peer has described.
    described: usize,
    /// Whether parts were left out, because there were too many.
    pub(super) is_partial: bool,
    staged: Staged,
    staged_bytes: usize,
    /// Bytes of all messages with records.
    pub(super) received: usize,
    /// What became of the records that were applied.
    pub(super) outcome: Outcome,
}

impl Fetch {
    pub(super) fn new(now: Time, horizon: Horizon) -> Self {
        Self {
            question: 0,
            began: now,
            horizon,
            heard: now,
            parts: vec![Part::ALL],
            described: 0,
            is_partial: false,
            staged: Staged::default(),
            staged_bytes: 0,
            received: 0,
            outcome: Outcome::default(),
        }
    }

    /// Whether fetches from other peers should wait. They would bring the same records once more.
    /// `last_bytes`: when the link last received anything, which can be a part of a long message.
    pub(super) fn has_turn(&self, now: Time, last_bytes: Time) -> bool {
        let earned = Duration::from_secs((self.staged_bytes / BYTES_PER_SECOND) as u64);
        let heard = if self.received > 0 { self.heard.max(last_bytes) } else { self.heard };
        now.since(heard) < (QUIET + earned).min(TIMEOUT)
            && now.since(self.began) < LONGEST_TURN + earned
    }

    /// The questions about the next parts that differ; none at the end of the walk.
    pub(super) fn next_questions(&mut self, tree: &Tree, limits: &Limits) -> Vec<Question> {
        // The questions have to fit into a message, and so do the hashes that answer them.
        let (room, most_parts) = (room(limits), most_parts(limits));
        let most_hashes = (room / size_of::<Hash>()).clamp(SMALL, MAX_KNOWN);
        let (mut questions, mut hashes) = (Vec::new(), 0);
        while questions.len() < most_parts
            && hashes + SMALL <= most_hashes
            && let Some(part) = self.parts.pop()
        {
            let question = question(tree, part);
            hashes += question.known.as_ref().map_or(0, Vec::len);
            questions.push(question);
        }
        questions
    }

    pub(super) fn on_hashes(&mut self, tree: &mut Tree, parts: &[(Part, [Hash; FAN_OUT])]) {
        for (part, hashes) in parts {
            self.described += 1;
            if self.described > MAX_DESCRIBED || self.parts.len() >= MAX_WAITING {
                self.is_partial = true;
                return;
            }
            for (part, hash) in part.split().zip(hashes) {
                if *hash != Hash::default() && tree.hash(part) != *hash {
                    self.parts.push(part);
                }
            }
        }
    }

    pub(super) fn stage(&mut self, message: &Message) {
        let bytes = message.body().len() + AROUND_MESSAGE;
        self.staged_bytes += bytes;
        self.received += bytes;
        self.staged.push(message);
    }

    pub(super) fn staged_bytes(&self) -> usize {
        self.staged_bytes
    }

    pub(super) fn take_staged(&mut self) -> Staged {
        self.staged_bytes = 0;
        std::mem::take(&mut self.staged)
    }
}

/// How many parts one message describes.
pub(super) fn most_parts(limits: &Limits) -> usize {
    (room(limits) / size_of::<[Hash; FAN_OUT]>()).clamp(1, MAX_PARTS)
}

fn room(limits: &Limits) -> usize {
    limits.frame.min(limits.decompressed) as usize / 2
}

/// Bytes that all fetches together may stage: the messages of a full replica with these limits.
pub(super) fn max_staged(store: &Store) -> usize {
    let (config, signs) = (&store.config, store.signs);
    let (keys, bytes) = config.merged_limits();
    let records = config.max_tombstones.saturating_mul(3).saturating_add(keys);
    let around = records.saturating_mul(if signs { 256 } else { 64 });
    let dead = config.max_tombstone_bytes.saturating_mul(3);
    bytes.saturating_add(dead).saturating_add(around)
}

/// What to ask about a part that differs.
fn question(tree: &Tree, part: Part) -> Question {
    let is_small = tree.count(part) <= SMALL || part.depth == Part::DEEPEST;
    let known = is_small.then(|| {
        let mut after = None;
        let items = std::iter::from_fn(|| {
            let item = tree.next(part, after.as_ref())?;
            after = Some((item.position, item.key));
            Some(item.hash)
        });
        items.take(SMALL).collect()
    });
    Question { part, known }
}

/// While one peer sends records, a node does not fetch from others until that peer has paused for this long.
pub(super) const QUIET: Duration = Duration::from_millis(200);
/// A peer that is silent for this long loses its turn, however much it has sent.
pub(super) const TIMEOUT: Duration = Duration::from_secs(5);
/// No peer keeps the others waiting for longer than this, unless it sends fast enough.
const LONGEST_TURN: Duration = Duration::from_secs(30);
const BYTES_PER_SECOND: usize = 64 << 10;
/// A part with up to so many records is fetched by naming those that this node has.
const SMALL: usize = 64;
/// Parts that a peer can describe in one fetch. More is no tree of an honest peer.
const MAX_DESCRIBED: usize = 1 << 18;
/// Parts that wait to be asked about. An honest peer causes fewer.
const MAX_WAITING: usize = 1 << 16;
/// Memory that a message takes besides its bytes.
const AROUND_MESSAGE: usize = 256;
