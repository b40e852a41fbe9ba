//! `rs2p`: peer-to-peer nodes on the command line.
//!
//! Each module uses only those after it. [`args`] parses the command line. [`mod@run`] runs a node, and
//! [`tools`] has the commands that need none. [`client`] commands a node of another process, and [`term`]
//! has the terminal. The node itself is in `rs2p-host`, its HTTP interface in `rs2p-http`, and its
//! commands and replies are in `rs2p-control`.

mod allocator;
mod args;
mod client;
mod run;
mod term;
mod tools;

use std::env;
use std::io::{self, Write as _};
use std::process::ExitCode;

use rs2p_control::error::Error;
use rs2p_control::output::printable;
use rs2p_host::config::descriptors;
use rs2p_host::start::layers;
use rs2p_host::streams::signals;
use rs2p_http as http;

use crate::args::{Cli, Command, pages, settings};
use crate::client::verbs;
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
    if matches!(command, Command::Node(verbs::Verb::Lock { .. })) {
        // Its command inherits the settings of this process, and `select` fails above 1,024 descriptors.
        allocator::restore_huge_pages();
    } else {
        descriptors::raise_limit();
        signals::end_by_default()?;
    }
    match command {
        Command::Mesh(options) => run::run(layers::mesh(&options)?),
        Command::Sync(options) => run::run(layers::sync(&options)?),
        Command::Chord(options) => run::run(layers::chord(&options)?),
        Command::Kad(options) => run::run(layers::kad(&options)?),
        Command::Seed(options) => run::run(layers::chord(&options.into())?),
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
