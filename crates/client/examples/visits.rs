//! Typed values, a counter, a watch and a lock on the ring that `RS2P_NODE` names.

#![expect(clippy::print_stdout, reason = "a program")]

// ANCHOR: all
use std::time::Duration;

use rs2p_client::{Client, Error};

#[derive(Debug, serde::Deserialize, serde::Serialize)]
struct Visit {
    page: String,
}

#[tokio::main(flavor = "current_thread")]
async fn main() -> Result<(), Error> {
    let ring = Client::builder().connect().await?;
    let mut changes = ring.watch_changes("visits/").await?;

    let visits = ring.typed::<Visit>("visits/");
    let number = ring.increment("counter", 1).await?;
    visits.set(number.to_string(), &Visit { page: "/home".into() }).await?;
    println!("changed: {:?}", changes.recv().await?.key);

    let guard = ring.lock("report", Duration::from_secs(30)).await?;
    let mut all = visits.items();
    while let Some((number, visit)) = all.next().await.transpose()? {
        println!("{number:?}: {}", visit.page);
    }
    guard.release().await
}
// ANCHOR_END: all
