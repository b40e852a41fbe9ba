//! `cargo xtask web`: the module for browsers.

use std::error::Error;

use crate::step::{Step, run_all};
use crate::tools::{self, BROWSER};
use crate::workspace::Workspace;

/// Build the module for browsers into target/web.
///
/// Installs the target wasm32-unknown-unknown and wasm-bindgen, below target/tools, if they are missing.
#[derive(clap::Args)]
#[command(after_help = "Examples:\n  \
    cargo xtask web\n  \
    cargo xtask web --test    # also run a page in Chromium")]
pub(crate) struct Args {
    /// Run the tests in Node.js and Chromium, which have to be installed.
    #[arg(long)]
    test: bool,
}

pub(crate) fn run(args: &Args, workspace: &Workspace) -> Result<(), Box<dyn Error>> {
    let root = &workspace.root;
    // The tool must have the version of the library.
    let version =
        &workspace.locked_version("wasm-bindgen").ok_or("no wasm-bindgen in Cargo.lock")?;
    let bindgen = format!("{TOOLS}/bin/wasm-bindgen");
    let is_installed = || {
        let output = std::process::Command::new(root.join(&bindgen)).arg("--version").output();
        output.is_ok_and(|output| String::from_utf8_lossy(&output.stdout).contains(version))
    };
    let mut steps = Vec::new();
    if !tools::has_target(root, BROWSER) {
        steps.push(Step::new("web: target", &format!("rustup target add {BROWSER}")));
    }
    if !is_installed() {
        let line = format!(
            "cargo install wasm-bindgen-cli --debug --bin wasm-bindgen --version {version} --root {TOOLS}"
        );
        steps.push(Step::new("web: wasm-bindgen", &line));
    }
    let build = format!("cargo build --release --target {BROWSER} -p rs2p-web --target-dir target");
    steps.push(Step::new("web: build", &build));
    let module = format!("target/{BROWSER}/release/rs2p_web.wasm");
    let line = format!("{bindgen} --target web --out-dir target/web {module}");
    steps.push(Step::new("web: module", &line));
    if args.test {
        steps.push(Step::new("web: values", "node crates/web/tests/values.mjs"));
        let line = "cargo test --test browser -- --ignored";
        steps.push(Step::new("web: test", line));
    }
    run_all(&steps, root)?;
    println!("\nBuilt target/web/rs2p_web.js and rs2p_web_bg.wasm.");
    Ok(())
}

const TOOLS: &str = "target/tools";
