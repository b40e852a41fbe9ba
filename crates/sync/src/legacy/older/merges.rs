//! [Whole maps](crate::legacy::whole_maps) from simultaneous deltas, in networks that sign.
//!
//! Every node merges them as it does without signatures, and arrives at the same value and stamp. Only the owner in
//! that stamp can sign the result. The others hold it as [unsigned](crate::record::Record::is_merged), and send it to
//! no peer, until a comparison brings the owner's record. If none comes, because the owner has stopped or lacks an
//! entry, they sign the result in their own names.

use std::time::Duration;

use rand::RngExt as _;

use crate::compare::Comparisons;
use crate::context::{Cx, Timer, check_peers_read};
use crate::key::{Key, position};
use crate::legacy::whole_maps::start_of_takeover;
use crate::record::Record;
use crate::source::Source;
use crate::stamp::{RELEASED, Stamp};
use crate::store::Store;

/// The shortest round of waiting.
const ROUND: Duration = Duration::from_secs(1);
/// From this round after the last merge on, a node asks its peers for the signed record.
const ASKS_IN: u8 = 2;
/// In this round, it signs the record itself.
const SIGNS_IN: u8 = 5;
/// Records that it signs in one round, under the node's lock.
const MAX_TAKEOVERS: usize = 1_024;

/// Sets the timer while records wait for a signature.
pub(crate) fn plan(cx: &mut Cx<'_>, store: &Store) {
    if !store.merged.is_empty() && cx.timer(Timer::Merges).is_none() {
        // Not all nodes at the same time: what one has signed, the others need not.
        let wait = ROUND.mul_f64(cx.rng().random_range(1.0..1.5));
        cx.set_timer(Timer::Merges, wait);
    }
}

/// Ends a round. `write` signs, sends and holds each record that this node takes over.
pub(crate) fn on_round(
    cx: &mut Cx<'_>,
    store: &mut Store,
    comparisons: &mut Comparisons,
    mut write: impl FnMut(&mut Cx<'_>, &mut Store, &Key, Record),
) {
    let Store { merged, table, .. } = &mut *store;
    merged.retain(|key, _| table.get(key).is_some_and(|record| record.is_merged));
    // A node that is cut off cannot know whether others have merged more.
    let peers = comparisons.peers();
    if peers.is_empty() || !comparisons.catch_up.is_complete {
        return;
    }
    let (mut asked, mut due) = (Vec::new(), Vec::new());
    for (key, rounds) in merged {
        *rounds = rounds.saturating_add(1);
        match *rounds {
            SIGNS_IN.. => due.push(key.clone()),
            ASKS_IN.. => asked.push(position(key)),
            _ => {}
        }
    }
    for peer in peers {
        comparisons.fetch_keys(cx, store, peer, asked.iter().copied());
    }
    for key in due.iter().take(MAX_TAKEOVERS) {
        if let Some(record) = taken_over(cx, store, key) {
            write(cx, store, key, record);
        }
        // Peers drop the broadcast if the record is too old.
        comparisons.plan_spreading(cx);
    }
}

/// A merged record with this node as its owner. If the node cannot write now, the next round tries again.
fn taken_over(cx: &mut Cx<'_>, store: &mut Store, key: &Key) -> Option<Record> {
    if cx.mesh().check_id().is_err() || check_peers_read(cx).is_err() {
        return None;
    }
    let owner = store.me(cx);
    let held = store.table.get(key)?;
    // The author of the last delta may go on.
    let lease = if held.stamp.lease > 0 { RELEASED } else { 0 };
    let stamp = Stamp { start: start_of_takeover(&held, &held.stamp), owner, lease, ..held.stamp };
    Some(Record::new(held.value.clone(), stamp, Source::OWN))
}
