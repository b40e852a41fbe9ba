//! The clients for Python and Node.js: the wheel, and their checks.

use std::error::Error;
use std::path::{Path, PathBuf};
use std::sync::Mutex;
use std::{env, fs};

use crate::interop;
use crate::step::Step;
use crate::test::cargo_test;

type Result<T> = std::result::Result<T, Box<dyn Error>>;

/// Builds a wheel that contains the program, with these options of maturin, and returns its path.
pub(crate) fn wheel(root: &Path, options: &str, target: &str) -> Result<PathBuf> {
    install_tools(root)?;
    let out = root.join("target/wheel");
    if out.exists() {
        fs::remove_dir_all(&out)?;
    }
    let line = format!(
        "../../{TOOLS}/bin/maturin build --locked {options} --out ../../target/wheel --target-dir"
    );
    Step::new("wheel", &line)
        .arg(root.join(target).to_string_lossy())
        .run(&root.join("clients/python"))?;
    Ok(fs::read_dir(out)?.next().ok_or("maturin has written no wheel")??.path())
}

/// Lints, types and tests of both. The tests use the program that `cargo xtask test` has built.
pub(crate) fn check(root: &Path) -> Result<()> {
    interop::install_peers(root)?;
    install_tools(root)?;
    cargo_test("build", "--test deploy --no-run").run(root)?;
    let variables = [
        ("RS2P_BIN", env::current_exe()?.with_file_name("rs2p")),
        ("RS2P_INTEROP_PEERS", root.join("target/interop")),
        ("RS2P_VENV", root.join(TOOLS)),
    ];
    for client in ["node", "python"] {
        let step = Step::new(client, &format!("clients/{client}/check"));
        variables
            .iter()
            .fold(step, |step, (name, path)| step.env(name, path.to_string_lossy()))
            .run(root)?;
    }
    Ok(())
}

/// Runs the Python examples against an installed wheel.
pub(crate) fn check_wheel(root: &Path) -> Result<()> {
    let wheel = wheel(root, "--profile dev", "target/outside")?;
    let step = Step::new("wheel", "clients/python/check-wheel").arg(wheel.to_string_lossy());
    Ok(step.env("RS2P_VENV", root.join(TOOLS).to_string_lossy()).run(root)?)
}

fn install_tools(root: &Path) -> Result<()> {
    // Two steps of `cargo xtask ci` need them, and can run at the same time.
    static INSTALLING: Mutex<()> = Mutex::new(());
    let _guard = INSTALLING.lock();
    if !root.join(TOOLS).join("bin/pip").exists() {
        Step::new("virtualenv", &format!("python3 -m venv {TOOLS}")).run(root)?;
    }
    let pins = "--disable-pip-version-check --requirement clients/python/requirements-dev.txt";
    Step::new("tools", &format!("{TOOLS}/bin/pip install --quiet {pins}")).run(root)?;
    Ok(())
}

const TOOLS: &str = "target/tools/python";
