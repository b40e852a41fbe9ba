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

pub(crate) type Net = rs2p_testkit::Net<Transfers>;

#[derive(Default)]
pub(crate) struct Transfers {
    pub(crate) events: Vec<(NodeIndex, FilesEvent)>,
    /// Nodes whose jobs wait.
    pub(crate) slow_disks: Vec<NodeIndex>,
    results: BTreeMap<NodeIndex, Result<Fetched, FetchError>>,
}

impl rs2p_testkit::Fixture for Transfers {
    type Node = MeshNode<Files>;

    fn on_event(net: &mut Net, node: NodeIndex, event: NodeEvent<FilesEvent>) {
        match event {
            NodeEvent::Protocol(FilesEvent::Jobs) if net.slow_disks.contains(&node) => {}
            NodeEvent::Protocol(FilesEvent::Jobs) => net.run_jobs(node),
            NodeEvent::Protocol(FilesEvent::Fetched { result, .. }) => {
                net.results.insert(node, result);
            }
            NodeEvent::Protocol(event) => net.events.push((node, event)),
            NodeEvent::Mesh(_) => {}
        }
    }
}

/// Bytes in which no two parts are equal.
pub(crate) fn content(length: usize) -> Vec<u8> {
    let mut bytes = vec![0; length];
    blake3::Hasher::new().finalize_xof().fill(&mut bytes);
    bytes
}

#[rs2p_testkit::ext(FilesNet)]
pub(crate) impl Net {
    /// Links of 1 MB/s, with a round trip of 20 ms.
    fn new() -> Self {
        Self::with(1_000_000, Duration::from_millis(20))
    }

    fn with(bandwidth: u64, round_trip: Duration) -> Self {
        let network = Network {
            latency: Latency::uniform(round_trip / 2, round_trip / 2),
            bandwidth: Some(bandwidth),
            ..Network::default()
        };
        Self::of(Sim::new(1, network), Transfers::default())
    }

    fn add_with(&mut self, mut files: Files, change: impl FnOnce(&mut MeshInit)) -> NodeIndex {
        files.set_identity(&Identity::from_secret([self.sim.nodes().len() as u8; 32]));
        self.sim.add(|it| {
            let mut init = MeshInit::new("files", it.address, it.seed).seeds(it.first);
            change(&mut init);
            MeshNode::new(init, files)
        })
    }

    /// Adds nodes, and lets them connect.
    fn add<const N: usize>(&mut self) -> [NodeIndex; N] {
        let nodes = [(); N].map(|()| self.add_with(Files::default(), |_| {}));
        self.run(5 * SECOND);
        nodes
    }

    fn call<R>(
        &mut self,
        node: NodeIndex,
        act: impl FnOnce(&mut Files, &mut Context<'_, Files>) -> R,
    ) -> R {
        self.sim.call(node, |node, now| node.with(now, act)).unwrap()
    }

    fn id(&self, node: NodeIndex) -> NodeId {
        self.sim.machine(node).unwrap().id()
    }

    fn share(&mut self, node: NodeIndex, bytes: &[u8]) -> Link {
        self.share_from(node, bytes, Arc::new(Memory::new(bytes.to_vec())))
    }

    /// Shares the manifest of `bytes`, whatever the source returns.
    fn share_from(&mut self, node: NodeIndex, bytes: &[u8], source: Arc<dyn Source>) -> Link {
        let manifest = Arc::new(Manifest::of_bytes("file", bytes, PART as u32).unwrap());
        self.call(node, |files, _| files.share(manifest, source, "file".into())).unwrap()
    }

    fn begin(&mut self, node: NodeIndex, link: &Link, to: &Memory) -> rs2p_base::RequestId {
        self.call(node, |files, cx| files.fetch(cx, link, Box::new(to.clone()))).unwrap()
    }

    /// Waits for the end of a node's fetch.
    fn finish(&mut self, node: NodeIndex) -> Result<Fetched, FetchError> {
        let until = self.sim.elapsed() + 300 * SECOND;
        while !self.results.contains_key(&node) {
            assert!(self.step(until), "the fetch has not ended");
        }
        self.results.remove(&node).unwrap()
    }

    /// Fetches a link, and checks the copy.
    fn fetch(&mut self, node: NodeIndex, link: &Link, expected: &[u8]) -> Fetched {
        let copy = Memory::default();
        self.begin(node, link, &copy);
        let fetched = self.finish(node).unwrap();
        assert!(copy.to_vec() == expected);
        fetched
    }

    fn run(&mut self, time: Duration) {
        self.advance(time);
    }

    fn run_jobs(&mut self, node: NodeIndex) {
        for job in self.sim.call(node, |node, _| node.take_jobs()).unwrap_or_default() {
            self.call(node, |files, cx| files.on_done(cx, job.run()));
        }
    }
}
