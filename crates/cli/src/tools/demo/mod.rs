//! `rs2p demo`: a network of real processes on this machine, to look at and to break.
//!
//! [`cluster`] starts and kills the nodes, each a [`process`]; [`prompt`] talks to the user.

mod cluster;
mod process;
mod prompt;
mod replies;

use std::ffi::OsString;

use clap::ValueEnum;
use rs2p_control::error::Error;

pub(crate) use process::follow_demo;

/// The options of `rs2p demo`.
#[derive(clap::Args, Debug)]
pub(crate) struct Options {
    /// Number of nodes, up to 64
    #[arg(value_name = "N", default_value = "8", value_parser = clap::value_parser!(u8).range(1..=64))]
    count: u8,

    /// Kind of the nodes
    #[arg(long, default_value = "chord")]
    kind: Kind,

    /// Store no sample keys
    #[arg(long)]
    empty: bool,

    /// Print one JSON object per line on standard output
    #[arg(long)]
    json: bool,

    /// Options for every node, such as --replicas 5
    #[arg(last = true, value_name = "NODE_OPTIONS")]
    node_options: Vec<OsString>,
}

/// The kinds of node that can have a network key.
#[derive(Clone, Copy, Debug, PartialEq, Eq, ValueEnum)]
enum Kind {
    Chord,
    Sync,
    Mesh,
}

impl Kind {
    fn command(self) -> &'static str {
        match self {
            Self::Chord => "chord",
            Self::Sync => "sync",
            Self::Mesh => "mesh",
        }
    }
}

pub(crate) fn run(options: &Options) -> Result<(), Error> {
    let runtime = tokio::runtime::Builder::new_current_thread()
        .enable_all()
        .build()
        .map_err(Error::failed)?;
    let result = runtime.block_on(prompt::run(options));
    runtime.shutdown_background();
    result
}
