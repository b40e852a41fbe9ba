//! `cargo xtask simnet`: scenarios in the simulator.

use std::error::Error;
use std::ffi::OsString;
use std::process::{Command, ExitCode};

use crate::workspace::Workspace;

/// Run scenarios in the simulator: without arguments, a showcase of every protocol.
///
/// `cargo xtask simnet --help` shows all options. With `--release`, the simulator takes longer to
/// build, and runs faster: for searches of seeds.
#[derive(clap::Args)]
#[command(
    disable_help_flag = true,
    after_help = "Examples:\n  \
        cargo xtask simnet\n  \
        cargo xtask simnet --full                 # all scenarios\n  \
        cargo xtask simnet --help                 # everything it can do\n  \
        cargo xtask simnet mesh/churn --runs 100 --release"
)]
pub(crate) struct Args {
    /// Arguments of the program `simnet`.
    #[arg(trailing_var_arg = true, allow_hyphen_values = true, value_name = "ARGUMENTS")]
    arguments: Vec<OsString>,
}

/// The program's exit status is this one's.
pub(crate) fn run(args: &Args, workspace: &Workspace) -> Result<ExitCode, Box<dyn Error>> {
    // Where the caller is, so that paths mean what they say, and without the lines around a step:
    // with --json, standard output is for outcomes only. Cargo shows its progress on standard error.
    let status = Command::new("cargo")
        .args(["run", "-p", "rs2p-scenarios", "--bin", "simnet"])
        .args(build_options(&args.arguments))
        .arg("--manifest-path")
        .arg(workspace.root.join("Cargo.toml"))
        .arg("--")
        .args(args.arguments.iter().filter(|word| *word != RELEASE))
        .env("SIMNET_COMMAND", "cargo xtask simnet")
        .envs((!has(&args.arguments, "--real")).then_some((WITHOUT_PROCESSES, "1")))
        .status()?;
    let code = status.code().and_then(|code| u8::try_from(code).ok());
    // Without a status of its own it was ended by a signal.
    Ok(code.map_or(ExitCode::FAILURE, ExitCode::from))
}

/// The options of cargo that build what these arguments need.
fn build_options(arguments: &[OsString]) -> Vec<&'static str> {
    if has(arguments, RELEASE) {
        // The ring asserts its local invariants.
        vec!["--profile=dist", "--config=profile.dist.package.rs2p-chord.debug-assertions=true"]
    } else {
        vec!["--profile=optimized"]
    }
}

fn has(arguments: &[OsString], option: &str) -> bool {
    arguments.iter().any(|word| word.to_string_lossy().split('=').next() == Some(option))
}

/// With this variable, `rs2p-scenarios` is built without its code for real processes.
const WITHOUT_PROCESSES: &str = "SIMNET_WITHOUT_PROCESSES";

const RELEASE: &str = "--release";

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_the_arguments_that_need_them_select_a_release_build_and_real_processes() {
        let words = |line: &str| Vec::from_iter(line.split(' ').map(OsString::from));
        assert_eq!(build_options(&words("--showcase")), ["--profile=optimized"]);
        assert_eq!(build_options(&words("--runs 100 --release"))[0], "--profile=dist");
        let lines = ["--release", "mesh/flood --real 5", "mesh/flood --real=5"];
        assert_eq!(lines.map(|line| has(&words(line), "--real")), [false, true, true]);
    }
}
