//! The time of a scrape of `/metrics`, at a node with many peers.

use std::error::Error;
use std::path::Path;
use std::process::Stdio;
use std::time::Duration;

use rs2p_harness::{DEADLINE, Node, Process, now, try_until};

use super::node::{Home, Reader};

pub(super) fn run(program: &Path) -> Result<(), Box<dyn Error>> {
    println!("\nScrapes on an open connection; {SCRAPES} for each row.\n");
    println!("| node | peers | series | median | 99th percentile |");
    println!("| --- | --- | --- | --- | --- |");
    let mut worst = Duration::ZERO;
    for (layer, role) in [("sync", None), ("chord", Some("--no-join"))] {
        let home = Home::new(program)?;
        let node = home.start(&[layer, "--max-peers", "1000"]);
        let mut peers = Vec::new();
        for count in [0, PEERS] {
            while peers.len() < count {
                let name = format!("peer{}", peers.len());
                let mut peer = home.command(&[layer, "-q", "--memory", "--name", &name]);
                peer.args(["--connect", &node.address]).args(role).env("TOKIO_WORKER_THREADS", "1");
                peer.stdin(Stdio::null()).stdout(Stdio::null()).stderr(Stdio::null());
                peers.push(Process::spawn(&mut peer));
                // A burst would exceed the limit of links without a handshake.
                if peers.len().is_multiple_of(BURST) {
                    await_peers(&node, peers.len())?;
                }
            }
            await_peers(&node, count)?;
            // Real peers run on other machines, and take no processor from the node. Their links stay open.
            peers.iter().for_each(|peer| peer.signal("SIGSTOP"));
            let mut http = Reader::new(&node, PATH)?;
            let (times, scrape) = (measure(&mut http)?, http.get()?.text());
            let series = scrape.lines().filter(|line| line.starts_with("rs2p_")).count();
            let (median, late) = (times[SCRAPES / 2], times[SCRAPES * 99 / 100]);
            let connected = peer_count(&scrape);
            println!("| {layer} | {connected} | {series} | {median:.1?} | {late:.1?} |");
            if series >= MAX_SERIES || connected < count {
                return Err(format!("{series} series with {connected} of {count} peers").into());
            }
            worst = worst.max(median);
        }
    }
    if worst >= BOUND {
        return Err(format!("a scrape takes {worst:.1?}, over {BOUND:?}").into());
    }
    Ok(())
}

fn await_peers(node: &Node, count: usize) -> Result<(), Box<dyn Error>> {
    let mut http = Reader::new(node, PATH)?;
    let has_all = || http.get().is_ok_and(|scrape| peer_count(&scrape.text()) >= count);
    Ok(try_until(DEADLINE, &format!("{count} peers"), has_all)?)
}

fn peer_count(scrape: &str) -> usize {
    scrape.lines().find_map(|line| line.strip_prefix("rs2p_peers ")?.parse().ok()).unwrap_or(0)
}

/// The times of the scrapes, in ascending order.
fn measure(http: &mut Reader) -> Result<Vec<Duration>, Box<dyn Error>> {
    let mut times = Vec::new();
    for _ in 0..SCRAPES {
        let began = now();
        http.get()?;
        times.push(began.elapsed());
    }
    times.sort();
    Ok(times)
}

const PATH: &str = "/metrics";
const PEERS: usize = 500;
const BURST: usize = 50;
const SCRAPES: usize = 500;
const MAX_SERIES: usize = 500;
const BOUND: Duration = Duration::from_millis(5);
