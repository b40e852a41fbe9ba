//! Subcommands that are derived from the command tables of the layers.
//!
//! Every command of a prompt is a subcommand, unless [`PROMPT_ONLY`] gives a reason against it.
//! Commands with options of their own are declared in [`verbs`](super::verbs).

use clap::{Arg, ArgAction, ArgMatches, Args as _, Command, FromArgMatches, Subcommand};

use super::target::Target;
use super::value::{path_word, value_word};
use crate::model::error::Error;
use crate::model::key;
use crate::model::names::{CANCEL, EXPORT_PAGE, IMPORT_LINES, ITEMS_PAGE, LS_PAGE, SET_IF, WAIT};
use crate::model::spec::CommandSpec;
use crate::node::{LAYERS, commands_of};

/// A command of a prompt, as it was typed in a shell.
#[derive(Debug)]
pub(crate) struct Prompted {
    name: String,
    arguments: Vec<String>,
    /// Each is one word, with its value if it has one.
    flags: Vec<String>,
    pub(super) target: Target,
}

impl Prompted {
    /// The command for the node, which has another working directory and standard input.
    pub(super) fn words(&self) -> Result<Vec<String>, Error> {
        let forms = forms(&self.name);
        let placeholders = forms.iter().map(|(spec, _)| placeholders(spec)).max_by_key(Vec::len);
        let placeholders = placeholders.unwrap_or_default();
        let mut words = vec![self.name.clone()];
        for (argument, placeholder) in self.arguments.iter().zip(placeholders.iter().cycle()) {
            words.push(match (*placeholder, argument.strip_prefix('@')) {
                ("VALUE", _) => value_word(argument.clone())?,
                // The node would take it for a flag.
                ("PREFIX", _) if argument.starts_with("--") => key::to_hex(argument.as_bytes()),
                ("PATH" | "FILE", _) => path_word(argument.as_ref())?,
                ("@FILE", Some(path)) if !path.starts_with('@') => {
                    format!("@{}", path_word(path.as_ref())?)
                }
                _ => argument.clone(),
            });
        }
        // An option must not take the place of an argument that is missing.
        if let Some((spec, _)) = forms.iter().find(|(spec, _)| spec.arity.1.is_none())
            && !self.flags.is_empty()
            && !self.arguments.len().is_multiple_of(placeholders.len())
        {
            return Err(Error::usage(format!("usage: {}", spec.usage)));
        }
        words.extend(self.flags.iter().cloned());
        Ok(words)
    }
}

impl Subcommand for Prompted {
    fn augment_subcommands(program: Command) -> Command {
        names().fold(program, |program, name| match program.find_subcommand(name) {
            Some(_) => program,
            None => program.subcommand(subcommand(name)),
        })
    }

    fn augment_subcommands_for_update(program: Command) -> Command {
        Self::augment_subcommands(program)
    }

    fn has_subcommand(name: &str) -> bool {
        names().any(|known| known == name)
    }
}

impl FromArgMatches for Prompted {
    fn from_arg_matches(matches: &ArgMatches) -> Result<Self, clap::Error> {
        let missing = || clap::Error::new(clap::error::ErrorKind::MissingSubcommand);
        let (name, matches) = matches.subcommand().ok_or_else(missing)?;
        let arguments = matches.try_get_many::<String>(ARGUMENTS).ok().flatten();
        let given = flags(name).into_iter().filter(|flag| matches.get_flag(flag));
        let option = |(name, _)| Some(format!("--{name}={}", matches.get_one::<String>(name)?));
        Ok(Self {
            name: name.to_owned(),
            arguments: arguments.into_iter().flatten().cloned().collect(),
            flags: given
                .map(|flag| format!("--{flag}"))
                .chain(options(name).into_iter().filter_map(option))
                .collect(),
            target: Target::from_arg_matches(matches)?,
        })
    }

    fn update_from_arg_matches(&mut self, matches: &ArgMatches) -> Result<(), clap::Error> {
        Self::from_arg_matches(matches).map(|new| *self = new)
    }
}

/// The commands of all layers that scripts need, some of them repeatedly.
fn names() -> impl Iterator<Item = &'static str> {
    let names = LAYERS.into_iter().flat_map(commands_of).map(|spec| spec.name);
    names.filter(|name| PROMPT_ONLY.iter().all(|(excluded, _)| excluded != name))
}

/// The meanings of a command, each with the layers that have it.
fn forms(name: &str) -> Vec<(&'static CommandSpec, Vec<&'static str>)> {
    let mut forms: Vec<(&CommandSpec, Vec<_>)> = Vec::new();
    for layer in LAYERS {
        for spec in commands_of(layer).into_iter().filter(|spec| spec.name == name) {
            match forms.iter_mut().find(|(known, _)| known.usage == spec.usage) {
                Some((_, layers)) => layers.push(layer),
                None => forms.push((spec, vec![layer])),
            }
        }
    }
    forms
}

fn subcommand(name: &'static str) -> Command {
    let forms = forms(name);
    let (mut about, mut usage, mut nodes) = (Vec::new(), Vec::new(), "Nodes:".to_owned());
    for (spec, layers) in &forms {
        about.push(format!("{} (`rs2p {}`)", spec.help, layers.join("`, `rs2p ")));
        let layers = layers.join(", ");
        for form in spec.usage.split(" | ") {
            usage.push(format!("rs2p {form} [OPTIONS]"));
            nodes += &format!("\n  rs2p {form:30} {layers}");
        }
    }
    let mut about = about.join("; ");
    if let Some(first) = about.get_mut(..1) {
        first.make_ascii_uppercase();
    }
    let mut command = Target::augment_args(Command::new(name));
    if let Some(placeholders) =
        forms.iter().map(|(spec, _)| placeholders(spec)).find(|all| !all.is_empty())
    {
        let mut help: Vec<_> = placeholders.iter().filter_map(|it| explanation(it)).collect();
        help.push("Put -- before an argument that begins with -.");
        // The node checks their number, which can depend on its kind.
        let arguments = Arg::new(ARGUMENTS)
            .value_name("ARGUMENT")
            .action(ArgAction::Append)
            .allow_negative_numbers(true)
            .required(forms.iter().all(|(spec, _)| !spec.takes(0)));
        command = command.arg(arguments.help(help.join(" ")));
    }
    let switches =
        flags(name).into_iter().map(|it| Arg::new(it).long(it).action(ArgAction::SetTrue));
    let options = options(name)
        .into_iter()
        .map(|(name, value)| Arg::new(name).long(name).value_name(value).help(explanation(value)));
    command
        .args(switches)
        .args(options)
        .about(about)
        .long_about(None)
        .override_usage(usage.join("\n       "))
        .after_help(nodes)
}

/// The words of a usage after the name, without brackets and dots. Of alternatives, the last one.
fn usage_words(spec: &CommandSpec) -> impl Iterator<Item = &'static str> + use<> {
    let form = spec.usage.rsplit(" | ").next().unwrap_or_default();
    form.split(' ')
        .skip(1)
        .map(|word| word.trim_matches(['[', ']', '.']))
        .filter(|it| !it.is_empty())
}

fn placeholders(spec: &CommandSpec) -> Vec<&'static str> {
    usage_words(spec).filter(|word| !word.starts_with("--")).collect()
}

/// The switches of a command, without their dashes.
fn flags(name: &str) -> Vec<&'static str> {
    dashed(name).filter(|word| !word.contains('=')).collect()
}

/// Its options that have a value, each with the placeholder of that.
fn options(name: &str) -> Vec<(&'static str, &'static str)> {
    dashed(name).filter_map(|word| word.split_once('=')).collect()
}

fn dashed(name: &str) -> impl Iterator<Item = &'static str> + use<> {
    let words = forms(name).into_iter().flat_map(|(spec, _)| usage_words(spec));
    words.filter_map(|word| word.strip_prefix("--"))
}

fn explanation(placeholder: &str) -> Option<&'static str> {
    Some(match placeholder {
        "VALUE" => "VALUE is text, json:VALUE, @FILE, or - for standard input.",
        "LEASE" => "LEASE is a time such as 90s or 10m.",
        "TIME" => "TIME is a time to live such as 90s or 7days. `expire` also takes `never`.",
        "AMOUNT" => "AMOUNT is an integer, 1 by default.",
        "JSON" => "JSON is an object such as '{\"cpu\":2}'.",
        "ID" => "ID is the id of a node, as `rs2p peers` prints it.",
        "@FILE" => "@FILE stands for the contents of a file, and @@TEXT for the text @TEXT.",
        _ => return None,
    })
}

const ARGUMENTS: &str = "arguments";

/// Commands of a prompt that are no subcommands, and why.
const PROMPT_ONLY: &[(&str, &str)] = &[
    (WAIT, "a subcommand waits for its own answer"),
    (CANCEL, "it applies to the commands of one connection"),
    (EXPORT_PAGE, "a step of `rs2p export`"),
    (IMPORT_LINES, "a step of `rs2p import`"),
    (LS_PAGE, "`rs2p ls` lists all pages"),
    (ITEMS_PAGE, "`rs2p items` lists all pages"),
    (SET_IF, "only the HTTP interface shows entity tags"),
];

#[cfg(test)]
mod tests {
    use clap::Parser as _;

    use super::*;
    use crate::args::{self, Cli};

    #[test]
    fn every_prompt_command_has_a_subcommand_or_a_reason() {
        let program = args::command();
        for spec in LAYERS.into_iter().flat_map(commands_of) {
            let subcommand = program.find_subcommand(spec.name);
            let is_client =
                subcommand.is_some_and(|it| it.get_arguments().any(|it| it.get_id() == "node"));
            let has_reason = PROMPT_ONLY.iter().any(|(name, _)| *name == spec.name);
            assert_ne!(is_client, has_reason, "{}", spec.name);
        }
    }

    #[test]
    fn paths_become_absolute_and_options_may_follow_the_arguments() {
        let words = |line: &str| match Cli::parse_from(line.split(' ')).command {
            args::Command::Prompted(it) => (it.words().unwrap(), it.target.json),
            other => panic!("{other:?}"),
        };
        let file = std::path::absolute("a").unwrap().display().to_string();
        assert_eq!(words("rs2p unshare a").0, ["unshare", &file]);
        assert_eq!(words("rs2p put @a").0[1], format!("@{file}"));
        assert_eq!(words("rs2p put @@a").0[1], "@@a");
        assert_eq!(words("rs2p clear -- --all").0, ["clear", "hex:2d2d616c6c"]);
        let (update, is_json) = words("rs2p update @a -1 @b 2 --json");
        assert_eq!(update, ["update", "@a", "-1", "@b", "2"]);
        assert!(is_json);
        assert_eq!(words("rs2p incr a -1 --expire 1h").0, ["incr", "a", "-1", "--expire=1h"]);
        let args::Command::Prompted(odd) =
            Cli::parse_from(["rs2p", "update", "a", "--expire=1h"]).command
        else {
            panic!("another command");
        };
        assert!(odd.words().is_err());
    }
}
