//! `cargo xtask nat`: nodes behind routers.

use std::error::Error;
use std::{env, fs};

use crate::tools::cargo_outside;
use crate::workspace::Workspace;

/// Run the tests of the transport through routers and relays.
///
/// Apart from `cargo xtask test`, as its dependencies take longer to build than everything else. Linux with
/// iproute2, nftables and miniupnpd: machines and routers are network namespaces.
#[derive(clap::Args)]
#[command(after_help = "Example:\n  cargo xtask nat")]
pub(crate) struct Args {}

pub(crate) fn run(Args {}: &Args, workspace: &Workspace) -> Result<(), Box<dyn Error>> {
    test(workspace)
}

/// Builds the program as the README installs it, and runs the tests of `rs2p-nat`.
pub(crate) fn test(workspace: &Workspace) -> Result<(), Box<dyn Error>> {
    let root = &workspace.root;
    // With the same packages, both commands share their dependencies.
    let cargo = |verb: &str, targets: &str| {
        let command =
            format!("{verb} --locked --profile dev -p rs2p-cli -p rs2p-nat -F rs2p-cli/nat");
        targets
            .split(' ')
            .fold(cargo_outside(root, &format!("nat: {verb}"), &command), |step, word| {
                step.arg(word)
            })
    };
    cargo("build", "--bin rs2p --example relay").run(root)?;
    // Other steps build another program in the same place.
    fs::create_dir_all(root.join("target/nat/examples"))?;
    for program in ["rs2p", "examples/relay"] {
        fs::copy(
            root.join("target/outside/debug").join(program),
            root.join("target/nat").join(program),
        )?;
    }
    let tests = cargo("test", "--test nat --test isolated --example relay -- --include-ignored");
    // `.ci/tools` unpacks miniupnpd there.
    let path = format!("{}:{}", env::var("PATH")?, root.join("target/tools/bin").display());
    tests.env("RS2P_NAT_PROGRAMS", "target/nat").env("PATH", path).run(root)?;
    Ok(cargo("test", "--doc").run(root)?)
}
