//! Subcommands that are derived from the command tables of the layers.
//!
//! Every command of a prompt is a subcommand, unless its row says otherwise. Subcommands that do more
//! than to send one command are declared in [`verbs`](super::verbs).

use std::collections::BTreeSet;
use std::time::Duration;

use clap::{Arg, ArgAction, ArgMatches, Args as _, Command, FromArgMatches, Subcommand};
use rs2p_control::command::FENCED;
use rs2p_control::names::HOLDING;
use rs2p_control::parameter::{Parameter, Role, Source};
use rs2p_control::spec::Page;
use rs2p_control::tables::{LAYERS, commands_of, forms_of, page_of};
use rs2p_control::values::{Lease, expiry};

use super::argument::{Form, forms_among, in_order, positional, value_options};
use super::invocation::Invocation;
use super::target::Target;
use super::value::text_word;

/// A command of a prompt, as it was typed in a shell.
#[derive(Debug)]
pub(crate) struct Prompted {
    pub(super) invocation: Invocation,
    pub(super) target: Target,
}

impl Subcommand for Prompted {
    /// Declares only the names: [`with_arguments`] adds the rest.
    fn augment_subcommands(program: Command) -> Command {
        names().fold(program, |program, name| match program.find_subcommand(name) {
            Some(_) => program,
            None => program.subcommand(Command::new(name)),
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
        let name = names().find(|known| *known == name).ok_or_else(missing)?;
        let words = |id| matches.try_get_many::<String>(id).ok().flatten().into_iter().flatten();
        let ids = arguments(name).into_iter().map(|it| it.name).chain([ARGUMENTS]);
        let given = |option: &Parameter| match (option.role, option.source) {
            (_, Source::Lease) => words(LEASE).next().cloned(),
            (Role::Option(_), _) => words(long(option))
                .next()
                .map(|it| option.with(&text_word(option.source, it.clone()))),
            _ => matches.get_flag(long(option)).then(|| option.name.to_owned()),
        };
        let invocation = Invocation {
            name,
            arguments: in_order(matches, ids),
            options: options(name).into_iter().filter_map(given).collect(),
            is_holding: matches!(matches.try_get_one(HOLDING), Ok(Some(true))),
        };
        let raw = matches!(matches.try_get_one(RAW), Ok(Some(true)));
        Ok(Self { invocation, target: Target { raw, ..Target::from_arg_matches(matches)? } })
    }

    fn update_from_arg_matches(&mut self, matches: &ArgMatches) -> Result<(), clap::Error> {
        Self::from_arg_matches(matches).map(|new| *self = new)
    }
}

/// Gives a subcommand of [`Prompted`] its arguments and its help. Any other one has them already.
pub(crate) fn with_arguments(command: Command) -> Command {
    let is_declared = command.get_about().is_some();
    let Some(name) = names().find(|name| !is_declared && *name == command.get_name()) else {
        return command;
    };
    let command = match page_of(name) {
        Some(page) => with_page(command, name, page),
        None => with_forms(command, name),
    };
    command.args(FENCED.contains(&name).then(holding))
}

/// The commands of all layers that scripts need, some of them repeatedly.
fn names() -> impl Iterator<Item = &'static str> {
    LAYERS.into_iter().flat_map(commands_of).filter(|spec| spec.is_subcommand).map(|spec| spec.name)
}

/// A subcommand that names each argument, and has examples.
fn with_page(command: Command, name: &'static str, page: Page) -> Command {
    let parameters = arguments(name);
    let raw = Arg::new(RAW)
        .long(RAW)
        .help("Print text exactly as it is stored, without adding a newline")
        .action(ArgAction::SetTrue)
        .conflicts_with("json");
    let mut command = command
        .args(parameters.iter().copied().map(positional))
        .args(value_options(&parameters))
        .args(options(name).into_iter().map(|it| to_arg(it).help(it.meaning)))
        .args(page.has_raw.then_some(raw));
    if !forms_among(&parameters).is_empty() {
        // clap would show a value as optional, because an option can stand for it.
        let placeholder =
            |it: &&Parameter| format!(" <{}>{}", it.name, if it.is_list() { "..." } else { "" });
        let placeholders = String::from_iter(parameters.iter().map(placeholder));
        command = command.override_usage(format!("rs2p {name} [OPTIONS]{placeholders}"));
    }
    Target::augment_args(command).about(page.about).long_about(None).after_help(page.examples)
}

/// A subcommand whose help lists its forms.
fn with_forms(command: Command, name: &'static str) -> Command {
    let forms = forms_of(name);
    let (mut about, mut usage, mut nodes) = (Vec::new(), Vec::new(), "Nodes:".to_owned());
    for (spec, layers) in &forms {
        about.push(format!("{} (`rs2p {}`)", spec.help, layers.join("`, `rs2p ")));
        let layers = layers.join(", ");
        // The others have prefixes of the prompt.
        if let Some(form) = spec.usages().first() {
            usage.push(format!("rs2p {form} [OPTIONS]"));
            nodes += &format!("\n  rs2p {form:30} {layers}");
        }
    }
    let mut about = about.join("; ");
    if let Some(first) = about.get_mut(..1) {
        first.make_ascii_uppercase();
    }
    let mut command = Target::augment_args(command);
    if let Some((spec, _)) = forms.iter().find(|(spec, _)| spec.arguments().next().is_some()) {
        let mut help: Vec<_> = spec.arguments().filter_map(|it| it.help).collect();
        help.push("Put -- before an argument that begins with -.");
        // The node checks their number, which can depend on its kind.
        let arguments = Arg::new(ARGUMENTS)
            .value_name("ARGUMENT")
            .action(ArgAction::Append)
            .allow_negative_numbers(true)
            .help(help.join(" "));
        let parameters = Vec::from_iter(spec.arguments());
        let in_place = Vec::from_iter(forms_among(&parameters).into_iter().map(Form::option));
        let arguments = match forms.iter().any(|(spec, _)| spec.takes(0)) {
            true => arguments,
            false if in_place.is_empty() => arguments.required(true),
            false => arguments.required_unless_present_any(in_place),
        };
        command = command.arg(arguments).args(value_options(&parameters));
    }
    command
        .args(options(name).into_iter().map(to_arg))
        .about(about)
        .long_about(None)
        .override_usage(usage.join("\n       "))
        .after_help(nodes)
}

/// The parameters of a command on any kind of node, each once.
fn parameters(name: &str) -> Vec<&'static Parameter> {
    let mut names = BTreeSet::new();
    let all = forms_of(name).into_iter().flat_map(|(spec, _)| spec.parameters);
    all.filter(|it| names.insert(it.name)).collect()
}

fn arguments(name: &str) -> Vec<&'static Parameter> {
    parameters(name).into_iter().filter(|it| !is_option(it)).collect()
}

fn options(name: &str) -> Vec<&'static Parameter> {
    parameters(name).into_iter().filter(|it| is_option(it)).collect()
}

fn is_option(parameter: &Parameter) -> bool {
    parameter.role != Role::Argument || parameter.source == Source::Lease
}

fn holding() -> Arg {
    Arg::new(HOLDING)
        .long(HOLDING)
        .help(
            "In a command that `rs2p lock` runs: write only if its lock is still held, and \
             else exit with status 7",
        )
        .action(ArgAction::SetTrue)
}

fn to_arg(option: &Parameter) -> Arg {
    let arg = Arg::new(long(option)).long(long(option)).help(option.help.or(option.meaning));
    let seconds = |time: Duration| format!("{}s", time.as_secs());
    match (option.role, option.source) {
        (_, Source::Lease) => arg
            .value_name("DURATION")
            .value_parser(move |text: &str| text.parse().map(|Lease(time)| seconds(time))),
        (Role::Option(placeholder), Source::Expiry) => {
            arg.value_name(placeholder).value_parser(move |text: &str| expiry(text).map(seconds))
        }
        (Role::Option(placeholder), _) => arg.value_name(placeholder),
        _ => arg.action(ArgAction::SetTrue),
    }
}

/// The name of an option, without its dashes.
fn long(option: &Parameter) -> &'static str {
    if option.source == Source::Lease { LEASE } else { option.name.trim_start_matches('-') }
}

const ARGUMENTS: &str = "arguments";
const LEASE: &str = "lease";
const RAW: &str = "raw";

#[cfg(test)]
mod tests {
    use super::*;
    use crate::args::{self, Cli};

    fn parse(line: &str) -> args::Command {
        Cli::from_arg_matches(&args::command().get_matches_from(line.split(' '))).unwrap().command
    }

    #[test]
    fn every_prompt_command_has_a_subcommand_unless_its_row_says_otherwise() {
        let program = args::command();
        for spec in LAYERS.into_iter().flat_map(commands_of) {
            let subcommand = program.find_subcommand(spec.name);
            let is_client =
                subcommand.is_some_and(|it| it.get_arguments().any(|it| it.get_id() == "node"));
            assert_eq!(is_client, spec.is_subcommand, "{}", spec.name);
        }
    }

    #[test]
    fn an_option_within_a_message_is_refused() {
        let noticed = |line: &str| match parse(line) {
            args::Command::Prompted(it) => it.invocation.into_words().is_err(),
            other => panic!("{other:?}"),
        };
        assert!(noticed("rs2p send hello -n office"));
        assert!(!noticed("rs2p send -n office hello -1"));
        assert!(!noticed("rs2p update -- a -n"));
    }

    #[test]
    fn paths_become_absolute_and_options_may_follow_the_arguments() {
        let words = |line: &str| match parse(line) {
            args::Command::Prompted(it) => (it.invocation.into_words().unwrap(), it.target.json),
            other => panic!("{other:?}"),
        };
        let file = std::path::absolute("a").unwrap().display().to_string();
        assert_eq!(words("rs2p unshare a").0, ["unshare", &file]);
        assert_eq!(words("rs2p put --file a").0[1], format!("@{file}"));
        assert_eq!(words("rs2p put --text @a").0[1], "@@a");
        assert_eq!(words("rs2p clear -- --all").0, ["clear", "hex:2d2d616c6c"]);
        let (update, is_json) = words("rs2p update @a -1 @b 2 --json");
        assert_eq!(update, ["update", "@a", "-1", "@b", "2"]);
        assert!(is_json);
        assert_eq!(words("rs2p incr a -1 --expire 1h").0, ["incr", "a", "-1", "--expire=3600s"]);
        assert_eq!(
            words("rs2p set --force a -b --expire 1m --lease 2m").0,
            ["set", "a", "-b", "120s", "--expire=60s", "--force"]
        );
        assert_eq!(words("rs2p get a 00ff").0, ["get", "a", "00ff"]);
        assert_eq!(words("rs2p send a --b").0, ["send", "a", "--b"]);
        let args::Command::Prompted(odd) = parse("rs2p update a --expire=1h") else {
            panic!("another command");
        };
        assert!(odd.invocation.into_words().is_err());
    }
}
