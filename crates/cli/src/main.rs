//! `rs2p`: peer-to-peer nodes on the command line.
//!
//! [`args`] declares the commands, [`settings`] the options of nodes and where those come from. A
//! [`session`] is a running node that takes commands; what they do is up to its layer: [`mesh`],
//! [`sync`], [`chord`] or [`kad`]. [`home`] is where a node keeps its identity and data, [`control`]
//! how other processes command it. [`inspect`] runs no node.

#![expect(clippy::print_stderr, reason = "a command talks to its user")]

mod args;
mod chord;
mod control;
mod dictionary;
mod doctor;
mod failure;
mod home;
mod inspect;
mod json;
mod kad;
mod key;
mod limits;
mod mesh;
mod network;
mod pages;
mod session;
mod settings;
mod sync;
mod text;
mod transfer;
mod words;

use std::env;
use std::process::ExitCode;

use crate::args::{Cli, Command};
use crate::failure::Failure;
use crate::session::CommandSpec;

fn main() -> ExitCode {
    // Wrong usage ends here, with exit status 2.
    let cli = settings::parse(env::args_os(), |name| env::var_os(name));
    let cli = cli.unwrap_or_else(|error| error.exit());
    match run(cli) {
        Ok(()) => ExitCode::SUCCESS,
        Err(failure) => {
            if let Some(text) = failure.text() {
                eprintln!("error: {text}");
            }
            ExitCode::from(failure.status())
        }
    }
}

fn run(Cli { node, command }: Cli) -> Result<(), Failure> {
    match command {
        Command::Mesh(options) => mesh::run(&options),
        Command::Sync(options) => sync::run(&options),
        Command::Chord(options) => chord::run(&options),
        Command::Kad(options) => kad::run(&options),
        Command::Seed(options) => chord::run(&options.into()),
        Command::Node(verb) => control::run(verb, node),
        Command::Network(args) => network::run(&args.command),
        Command::Doctor(args) => doctor::run(&args),
        Command::Inspect(args) => inspect::run(&args.what),
        Command::Completions { shell } => pages::completions(shell),
        Command::Man { directory } => pages::manual(&directory),
    }
}

/// The commands of a running node, by the name of its layer.
fn commands_of(layer: &str) -> Vec<&'static CommandSpec> {
    match layer {
        "sync" => sync::commands(),
        "chord" => chord::commands(),
        "kad" => kad::commands(),
        _ => mesh::commands(),
    }
}
