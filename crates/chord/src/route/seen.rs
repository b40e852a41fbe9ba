//! Guesses which keys have a value, from the latest answers that this node has received.
//!
//! A wrong guess costs a [check](Op::Check), or a tombstone.

use super::message::{Answer, Op};
use crate::space::Slot;

/// The first 64 bits of the points of such keys, each at the index that they give.
#[derive(Debug, Default)]
pub(super) struct Seen(Vec<u64>);

impl Seen {
    pub(super) fn has_value(&self, slot: Slot) -> bool {
        let (index, word) = entry(slot);
        self.0.get(index) == Some(&word)
    }

    pub(super) fn note(&mut self, op: &Op, answer: &Answer) {
        let (slot, has_value) = match (op, answer) {
            (Op::Get { slot, .. }, answer) => (slot, !matches!(answer, Answer::Absent)),
            (Op::Write { slot, change, .. }, Answer::Written { is_applied, value, .. }) => {
                (slot, if *is_applied { !change.deletes() } else { value.is_some() })
            }
            _ => return,
        };
        let (index, word) = entry(*slot);
        self.0.resize(ENTRIES, 0);
        self.0[index] = if has_value { word } else { 0 };
    }
}

fn entry(slot: Slot) -> (usize, u64) {
    let word = slot.point().to_words()[0];
    ((word % ENTRIES as u64) as usize, word)
}

const ENTRIES: usize = 256;
