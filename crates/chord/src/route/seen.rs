//! Guesses which keys have a value, from the latest answers that this node has received.
//!
//! A wrong guess costs a [check](Op::Check), or a tombstone.
//!
//! A client omits the check for a key whose value it has recently read or written, after
//! `TRUSTED_AFTER` hits in a row, and while the network has legacy peers. If a full owner then
//! refuses the write, the client makes up for the check.

use super::message::{Answer, Op};
use crate::space::Slot;

#[derive(Debug, Default)]
pub(super) struct Seen {
    /// The first 64 bits of the points of such keys, each at the index that they give.
    points: Vec<u64>,
    /// Writes in a row that have needed a value, and found one.
    hits: u32,
}

impl Seen {
    pub(super) fn has_value(&self, slot: Slot) -> bool {
        let (index, word) = entry(slot);
        self.hits >= TRUSTED_AFTER || self.points.get(index) == Some(&word)
    }

    /// A check has found no value.
    pub(super) fn on_missed(&mut self) {
        self.hits = 0;
    }

    pub(super) fn note(&mut self, op: &Op, answer: &Answer) {
        let (slot, has_value) = match (op, answer) {
            (Op::Get { slot, .. }, answer) => (slot, !matches!(answer, Answer::Absent)),
            (Op::Write { slot, change, .. }, Answer::Written { is_applied, value, .. }) => {
                if change.needs_value() {
                    self.hits = if *is_applied { self.hits.saturating_add(1) } else { 0 };
                }
                (slot, if *is_applied { !change.deletes() } else { value.is_some() })
            }
            _ => return,
        };
        let (index, word) = entry(*slot);
        self.points.resize(ENTRIES, 0);
        self.points[index] = if has_value { word } else { 0 };
    }
}

fn entry(slot: Slot) -> (usize, u64) {
    let word = slot.point().to_words()[0];
    ((word % ENTRIES as u64) as usize, word)
}

const ENTRIES: usize = 256;
/// After so many hits, any key probably has a value.
const TRUSTED_AFTER: u32 = 16;
