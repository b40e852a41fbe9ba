//! Stores of released versions open whole, and those of later versions are left alone.

use std::fs::{self, File};
use std::io::Read as _;
use std::path::{Path, PathBuf};

use flate2::read::GzDecoder;
use rs2p_chord::{Chord, ChordConfig};
use rs2p_mesh::MeshSocket;
use rs2p_store::{Changes, Store};
use rs2p_sync::{Replica, SyncConfig};
use serde_json::Value;
use tempfile::TempDir;

use super::machine::Machine;
use crate::node::Node;

/// A copy of a store in `tests/stores`, and what it has to contain.
struct Sample {
    directory: TempDir,
    expected: Value,
}

impl Sample {
    fn unpack(name: &str) -> Self {
        let read = |extension| {
            let file = File::open(samples().join(name).with_extension(extension)).unwrap();
            let mut bytes = Vec::new();
            GzDecoder::new(file).read_to_end(&mut bytes).unwrap();
            bytes
        };
        let expected = serde_json::from_slice(&read("json.gz")).unwrap();
        let sample = Self { directory: TempDir::new().unwrap(), expected };
        fs::write(sample.path("store"), read("store.gz")).unwrap();
        fs::copy(samples().join("97e3e5a/throwaway.key"), sample.path("throwaway.key")).unwrap();
        sample
    }

    fn path(&self, name: &str) -> String {
        self.directory.path().join(name).to_str().unwrap().to_owned()
    }

    /// A node of the sample's network.
    fn node(&self, more: &[&str]) -> Node {
        let key = self.path("throwaway.key");
        let options = self.expected["options"].as_array().unwrap().iter();
        let options = options.map(|it| it.as_str().unwrap()).chain(more.iter().copied());
        let options: Vec<_> =
            options.map(|it| if it == "throwaway.key" { &key } else { it }).collect();
        Node::start_as(self.expected["command"].as_str().unwrap(), &options)
    }

    fn open(&self, more: &[&str]) -> Node {
        self.node(&[&["--store", &self.path("store")], more].concat())
    }

    fn assert_data(&self, node: &mut Node) {
        let Some(values) = self.expected["values"].as_object() else {
            assert!(node.ask("copy")["copy"] == self.expected["copy"], "the data differs");
            return;
        };
        for (key, value) in values {
            assert_eq!(node.ask(&format!("get {key}"))["value"]["bin"], *value, "{key}");
        }
        for key in self.expected["withdrawn"].as_array().unwrap() {
            assert!(node.ask(&format!("get {}", key.as_str().unwrap()))["value"].is_null());
        }
    }
}

fn samples() -> PathBuf {
    Path::new(env!("CARGO_MANIFEST_DIR")).join("tests/stores")
}

/// The second start reads what the first one has migrated.
fn every_store_opens_twice(release: &str, count: usize) {
    let files = fs::read_dir(samples().join(release)).unwrap();
    let files = files.map(|file| file.unwrap().file_name().into_string().unwrap());
    let names: Vec<_> =
        files.filter_map(|it| Some(it.strip_suffix(".store.gz")?.to_owned())).collect();
    assert_eq!(names.len(), count);
    for name in names {
        let sample = Sample::unpack(&format!("{release}/{name}"));
        for _ in 0..2 {
            let mut node = sample.open(&[]);
            assert_eq!(node.id, sample.expected["id"], "{name}");
            sample.assert_data(&mut node);
            if let Some(expected) = sample.expected["entry"].as_object() {
                let entry = node.ask("entry leased");
                assert!(expected.iter().all(|(field, value)| entry[field] == *value), "{entry}");
            }
            node.kill();
        }
        assert_eq!(
            fs::read_dir(&sample.directory).unwrap().count(),
            2,
            "{name}: nothing is left over"
        );
    }
}

#[test]
fn every_store_of_0dac5b3_opens_with_its_id_and_all_data() {
    every_store_opens_twice("0dac5b3", 5);
}

#[test]
fn every_store_of_97e3e5a_opens_with_its_id_and_all_data() {
    every_store_opens_twice("97e3e5a", 7);
}

#[test]
fn a_chord_store_of_format_3_opens_with_its_id_and_all_data() {
    every_store_opens_twice("chord-3", 1);
}

#[test]
fn a_store_keeps_its_id_and_all_data_when_it_becomes_a_shared_one() {
    #[tokio::main(flavor = "current_thread")]
    async fn share(sample: &Sample, leasing: bool, key: Option<String>) {
        let mut builder = MeshSocket::builder().subnet("stored-data").store(sample.path("store"));
        if let Some(key) = key {
            builder = builder.key(key.parse().unwrap());
        }
        let builder = builder.protocol(Chord::new(ChordConfig::default()));
        let builder =
            builder.protocol(Replica::new(SyncConfig { leasing, ..SyncConfig::default() }));
        builder.start().await.unwrap().try_close().await.unwrap();
    }
    for name in
        ["0dac5b3/sync-no-leasing", "0dac5b3/chord", "97e3e5a/sync-key", "97e3e5a/chord-key"]
    {
        let sample = Sample::unpack(name);
        let key = fs::read_to_string(sample.path("throwaway.key")).unwrap();
        share(&sample, !name.ends_with("no-leasing"), name.ends_with("key").then_some(key));
        Store::open(sample.path("store"), "rs2p-node 1: stored-data").unwrap();
        let mut node = sample.open(&[]);
        assert_eq!(node.id, sample.expected["id"], "{name}");
        sample.assert_data(&mut node);
        node.kill();
        let error = Machine::new(&["sync"]).refusal(&["--store", &sample.path("store")]);
        assert!(error.contains("belongs to the network `stored-data`"), "{error}");
    }
}

#[test]
fn migrated_records_reach_new_nodes_and_yield_to_new_writes() {
    for name in ["0dac5b3/sync-no-leasing", "0dac5b3/seed"] {
        for key in [&[][..], &["--key", "throwaway.key"]] {
            let sample = Sample::unpack(name);
            // As after a rolling upgrade, it dials a member that is not there.
            let mut migrated =
                sample.open(&[key, &["--connect", &Machine::new(&[]).address]].concat());
            assert_eq!(
                migrated.id == sample.expected["id"],
                key.is_empty(),
                "a key needs a proven id"
            );
            let mut new = sample.node(&[key, &["--connect", &migrated.address]].concat());
            sample.assert_data(&mut new);
            for key in ["text", "gone/1"] {
                assert_eq!(new.ask(&format!("set {key} new"))["reply"], "set");
                if name.contains("sync") {
                    migrated.wait("the write", |it| it["key"] == key && it["value"] == "new");
                }
                assert_eq!(migrated.ask(&format!("get {key}"))["value"], "new");
            }
        }
    }
}

#[test]
fn a_migration_that_fails_or_was_interrupted_loses_nothing() {
    let sample = Sample::unpack("0dac5b3/sync-no-leasing");
    let machine = Machine::new(&["sync", "--no-leasing", "--subnet", "stored-data"]);
    fs::create_dir(sample.path("store.migrating")).unwrap();
    let error = machine.refusal(&["--store", &sample.path("store")]);
    assert!(error.contains("store.migrating"), "{error}");
    Store::open(sample.path("store"), "rs2p-sync 1: stored-data0").unwrap();

    fs::remove_dir(sample.path("store.migrating")).unwrap();
    let partial = Store::open(sample.path("store.migrating"), "rs2p-sync 2: stored-data0").unwrap();
    partial.write(Changes::new().put("half", "written")).unwrap();
    drop(partial);
    let mut node = sample.open(&[]);
    assert_eq!(node.id, sample.expected["id"]);
    sample.assert_data(&mut node);
}

#[test]
fn a_store_of_a_later_format_is_refused_and_left_unchanged() {
    for (command, kind) in [
        ("sync", "rs2p-sync 3: sync1"),
        ("sync", "rs2p-sync 3 signed: sync1"),
        ("chord", "rs2p-chord 4: chord"),
        ("mesh", "rs2p-mesh 2: mesh"),
    ] {
        let machine = Machine::new(&[command, "--name", "later"]);
        let path = machine.path("rs2p/later").join(command);
        fs::create_dir_all(path.parent().unwrap()).unwrap();
        Store::open(&path, kind).unwrap().write(Changes::new().put("key", "value")).unwrap();
        let before = fs::read(&path).unwrap();
        let error = machine.refusal(&[]);
        assert!(error.contains("has format") && error.contains("newer"), "{error}");
        assert!(fs::read(&path).unwrap() == before, "{kind}");
    }
}
