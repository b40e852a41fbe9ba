//! A service whose instances elect a leader, and hand over at once when the leader shuts down.
//!
//! `cargo run -p rs2p --example leader -- STORE ADDRESS [SEED...]` starts an instance, and Ctrl-C ends it.
#![expect(clippy::print_stdout, reason = "an example shows what it does")]

// ANCHOR: use
use std::error::Error;
use std::pin::pin;
use std::time::Duration;

use rs2p::Node;
use rs2p::chord::{ChordConfig, LockGuard, Retry};
use tokio::time::sleep;
// ANCHOR_END: use

// ANCHOR: serve
/// Runs until `shutdown`. Only one instance at a time runs `lead`, which gets a fencing token.
async fn serve(
    node: Node,
    lead: impl AsyncFn(u64),
    shutdown: impl Future<Output = ()>,
) -> Result<(), Box<dyn Error>> {
    let mut shutdown = pin!(shutdown);
    loop {
        let guard = tokio::select! {
            biased;
            () = &mut shutdown => break,
            guard = campaign(&node) => guard?,
            Err(error) = follow(&node) => return Err(error),
        };
        let is_over = tokio::select! {
            biased;
            () = &mut shutdown => true,
            () = guard.lost() => false,
            () = lead(guard.token()) => false,
        };
        // The work has stopped. Without a release, the next leader would wait for the lease.
        guard.release().await;
        if is_over {
            break;
        }
    }
    Ok(node.close().await?)
}

/// Waits for the lock, also through outages.
async fn campaign(node: &Node) -> Result<LockGuard, Box<dyn Error>> {
    let (ring, lease) = (node.chord()?, Duration::from_secs(15));
    loop {
        match ring.lock("leader", lease).value(node.address()).await {
            Err(error) if error.retry() == Retry::Safe => sleep(Duration::from_secs(1)).await,
            result => return Ok(result?),
        }
    }
}

/// Prints each leader. A real service would forward its requests to that address.
async fn follow(node: &Node) -> Result<(), Box<dyn Error>> {
    let mut leaders = node.chord()?.watch_locks("leader")?;
    loop {
        match leaders.recv().await {
            Ok(change) => match change.value.and_then(|holder| holder.value) {
                Some(address) => println!("the leader is {address}"),
                None => println!("there is no leader"),
            },
            Err(error) if error.retry() == Retry::Safe => println!("{error}"),
            Err(error) => return Err(error.into()),
        }
    }
}
// ANCHOR_END: serve

#[tokio::main]
async fn main() -> Result<(), Box<dyn Error>> {
    let arguments = Vec::from_iter(std::env::args().skip(1));
    let [store, address, seeds @ ..] = &arguments[..] else {
        return Err("usage: leader STORE ADDRESS [SEED...]".into());
    };
    let node = Node::builder().subnet("leader").store(store).listen(address).seeds(seeds);
    let lead = async |token| loop {
        println!("leading with the token {token}");
        sleep(Duration::from_secs(5)).await;
    };
    let interrupted = async { drop(tokio::signal::ctrl_c().await) };
    serve(node.chord(ChordConfig::default()).start().await?, lead, interrupted).await
}

#[cfg(test)]
mod faults {
    use std::future::pending;
    use std::rc::Rc;

    use rs2p::chord::Partition;
    use rs2p::sim::{self, Host};
    use tokio::sync::Mutex;

    use super::*;

    /// Runs five instances through a partition and a crash.
    fn elect(seed: u64, partition: Partition) {
        sim::run(seed, async |sim| {
            let hosts = ["a", "b", "c", "d", "e"].map(|name| sim.host(name));
            // A leader holds it until `serve` or a crash drops its work.
            let office = Rc::new(Mutex::new(()));
            let start = |host: &Host| {
                let node = Node::builder()
                    .chord(ChordConfig { partition, ..ChordConfig::default() })
                    .listen("0.0.0.0:4444")
                    .seeds((host.name() != "a").then_some("a:4444"))
                    .store(host.path("store"));
                let office = office.clone();
                let lead = async move |_token| {
                    let _term = office.try_lock().expect("two leaders");
                    pending().await
                };
                let creates = host.name() == "a" && partition == Partition::Consistency;
                host.spawn(async move {
                    let node = node.start().await.unwrap();
                    if creates {
                        node.chord().unwrap().init().await.unwrap();
                    }
                    serve(node, lead, pending()).await.unwrap()
                });
            };
            hosts.iter().for_each(start);
            sleep(Duration::from_secs(20)).await;
            sim.partition(&hosts[..2]);
            sleep(Duration::from_secs(60)).await;
            sim.heal();
            hosts[2].crash();
            start(&hosts[2]);
            sleep(Duration::from_secs(40)).await;
            assert!(office.try_lock().is_err(), "no leader");
        });
    }

    #[test]
    #[should_panic = "two leaders"]
    fn a_partitioned_available_ring_has_two_leaders() {
        elect(1, Partition::Availability);
    }

    #[test]
    fn a_consistent_ring_has_one_leader() {
        elect(1, Partition::Consistency);
    }

    mod long {
        use super::*;

        #[test]
        #[ignore = "slow: cargo xtask ci long runs it"]
        fn no_seed_gives_a_consistent_ring_two_leaders() {
            (2..=20).for_each(|seed| elect(seed, Partition::Consistency));
        }
    }
}

#[cfg(test)]
mod tests {
    use tokio::sync::{Notify, mpsc};

    use super::*;

    #[tokio::test]
    async fn another_instance_leads_when_the_leader_shuts_down() {
        let member = Node::builder().chord(ChordConfig::default()).start().await.unwrap();
        let (terms, mut leaders) = mpsc::unbounded_channel();
        let stops = [Notify::new(), Notify::new()];
        let instance = async |number: usize| {
            let client = ChordConfig { joins: false, ..ChordConfig::default() };
            let node = Node::builder().seeds(member.address()).chord(client).start().await.unwrap();
            let id = node.id();
            let lead = async |token| {
                terms.send((number, id, token)).unwrap();
                std::future::pending().await
            };
            serve(node, lead, stops[number].notified()).await.unwrap();
        };
        let operator = async {
            let (ring, mut last) = (member.chord().unwrap(), 0);
            for _ in 0..2 {
                let (number, id, token) = leaders.recv().await.unwrap();
                let holder = ring.lock_holder("leader").await.unwrap().unwrap();
                assert_eq!((holder.node, holder.token), (Some(id), token));
                assert!(leaders.is_empty() && std::mem::replace(&mut last, token) < token);
                stops[number].notify_one();
            }
        };
        let all = async { tokio::join!(instance(0), instance(1), operator) };
        tokio::time::timeout(Duration::from_secs(60), all).await.unwrap();
        // Both have released the lock, so it is free before its lease has ended.
        assert_eq!(member.chord().unwrap().lock_holder("leader").await.unwrap(), None);
    }
}
