//! The code compiles without warnings for platforms on which no test runs here.

use super::{Outcome, Verdict};
use crate::step::Step;
use crate::tools;
use crate::workspace::Workspace;

pub(super) fn browser(workspace: &Workspace) -> Verdict {
    check(workspace, tools::BROWSER, "-p rs2p-web")
}

pub(super) fn windows(workspace: &Workspace) -> Verdict {
    check(workspace, "x86_64-pc-windows-msvc", TESTS)
}

pub(super) fn macos(workspace: &Workspace) -> Verdict {
    check(workspace, "aarch64-apple-darwin", TESTS)
}

fn check(workspace: &Workspace, target: &str, packages: &str) -> Verdict {
    if !tools::has_target(&workspace.root, target) {
        return Ok(Outcome::Skipped(format!("the target is missing: rustup target add {target}")));
    }
    let line = format!("cargo check --locked --keep-going --target {target} {packages}");
    let mut step = Step::new(target, &line).env("RUSTFLAGS", "-D warnings");
    // The build scripts of ring, liblzma and mimalloc need a C compiler for the target. A check links nothing,
    // and cargo skips a build script if the configuration describes its library.
    let ring = workspace.locked_version("ring").ok_or("no ring in Cargo.lock")?;
    for library in [&format!("ring_core_{}_", ring.replace('.', "_")), "lzma", "mimalloc"] {
        step = step.arg("--config").arg(format!("target.{target}.{library}.rustc-link-lib = []"));
    }
    // That of blake3 describes no library. It compiles no C if it sees the variable of its feature `pure`.
    step.env("CARGO_FEATURE_PURE", "1").run(&workspace.root)?;
    Ok(Outcome::Passed)
}

/// What `cargo xtask test` builds.
const TESTS: &str = "--tests --examples";
