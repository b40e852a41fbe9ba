//! The list of commands in `rs2p --help`, in groups. clap has only one heading for all of them.

use std::fmt::Write as _;

use clap::Command;

/// Replaces the flat list of commands.
pub(super) fn grouped(program: Command) -> Command {
    let (heading, literal) =
        (program.get_styles().get_header(), program.get_styles().get_literal());
    let mut template = "{about-with-newline}\n{usage-heading} {usage}\n".to_owned();
    let visible: Vec<_> = program.get_subcommands().filter(|it| !it.is_hide_set()).collect();
    let width = visible.iter().map(|it| it.get_name().len()).max().unwrap_or(0);
    let is_listed =
        |name: &str| GROUPS.iter().any(|(_, names)| names.split(' ').any(|it| it == name));
    let others: Vec<_> =
        visible.iter().map(|it| it.get_name()).filter(|it| !is_listed(it)).collect();
    let groups = GROUPS.iter().map(|(title, names)| (*title, names.split(' ').collect()));
    for (title, names) in groups.chain([("Other commands", others)]).filter(|it| !it.1.is_empty()) {
        // Writing to a string cannot fail.
        let _ = writeln!(template, "\n{heading}{title}:{heading:#}");
        for command in names.into_iter().filter_map(|name| program.find_subcommand(name)) {
            let about = command.get_about().map(ToString::to_string).unwrap_or_default();
            let _ =
                writeln!(template, "  {literal}{:width$}{literal:#}  {about}", command.get_name());
        }
    }
    let _ = write!(template, "\n{heading}Options:{heading:#}\n{{options}}{{after-help}}");
    program.help_template(template)
}

/// The help for one screen.
pub(super) fn common(program: Command) -> Command {
    program.help_template(COMMON)
}

const COMMON: &str = "\
Shared keys, locks and files without a server

{usage-heading} {usage}

Run a node:
  sync      A dictionary: every node has every key
  chord     A ring: more data, or --partition consistency for strict locks
  demo      Several nodes on this machine, with a dashboard

Use the node that runs (-n NAME selects one of several):
  set       Set a key; also get, del, ls and watch
  lock      Run a command while holding a lock
  status    Show how the node is doing; also health and members
  stop      End it

Without a node:
  share     Print a link to a file or folder
  fetch     Fetch such a link
  network   Create the key that nodes on several machines need
  doctor    Find out why nodes do not work or do not connect

`rs2p help` lists all commands, and `rs2p help COMMAND` describes one.
";

const GROUPS: &[(&str, &str)] = &[
    ("Run a node", "sync chord kad mesh seed demo"),
    ("Read keys", "get get_many ttl ls watch entry entries len keys values items copy get_signed"),
    (
        "Write keys",
        "set del incr expire keep clear cas setdefault update delta pop popitem set_signed",
    ),
    ("Locks and leases", "lock lock_acquire lock_renew lock_release lock_holder renew release"),
    ("Files and published values", "share fetch shared unshare put withdraw"),
    ("Messages", "send send_to whisper reply"),
    (
        "Peers and routing",
        "peers connect disconnect bootstrap request_peers join unjoin ring explain ping find table",
    ),
    (
        "Manage a running node",
        "status health members id attach stop export import backup recover withheld",
    ),
    ("Tools", "network doctor salvage inspect completions"),
];

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_common_commands_exist_and_fit_on_one_screen() {
        let mut program = common(crate::args::command());
        let help = program.render_help().to_string();
        assert!(help.lines().count() < 24 && help.lines().all(|it| it.len() <= 80), "{help}");
        let mut names = help.lines().filter_map(|it| it.strip_prefix("  ")?.split(' ').next());
        assert!(names.all(|it| program.find_subcommand(it).is_some()));
    }

    #[test]
    fn the_help_lists_each_command_once_under_a_heading() {
        let mut program = crate::args::command();
        for name in GROUPS.iter().flat_map(|(_, names)| names.split(' ')) {
            assert!(program.find_subcommand(name).is_some(), "{name}");
        }
        let visible = program.get_subcommands().filter(|it| !it.is_hide_set());
        let names: Vec<_> = visible.map(|it| it.get_name().to_owned()).collect();
        let help = program.render_help().to_string();
        for name in names {
            assert_eq!(help.matches(&format!("\n  {name} ")).count(), 1, "{name}: {help}");
        }
        assert!(help.contains("\nRun a node:\n  sync "), "{help}");
    }
}
