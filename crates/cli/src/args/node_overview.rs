//! The help that `-h` prints for a kind of node: its first examples, and its common options.

use clap::Command;

use super::overview::{heading, section};

/// Limits the help of a node to one screen. Other commands keep theirs.
pub(super) fn short(command: Command) -> Command {
    if !command.get_arguments().any(|arg| arg.get_id() == "config") {
        return command;
    }
    let text = command.get_after_help().map(ToString::to_string).unwrap_or_default();
    let mut template = "{about-with-newline}\n{usage-heading} {usage}\n".to_owned();
    template += &heading(&command, "Examples");
    template.extend(text.split_inclusive('\n').filter(|line| line.starts_with("  rs2p ")).take(2));
    let options = OPTIONS.iter().filter_map(|(flag, text)| Some((syntax(&command, flag)?, text)));
    template += &section(&command, "Common options", &Vec::from_iter(options));
    let name = command.get_name().to_owned();
    command.help_template(format!(
        "{template}\nThe node reads commands from standard input, where `help` lists them.\n\
         `rs2p {name} --help` has all options, with their variables and defaults."
    ))
}

/// An option as it is typed, if this kind of node has it.
fn syntax(node: &Command, flag: &str) -> Option<String> {
    let arg = node.get_arguments().find(|it| it.get_long() == Some(flag) && !it.is_hide_set())?;
    Some(match arg.get_value_names() {
        Some([value, ..]) if arg.get_action().takes_values() => format!("--{flag} <{value}>"),
        _ => format!("--{flag}"),
    })
}

const OPTIONS: &[(&str, &str)] = &[
    ("listen", "Listen here; other machines need 0.0.0.0:PORT"),
    ("connect", "Connect to this node, or to several with commas"),
    ("join", "Join through this node, or several with commas"),
    ("key", "Encrypt with this key from `rs2p network new`"),
    ("lan", "Find the other nodes in the local network"),
    ("subnet", "Name of the network"),
    ("lease", "How long a write locks its key for other nodes"),
    ("no-leasing", "Let every node write every key at any time"),
    ("partition", "availability, or consistency for strict locks"),
    ("replicas", "Members that store each key"),
    ("create", "Create the ring if no reachable node has one"),
    ("no-join", "Use the ring without storing data for it"),
    ("share", "Publish this file or folder"),
    ("capacity", "Room for the values of other nodes"),
    ("name", "Name of the node and its data on this machine"),
    ("memory", "Keep nothing on disk"),
    ("http", "Serve the dashboard, metrics and HTTP API here"),
    ("config", "Read options from this TOML file"),
    ("json", "Print one JSON object per line"),
];

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn each_common_option_exists() {
        let program = crate::args::command();
        for (flag, _) in OPTIONS.iter().filter(|it| cfg!(feature = "http") || it.0 != "http") {
            assert!(program.get_subcommands().any(|it| syntax(it, flag).is_some()), "{flag}");
        }
    }
}
