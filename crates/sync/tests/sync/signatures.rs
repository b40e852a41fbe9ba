//! Networks in which owners sign their records.

use rs2p_base::{Identity, NodeId};
use rs2p_mesh::MeshInit;
use rs2p_simnet::{Fate, Network, NodeIndex, Sim, Tamper, Tampered};
use rs2p_sync::{Replica, SyncConfig, SyncEvent, SyncNode};

use crate::sync::network::SECOND;

fn identity(number: u8) -> Identity {
    Identity::from_secret([number; 32])
}

fn node(address: rs2p_base::Endpoint, number: u8, seeds: Option<rs2p_base::Endpoint>) -> SyncNode {
    let mut init = MeshInit::new("sync1", address, number.into()).seeds(seeds);
    init.id = identity(number).id();
    init.config.signer = Some(identity(number));
    SyncNode::new(init, Replica::new(SyncConfig::default()))
}

type Net = Sim<Tampered<SyncNode>>;

fn add(sim: &mut Net, number: u8, tamper: Option<Box<dyn Tamper<SyncNode> + Send>>) -> NodeIndex {
    let first = sim.nodes().next().map(NodeIndex::address);
    sim.add(|init| Tampered::new(node(init.address, number, first), tamper))
}

fn call<R>(
    sim: &mut Net,
    node: NodeIndex,
    act: impl FnOnce(&mut Replica, &mut rs2p_mesh::Context<'_, Replica>) -> R,
) -> R {
    sim.call(node, |node, now| node.machine_mut(now).with(now, act)).unwrap()
}

fn owner(sim: &Net, node: NodeIndex, key: &str) -> Option<NodeId> {
    sim.machine(node).unwrap().machine().entry(key)?.meta.owner.node_id()
}

/// Every way in which a record can arise, for a node that only gets it from somebody else.
#[test]
fn a_newcomer_accepts_signed_records_from_others_than_their_owner() {
    let mut sim: Net = Sim::new(7, Network { encoded: true, ..Network::default() });
    let [one, two] = [1, 2].map(|number| add(&mut sim, number, None));
    sim.run_for(5 * SECOND);
    let large = "x".repeat(1_000);
    call(&mut sim, one, |sync, cx| {
        sync.set(cx, "set", 1)?;
        sync.update(cx, [("updated", 1), ("too", 2)])?;
        sync.apply_delta(cx, "merged", &[("a".into(), 1.into())])?;
        sync.apply_delta(cx, "merged", &[("b".into(), 2.into())])?;
        sync.set(cx, "renewed", &*large)?;
        sync.renew(cx, "renewed", 60 * SECOND)?;
        sync.set(cx, "released", &*large)?;
        sync.release(cx, "released")?;
        sync.set(cx, "deleted", 1)?;
        sync.del(cx, "deleted")
    })
    .unwrap();
    sim.run_for(SECOND);
    sim.crash(one, rs2p_simnet::Crash::Host);
    let late = sim.add(|init| Tampered::new(node(init.address, 3, Some(two.address())), None));
    sim.run_for(5 * SECOND);
    let keys = ["merged", "released", "renewed", "set", "too", "updated"];
    for node in [two, late] {
        let sync = sim.machine(node).unwrap().machine();
        assert_eq!(sync.keys(), keys);
        assert_eq!(sync.status().counts.unsigned, 0);
        assert_eq!(sync.status().tombstones, 1);
    }
    assert!(keys.iter().all(|key| owner(&sim, late, key) == Some(identity(1).id())));
    call(&mut sim, late, |sync, cx| sync.set(cx, "released", 2)).unwrap();
}

#[test]
fn a_delta_that_its_author_has_not_signed_is_not_merged() {
    use rs2p_wire::SubFlag;

    use crate::sync::bench::{Bench, Kind};

    let config = SyncConfig { leasing: false, ..SyncConfig::default() };
    let mut author = Bench::new(config.clone());
    let listener = author.join(Kind::Rs2p);
    author.seconds(1);
    author.call(|sync, cx| sync.apply_delta(cx, "map", &[("a".into(), 1.into())])).unwrap();
    let delta = author.received(listener, SubFlag::Delta).remove(0);

    let mesh = rs2p_mesh::MeshConfig { signer: Some(identity(1)), ..Default::default() };
    let mut bench = Bench::at(rs2p_testkit::START, identity(1).id(), config, mesh);
    let peer = bench.join(Kind::Rs2p);
    bench.call(|sync, cx| sync.apply_delta(cx, "map", &[])).unwrap();
    bench.send(peer, delta);
    assert_eq!((bench.value("map").unwrap().as_str(), bench.status().counts.unsigned), ("{}", 1));
}

/// A member that passes records on in the names of others.
struct Forger;

impl Tamper<SyncNode> for Forger {
    fn output(
        &mut self,
        sync: &SyncNode,
        now: rs2p_base::Time,
        output: rs2p_base::Output<rs2p_mesh::NodeEvent<SyncEvent>>,
    ) -> Fate<SyncNode> {
        use rs2p_wire::{IdEncoding, Limits, MainFlag, Message, SubFlag, Value};
        let rs2p_base::Output::Send { link, frame, gather } = &output else {
            return Fate::Pass(output);
        };
        if frame.message().sub_flag() != Some(SubFlag::Other(0x27)) {
            return Fate::Pass(output);
        }
        let time = now.as_secs();
        let victim = Value::Binary(identity(1).id().to_string().into_bytes());
        let mut payload = vec![0x2b.into(), Value::Array(vec![victim])];
        for (key, value) in [("victim", Value::Nil), ("forged", 1.into())] {
            payload.extend([Value::Binary(key.into()), value, 0.into()]);
            payload.push(crate::sync::bench::version(
                crate::sync::bench::tick(time + 1),
                time,
                3_600,
            ));
            payload.push(Value::Binary(vec![7; 96]));
        }
        let (kind, sender) = (MainFlag::Whisper, sync.id().to_string());
        let message =
            Message::encode(kind, IdEncoding::Bin, &sender, time, &payload, &Limits::default());
        Fate::Instead(rs2p_base::Output::Send {
            link: *link,
            frame: message.unwrap().into(),
            gather: *gather,
        })
    }
}

#[test]
fn no_member_can_write_or_delete_in_the_name_of_another() {
    let mut sim: Net = Sim::new(7, Network { encoded: true, ..Network::default() });
    let [one, two] = [1, 2].map(|number| add(&mut sim, number, None));
    sim.run_for(5 * SECOND);
    call(&mut sim, one, |sync, cx| sync.set(cx, "victim", 1)).unwrap();
    add(&mut sim, 3, Some(Box::new(Forger)));
    sim.run_for(120 * SECOND);
    for node in [one, two] {
        let sync = sim.machine(node).unwrap().machine();
        assert_eq!(sync.keys(), ["victim"]);
    }
    let unsigned = |node| sim.machine(node).unwrap().machine().status().counts.unsigned;
    assert!(unsigned(one) + unsigned(two) > 0);
}
