//! Sends a file or a folder privately: to any machine, or within a network.
//!
//! `cargo run --example files -- share PATH` prints a link for `cargo run --example files -- fetch LINK`.
#![expect(clippy::print_stdout, reason = "an example shows what it does")]

// ANCHOR: use
use std::error::Error;
use std::path::Path;

use rs2p::Node;
use rs2p::base::{Endpoint, NetworkKey};
use rs2p::files::{Fetched, FilesConfig, Link, TemporaryNode};
// ANCHOR_END: use

// ANCHOR: temporary
/// The link works as long as the node exists.
async fn share(path: &Path, listen: Endpoint) -> Result<(TemporaryNode, Link), Box<dyn Error>> {
    let node = TemporaryNode::builder().listen(listen).start().await?;
    let shared = node.share(path, |_| {}).await?;
    for (path, reason) in shared.skipped.paths() {
        println!("not shared: {}: {reason}", path.display());
    }
    Ok((node, shared.link))
}

async fn fetch(link: &str, to: &Path) -> Result<Fetched, Box<dyn Error>> {
    let (link, node): (Link, _) = (link.parse()?, TemporaryNode::builder());
    Ok(node.fetch(&link, to, |at| println!("{} of {} bytes", at.done, at.total)).await?)
}
// ANCHOR_END: temporary

async fn copy_within_a_network(path: &Path, to: &Path) -> Result<Fetched, Box<dyn Error>> {
    let key = NetworkKey::generate()?;
    let builder = || Node::builder().key(key.clone()).files(FilesConfig::default());
    let one = builder().start().await?;
    let two = builder().seeds(one.address()).start().await?;
    let link = one.files()?.share(path, |_| {}).await?.link;
    Ok(two.files()?.fetch(&link, to, |_| {}).await?)
}

#[tokio::main]
async fn main() -> Result<(), Box<dyn Error>> {
    let words: Vec<String> = std::env::args().skip(1).collect();
    let fetched = match words.iter().map(String::as_str).collect::<Vec<_>>()[..] {
        ["share", path] => {
            let (_node, link) = share(path.as_ref(), "[::]:0".parse()?).await?;
            println!("{link}");
            std::future::pending().await
        }
        ["fetch", link] => fetch(link, ".".as_ref()).await?,
        ["copy", path, to] => copy_within_a_network(path.as_ref(), to.as_ref()).await?,
        _ => return Err("usage: share PATH, fetch LINK, or copy PATH NEW_PATH".into()),
    };
    println!("fetched {}", fetched.path.display());
    Ok(())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[tokio::test]
    async fn a_file_arrives_from_a_temporary_node_and_within_a_network() {
        let top = tempfile::TempDir::new().unwrap();
        let [letter, one, two] = ["letter", "one", "two"].map(|name| top.path().join(name));
        std::fs::write(&letter, "dear all").unwrap();
        let (_node, link) = share(&letter, "127.0.0.1:0".parse().unwrap()).await.unwrap();
        fetch(&link.to_string(), &one).await.unwrap();
        copy_within_a_network(&one, &two).await.unwrap();
        assert_eq!(std::fs::read_to_string(two).unwrap(), "dear all");
    }
}
