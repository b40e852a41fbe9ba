//! Whether a record is dated wrongly, or this node's clock is wrong.

use super::{Dates, Store};
use crate::context::{Cx, clock};
use crate::record::Record;
use crate::stamp::highest_term;

impl Store {
    /// Whether a record was written while clocks were wrong, or by an author that lies about the time. One that is
    /// only [ahead](Self::is_ahead) keeps its rank if other nodes can hold it: this node's clock may be behind.
    pub(crate) fn is_misdated(&self, cx: &mut Cx<'_>, record: &Record) -> bool {
        let clock = clock(cx);
        self.is_ahead(record, clock)
            && (record.stamp.time <= self.latest(clock)
                || self.is_clock_confirmed(cx)
                || !self.is_shared(cx))
    }

    /// Whether a record is ahead by this node's clock, or by those of all its peers. An own write from the file gets
    /// no tolerance once it is ahead of every clock: an earlier run may have redated it, and others replaced it since.
    pub(crate) fn doubts_date(&self, cx: &mut Cx<'_>, record: &Record) -> bool {
        let (now, clock, mesh) = (cx.now().as_secs(), clock(cx), cx.mesh());
        let skew = mesh.peers().filter_map(|peer| mesh.link(peer.link)?.clock_skew()).max();
        let theirs = skew.map_or(clock, |it| now.saturating_add_signed(it));
        self.is_ahead(record, clock.min(theirs))
            || (record.chosen > clock.max(theirs) && record.chosen <= self.dates.restored)
    }

    /// Whether a record can exist with another date. That concerns all but the writes of this run that are not ahead.
    pub(crate) fn may_be_redated(&self, record: &Record, clock: u64) -> bool {
        let first = self.dates.first_own.unwrap_or(clock);
        record.chosen <= self.dates.restored.min(self.latest(first)) || self.is_ahead(record, clock)
    }

    /// Whether this is a value that the file had with a date in the future. An earlier run may have redated it.
    pub(crate) fn was_ahead_in_file(&self, record: &Record, clock: u64) -> bool {
        let Dates { restored, redated, .. } = self.dates;
        (record.stamp.time <= restored && self.is_ahead(record, clock))
            || (record.stamp.time == redated && record.chosen == 0)
    }

    /// Whether more peers agree with this node's network time than are ahead of it.
    pub(crate) fn is_clock_confirmed(&self, cx: &mut Cx<'_>) -> bool {
        let (now, mesh) = (cx.now(), cx.mesh());
        let off = mesh.network_time(now).as_secs().cast_signed() - now.as_secs().cast_signed();
        let clocks = || mesh.peers().filter_map(|peer| mesh.link(peer.link)?.clock_skew());
        let agrees = |skew: &i64| skew.abs_diff(off) <= self.config.max_ahead.as_secs();
        clocks().filter(agrees).count() > clocks().filter(|it| *it > off && !agrees(it)).count()
    }

    /// Whether a record is dated in the future, or has the highest term that nodes accept. It then has no lease.
    pub(crate) fn is_ahead(&self, record: &Record, clock: u64) -> bool {
        let latest = self.latest(clock);
        record.stamp.time > latest || record.stamp.term >= highest_term(latest, self.config.leasing)
    }

    /// Whether a value has expired although its time has come neither on this node, nor on a sender whose clock is
    /// credible. `sent`: the time of the message.
    pub(crate) fn has_expired_early(&self, cx: &mut Cx<'_>, record: &Record, sent: u64) -> bool {
        let clock = clock(cx);
        let time = if sent <= self.latest(clock) { clock.max(sent) } else { clock };
        record.is_expired() && record.stamp.expiry() > Some(time.saturating_add(1))
    }

    /// The latest second at which a write of another node may be dated.
    pub(crate) fn latest(&self, clock: u64) -> u64 {
        clock.saturating_add(self.config.max_ahead.as_secs())
    }

    /// Whether other nodes can hold these records. An earlier date would make them lose against what they have replaced.
    pub(crate) fn is_shared(&self, cx: &mut Cx<'_>) -> bool {
        self.synced > 0 || cx.mesh().peer_count() > 0 || !cx.mesh().known_peers().is_empty()
    }

    /// The replica is equal to that of a peer. After a restart, the node has to know that it is shared.
    pub(crate) fn on_synced(&mut self, clock: u64) {
        if self.synced == 0 {
            self.save_memory();
        }
        self.synced = self.synced.max(clock);
    }
}
