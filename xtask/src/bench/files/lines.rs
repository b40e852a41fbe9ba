//! The rate of a transfer on lines that vary, lose packets, or are long.
//!
//! Not every kernel has netem, so this process carries the packets between two TUN devices, which socat opens. A rate
//! counts the bytes that reach the receiver, with headers, after a few seconds in which the sender finds its pace.

use std::hash::{DefaultHasher, Hasher as _};
use std::io::{BufReader, Read, Write};
use std::process::{Child, Command, Stdio};
use std::sync::mpsc;
use std::thread::{self, sleep};
use std::time::Duration;

use rs2p_harness::{Namespace, Process, now, rs2p, try_until};

use super::rs2p::Node;
use super::{MB, Result, Setup, croc};

/// Variation and loss apply in the direction of the data.
#[derive(Clone, Copy)]
struct Line {
    megabits: u64,
    round_trip_ms: u64,
    /// The most additional delay, which is drawn ten times a second.
    varies_ms: u64,
    loss_percent: u64,
}

struct Hosts {
    both: [Namespace; 2],
    devices: Vec<Child>,
}

pub(super) fn run(setup: &Setup, seconds: u64) -> Result<Vec<String>> {
    let version = croc::version(setup)?;
    println!(
        "\nMbit/s over {seconds} s.\n\n| line | TCP | temporary share | two nodes | {version} |"
    );
    println!("| --- {}|", "| ---: ".repeat(4));
    let mut missed = Vec::new();
    for (name, line) in LINES {
        let sample = setup.scratch.file(line.megabits * MB / 8 * (seconds + 2 * WARM_UP))?;
        let (file, fresh) = (sample.path.to_string_lossy(), || {
            Ok::<_, Box<dyn std::error::Error>>((Hosts::new(line)?, setup.scratch.directory()?))
        });
        let tcp = {
            let (hosts, _) = fresh()?;
            let socat = |side: usize, ends: [&str; 2]| {
                Process::start(hosts.both[side].enter(&Command::new("socat")).arg("-u").args(ends))
            };
            let _both = [
                socat(0, ["/dev/zero", "TCP-LISTEN:6000"]),
                socat(1, [&format!("TCP:{SENDER}:6000,retry=9"), "/dev/null"]),
            ];
            hosts.rate(seconds)?
        };
        let temporary = {
            let (hosts, to) = fresh()?;
            let start = |side: usize, args: &[&str]| {
                Process::start(&mut hosts.both[side].enter(&rs2p(&setup.rs2p, to.path(), args)))
            };
            let sharer = start(0, &["share", &file]);
            let _fetch = start(1, &["fetch", &sharer.line(), &to.path().to_string_lossy()]);
            hosts.rate(seconds)?
        };
        let nodes = {
            let (hosts, to) = fresh()?;
            let [mut sharer, mut receiver] =
                Node::pair(setup, "mesh", hosts.both.each_ref(), SENDER)?;
            receiver.fetch(&sharer.share(&sample.path)?, to.path());
            hosts.rate(seconds)?
        };
        let (hosts, to) = fresh()?;
        let _croc =
            croc::Transfer::start(setup, hosts.both.each_ref(), SENDER, &sample.path, to.path())?;
        println!(
            "| {name} | {tcp:.1} | {temporary:.1} | {nodes:.1} | {:.1} |",
            hosts.rate(seconds)?
        );
        let ratio = temporary.min(nodes) / tcp;
        missed.extend((ratio < 0.9).then(|| format!("{name}: {ratio:.2} of plain TCP, below 0.9")));
    }
    Ok(missed)
}

impl Hosts {
    fn new(line: Line) -> Result<Self> {
        let first = Namespace::new()?;
        let mut hosts = Self { both: [first.sibling()?, first], devices: Vec::new() };
        let (mut readers, mut writers) = (Vec::new(), Vec::new());
        for (host, address) in hosts.both.iter().zip([SENDER, "10.0.0.2"]) {
            let (writer, input) = packets()?;
            let mut socat = host.enter(&Command::new("socat"));
            socat.args([&format!("TUN:{address}/24,iff-up,iff-no-pi"), "STDIO"]);
            let mut device = socat.stdin(input).stdout(Stdio::piped()).spawn()?;
            readers.extend(device.stdout.take());
            writers.push(writer);
            hosts.devices.push(device);
            try_until(START, "the device of socat", || {
                host.run("ip link set tun0 txqueuelen 9000 up").is_ok()
            })?;
        }
        let lines = [line, Line { varies_ms: 0, loss_percent: 0, ..line }];
        for ((from, to), line) in readers.into_iter().zip(writers.into_iter().rev()).zip(lines) {
            thread::spawn(move || carry(line, BufReader::new(from), to));
        }
        Ok(hosts)
    }

    fn rate(&self, seconds: u64) -> Result<f64> {
        let received = || self.both[1].received("tun0");
        try_until(START, "the first data", || received() > 200_000)?;
        sleep(Duration::from_secs(WARM_UP));
        let (before, start) = (received(), now());
        sleep(Duration::from_secs(seconds));
        Ok((received() - before) as f64 * 8e-6 / start.elapsed().as_secs_f64())
    }
}

impl Drop for Hosts {
    fn drop(&mut self) {
        for device in &mut self.devices {
            let _ = device.kill().and_then(|()| device.wait());
        }
    }
}

/// A channel to a child that keeps each write apart.
fn packets() -> Result<(std::fs::File, Stdio)> {
    cfg_select! {
        unix => {
            let (ours, theirs) = std::os::unix::net::UnixDatagram::pair()?;
            let [ours, theirs] = [ours, theirs].map(std::os::fd::OwnedFd::from);
            Ok((ours.into(), theirs.into()))
        }
        _ => Err("this case needs Linux".into()),
    }
}

/// Delays the packets of one direction, in their order, until a device ends.
fn carry(line: Line, mut from: impl Read, mut to: impl Write + Send + 'static) -> Option<()> {
    let (start, (queue, delayed)) = (now(), mpsc::channel::<(Duration, Vec<u8>)>());
    thread::spawn(move || {
        delayed.into_iter().try_for_each(|(due, packet)| {
            sleep(due.saturating_sub(start.elapsed()));
            to.write_all(&packet)
        })
    });
    let draw = |number: u64| {
        let mut hasher = DefaultHasher::new();
        hasher.write_u64(number);
        hasher.finish()
    };
    let mut busy = Duration::ZERO;
    (0..u64::MAX).try_for_each(|number| {
        let mut packet = vec![0; 6];
        from.read_exact(&mut packet).ok()?;
        let field = |at: usize| usize::from(u16::from_be_bytes([packet[at], packet[at + 1]]));
        let length = if packet[0] >> 4 == 4 { field(2) } else { 40 + field(4) };
        packet.resize(length, 0);
        from.read_exact(&mut packet[6..]).ok()?;
        if busy > start.elapsed() + QUEUE || draw(number) % 100 < line.loss_percent {
            return Some(());
        }
        busy =
            busy.max(start.elapsed()) + Duration::from_nanos(length as u64 * 8_000 / line.megabits);
        let extra = draw(busy.as_millis() as u64 / 100) % (line.varies_ms + 1);
        queue.send((busy + Duration::from_millis(line.round_trip_ms / 2 + extra), packet)).ok()
    })
}

const STEADY: Line = Line { megabits: 20, round_trip_ms: 40, varies_ms: 0, loss_percent: 0 };
const LINES: [(&str, Line); 3] = [
    ("20 Mbit/s, 40 to 120 ms", Line { varies_ms: 80, ..STEADY }),
    ("20 Mbit/s, 40 ms, 1 % loss", Line { loss_percent: 1, ..STEADY }),
    ("100 Mbit/s, 200 ms", Line { megabits: 100, round_trip_ms: 200, ..STEADY }),
];
const SENDER: &str = "10.0.0.1";
const QUEUE: Duration = Duration::from_millis(200);
const START: Duration = Duration::from_secs(30);
const WARM_UP: u64 = 5;
