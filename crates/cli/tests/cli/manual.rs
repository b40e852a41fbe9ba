//! The commands of the README and the operations pages, extracted from the pages and run.
//!
//! Each page runs in a network namespace of its own, which has the page's addresses and no way out.
//! The program therefore sees the addresses and ports that a reader types, and applies its rules for
//! them. A process namespace ends whatever a page leaves running.

mod page;
mod section;

use std::io::Write as _;
use std::process::Command;

use section::Section;

/// Set for the copy of a test that runs inside the namespaces.
const INSIDE: &str = "MANUAL_TEST_IN_NAMESPACE";

const SETUP: &str = "ip link set lo up multicast on
    for host in 7 8 11 12 13; do ip address add 10.0.0.$host/24 dev lo; done
    ip route add default dev lo src 10.0.0.7
    exec \"$@\"";

#[test]
fn readme() {
    run("readme", "README.md");
}

#[test]
fn command_line() {
    run("command_line", "docs/operations/cli.md");
}

#[test]
fn json_interface() {
    run("json_interface", "docs/operations/json.md");
}

#[test]
fn http() {
    run("http", "docs/operations/http.md");
}

#[test]
fn monitoring() {
    run("monitoring", "docs/operations/monitoring.md");
}

#[test]
fn dashboard() {
    run("dashboard", "docs/operations/dashboard.md");
}

#[test]
fn service() {
    run("service", "docs/operations/service.md");
}

#[test]
fn security() {
    run("security", "docs/security.md");
}

#[test]
fn every_operations_page_has_a_test() {
    let pages = std::fs::read_dir(format!("{ROOT}/docs/operations")).unwrap();
    let mut names: Vec<_> = pages.map(|page| page.unwrap().file_name()).collect();
    names.sort();
    assert_eq!(
        names,
        ["cli.md", "dashboard.md", "http.md", "json.md", "monitoring.md", "service.md"]
    );
}

#[expect(clippy::print_stdout, reason = "a failure shows the command that caused it")]
fn run(test: &str, path: &str) {
    if std::env::var_os(INSIDE).is_some() {
        let text = std::fs::read_to_string(format!("{ROOT}/{path}")).unwrap();
        let (mut all, mut run) = (0, 0);
        for steps in page::sections(&text) {
            let mut section = Section::new();
            for step in steps {
                println!("{path}:{}: {}", step.line, step.command);
                all += 1;
                run += usize::from(section.run(&step));
            }
        }
        assert!(run > 0, "found no command in {path}");
        println!("{path}: {run} of {all} commands were run");
        return;
    }
    if !isolated().arg("true").output().is_ok_and(|probe| probe.status.success()) {
        let reason = "needs `ip`, and `unshare` with the right to create user namespaces";
        assert!(!std::env::var("CI").is_ok_and(|ci| ci == "true"), "this test {reason}");
        // The test harness would capture `eprintln!`.
        let note = format!("skipped the commands of the manual: the test {reason}\n");
        std::io::stderr().write_all(note.as_bytes()).unwrap();
        return;
    }
    let inner = isolated()
        .arg(std::env::current_exe().unwrap())
        .args(["--exact", &format!("manual::{test}"), "--nocapture"])
        .env(INSIDE, "1")
        .output()
        .unwrap();
    let log = String::from_utf8_lossy(&inner.stdout);
    println!("{log}{}", String::from_utf8_lossy(&inner.stderr));
    assert!(inner.status.success() && log.contains("commands were run"), "{path} does not work");
}

/// Runs the arguments that the caller appends in new namespaces.
fn isolated() -> Command {
    let mut command = Command::new("unshare");
    command.args(["--map-root-user", "--net", "--pid", "--kill-child", "sh", "-ec", SETUP, "sh"]);
    command
}

const ROOT: &str = concat!(env!("CARGO_MANIFEST_DIR"), "/../..");
