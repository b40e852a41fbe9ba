//! The clients for Python and Node.js: their tools and checks.

use std::env;
use std::error::Error;
use std::path::{Path, PathBuf};
use std::sync::Mutex;

use crate::step::Step;
use crate::{dist, interop, release};

type Result<T> = std::result::Result<T, Box<dyn Error>>;

/// Lints, types and tests of both, and the cases that they share with the Rust client.
pub(crate) fn check(root: &Path) -> Result<()> {
    let step = |client| Step::new(client, &format!("clients/{client}/check"));
    run(root, ["node", "python"].map(step))
}

/// The tests that need proxies, Chromium, the last release, or much time.
pub(crate) fn check_remote(root: &Path) -> Result<()> {
    let step = Step::new("remote", "clients/check-remote");
    run(root, [step.env("RS2P_RELEASED", release::last_program(root)?)])
}

/// The tests use the program that `cargo xtask test` has built.
fn run(root: &Path, steps: impl IntoIterator<Item = Step>) -> Result<()> {
    interop::install_peers(root)?;
    install_tools(root)?;
    Step::new(
        "build",
        "cargo build --bin rs2p --example service --example suite_driver --example visits",
    )
    .run(root)?;
    let variables = [
        ("RS2P_BIN", env::current_exe()?.with_file_name("rs2p")),
        ("RS2P_INTEROP_PEERS", root.join("target/interop")),
        ("RS2P_VENV", root.join(TOOLS)),
    ];
    for step in steps {
        variables
            .iter()
            .fold(step, |step, (name, path)| step.env(name, path.to_string_lossy()))
            .run(root)?;
    }
    Ok(())
}

/// Builds all packages with an unoptimized program, and installs each of them outside the checkout.
pub(crate) fn check_packages(root: &Path) -> Result<()> {
    let files = dist::package(root, "dev")?;
    let paths = files.iter().map(|it| root.join(dist::OUT).join(it).to_string_lossy().into_owned());
    let step = paths.fold(Step::new("packages", "clients/check-packages"), Step::arg);
    Ok(step.env("RS2P_VENV", root.join(TOOLS).to_string_lossy()).run(root)?)
}

/// Returns the interpreter of the virtualenv that has them.
pub(crate) fn install_tools(root: &Path) -> Result<PathBuf> {
    // Two steps of `cargo xtask ci` need them, and can run at the same time.
    static INSTALLING: Mutex<()> = Mutex::new(());
    let _guard = INSTALLING.lock();
    let (system, own) =
        if cfg!(windows) { ("python", "Scripts/python.exe") } else { ("python3", "bin/python") };
    let python = root.join(TOOLS).join(own);
    if !python.exists() {
        Step::new("virtualenv", &format!("{system} -m venv {TOOLS}")).run(root)?;
    }
    let pins = "--disable-pip-version-check --requirement clients/python/requirements-dev.txt";
    Step::of("tools", &python, &format!("-m pip install --quiet {pins}")).run(root)?;
    Ok(python)
}

const TOOLS: &str = "target/tools/python";
