//! What a command needs to reach a node by its URL.

use std::path::PathBuf;

use clap::{Args, Command};
use rs2p_control::values::{is_url, sought_name};

// No doc comment: clap would show it as the description of each command.
#[derive(Args, Clone, Debug)]
pub struct Access {
    /// Read the node's token from this file [default: the token in `RS2P_TOKEN`]
    #[arg(long, value_name = "FILE", env = "RS2P_TOKEN_FILE", help_heading = HEADING)]
    pub token_file: Option<PathBuf>,

    /// Trust only the certificate authorities in this PEM file [default: those of the system]
    #[arg(long, value_name = "FILE", env = "RS2P_CA", help_heading = HEADING)]
    pub ca: Option<PathBuf>,

    /// Send the token and the data to another machine without encryption
    #[arg(long, env = "RS2P_ALLOW_HTTP", help_heading = HEADING)]
    pub allow_http: bool,
}

/// Removes the options for URLs from the help of a command that does not work by URL.
pub fn hide_options(command: Command) -> Command {
    command.mut_args(|arg| match arg.get_help_heading() {
        Some(HEADING) => arg.hide(true),
        _ if arg.get_id() == "node" => {
            arg.value_name("NAME").help("Name of the running node; needed only if several run")
        }
        _ => arg,
    })
}

/// A URL is checked when it is used: an error of clap would repeat it, and it may contain a token.
pub fn name_or_url(text: &str) -> Result<String, String> {
    // A file of variables from Windows leaves a carriage return.
    let text = text.trim();
    if is_url(text) {
        return Ok(text.to_owned());
    }
    sought_name(text)
}

/// Why a command is refused by URL.
pub const LOCAL_ONLY: &str = "this command does not work by URL: run it on the node's machine, with \
    -n NAME. By URL, a node takes the commands on keys and locks, and those that show its state";

const HEADING: &str = "Node by URL";
