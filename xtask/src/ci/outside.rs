//! The tests that need other programs: those of `deploy/`, and the dashboard in a browser.
//!
//! They use the program that `cargo xtask test` has built.

use std::env;

use super::{Outcome, Verdict};
use crate::step::Step;
use crate::test::cargo_test;
use crate::tools;
use crate::workspace::Workspace;

const DASHBOARD: &str = "crates/cli/tests/dashboard";

pub(super) fn deploy(workspace: &Workspace) -> Verdict {
    let root = &workspace.root;
    if !cfg!(target_os = "linux") {
        return Ok(Outcome::Skipped("these tests need Linux".to_owned()));
    }
    let programs =
        ["docker-compose", "etcd", "etcdctl", "nginx", "prometheus", "promtool", "systemd-analyze"];
    let mut programs =
        programs.into_iter().chain(["target/tools/kubernetes/bin/kubernetes-validate"]);
    if let Some(missing) = programs.find(|it| tools::find(root, it).is_none()) {
        return Ok(missing_tool(missing));
    }
    // The tests mostly wait, each in namespaces of its own.
    cargo_test("deploy", "--test deploy -- --ignored --test-threads=4").run(root)?;
    Ok(Outcome::Passed)
}

pub(super) fn dashboard(workspace: &Workspace) -> Verdict {
    let root = &workspace.root;
    let chromium = env::var("CHROMIUM").unwrap_or_else(|_| "chromium".to_owned());
    let runs =
        |program: &&str| Step::new("probe", "").arg(*program).arg("--version").succeeds(root);
    if let Some(missing) = [&chromium, "npm"].into_iter().find(|it| !runs(it)) {
        return Ok(missing_tool(missing));
    }
    // Cargo builds the program for any integration test of its package, and puts it beside this one.
    cargo_test("build", "--test deploy --no-run").run(root)?;
    let program = env::current_exe()?.with_file_name(format!("rs2p{}", env::consts::EXE_SUFFIX));
    let npm = |name, arguments| Step::new(name, &format!("npm --prefix {DASHBOARD} {arguments}"));
    npm("install", "ci --ignore-scripts --no-audit --no-fund").run(root)?;
    npm("lints and types", "run check").run(root)?;
    npm("browser", "test").env("RS2P_BIN", program.to_string_lossy()).run(root)?;
    Ok(Outcome::Passed)
}

/// It builds a program of its own, with the feature `nat`.
pub(super) fn homes(workspace: &Workspace) -> Verdict {
    if tools::find(&workspace.root, "nft").is_none() {
        return Ok(missing_tool("nft"));
    }
    crate::nat::test(workspace, "--test nat -- --ignored through_a_relay")?;
    Ok(Outcome::Passed)
}

fn missing_tool(name: &str) -> Outcome {
    Outcome::Skipped(format!("{name} is missing; `.ci/tools` installs it on Debian"))
}
