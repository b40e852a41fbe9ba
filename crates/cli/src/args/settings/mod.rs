//! Where the options of a command come from: flags, else environment variables, else the
//! configuration file, else defaults.
//!
//! An option is declared once, as a field in [`options`]: its flag, variable, default and help. Its
//! key in the file is the flag's name. A variable or a key that is set replaces the default that
//! clap falls back to, so every value is checked by the same parser, wherever it comes from.

mod file;
mod protection;
#[cfg(test)]
mod tests;

use std::ffi::{OsStr, OsString};
use std::path::Path;

use clap::builder::{BoolishValueParser, Resettable};
use clap::error::ErrorKind;
use clap::parser::ValueSource;
use clap::{Arg, ArgAction, ArgMatches, Command, Error, FromArgMatches as _, Id};
use rs2p_host::config::options;

use crate::args::{self, Cli};
use crate::client::argument;

/// Parses the command line. `environment` looks up a variable; an empty one counts as not set, unless it is a switch.
///
/// # Errors
/// The command line, a variable or the configuration file is wrong, or the user asks for help:
/// [`Error::exit`] prints that and ends the program.
pub(crate) fn parse(
    words: impl IntoIterator<Item = OsString>,
    environment: impl Fn(&OsStr) -> Option<OsString>,
) -> Result<Cli, Error> {
    let words: Vec<_> = words.into_iter().collect();
    let declared = args::command_with(|command| is_named(command, &words));
    let command = with_flags_alone(declared.clone());
    let matches = command.clone().try_get_matches_from(&words);
    let matches = matches.map_err(|error| args::explain(error, &words))?;
    let Some((name, flags)) = matches.subcommand() else { return Cli::from_arg_matches(&matches) };
    argument::check_two_words(flags, &words)?;
    protection::check_paths_of_secrets(&environment)?;
    let (Some(declared), Some(plain)) =
        (declared.find_subcommand(name), command.find_subcommand(name))
    else {
        return Cli::from_arg_matches(&matches);
    };
    let variables = variables(declared, plain, &environment)?;
    let config = match flags.try_get_raw(CONFIG) {
        Ok(Some(mut path)) => path.next(),
        _ => variables
            .iter()
            .find(|it| it.id == CONFIG)
            .and_then(|it| it.values.first())
            .map(|it| &**it),
    };
    let (table, common) = match config {
        Some(path) => file::read(Path::new(path), &with_flags_alone(args::command()), name)?,
        None => Default::default(),
    };
    let sources = [variables, table, common];
    protection::check_ignored(declared, flags, &sources.iter().flatten(), environment)?;
    if name == "kad" {
        protection::check_kad(flags, &sources.iter().flatten())?;
    }
    let plain = with_defaults(plain.clone(), flags, &sources)?;
    let matches = command.mut_subcommand(name, |_| plain).try_get_matches_from(words)?;
    let mut cli = Cli::from_arg_matches(&matches)?;
    let node = match &mut cli.command {
        args::Command::Mesh(options) => &mut options.node,
        args::Command::Sync(options) => &mut options.mesh.node,
        args::Command::Chord(options) => &mut options.mesh.node,
        args::Command::Seed(options) => &mut options.mesh.node,
        args::Command::Kad(options) => &mut options.node,
        _ => return Ok(cli),
    };
    node.is_listen_given = flags.value_source("listen") == Some(ValueSource::CommandLine)
        || sources.iter().flatten().any(|it| it.id == "listen");
    Ok(cli)
}

/// Whether one of the words can select this command.
fn is_named(command: &Command, words: &[OsString]) -> bool {
    let mut names = command.get_all_aliases().chain([command.get_name()]);
    names.any(|name| words.iter().any(|word| word == name))
}

fn with_flags_alone(program: Command) -> Command {
    program.mut_subcommands(|command| command.mut_args(flag))
}

/// The value of an option in the environment or in the configuration file.
struct Setting {
    id: Id,
    values: Vec<OsString>,
    /// The variable, or the file and the line: errors begin with it.
    origin: String,
    source: Source,
    /// Whether it is a switch that is off, which excludes no other option.
    is_off: bool,
}

/// Where a [`Setting`] is.
#[derive(Clone, Copy, PartialEq, Eq)]
enum Source {
    Variable,
    /// The command's table in the file.
    Table,
    /// The top of the file.
    Top,
}

impl Setting {
    /// Checks the values as if they were given by flags.
    fn new(
        command: &Command,
        arg: &Arg,
        values: Vec<OsString>,
        (source, origin): (Source, String),
    ) -> Result<Self, Error> {
        let id = arg.get_id().clone();
        let flag = arg.get_long().unwrap_or_default();
        if values.is_empty() && arg.get_default_values() == ["false"] {
            return Err(wrong(format!("{origin}: `{id}` is true or false, and not an empty list")));
        }
        let words = values.iter().map(|value| {
            let mut word = OsString::from(format!("--{flag}="));
            word.push(value);
            word
        });
        let is_count = matches!(arg.get_action(), ArgAction::Count);
        // Arguments that a command needs stand on the command line.
        let optional = |arg: Arg| arg.required(false).required_unless_present(Resettable::Reset);
        let command = command.clone().no_binary_name(true).mut_args(optional);
        let command = command.mut_arg(&id, |arg| {
            let arg = arg.value_delimiter(Resettable::Reset);
            if is_count { arg.action(ArgAction::Set).default_value(Resettable::Reset) } else { arg }
        });
        let matches = command.try_get_matches_from(words).map_err(|error| {
            let text = error.to_string();
            let reason = text.lines().next().unwrap_or_default().trim_start_matches("error: ");
            wrong(format!("{origin}: {reason}"))
        })?;
        let is_off = is_off(&matches, &id);
        Ok(Self { id, values, origin, source, is_off })
    }
}

/// An option as a flag alone: clap reads no variable, whose name its errors would lack. A switch can
/// be turned off, as in `--json=false`, where a variable or the file has turned it on.
fn flag(arg: Arg) -> Arg {
    let arg = arg.env(Resettable::Reset);
    if arg.get_value_delimiter() == Some(options::PATH_SEPARATOR) {
        // Paths are separated in variables only: one that is typed may hold the separator.
        return arg.value_delimiter(Resettable::Reset);
    }
    if !matches!(arg.get_action(), ArgAction::SetTrue) {
        return arg;
    }
    arg.action(ArgAction::Set)
        .num_args(0..=1)
        .require_equals(true)
        .value_name("true|false")
        .value_parser(BoolishValueParser::new())
        .default_value("false")
        .default_missing_value("true")
}

/// What the environment sets. `declared` knows the names of the variables.
fn variables(
    declared: &Command,
    plain: &Command,
    environment: impl Fn(&OsStr) -> Option<OsString>,
) -> Result<Vec<Setting>, Error> {
    let mut settings = Vec::new();
    for arg in declared.get_arguments() {
        let Some(name) = arg.get_env() else { continue };
        let Some(value) = environment(name) else { continue };
        let origin = format!("environment variable {}", name.display());
        if value.is_empty() {
            // The unset variable of a script must not turn off a switch such as RS2P_MEMORY.
            if matches!(arg.get_action(), ArgAction::SetTrue) {
                return Err(wrong(format!(
                    "{origin} is empty: set it to true or false, or unset it"
                )));
            }
            continue;
        }
        let values = match (arg.get_value_delimiter(), value.to_str()) {
            (Some(delimiter), Some(list)) => {
                let items = list.split(delimiter).map(str::trim).filter(|item| !item.is_empty());
                items.map(OsString::from).collect()
            }
            _ => vec![value],
        };
        settings.push(Setting::new(plain, arg, values, (Source::Variable, origin))?);
    }
    Ok(settings)
}

/// Gives each option that no flag sets the value of the first source that has one. An option that
/// excludes one of a stronger source is left out: `--memory` wins over a `store` in the file. That
/// never removes a protection silently.
fn with_defaults(
    mut command: Command,
    flags: &ArgMatches,
    sources: &[Vec<Setting>; 3],
) -> Result<Command, Error> {
    let given = command.get_arguments().map(Arg::get_id);
    let given =
        given.filter(|id| flags.value_source(id.as_str()) == Some(ValueSource::CommandLine));
    let mut decided: Vec<Id> = given.cloned().collect();
    let mut effective: Vec<Id> = decided.iter().filter(|id| !is_off(flags, id)).cloned().collect();
    let mut applied: Vec<&Setting> = Vec::new();
    for source in sources {
        let stronger = effective.clone();
        for setting in source {
            let Setting { id, values, origin, is_off, .. } = setting;
            if decided.contains(id) {
                continue;
            }
            if let Some(other) = excluded(&command, id, &stronger) {
                let cause = applied.iter().find(|it| it.id == *other);
                protection::check_displaced(setting, other, cause.copied())?;
                continue;
            }
            if !is_off {
                if let Some(other) = excluded(&command, id, &effective) {
                    return Err(wrong(format!(
                        "{origin}: {id} cannot be used with {other}: remove one of the two"
                    )));
                }
                effective.push(id.clone());
            }
            command = command.mut_arg(id, |arg| {
                arg.value_delimiter(Resettable::Reset).default_values(values.clone())
            });
            decided.push(id.clone());
            applied.push(setting);
        }
    }
    Ok(command)
}

/// One of `others` that cannot be used together with the option.
fn excluded<'a>(command: &Command, id: &Id, others: &'a [Id]) -> Option<&'a Id> {
    let excludes = |one: &Id, other: &Id| {
        let mut args = command.get_arguments();
        args.find(|arg| arg.get_id() == one).is_some_and(|arg| {
            command.get_arg_conflicts_with(arg).iter().any(|arg| arg.get_id() == other)
        })
    };
    others.iter().find(|other| excludes(id, other) || excludes(other, id))
}

fn is_off(matches: &ArgMatches, id: &Id) -> bool {
    matches!(matches.try_get_one(id.as_str()), Ok(Some(false)))
        || matches!(matches.try_get_one(id.as_str()), Ok(Some(0_u8)))
}

/// Wrong usage: exit status 2.
fn wrong(text: String) -> Error {
    Error::raw(ErrorKind::ValueValidation, text + "\n")
}

/// The option that names the file.
const CONFIG: &str = "config";
