//! The commands of the README and the operations pages, extracted from the pages and run.
//!
//! Each page runs in a network namespace of its own, which has the page's addresses and no way out.
//! The program therefore sees the addresses and ports that a reader types, and applies its rules for
//! them. A process namespace ends whatever a page leaves running.
//!
//! The sections of most pages are independent. The first steps are one sequence, and so are the
//! set-up and the change of a ring, which end at the line `END` of their pages.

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
fn kinds_of_node() {
    run("docs/choose.md");
}

#[test]
fn first_steps() {
    walk_through(&["docs/tutorial/start.md"], &[]);
}

#[test]
fn ring_on_three_machines() {
    let pages = ["docs/operations/service.md", "docs/operations/upgrade.md"];
    walk_through(&pages, &["10.0.0.11", "10.0.0.12", "10.0.0.13"]);
}

#[test]
fn command_line() {
    run("docs/operations/cli.md");
}

#[test]
fn json_interface() {
    run("docs/protocol/control.md");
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
fn rules_of_the_program() {
    run("docs/reference/program.md");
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
fn backup_and_restore() {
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
            "cli.md",
            "http.md",
            "monitoring.md",
            "networks.md",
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
    let end = end_of_sequence(&text).unwrap_or(0);
    for steps in page::sections(&text) {
        let mut section = Section::new();
        for step in steps.iter().filter(|step| step.line > end) {
            println!("{path}:{}: {}", step.line, step.command);
            all += 1;
            run += usize::from(section.run(step));
        }
    }
    assert!(run > 0, "found no command in {path}");
    println!("{path}: {run} of {all} commands were run");
}

#[expect(clippy::print_stdout, reason = "a failure shows the command that caused it")]
fn walk_through(paths: &[&str], servers: &[&str]) {
    let read = |path: &str| std::fs::read_to_string(format!("{ROOT}/{path}")).unwrap();
    let all: String = paths.iter().copied().map(read).collect();
    let used = ["curl", "jq", "openssl"].into_iter().filter(|tool| all.contains(tool));
    for tool in used.chain(["script"]) {
        if Command::new(tool).arg("--help").output().is_err() {
            return skip(&format!("the commands of {}: needs {tool}", paths[0]));
        }
    }
    // The servers are entered by the ids of their processes, which needs a `/proc` of this namespace.
    let options = ["--map-root-user", "--pid", "--mount-proc", "--kill-child"];
    if !Namespace::is_inside_with(walkthrough::SETUP, |unshare| _ = unshare.args(options)) {
        return;
    }
    let mut walkthrough = Walkthrough::new(servers);
    for &path in paths {
        let text = read(path);
        let end = end_of_sequence(&text).unwrap_or(usize::MAX);
        let mut steps: Vec<_> = page::sections(&text).into_iter().flatten().collect();
        steps.retain(|step| step.line <= end);
        assert!(!steps.is_empty(), "found no command in {path}");
        for step in steps {
            println!("{path}:{}: {}", step.line, step.command);
            walkthrough.run(&step);
        }
    }
}

/// The number of the last line above `END`, if the page has that line.
fn end_of_sequence(text: &str) -> Option<usize> {
    text.lines().position(|line| line == END)
}

const END: &str = "<!-- The tests run the commands above as one sequence. -->";

const ROOT: &str = concat!(env!("CARGO_MANIFEST_DIR"), "/../..");
