//! Measures `rs2p-store` beside fjall on the work of a Chord member: synced batches of new records, and
//! random reads. Each case runs in a process of its own, on Linux.
//!
//! ```sh
//! cargo run --release --manifest-path benches/engines/Cargo.toml --target-dir target/engines -- DIRECTORY
//! ```
//!
//! The store begins with 100,000 small or 2,000 large records, and reads come from the page cache.
//! Keys are numbers in the order of writing, as in a member's store, except in the cases with
//! random keys.

use std::error::Error;
use std::os::unix::fs::MetadataExt as _;
use std::path::Path;
use std::process::Command;
use std::{env, fs};

use fjall::{Database, Keyspace, KeyspaceCreateOptions, KvSeparationOptions, PersistMode};
use rs2p_store::{Changes, Store};
use rustix::time::{ClockId, clock_gettime};

type Result<T> = std::result::Result<T, Box<dyn Error>>;

/// `redb-random` has keys like the slots of a ring; the others number theirs in the order of writing.
const ENGINES: [&str; 3] = ["redb-random", "redb", "fjall"];
/// The bytes of a value, the records in a batch, those stored beforehand, and those measured.
const CASES: [(usize, u64, u64, u64); 4] = [
    (100, 1, 100_000, 2_000),
    (100, 16, 100_000, 32_000),
    (100_000, 1, 2_000, 1_000),
    (100_000, 16, 2_000, 1_600),
];
const READS: u64 = 5_000;

fn main() -> Result<()> {
    match &env::args().collect::<Vec<_>>()[1..] {
        [directory, engine, case] => {
            measure(directory.as_ref(), engine, CASES[case.parse::<usize>()?])
        }
        [directory] => {
            println!(
                "| value | batch | engine | CPU per write | CPU per read | disk / data | peak memory |"
            );
            println!("| ---: | ---: | --- | ---: | ---: | ---: | ---: |");
            for (case, engine) in (0..CASES.len()).flat_map(|case| ENGINES.map(|it| (case, it))) {
                let own = Path::new(directory).join(format!("{engine}-{case}"));
                fs::create_dir(&own)?;
                let mut child = Command::new(env::current_exe()?);
                let status = child.arg(&own).args([engine, &case.to_string()]).status()?;
                fs::remove_dir_all(own)?;
                if !status.success() {
                    return Err(format!("{engine} has failed").into());
                }
            }
            Ok(())
        }
        _ => Err("name a directory on the disk to measure".into()),
    }
}

fn measure(directory: &Path, name: &str, case: (usize, u64, u64, u64)) -> Result<()> {
    let (size, batch, stored, written) = case;
    let key = |number: u64| match name {
        "redb-random" => noise(number, 49),
        _ => number.to_be_bytes().to_vec(),
    };
    let engine = Engine::open(directory, name)?;
    let pattern = noise(u64::MAX, size);
    let write = |from: u64, to: u64, batch: u64| {
        (from..to).step_by(batch as usize).try_for_each(|first| {
            engine.write((first..to.min(first + batch)).map(|it| (key(it), pattern.clone())))
        })
    };
    write(0, stored, (1 << 20) / size as u64)?;
    let total = stored + written;
    let write = cpu(|| write(stored, total, batch))? / written as f64;
    let read = cpu(|| {
        (0..READS).try_for_each(|it| match engine.length_of(&key(mix(it) % total))? {
            Some(length) if length == size => Ok(()),
            _ => Err("a value is missing".into()),
        })
    })? / READS as f64;
    let disk = occupied(directory)? as f64 / (total as f64 * (size + key(0).len()) as f64);
    let status = fs::read_to_string("/proc/self/status")?;
    let peak = status.lines().find_map(|it| it.strip_prefix("VmHWM:")?.split_whitespace().next());
    let peak = peak.ok_or("no VmHWM")?.parse::<u64>()? >> 10;
    println!(
        "| {size} B | {batch} | {name} | {write:.0} µs | {read:.0} µs | {disk:.2} | {peak} MiB |"
    );
    Ok(())
}

enum Engine {
    Redb(Box<Store>),
    Fjall(Database, Keyspace),
}

impl Engine {
    /// Both have a cache of 8 MiB. fjall keeps large values apart from its tree, and does not compress.
    fn open(directory: &Path, name: &str) -> Result<Self> {
        if name != "fjall" {
            return Ok(Self::Redb(Box::new(Store::open(directory.join("store"), "engines 1")?)));
        }
        let database = Database::builder(directory).cache_size(8 << 20).open()?;
        let separation = Some(KvSeparationOptions::default());
        let options = || KeyspaceCreateOptions::default().with_kv_separation(separation);
        let keyspace = database.keyspace("records", options)?;
        Ok(Self::Fjall(database, keyspace))
    }

    fn write(&self, entries: impl Iterator<Item = (Vec<u8>, Vec<u8>)>) -> Result<()> {
        match self {
            Self::Redb(store) => {
                let mut changes = Changes::new();
                entries.for_each(|(key, value)| _ = changes.put(key, value));
                Ok(store.write(&changes)?)
            }
            Self::Fjall(database, keyspace) => {
                let mut batch = database.batch().durability(Some(PersistMode::SyncData));
                entries.for_each(|(key, value)| batch.insert(keyspace, key, value));
                Ok(batch.commit()?)
            }
        }
    }

    fn length_of(&self, key: &[u8]) -> Result<Option<usize>> {
        Ok(match self {
            Self::Redb(store) => store.get(key)?.map(|value| value.len()),
            Self::Fjall(_, keyspace) => keyspace.get(key)?.map(|value| value.len()),
        })
    }
}

/// The microseconds of CPU time that all threads use meanwhile.
fn cpu(work: impl FnOnce() -> Result<()>) -> Result<f64> {
    let now = || {
        let time = clock_gettime(ClockId::ProcessCPUTime);
        time.tv_sec as f64 * 1e6 + time.tv_nsec as f64 / 1e3
    };
    let before = now();
    work()?;
    Ok(now() - before)
}

/// The bytes that the files below a path occupy.
fn occupied(path: &Path) -> Result<u64> {
    if path.is_dir() {
        fs::read_dir(path)?.map(|entry| occupied(&entry?.path())).sum()
    } else {
        // fjall removes files in the background.
        Ok(fs::metadata(path).map_or(0, |file| file.blocks() * 512))
    }
}

fn noise(seed: u64, length: usize) -> Vec<u8> {
    (0..).flat_map(|at| mix(mix(seed).wrapping_add(at)).to_le_bytes()).take(length).collect()
}

/// SplitMix64.
fn mix(number: u64) -> u64 {
    let number = number.wrapping_add(0x9e37_79b9_7f4a_7c15);
    let number = (number ^ number >> 30).wrapping_mul(0xbf58_476d_1ce4_e5b9);
    let number = (number ^ number >> 27).wrapping_mul(0x94d0_49bb_1331_11eb);
    number ^ number >> 31
}
