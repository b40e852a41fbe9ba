//! A watch of presence reports each restart, and no member that has crashed.

use std::time::Duration;

use rs2p_mesh::sim::{self, Sim};
use rs2p_mesh::{Handle, MeshSocket, NodeId, Presence, PresenceEvent, PresenceWatch};
use tokio::time::{sleep, timeout};

use super::SECOND;

fn id(number: u8) -> NodeId {
    NodeId::from_words([number.into(); 6])
}

async fn member(sim: &Sim, number: u8) -> Handle<Presence<u8>> {
    let builder = MeshSocket::builder().id(id(number)).listen("0.0.0.0:4444").seeds(["h1:4444"]);
    sim.host(&format!("h{number}"))
        .run(builder.host(Presence::new(&number).unwrap()))
        .await
        .unwrap()
}

/// The events until there is none for so long.
async fn events(watch: &mut PresenceWatch<u8>, quiet: Duration) -> Vec<PresenceEvent<u8>> {
    let mut events = Vec::new();
    while let Ok(event) = timeout(quiet, watch.recv()).await {
        events.push(event.unwrap());
    }
    events
}

#[test]
fn a_member_that_restarts_at_once_leaves_and_joins() {
    sim::run(1, async |sim| {
        let members = [member(&sim, 1).await, member(&sim, 2).await, member(&sim, 3).await];
        let mut watch = members[0].watch().unwrap();
        assert_eq!(events(&mut watch, 10 * SECOND).await.len(), 3);
        sim.host("h3").crash();
        let _again = member(&sim, 3).await;
        let expected = [PresenceEvent::Left(id(3), 3), PresenceEvent::Joined(id(3), 3)];
        assert_eq!(events(&mut watch, 20 * SECOND).await, expected);
    });
}

#[test]
fn a_member_that_has_crashed_in_a_partition_does_not_return_with_its_end() {
    for seed in 1..=3 {
        sim::run(seed, async |sim| {
            let members = [member(&sim, 1).await, member(&sim, 2).await, member(&sim, 3).await];
            let mut watch = members[0].watch().unwrap();
            events(&mut watch, 10 * SECOND).await;
            sim.partition([&sim.host("h1")]);
            assert_eq!(events(&mut watch, 10 * SECOND).await.len(), 2);
            sim.host("h3").crash();
            sleep(10 * SECOND).await;
            sim.heal();
            assert_eq!(events(&mut watch, 60 * SECOND).await, [PresenceEvent::Joined(id(2), 2)]);
        });
    }
}

#[test]
fn a_member_whose_clock_is_behind_is_listed_when_the_node_is_ready() {
    sim::run(1, async |sim| {
        sim.host("h1").set_clock_behind(15 * SECOND);
        let members = [member(&sim, 1).await, member(&sim, 2).await];
        members[1].ready().await.unwrap();
        assert_eq!(members[1].members().unwrap().len(), 2);
    });
}
