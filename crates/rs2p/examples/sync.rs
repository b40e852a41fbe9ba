//! Two nodes share a dictionary: leases, changes to maps, events, and a node that restarts.
//!
//! `cargo run --example sync`
#![expect(clippy::print_stdout, reason = "an example prints its results")]

// ANCHOR: use
use std::error::Error;
use std::path::Path;
use std::time::Duration;

use rs2p_sync::{SyncEvent, SyncSocket, Value, WriteOptions};
// ANCHOR_END: use

#[tokio::main]
async fn main() -> Result<(), Box<dyn Error>> {
    let nodes = share().await?;
    lease(&nodes).await?;
    announce(&nodes[0]).await?;
    change(&nodes).await?;
    follow(&nodes[1]).await?;
    restart(&tempfile::tempdir()?.path().join("colours.db")).await
}

// ANCHOR: share
/// Starts two nodes that share a dictionary.
async fn share() -> Result<[SyncSocket; 2], Box<dyn Error>> {
    let ada = SyncSocket::builder().subnet("example").id("ada".parse()?).start().await?;
    ada.set("colour", "green").await?;

    let bob = SyncSocket::builder().subnet("example").id("bob".parse()?).start().await?;
    bob.connect(ada.address().ok_or("ada does not listen")?).await?;
    bob.ready().await?; // wait until bob has received the dictionary
    println!("bob reads colour = {}", bob.get_or("colour", "none")?);
    Ok([ada, bob])
}
// ANCHOR_END: share

/// A write leases the key to its node: other nodes can read the key, but not write it.
async fn lease([ada, bob]: &[SyncSocket; 2]) -> Result<(), Box<dyn Error>> {
    if let Err(error) = bob.set("colour", "red").await {
        println!("bob cannot write colour: {error}");
    }

    ada.set("door", "open").lease(Duration::from_secs(10)).await?; // lease the key for 10 s
    ada.renew("door", Duration::from_secs(60)).await?; // restart the lease, for 60 s
    ada.release("door").await?; // end it now: the value stays, and bob can write the key

    let colour = ada.entry("colour")?.ok_or("colour is not set")?;
    println!("colour was written by {}", colour.meta.owner);
    Ok(())
}

/// Announces a member for 30 seconds.
async fn announce(node: &SyncSocket) -> Result<(), Box<dyn Error>> {
    let while_alive = WriteOptions::new().expire_after(Duration::from_secs(30));
    Ok(node.set("members/ada", "online").with(while_alive).await?)
}

// ANCHOR: watch
/// Waits until a member is online.
async fn follow(node: &SyncSocket) -> Result<(), Box<dyn Error>> {
    let mut members = node.watch("members/")?;
    loop {
        let change = members.recv().await?;
        if let Some(state) = change.value {
            println!("{} is {state}", String::from_utf8_lossy(&change.key));
            return Ok(());
        }
    }
}
// ANCHOR_END: watch

/// A delta changes some entries of a map. Every node emits an event for each change.
async fn change([ada, bob]: &[SyncSocket; 2]) -> Result<(), Box<dyn Error>> {
    let mut events = bob.events()?;
    ada.set("lovelace", Value::Map(vec![("born".into(), 1815.into())])).await?;
    ada.apply_delta("lovelace", [("died".into(), 1852.into())]).await?;
    ada.del("lovelace").await?;

    loop {
        match events.recv().await? {
            SyncEvent::Update { key, value, .. } if key == "lovelace" => {
                println!("bob receives lovelace = {value}");
            }
            SyncEvent::Delete { key, .. } if key == "lovelace" => {
                println!("bob receives the deletion of lovelace");
                return Ok(());
            }
            _ => {} // other keys, and events of the mesh
        }
    }
}

/// A node with a file keeps its id, its keys and their leases when it restarts.
async fn restart(file: &Path) -> Result<(), Box<dyn Error>> {
    let node = SyncSocket::builder().store(file).start().await?;
    node.set("colour", "green").await?; // returns when the value is on disk
    let id = node.id();
    node.close().await?;

    let node = SyncSocket::builder().store(file).start().await?;
    assert_eq!(node.id(), id);
    println!("after the restart, colour = {}", node.get_or("colour", "none")?);
    Ok(node.close().await?)
}

#[cfg(test)]
mod tests {
    use super::*;
    use rs2p::sync::WriteError;
    use tokio::time::timeout;

    const DEADLINE: Duration = Duration::from_secs(30);

    #[tokio::test]
    async fn bob_receives_the_dictionary_and_cannot_write_a_leased_key() {
        let nodes = timeout(DEADLINE, share()).await.unwrap().unwrap();
        timeout(DEADLINE, lease(&nodes)).await.unwrap().unwrap();
        timeout(DEADLINE, announce(&nodes[0])).await.unwrap().unwrap();
        timeout(DEADLINE, change(&nodes)).await.unwrap().unwrap();
        timeout(DEADLINE, follow(&nodes[1])).await.unwrap().unwrap();
        let [_, bob] = &nodes;
        assert_eq!(bob.get_or("colour", "none").unwrap().as_str(), Some("green"));
        assert!(!bob.contains("lovelace").unwrap());
        assert!(bob.entry("members/ada").unwrap().unwrap().meta.expiry.is_some());
        let refused = bob.set("colour", "red").await;
        assert!(matches!(
            refused.as_ref().unwrap_err().downcast_ref(),
            Some(WriteError::Leased { .. })
        ));
    }

    #[tokio::test]
    async fn the_dictionary_is_still_there_after_a_restart() {
        let directory = tempfile::tempdir().unwrap();
        let file = directory.path().join("colours.db");
        timeout(DEADLINE, restart(&file)).await.unwrap().unwrap();
        let node = SyncSocket::builder().store(file).start().await.unwrap();
        assert_eq!(node.get_or("colour", "none").unwrap().as_str(), Some("green"));
    }

    use rs2p::mesh::{Context, MeshInit};
    use rs2p::sync::{Replica, SyncConfig, SyncNode};
    use rs2p_simnet::{Network, NodeIndex, Sim};

    #[test]
    fn replicas_converge_after_a_partition() {
        let mut sim = Sim::new(1, Network::default());
        for _ in 0..10 {
            sim.add(|init| {
                let mesh = MeshInit::new("sync1", init.address, init.seed).seeds(init.first);
                SyncNode::new(mesh, Replica::new(SyncConfig::default()))
            });
        }
        sim.run_for(Duration::from_secs(30));

        // Cut the network in two, and write the same key on every node.
        let half: Vec<NodeIndex> = sim.nodes().take(5).collect();
        let cut = sim.partition(&half);
        for (number, node) in sim.nodes().enumerate() {
            let set =
                |sync: &mut Replica, cx: &mut Context<'_, Replica>| sync.set(cx, "colour", number);
            sim.call(node, |node, now| node.with(now, set)).unwrap().unwrap();
        }
        sim.run_for(Duration::from_secs(300));

        let equal = |sim: &Sim<SyncNode>| {
            let mut colours = sim.nodes().map(|node| sim.machine(node)?.get("colour"));
            let first = colours.next();
            colours.all(|colour| Some(colour) == first)
        };
        assert!(!equal(&sim));

        // Reconnect the halves.
        assert!(sim.heal(cut) > 0, "the partition blocked messages");
        assert!(sim.wait_for(Duration::from_secs(600), equal));
    }
}
