//! The checks that only read the Rust sources and the manifests.

use super::{Outcome, Verdict};
use crate::step::Step;
use crate::tools;
use crate::workspace::Workspace;

pub(super) fn format(workspace: &Workspace) -> Verdict {
    Step::new("format", "cargo fmt --all --check").run(&workspace.root)?;
    for outside in ["tests/fuzz"].into_iter().chain(COMPARISONS) {
        let line = format!("cargo fmt --manifest-path {outside}/Cargo.toml --check");
        Step::new("format", &line).run(&workspace.root)?;
    }
    Ok(Outcome::Passed)
}

pub(super) fn clippy(workspace: &Workspace) -> Verdict {
    let line = format!("cargo clippy {EVERYTHING} --all-targets -- -D warnings");
    Step::new("clippy", &line).run(&workspace.root)?;
    Ok(Outcome::Passed)
}

pub(super) fn docs(workspace: &Workspace) -> Verdict {
    // With an example, cargo enables the features of dev-dependencies, and so reuses the
    // dependencies that the lints have checked.
    let line = format!("cargo doc {EVERYTHING} --no-deps --lib --example frames");
    Step::new("docs", &line).env("RUSTDOCFLAGS", "-D warnings").run(&workspace.root)?;
    Ok(Outcome::Passed)
}

pub(super) fn fuzz_targets(workspace: &Workspace) -> Verdict {
    // A check links nothing, so the name of a library spares the build of libFuzzer.
    Step::new("fuzz", "cargo check --manifest-path tests/fuzz/Cargo.toml --target-dir target")
        .env("CUSTOM_LIBFUZZER_PATH", "target/libunused.a")
        .run(&workspace.root)?;
    Ok(Outcome::Passed)
}

pub(super) fn comparisons(workspace: &Workspace) -> Verdict {
    for folder in COMPARISONS {
        let package = format!("--manifest-path {folder}/Cargo.toml --target-dir target/peers");
        Step::new(folder, &format!("cargo check --locked {package}")).run(&workspace.root)?;
    }
    Ok(Outcome::Passed)
}

pub(super) fn deny(workspace: &Workspace, checks: &str) -> Verdict {
    let Some(deny) = tools::find(&workspace.root, "cargo-deny") else {
        return Ok(Outcome::Skipped(
            "cargo-deny is missing; `.ci/tools --full` installs it".to_owned(),
        ));
    };
    let line = format!("{deny} --workspace --all-features check {checks}");
    Step::new("deny", &line).run(&workspace.root)?;
    Ok(Outcome::Passed)
}

/// The benchmarks beside other programs. Each is a workspace of its own.
const COMPARISONS: [&str; 3] = ["benches/etcd", "benches/peers", "benches/zenoh"];

/// Cargo locks its target directory for a whole build. In the usual one, the tests could not start meanwhile.
const EVERYTHING: &str =
    "--locked --keep-going --workspace --all-features --target-dir target/lints";
