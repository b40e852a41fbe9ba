//! The commands of the README and the operations pages, extracted from the pages and run.
//!
//! Each page runs in a network namespace of its own, which has the page's addresses and no way out.
//! The program therefore sees the addresses and ports that a reader types, and applies its rules for
//! them. A process namespace ends whatever a page leaves running.
//!
//! The sections of most pages are independent. The two pages for newcomers are one sequence each.

mod page;
mod section;
mod server;
mod walkthrough;

use std::process::Command;

use rs2p_testkit::{Namespace, skip};

use section::Section;
use walkthrough::Walkthrough;

const SETUP: &str = "ip link set lo up multicast on
    for host in 7 8 11 12 13; do ip address add 10.0.0.$host/24 dev lo; done
    ip route add default dev lo src 10.0.0.7";

#[test]
fn readme() {
    run("README.md");
}

#[test]
fn first_steps() {
    walk_through("docs/tutorial/start.md", &[]);
}

#[test]
fn ring_on_three_machines() {
    walk_through("docs/operations/deploy.md", &["10.0.0.11", "10.0.0.12", "10.0.0.13"]);
}

#[test]
fn command_line() {
    run("docs/operations/cli.md");
}

#[test]
fn json_interface() {
    run("docs/operations/json.md");
}

#[test]
fn http() {
    run("docs/operations/http.md");
}

#[test]
fn monitoring() {
    run("docs/operations/monitoring.md");
}

#[test]
fn dashboard() {
    run("docs/operations/dashboard.md");
}

#[test]
fn service() {
    run("docs/operations/service.md");
}

#[test]
fn networks() {
    run("docs/operations/networks.md");
}

#[test]
fn placement() {
    run("docs/operations/placement.md");
}

#[test]
fn backup_and_restore() {
    run("docs/operations/backup.md");
}

#[test]
fn recovery() {
    run("docs/operations/recovery.md");
}

#[test]
fn upgrade() {
    run("docs/operations/upgrade.md");
}

#[test]
fn inspect() {
    run("docs/protocol/inspect.md");
}

#[test]
fn security() {
    run("docs/security.md");
}

#[test]
fn every_operations_page_has_a_test() {
    let pages = std::fs::read_dir(format!("{ROOT}/docs/operations")).unwrap();
    let mut names: Vec<_> = pages.map(|page| page.unwrap().file_name()).collect();
    names.sort();
    assert_eq!(
        names,
        [
            "backup.md",
            "cli.md",
            "dashboard.md",
            "deploy.md",
            "http.md",
            "json.md",
            "monitoring.md",
            "networks.md",
            "placement.md",
            "recovery.md",
            "service.md",
            "upgrade.md"
        ]
    );
}

#[expect(clippy::print_stdout, reason = "a failure shows the command that caused it")]
fn run(path: &str) {
    let text = std::fs::read_to_string(format!("{ROOT}/{path}")).unwrap();
    if text.contains("jq ") && Command::new("jq").arg("--version").output().is_err() {
        return skip(&format!("the commands of {path}: needs jq"));
    }
    let options = ["--map-root-user", "--pid", "--kill-child"];
    if !Namespace::is_inside_with(SETUP, |unshare| _ = unshare.args(options)) {
        return;
    }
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
}

#[expect(clippy::print_stdout, reason = "a failure shows the command that caused it")]
fn walk_through(path: &str, servers: &[&str]) {
    let text = std::fs::read_to_string(format!("{ROOT}/{path}")).unwrap();
    let used = ["curl", "jq", "openssl"].into_iter().filter(|tool| text.contains(tool));
    for tool in used.chain(["script"]) {
        if Command::new(tool).arg("--help").output().is_err() {
            return skip(&format!("the commands of {path}: needs {tool}"));
        }
    }
    // The servers are entered by the ids of their processes, which needs a `/proc` of this namespace.
    let options = ["--map-root-user", "--pid", "--mount-proc", "--kill-child"];
    if !Namespace::is_inside_with(walkthrough::SETUP, |unshare| _ = unshare.args(options)) {
        return;
    }
    let steps: Vec<_> = page::sections(&text).into_iter().flatten().collect();
    assert!(!steps.is_empty(), "found no command in {path}");
    let mut walkthrough = Walkthrough::new(servers);
    for step in steps {
        println!("{path}:{}: {}", step.line, step.command);
        walkthrough.run(&step);
    }
}

const ROOT: &str = concat!(env!("CARGO_MANIFEST_DIR"), "/../..");
