//! A shared to-do list: every node can change every item.
//!
//! Run `cargo run --example todo` in one terminal. It prints the command for a second terminal.
//! Then type `add buy milk` in one terminal, and `done buy milk` in the other.
#![expect(clippy::print_stdout, reason = "an example prints its results")]

use rs2p::base::Endpoint;
use rs2p::sync::{Error, SyncEvent, SyncSocket};

#[tokio::main]
async fn main() -> Result<(), Error> {
    let seed = std::env::args().nth(1).map(|address| address.parse()).transpose()?;
    let list = start(seed).await?;
    let address = list.address().ok_or("the node does not listen")?;
    println!("share this list with:  cargo run --example todo -- {address}");

    tokio::spawn(print_changes(list.clone()));
    for line in std::io::stdin().lines() {
        if let Err(error) = run_command(&list, &line?).await {
            println!("{error}");
        }
    }
    list.close().await
}

/// Starts a node without leases, so that all nodes can write all keys. The latest write wins.
async fn start(seed: Option<Endpoint>) -> Result<SyncSocket, Error> {
    SyncSocket::builder().subnet("todo").leasing(false).seeds(seed).start().await
}

async fn run_command(list: &SyncSocket, line: &str) -> Result<(), Error> {
    match line.split_once(' ') {
        Some(("add", item)) => list.set(item, "to do").await,
        Some(("done", item)) => list.set(item, "done").await,
        Some(("drop", item)) => list.del(item).await,
        _ => {
            println!("commands: add ITEM, done ITEM, drop ITEM");
            Ok(())
        }
    }
}

async fn print_changes(list: SyncSocket) -> Result<(), Error> {
    let mut events = list.events()?;
    while let Ok(event) = events.recv().await {
        match event {
            SyncEvent::Update { key, value, .. } => {
                println!("{}: {value}", String::from_utf8_lossy(&key));
            }
            SyncEvent::Delete { key, .. } => {
                println!("{}: dropped", String::from_utf8_lossy(&key));
            }
            _ => {}
        }
    }
    Ok(())
}

#[cfg(test)]
mod tests {
    use super::*;
    use std::time::Duration;

    #[tokio::test]
    async fn every_node_can_change_and_drop_an_item() {
        let one = start(None).await.unwrap();
        let seed = one.address().map(Into::into);
        let (two, three) = (start(seed.clone()).await.unwrap(), start(seed).await.unwrap());
        let becomes = async |list: &SyncSocket, state: Option<&str>| {
            let wanted = state.map(Into::into);
            let look = list.wait_for(|list| (list.get("buy milk") == wanted).then_some(()));
            tokio::time::timeout(Duration::from_secs(30), look).await.unwrap().unwrap();
        };
        run_command(&one, "add buy milk").await.unwrap();
        becomes(&two, Some("to do")).await;
        run_command(&two, "done buy milk").await.unwrap();
        becomes(&three, Some("done")).await;
        run_command(&three, "drop buy milk").await.unwrap();
        becomes(&one, None).await;
        assert!(run_command(&three, "drop buy milk").await.is_err(), "the item does not exist");
    }
}
