//! `rs2p`: peer-to-peer nodes on the command line.
//!
//! Each module uses only those after it. [`args`] parses the command line. [`mod@run`] runs a node, and
//! [`tools`] has the commands that need none. [`client`] commands a node of another process. [`http`]
//! and [`serve`] turn requests and lines into commands, which [`node`] executes. [`config`] has options
//! and their files, [`term`] the terminal, and [`model`] commands, replies and errors.

#![expect(clippy::print_stderr, reason = "a command talks to its user")]
#![cfg_attr(not(feature = "http"), expect(dead_code, reason = "only the HTTP interface uses it"))]

mod allocator;
mod args;
mod budget;
mod classify;
mod client;
mod config;
mod cost;
#[cfg_attr(not(feature = "http"), path = "http/absent.rs")]
mod http;
mod model;
mod node;
mod run;
mod serve;
mod start;
mod streams;
mod term;
mod tools;

use std::env;
use std::io::{self, Write as _};
use std::process::ExitCode;

use crate::args::{Cli, Command, pages, settings};
use crate::client::verbs;
use crate::model::error::Error;
use crate::model::output::printable;
use crate::term::stdout;
use crate::tools::{demo, doctor, inspect, network, salvage};

fn main() -> ExitCode {
    allocator::fit_to_limits();
    let result = match settings::parse(env::args_os(), |name| env::var_os(name)) {
        Ok(cli) => run(cli),
        // Wrong usage ends here, with exit status 2.
        Err(error) if error.use_stderr() => error.exit(),
        Err(help) => help.print().map_err(|error| stdout::lost(&error)),
    };
    match result {
        Ok(()) => ExitCode::SUCCESS,
        Err(failure) => {
            if let Some(text) = failure.text() {
                // The text can come from another machine.
                let lines: Vec<_> = text.lines().map(printable).collect();
                // If this fails as well, the status remains.
                let _ = writeln!(io::stderr(), "error: {}", lines.join("\n"));
            }
            ExitCode::from(failure.status())
        }
    }
}

fn run(Cli { node, of_demo, command }: Cli) -> Result<(), Error> {
    if let Some(directory) = of_demo {
        demo::follow_demo(directory);
    }
    // The command of `lock` would inherit the limit, and `select` fails above 1,024.
    if !matches!(command, Command::Node(verbs::Verb::Lock { .. })) {
        config::descriptors::raise_limit();
    }
    match command {
        Command::Mesh(options) => run::layers::mesh(&options),
        Command::Sync(options) => run::layers::sync(&options),
        Command::Chord(options) => run::layers::chord(&options),
        Command::Kad(options) => run::layers::kad(&options),
        Command::Seed(options) => run::layers::chord(&options.into()),
        Command::Demo(options) => demo::run(&options),
        Command::Node(verb) => verbs::run(verb, node),
        Command::Prompted(command) => verbs::run(verbs::Verb::Prompted(command), node),
        Command::Network(args) => network::run(&args.command),
        Command::Doctor(args) => doctor::run(&args),
        Command::Salvage { file } => salvage::run(&file),
        Command::Inspect(args) => inspect::run(&args.what),
        Command::Completions { shell } => pages::completions(shell),
        Command::Man { directory } => pages::manual(&directory),
    }
}
