//! A small network in virtual time: nodes, and legacy peers that a test plays.
//!
//! They run in the simulator, which encodes and decodes each frame, and panics when a node breaks the contract
//! of machines. The number of a node or legacy peer is its index there.

mod member;
mod node;
mod old_peer;

use std::collections::{BTreeMap, BTreeSet};
use std::net::IpAddr;
use std::sync::mpsc;
use std::time::Duration;

use bytes::Bytes;
use rs2p_base::{
    Capability, CloseReason, DialId, Endpoint, Fanout, Input, LinkId, Machine as _, NetworkId,
    NodeId, Output, RequestId, Time,
};
use rs2p_mesh::cause::ConnectError;
use rs2p_mesh::{Mesh, MeshConfig, MeshEvent, PeerInfo};
use rs2p_simnet::{Crash, Latency, Network, NodeIndex, Sim, Step};
use rs2p_wire::{Frame, IdEncoding, Limits, Message, Value};

use member::Member;
use node::Node;
pub(crate) use old_peer::OldPeer;
pub(crate) use rs2p_testkit::{address, id};

/// When the simulator begins.
pub(crate) const START: Time = Time::from_secs(1_800_000_000);

/// How long a frame is under way.
const LATENCY: Duration = Duration::from_millis(20);

/// A host that is down, behind the numbers that tests use.
const GONE: NodeIndex = NodeIndex(256);

/// A point in a run, in milliseconds from its beginning.
pub(crate) fn at(millis: u64) -> Time {
    START + Duration::from_millis(millis)
}

/// A node or an old peer of the network.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) enum Who {
    Node(u8),
    Old(u8),
}

impl Who {
    fn index(self) -> NodeIndex {
        let (Self::Node(number) | Self::Old(number)) = self;
        index(number)
    }
}

fn index(number: u8) -> NodeIndex {
    NodeIndex(number.into())
}

/// The number of a member by its address in the simulator.
fn number(ip: IpAddr) -> u8 {
    let IpAddr::V6(ip) = ip else { panic!("{ip} is no address of the simulator") };
    ip.octets()[7]
}

pub(crate) type Net = rs2p_testkit::Net<Observed>;

pub(crate) struct Observed {
    pub(crate) now: Time,
    /// Dials that were asked for: when, by whom, where to.
    pub(crate) dials: Vec<(Time, u8, Endpoint)>,
    /// How many frames nodes have sent.
    pub(crate) frames: usize,
    /// Everything that left a machine, as far as it is asked for.
    pub(crate) log: Option<Vec<u8>>,
    outputs: mpsc::Receiver<Record>,
    /// Events that a test has not taken yet.
    events: BTreeMap<u8, Vec<MeshEvent>>,
    /// The numbers of all dials of the nodes that are up, to check that each is used once.
    used: BTreeSet<(u8, DialId)>,
    /// Links that were cut silently, which nothing opens again.
    cut: BTreeSet<LinkId>,
}

impl rs2p_testkit::Fixture for Observed {
    type Node = Member;
}

/// An output of a node or legacy peer.
struct Record {
    at: Duration,
    by: NodeIndex,
    peer: Option<NodeIndex>,
    output: Output<MeshEvent>,
}

#[rs2p_testkit::ext(MeshNet)]
pub(crate) impl Net {
    fn new() -> Self {
        let latency = Latency::uniform(LATENCY, LATENCY);
        let (jitter, encoded) = (Duration::ZERO, true);
        let mut sim = Sim::new(1, Network { latency, jitter, encoded, ..Network::default() });
        let (sender, outputs) = mpsc::channel();
        sim.trace((0..GONE.0).map(NodeIndex), Duration::ZERO..Duration::MAX, move |record| {
            if let Step::Output(output) = record.step {
                let (at, by, peer, output) = (record.at, record.node, record.peer, output.clone());
                let _ = sender.send(Record { at, by, peer, output });
            }
        });
        let observed = Observed {
            now: START,
            dials: Vec::new(),
            frames: 0,
            log: None,
            outputs,
            events: BTreeMap::new(),
            used: BTreeSet::new(),
            cut: BTreeSet::new(),
        };
        Self::of(sim, observed)
    }

    /// Adds nodes of the default configuration, which listen and advertise where they do.
    fn nodes<const N: usize>(numbers: [u8; N]) -> Self {
        let mut net = Self::new();
        numbers.into_iter().for_each(|number| net.add(number, MeshConfig::default()));
        net
    }

    fn add(&mut self, number: u8, config: MeshConfig) {
        self.add_claimant(number, id(number), address(number), config);
    }

    /// Adds a node that has the id of this other number.
    fn add_clone(&mut self, number: u8, of: u8, config: MeshConfig) {
        self.add_claimant(number, id(of), address(number), config);
    }

    /// Adds a node that announces an id and an address that it may not have.
    fn add_claimant(&mut self, number: u8, id: NodeId, advertised: Endpoint, config: MeshConfig) {
        self.start(number, id, Some(advertised), config);
        self.alias(address(number), Who::Node(number));
    }

    /// Adds a node that is found at `advertised`, if anywhere.
    fn add_dialler(&mut self, number: u8, advertised: Option<Endpoint>, config: MeshConfig) {
        self.start(number, id(number), advertised, config);
    }

    /// Adds a node of a network with a key.
    fn add_member(&mut self, number: u8) {
        let (protocol, config) = (NetworkId::new("mesh", "noise"), MeshConfig::default());
        self.join(number, |seed| {
            let mesh = Mesh::new(id(number), &protocol, Some(address(number)), config, seed);
            Member::Node(Node::new(mesh))
        });
        self.alias(address(number), Who::Node(number));
    }

    fn start(&mut self, number: u8, id: NodeId, advertised: Option<Endpoint>, config: MeshConfig) {
        let protocol = NetworkId::new("mesh", "Plaintext");
        self.join(number, |seed| {
            Member::Node(Node::new(Mesh::new(id, &protocol, advertised, config, seed)))
        });
    }

    /// Adds an old peer that listens and greets whoever comes.
    fn add_old(&mut self, number: u8, encoding: IdEncoding) {
        self.join(number, |_| Member::Old(OldPeer::new(number, encoding)));
        self.alias(address(number), Who::Old(number));
    }

    fn join(&mut self, number: u8, make: impl FnOnce(u64) -> Member) {
        self.reserve(index(number));
        assert!(self.sim.restart(index(number), |init| make(init.seed)), "{number} is there");
        self.observe();
    }

    /// Makes sure that the simulator has this node, which is down at first.
    fn reserve(&mut self, node: NodeIndex) {
        while self.sim.nodes().len() <= node.0 as usize {
            let added = self.sim.add(|_| Member::Old(OldPeer::new(0, IdEncoding::Bin)));
            self.sim.crash(added, Crash::Host);
        }
    }

    /// Lets an address lead to a node as well.
    fn alias(&mut self, address: Endpoint, who: Who) {
        self.sim.add_address(who.index(), address);
    }

    /// From now on, dials to the address of a node time out. The node can still dial others.
    fn hide(&mut self, number: u8) {
        self.reserve(GONE);
        self.sim.add_address(GONE, address(number));
    }

    /// Ends [`hide`](Self::hide).
    fn show(&mut self, number: u8) {
        self.sim.add_address(index(number), address(number));
    }

    /// From now on nodes drop frames of known messages before they are hashed, as real drivers do.
    fn drop_known(&mut self) {
        for node in self.sim.nodes() {
            if let Some(Member::Node(node)) = self.sim.machine_mut(node) {
                node.drops_known = true;
            }
        }
    }

    /// A node stops, and with it its links; the others notice after the latency, unless the link was cut
    /// silently before.
    fn stop(&mut self, number: u8) {
        self.sim.stop(index(number));
        self.events.remove(&number);
        self.used.retain(|(by, _)| *by != number);
    }

    /// Sets a node's clock; ahead only, unless it has not started yet.
    fn set_ahead(&mut self, number: u8, seconds: i64) {
        self.reserve(index(number));
        let time = Time::from_millis(self.now.as_millis().strict_add_signed(1_000 * seconds));
        self.sim.set_clock(index(number), time);
    }

    /// What a node's clock tells.
    fn clock(&self, number: u8) -> Time {
        self.sim.clock_of(index(number))
    }

    fn mesh(&self, number: u8) -> &Mesh {
        match self.sim.machine(index(number)) {
            Some(Member::Node(node)) => &node.mesh,
            _ => panic!("there is no node {number}"),
        }
    }

    fn old(&self, number: u8) -> &OldPeer {
        match self.sim.machine(index(number)) {
            Some(Member::Old(old)) => old,
            _ => panic!("there is no old peer {number}"),
        }
    }

    fn old_mut(&mut self, number: u8) -> &mut OldPeer {
        match self.sim.machine_mut(index(number)) {
            Some(Member::Old(old)) => old,
            _ => panic!("there is no old peer {number}"),
        }
    }

    /// An operation of a node's user.
    fn call<R>(&mut self, number: u8, operation: impl FnOnce(&mut Mesh, Time) -> R) -> R {
        let result = self.sim.call(index(number), |member, now| match member {
            Member::Node(node) => operation(&mut node.mesh, now),
            Member::Old(_) => panic!("{number} is an old peer"),
        });
        self.observe();
        result.unwrap()
    }

    /// Connects two nodes, and fails when that does not come about within a second.
    fn connect(&mut self, from: u8, to: u8) {
        let request = self.call(from, |mesh, now| mesh.connect(now, address(to)));
        self.run_for(1_000);
        assert_eq!(self.connected(from, request).unwrap().unwrap(), id(to));
    }

    /// How a call of `connect` went, and forgets it.
    fn connected(&mut self, number: u8, call: RequestId) -> Option<Result<NodeId, ConnectError>> {
        let events = self.events.get_mut(&number)?;
        let is_it = |event: &MeshEvent| matches!(event, MeshEvent::ConnectResult { request, .. } if *request == call);
        match events.remove(events.iter().position(is_it)?) {
            MeshEvent::ConnectResult { result, .. } => Some(result),
            _ => None,
        }
    }

    /// What a node has told since it was asked last.
    fn events(&mut self, number: u8) -> Vec<MeshEvent> {
        self.events.remove(&number).unwrap_or_default()
    }

    /// The texts of the messages that a node has told of since it was asked last; what else it has
    /// told is forgotten.
    fn texts(&mut self, number: u8) -> Vec<String> {
        let text = |event: &MeshEvent| match event {
            MeshEvent::Message(received) => {
                Some(received.packets()[0].as_str().unwrap().to_owned())
            }
            _ => None,
        };
        self.events(number).iter().filter_map(text).collect()
    }

    fn peers(&self, number: u8) -> Vec<PeerInfo> {
        self.mesh(number).peers().collect()
    }

    /// The ids of a node's peers, by their numbers.
    fn peer_numbers(&self, number: u8) -> Vec<u8> {
        self.peers(number).iter().map(|peer| peer.id.to_bytes()[0]).collect()
    }

    fn is_up(&self, number: u8) -> bool {
        self.sim.is_up(index(number))
    }

    /// A member's links that have not ended.
    fn links_of(&self, who: Who) -> Vec<LinkId> {
        self.sim.links_of(who.index()).to_vec()
    }

    /// Whether a node or old peer is at the other end of a link.
    fn leads_to(&self, link: LinkId, who: Who) -> bool {
        self.sim.peer_of(link) == Some(who.index())
    }

    /// A node's link to another node or old peer.
    fn link(&self, from: Who, to: Who) -> LinkId {
        self.links_of(from).into_iter().rfind(|link| self.leads_to(*link, to)).unwrap()
    }

    /// An old peer dials a node; the link is open and both have been greeted a little later.
    fn dial_by_old(&mut self, number: u8, to: u8) {
        self.call_old(number, |old| old.dial(address(to)));
    }

    /// An old peer sends a message on the newest of its links.
    fn say(&mut self, number: u8, message: &Message) {
        let link = *self.links_of(Who::Old(number)).last().unwrap();
        self.call_old(number, |old| old.send(link, message.clone()));
    }

    /// An old peer sends a frame, or what is none, on the newest of its links.
    fn say_bytes(&mut self, number: u8, bytes: Bytes) {
        let link = *self.links_of(Who::Old(number)).last().unwrap();
        match Frame::decode(bytes, &Limits::default()).map(Message::parse) {
            Ok(Ok(message)) => {
                // Compressed, if it was.
                let method = message.frame().compression();
                let frame = Fanout::new(message).frame(method);
                self.call_old(number, |old| old.send(link, frame));
            }
            // The simulator carries messages only. Of anything else, the driver at the other end informs its
            // node at once.
            Ok(Err(error)) => {
                if let Some((node, link)) = self.receiver(link) {
                    let input = Input::Malformed { link, error };
                    self.sim.call(node, |member, now| member.handle_input(now, input));
                }
            }
            Err(error) => {
                if let Some((_, link)) = self.receiver(link) {
                    self.sim.close_link(link, error);
                }
            }
        }
        self.observe();
    }

    /// The node at the other end of a link, and that end, if anything gets through.
    fn receiver(&self, link: LinkId) -> Option<(NodeIndex, LinkId)> {
        let far = self.sim.other_end(link).filter(|_| !self.cut.contains(&link))?;
        self.sim.peer_of(far)?;
        Some((self.sim.peer_of(link)?, far))
    }

    fn call_old(&mut self, number: u8, act: impl FnOnce(&mut OldPeer)) {
        self.sim.call(index(number), |member, _| match member {
            Member::Old(old) => act(old),
            Member::Node(_) => panic!("{number} is a node"),
        });
        self.observe();
    }

    /// A node asks its peers for their lists, and this old peer names these entries.
    fn list(&mut self, number: u8, to: u8, entries: Vec<Value>) {
        self.old_mut(number).lists.push_back(entries);
        self.call(to, |mesh, now| mesh.request_peers(now));
    }

    /// Ends a link: the one end learns it at once, the other after the latency.
    fn cut(&mut self, link: LinkId) {
        self.sim.close_link(link, CloseReason::Io("cut".into()));
        self.observe();
    }

    /// From now on nothing gets through a link any more, and nobody is told.
    fn cut_silently(&mut self, link: LinkId) {
        for end in [Some(link), self.sim.other_end(link)].into_iter().flatten() {
            self.sim.block_link(end);
            self.cut.insert(end);
        }
    }

    /// What is sent on a link stays in its send queue from now on.
    fn hold(&mut self, link: LinkId) {
        self.sim.block_link(link);
    }

    /// What was held on a link leaves, as does what follows.
    fn release(&mut self, link: LinkId) {
        if !self.cut.contains(&link) {
            self.sim.unblock_link(link);
            self.observe();
        }
    }

    fn run_for(&mut self, millis: u64) {
        self.run(self.now + Duration::from_millis(millis));
    }

    /// Lets everything happen that happens until `end`.
    fn run(&mut self, end: Time) {
        self.sim.run_until(end.since(START), |_, _, _| {});
        self.now = self.sim.now();
        self.observe();
    }

    /// Notes and checks what nodes have done since the last call.
    fn observe(&mut self) {
        for Record { at, by, peer, output } in self.fixture.outputs.try_iter() {
            let number = by.0 as u8;
            if !matches!(self.sim.machine(by), Some(Member::Node(_))) {
                continue;
            }
            let at = START + at;
            if let Some(log) = &mut self.fixture.log {
                log.extend_from_slice(format!("{at} {number} ").as_bytes());
                match &output {
                    Output::Send { link, frame, gather } => {
                        log.extend_from_slice(format!("{link} {gather} ").as_bytes());
                        log.extend_from_slice(frame.bytes());
                    }
                    output => log.extend_from_slice(format!("{output:?}").as_bytes()),
                }
                log.push(b'\n');
            }
            match output {
                Output::Event(event) => self.fixture.events.entry(number).or_default().push(event),
                Output::Dial { dial, to } => {
                    assert!(self.fixture.used.insert((number, dial)), "{dial:?} comes twice");
                    self.fixture.dials.push((at, number, to));
                }
                Output::Send { gather, .. } => {
                    self.fixture.frames += 1;
                    let peer = peer.and_then(|peer| self.sim.machine(peer));
                    let is_legacy = matches!(peer, Some(Member::Old(old)) if !old.handshake.can(Capability::RS2P));
                    assert!(!gather || !is_legacy, "too much in a write");
                }
                Output::Datagram { .. } => panic!("a mesh sends no datagrams"),
                Output::Close { .. } | Output::CancelDial { .. } => {}
            }
        }
    }
}
