//! The options for real processes. A build without the feature `real` also lists them in its help.

use std::path::PathBuf;

use clap::Args;
use rs2p_simnet::{Invocation, ProgramError, Runner};

/// The options of `--real`.
#[derive(Args, Debug)]
pub struct RealRunner {
    /// Also run the scenario with N real processes of `rs2p`, in real time, and compare.
    #[arg(
        long,
        value_name = "N",
        conflicts_with_all = ["nodes", "runs", "jobs", "bug", "shrink", "compare", "shard",
            "shards", "list", "check"],
    )]
    real: Option<u32>,

    /// With --real: divide all times of the scenario by F, except the timeouts of the nodes.
    #[arg(long, value_name = "F", default_value = "1", value_parser = hurry, requires = "real")]
    pub(crate) hurry: f64,

    /// With --real: run each process in its own network namespace, with the latency and the network
    /// faults of the scenario. Needs root, `ip` and `tc` (apt-get install iproute2).
    #[arg(long, requires = "real")]
    pub(crate) netns: bool,

    /// With --real: the program to run, instead of the one that cargo builds.
    #[arg(long, value_name = "PATH", requires = "real")]
    pub(crate) rs2p: Option<PathBuf>,
}

impl Runner for RealRunner {
    #[cfg(feature = "real")]
    fn run(&self, invocation: &Invocation<'_>) -> Option<Result<bool, ProgramError>> {
        Some(self.compare(invocation, self.real?))
    }

    #[cfg(not(feature = "real"))]
    fn run(&self, _: &Invocation<'_>) -> Option<Result<bool, ProgramError>> {
        let remedy = "--real needs a build with the feature `real` of rs2p-scenarios";
        self.real.map(|_| Err(ProgramError::Usage(remedy.to_owned())))
    }
}

fn hurry(text: &str) -> Result<f64, String> {
    let factor = text.parse().ok().filter(|factor: &f64| (1.0..=1_000.0).contains(factor));
    factor.ok_or_else(|| "a number from 1 to 1000".to_owned())
}
