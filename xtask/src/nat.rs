//! `cargo xtask nat`: nodes behind routers.

use std::error::Error;

use crate::step::{Step, run_all};
use crate::workspace::Workspace;

/// Run the tests of the transport through routers and relays.
///
/// Apart from `cargo xtask test`, as its dependencies take longer to build than everything else. Linux with
/// iproute2, nftables and miniupnpd, as root: machines and routers are network namespaces.
#[derive(clap::Args)]
#[command(after_help = "Example:\n  sudo -E cargo xtask nat")]
pub(crate) struct Args {}

pub(crate) fn run(Args {}: &Args, workspace: &Workspace) -> Result<(), Box<dyn Error>> {
    let step = |name: &str, line: &str| Step::new(format!("nat: {name}"), line);
    let steps = [
        step("program", "cargo build -p rs2p-cli --features nat --target-dir target"),
        step("relay", "cargo build -p rs2p-nat --example relay --target-dir target"),
        step("tests", "cargo test --profile dev -p rs2p-nat -- --include-ignored")
            .env("RS2P_NAT_PROGRAMS", "target/debug"),
    ];
    run_all(&steps, &workspace.root)?;
    Ok(())
}
