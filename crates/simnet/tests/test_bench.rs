//! One machine whose peers are played by a test: what the test bench passes on, and which violations of the
//! contract it finds.

use std::cell::Cell;
use std::collections::VecDeque;
use std::io::ErrorKind;
use std::time::Duration;

use bytes::Bytes;
use rs2p_simnet::{DialId, Disconnect, Input, LinkId, Machine, Output, TestBench, Time};

const START: Time = Time::from_secs(1_000);
const SECOND: Duration = Duration::from_secs(1);

/// Does what a test tells it, and reports its inputs as events.
#[derive(Default)]
struct Puppet {
    output: VecDeque<Output<String, Bytes>>,
    deadlines: VecDeque<Time>,
}

impl Puppet {
    fn send(&mut self, link: LinkId, data: &'static str) {
        self.output.push_back(Output::Send { link, frame: data.into(), gather: true });
    }
}

impl Machine for Puppet {
    type Payload = Bytes;
    type Event = String;

    fn handle_input(&mut self, _: Time, input: Input<Bytes>) {
        let event = match input {
            Input::Opened { link, origin, .. } => format!("{link} opened, {origin:?}"),
            Input::DialFailed { dial, error } => format!("{dial:?} failed: {:?}", error.kind),
            Input::Message { link, message } => format!("{link}: {message:?}"),
            Input::Flushed { link, bytes } => format!("{link}: {bytes} flushed"),
            Input::Closed { link, reason } => format!("{link} {reason}"),
            Input::Datagram { from, data } => format!("{from}: {data:?}"),
            other => format!("{other:?}"),
        };
        self.output.push_back(Output::Event(event));
    }

    fn handle_timeout(&mut self, now: Time) {
        self.deadlines.pop_front();
        self.output.push_back(Output::Event(format!("timeout at {now}")));
    }

    fn poll_output(&mut self) -> Option<Output<String, Bytes>> {
        self.output.pop_front()
    }

    fn poll_timeout(&self) -> Option<Time> {
        self.deadlines.front().copied()
    }
}

fn bench() -> TestBench<Puppet> {
    TestBench::new(START, Puppet::default)
}

/// With an open link to a peer.
fn linked() -> (TestBench<Puppet>, LinkId) {
    let mut bench = bench();
    let link = bench.open(([192, 0, 2, 1], 9).into());
    assert_eq!(bench.take_events(), ["link 0 opened, Accepted"]);
    (bench, link)
}

#[test]
fn timeouts_fire_in_order_at_their_deadlines() {
    let mut bench = bench();
    bench.call(|puppet, now| puppet.deadlines.extend([now, now + SECOND, now + 3 * SECOND]));
    assert_eq!(bench.take_events(), ["timeout at 1000.000"], "a deadline that has come at once");
    bench.run_for(Duration::from_millis(999));
    assert!(bench.events().is_empty());
    bench.run_for(5 * SECOND);
    assert_eq!(bench.take_events(), ["timeout at 1001.000", "timeout at 1003.000"]);
    assert_eq!(bench.now(), START + Duration::from_millis(5_999));
}

#[test]
fn a_deadline_that_has_come_before_the_start_fires_once() {
    let deadlines = || VecDeque::from([START - SECOND, START + SECOND]);
    let make = || Puppet { deadlines: deadlines(), ..Puppet::default() };
    let mut bench = TestBench::new(START, make);
    assert_eq!(bench.take_events(), ["timeout at 1000.000"]);
    bench.run_for(SECOND);
    assert_eq!(bench.take_events(), ["timeout at 1001.000"]);
}

#[test]
fn a_peer_receives_what_is_sent_and_answers_at_once() {
    let (mut bench, link) = linked();
    bench.respond(link, |_, data| if data == "ping" { vec!["pong".into()] } else { vec![] });
    bench.call(|puppet, _| ["ping", "hello"].map(|data| puppet.send(link, data)));
    assert_eq!(bench.take_received(link), ["ping", "hello"]);
    let events = ["link 0: 4 flushed", "link 0: b\"pong\"", "link 0: 5 flushed"];
    assert_eq!(bench.take_events(), events);
    bench.send(link, "data".into());
    assert_eq!(bench.take_events(), ["link 0: b\"data\""]);
}

#[test]
fn a_paused_peer_reads_as_much_as_the_test_lets_it() {
    let (mut bench, link) = linked();
    bench.pause(link);
    bench.call(|puppet, _| ["one", "two", "three"].map(|data| puppet.send(link, data)));
    assert_eq!((bench.unread_bytes(link), bench.events().len()), (11, 0));
    assert_eq!(bench.read(link, 2), 2);
    assert_eq!(bench.take_received(link), ["one", "two"]);
    assert_eq!(bench.take_events(), ["link 0: 3 flushed"; 2]);
    assert_eq!((bench.read(link, 9), bench.read(link, 9), bench.unread_bytes(link)), (1, 0, 0));
}

#[test]
fn closed_is_the_last_input_of_a_link() {
    let (mut bench, link) = linked();
    bench.respond(link, |_, _| vec!["answer".into()]);
    bench.call(|puppet, _| {
        puppet.send(link, "last words");
        puppet.output.push_back(Output::Close { link, reason: Disconnect::Requested });
    });
    assert_eq!(bench.take_received(link), ["last words"]);
    bench.send(link, "too late".into());
    bench.close(link, Disconnect::PeerClosed);
    assert_eq!(bench.take_events(), ["link 0 closed by this node"]);
    assert_eq!(bench.close_reason(link), Some(&Disconnect::Requested));
}

#[test]
fn dials_wait_until_the_test_accepts_or_refuses_them() {
    let mut bench = bench();
    let to = ([192, 0, 2, 1], 9).into();
    let dial = |id| Output::Dial { dial: DialId(id), to };
    bench.call(|puppet, _| puppet.output.extend([dial(1), dial(2), dial(3)]));
    bench.call(|puppet, _| puppet.output.push_back(Output::CancelDial { dial: DialId(2) }));
    assert_eq!(bench.dials(), [(DialId(1), to), (DialId(3), to)]);
    bench.refuse(DialId(1), ErrorKind::TimedOut);
    let link = bench.accept(DialId(3));
    assert_eq!((link, bench.dials().len()), (LinkId(0), 0));
    let events = ["DialId(1) failed: TimedOut", "link 0 opened, Dialled(DialId(3))"];
    assert_eq!(bench.take_events(), events);
}

#[test]
fn datagrams_are_exchanged_with_any_address() {
    let mut bench = bench();
    let peer = ([192, 0, 2, 1], 9).into();
    bench.send_datagram(peer, "question");
    assert_eq!(bench.take_events(), ["192.0.2.1:9: b\"question\""]);
    bench.run_for(SECOND);
    let data = Bytes::from("answer");
    bench.call(|puppet, _| {
        puppet.output.push_back(Output::Datagram { to: peer, data: data.clone() });
    });
    let sent = bench.take_datagrams().remove(0);
    assert_eq!((sent.at, sent.to, &sent.data), (START + SECOND, peer, &data));
}

#[test]
#[should_panic = "after the timeout at 1000.000, the next deadline is 1000.000"]
fn a_deadline_that_stays_is_found() {
    bench().call(|puppet, now| puppet.deadlines.extend([now, now]));
}

#[test]
#[should_panic = "the machine sends on link 0, which is closed"]
fn data_on_a_closed_link_is_found() {
    let (mut bench, link) = linked();
    bench.close(link, Disconnect::PeerClosed);
    bench.call(|puppet, _| puppet.send(link, "hello?"));
}

#[test]
#[should_panic = "the machine closes link 0, which is closed: Requested"]
fn a_link_that_is_closed_twice_is_found() {
    let (mut bench, link) = linked();
    let close = || Output::Close { link, reason: Disconnect::Requested };
    bench.call(|puppet, _| puppet.output.extend([close(), close()]));
}

#[test]
#[should_panic = "the machine uses DialId(1) twice"]
fn a_dial_whose_id_is_in_use_is_found() {
    let dial = || Output::Dial { dial: DialId(1), to: ([192, 0, 2, 1], 9).into() };
    bench().call(|puppet, _| puppet.output.extend([dial(), dial()]));
}

#[test]
#[should_panic = "equal inputs cause different outputs: Event(\"1\"), Event(\"2\")"]
fn outputs_that_depend_on_more_than_the_inputs_are_found() {
    let global = Cell::new(0);
    bench().call(|puppet, _| {
        global.set(global.get() + 1);
        puppet.output.push_back(Output::Event(global.get().to_string()));
    });
}
