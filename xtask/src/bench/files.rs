//! Private file transfer beside croc: processor time, bytes on the wire, memory, and the latency of
//! other traffic.
//!
//! It needs Linux with user namespaces, `unshare`, `nsenter`, `ip`, `tc` and `socat`, and `croc`
//! (conda-forge has it) in `PATH` or as `CROC_BIN`. By default, all cases but `huge` run.
//! `-- huge large=50` selects cases, and sets a size.
//!
//! | case | default size | measures | fails |
//! | --- | --- | --- | --- |
//! | `large` | one file of 500 MB | CPU time, peak memory and bytes on the wire, beside croc | above half of croc's CPU time, or 1.1 times the size on the wire |
//! | `small` | 5,000 files of 4 kB | the same | the same |
//! | `huge` | one file of 10,000 MB | peak memory | from 64 MiB on, in either node |
//! | `many` | 100,000 files of 10 bytes, and a quarter and half as many | growth of the peak memory since one file, over the size of the manifest | |
//! | `latency` | one file of 50 MB | time from `set` on one `sync` node to `update` on the other: without a transfer, during a fetch, and during a transfer by croc | |
//! | `lines` | 12 s | the rates of plain TCP, a temporary share, two nodes and croc, on an uneven, a lossy and a long line | a fetch below 0.9 of plain TCP |
//!
//! - All programs run in network namespaces without a route out, so croc cannot reach its public
//!   relay. Its sender is its own relay, as in a local network, and each byte passes loopback
//!   twice. It does not compress, and sends a folder as one archive.
//! - CPU time is the user and system time of both processes, from their start until the copy is
//!   complete. It includes the scan. Bytes on the wire are those of the loopback interface, with
//!   headers. The programs take turns three times, and the round with the median CPU time counts.
//!   Each copy is compared with its original.
//! - In `latency`, a router limits each direction to 20 Mbit/s, with a queue of one second, and TCP
//!   uses CUBIC. The node that holds the file writes 100 bytes every 50 ms. The link has no other
//!   delay.
//! - The files are below `target/bench-files`. A case does not start unless the disk has room for
//!   two copies and 2 GB more.

mod croc;
mod latency;
mod lines;
mod rs2p;
mod scratch;

use std::env;
use std::error::Error;
use std::path::{Path, PathBuf};
use std::time::Duration;

use rs2p_harness::{Namespace, Process};

use self::scratch::{Sample, Scratch};
use super::absolute;

type Result<T> = std::result::Result<T, Box<dyn Error>>;

/// Sends one path to another. Returns the usage of both sides, and the bytes of payload.
type Program = fn(&Setup, &Namespace, &Path, &Path) -> Result<([Usage; 2], u64)>;

/// The programs under test, and the place of their files.
struct Setup {
    rs2p: PathBuf,
    croc: PathBuf,
    scratch: Scratch,
}

/// What one transfer has cost.
#[derive(Clone, Copy)]
struct Cost {
    /// Of the sender and of the receiver.
    sides: [Usage; 2],
    /// Bytes that have passed the loopback interface, with the headers of TCP and IP.
    wire: u64,
    /// Bytes of the manifest and the files, as rs2p reports them; 0 for croc.
    payload: u64,
}

/// What a process has used since its start.
#[derive(Clone, Copy, Default)]
struct Usage {
    /// User and system time.
    cpu: Duration,
    /// The most bytes in memory.
    peak: u64,
}

impl Usage {
    /// The peak of a process that has ended is the one of the last update before its end.
    fn updated(self, process: &Process) -> Self {
        Self { cpu: process.cpu_time(), peak: process.peak_memory().unwrap_or(self.peak) }
    }
}

impl Cost {
    fn cpu(&self) -> f64 {
        self.sides.iter().map(|side| side.cpu.as_secs_f64()).sum()
    }
}

/// Something to measure, with a number that sets its size.
#[derive(Clone, Copy)]
struct Case {
    name: &'static str,
    size: u64,
    /// Prints the figures, and returns the targets that they miss.
    run: fn(&Setup, u64) -> Result<Vec<String>>,
}

/// The cases that a command line names as `NAME` or `NAME=SIZE`.
pub(super) struct Cases(Vec<Case>);

impl Cases {
    pub(super) fn parse(words: &[&str]) -> Result<Self> {
        if words.is_empty() {
            return Ok(Self(CASES.into_iter().filter(|case| case.name != "huge").collect()));
        }
        let case = |word: &&str| {
            let (name, size) = word.split_once('=').map_or((*word, None), |(n, s)| (n, Some(s)));
            let all = CASES.map(|case| case.name).join(", ");
            let case = CASES.into_iter().find(|case| case.name == name);
            let case = case.ok_or(format!("no case `{name}`; there are: {all}"))?;
            let size = size.map_or(Some(case.size), |size| size.parse().ok());
            let size = size.filter(|size| (1..=MAX_SIZE).contains(size));
            let size = size.ok_or(format!("`{word}` needs a number from 1 to {MAX_SIZE}"))?;
            Ok(Case { size, ..case })
        };
        words.iter().map(case).collect::<Result<_>>().map(Self)
    }

    /// Runs all cases, even if one misses its target.
    pub(super) fn run(&self, program: &Path, root: &Path) -> Result<()> {
        let croc = env::var_os("CROC_BIN").map_or("croc".into(), PathBuf::from);
        let scratch = Scratch::new(&root.join("target/bench-files"))?;
        let setup = Setup { rs2p: absolute(program)?, croc: absolute(&croc)?, scratch };
        let mut missed = Vec::new();
        for case in &self.0 {
            missed.extend((case.run)(&setup, case.size)?);
        }
        if missed.is_empty() { Ok(()) } else { Err(missed.join("\n  and ").into()) }
    }
}

fn one_file(setup: &Setup, megabytes: u64) -> Result<Vec<String>> {
    let sample = setup.scratch.file(megabytes * MB)?;
    beside_croc(setup, &format!("One file of {megabytes} MB"), &sample)
}

fn small_files(setup: &Setup, count: u64) -> Result<Vec<String>> {
    beside_croc(setup, &format!("{count} files of 4 kB"), &setup.scratch.folder(count, 4_000)?)
}

fn beside_croc(setup: &Setup, title: &str, sample: &Sample) -> Result<Vec<String>> {
    let version = croc::version(setup)?;
    println!("\n{title}, beside {version}; of {ROUNDS} rounds, that with the median CPU time.\n");
    // Alternating rounds give both the same share of what else the machine does.
    let mut rounds = [Vec::new(), Vec::new()];
    for _ in 0..ROUNDS {
        rounds[0].push(transfer(setup, sample, rs2p::transfer)?);
        rounds[1].push(transfer(setup, sample, croc::transfer)?);
    }
    let [ours, theirs] = rounds.map(|mut costs| {
        costs.sort_by(|one, other| one.cpu().total_cmp(&other.cpu()));
        costs[ROUNDS / 2]
    });
    print_costs(&[("rs2p", ours), ("croc", theirs)], sample);
    let (cpu, wire) = (ours.cpu() / theirs.cpu(), ours.wire as f64 / sample.size as f64);
    println!("\nCPU time / croc: {cpu:.2}");
    let missed = [
        (cpu > CPU).then(|| format!("{title}: {cpu:.2} times the CPU time of croc, over {CPU}")),
        (wire > WIRE).then(|| format!("{title}: {wire:.3} times the size is sent, over {WIRE}")),
    ];
    Ok(missed.into_iter().flatten().collect())
}

fn huge_file(setup: &Setup, megabytes: u64) -> Result<Vec<String>> {
    let sample = setup.scratch.file(megabytes * MB)?;
    println!("\nOne file of {megabytes} MB, one round.\n");
    let cost = transfer(setup, &sample, rs2p::transfer)?;
    print_costs(&[("rs2p", cost)], &sample);
    let peak = mebibytes(cost.sides[0].peak.max(cost.sides[1].peak));
    let missed = format!("a file of {megabytes} MB needs {peak:.1} MiB, not under {MEMORY}");
    Ok((peak >= MEMORY).then_some(missed).into_iter().collect())
}

/// Memory grows no faster than the manifest if each further file costs as much as an earlier one.
fn many_files(setup: &Setup, count: u64) -> Result<Vec<String>> {
    println!("\nFiles of {TINY} bytes, one round. Growth is that of the peak since one file.\n");
    println!(
        "| files | manifest | CPU time | peak, sender | peak, receiver \
         | growth / manifest, sender | growth / manifest, receiver |\n| ---: {}|",
        "| ---: ".repeat(6)
    );
    let least = transfer(setup, &setup.scratch.folder(1, TINY)?, rs2p::transfer)?;
    for count in [count.div_ceil(4), count.div_ceil(2), count] {
        let sample = setup.scratch.folder(count, TINY)?;
        let cost = transfer(setup, &sample, rs2p::transfer)?;
        let manifest = cost.payload.checked_sub(sample.size).filter(|bytes| *bytes > 0);
        let manifest = manifest.ok_or("the fetch reports no bytes of a manifest")?;
        let [sender, receiver] = cost.sides.map(|side| mebibytes(side.peak));
        let [one, other] = [0, 1].map(|side| {
            cost.sides[side].peak.saturating_sub(least.sides[side].peak) as f64 / manifest as f64
        });
        println!(
            "| {count} | {:.2} MiB | {:.2} s | {sender:.1} MiB | {receiver:.1} MiB \
             | {one:.1} | {other:.1} |",
            mebibytes(manifest),
            cost.cpu(),
        );
    }
    Ok(Vec::new())
}

/// Sends a sample over the loopback interface of a new namespace, and compares the copy with it.
fn transfer(setup: &Setup, sample: &Sample, program: Program) -> Result<Cost> {
    let (namespace, to) = (Namespace::new()?, setup.scratch.directory()?);
    let (sides, payload) = program(setup, &namespace, &sample.path, to.path())?;
    let wire = namespace.received("lo");
    sample.compare_with_copy_in(to.path())?;
    Ok(Cost { sides, wire, payload })
}

fn print_costs(costs: &[(&str, Cost)], sample: &Sample) {
    println!(
        "| program | CPU time | sender | receiver | peak, sender | peak, receiver | wire / size |\
         \n| --- {}|",
        "| ---: ".repeat(6)
    );
    for (name, cost) in costs {
        let [sending, receiving] = cost.sides.map(|side| side.cpu.as_secs_f64());
        let [sender, receiver] = cost.sides.map(|side| mebibytes(side.peak));
        println!(
            "| {name} | {:.2} s | {sending:.2} s | {receiving:.2} s \
             | {sender:.1} MiB | {receiver:.1} MiB | {:.3} |",
            cost.cpu(),
            cost.wire as f64 / sample.size as f64,
        );
    }
}

fn mebibytes(bytes: u64) -> f64 {
    bytes as f64 / f64::from(1 << 20)
}

const CASES: [Case; 6] = [
    Case { name: "large", size: 500, run: one_file },
    Case { name: "small", size: 5_000, run: small_files },
    Case { name: "many", size: 100_000, run: many_files },
    Case { name: "latency", size: 50, run: latency::run },
    Case { name: "lines", size: 12, run: lines::run },
    Case { name: "huge", size: 10_000, run: huge_file },
];
const MAX_SIZE: u64 = 1_000_000;
const MB: u64 = 1_000_000;
/// Bytes in each of many files.
const TINY: u64 = 10;
const ROUNDS: usize = 3;
/// The longest wait for a program.
const TIMEOUT: Duration = Duration::from_secs(1_800);

/// The most processor time of a transfer, in that of croc.
const CPU: f64 = 0.5;
/// The most bytes on the wire, in the size of the files.
const WIRE: f64 = 1.1;
/// The memory of a node stays below so many MiB, whatever the size of a file.
const MEMORY: f64 = 64.0;

#[cfg(test)]
mod tests {
    use super::*;

    fn parsed(words: &[&str]) -> std::result::Result<Vec<(&'static str, u64)>, String> {
        let cases = Cases::parse(words).map_err(|error| error.to_string())?;
        Ok(cases.0.iter().map(|case| (case.name, case.size)).collect())
    }

    #[test]
    fn the_huge_file_is_only_sent_on_request() {
        assert!(parsed(&[]).unwrap().iter().all(|(name, _)| *name != "huge"));
        assert_eq!(parsed(&["huge", "small=7"]).unwrap(), [("huge", 10_000), ("small", 7)]);
    }

    #[test]
    fn a_wrong_case_or_size_is_named() {
        assert!(parsed(&["big"]).unwrap_err().starts_with("no case `big`; there are: large, "));
        for word in ["large=0", "large=", "large=5MB"] {
            assert!(parsed(&[word]).unwrap_err().contains("needs a number"), "{word}");
        }
    }
}
