//! Passes each [`ReplicaMessage`] to its handler.
//!
//! | module | its messages |
//! | --- | --- |
//! | `rounds` | replicate writes under a lease |
//! | `claims` | give a range a new owner or new replicas |
//! | `transfers` | copy the records of a range |
//!
//! A node is a replica of its own range, so the sender of a message can be this node itself.

mod claims;
mod rounds;
mod transfers;

use rs2p_base::NodeId;

use self::transfers::ListRequest;
use super::acceptor::AcceptRequest;
use super::message::ReplicaMessage;
use super::owner::Acknowledged;
use super::transfer::{Extent, Fetched, Page};
use super::{Recovered, Replica};
use crate::context::Cx;
use crate::ring::Peers;
use crate::space::Range;

impl Replica {
    pub(crate) fn on_message(
        &mut self,
        cx: &mut Cx<'_>,
        peers: &mut Peers,
        from: NodeId,
        message: ReplicaMessage,
    ) {
        // A claim or a round names only the end of its range, so the range always begins at its
        // sender. The handlers find the sender in `range.from`.
        let up_to = |end| Range { from, to: end };
        match message {
            // The messages of a round.
            ReplicaMessage::Replicate { number, end, epoch, batch } => {
                self.on_replicate(cx, peers, up_to(end), epoch, number, batch);
            }
            ReplicaMessage::Replicated { number, epoch, ack } => {
                self.on_ack(cx, from, Acknowledged::Round(number), epoch, ack);
            }
            ReplicaMessage::Overtake { number, end, epoch, until, records } => {
                self.on_overtake(cx, up_to(end), epoch, (number, until), records);
            }
            ReplicaMessage::Overtaken { number, epoch, ack } => {
                self.on_ack(cx, from, Acknowledged::Urgent(number), epoch, ack);
            }
            ReplicaMessage::Poll { number, epoch } => self.on_poll(cx, from, number, epoch),
            ReplicaMessage::Polled { number, epoch } => self.on_polled(from, number, epoch),

            // The messages of a claim.
            ReplicaMessage::PreVote { number, end } => {
                self.on_pre_vote(cx, peers, number, up_to(end));
            }
            ReplicaMessage::Report { number, report, room } => {
                self.on_report(cx, from, number, report, room);
            }
            ReplicaMessage::Prepare { number, end, epoch } => {
                self.on_prepare(cx, peers, number, up_to(end), epoch);
            }
            ReplicaMessage::Promise { number, report } => self.on_promise(cx, from, number, report),
            ReplicaMessage::Accept { number, end, head, proposal } => {
                let request = AcceptRequest { number, range: up_to(end), head, proposal };
                self.on_accept(cx, peers, request);
            }
            ReplicaMessage::Accepted { number, is_done } => {
                self.claimant.on_accepted(from, number, is_done);
            }
            ReplicaMessage::Commit { end, epoch } => self.on_commit(cx, peers, up_to(end), epoch),
            ReplicaMessage::Retract { end, epoch } => {
                self.acceptor.on_retract(cx, &mut self.store, up_to(end), epoch);
            }
            ReplicaMessage::Resign { epoch } => self.on_resign(from, epoch),
            ReplicaMessage::Recover { number, members, forced, emptied } => {
                let so_far = Recovered { members, forced, emptied: emptied.unwrap_or(0) };
                self.on_recover(cx, peers, from, number, so_far);
            }

            // The messages of a transfer.
            ReplicaMessage::ListChanges { number, range, since, checkpoints, survey, limit } => {
                let request = ListRequest { number, range, since, checkpoints, survey, limit };
                self.on_list_changes(cx, from, request);
            }
            ReplicaMessage::Changes { number, changes, until, is_last, horizons } => {
                let extent = Extent::Changes { until, is_last };
                self.on_page(cx, peers, from, number, Page { listed: changes, extent, horizons });
            }
            ReplicaMessage::Surveyed { number, head, parts, listed, horizons } => {
                let extent = Extent::Surveyed { head, parts };
                self.on_page(cx, peers, from, number, Page { listed, extent, horizons });
            }
            ReplicaMessage::FetchRecords { number, slots, bytes, .. } => {
                self.on_fetch_records(cx, from, number, &slots, bytes);
            }
            ReplicaMessage::Records { number, records, count, window } => {
                self.on_records(cx, from, number, Fetched { records, count, window });
            }
            ReplicaMessage::Working => self.on_progress_report(peers, from),
        }
    }
}
