//! The order of a builder's options does not matter.

use std::time::Duration;

use proptest::prelude::*;
use proptest::sample::subsequence;

use super::in_time;
use crate::bytestag::{DhtConfig, DhtNode};
use crate::chord::admin::Membership;
use crate::chord::{ChordConfig, ChordSocket, Partition};
use crate::mesh::cause::StartError;
use crate::mesh::{
    Context, Endpoint, Limits, MeshBuilder, MeshConfig, MeshInit, MeshSocket, Protocol, Received,
};
use crate::sync::{SyncConfig, SyncSocket};

/// Records the options of its node, and keeps it from dialling.
#[derive(Default)]
struct Recorder(Option<MeshInit>);

impl Protocol for Recorder {
    const NAME: &'static str = "recorder";
    type Event = ();
    type Timer = ();

    fn configure(&mut self, init: &mut MeshInit) {
        self.0 = Some(init.clone());
        init.config.seeds.clear();
    }

    fn on_message(&mut self, _: &mut Context<'_, Self>, _: &Received) {}
}

fn port(port: u16) -> Endpoint {
    Endpoint::new("127.0.0.1", port).unwrap()
}

fn recording() -> MeshBuilder {
    MeshSocket::builder().protocol(Recorder::default())
}

#[derive(Clone, Copy, Debug, PartialEq)]
enum Step {
    Key,
    Seeds,
    Limits,
    MeshConfig,
    Advertise,
    Subnet,
    /// Options of the protocol that have their own method.
    Single,
    /// The protocol's whole configuration.
    Whole,
    /// The option `mesh`.
    Base,
}

/// Any of the options in any order, and always a [`Step::Base`], which adds the recorder.
fn steps() -> impl Strategy<Value = Vec<Step>> {
    use Step::*;
    let optional = vec![Key, Seeds, Limits, MeshConfig, Advertise, Subnet, Single, Whole, Base];
    subsequence(optional, 0..=9).prop_map(|it| [it, vec![Base]].concat()).prop_shuffle()
}

/// Applies a step that all builders have.
macro_rules! apply {
    ($builder:ident, $step:ident) => {
        match $step {
            Step::Key => $builder.key("5a".repeat(32).parse().unwrap()),
            Step::Seeds => $builder.seeds([port(1)]),
            Step::Limits => $builder.limits(Limits { depth: 9, ..Limits::default() }),
            Step::MeshConfig => $builder.mesh_config(MeshConfig {
                seeds: vec![port(2)],
                max_seen: 777,
                ..MeshConfig::default()
            }),
            Step::Advertise => $builder.advertise("127.0.0.1:3"),
            Step::Subnet => $builder.subnet("mine"),
            _ => $builder,
        }
    };
}

/// Checks that exactly these steps have taken effect, and returns the subnet.
fn check(node: &MeshSocket, steps: &[Step]) -> String {
    let init = node.protocol::<Recorder>().unwrap().read(|it| it.0.clone()).unwrap().unwrap();
    for (step, has_effect) in [
        (Step::Key, init.network.encryption().contains("noise")),
        (Step::Seeds, init.config.seeds.contains(&port(1))),
        (Step::Limits, init.config.link.limits.depth == 9),
        (Step::MeshConfig, init.config.seeds.contains(&port(2)) && init.config.max_seen == 777),
        (Step::Advertise, init.advertised == Some(port(3))),
        (Step::Subnet, init.network.subnet().starts_with("mine")),
    ] {
        assert_eq!(has_effect, steps.contains(&step), "{step:?}");
    }
    init.network.subnet().to_owned()
}

#[tokio::main(flavor = "current_thread")]
async fn start_mesh(steps: &[Step]) {
    let builder = steps.iter().fold(recording(), |it, step| apply!(it, step));
    check(&builder.start().await.unwrap(), steps);
}

#[tokio::main(flavor = "current_thread")]
async fn start_sync(steps: &[Step]) {
    let builder = steps.iter().fold(SyncSocket::builder(), |it, step| match step {
        Step::Single => it.leasing(false),
        Step::Whole => it.sync_config(SyncConfig { max_key: 1, ..SyncConfig::default() }),
        Step::Base => it.mesh(recording()),
        _ => apply!(it, step),
    });
    let sync = builder.start().await.unwrap();
    assert_eq!(check(sync.mesh(), steps).ends_with('0'), steps.contains(&Step::Single));
    assert_eq!(sync.set("long", 1).await.is_err(), steps.contains(&Step::Whole));
}

#[tokio::main(flavor = "current_thread")]
async fn start_chord(steps: &[Step]) {
    let builder = steps.iter().fold(ChordSocket::builder(), |it, step| match step {
        Step::Single => it.partition(Partition::Availability).joins(false),
        Step::Whole => it.chord_config(ChordConfig { max_key: 1, ..ChordConfig::default() }),
        Step::Base => it.mesh(recording()),
        _ => apply!(it, step),
    });
    let chord = builder.start().await.unwrap();
    check(chord.mesh(), steps);
    let status = chord.status().unwrap();
    assert_eq!(status.partition == Partition::Availability, steps.contains(&Step::Single));
    assert_eq!(status.membership == Membership::Leeching, steps.contains(&Step::Single));
    let handle = chord.mesh().protocol::<crate::chord::Chord>().unwrap();
    let read = handle.with(|chord, cx| chord.get_within(cx, "long", Duration::ZERO)).unwrap();
    assert_eq!(read.is_err(), steps.contains(&Step::Whole));
}

#[tokio::main(flavor = "current_thread")]
async fn start_bytestag(steps: &[Step]) {
    let seed = DhtNode::builder().start().await.unwrap();
    let builder = steps.iter().fold(DhtNode::builder(), |it, step| match step {
        Step::Seeds => it.seeds([seed.address()]),
        Step::Limits => it.capacity(1234),
        Step::Single => it.client(),
        _ => it.config(DhtConfig { capacity: 99, ..DhtConfig::default() }),
    });
    let node = builder.start().await.unwrap();
    in_time(node.joined()).await.unwrap();
    let status = node.status().unwrap();
    assert_eq!((status.contacts, status.capacity), (1, 1234));
    assert_eq!(seed.status().unwrap().contacts, 0, "a client does not become a contact");
}

proptest! {
    #![proptest_config(ProptestConfig::with_cases(64))]

    #[test]
    fn each_option_of_a_mesh_takes_effect_in_any_order(steps in steps()) {
        start_mesh(&steps);
    }

    #[test]
    fn each_option_of_a_dictionary_takes_effect_in_any_order(steps in steps()) {
        start_sync(&steps);
    }

    #[test]
    fn each_option_of_a_dht_takes_effect_in_any_order(steps in steps()) {
        start_chord(&steps);
    }

    #[test]
    fn each_option_of_a_bytestag_node_takes_effect_in_any_order(
        steps in Just(vec![Step::Seeds, Step::Limits, Step::Single, Step::Whole]).prop_shuffle(),
    ) {
        start_bytestag(&steps);
    }
}

#[tokio::test]
async fn a_later_base_keeps_the_key_of_an_earlier_one() {
    let keyed = MeshSocket::builder().key("5a".repeat(32).parse().unwrap());
    let sync = SyncSocket::builder().mesh(keyed).mesh(recording()).start().await.unwrap();
    check(sync.mesh(), &[Step::Key]);
}

#[tokio::test]
async fn addresses_can_be_text_and_invalid_text_fails_the_start() {
    let one = MeshSocket::builder().listen("127.0.0.1:0").start().await.unwrap();
    let seed = one.address().unwrap();
    let two = MeshSocket::builder().listen(None).seeds([seed.to_string()]).start().await.unwrap();
    let three = MeshSocket::builder().listen(None).seeds([seed]).start().await.unwrap();
    in_time(one.joined(2)).await.unwrap();
    assert_eq!((two.address(), three.address()), (None, None));
    let invalid = MeshSocket::builder().listen("no port").start().await;
    assert!(matches!(invalid.as_ref().unwrap_err().downcast_ref(), Some(StartError::Address(_))));
    assert!(ChordSocket::builder().seeds(["no port"]).start().await.is_err());
    assert!(SyncSocket::builder().mesh(recording().advertise("no port")).start().await.is_err());
    assert!(DhtNode::builder().listen_on("no port").start().await.is_err());
}
