//! A protocol over datagrams, with options and a workload of its own.

use std::collections::{BTreeMap, VecDeque};
use std::net::SocketAddr;
use std::time::Duration;

use bytes::Bytes;
use rand::rngs::Xoshiro256PlusPlus;
use rs2p_simnet::{
    Catalog, Input, Machine, NodeIndex, NodeInit, Outcome, Output, Pace, ScenarioError, Settings,
    Span, Time, Trial, Vocabulary, World,
};

/// Sends a datagram to a peer at intervals, and when its user wants it.
struct Pinger {
    interval: Duration,
    next: Time,
    peer: Option<SocketAddr>,
    output: VecDeque<Output<(), Bytes>>,
}

impl Pinger {
    fn ping(&mut self, size: usize) {
        let ping = |to| Output::Datagram { to, data: vec![0; size].into() };
        self.output.extend(self.peer.map(ping));
    }
}

impl Machine for Pinger {
    type Payload = Bytes;
    type Event = ();

    fn handle_input(&mut self, _: Time, _: Input<Bytes>) {}

    fn handle_timeout(&mut self, now: Time) {
        self.next = now + self.interval;
        self.ping(1);
    }

    fn poll_output(&mut self) -> Option<Output<(), Bytes>> {
        self.output.pop_front()
    }

    fn poll_timeout(&self) -> Option<Time> {
        Some(self.next)
    }
}

/// The table `[options]`.
#[derive(Clone, Debug, Default, serde::Deserialize)]
#[serde(default, deny_unknown_fields)]
struct Options {
    interval: Option<Span>,
}

/// The table `[phase.workload]`.
#[derive(Clone, Debug, serde::Deserialize)]
#[serde(deny_unknown_fields)]
struct Workload {
    #[serde(flatten)]
    pace: Pace, // `every` and `quiet`
    size: usize,
}

struct Pings {
    interval: Duration,
    /// When a user last did something.
    acted: Duration,
    bytes: usize,
}

impl Trial for Pings {
    type Machine = Pinger;
    type Options = Options;
    type Workload = Workload;

    const NAME: &'static str = "ping";
    const VOCABULARY: Vocabulary = Vocabulary {
        figures: &[
            ("bytes", "bytes that users have sent"),
            ("quiet_s", "seconds since a user last did something"),
        ],
        ..Vocabulary::NONE
    };

    fn new(options: &Options, _seed: u64, _bug: Option<&str>) -> Self {
        let interval = options.interval.map_or(Duration::from_secs(1), Duration::from);
        Self { interval, acted: Duration::ZERO, bytes: 0 }
    }

    fn start(&mut self, init: NodeInit<Pinger>) -> Pinger {
        let peer = (init.node > NodeIndex(0)).then(|| NodeIndex(0).address_v4());
        Pinger { interval: self.interval, next: init.now, peer, output: VecDeque::new() }
    }

    fn pace(workload: &Workload) -> Option<Pace> {
        Some(workload.pace)
    }

    fn act(&mut self, world: &mut World<Pinger>, workload: &Workload, _: &mut Xoshiro256PlusPlus) {
        world.call(NodeIndex(1), |node, _now| node.ping(workload.size));
        (self.acted, self.bytes) = (world.sim.elapsed(), self.bytes + workload.size);
    }

    fn measure(&mut self, world: &World<Pinger>) -> BTreeMap<&'static str, f64> {
        let quiet = world.sim.elapsed() - self.acted;
        BTreeMap::from([("bytes", self.bytes as f64), ("quiet_s", quiet.as_secs_f64())])
    }
}

fn play(options: &str, workload: &str, hold: &str) -> Result<Outcome, ScenarioError> {
    let text = format!(
        "name = \"ping\"\nabout = \"Nodes ping the first one.\"\nlayer = \"ping\"\nnodes = 3\n\
         [options]\n{options}\n[[phase]]\nname = \"all\"\nlasts = \"60 s\"\nhold = [{hold}]\n\
         [phase.workload]\n{workload}"
    );
    Catalog::of::<(Pings,)>().run(&text, &Settings::default(), &mut |_| ())
}

const USERS: &str = "every = \"1 s\"\nquiet = \"10 s\"\nsize = 100";

#[test]
fn a_trial_has_options_and_a_workload_of_its_own() {
    let hold = "\"bytes == 4900\", \"quiet_s >= 10\", \"quiet_s <= 11\"";
    let deliveries = |options| {
        let outcome = play(options, USERS, hold).unwrap();
        assert!(outcome.passed(), "{:?}", outcome.failures);
        outcome.figure("deliveries").unwrap()
    };
    assert!(deliveries("interval = \"100 ms\"") > 5.0 * deliveries(""));
}

#[test]
fn a_misspelt_option_is_an_error() {
    let error = |options, workload| play(options, workload, "").unwrap_err().to_string();
    let wrong = error("intervall = \"1 s\"", USERS);
    assert!(wrong.contains("unknown field `intervall`"), "{wrong}");
    let wrong = error("", &format!("{USERS}\nsice = 100"));
    assert!(wrong.contains("unknown field `sice`"), "{wrong}");
}

#[test]
fn bounds_on_links_say_once_that_the_protocol_opened_none() {
    let outcome = play("", USERS, "\"components == 1\", \"links >= 1\"").unwrap();
    let facts: Vec<&str> =
        outcome.failures.iter().flat_map(|it| &it.evidence).map(String::as_str).collect();
    assert_eq!((outcome.failures.len(), facts), (2, vec!["this protocol opened no links"]));
}
