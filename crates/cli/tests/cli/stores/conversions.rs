//! The conversion of an old store loses nothing if the disk is full, or the program is killed.

use std::fs::{self, File};
use std::io::{ErrorKind, Read as _, Write as _};
use std::path::Path;
use std::process::{Command, Stdio};
use std::time::Duration;

use rs2p_store::{Store, StoreError};
use rs2p_testkit::{DEADLINE, Namespace, Process, run};
use tempfile::TempDir;

use super::machine::Machine;
use super::released::{Sample, unzip};
use crate::node::rs2p;

/// Their files have format 1, which is converted through a copy with this ending.
const OLD_FILES: [(&str, &str); 3] =
    [("0dac5b3/chord", "partial"), ("0dac5b3/sync", "partial"), ("0dac5b3/kad", "partial")];
/// Their records have an earlier format, too. That is a second step, with another copy.
const OLD_RECORDS: [(&str, &str); 2] =
    [("0dac5b3/chord", "migrating"), ("0dac5b3/sync", "migrating")];

#[test]
#[ignore = "heavy: cargo xtask ci heavy runs it"]
fn a_conversion_on_a_full_disk_loses_nothing_and_names_enough_room() {
    if !Namespace::is_inside_with("", |unshare| _ = unshare.args(["--map-root-user", "--mount"])) {
        return;
    }
    for (name, copy) in OLD_FILES.into_iter().chain(OLD_RECORDS) {
        let (sample, disk) = (Sample::unpack(name), TempDir::new().unwrap());
        run(Command::new("mount")
            .args(["-t", "tmpfs", "-o", "size=32m", "tmpfs"])
            .arg(disk.path()));
        let store = disk.path().join("store");
        write_store(name, copy, &store);
        let ballast = fill(&disk.path().join("ballast"));
        let machine = Machine::new(&sample.args()).with(&["--store", store.to_str().unwrap()]);

        let error = machine.refusal(&["--listen", &machine.address]);
        assert!(error.contains("is full") && error.contains(&format!("store.{copy}")), "{error}");
        assert_eq!(fs::read_dir(&disk).unwrap().count(), 2, "{name}: no copy is left");
        sample.assert_whole(&store);

        let before_unit = error.split_once(" MiB of free space").unwrap().0;
        let mebibytes: u64 = before_unit.rsplit(' ').next().unwrap().parse().unwrap();
        ballast.set_len(ballast.metadata().unwrap().len() - (mebibytes << 20)).unwrap();
        convert(machine, &sample, &store);
        drop(ballast);
        run(Command::new("umount").arg(disk.path()));
    }
}

#[test]
#[ignore = "heavy: cargo xtask ci heavy runs it"]
fn a_kill_during_a_conversion_loses_nothing() {
    for (name, copy) in OLD_FILES.into_iter().chain(OLD_RECORDS) {
        let (sample, disk) = (Sample::unpack(name), TempDir::new().unwrap());
        let store = disk.path().join("store");
        let unfinished = store.with_extension(copy);
        let machine = Machine::new(&sample.args()).with(&["--store", store.to_str().unwrap()]);

        // The conversion takes milliseconds, so a kill can come too late. The copy remains if it has not.
        let has_hit = (0..50).any(|_| {
            write_store(name, copy, &store);
            kill_during_copy(&machine, &store, &unfinished);
            unfinished.exists()
        });
        assert!(has_hit, "{name}: no kill has met the conversion");
        sample.assert_whole(&store);

        convert(machine, &sample, &store);
        assert_eq!(fs::read_dir(&disk).unwrap().count(), 1, "{name}: no copy is left");
    }
}

/// Writes a sample's store in the state in which its next start makes this `copy`.
fn write_store(name: &str, copy: &str, store: &Path) {
    let bytes = unzip(name, "store.gz");
    assert_eq!(bytes[16], 1, "the format of the file");
    fs::write(store, bytes).unwrap();
    if copy == "migrating" {
        let Err(StoreError::OtherKind { found, .. }) = Store::open(store, "any other kind") else {
            panic!("{name} has no kind");
        };
        Store::open(store, &found).unwrap();
    }
}

/// Takes all the room that is left.
fn fill(path: &Path) -> File {
    let mut ballast = File::create(path).unwrap();
    let full = std::iter::repeat_with(|| ballast.write_all(&[1; 4096])).find_map(Result::err);
    assert_eq!(full.unwrap().kind(), ErrorKind::StorageFull);
    ballast
}

/// Starts the node, and kills it when the copy has its first pages, or has replaced the store.
fn kill_during_copy(machine: &Machine, store: &Path, copy: &Path) {
    let label = || {
        let mut label = [0; 64];
        File::open(store).unwrap().read_exact(&mut label).unwrap();
        label
    };
    let (home, old_label) = (TempDir::new().unwrap(), label());
    let mut command = rs2p(&home, &[]);
    command.args(&machine.args).args(["-q", "--listen", &machine.address]);
    let mut node = Process::spawn(command.stdin(Stdio::null()).stdout(Stdio::null()));
    // The pause of `until` is longer than the conversion.
    let pause = Duration::from_micros(200);
    let has_begun = (0..DEADLINE.as_micros() / pause.as_micros()).any(|_| {
        std::thread::sleep(pause);
        copy.metadata().is_ok_and(|copy| copy.len() > 4096) || label() != old_label
    });
    assert!(has_begun, "the conversion does not begin");
    node.kill();
}

/// Lets the node convert its store, and checks the result.
fn convert(mut machine: Machine, sample: &Sample, store: &Path) {
    machine.start();
    machine.stop();
    // A `kad` node drops the sample's values of other nodes, which have expired.
    if machine.args[0] != "kad" {
        sample.assert_whole(store);
    }
}
