//! Several nodes of ours and of theirs in one ring.

use serde_json::{Value as Json, json};

use crate::LIMIT;
use crate::chord::dht::{Dht, pairs};
use crate::chord::peer::start;
use crate::peer::{Kind, Peer};
use crate::run_within;

/// As many of a key's tables have to agree.
const MAJORITY: usize = 3;

/// Members of one ring.
pub(crate) struct MixedRing {
    pub(crate) ours: Vec<Dht>,
    pub(crate) theirs: Vec<Peer>,
}

impl MixedRing {
    /// So many of ours and of theirs, which come by turns, and all know the first one of ours at the
    /// beginning.
    pub(crate) async fn of(ours: usize, kind: Kind, theirs: usize) -> Self {
        let mut ring = Self { ours: vec![Dht::start().await], theirs: Vec::new() };
        ring.ours[0].is_member(0).await;
        for number in 0..ours.max(theirs) {
            if number > 0 && number < ours {
                let node = Dht::start_with(|it| it.seeds([ring.ours[0].address()])).await;
                node.is_member(1).await;
                ring.ours.push(node);
            }
            if number < theirs {
                let mut peer = start(kind).await;
                peer.connect(&ring.ours[0].address()).await;
                ring.ours[0].has_peer(peer.node_id()).await;
                peer.takes_for_storing(&[ring.ours[0].id()], true).await;
                ring.theirs.push(peer);
            }
        }
        ring.ours[0].knows_storing(ours + theirs - 1).await;
        ring
    }

    /// The ids of theirs.
    pub(crate) fn their_ids(&self) -> Vec<rs2p::base::NodeId> {
        self.theirs.iter().map(Peer::node_id).collect()
    }

    /// Whether one of theirs tells that something went wrong with a link.
    async fn have_theirs_parted(&mut self) -> bool {
        for peer in &mut self.theirs {
            if peer.status().await != "Nominal" {
                return true;
            }
        }
        false
    }

    /// Whether a link of ours to theirs has been lost.
    fn have_links_been_lost(&mut self) -> bool {
        let theirs = self.their_ids();
        self.ours.iter_mut().any(|node| theirs.iter().any(|id| node.times_lost(*id) > 0))
    }

    /// The end of a test: no link between ours and theirs has been lost, unless several of theirs drop
    /// each other, and come back by other links.
    pub(crate) async fn finish(mut self) {
        let kept = self.their_ids();
        let known: &[&str] = if kept.len() > 1 { &PARTED } else { &[] };
        for node in &mut self.ours {
            node.finish(if kept.len() > 1 { &[] } else { &kept }).await;
        }
        for peer in self.theirs {
            peer.finish_but_for(known).await;
        }
    }
}

/// Errors that py2p nodes cause among themselves. py2p drops other py2p nodes that send bursts,
/// writes to closed links, counts its seen messages in one thread while another prunes them, and
/// requests peers in a form that it does not understand itself.
const PARTED: [&str; 7] = [
    "BrokenPipeError",
    "ConnectionResetError",
    "Bad file descriptor",
    "Checksum failed",
    "Real message size 4",
    "Set changed size during iteration",
    "tuple index out of range",
];

/// Keys that each node sets.
const EACH: usize = 25;

/// What nodes of ours set, all of ours read, whatever those of py2p do to each other.
///
/// Of what py2p sets, that is demanded of which three tables have not been sent to others of its
/// kind: what is sent there is lost when they have dropped each other. And once one of them tells of
/// an error of these, it is not demanded that it reads what it asks others of its kind for; nor, if
/// it has dropped one of ours as well, that what it has set is found.
async fn all_have_what_any_sets(ours: usize, theirs: usize) {
    let mut ring = MixedRing::of(ours, Kind::Py, theirs).await;
    let (their_ids, mut all) = (ring.their_ids(), Vec::new());
    for (number, node) in ring.ours.iter().enumerate() {
        let pairs = pairs(&format!("ours {number}"), EACH);
        for (key, value) in &pairs {
            node.set(key, value).await;
        }
        all.extend(pairs);
    }
    for node in &ring.ours {
        node.has_all(&all).await;
    }
    let mut of_theirs = Vec::new();
    for (number, peer) in ring.theirs.iter_mut().enumerate() {
        let pairs = pairs(&format!("theirs {number}"), EACH);
        let stored_by = peer.set_all(&pairs).await;
        assert_eq!(stored_by.len(), EACH);
        let is_theirs = |by: &String| their_ids.iter().any(|id| id.to_string() == *by);
        let may_be_lost = |by: &[String]| by.iter().filter(|by| is_theirs(by)).count() >= MAJORITY;
        let pairs = pairs.into_iter().zip(stored_by);
        of_theirs.extend(pairs.filter(|(_, by)| !may_be_lost(by)).map(|(pair, _)| pair));
    }
    let lost = ring.ours[0].never_has(&of_theirs).await;
    if !lost.is_empty() {
        let report = ring.ours[0].report();
        assert!(ring.have_links_been_lost(), "never read, with all links: {lost:?}\n{report}");
        assert!(ring.have_theirs_parted().await, "never read: {lost:?}\n{report}");
    }
    all.extend(of_theirs.iter().filter(|pair| !lost.contains(pair)).cloned());
    for node in &ring.ours {
        node.has_all(&all).await;
    }
    for number in 0..theirs {
        let left = ring.theirs[number].never_has(&all).await;
        if !left.is_empty() {
            let has_parted = ring.have_theirs_parted().await;
            assert!(has_parted, "py2p {} reads {left:?} wrong", ring.theirs[number].id);
        }
    }
    ring.finish().await;
}

#[test]
#[ignore = "cargo xtask interop runs it"]
fn two_of_ours_and_two_of_py2p() {
    run_within(4 * LIMIT, all_have_what_any_sets(2, 2));
}

#[test]
#[ignore = "cargo xtask interop runs it"]
fn three_of_ours_and_three_of_py2p() {
    run_within(4 * LIMIT, all_have_what_any_sets(3, 3));
}

/// Each member in turn replaces all values. No copy on a legacy peer brings an earlier one back.
async fn members_read_the_last_write(ring: &MixedRing) -> Vec<(String, Json)> {
    let mut all = pairs("key", EACH);
    for (turn, writer) in ring.ours.iter().enumerate() {
        for (key, value) in &mut all {
            *value = json!(turn);
            writer.set(key, value).await;
        }
        for reader in &ring.ours {
            reader.has_all(&all).await;
        }
    }
    all
}

#[test]
#[ignore = "cargo xtask interop runs it"]
fn three_of_ours_read_the_last_write_among_three_of_py2p() {
    run_within(2 * LIMIT, async {
        let ring = MixedRing::of(3, Kind::Py, 3).await;
        members_read_the_last_write(&ring).await;
        ring.finish().await;
    });
}

#[test]
#[ignore = "cargo xtask interop runs it"]
fn three_of_ours_and_three_of_js2p() {
    run_within(4 * LIMIT, async {
        let mut ring = MixedRing::of(3, Kind::Js, 3).await;
        let mut all = members_read_the_last_write(&ring).await;
        for (number, peer) in ring.theirs.iter_mut().enumerate() {
            let pairs = pairs(&format!("theirs {number}"), EACH);
            peer.set_all(&pairs).await;
            all.extend(pairs);
        }
        for (key, value) in &all {
            for node in &ring.ours {
                node.comes_to_read(key, value).await;
            }
        }
        assert_eq!(ring.ours[1].socket.copy().await.expect("it is listed").len(), all.len());
        for peer in &mut ring.theirs {
            peer.comes_to_have_all(&all).await;
        }
        ring.finish().await;
    });
}

#[test]
#[ignore = "cargo xtask interop runs it"]
fn a_node_whose_seed_is_a_legacy_peer_becomes_a_member() {
    run_within(LIMIT, async {
        for kind in Kind::BOTH {
            let (mut peer, all) = (start(kind).await, pairs("theirs", EACH));
            peer.set_all(&all).await;
            let mut node = Dht::start_with(|it| it.seeds([peer.address()])).await;
            node.is_member(1).await;
            for (key, value) in &all {
                node.comes_to_read(key, value).await;
            }
            node.finish(&[peer.node_id()]).await;
            peer.finish().await;
        }
    });
}
