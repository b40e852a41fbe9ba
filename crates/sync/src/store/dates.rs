//! The times at which the records of this node were written, including those that it has replaced since.

/// Times that are closer than this belong to one span. A clock that is no further ahead misdates nothing by default.
const GAP: u64 = 60;
const MAX_SPANS: usize = 16;

/// All times are in seconds.
#[derive(Debug, Default)]
pub(crate) struct Dates {
    pub(crate) latest: u64,
    /// Among the records of this node.
    pub(crate) latest_own: u64,
    /// When the node first found that a peer has misdated a record that it holds.
    pub(crate) misdated_since: Option<u64>,
    /// This second has come by the clocks of this node and of another one.
    pub(super) confirmed: u64,
    /// The first and the last time of each span, in order. A clock that jumps ahead begins a new one.
    spans: Vec<[u64; 2]>,
    /// The spans that the node has started with.
    restored: Vec<[u64; 2]>,
}

impl Dates {
    pub(crate) fn note(&mut self, time: u64, is_own: bool) {
        self.latest = self.latest.max(time);
        if is_own {
            self.latest_own = self.latest_own.max(time);
        }
        let next = self.spans.partition_point(|[_, last]| last.saturating_add(GAP) < time);
        match self.spans.get_mut(next) {
            Some([first, last]) if *first <= time.saturating_add(GAP) => {
                *first = time.min(*first);
                *last = time.max(*last);
            }
            _ => self.spans.insert(next, [time, time]),
        }
        if self.spans.len() > MAX_SPANS {
            let [first, _] = self.spans.remove(0);
            self.spans[0][0] = first;
        }
    }

    /// Whether a write with this time can be from the node's file. The spans cover only the latest write of each
    /// record, so a time between them can be too, unless a write with that time `has_arrived` since the start.
    pub(super) fn is_restored(&self, time: u64, has_arrived: bool) -> bool {
        self.restored.iter().any(|[first, last]| time <= *last && (*first <= time || !has_arrived))
    }

    /// No write that the node knew before its start, and that is dated up to `credible`, is later than this.
    pub(super) fn latest_restored(&self, credible: u64) -> Option<u64> {
        self.restored.iter().rfind(|[first, _]| *first <= credible).map(|[_, last]| *last)
    }

    /// What the file keeps: the first and the last time of each span.
    pub(super) fn to_saved(&self) -> Vec<u64> {
        self.spans.as_flattened().to_vec()
    }

    /// After the records.
    pub(super) fn restore(&mut self, saved: &[u64]) {
        self.spans = saved.as_chunks().0.to_vec();
        self.restored.clone_from(&self.spans);
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_new_write_between_the_spans_of_the_file_is_not_from_the_file() {
        let mut dates = Dates::default();
        dates.restore(&[100, 150, 9_000, 9_010]);
        let times = [120, 5_000, 9_005, 9_011];
        assert_eq!(times.map(|time| dates.is_restored(time, true)), [true, false, true, false]);
        assert_eq!(times.map(|time| dates.is_restored(time, false)), [true, true, true, false]);
    }
}
