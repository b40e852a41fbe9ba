//! Three nodes share a phone book, and lose nothing when two of them leave.
//!
//! `cargo run --example chord`
#![expect(clippy::print_stdout, reason = "an example prints its results")]

// ANCHOR: use
use std::error::Error;
use std::time::Duration;

use rs2p_chord::{ChordSocket, Value};
// ANCHOR_END: use

#[tokio::main]
async fn main() -> Result<(), Box<dyn Error>> {
    let nodes = share().await?;
    write(&nodes).await?;
    count(&nodes).await?;
    transact(&nodes).await?;
    register(&nodes).await?;
    elect(&nodes).await?;
    list(&nodes).await?;
    watch(&nodes).await?;
    explain(&nodes).await?;
    client(&nodes).await?;
    leave(&nodes).await?;
    restart(&tempfile::tempdir()?.path().join("phones.db")).await
}

// ANCHOR: share
/// Starts three nodes that share a phone book.
async fn share() -> Result<[ChordSocket; 3], Box<dyn Error>> {
    let ada = ChordSocket::builder().subnet("phone book").start().await?;
    let seed = ada.address().ok_or("ada does not listen")?;
    let bob = ChordSocket::builder().subnet("phone book").seeds([seed]).start().await?;
    let eve = ChordSocket::builder().subnet("phone book").seeds([seed]).start().await?;
    for node in [&ada, &bob, &eve] {
        node.ready().await?; // wait until the node stores its part of the data
    }

    let written = ada.set("ada", "555 0100").await?;
    println!("{} replicas store the number of ada", written.replicas);
    println!("eve reads the number of ada: {}", eve.get_or("ada", "none").await?);
    Ok([ada, bob, eve])
}
// ANCHOR_END: share

/// Writes several keys, deletes one, and changes some entries of a map.
async fn write([ada, bob, eve]: &[ChordSocket; 3]) -> Result<(), Box<dyn Error>> {
    ada.update([("bob", "555 0101"), ("eve", "555 0102"), ("carol", "555 0103")]).await?;
    let popped = bob.pop("eve").await?.ok_or("no such key")?;
    println!("bob deletes the number of eve: {}", popped.value);

    ada.set("lovelace", Value::Map(vec![("born".into(), 1815.into())])).await?;
    let merged = eve.apply_delta("lovelace", [("died".into(), 1852.into())]).await?;
    println!("eve adds an entry to lovelace: {}", merged.value);

    if let Err(error) = bob.del("mallory").await {
        println!("bob cannot delete mallory: {error}");
    }
    Ok(())
}

/// Three nodes change a counter at the same time.
async fn count([ada, bob, eve]: &[ChordSocket; 3]) -> Result<(), Box<dyn Error>> {
    tokio::try_join!(ada.increment("calls", 1), bob.increment("calls", 1), add_up_to(eve, 10))?;
    println!("the counter is {}", ada.get_or("calls", 0).await?);
    Ok(())
}

async fn add_up_to(node: &ChordSocket, limit: u64) -> Result<(), rs2p_chord::Error> {
    loop {
        let old = node.get("calls").await?;
        let new = limit.min(old.as_ref().and_then(Value::as_u64).unwrap_or(0) + 1);
        if node.compare_and_set("calls", old, Some(new.into())).await?.is_some() {
            return Ok(());
        }
    }
}

// ANCHOR: transact
/// Moves a shift from ada to bob. No reader finds it with both, or with neither.
async fn transact([ada, _, eve]: &[ChordSocket; 3]) -> Result<(), Box<dyn Error>> {
    ada.set("shifts/ada", 5).await?;
    let left = eve.transact(async |tx| {
        let from: u32 = tx.get("shifts/ada").await?.unwrap_or(0);
        let to: u32 = tx.get("shifts/bob").await?.unwrap_or(0);
        let left = from.checked_sub(1).ok_or("ada has no shift")?;
        tx.set("shifts/ada", left)?;
        tx.set("shifts/bob", to + 1)?;
        Ok(left)
    });
    println!("ada has {} shifts left", left.await?);
    Ok(())
}
// ANCHOR_END: transact

/// Ada leads, and eve follows whichever node leads.
async fn elect([ada, _, eve]: &[ChordSocket; 3]) -> Result<(), Box<dyn Error>> {
    let mut leaders = eve.watch_locks("leader")?;
    let guard = ada.lock("leader", Duration::from_secs(15)).value("555 0100").await?;
    ada.set("plan", "ada decides").holding(&guard).await?; // fails once another node leads

    match leaders.recv().await?.value.and_then(|holder| holder.value) {
        Some(number) => println!("eve calls the leader at {number}"),
        None => println!("there is no leader"),
    }
    guard.release().await;
    Ok(())
}

/// Two nodes are listed for as long as they are on call.
async fn register([ada, bob, eve]: &[ChordSocket; 3]) -> Result<(), Box<dyn Error>> {
    let ttl = Duration::from_secs(30);
    let day = ada.set_ephemeral("on call/ada", "555 0100", ttl).await?;
    let night = bob.set_ephemeral("on call/bob", "555 0101", ttl).await?;
    println!("{} are on call", eve.count_prefix("on call/").await?);

    day.release().await; // deletes the key; if ada crashed instead, it would expire
    println!("{} is on call", eve.count_prefix("on call/").await?);
    night.release().await;
    Ok(())
}

/// Prints all keys with their values.
async fn list([ada, ..]: &[ChordSocket; 3]) -> Result<(), Box<dyn Error>> {
    let mut items = ada.items();
    while let Some(item) = items.next().await {
        let (key, value) = item?;
        println!("  {}: {value}", String::from_utf8_lossy(&key));
    }
    Ok(())
}

/// Follows the keys that begin with a prefix.
async fn watch([ada, bob, _]: &[ChordSocket; 3]) -> Result<(), Box<dyn Error>> {
    let mut offices = ada.watch("office/")?;
    bob.set("office/london", "555 0110").await?;
    let change = offices.recv().await?;
    println!("ada notices a change of {}", String::from_utf8_lossy(&change.key));
    Ok(())
}

/// Prints the route to each of the five positions of a key.
async fn explain([ada, ..]: &[ChordSocket; 3]) -> Result<(), Box<dyn Error>> {
    for path in ada.explain("carol").await? {
        let route: Vec<_> = path.hops.iter().map(|id| format!("{id:.8}")).collect();
        println!("  {:<6} {:.8}: {}", path.table, path.position, route.join(" > "));
    }
    Ok(())
}

/// A client reads and writes, but stores no data.
async fn client([ada, ..]: &[ChordSocket; 3]) -> Result<(), Box<dyn Error>> {
    let client = ChordSocket::builder().subnet("phone book").joins(false).start().await?;
    client.connect(ada.address().ok_or("ada does not listen")?).await?;
    println!("a client reads the number of carol: {}", client.get_or("carol", "none").await?);
    Ok(())
}

/// Two of three nodes leave the ring.
async fn leave([ada, bob, eve]: &[ChordSocket; 3]) -> Result<(), Box<dyn Error>> {
    let lost = eve.unjoin().await?; // eve hands over its data, and stays connected as a client
    println!("eve left, {lost} records were lost");
    bob.close().await?; // bob has no store, so it also hands over its data before it stops
    println!("bob stopped, ada reads the number of carol: {}", ada.get_or("carol", "none").await?);
    Ok(())
}

/// A node with a file keeps its id and its data when it restarts.
async fn restart(file: &std::path::Path) -> Result<(), Box<dyn Error>> {
    let node = ChordSocket::builder().store(file).start().await?;
    node.set("carol", "555 0103").await?; // returns when the value is on disk
    let id = node.id();
    node.close().await?;

    let node = ChordSocket::builder().store(file).start().await?;
    assert_eq!(node.id(), id);
    println!("after the restart, the number of carol is {}", node.get_or("carol", "none").await?);
    Ok(node.close().await?)
}

#[cfg(test)]
mod tests {
    use super::*;
    use rs2p::chord::ChordEvent;
    use tokio::time::timeout;

    #[tokio::test]
    async fn two_of_three_nodes_leave_and_nothing_is_lost() {
        let steps = async {
            let nodes = share().await?;
            write(&nodes).await?;
            count(&nodes).await?;
            register(&nodes).await?;
            list(&nodes).await?;
            explain(&nodes).await?;
            client(&nodes).await?;
            leave(&nodes).await?;
            let phones = nodes[0].copy().await?;
            let names: Vec<_> = phones.keys().map(|key| String::from_utf8_lossy(key)).collect();
            assert_eq!(names, ["ada", "bob", "calls", "carol", "lovelace"]);
            assert_eq!(nodes[0].get("calls").await?, Some(3.into()));
            Ok::<_, Box<dyn Error>>(())
        };
        timeout(Duration::from_secs(60), steps).await.unwrap().unwrap();
    }

    #[tokio::test]
    async fn the_data_is_still_there_after_a_restart() {
        let directory = tempfile::tempdir().unwrap();
        let file = directory.path().join("phones.db");
        timeout(Duration::from_secs(60), restart(&file)).await.unwrap().unwrap();
        let node = ChordSocket::builder().store(file).start().await.unwrap();
        assert_eq!(node.get("carol").await.unwrap(), Some("555 0103".into()));
    }

    use std::collections::BTreeMap;

    use rs2p::chord::{Chord, ChordConfig, ChordNode, Partition, Table};
    use rs2p::mesh::{MeshInit, NodeEvent};
    use rs2p_simnet::{Crash, Network, NodeIndex, Sim};

    #[test]
    #[ignore = "heavy: cargo xtask ci heavy runs it"]
    fn each_key_with_a_surviving_copy_is_found_when_a_third_of_the_nodes_crashes() {
        let mut sim = Sim::new(1, Network::default());
        for _ in 0..60 {
            sim.add(|init| {
                let mesh = MeshInit::new("chord", init.address, init.seed).seeds(init.first);
                // A third of the nodes can be the majority of a key's replicas.
                let partition = Partition::Availability;
                let config = ChordConfig { partition, ..ChordConfig::default() };
                ChordNode::new(mesh, Chord::new(config))
            });
        }
        sim.run_for(Duration::from_secs(60));
        let client = NodeIndex(0);
        for number in 0..100u64 {
            let key = format!("key {number}");
            let set = |node: &mut ChordNode, now| {
                node.with(now, |chord, cx| chord.set(cx, key, &number.into()))
            };
            sim.call(client, set).unwrap().unwrap();
        }
        sim.run_for(Duration::from_secs(10));

        // A key has three replicas and four mirrors. It is gone only if all seven crash.
        let crashed: Vec<_> = sim.nodes().skip(1).step_by(3).collect();
        let survives = |number: &u64| {
            let key = format!("key {number}");
            let copies = sim.nodes().flat_map(|node| Table::ALL.map(|table| (node, table)));
            let copies: Vec<_> = copies
                .filter(|(node, table)| sim.machine(*node).unwrap().record(*table, &key).is_some())
                .collect();
            assert_eq!(copies.len(), 7, "{key}");
            copies.iter().any(|(node, _)| !crashed.contains(node))
        };
        let survivors: Vec<_> = (0..100).filter(survives).collect();
        crashed.iter().for_each(|node| sim.crash(*node, Crash::Host));

        let limit = Duration::from_secs(30);
        let mut expected = BTreeMap::new();
        for number in 0..100 {
            let key = format!("key {number}");
            let get = |node: &mut ChordNode, now| {
                node.with(now, |chord, cx| chord.get_within(cx, key, limit))
            };
            let request = sim.call(client, get).unwrap().unwrap();
            expected.insert(request, Ok(survivors.contains(&number).then(|| number.into())));
        }
        let mut results = BTreeMap::new();
        let end = sim.elapsed() + limit;
        while let Some((_, event)) = sim.next_event(end) {
            if let NodeEvent::Protocol(ChordEvent::Read { request, result }) = event {
                results.insert(request, result);
            }
        }
        assert_eq!(results, expected);
    }
}
