//! What nodes really hold, and whether that is all.

use std::collections::BTreeMap;
use std::time::Duration;

use bytes::Bytes;
use rs2p_chord::{Slot, Table, Version};
use rs2p_simnet::World;
use rs2p_wire::RawValue;

use super::node::Node;
use super::truth::{Key, Truth};
use crate::harness::samples::Samples;

/// What is held, all in all.
#[derive(Clone, Debug, Default)]
pub(super) struct Verdict {
    /// Keys of which no node holds what a read would have to give.
    pub(super) lost: usize,
    /// One of them, and what nodes hold instead.
    pub(super) first_lost: Option<(Key, String)>,
    /// Keys with a value that has not just been written.
    pub(super) keys: usize,
    /// How many nodes hold the latest record of a position, on average and at the least.
    pub(super) copies: f64,
    pub(super) copies_min: usize,
    /// A key with so few copies.
    pub(super) fewest: Option<Bytes>,
    /// Records of the node that has most, by the mean.
    pub(super) load_max: f64,
}

/// The latest record of a key, whoever holds it.
struct Latest {
    /// With the sequence number of a signed record, which takes precedence.
    version: (Option<u64>, Version),
    value: Option<RawValue>,
    /// How many nodes hold it, by table.
    copies: [usize; 5],
}

/// Judges by the records of all nodes that count, and counts those of each into `load`.
pub(super) fn judge(world: &World<Node>, truth: &Truth, load: &mut Samples) -> Verdict {
    *load = Samples::default();
    let mut latest: BTreeMap<Bytes, Latest> = BTreeMap::new();
    for node in world.counting() {
        let Some(chord) = world.machine(node).and_then(Node::chord) else { continue };
        let mut records = 0;
        for (slot, record) in chord.records() {
            records += 1;
            let Some(key) = &record.key else { continue };
            let sequence =
                record.value.as_ref().and_then(|it| it.element().as_array()?.next()?.as_u64());
            let version = (sequence, record.version);
            let found = latest.entry(key.clone()).or_insert_with(|| Latest {
                version,
                value: record.value.clone(),
                copies: [0; 5],
            });
            if found.version < version {
                (found.version, found.value) = (version, record.value.clone());
                found.copies = [0; 5];
            }
            if found.version == version {
                found.copies[place(slot)] += 1;
            }
        }
        load.record(records);
    }
    let now = world.sim.elapsed();
    let mut verdict = Verdict { copies_min: usize::MAX, ..Verdict::default() };
    for key in truth.keys() {
        let found = latest.get(&key.name());
        let value = found.and_then(|found| found.value.as_ref()).map(RawValue::to_value);
        let was_current =
            || truth.judge(key, now.saturating_sub(UNDER_WAY), value.as_ref()).is_ok();
        if let Err(seen) = truth.judge(key, now, value.as_ref())
            && !(was_current() && is_with_byzantine(world, truth, key))
        {
            verdict.lost += 1;
            verdict.first_lost.get_or_insert((key, seen));
        }
    }
    let quiet = now.saturating_sub(UNDER_WAY);
    let is_quiet = |name: &Bytes| Key::of(name).is_some_and(|key| truth.is_quiet_since(key, quiet));
    let live = latest.iter().filter(|(name, it)| it.value.is_some() && is_quiet(name));
    let (mut sum, mut positions) = (0, 0);
    for (name, found) in live {
        verdict.keys += 1;
        for copies in found.copies {
            sum += copies;
            positions += 1;
            if copies < verdict.copies_min {
                (verdict.copies_min, verdict.fewest) = (copies, Some(name.clone()));
            }
        }
    }
    verdict.copies = sum as f64 / f64::from(positions.max(1));
    verdict.load_max = load.phase().map_or(0.0, |load| load.max() as f64 / load.mean().max(1.0));
    verdict
}

/// Whether the last write is on a byzantine node.
///
/// All replicas that acknowledge a write can be byzantine, and mirrors only follow with the next
/// heartbeat. Such a write is therefore not lost during [`UNDER_WAY`], if honest nodes have the value
/// that was current before. After that time, they must have the write.
fn is_with_byzantine(world: &World<Node>, truth: &Truth, key: Key) -> bool {
    let now = world.sim.elapsed();
    let nodes = world.sim.nodes().filter(|node| world.is_byzantine(*node));
    let records =
        nodes.filter_map(|node| world.machine(node)?.chord()?.record(Table::HOME, key.name()));
    let mut values = records.map(|record| record.value.as_ref().map(RawValue::to_value));
    values.any(|value| truth.judge(key, now, value.as_ref()).is_ok())
}

/// How soon after a write its copies are counted: after the next heartbeat of its mirrors.
pub(super) const UNDER_WAY: Duration = Duration::from_secs(10);

fn place(slot: Slot) -> usize {
    Table::ALL.iter().position(|table| *table == slot.table()).unwrap_or(0)
}
