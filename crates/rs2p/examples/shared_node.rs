//! One node with a dictionary, a DHT and topics, which share its links and its port.
//!
//! `cargo run --example shared_node`
#![expect(clippy::print_stdout, reason = "an example prints its results")]

use std::error::Error;

use rs2p::Node;
use rs2p::chord::ChordConfig;
use rs2p::sync::SyncConfig;

#[tokio::main]
async fn main() -> Result<(), Box<dyn Error>> {
    let builder =
        || Node::builder().sync(SyncConfig::default()).chord(ChordConfig::default()).topics();
    let one = builder().start().await?;
    let two = builder().seeds(one.address()).start().await?;
    two.ready().await?;

    one.sync()?.set("colour", "green").await?;
    let colour = two.sync()?.wait_for(|sync| sync.get("colour")).await?;
    println!("the dictionary: colour = {colour}");

    one.chord()?.set("report", "all is well").await?;
    println!("the DHT: report = {}", two.chord()?.get_or("report", "none").await?);

    let mut news = two.topics()?.events()?;
    two.topics()?.with(|topics, _| topics.subscribe("news"))?;
    one.topics()?
        .with(|topics, cx| topics.publish(cx, "news", ["one port is enough".into()]))??;
    println!("the topic: {}", news.recv().await?.packets[0]);
    Ok(())
}

#[cfg(test)]
mod tests {
    #[test]
    fn three_protocols_share_a_node() {
        super::main().unwrap();
    }
}
