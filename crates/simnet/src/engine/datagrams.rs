//! Delivers datagrams, with loss, duplication and reordering.

use std::net::SocketAddr;

use bytes::Bytes;
use rs2p_machine::{Input, Machine, Payload as _};

use crate::engine::links::Happening;
use crate::engine::sim::{NodeIndex, Sim};
use crate::engine::streams::Draws;
use crate::engine::time::micros;
use crate::trace::What;
use crate::trace::losses::{LossReason, Undelivered};

/// The most that fits into a datagram over IPv6, in bytes.
const LARGEST: usize = 65_527;

impl<M: Machine> Sim<M> {
    pub(crate) fn send_datagram(&mut self, from: NodeIndex, to: SocketAddr, data: Bytes) {
        // Nodes have an address of each family, and answers come from the one that was asked.
        let sent_from = match to {
            SocketAddr::V4(_) => from.address_v4(),
            SocketAddr::V6(_) => from.socket_address(),
        };
        let target = self.at_socket_address(to).filter(|_| data.len() <= LARGEST);
        let Some(to) = target else {
            self.counts.datagrams_lost += 1;
            return;
        };
        let sender = &mut self.nodes[from.0 as usize];
        let mut draws = sender.draws;
        let verdict = self.rules.judge(self.now, from, to, &mut draws);
        let network = self.network.datagrams;
        let datagram = self.rules.judge_datagram(from, to, network, &mut draws);
        let is_lost = verdict.blocked || verdict.breaks || datagram.is_lost;
        let copies = if datagram.is_doubled { 2 } else { 1 };
        let regions = [from, to].map(|node| self.nodes[node.0 as usize].region);
        let pair = u64::from(from.0.min(to.0)) << 32 | u64::from(from.0.max(to.0));
        let mut path = Draws::new(self.seed, "path", pair);
        let latency = self.network.latency.draw(regions[0], regions[1], &mut path);
        for delay in &datagram.delays[..copies] {
            let late = draws.between(0, micros(self.network.jitter)) + verdict.delay + delay;
            if !is_lost {
                let happening = Happening::Datagram { from: sent_from, to, data: data.clone() };
                self.wheel.push(self.now + latency + late, happening);
            }
        }
        self.nodes[from.0 as usize].draws = draws;
        if is_lost {
            let is_blocked = verdict.blocked || verdict.breaks;
            let reason = if is_blocked { LossReason::Blocked } else { LossReason::Network };
            self.lose_datagram((from, to), &data, reason, verdict.fault);
        }
    }

    fn lose_datagram(
        &mut self,
        (from, to): (NodeIndex, NodeIndex),
        data: &Bytes,
        reason: LossReason,
        fault: Option<usize>,
    ) {
        self.counts.datagrams_lost += 1;
        self.note_loss(Undelivered { from, to, digest: data.digest() }, reason, fault);
    }

    pub(crate) fn deliver_datagram(&mut self, from: SocketAddr, to: NodeIndex, data: Bytes) {
        let sender = self.at_socket_address(from).unwrap_or(to);
        if !self.is_up(to) {
            return self.lose_datagram((sender, to), &data, LossReason::ReceiverDown, None);
        }
        self.counts.datagrams += 1;
        let word = data.digest();
        self.digest.note(self.now, u64::from(to.0) | 1 << 43, word ^ u64::from(sender.0) << 32);
        self.note(to, What::Datagram(sender));
        self.node_input(to, Input::Datagram { from, data });
    }
}
