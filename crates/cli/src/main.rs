//! `rs2p`: peer-to-peer nodes on the command line.
//!
//! [`args`] declares the commands, [`settings`] the options of nodes and where those come from. A
//! [`session`] is a running node that takes commands; what they do is up to its layer: [`mesh`],
//! [`sync`], [`chord`] or [`kad`]. [`files`] shares files privately. [`home`] is where a node keeps its identity and data, [`control`]
//! how other processes command it. [`http`] serves the same commands over HTTP, and [`monitor`] has
//! health, members and metrics. [`demo`] runs several nodes, and [`inspect`] none.

#![expect(clippy::print_stderr, reason = "a command talks to its user")]
#![cfg_attr(not(feature = "http"), expect(dead_code, reason = "only the HTTP interface uses it"))]

mod args;
mod chord;
mod classify;
mod control;
mod demo;
mod dictionary;
mod doctor;
mod entries;
mod failure;
mod files;
mod home;
#[cfg_attr(not(feature = "http"), path = "http/absent.rs")]
mod http;
mod inspect;
mod json;
mod kad;
mod key;
mod limits;
mod mesh;
mod monitor;
mod network;
mod pages;
mod session;
mod settings;
mod stdout;
mod sync;
mod text;
mod transfer;
mod words;

use std::env;
use std::io::{self, Write as _};
use std::process::ExitCode;

use crate::args::{Cli, Command};
use crate::failure::Failure;
use crate::session::CommandSpec;

fn main() -> ExitCode {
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
                let lines: Vec<_> = text.lines().map(session::printable).collect();
                // If this fails as well, the status remains.
                let _ = writeln!(io::stderr(), "error: {}", lines.join("\n"));
            }
            ExitCode::from(failure.status())
        }
    }
}

fn run(Cli { node, of_demo, command }: Cli) -> Result<(), Failure> {
    if let Some(directory) = of_demo {
        demo::follow_demo(directory);
    }
    match command {
        Command::Mesh(options) => mesh::run(&options),
        Command::Sync(options) => sync::run(&options),
        Command::Chord(options) => chord::run(&options),
        Command::Kad(options) => kad::run(&options),
        Command::Seed(options) => chord::run(&options.into()),
        Command::Demo(options) => demo::run(&options),
        Command::Node(verb) => control::run(verb, node),
        Command::Prompted(command) => control::run(control::Verb::Prompted(command), node),
        Command::Network(args) => network::run(&args.command),
        Command::Doctor(args) => doctor::run(&args),
        Command::Inspect(args) => inspect::run(&args.what),
        Command::Completions { shell } => pages::completions(shell),
        Command::Man { directory } => pages::manual(&directory),
    }
}

/// The names of the layers. A seed is a `chord` node.
const LAYERS: [&str; 4] = ["sync", "chord", "kad", "mesh"];

/// The commands of a running node, by the name of its layer.
fn commands_of(layer: &str) -> Vec<&'static CommandSpec> {
    match layer {
        "sync" => sync::commands(),
        "chord" => chord::commands(),
        "kad" => kad::commands(),
        _ => mesh::commands(),
    }
}
