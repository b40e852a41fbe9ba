//! The parameters of a starting node.

use std::collections::{BTreeMap, BTreeSet};

use bytes::Bytes;
use rand::RngExt as _;
use rand::rngs::Xoshiro256PlusPlus;
use rs2p_machine::{Machine, Time};

use crate::engine::links::AddressOf;
use crate::engine::sim::NodeIndex;

/// The parameters of a node that is about to start or restart.
#[derive(Debug)]
pub struct NodeInit<M: Machine> {
    /// The index of the node.
    pub node: NodeIndex,
    /// The address at which other nodes dial it. Its address for datagrams over IPv4 is
    /// [`node.address_v4()`](NodeIndex::address_v4).
    pub address: AddressOf<M>,
    /// The time by the clock of its host.
    pub now: Time,
    /// The seed for its random choices, which differs for each node and each start.
    pub seed: u64,
    /// The address of the first node of the network; `None` for that node itself.
    pub first: Option<AddressOf<M>>,
    /// The number of earlier starts.
    pub lives: u64,
    /// The node's machine at the time it went down, from which to take persistent state. `None` on
    /// the first start, after a loss of state, and in a [trial](crate::Trial) that uses
    /// [disks](Self::disk).
    pub former: Option<M>,
    /// The contents of its disk: see [`Trial::persist`](crate::Trial::persist). Empty if disks are
    /// not used.
    pub disk: BTreeMap<Bytes, Bytes>,
    /// How many nodes it can choose its seeds from, itself included if it was there before.
    pub(crate) nodes: u32,
    /// Nodes that are not among them: copies of others, which do not last.
    pub(crate) copies: BTreeSet<NodeIndex>,
    pub(crate) choices: Xoshiro256PlusPlus,
}

impl<M: Machine> NodeInit<M> {
    /// Returns up to `count` other existing nodes, up or down, chosen at random. Each call returns
    /// the same nodes.
    #[must_use]
    pub fn others(&self, count: usize) -> Vec<NodeIndex> {
        let is_other = |node: &&NodeIndex| node.0 < self.nodes && **node != self.node;
        let copies = self.copies.iter().filter(is_other).count();
        let others = self.nodes as usize - usize::from(self.node.0 < self.nodes) - copies;
        let mut choices = self.choices.clone();
        let mut chosen: Vec<NodeIndex> = Vec::new();
        for _ in 0..count.min(others) {
            let mut node = choices.random_range(0..self.nodes);
            let is_taken = |node| chosen.contains(&node) || self.copies.contains(&node);
            while node == self.node.0 || is_taken(NodeIndex(node)) {
                node = (node + 1) % self.nodes;
            }
            chosen.push(NodeIndex(node));
        }
        chosen
    }

    /// Returns the addresses of [`others`](Self::others), for joining the network.
    #[must_use]
    pub fn seeds(&self, count: usize) -> Vec<AddressOf<M>> {
        self.others(count).into_iter().map(NodeIndex::address).collect()
    }

    /// The same for the machine that is inside another one.
    pub(crate) fn map<N>(self, inner: impl FnOnce(M) -> N) -> NodeInit<N>
    where
        N: Machine<Payload = M::Payload>,
    {
        NodeInit {
            node: self.node,
            address: self.address,
            now: self.now,
            seed: self.seed,
            first: self.first,
            lives: self.lives,
            former: self.former.map(inner),
            disk: self.disk,
            nodes: self.nodes,
            copies: self.copies,
            choices: self.choices,
        }
    }
}
