//! The commands of each version work on a node of the other one, and files cross in both directions.

use std::fs;
use std::path::Path;
use std::thread;

use rs2p_testkit::{Process, feed, rs2p, run};
use serde_json::{Value, json};
use tempfile::TempDir;

use super::Version;
use super::machine::Machine;

#[test]
#[ignore = "needs the released program: cargo xtask ci release runs it"]
fn the_commands_of_each_version_work_on_a_node_of_the_other_one() {
    let check = |kind, client, node| {
        let machine = Machine::network(&[kind], &[node]).remove(0);
        let [url, token] =
            ["http", "http_token_file"].map(|it| machine.ready()[it].as_str().unwrap());
        common_commands(&machine, client, &[]);
        common_commands(&machine, client, &["--url", url, "--token-file", token]);
        local_commands(&machine, client);
        if kind == "chord" {
            locks(&machine, client);
        }
    };
    // A node without peers lets some commands wait for one, so all cases run at the same time.
    thread::scope(|scope| {
        for (client, node) in Version::PAIRS {
            for kind in ["sync", "chord"] {
                let case = thread::Builder::new().name(format!("{client:?} client, {kind} node"));
                case.spawn_scoped(scope, move || check(kind, client, node)).unwrap();
            }
        }
    });
}

/// The commands that also reach a node by its URL.
fn common_commands(machine: &Machine, client: Version, target: &[&str]) {
    let command = |args: &[&str]| machine.command(client, &[args, target].concat());
    let text = |args: &[&str]| run(&mut command(args));
    let object = |name| serde_json::from_str::<Value>(&text(&[name, "--json"])).unwrap();
    text(&["set", "a/colour", "dark green"]);
    assert_eq!(machine.ask(&["get", "a/colour"])["value"], "dark green");
    assert_eq!(text(&["get", "a/colour"]), "dark green\n");
    assert_eq!(text(&["ls", "a/"]), "a/colour\n");

    let watch = Process::start(&mut command(&["watch", "a/", "--current"]));
    assert_eq!(watch.line(), "set\ta/colour\tdark green");
    text(&["del", "a/colour"]);
    assert_eq!(watch.line(), "del\ta/colour");
    assert_eq!(command(&["get", "a/colour"]).output().unwrap().status.code(), Some(4));

    let id = machine.ready()["id"].as_str().unwrap();
    assert_eq!(object("status")["id"], id);
    assert_eq!(object("members")["members"][0]["id"], id);
    assert_eq!(object("health")["ready"], true);
    for (name, part) in [("status", &id[..8]), ("members", &id[..8]), ("health", "ready")] {
        let shown = text(&[name]);
        assert!(shown.contains(part), "{shown}");
    }
}

fn locks(machine: &Machine, client: Version) {
    let text = |args: &[&str]| run(&mut machine.command(client, args));
    let lock = ["lock", "job", "--", "sh", "-c", "echo $RS2P_LOCK_TOKEN; exec cat"];
    let mut holder = Process::with_input(&mut machine.command(client, &lock));
    let token: u64 = holder.line().parse().unwrap();
    let mut rival =
        machine.command(machine.version, &["lock", "job", "--wait", "0s", "--", "true"]);
    assert_eq!(rival.output().unwrap().status.code(), Some(7));
    holder.child.stdin = None;
    assert_eq!(holder.end().0, Some(0));
    assert!(text(&lock).trim().parse::<u64>().unwrap() > token);
}

/// The commands that need the control socket.
fn local_commands(machine: &Machine, client: Version) {
    let text = |args: &[&str]| run(&mut machine.command(client, args));
    let attached =
        feed(&mut machine.command(client, &["attach"]), "set size json:[3]\nget size\nquit\n");
    assert!(attached.status.success() && attached.stdout.ends_with(b"\n[3]\n"), "{attached:?}");

    // It reads the whole status.
    let report = machine.command(client, &["doctor"]).output().unwrap();
    let report = String::from_utf8(report.stdout).unwrap();
    assert!(report.contains("runs, and is connected to nobody"), "{report}");

    text(&["export", "data.jsonl"]);
    // Each version reads the file.
    for importer in [client, machine.version] {
        text(&["del", "size"]);
        run(&mut machine.command(importer, &["import", "data.jsonl"]));
        assert_eq!(machine.ask(&["copy"])["copy"], json!({ "size": [3] }));
    }

    text(&["backup", "backup"]);
    let (home, backup) = (TempDir::new().unwrap(), machine.home().join("backup"));
    let mut command = rs2p(Version::Current.program(), &home, &[machine.kind(), "--store"]);
    command.arg(backup).arg("--key").arg(machine.home().join("key"));
    let mut restored = rs2p_testkit::Node::start(&mut command);
    assert_eq!(restored.id, machine.ready()["id"]);
    assert_eq!(restored.ask("get size")["value"], json!([3]));
}

#[test]
#[ignore = "needs the released program: cargo xtask ci release runs it"]
fn members_of_each_version_fetch_what_the_other_one_shares() {
    let machines = Machine::network(&["mesh"], &[Version::Released, Version::Current]);
    for (sharer, receiver) in [(&machines[0], &machines[1]), (&machines[1], &machines[0])] {
        let files = create_folder(sharer.home(), sharer.version);
        // Each command is of the version that its node does not have.
        let link = run(&mut sharer.command(receiver.version, &["share", "folder"]));
        run(&mut receiver.command(sharer.version, &["fetch", link.trim(), "copy"]));
        assert_copy(receiver.home(), &files);
    }
}

#[test]
#[ignore = "needs the released program: cargo xtask ci release runs it"]
fn each_version_fetches_a_temporary_share_of_the_other_one() {
    for (sharer, receiver) in Version::PAIRS {
        let [here, there] = [(); 2].map(|()| TempDir::new().unwrap());
        let files = create_folder(here.path(), sharer);
        let args = ["share", "--listen", "127.0.0.1:0", "folder"];
        let share = Process::start(&mut rs2p(sharer.program(), &here, &args));
        run(&mut rs2p(receiver.program(), &there, &["fetch", &share.line(), "copy"]));
        assert_copy(there.path(), &files);
        assert_eq!(share.stop("SIGTERM").0, Some(0));
    }
}

#[test]
#[ignore = "needs the released program: cargo xtask ci release runs it"]
fn a_link_works_again_after_its_sharer_is_upgraded() {
    let mut machines = Machine::network(&["mesh"], &[Version::Released, Version::Released]);
    let files = create_folder(machines[0].home(), Version::Released);
    let shared = machines[0].ask(&["share", "folder"]);
    machines[0].stop();
    machines[0].start(Version::Current, &[]);
    machines[0].await_ready(2);
    machines[0].ask(&["share", "folder"]);
    machines[1].ask(&["fetch", shared["link"].as_str().unwrap(), "copy"]);
    assert_copy(machines[1].home(), &files);
}

#[test]
#[ignore = "needs the released program: cargo xtask ci release runs it"]
fn each_version_names_a_changed_file_of_the_other_one() {
    for (sharer, receiver) in Version::PAIRS {
        let [here, there] = [(); 2].map(|()| TempDir::new().unwrap());
        create_folder(here.path(), sharer);
        fs::write(here.path().join("folder/inner/small"), "old").unwrap();
        fs::write(here.path().join("folder/first"), "in another part").unwrap();
        let args = ["share", "--listen", "127.0.0.1:0", "folder"];
        let share = Process::start(&mut rs2p(sharer.program(), &here, &args));
        let args = ["fetch", &share.line(), "copy"];
        fs::write(here.path().join("folder/inner/small"), "changed").unwrap();
        let (status, _, remarks) =
            Process::start(&mut rs2p(receiver.program(), &there, &args)).end();
        assert!(status == Some(1) && remarks.contains("missing: inner/small"), "{remarks}");
        assert_eq!(fs::read(there.path().join("copy/first")).unwrap(), b"in another part");
        // The neighbour either arrives, or is named.
        assert_ne!(there.path().join("copy/large").exists(), remarks.contains("missing: large"));
    }
}

type Files = [(&'static str, Vec<u8>); 3];

/// The content differs by version, so that a receiver has none of it.
fn create_folder(home: &Path, version: Version) -> Files {
    let large = (0..400_000_u32).flat_map(|it| (it * 2 + version as u32).to_le_bytes()).collect();
    let files = [("large", large), ("inner/small", vec![version as u8]), ("empty", Vec::new())];
    fs::create_dir_all(home.join("folder/inner")).unwrap();
    for (name, content) in &files {
        fs::write(home.join("folder").join(name), content).unwrap();
    }
    files
}

fn assert_copy(home: &Path, files: &Files) {
    for (name, content) in files {
        assert!(fs::read(home.join("copy").join(name)).unwrap() == *content, "{name}");
    }
}
