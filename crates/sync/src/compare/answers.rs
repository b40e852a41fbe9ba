//! What a peer has asked for, and is still to be sent.

use std::collections::VecDeque;

use rs2p_base::LinkId;

use super::changes::{Changes, Round};
use super::fetch::most_parts;
use super::probes::Probes;
use crate::context::{Cx, limits};
use crate::horizon::Horizon;
use crate::key::Key;
use crate::merkle::{FAN_OUT, Hash, Part};
use crate::messages::{self, MAX_KNOWN, Question};
use crate::store::Store;

/// The answers to the questions of one peer.
#[derive(Debug, Default)]
pub(super) struct Answers {
    queue: VecDeque<Answer>,
    /// While the peer fetches.
    changes: Option<Changes>,
    /// Whether the peer has asked for a record that its horizon covers.
    pub(super) has_withheld: bool,
    probes: Probes,
}

#[derive(Debug)]
enum Answer {
    /// The hashes below these parts.
    Hashes(Vec<Part>),
    /// The records of a part, without those with these hashes, which are in order, and those up to a key.
    Records { part: Part, known: Vec<Hash>, after: Option<(u64, Key)> },
    /// The records that have changed during the fetch, unless they are sent already.
    Changes,
    /// A round of them.
    Round(Round),
    /// Nothing more: the question with this number is answered.
    Done(u64),
}

impl Answers {
    pub(super) fn is_empty(&self) -> bool {
        self.queue.is_empty()
    }

    /// Whether changes have to be [noted](Self::on_changes).
    pub(super) fn follows_changes(&self) -> bool {
        self.changes.is_some()
    }

    /// Returns whether there was room for them.
    pub(super) fn push(&mut self, number: u64, questions: Vec<Question>) -> bool {
        let hashes = self.queue.iter().map(|answer| match answer {
            Answer::Records { known, .. } => known.len(),
            _ => 0,
        });
        if hashes.sum::<usize>() > MAX_KNOWN || self.queue.len() + questions.len() >= MAX_ANSWERS {
            return false;
        }
        if questions.iter().any(|question| question.part == Part::ALL) {
            self.changes = Some(Changes::default());
            self.probes.on_fetch_begun();
        }
        let is_of_fetch = self.probes.has_any()
            || questions.iter().any(|question| question.part.depth < Part::DEEPEST);
        let mut split = Vec::new();
        for Question { part, known } in questions {
            match known {
                None => split.push(part),
                Some(mut known) => {
                    known.sort_unstable();
                    self.queue.push_back(Answer::Records { part, known, after: None });
                }
            }
        }
        if !split.is_empty() {
            self.queue.push_back(Answer::Hashes(split));
        }
        if is_of_fetch {
            self.queue.push_back(Answer::Changes);
        }
        self.queue.push_back(Answer::Done(number));
        true
    }

    pub(super) fn on_changes(&mut self, store: &Store, positions: &[u64]) {
        if let Some(changes) = &mut self.changes {
            changes.note(&store.table, positions);
        }
    }

    /// The peer has completed its fetch, or given it up.
    pub(super) fn on_fetch_ended(&mut self) {
        self.changes = None;
    }

    /// Sends at most one message. Returns the number of a question that is answered, for the state to complete it.
    pub(super) fn send_next(
        &mut self,
        cx: &mut Cx<'_>,
        store: &mut Store,
        link: LinkId,
        theirs: &Horizon,
    ) -> Option<u64> {
        let probes = self.probes.take_due(most_parts(&limits(cx)));
        if !probes.is_empty() {
            self.queue.push_front(Answer::Hashes(probes));
        }
        match self.queue.front_mut()? {
            Answer::Done(number) => {
                let number = *number;
                self.queue.pop_front();
                return Some(number);
            }
            Answer::Hashes(parts) => {
                let hashes = |part: &Part| {
                    let mut below = [Hash::default(); FAN_OUT];
                    for (hash, part) in below.iter_mut().zip(part.split()) {
                        *hash = store.table.tree.hash(part);
                    }
                    (*part, below)
                };
                let hashes: Vec<_> = parts.iter().map(hashes).collect();
                self.queue.pop_front();
                messages::send_hashes(cx, link, &hashes);
            }
            Answer::Records { .. } => self.send_records(cx, store, link, theirs),
            Answer::Changes => {
                let round = self.changes.as_mut().map(|changes| changes.next_round(&store.table));
                if round.as_ref().is_none_or(Round::is_last) {
                    self.queue.pop_front();
                }
                if let Some(round) = round {
                    self.queue.push_front(Answer::Round(round));
                }
            }
            Answer::Round(round) => {
                let (mut records, mut bytes) = (Vec::new(), 0);
                while bytes < MAX_RECORDS {
                    let Some((position, key, record)) = round.next(&store.table) else {
                        self.queue.pop_front();
                        break;
                    };
                    // Whether the peer has a changed record is not known, so an old one is no suspect.
                    let is_old = record.live().is_some() && theirs.covers(record.origin());
                    if !is_old && !store.withheld.contains(position) {
                        bytes += record.sent_size(&key);
                        records.push((key, record));
                    }
                }
                messages::send_records(cx, link, records);
            }
        }
        None
    }

    /// Sends a message's worth of the records that come next. Several questions can share a message.
    fn send_records(&mut self, cx: &mut Cx<'_>, store: &mut Store, link: LinkId, theirs: &Horizon) {
        let table = &store.table;
        let (mut records, mut suspects, mut has_guesses) = (Vec::new(), Vec::new(), false);
        let (mut bytes, mut looked_at) = (0, 0);
        while bytes < MAX_RECORDS && looked_at < MAX_LOOKED_AT {
            let Some(Answer::Records { part, known, after }) = self.queue.front_mut() else {
                break;
            };
            let items = table.tree.next_run(*part, after.as_ref());
            // The peer has a record of this key. It rejects an old one that its horizon bars.
            let is_held = part.depth == Part::DEEPEST && !known.is_empty();
            let mut last = None;
            for item in items {
                if last.is_some() && bytes >= MAX_RECORDS {
                    break;
                }
                looked_at += 1;
                if known.binary_search(&item.hash).is_ok() {
                    self.probes.on_shared();
                } else if let Some(record) = table.get(&item.key) {
                    let is_covered = table.is_covered(&item.key, &record, theirs);
                    if is_covered && !is_held {
                        self.probes.on_covered(item.position);
                    } else if (is_covered && !store.withheld.is_certain(item.position))
                        || !store.withheld.contains(item.position)
                    {
                        bytes += record.sent_size(&item.key);
                        records.push((item.key.clone(), record));
                    }
                }
                last = Some((item.position, item.key));
            }
            if last.is_some() {
                *after = last;
            } else {
                let (missing, is_guess) = self.probes.end_part(known.len());
                suspects.extend(missing);
                has_guesses |= is_guess;
                self.queue.pop_front();
            }
        }
        // A part can take several messages, and its keys can be written in between.
        suspects.retain(|at| {
            let Some(key) = store.key_at(*at) else { return false };
            table.get(&key).is_some_and(|record| table.is_covered(&key, &record, theirs))
        });
        if !suspects.is_empty() {
            self.has_withheld = true;
            store.withheld.suspect(theirs, &suspects, has_guesses);
        }
        messages::send_records(cx, link, records);
    }
}

/// Bytes of records in a message, unless a single one is larger.
const MAX_RECORDS: usize = 64 << 10;
/// Records that are looked at for one message.
const MAX_LOOKED_AT: usize = 4_096;
/// Questions of one peer that wait for an answer. An honest peer asks up to 256 at once.
const MAX_ANSWERS: usize = 1_024;
