//! The latency of dictionary writes on a narrow link with a deep queue, while a file crosses it.

use std::collections::BTreeMap;
use std::time::Duration;

use rs2p_harness::{Namespace, now};
use serde_json::Value;

use super::rs2p::Node;
use super::{MB, Result, Setup, TIMEOUT, croc};

/// Two hosts behind a router. The queue must be in the router: Linux keeps a sender from filling a
/// queue on its own host.
struct Network {
    hosts: [Namespace; 2],
    _router: Namespace,
}

/// The writes of one period.
struct Period {
    /// In ascending order.
    latencies: Vec<Duration>,
    lasted: Duration,
}

pub(super) fn run(setup: &Setup, megabytes: u64) -> Result<Vec<String>> {
    let version = croc::version(setup)?;
    let (network, sample) = (Network::new()?, setup.scratch.file(megabytes * MB)?);
    let hosts = network.hosts.each_ref();
    let mut nodes = Node::pair(setup, "sync", hosts, SENDER)?;
    let link = nodes[0].share(&sample.path)?;
    println!(
        "\nA write every {PACE:?} on a link of {MEGABITS} Mbit/s with a queue of {QUEUE:?}, \
         in the direction of a file of {megabytes} MB.\n\n\
         | transfer | writes | p50 | p99 | maximum | rate of the file |\n| --- {}|",
        "| ---: ".repeat(5)
    );
    let start = now();
    write_until(&mut nodes, "idle", |_| start.elapsed() > IDLE)?.print("none", None);

    let to = setup.scratch.directory()?;
    nodes[1].fetch(&link, to.path());
    let period = write_until(&mut nodes, "fetch", |line| line["reply"] == "fetch")?;
    sample.compare_with_copy_in(to.path())?;
    period.print("`fetch` between the same nodes", Some(sample.size));

    let to = setup.scratch.directory()?;
    let transfer = croc::Transfer::start(setup, hosts, SENDER, &sample.path, to.path())?;
    let period = write_until(&mut nodes, "croc", |_| transfer.has_ended())?;
    transfer.finish()?;
    sample.compare_with_copy_in(to.path())?;
    period.print(&version, Some(sample.size));
    Ok(Vec::new())
}

/// Writes at a fixed pace, also while earlier writes are on their way, and measures the time until
/// the other node reports each. `is_over` gets each of its lines, and null between them.
fn write_until(
    [writer, reader]: &mut [Node; 2],
    prefix: &str,
    mut is_over: impl FnMut(&Value) -> bool,
) -> Result<Period> {
    let (start, mut pending, mut latencies) = (now(), BTreeMap::new(), Vec::new());
    let (mut written, mut lasted) = (0, None);
    loop {
        if lasted.is_none() && start.elapsed() >= PACE * written {
            let key = format!("{prefix}-{written}");
            pending.insert(key.clone(), now());
            writer.send(&format!("set {key} {written:0100}"));
            written += 1;
        }
        // A rejected write is an error here.
        while writer.next(Duration::ZERO)?.is_some() {}
        let wait = lasted.map_or((PACE * written).saturating_sub(start.elapsed()), |_| PACE);
        let (line, at) = (reader.next(wait)?.unwrap_or_default(), now());
        let key = line["key"].as_str().filter(|_| line["event"] == "update");
        latencies.extend(key.and_then(|key| pending.remove(key)).map(|sent| at - sent));
        if lasted.is_none() && is_over(&line) {
            lasted = Some(at - start);
        }
        if let Some(lasted) = lasted.filter(|_| pending.is_empty()) {
            latencies.sort();
            return Ok(Period { latencies, lasted });
        }
        if start.elapsed() > TIMEOUT {
            return Err(format!("the writes `{prefix}` have not ended in {TIMEOUT:?}").into());
        }
    }
}

impl Period {
    fn print(&self, transfer: &str, bytes: Option<u64>) {
        let count = self.latencies.len();
        let [p50, p99, most] = [50, 99, 100]
            .map(|percent| self.latencies[(count * percent).div_ceil(100) - 1].as_secs_f64() * 1e3);
        let rate = bytes.map_or(String::new(), |bytes| {
            format!("{:.1} Mbit/s ", bytes as f64 * 8e-6 / self.lasted.as_secs_f64())
        });
        println!("| {transfer} | {count} | {p50:.1} ms | {p99:.1} ms | {most:.1} ms | {rate}|");
    }
}

impl Network {
    /// Each host has a route to the other one, and no default route.
    fn new() -> Result<Self> {
        let router = Namespace::new()?;
        let hosts = [router.sibling()?, router.sibling()?];
        router.run("echo 1 > /proc/sys/net/ipv4/ip_forward")?;
        for (side, host) in hosts.iter().enumerate() {
            let (id, queue) = (host.id(), QUEUE.as_millis());
            router.run(&format!(
                "ip link add port{side} type veth peer name eth0 netns {id}
                 ip address add 10.0.{side}.1/24 dev port{side}
                 ip link set port{side} up
                 tc qdisc add dev port{side} root tbf rate {MEGABITS}mbit burst 8kb latency {queue}ms"
            ))?;
            host.run(&format!(
                "ip address add 10.0.{side}.2/24 dev eth0
                 ip link set eth0 up
                 ip route add 10.0.0.0/23 via 10.0.{side}.1 congctl cubic"
            ))?;
        }
        Ok(Self { hosts, _router: router })
    }
}

/// The address of the first host.
const SENDER: &str = "10.0.0.2";
const MEGABITS: u32 = 20;
/// The time in which the full queue of the router drains.
const QUEUE: Duration = Duration::from_secs(1);
const PACE: Duration = Duration::from_millis(50);
/// How long the writes without a transfer last.
const IDLE: Duration = Duration::from_secs(5);
