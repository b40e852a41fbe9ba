//! The dictionary and the DHT store values of the program's own types, through the same view.
//!
//! `cargo run --example typed`
#![expect(clippy::print_stdout, reason = "an example prints its results")]

// ANCHOR: use
use std::collections::BTreeMap;
use std::error::Error;
use std::time::Duration;

use rs2p_sync::{KeyValueStore, SyncSocket, Typed};
use serde::{Deserialize, Serialize};

#[derive(Debug, PartialEq, Serialize, Deserialize)]
struct Service {
    port: u16,
    weight: u16,
}
// ANCHOR_END: use

#[tokio::main]
async fn main() -> Result<(), Box<dyn Error>> {
    let node = SyncSocket::builder().start().await?;
    register(&node.typed("services/")).await?;
    follow(&node).await?;
    let node = rs2p_chord::ChordSocket::builder().start().await?;
    register(&node.typed("services/")).await
}

// ANCHOR: register
/// Writes, changes and lists services, in a dictionary or in a ring.
async fn register(services: &Typed<impl KeyValueStore, Service>) -> Result<(), Box<dyn Error>> {
    services.set("web", &Service { port: 8080, weight: 5 }).await?;
    services.apply_delta("web", &BTreeMap::from([("weight", 1)])).await?;

    let mut items = services.items();
    while let Some(item) = items.next().await {
        let (name, service) = item?;
        println!("{}: {service:?}", String::from_utf8_lossy(&name));
    }
    Ok(())
}
// ANCHOR_END: register

/// Registers a service for two seconds, and prints changes until it has expired.
async fn follow(node: &SyncSocket) -> Result<(), Box<dyn Error>> {
    let services = node.typed::<Service>("services/");
    let mail = Service { port: 25, weight: 1 };
    services.set("mail", &mail).expire_after(Duration::from_secs(2)).await?;

    let mut changes = services.watch()?;
    loop {
        let change = changes.recv().await?;
        println!("{}: {:?}", String::from_utf8_lossy(&change.key), change.value);
        if change.value.is_none() {
            return Ok(());
        }
    }
}

#[cfg(test)]
mod tests {
    use futures_util::StreamExt as _;
    use rs2p_chord::ChordSocket;
    use rs2p_sync::{Value, to_positional_packet};
    use tokio::time::timeout;

    use super::*;

    const DEADLINE: Duration = Duration::from_secs(30);
    const WEB: Service = Service { port: 8080, weight: 1 };

    fn weight(weight: impl Serialize) -> impl Serialize {
        BTreeMap::from([("weight", weight)])
    }

    /// What the stores hold before [`check`].
    fn earlier_values() -> [(&'static str, Value); 3] {
        let positional = to_positional_packet(&Service { port: 22, weight: 5 }).unwrap();
        [("services/ssh", positional), ("services/odd", "text".into()), ("other", 1.into())]
    }

    async fn check<S: KeyValueStore>(services: Typed<S, Service>) {
        let (values, errors): (Vec<_>, Vec<_>) =
            services.items().collect::<Vec<_>>().await.into_iter().partition(Result::is_ok);
        assert_eq!((values.len(), errors.len()), (1, 1));
        let error = services.get("odd").await.unwrap_err().to_string();
        assert!(error.starts_with("key \"services/odd\": the value has another form"), "{error}");
        assert!(services.del("odd").await.unwrap() && !services.del("odd").await.unwrap());

        register(&services).await.unwrap();
        assert!(services.apply_delta("web", &weight("heavy")).await.is_err());
        assert!(services.apply_delta("web", &7).await.is_err());
        let misspelt = services.apply_delta("web", &BTreeMap::from([("wieght", 2)])).await;
        assert!(misspelt.unwrap_err().to_string().contains("\"wieght\" is none of the fields"));
        assert!(services.apply_delta("absent", &weight(1)).await.is_err());
        let ssh = services.apply_delta("ssh", &weight(2)).await.unwrap();
        assert_eq!(ssh, Service { port: 22, weight: 2 });
        let all: BTreeMap<_, _> = services.items().map(Result::unwrap).collect().await;
        assert_eq!(all, [("ssh".into(), ssh), ("web".into(), WEB)].into());
    }

    #[tokio::test]
    async fn the_view_works_on_a_dictionary() {
        let node = SyncSocket::builder().start().await.unwrap();
        for (key, value) in earlier_values() {
            node.set(key, value).expire_after(10 * DEADLINE).await.unwrap();
        }
        timeout(DEADLINE, tokio::spawn(check_dictionary(node.clone()))).await.unwrap().unwrap();
        timeout(DEADLINE, check(node.typed("services/"))).await.unwrap();
        let meta = node.entry("services/ssh").unwrap().unwrap().meta;
        // An expiry is rounded up, unless the value was set at a whole second.
        let ends = [300, 301].map(|ttl| Some(rs2p_sync::Time::from_secs(meta.timestamp + ttl)));
        assert!(ends.contains(&meta.expiry), "{meta:?}");
        assert!(node.typed("").set("other", &None::<u8>).await.is_err());
        node.close().await.unwrap();
        assert_eq!(node.scan("").collect::<Vec<_>>().await, [Err(rs2p_sync::Stopped.into())]);
    }

    /// It runs in a task, so the futures of a view have to be `Send`.
    async fn check_dictionary(node: SyncSocket) {
        let services = node.typed::<Service>("services/");
        let mut changes = services.watch().unwrap();
        let error = changes.recv().await.unwrap_err();
        assert_eq!(
            error.downcast_ref::<rs2p::sync::ConvertError>().unwrap().key(),
            Some(&b"services/odd"[..])
        );
        assert_eq!(changes.recv().await.unwrap().key, "ssh");
        let delta = BTreeMap::from([("port", 8080), ("weight", 1)]);
        services.apply_delta("web", &delta).await.unwrap();
        assert_eq!(changes.recv().await.unwrap().value, Some(WEB));
        services.del("web").await.unwrap();
        assert_eq!(changes.recv().await.unwrap().value, None);
    }

    #[tokio::test]
    async fn the_view_works_on_a_dht() {
        let node = ChordSocket::builder().start().await.unwrap();
        node.update(earlier_values()).await.unwrap();
        timeout(DEADLINE, check(node.typed("services/"))).await.unwrap();
        assert_eq!((node.keys().count().await, node.values().count().await), (3, 3));
        node.set("other", &WEB).await.unwrap();
        assert_eq!(node.typed("").get("other").await.unwrap(), Some(WEB));
    }

    #[test]
    fn a_service_expires() {
        rs2p::sim::run(1, async |_| {
            let node = SyncSocket::builder().start().await.unwrap();
            timeout(DEADLINE, follow(&node)).await.unwrap().unwrap();
            assert!(node.is_empty().unwrap());
        });
    }
}
