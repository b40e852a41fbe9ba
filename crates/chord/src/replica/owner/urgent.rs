//! Confirms urgent answers whose rounds wait behind large values, in the owner or in its links.
//!
//! An answer needs two things from a majority: that it has saved the slot which the answer shows, and that it still
//! grants this epoch after the answer was determined. It needs nothing from the rounds before its own. So an *urgent
//! round* carries only the present records of such slots, overtakes other messages, and completes out of order.
//!
//! The answer and its record also stay in their own round, and the first of the two that completes sends the answer.
//! A ring without delays therefore has no urgent rounds, and a lost one needs no repair.

use rs2p_base::NodeId;

use super::{Answers, Owner, Pace, request_of};
use crate::config::Partition;
use crate::context::{Cx, MAX_URGENT};
use crate::marks::Mark;
use crate::replica::message::{Outbox, ReplicaMessage};
use crate::replica::round::{Delay, Round};
use crate::space::{Record, Slot, Wire as _};
use crate::storage::Store;
use crate::timeouts::ROUND_TIMEOUT;

impl Owner {
    /// Sends urgent rounds for the urgent answers that have waited for a whole tick, or wait behind large messages.
    /// This runs at each tick.
    pub(in crate::replica) fn overtake(
        &mut self,
        cx: &mut Cx<'_>,
        store: &Store,
        out: &mut Outbox,
    ) {
        self.urgent.retain(|_, round| {
            round.ticks += 1;
            round.ticks < ROUND_TIMEOUT
        });
        let receives = |id: &NodeId| *id == cx.id || cx.takes_urgent(*id);
        let replicas = Vec::from_iter(self.group.ids().filter(receives));
        if replicas.len() < self.group.majority() {
            return;
        }
        for records in self.assign_late_answers(store) {
            cx.counts.marks.hit(Mark::Overtaken);
            let number = self.urgent_count;
            self.urgent_count += 1;
            let (end, until) = (self.lease.range.to, self.next_round());
            let message =
                ReplicaMessage::Overtake { number, end, epoch: self.epoch(), until, records };
            out.extend(replicas.iter().map(|id| (*id, message.clone())));
            self.urgent.insert(number, Round { lease_end: Some(end), ..Round::default() });
        }
    }

    /// Assigns the late answers to the next urgent rounds, and returns the records of each of those.
    fn assign_late_answers(&mut self, store: &Store) -> Vec<Vec<(Slot, Record)>> {
        let (mut batches, mut bytes) = (Vec::new(), 0);
        let all = self.rounds.iter_mut().flat_map(|round| &mut round.waiting);
        for waiting in all.filter(|waiting| waiting.route.is_urgent) {
            let Some(slot) = waiting.slot else { continue };
            match waiting.delay {
                Delay::None if self.pace != Pace::Moving => {
                    waiting.delay = Delay::Late;
                    continue;
                }
                Delay::Overtaking(number) if self.urgent.contains_key(&number) => continue,
                Delay::None | Delay::Late | Delay::Overtaking(_) => {}
            }
            // A later version of the record contains the one that the answer shows.
            let mut record = None;
            if self.dirty.contains_key(&slot) {
                match store.load(slot) {
                    Ok(Some(held)) if held.weight() <= MAX_BYTES => record = Some((slot, held)),
                    _ => continue,
                }
            }
            if batches.is_empty() || bytes + record.weight() > MAX_BYTES {
                batches.push(Vec::new());
                bytes = 0;
            }
            bytes += record.weight();
            let last = batches.len() - 1;
            batches[last].extend(record);
            waiting.delay = Delay::Overtaking(self.urgent_count + last as u64);
        }
        batches
    }

    /// The replica with this index has an urgent round, at least in memory.
    pub(super) fn on_urgent_stored(&mut self, replica: usize, number: u64, is_saved: bool) {
        let Some(round) = self.urgent.get_mut(&number) else { return };
        round.stored.insert(replica);
        if is_saved {
            round.saved.insert(replica);
        }
    }

    /// Sends the answers of the complete urgent rounds. If disks fail, the answer's own round decides.
    pub(super) fn complete_urgent_rounds(&mut self, partition: Partition, answers: &mut Answers) {
        let majority = self.group.majority();
        let is_complete = |_: &u64, round: &mut Round| {
            round.saved.len() >= majority && round.is_complete(&self.group, partition)
        };
        for (number, urgent) in self.urgent.extract_if(.., is_complete) {
            let delay = Delay::Overtaking(number);
            for round in &mut self.rounds {
                for waiting in round.waiting.extract_if(.., |waiting| waiting.delay == delay) {
                    self.pending.remove(&request_of(&waiting.route));
                    let leased = self.lease.range;
                    answers.push_back(urgent.confirm(waiting, leased, majority, &self.volatile));
                }
            }
        }
    }
}

/// The weight of the records in an urgent round. The rest of its message is far smaller than what this leaves.
const MAX_BYTES: usize = MAX_URGENT - 512;
