//! A protocol over byte streams, which has nothing to do with rs2p's messages.

use std::collections::VecDeque;
use std::net::SocketAddr;

use bytes::Bytes;
use rs2p_simnet::{
    DialId, Disconnect, Input, LinkId, Machine, Network, NodeIndex, Output, Sim, Time,
};

use crate::engine::SECOND;

/// Connects to a node, and collects what it receives.
#[derive(Default)]
struct Stream {
    link: Option<LinkId>,
    pieces: Vec<Bytes>,
    output: VecDeque<Output<(), Bytes>>,
}

impl Stream {
    fn connect(&mut self, to: SocketAddr) {
        self.output.push_back(Output::Dial { dial: DialId(1), to });
    }

    fn send(&mut self, text: &'static str) {
        self.output.push_back(Output::send(self.link.unwrap(), text));
    }

    fn close(&mut self) {
        let (link, reason) = (self.link.unwrap(), Disconnect::Requested);
        self.output.push_back(Output::Close { link, reason });
    }
}

impl Machine for Stream {
    type Payload = Bytes;
    type Event = ();

    fn handle_input(&mut self, _: Time, input: Input<Bytes>) {
        match input {
            Input::Opened { link, .. } => self.link = Some(link),
            Input::Message { message, .. } => self.pieces.push(message),
            _ => {}
        }
    }

    fn handle_timeout(&mut self, _: Time) {}

    fn poll_output(&mut self) -> Option<Output<(), Bytes>> {
        self.output.pop_front()
    }

    fn poll_timeout(&self) -> Option<Time> {
        None
    }
}

/// Two nodes with a link.
fn pair(seed: u64) -> (Sim<Stream>, NodeIndex, NodeIndex) {
    let mut sim = Sim::new(seed, Network::default());
    let [one, two] = [(); 2].map(|()| sim.add(|_| Stream::default()));
    sim.call(one, |stream, _| stream.connect(two.address()));
    sim.run_for(SECOND);
    (sim, one, two)
}

fn pieces(sim: &Sim<Stream>, node: NodeIndex) -> Vec<Bytes> {
    sim.machine(node).unwrap().pieces.clone()
}

#[test]
fn a_byte_stream_arrives_in_order_but_in_other_pieces() {
    let mut found = [0; 3];
    for seed in 1..=20 {
        let (mut sim, one, two) = pair(seed);
        sim.call(one, |stream, _| ["<one>", "<two>", "<three>"].map(|text| stream.send(text)));
        sim.run_for(SECOND);
        let pieces = pieces(&sim, two);
        assert_eq!(pieces.concat(), b"<one><two><three>");
        let has = |wanted: fn(&[u8]) -> bool| u32::from(pieces.iter().any(|piece| wanted(piece)));
        found[0] += has(|piece| piece == b"<two>");
        found[1] += has(|piece| !piece.contains(&b'>'));
        found[2] += has(|piece| piece.windows(2).any(|bytes| bytes == b"><"));
    }
    let [whole, split, merged] = found;
    assert!(whole > 1 && split > 5 && merged > 5, "{found:?}");
}

#[test]
fn a_byte_stream_is_split_and_merged_by_the_seed() {
    let read = |seed| {
        let (mut sim, one, two) = pair(seed);
        for _ in 0..10 {
            sim.call(one, |stream, _| stream.send("hello"));
        }
        sim.run_for(SECOND);
        (pieces(&sim, two), sim.digest())
    };
    assert_eq!(read(1), read(1));
    assert_ne!(read(1).0, read(2).0);
}

#[test]
fn a_paused_node_reads_all_that_has_arrived_at_once() {
    let (mut sim, one, two) = pair(1);
    sim.pause(two);
    for _ in 0..100 {
        sim.call(one, |stream, _| stream.send("hello"));
        sim.run_for(SECOND);
    }
    sim.resume(two);
    assert_eq!(pieces(&sim, two), ["hello".repeat(100)]);
}

#[test]
fn a_stream_that_ends_arrives_completely() {
    for seed in 1..=100 {
        let (mut sim, one, two) = pair(seed);
        sim.call(one, |stream, _| {
            stream.send("good");
            stream.send("bye");
            stream.close();
        });
        sim.run_for(SECOND);
        assert_eq!(pieces(&sim, two).concat(), b"goodbye", "seed {seed}");
        assert_eq!(sim.counts().lost, 0);
    }
}
