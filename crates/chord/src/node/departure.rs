//! A member that leaves keeps serving and voting until other nodes have taken over.

use std::time::Duration;

use rs2p_base::{RequestId, Time};

use crate::config::Partition;
use crate::context::{Cx, Timer};
use crate::event::ChordEvent;
use crate::legacy::Legacy;
use crate::replica::Replica;

/// It lasts until the node is asked to join again.
#[derive(Debug, Default)]
pub(super) struct Departure {
    /// Whether the node has begun to hand over its part of the ring.
    has_begun: bool,
    /// Whether it leaves with a copy of its records, which an operator can recover if the last member loses them.
    pub(super) keeps_records: bool,
    /// Whether it was the last member, and has left all records to legacy peers.
    has_ended_ring: bool,
    leaving: Option<Leaving>,
}

#[derive(Debug)]
struct Leaving {
    requests: Vec<RequestId>,
    /// It moves with each progress.
    deadline: Time,
    /// The fewest records that the node has had since it began.
    records: usize,
}

impl Departure {
    pub(super) fn has_begun(&self) -> bool {
        self.has_begun
    }

    pub(super) fn is_running(&self) -> bool {
        self.leaving.is_some()
    }

    pub(super) fn has_ended_ring(&self) -> bool {
        self.has_ended_ring
    }

    /// The node joins again, once a handover that is running has ended.
    pub(super) fn on_join(&mut self) {
        *self = Self { leaving: self.leaving.take(), ..Self::default() };
    }

    pub(super) fn begin(&mut self, now: Time) {
        tracing::info!("leaving the ring: handing over all records");
        let deadline = now + TIMEOUT;
        self.leaving = Some(Leaving { requests: Vec::new(), deadline, records: usize::MAX });
    }

    /// Answers a call of `unjoin` when the handover has ended.
    pub(super) fn answer_at_end(&mut self, cx: &mut Cx<'_>, request: RequestId) {
        match &mut self.leaving {
            Some(leaving) => {
                leaving.requests.push(request);
                self.has_begun = true;
            }
            None => cx.events.push(ChordEvent::Left { request: Some(request), lost: 0 }),
        }
    }

    /// Ends the handover once the ring no longer needs this node, or its time is up. `is_alone`: no peer can take over.
    pub(super) fn review(
        &mut self,
        cx: &mut Cx<'_>,
        replica: &mut Replica,
        legacy: &mut Legacy,
        is_alone: bool,
    ) {
        let Some(leaving) = &mut self.leaving else { return };
        replica.note_leaving();
        let records = replica.store().len();
        if replica.take_others_progress() || records < leaving.records {
            leaving.deadline = cx.now + TIMEOUT;
            leaving.records = records.min(leaving.records);
        }
        let handed_over = if !is_alone {
            None
        } else if self.keeps_records {
            Some(false)
        } else {
            legacy.hand_over_all()
        };
        if handed_over == Some(true) {
            replica.clear();
            self.has_ended_ring = true;
        }
        let is_dispensable =
            (self.keeps_records || replica.store().len() == 0) && replica.is_in_no_group(cx.now);
        if !is_dispensable && handed_over.is_none() && cx.now < leaving.deadline {
            return cx.wake(Timer::Leave, HAND_OFF_EVERY);
        }

        let is_voter = if is_alone { replica.shares_its_range(cx.id) } else { !is_dispensable };
        let lost = match replica.store().len() {
            0 if is_voter && cx.config.partition == Partition::Consistency => 1,
            records => records,
        };
        tracing::info!(not_handed_over = lost, "left the ring");
        replica.resign(cx.id);
        for request in leaving.requests.drain(..) {
            cx.events.push(ChordEvent::Left { request: Some(request), lost });
        }
        self.leaving = None;
    }
}

const TIMEOUT: Duration = Duration::from_secs(30);
const HAND_OFF_EVERY: Duration = Duration::from_millis(200);
