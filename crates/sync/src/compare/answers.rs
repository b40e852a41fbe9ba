//! What a peer has asked for, and is still to be sent.

use std::collections::{BTreeSet, VecDeque};

use rs2p_base::LinkId;

use super::fetch::most_parts;
use super::probes::Probes;
use crate::context::{Cx, limits};
use crate::horizon::Horizon;
use crate::key::Key;
use crate::merkle::{FAN_OUT, Hash, Part};
use crate::messages::{self, MAX_KNOWN, Question};
use crate::record::Record;
use crate::store::Store;

/// The answers to the questions of one peer.
#[derive(Debug, Default)]
pub(super) struct Answers {
    queue: VecDeque<Answer>,
    /// While the peer fetches: the positions of records that have changed since it began. They are sent before an
    /// answer ends, so that the peer gets the replica as it is at that moment, and no part of an update.
    changed: Option<BTreeSet<u64>>,
    /// Whether there were too many of them.
    is_torn: bool,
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
    /// A record that has changed during the fetch.
    Changed(u64),
    /// Nothing more: the question is answered. It belongs to a fetch, or was about single keys.
    Done { number: u64, is_of_fetch: bool },
}

impl Answers {
    pub(super) fn is_empty(&self) -> bool {
        self.queue.is_empty()
    }

    /// Whether changes have to be [noted](Self::on_changes).
    pub(super) fn follows_changes(&self) -> bool {
        self.changed.is_some()
    }

    pub(super) fn is_torn(&self) -> bool {
        self.is_torn
    }

    /// Returns whether there was room for them. `is_staging`: the peer applies a fetch as a whole.
    pub(super) fn push(&mut self, number: u64, questions: Vec<Question>, is_staging: bool) -> bool {
        let hashes = self.queue.iter().map(|answer| match answer {
            Answer::Records { known, .. } => known.len(),
            _ => 0,
        });
        if hashes.sum::<usize>() > MAX_KNOWN || self.queue.len() + questions.len() >= MAX_ANSWERS {
            return false;
        }
        if is_staging && questions.iter().any(|it| it.part == Part::ALL) {
            (self.changed, self.is_torn) = (Some(BTreeSet::new()), false);
            self.probes.on_fetch_begun();
        }
        let is_of_fetch =
            self.probes.has_any() || questions.iter().any(|it| it.part.depth < Part::DEEPEST);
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
        self.queue.push_back(Answer::Done { number, is_of_fetch });
        true
    }

    pub(super) fn on_changes(&mut self, positions: &[u64]) {
        let Some(changed) = &mut self.changed else { return };
        if changed.len() + positions.len() > MAX_CHANGED {
            (self.changed, self.is_torn) = (None, true);
        } else {
            changed.extend(positions);
        }
    }

    /// The peer has completed its fetch, or given it up.
    pub(super) fn on_fetch_ended(&mut self) {
        (self.changed, self.is_torn) = (None, false);
    }

    /// Sends at most one message. Returns the number of a question that is answered, for the state to complete it.
    pub(super) fn send_next(
        &mut self,
        cx: &mut Cx<'_>,
        store: &mut Store,
        link: LinkId,
        theirs: &Horizon,
    ) -> Option<u64> {
        self.queue_changes();
        let probes = self.probes.take_due(most_parts(&limits(cx)));
        if !probes.is_empty() {
            self.queue.push_front(Answer::Hashes(probes));
        }
        match self.queue.front()? {
            Answer::Done { number, .. } => {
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
            Answer::Records { .. } | Answer::Changed(_) => {
                self.send_records(cx, store, link, theirs);
            }
        }
        None
    }

    /// Changes wait for the end of an answer, so that a key is sent once, unless they have become many.
    fn queue_changes(&mut self) {
        let Some(changed) = &mut self.changed else { return };
        let ends = |answer: &Answer| matches!(answer, Answer::Done { is_of_fetch: true, .. });
        let is_due = match self.queue.front() {
            None | Some(Answer::Changed(_)) => false,
            Some(next) => {
                ends(next) || (changed.len() > MAX_LOOKED_AT && self.queue.iter().any(ends))
            }
        };
        if is_due {
            for position in std::iter::from_fn(|| changed.pop_first()).take(CHANGES_AT_ONCE) {
                self.queue.push_front(Answer::Changed(position));
            }
        }
    }

    /// Sends a message's worth of the records that come next. Several questions can share a message.
    fn send_records(&mut self, cx: &mut Cx<'_>, store: &mut Store, link: LinkId, theirs: &Horizon) {
        let (mut records, mut suspects, mut has_guesses) = (Vec::new(), Vec::new(), false);
        let is_old = |record: &Record| record.live().is_some() && theirs.covers(record.origin());
        let (mut bytes, mut looked_at) = (0, 0);
        while bytes < MAX_RECORDS && looked_at < MAX_LOOKED_AT {
            let (part, known, after) = match self.queue.front_mut() {
                Some(Answer::Records { part, known, after }) => (*part, &known[..], Some(after)),
                Some(Answer::Changed(position)) => (Part::at(*position), &[][..], None),
                _ => break,
            };
            let items = store.table.tree.next_run(part, after.as_deref().and_then(Option::as_ref));
            // The peer has a record of this key. It rejects an old one that its horizon bars.
            let is_held = part.depth == Part::DEEPEST && !known.is_empty();
            let mut last = None;
            for item in items {
                if last.is_some() && after.is_some() && bytes >= MAX_RECORDS {
                    break;
                }
                looked_at += 1;
                if known.binary_search(&item.hash).is_ok() {
                    self.probes.on_shared();
                } else if let Some(record) = store.table.get(&item.key)
                    && !record.is_merged
                {
                    let is_covered = is_old(&record);
                    if is_covered && !is_held {
                        // Whether the peer has a changed record is not known.
                        if after.is_some() {
                            self.probes.on_covered(item.position);
                        }
                    } else if (is_covered && !store.withheld.is_certain(item.position))
                        || !store.withheld.contains(item.position)
                    {
                        bytes += record.sent_size(&item.key);
                        records.push((item.key.clone(), record));
                    }
                }
                last = Some((item.position, item.key));
            }
            match after {
                Some(after) if last.is_some() => *after = last,
                Some(_) => {
                    let (missing, is_guess) = self.probes.end_part(known.len());
                    suspects.extend(missing);
                    has_guesses |= is_guess;
                    self.queue.pop_front();
                }
                None => drop(self.queue.pop_front()),
            }
        }
        // A part can take several messages, and its keys can be written in between.
        suspects.retain(|at| {
            store.key_at(*at).and_then(|key| store.table.get(&key)).is_some_and(|it| is_old(&it))
        });
        if !suspects.is_empty() {
            self.has_withheld = true;
            store.withheld.suspect(theirs, &suspects, has_guesses);
        }
        let records: Vec<_> = records.iter().map(|(key, record)| (&key[..], record)).collect();
        messages::send_records(cx, link, &records);
    }
}

/// Bytes of records in a message, unless a single one is larger.
const MAX_RECORDS: usize = 64 << 10;
/// Records that are looked at for one message.
const MAX_LOOKED_AT: usize = 4_096;
/// Questions of one peer that wait for an answer. An honest peer asks up to 256 at once.
const MAX_ANSWERS: usize = 1_024;
/// Changed records that wait for one peer. With more, its fetch begins again.
const MAX_CHANGED: usize = 1 << 17;
/// So many of them are in the queue at once.
const CHANGES_AT_ONCE: usize = 256;
