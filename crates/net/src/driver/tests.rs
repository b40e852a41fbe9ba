//! Tests of the driver with a minimal state machine.

use rs2p_base::Output;

use super::*;
use crate::events::{StreamConfig, stream};
use crate::memory::Memory;

/// Emits an event for each input.
struct Echo(bool);

impl Machine for Echo {
    type Payload = OutFrame;
    type Event = ();

    fn handle_input(&mut self, _: Time, _: Input) {
        self.0 = true;
    }

    fn handle_timeout(&mut self, _: Time) {}

    fn poll_output(&mut self) -> Option<Output<()>> {
        std::mem::take(&mut self.0).then_some(Output::Event(()))
    }

    fn poll_timeout(&self) -> Option<Time> {
        None
    }
}

#[tokio::test]
async fn a_stopped_node_waits_for_no_reader() {
    let typed = TypedDriver::new(
        Echo(false),
        Arc::new(Memory::new()),
        Vec::new(),
        NetConfig::default(),
        None,
    );
    let driver = &typed.any;
    let paced = StreamConfig { events: 1, backpressure: true, ..StreamConfig::default() };
    let (subscriber, _unread) = stream(paced, driver.room.clone(), |_| Some((0, ())));
    typed.with(|hosted, _| hosted.subscribe(subscriber));
    driver.input(Input::Heard { link: LinkId(0) });
    assert!(driver.is_congested());
    driver.shut_down();
    assert!(!driver.is_congested());
}

#[tokio::test(start_paused = true)]
async fn other_streams_do_not_prolong_the_wait_for_a_reader() {
    let network = Arc::new(Memory::new());
    let typed = TypedDriver::new(Echo(false), network, Vec::new(), NetConfig::default(), None);
    let paced = StreamConfig { events: 1, backpressure: true, ..StreamConfig::default() };
    let subscribe = || {
        let (subscriber, events) = stream(paced, typed.any.room.clone(), |_| Some((0, ())));
        typed.with(|hosted, _| hosted.subscribe(subscriber));
        events
    };
    let _unread = subscribe();
    let driver = typed.any.clone();
    driver.input(Input::Heard { link: LinkId(0) });
    let waiting = tokio::spawn(async move { driver.wait_for_room().await });
    for _ in 0..4 {
        assert!(!waiting.is_finished());
        tokio::time::sleep(Duration::from_millis(300)).await;
        subscribe().configure(paced);
    }
    assert!(waiting.is_finished());
}

/// Emits an event every millisecond.
struct Ticker {
    next: Time,
    is_due: bool,
}

impl Machine for Ticker {
    type Payload = OutFrame;
    type Event = ();

    fn handle_input(&mut self, _: Time, _: Input) {}

    fn handle_timeout(&mut self, now: Time) {
        *self = Self { next: now + Duration::from_millis(1), is_due: true };
    }

    fn poll_output(&mut self) -> Option<Output<()>> {
        std::mem::take(&mut self.is_due).then_some(Output::Event(()))
    }

    fn poll_timeout(&self) -> Option<Time> {
        Some(self.next)
    }
}

#[tokio::test(start_paused = true)]
async fn the_events_of_timers_do_not_overfill_a_paced_stream() {
    let ticker = Ticker { next: Time::from_millis(0), is_due: false };
    let network = Arc::new(Memory::new());
    let typed = TypedDriver::new(ticker, network, Vec::new(), NetConfig::default(), None);
    let paced = StreamConfig { events: 4, backpressure: true, ..StreamConfig::default() };
    let (subscriber, mut events) = stream(paced, typed.any.room.clone(), |_| Some((0, ())));
    typed.with(|hosted, _| hosted.subscribe(subscriber));
    tokio::spawn(typed.any.clone().run_timer());
    for _ in 0..50 {
        tokio::time::sleep(Duration::from_millis(20)).await;
        assert!(events.waiting() <= 4);
        assert_eq!(events.recv().await, Ok(()));
    }
    // A reader that has stopped does not stop the timers.
    tokio::time::sleep(Duration::from_secs(3)).await;
    assert!(events.recv().await.is_err());
}

#[tokio::test]
async fn a_flood_of_inputs_is_handled_in_parts() {
    let network = Arc::new(Memory::new());
    let driver = TypedDriver::new(Echo(false), network, Vec::new(), NetConfig::default(), None).any;
    let (ours, _theirs) = tokio::io::duplex(64);
    let (reader, writer) = tokio::io::split(ours);
    let remote = SocketAddr::from(([127, 0, 0, 1], 1));
    let connection = Connection::new(reader, writer, remote);
    driver.open(Origin::Accepted, connection, None);
    let link = LinkId(0);
    let mut inputs = vec![Input::Heard { link }; 1_000].into_iter();
    let left = driver.inputs(link, &mut inputs);
    assert!((1..1_000).contains(&left), "others get the lock in between");
    while driver.inputs(link, &mut inputs) > 0 {}
    assert_eq!(inputs.len(), 0);
}
