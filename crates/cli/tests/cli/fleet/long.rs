//! Three nodes under a supervisor, as operators run them: they are killed, paused and run out of disk
//! space, and no acknowledged write is lost.
//!
//! The test takes half a minute. Full disks need a mount of their own, which only an administrator can
//! make: they are left out elsewhere, with a line that says so. For an hour, with a machine that also
//! changes its address, in namespaces of its own:
//!
//! ```sh
//! sudo RS2P_SOAK=3600 RS2P_SOAK_ADDRESSES=1 unshare -nm cargo test -p rs2p-cli --test cli -- --ignored fleet
//! ```

use std::collections::BTreeMap;
use std::fs::{self, File};
use std::io::Write as _;
use std::net::TcpListener;
use std::path::{Path, PathBuf};
use std::process::{Command, Stdio};
use std::thread::sleep;
use std::time::{Duration, Instant};

use rs2p_testkit::{Process, now, skip, until};
use serde_json::Value;
use tempfile::TempDir;

use crate::node::rs2p;

/// One node and its supervisor.
struct Service {
    home: PathBuf,
    args: Vec<String>,
    process: Process,
    starts: u32,
    /// When it is to go on, if it is paused.
    paused: Option<f64>,
    /// When its disk has room again.
    full: Option<f64>,
    has_own_disk: bool,
}

struct Fleet {
    directory: TempDir,
    services: Vec<Service>,
    start: Instant,
    random: u64,
    /// The last acknowledged number of each key, and the last that was tried.
    keys: BTreeMap<String, (u64, u64)>,
    counts: BTreeMap<&'static str, u32>,
    /// How often the machine has changed its address, if it does.
    moves: Option<u8>,
}

const NODES: usize = 3;

/// Room of a disk that can be filled.
const DISK: &str = "size=24m";

impl Fleet {
    fn start() -> Self {
        let directory = TempDir::new().unwrap();
        let moves = std::env::var_os("RS2P_SOAK_ADDRESSES").map(|_| 0);
        if moves.is_some() {
            fs::write(directory.path().join("hosts"), "").unwrap();
            run(&format!("mount --bind {}/hosts /etc/hosts", directory.path().display()));
            run("ip link set lo up");
            move_to(&directory, 0);
        }
        let free = || TcpListener::bind("127.0.0.1:0").unwrap();
        let ports = [free(), free(), free()].map(|it| it.local_addr().unwrap());
        let addresses = ports.map(|it| match moves {
            Some(_) => format!("{NAME}:{}", it.port()),
            None => it.to_string(),
        });
        let listen = ports.map(|it| match moves {
            Some(_) => format!("0.0.0.0:{}", it.port()),
            None => it.to_string(),
        });
        let services = (0..NODES).map(|own| {
            let home = directory.path().join(format!("node{own}"));
            fs::create_dir(&home).unwrap();
            let mount = Command::new("mount")
                .args(["-t", "tmpfs", "-o", DISK, "tmpfs"])
                .arg(&home)
                .stderr(Stdio::null())
                .status();
            let has_own_disk = mount.is_ok_and(|status| status.success());
            let mut args = vec!["sync", "-q", "--insecure", "--listen", &listen[own]];
            for other in addresses.iter().filter(|it| **it != addresses[own]) {
                args.extend(["--connect", other]);
            }
            let args: Vec<_> = args.into_iter().map(ToOwned::to_owned).collect();
            let process = launch(&directory, &home, &args);
            Service { home, args, process, starts: 1, paused: None, full: None, has_own_disk }
        });
        let services: Vec<_> = services.collect();
        if !services.iter().all(|service| service.has_own_disk) {
            skip("the full disks of the fleet: only root can mount one");
        }
        let (keys, counts) = (BTreeMap::new(), BTreeMap::new());
        let random = 0x9e37_79b9_7f4a_7c15;
        Self { directory, services, start: now(), random, keys, counts, moves }
    }

    fn now(&self) -> f64 {
        self.start.elapsed().as_secs_f64()
    }

    /// A number below `limit` (xorshift; any sequence will do).
    fn random(&mut self, limit: u64) -> u64 {
        self.random ^= self.random << 13;
        self.random ^= self.random >> 7;
        self.random ^= self.random << 17;
        self.random % limit
    }

    fn count(&mut self, what: &'static str) {
        *self.counts.entry(what).or_default() += 1;
    }

    /// What a supervisor does: starts again what has ended. Ends faults whose time is over.
    fn supervise(&mut self) {
        let now = self.now();
        for service in &mut self.services {
            if service.paused.is_some_and(|until| until <= now) {
                service.process.signal("SIGCONT");
                service.paused = None;
            }
            if service.full.is_some_and(|until| until <= now) {
                fs::remove_file(service.home.join("ballast")).unwrap();
                service.full = None;
            }
            if service.process.child.try_wait().unwrap().is_some() {
                service.process = launch(&self.directory, &service.home, &service.args);
                service.starts += 1;
            }
        }
    }

    fn disturb(&mut self) {
        let (now, number) = (self.now(), self.random(NODES as u64) as usize);
        let (fault, length) = (self.random(4), self.random(8) as f64 / 2.0 + 0.5);
        if let Some(moves) = &mut self.moves
            && now / 60.0 > f64::from(*moves) + 1.0
        {
            *moves += 1;
            move_to(&self.directory, *moves);
            return self.count("new address");
        }
        let service = &mut self.services[number];
        let what = match fault {
            0 if service.paused.is_none() => {
                service.process.child.kill().unwrap();
                "kill -9"
            }
            1 if service.paused.is_none() => {
                service.process.signal("SIGTERM");
                "orderly restart"
            }
            2 if service.paused.is_none() => {
                service.process.signal("SIGSTOP");
                service.paused = Some(now + length);
                "pause"
            }
            3 if service.full.is_none() && service.has_own_disk => {
                let mut ballast = File::create(service.home.join("ballast")).unwrap();
                while ballast.write_all(&[7; 65_536]).is_ok() {}
                service.full = Some(now + length);
                "full disk"
            }
            _ => return,
        };
        self.count(what);
    }

    /// Writes a key of the node's own, and notes whether that was acknowledged.
    fn write(&mut self) {
        let (number, key) = (self.random(NODES as u64) as usize, self.random(50));
        let key = format!("node{number}/{key}");
        let tried = self.keys.get(&key).map_or(1, |(_, tried)| tried + 1);
        let acknowledged = self.keys.get(&key).map_or(0, |(acknowledged, _)| *acknowledged);
        let service = &self.services[number];
        if service.paused.is_some() {
            return;
        }
        let done = self.ask(number, &["set", "-q", &key, &tried.to_string()]);
        let acknowledged = if done.is_some() { tried } else { acknowledged };
        self.keys.insert(key, (acknowledged, tried));
        self.count(if done.is_some() { "acknowledged" } else { "refused" });
    }

    /// What a command to a node prints; nothing if it fails.
    fn ask(&self, number: usize, args: &[&str]) -> Option<String> {
        let mut command = client(&self.directory, &self.services[number].home, args);
        let done = command.stdin(Stdio::null()).output().unwrap();
        done.status.success().then(|| String::from_utf8(done.stdout).unwrap())
    }

    /// Every node holds at least the last acknowledged number of each key.
    fn misses(&self) -> Option<String> {
        for number in 0..NODES {
            let Some(reply) = self.ask(number, &["copy", "--json"]) else {
                return Some(format!("node {number} does not answer"));
            };
            let reply: Value = serde_json::from_str(&reply).unwrap();
            for (key, (acknowledged, tried)) in self.keys.iter().filter(|(_, it)| it.0 > 0) {
                let value = reply["copy"][key].as_str().and_then(|it| it.parse::<u64>().ok());
                if !value.is_some_and(|it| (*acknowledged..=*tried).contains(&it)) {
                    return Some(format!(
                        "node {number} has {value:?} for {key}, acknowledged was {acknowledged}"
                    ));
                }
            }
        }
        None
    }

    /// Ends all faults, and waits until every node has everything.
    fn settle(&mut self) {
        for service in &mut self.services {
            service.paused = service.paused.map(|_| 0.0);
            service.full = service.full.map(|_| 0.0);
        }
        until("all acknowledged writes", || {
            self.supervise();
            self.misses().map_or(Ok(()), |misses| Err(format!("{misses}; {:?}", self.counts)))
        });
    }
}

impl Drop for Fleet {
    fn drop(&mut self) {
        for service in &mut self.services {
            service.process.kill();
            if service.has_own_disk {
                let _ = Command::new("umount").arg("-l").arg(&service.home).status();
            }
        }
    }
}

/// The machine gets another address, and nothing answers at the old one any more.
fn move_to(directory: &TempDir, number: u8) {
    let address = |number: u8| format!("127.0.77.{}", number + 1);
    let (new, path) = (address(number), directory.path().join("hosts"));
    fs::write(path, format!("127.0.0.1 localhost\n{new} {NAME}\n")).unwrap();
    run(&format!("ip route replace default dev lo src {new}"));
    if let Some(old) = number.checked_sub(1) {
        run(&format!("ip route replace blackhole {}/32 table local", address(old)));
    }
}

fn run(line: &str) {
    let words: Vec<_> = line.split(' ').collect();
    rs2p_testkit::run(Command::new(words[0]).args(&words[1..]));
}

/// By which the nodes know the machine.
const NAME: &str = "fleet.test";

fn client(directory: &TempDir, home: &Path, args: &[&str]) -> Command {
    let mut command = rs2p(directory, args);
    command.env("XDG_DATA_HOME", home).env("XDG_RUNTIME_DIR", home);
    command
}

fn launch(directory: &TempDir, home: &Path, args: &[String]) -> Process {
    let args: Vec<_> = args.iter().map(String::as_str).collect();
    let log = File::options().create(true).append(true).open(home.with_extension("log")).unwrap();
    let mut command = client(directory, home, &args);
    Process::spawn(command.stdin(Stdio::null()).stdout(Stdio::null()).stderr(log))
}

#[test]
#[ignore = "slow: cargo xtask ci long runs it"]
fn a_fleet_under_a_supervisor_loses_no_acknowledged_write() {
    let seconds = std::env::var("RS2P_SOAK").map_or(20.0, |text| text.parse().unwrap());
    let mut fleet = Fleet::start();
    fleet.settle();
    let mut next = 0.0;
    while fleet.now() < seconds {
        fleet.supervise();
        if fleet.now() >= next {
            fleet.disturb();
            next = fleet.now() + 0.2 + fleet.random(15) as f64 / 10.0;
        }
        fleet.write();
        // Ordinary work, not a load test.
        sleep(Duration::from_millis(20));
    }
    fleet.settle();
    // A power failure: all at once.
    for service in &mut fleet.services {
        service.process.child.kill().unwrap();
    }
    fleet.settle();
    let starts: Vec<_> = fleet.services.iter().map(|service| service.starts).collect();
    println!("{:?}, starts {starts:?}, {:.0} s", fleet.counts, fleet.now());
    assert!(fleet.counts["acknowledged"] > 10, "{:?}", fleet.counts);
}
