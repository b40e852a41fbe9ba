//! The procedures of `docs/operations/recovery.md`, beside a live ring under writes.

use std::collections::BTreeSet;
use std::fs;
use std::sync::Mutex;
use std::sync::mpsc::{self, RecvTimeoutError};
use std::time::Duration;

use rs2p_testkit::until;
use serde_json::{Value, json};

use super::machine::Machine;

/// The records of an export, as its lines.
type Lines = BTreeSet<String>;

#[test]
#[ignore = "heavy: cargo xtask ci heavy runs it"]
fn backup_rehearsal_and_restore_leave_a_live_ring_alone_and_fill_new_ones() {
    let operator = Machine::new(&[]);
    fs::write(operator.path(TOKEN), "a-token-that-all-rings-of-this-test-share").unwrap();
    let live = ring(&operator, "live.key", "consistency", 4);
    let original = samples();
    fs::write(operator.path("samples"), Vec::from_iter(original.clone()).join("\n")).unwrap();
    import(&operator, &live[0], &["samples"]);
    live[0].run(&["set", "deleted", "value"]);
    live[0].run(&["del", "deleted"]);
    live[0].run(&["lock_acquire", "held", "10m"]);

    let (acknowledged, application) = (Mutex::new(original), Machine::new(&[]));
    application.fetch(&operator, TOKEN);
    let so_far = || acknowledged.lock().unwrap().clone();
    let await_writes = || {
        let before = so_far().len();
        until("more writes", || so_far().len() > before + 2);
    };
    std::thread::scope(|scope| {
        // Dropping the sender ends the writer, also in a panic.
        let (_running, stopped) = mpsc::channel::<()>();
        let (acknowledged, url) = (&acknowledged, url(&live[1]));
        scope.spawn(move || {
            for number in 0.. {
                let key = format!("written/{number}");
                by_url(&application, &url, &["set", &key, "live"]);
                let line = json!({ "key": key, "value": "live" }).to_string();
                acknowledged.lock().unwrap().insert(line);
                if stopped.recv_timeout(Duration::from_millis(20)) != Err(RecvTimeoutError::Timeout)
                {
                    return;
                }
            }
        });
        await_writes();
        let before = so_far();
        let backups = back_up(&operator, &live);
        await_writes();
        let exported = records(&fs::read_to_string(operator.path("ring.jsonl")).unwrap());
        assert!(before.is_subset(&exported) && exported.is_subset(&so_far()));

        let rehearsal = ring(&operator, "rehearsal.key", "availability", 1);
        import(&operator, &rehearsal[0], &["ring.jsonl"]);
        assert!(records(&rehearsal[0].run(&["export"])) == exported);
        rehearsal[0].run(&["del", "text"]);
        rehearsal[0].run(&["set", "integer", "rehearsal"]);

        // Each of four members lacks a range.
        let from_stores = ring(&operator, "rehearsal.key", "consistency", 1);
        let reply = import(&operator, &from_stores[0], &[&backups[0], "--force"]);
        assert_eq!(reply["coverage"], "partial");
        let all = Vec::from_iter(backups.iter().map(String::as_str));
        assert_eq!(import(&operator, &from_stores[0], &all)["coverage"], "majority");
        let merged = records(&from_stores[0].run(&["export"]));
        assert!(before.is_subset(&merged) && merged.is_subset(&so_far()));

        // It has the key of the live ring, and exists before that grants its last lock.
        let restored = ring(&operator, "live.key", "consistency", 3);
        let last_token = token(&live[3]);
        import(&operator, &restored[0], &["ring.jsonl"]);
        assert!(records(&restored[2].run(&["export"])) == exported);
        assert!(token(&restored[1]) > last_token && token(&rehearsal[0]) > last_token);
        restored[1].run(&["lock", "held", "--wait", "10s", "--", "true"]);
        restored[1].run(&["del", "float"]);
        await_writes();
    });
    assert!(records(&live[0].run(&["export"])) == so_far());
}

/// Takes an export through one member, and the backup of each. Returns the names of the latter.
fn back_up(operator: &Machine, members: &[Machine]) -> Vec<String> {
    by_url(operator, &url(&members[2]), &["export", "ring.jsonl"]);
    let back_up = |member: &Machine| {
        member.run(&["backup", "member.backup"]);
        member.path("member.backup").display().to_string()
    };
    members.iter().map(back_up).collect()
}

/// Creates a ring, and the operator's key file if that is new.
fn ring(operator: &Machine, key: &str, partition: &str, size: usize) -> Vec<Machine> {
    if !operator.path(key).exists() {
        operator.run(&["network", "new", key]);
    }
    let options = ["chord", "--partition", partition, "--key", key, "--http-token", TOKEN];
    let mut members = Vec::from_iter((0..size).map(|_| Machine::new(&options)));
    let list = Vec::from_iter(members.iter().map(|member| member.address.clone())).join(",");
    for member in &mut members {
        member.add(&["--http", &http_address(member)]);
        if size > 1 {
            member.add(&["--await-init", "--connect", &list]);
        }
        member.fetch(operator, key);
        member.fetch(operator, TOKEN);
        member.start();
    }
    if size > 1 {
        by_url(operator, &url(&members[0]), &["init", "--wait", "1m"]);
    }
    let safe = if size > 1 { &["--safe"][..] } else { &[] };
    for member in &members {
        member.run(&[&["health", "--wait", "1m"], safe].concat());
    }
    members
}

fn import(operator: &Machine, member: &Machine, files: &[&str]) -> Value {
    let reply = by_url(operator, &url(member), &[&["import", "--json"], files].concat());
    serde_json::from_str(&reply).unwrap()
}

fn by_url(client: &Machine, url: &str, command: &[&str]) -> String {
    client.run(&[command, &["-n", url, "--token-file", TOKEN]].concat())
}

fn token(member: &Machine) -> u64 {
    let print = ["lock", "job", "--", "sh", "-c", "echo $RS2P_LOCK_TOKEN"];
    member.run(&print).trim().parse().unwrap()
}

fn http_address(member: &Machine) -> String {
    member.address.replace(":4445", ":4480")
}

fn url(member: &Machine) -> String {
    format!("http://{}", http_address(member))
}

fn records(export: &str) -> Lines {
    export.lines().filter(|line| line.starts_with(r#"{"key""#)).map(String::from).collect()
}

/// Each type, and more keys than a page has.
fn samples() -> Lines {
    let typed = [
        json!({ "key": "text", "value": "5" }),
        json!({ "key": "integer", "value": 5 }),
        json!({ "key": "float", "value": 5.0 }),
        json!({ "key": { "bin": "00ff" }, "value": { "bin": "35" } }),
        json!({ "key": "map", "value": { "$map": [[1, { "$f32": 0.5 }]] } }),
        json!({ "key": "expiring", "value": [null, true], "expires": 9_000_000_000_u64 }),
        json!({ "key": "large", "value": "large".repeat(60_000) }),
    ];
    let many = (0..520).map(|number| json!({ "key": format!("key/{number}"), "value": number }));
    typed.into_iter().chain(many).map(|record| record.to_string()).collect()
}

const TOKEN: &str = "http.token";
