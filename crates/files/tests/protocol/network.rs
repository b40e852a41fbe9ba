//! Simulated nodes whose jobs run at once.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use rs2p_base::{Identity, NodeId};
use rs2p_files::{FetchError, Fetched, Files, FilesEvent, Link, Manifest, Memory, Source};
use rs2p_mesh::{Context, MeshInit, MeshNode, NodeEvent, Protocol};
use rs2p_simnet::{Latency, Network, NodeIndex, Sim};

pub(crate) const PART: usize = 16 << 10;
pub(crate) const SECOND: Duration = Duration::from_secs(1);

pub(crate) struct Net {
    pub(crate) sim: Sim<MeshNode<Files>>,
    pub(crate) events: Vec<(NodeIndex, FilesEvent)>,
    /// Nodes whose jobs wait.
    pub(crate) slow_disks: Vec<NodeIndex>,
    results: BTreeMap<NodeIndex, Result<Fetched, FetchError>>,
}

/// Bytes in which no two parts are equal.
pub(crate) fn content(length: usize) -> Vec<u8> {
    let mut bytes = vec![0; length];
    blake3::Hasher::new().finalize_xof().fill(&mut bytes);
    bytes
}

impl Net {
    /// Links of 1 MB/s, with a round trip of 20 ms.
    pub(crate) fn new() -> Self {
        Self::with(1_000_000, Duration::from_millis(20))
    }

    pub(crate) fn with(bandwidth: u64, round_trip: Duration) -> Self {
        let network = Network {
            latency: Latency::uniform(round_trip / 2, round_trip / 2),
            bandwidth: Some(bandwidth),
            ..Network::default()
        };
        let sim = Sim::new(1, network);
        Self { sim, events: Vec::new(), slow_disks: Vec::new(), results: BTreeMap::new() }
    }

    pub(crate) fn add_with(
        &mut self,
        mut files: Files,
        change: impl FnOnce(&mut MeshInit),
    ) -> NodeIndex {
        files.set_identity(&Identity::from_secret([self.sim.nodes().len() as u8; 32]));
        self.sim.add(|it| {
            let mut init = MeshInit::new("files", it.address, it.seed).seeds(it.first);
            change(&mut init);
            MeshNode::new(init, files)
        })
    }

    /// Adds nodes, and lets them connect.
    pub(crate) fn add<const N: usize>(&mut self) -> [NodeIndex; N] {
        let nodes = [(); N].map(|()| self.add_with(Files::default(), |_| {}));
        self.run(5 * SECOND);
        nodes
    }

    pub(crate) fn call<R>(
        &mut self,
        node: NodeIndex,
        act: impl FnOnce(&mut Files, &mut Context<'_, Files>) -> R,
    ) -> R {
        self.sim.call(node, |node, now| node.with(now, act)).unwrap()
    }

    pub(crate) fn id(&self, node: NodeIndex) -> NodeId {
        self.sim.machine(node).unwrap().id()
    }

    pub(crate) fn share(&mut self, node: NodeIndex, bytes: &[u8]) -> Link {
        self.share_from(node, bytes, Arc::new(Memory::new(bytes.to_vec())))
    }

    /// Shares the manifest of `bytes`, whatever the source returns.
    pub(crate) fn share_from(
        &mut self,
        node: NodeIndex,
        bytes: &[u8],
        source: Arc<dyn Source>,
    ) -> Link {
        let manifest = Arc::new(Manifest::of_bytes("file", bytes, PART as u32).unwrap());
        self.call(node, |files, _| files.share(manifest, source, "file".into())).unwrap()
    }

    pub(crate) fn begin(
        &mut self,
        node: NodeIndex,
        link: &Link,
        to: &Memory,
    ) -> rs2p_base::RequestId {
        self.call(node, |files, cx| files.fetch(cx, link, Box::new(to.clone()))).unwrap()
    }

    /// Waits for the end of a node's fetch.
    pub(crate) fn finish(&mut self, node: NodeIndex) -> Result<Fetched, FetchError> {
        let until = self.sim.elapsed() + 300 * SECOND;
        while !self.results.contains_key(&node) {
            assert!(self.step(until), "the fetch has not ended");
        }
        self.results.remove(&node).unwrap()
    }

    /// Fetches a link, and checks the copy.
    pub(crate) fn fetch(&mut self, node: NodeIndex, link: &Link, expected: &[u8]) -> Fetched {
        let copy = Memory::default();
        self.begin(node, link, &copy);
        let fetched = self.finish(node).unwrap();
        assert!(copy.to_vec() == expected);
        fetched
    }

    pub(crate) fn run(&mut self, time: Duration) {
        let until = self.sim.elapsed() + time;
        while self.step(until) {}
    }

    pub(crate) fn run_jobs(&mut self, node: NodeIndex) {
        for job in self.sim.call(node, |node, _| node.take_jobs()).unwrap_or_default() {
            self.call(node, |files, cx| files.on_done(cx, job.run()));
        }
    }

    /// Handles the next event. Returns `false` if the time is up first.
    pub(crate) fn step(&mut self, until: Duration) -> bool {
        let Some((node, event)) = self.sim.next_event(until) else { return false };
        match event {
            NodeEvent::Protocol(FilesEvent::Jobs) if self.slow_disks.contains(&node) => {}
            NodeEvent::Protocol(FilesEvent::Jobs) => self.run_jobs(node),
            NodeEvent::Protocol(FilesEvent::Fetched { result, .. }) => {
                self.results.insert(node, result);
            }
            NodeEvent::Protocol(event) => self.events.push((node, event)),
            NodeEvent::Mesh(_) => {}
        }
        true
    }
}
