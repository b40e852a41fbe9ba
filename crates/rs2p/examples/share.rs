//! Shares a folder, and fetches it on another machine.
//!
//! `cargo run --example share -- share FOLDER` prints a command for the other machine.
#![expect(clippy::print_stdout, reason = "an example shows what it does")]

use std::error::Error;
use std::net::SocketAddr;
use std::ops::ControlFlow;

use rs2p_bytestag::{DhtNode, Fetched, Magnet, Scan, ScanConfig};

/// Shares a folder, and waits until other nodes have copies.
async fn share(node: &DhtNode, folder: &str) -> Result<Magnet, Box<dyn Error>> {
    let preview = Scan::preview(&[folder.into()], &ScanConfig::default());
    println!("{} files, {} bytes", preview.files, preview.size);
    for skipped in &preview.notes {
        println!("{skipped}"); // hidden files, for instance
    }
    let shared = node.share(folder, |_| ControlFlow::Continue(())).await?;
    if node.status()?.contacts > 0 {
        node.published().await?;
    }
    Ok(shared.magnet)
}

/// Fetches the file or folder of a link into the directory `to`.
async fn fetch(node: &DhtNode, link: &str, to: &str) -> Result<Fetched, Box<dyn Error>> {
    let link: Magnet = link.parse()?;
    let fetched = node.fetch(&link, to, |progress| {
        println!("{} of {} bytes", progress.bytes_done, progress.bytes);
    });
    Ok(fetched.await?)
}

/// Starts a node that other machines can reach.
async fn start(seed: Option<SocketAddr>) -> Result<DhtNode, Box<dyn Error>> {
    let node = DhtNode::builder().listen("0.0.0.0:0".parse()?).seeds(seed).start().await?;
    if seed.is_some() {
        node.joined().await?;
    }
    Ok(node)
}

#[tokio::main]
async fn main() -> Result<(), Box<dyn Error>> {
    let words: Vec<String> = std::env::args().skip(1).collect();
    match words.iter().map(String::as_str).collect::<Vec<_>>()[..] {
        ["share", folder] => {
            let node = start(None).await?;
            let link = share(&node, folder).await?;
            let port = node.address().port();
            println!("On the other machine, run this with the address of this one:");
            println!("cargo run --example share -- fetch ADDRESS:{port} '{link}' .");
            node.machine().stopped().await;
        }
        ["fetch", seed, link, to] => {
            let node = start(Some(seed.parse()?)).await?;
            println!("fetched {}", fetch(&node, link, to).await?.path.display());
            node.close().await?;
        }
        _ => println!("usage: share FOLDER, or fetch ADDRESS:PORT LINK DIRECTORY"),
    }
    Ok(())
}

#[cfg(test)]
mod tests {
    use super::*;
    use std::time::Duration;

    #[tokio::test]
    async fn a_folder_is_fetched_after_the_node_that_shared_it_has_stopped() {
        let place = std::env::temp_dir().join(format!("rs2p-share-{}", std::process::id()));
        let (folder, copies) = (place.join("folder"), place.join("copies"));
        std::fs::create_dir_all(&folder).unwrap();
        std::fs::create_dir_all(&copies).unwrap();
        std::fs::write(folder.join("letter"), "dear all").unwrap();
        let other = DhtNode::builder().start().await.unwrap();
        let all = async {
            let seed = Some(other.address());
            let node = start(seed).await.unwrap();
            let link = share(&node, folder.to_str().unwrap()).await.unwrap();
            node.close().await.unwrap();
            let node = start(seed).await.unwrap();
            fetch(&node, &link.to_string(), copies.to_str().unwrap()).await.unwrap()
        };
        let fetched = tokio::time::timeout(Duration::from_secs(60), all).await.unwrap();
        let letter = std::fs::read_to_string(copies.join("folder/letter"));
        std::fs::remove_dir_all(&place).unwrap();
        assert_eq!((fetched.size, letter.unwrap().as_str()), (8, "dear all"));
    }
}
