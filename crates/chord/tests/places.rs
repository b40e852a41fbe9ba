//! New members take places that divide the ring evenly.
#![cfg(feature = "net")]
#![expect(clippy::unwrap_used, reason = "a test that cannot go on fails")]

use std::time::Duration;

use futures_util::future::join_all;
use rs2p_base::{Identity, NetworkKey};
use rs2p_chord::{ChordBuilder, ChordConfig, ChordSocket};
use rs2p_simnet::hosts as sim;
use tokio::time::{sleep, timeout};

/// The share of the fullest member, with three replicas, divided by the mean.
fn imbalance(members: &[ChordSocket]) -> f64 {
    let mut points: Vec<_> = members.iter().map(|member| member.id().to_words()[0]).collect();
    points.sort_unstable();
    let held = |at: usize| points[(at + 3) % points.len()].wrapping_sub(points[at]);
    let most = (0..points.len()).map(held).max().unwrap();
    most as f64 / u64::MAX as f64 * points.len() as f64 / 3.0
}

fn beside(seed: &ChordSocket, key: &NetworkKey) -> ChordBuilder {
    ChordSocket::builder().key(key.clone()).seeds([seed.address().unwrap()])
}

#[test]
#[ignore = "heavy: cargo xtask ci heavy runs it"]
fn members_that_start_in_turn_or_together_share_the_ring_evenly() {
    sim::run(1, async |_| {
        let key = NetworkKey::generate().unwrap();
        let mut members = vec![ChordSocket::builder().key(key.clone()).start().await.unwrap()];
        for _ in 1..8 {
            members.push(beside(&members[0], &key).start().await.unwrap());
        }
        assert!(imbalance(&members) < 1.15, "{}", imbalance(&members));
        for _ in 0..2 {
            let together = (0..4).map(|_| beside(&members[0], &key).start());
            let started = join_all(together).await;
            members.extend(started.into_iter().map(Result::unwrap));
        }
        assert!(imbalance(&members) < 1.5, "{}", imbalance(&members));
    });
}

#[test]
#[ignore = "heavy: cargo xtask ci heavy runs it"]
fn members_of_three_zones_are_ready_at_once_and_hold_similar_shares() {
    const KEYS: usize = 600;
    let in_zone = |builder: ChordBuilder, index: usize| {
        let config = ChordConfig { zone: Some((index % 3).to_string()), ..ChordConfig::default() };
        builder.chord_config(config).mirrors(false).start()
    };
    sim::run(1, async |_| {
        let key = NetworkKey::generate().unwrap();
        let mut members = vec![in_zone(ChordSocket::builder().key(key.clone()), 0).await.unwrap()];
        members[0].ready().await.unwrap();
        for index in 1..9 {
            members.push(in_zone(beside(&members[0], &key), index).await.unwrap());
            timeout(Duration::from_secs(5), members[index].caught_up()).await.unwrap().unwrap();
            sleep(Duration::from_secs(10)).await;
        }
        members[0].update((0..KEYS).map(|number| (number.to_string(), 1))).await.unwrap();
        // A write ends when a majority has it.
        sleep(Duration::from_secs(1)).await;
        let held = Vec::from_iter(members.iter().map(|member| member.status().unwrap().records));
        assert_eq!(held.iter().sum::<usize>(), 3 * KEYS);
        assert!(held.iter().all(|records| *records < KEYS / 3 * 17 / 10), "{held:?}");
    });
}

#[tokio::test]
async fn a_given_or_stored_identity_stays() {
    let key = NetworkKey::generate().unwrap();
    let first = ChordSocket::builder().key(key.clone()).start().await.unwrap();
    let identity = Identity::from_secret([7; 32]);
    let given = beside(&first, &key).identity(identity.clone()).start().await.unwrap();
    assert_eq!(given.id(), identity.id());

    let directory = tempfile::tempdir().unwrap();
    let stored = || beside(&first, &key).store(directory.path().join("member")).start();
    let before = stored().await.unwrap();
    before.close().await.unwrap();
    assert_eq!(stored().await.unwrap().id(), before.id());
}
