//! Finds tools on the path, or where `.ci/tools` installs them.

use std::path::Path;

use crate::step::Step;

/// The target of browsers.
pub(crate) const BROWSER: &str = "wasm32-unknown-unknown";

/// The command that runs `program` in `root`.
pub(crate) fn find(root: &Path, program: &str) -> Option<String> {
    // nginx, etcdctl, Apache and HAProxy have no --version.
    let runs = |it: &str, flag| Step::new("probe", it).arg(flag).succeeds(root);
    candidates(program).find(|it| ["--version", "-h", "-v"].into_iter().any(|flag| runs(it, flag)))
}

/// Whether the standard library of `target` is installed.
pub(crate) fn has_target(root: &Path, target: &str) -> bool {
    let probe = Step::new("probe", &format!("rustc --print target-libdir --target {target}"));
    probe.output(root, "").is_ok_and(|directory| Path::new(directory.trim()).is_dir())
}

/// Cargo for code outside of the workspace. All such builds share their dependencies, and none replaces the programs
/// that tests run.
pub(crate) fn cargo_outside(root: &Path, name: &str, command: &str) -> Step {
    Step::new(name, &format!("cargo {command} --target-dir"))
        .arg(root.join("target/outside").to_string_lossy())
        .env("CARGO_PROFILE_DEV_DEBUG", "false")
        .env("CARGO_INCREMENTAL", "0")
}

fn candidates(program: &str) -> impl Iterator<Item = String> {
    ["", "target/tools/bin/", "target/tools/conda/bin/"]
        .into_iter()
        .map(move |directory| format!("{directory}{program}"))
}
