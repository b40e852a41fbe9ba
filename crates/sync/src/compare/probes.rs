//! Tells a record that a peer lacks from one of which it has another version, such as one with a longer lease.
//!
//! A question names the peer's records only by their hashes. If one of them is unknown here, it can belong to any key
//! of the part. This node then sends the hashes around each old record, so that the peer asks about that key alone.

use crate::merkle::Part;

/// The old records that a peer's questions have not named.
#[derive(Debug, Default)]
pub(super) struct Probes {
    /// Their positions in the part that is being answered.
    covered: Vec<u64>,
    /// How many hashes of that question this node has, too.
    shared: usize,
    /// The parts whose hashes are still to be sent.
    due: Vec<Part>,
    /// How many there were in this fetch.
    count: usize,
}

impl Probes {
    pub(super) fn on_shared(&mut self) {
        self.shared += 1;
    }

    pub(super) fn on_covered(&mut self, position: u64) {
        self.covered.push(position);
    }

    /// A part ends in which the peer has `known` records. Returns the positions that count as missing there, and
    /// whether they do so only because there were too many to probe.
    pub(super) fn end_part(&mut self, known: usize) -> (Vec<u64>, bool) {
        let mut covered = std::mem::take(&mut self.covered);
        let has_others = std::mem::take(&mut self.shared) < known;
        if has_others {
            let count = covered.len().min(MAX_PROBES - self.count);
            self.due.extend(covered.drain(..count).map(Part::around));
            self.count += count;
        }
        let is_guess = has_others && !covered.is_empty();
        (covered, is_guess)
    }

    pub(super) fn take_due(&mut self, most: usize) -> Vec<Part> {
        self.due.split_off(self.due.len().saturating_sub(most))
    }

    /// Whether questions about single keys can belong to the fetch.
    pub(super) fn has_any(&self) -> bool {
        self.count > 0
    }

    pub(super) fn on_fetch_begun(&mut self) {
        self.count = 0;
    }
}

/// In one fetch: about a megabyte, and 16 round trips. The next fetch continues with the records that still differ.
const MAX_PROBES: usize = 4_096;
