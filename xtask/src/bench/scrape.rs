//! The time of a scrape of `/metrics`, at a node with many peers.

use std::error::Error;
use std::path::Path;
use std::process::{Child, Command, Stdio};
use std::time::{Duration, Instant};
use std::{env, fs, process, thread};

use super::node::{Http, Node};

pub(super) fn run(program: &Path) -> Result<(), Box<dyn Error>> {
    println!("\nScrapes on an open connection; {SCRAPES} for each row.\n");
    println!("| node | peers | series | median | 99th percentile |");
    println!("| --- | --- | --- | --- | --- |");
    let mut worst = Duration::ZERO;
    for (layer, role) in [("sync", None), ("chord", Some("--no-join"))] {
        let node = Node::start(program, &[layer, "--max-peers", "1000"])?;
        let mut peers = Peers(Vec::new());
        for count in [0, PEERS] {
            while peers.0.len() < count {
                peers.start(program, layer, role, &node)?;
                // A burst would exceed the limit of links without a handshake.
                if peers.0.len().is_multiple_of(BURST) {
                    await_peers(&node, peers.0.len())?;
                }
            }
            await_peers(&node, count)?;
            peers.suspend()?;
            let mut http = node.connect_http()?;
            let (times, scrape) = (measure(&mut http)?, String::from_utf8(http.get(PATH)?)?);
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

/// Processes that end when this is dropped.
struct Peers(Vec<Child>);

impl Peers {
    fn start(
        &mut self,
        program: &Path,
        layer: &str,
        role: Option<&str>,
        node: &Node,
    ) -> Result<(), Box<dyn Error>> {
        let (directory, name) = (Self::directory(), format!("peer{}", self.0.len()));
        let child = Command::new(program)
            .args([layer, "-q", "--memory", "--name", &name, "--connect", &node.listen])
            .args(role)
            .env_clear()
            .envs(["HOME", "XDG_DATA_HOME", "XDG_RUNTIME_DIR"].map(|name| (name, &directory)))
            .env("TOKIO_WORKER_THREADS", "1")
            .stdin(Stdio::null())
            .stdout(Stdio::null())
            .stderr(Stdio::null())
            .spawn()?;
        self.0.push(child);
        Ok(())
    }

    /// Real peers run on other machines, and take no processor from the node. Their links stay open.
    fn suspend(&self) -> Result<(), Box<dyn Error>> {
        let mut kill = Command::new("sh");
        kill.args(["-c", "kill -STOP \"$@\"", "sh"]);
        kill.args(self.0.iter().map(|child| child.id().to_string()));
        if self.0.is_empty() || kill.status()?.success() {
            return Ok(());
        }
        Err("cannot suspend the peers".into())
    }

    fn directory() -> std::path::PathBuf {
        env::temp_dir().join(format!("rs2p-bench-{}-peers", process::id()))
    }
}

impl Drop for Peers {
    fn drop(&mut self) {
        // Some may have ended by themselves.
        self.0.iter_mut().for_each(|child| drop(child.kill()));
        self.0.iter_mut().for_each(|child| drop(child.wait()));
        let _ = fs::remove_dir_all(Self::directory());
    }
}

fn await_peers(node: &Node, count: usize) -> Result<(), Box<dyn Error>> {
    let mut http = node.connect_http()?;
    for _ in 0..600 {
        if peer_count(&String::from_utf8(http.get(PATH)?)?) >= count {
            return Ok(());
        }
        thread::sleep(Duration::from_millis(100));
    }
    Err(format!("the node did not get {count} peers within a minute").into())
}

fn peer_count(scrape: &str) -> usize {
    scrape.lines().find_map(|line| line.strip_prefix("rs2p_peers ")?.parse().ok()).unwrap_or(0)
}

/// The times of the scrapes, in ascending order.
#[expect(clippy::disallowed_methods, reason = "a benchmark reads the clock")]
fn measure(http: &mut Http) -> Result<Vec<Duration>, Box<dyn Error>> {
    let mut times = Vec::new();
    for _ in 0..SCRAPES {
        let began = Instant::now();
        http.get(PATH)?;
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
