//! Two nodes with a link between them, whose messages a test carries.

use std::collections::VecDeque;

use rs2p_base::LinkId;
use rs2p_mesh::MeshConfig;
use rs2p_sync::SyncConfig;
use rs2p_testkit::START;
use rs2p_wire::{MainFlag, Message};

use crate::sync::bench::{Bench, Kind, id};

pub(crate) struct Two {
    pub(crate) nodes: [Bench; 2],
    peers: [LinkId; 2],
    under_way: [VecDeque<Message>; 2],
    /// The sub-flag of the last message that has arrived.
    pub(crate) last: Option<u64>,
    /// Bytes of comparing so far.
    pub(crate) bytes: usize,
}

impl Two {
    pub(crate) fn new() -> Self {
        Self::with([SyncConfig::default(), SyncConfig::default()])
    }

    pub(crate) fn with([one, two]: [SyncConfig; 2]) -> Self {
        let mut nodes = [(1, one), (2, two)]
            .map(|(number, config)| Bench::at(START, id(number), config, MeshConfig::default()));
        let peers = [0, 1].map(|at| nodes[at].join_as(id(2 - at as u8), Kind::Rs2p));
        Self::linked(nodes, peers)
    }

    /// The nodes 1 and 2 connect, and compare their replicas.
    pub(crate) fn meet(mut nodes: [Bench; 2]) -> Self {
        let peers = [0, 1].map(|at| nodes[at].join_as(id(2 - at as u8), Kind::Rs2p));
        let mut two = Self::linked(nodes, peers);
        two.settle();
        two
    }

    pub(crate) fn linked(nodes: [Bench; 2], peers: [LinkId; 2]) -> Self {
        Self { nodes, peers, under_way: Default::default(), last: None, bytes: 0 }
    }

    /// The link ends, with all that is under way, and a new one begins.
    pub(crate) fn reconnect(&mut self) {
        self.lose();
        for at in [0, 1] {
            self.nodes[at].leave(self.peers[at]);
            self.peers[at] = self.nodes[at].join_as(id(2 - at as u8), Kind::Rs2p);
        }
    }

    /// Each receives what the other one has sent, until both are silent.
    pub(crate) fn talk(&mut self) {
        self.talk_and(|_| ());
    }

    /// As [`talk`](Self::talk), with a call after each message.
    pub(crate) fn talk_and(&mut self, mut after_each: impl FnMut(&mut Self)) {
        let mut is_quiet = false;
        while !std::mem::replace(&mut is_quiet, true) {
            for (from, to) in [(0, 1), (1, 0)] {
                self.collect(from);
                while let Some(message) = self.under_way[from].pop_front() {
                    is_quiet = false;
                    self.last = message.sub_flag().map(u64::from);
                    self.nodes[to].send(self.peers[to], message);
                    after_each(self);
                }
            }
        }
    }

    fn collect(&mut self, from: usize) {
        let messages = self.nodes[from].said(self.peers[from]);
        let compared = messages.iter().filter(|message| message.kind() != MainFlag::Broadcast);
        self.bytes += compared.map(|it| it.frame().plain().len()).sum::<usize>();
        self.under_way[from].extend(messages);
    }

    /// Writes that are under way are lost, but no message of a comparison.
    pub(crate) fn lose_broadcasts(&mut self) {
        for from in [0, 1] {
            self.collect(from);
            self.under_way[from].retain(|message| message.kind() != MainFlag::Broadcast);
        }
    }

    /// What one says to the other is lost.
    pub(crate) fn lose(&mut self) {
        self.nodes.iter_mut().for_each(|node| node.clear());
        self.under_way.iter_mut().for_each(VecDeque::clear);
    }

    pub(crate) fn seconds(&mut self, seconds: u64) {
        for _ in 0..seconds {
            self.nodes.iter_mut().for_each(|node| node.seconds(1));
            self.talk();
        }
    }

    pub(crate) fn held(&self, node: usize) -> Vec<String> {
        let sync = self.nodes[node].sync();
        sync.keys().iter().map(|key| format!("{key:?} {:?}", sync.entry(key).unwrap())).collect()
    }

    pub(crate) fn agree(&self) -> bool {
        self.held(0) == self.held(1)
    }

    /// Lets them compare until they find no difference any more: bytes that it takes.
    pub(crate) fn settle(&mut self) -> usize {
        let same = |two: &Self| two.nodes.each_ref().map(|it| it.status().counts.same);
        let (before, bytes) = (same(self), self.bytes);
        for _ in 0..100 {
            self.seconds(1);
            if same(self).iter().zip(before).all(|(same, before)| *same > before) {
                break;
            }
        }
        let counts = self.nodes.each_ref().map(|it| it.status().counts);
        assert!(self.agree(), "{counts:?}");
        self.bytes - bytes
    }
}
