//! Generates the pages on commands and options in `docs/reference`, and fails if one of them is outdated.
//!
//! They describe the default build for Unix.

mod commands;
mod options;
mod replies;

use std::path::Path;
use std::{env, fs};

use clap::{Arg, ArgAction, Command};

#[test]
fn the_pages_of_the_reference_are_up_to_date() {
    let mut program = super::command();
    program.build();
    let pages =
        [("options.md", options::page(&program)), ("commands.md", commands::page(&program))];
    for (name, text) in pages {
        let path = Path::new(env!("CARGO_MANIFEST_DIR")).join("../../docs/reference").join(name);
        if env::var_os("RS2P_WRITE_REFERENCE").is_some() {
            fs::write(&path, &text).unwrap();
        }
        let is_current = fs::read_to_string(&path).is_ok_and(|it| it == text);
        assert!(is_current, "docs/reference/{name} is outdated. Run: {UPDATE}");
    }
}

/// A table after a blank line; nothing if it has no rows.
fn table<const N: usize>(titles: [&str; N], rows: impl IntoIterator<Item = [String; N]>) -> String {
    let line = |cells: [String; N]| {
        let cells = cells.map(|it| it.replace('|', "\\|").replace("\n\n", " ").replace('\n', " "));
        format!("| {} |\n", cells.join(" | "))
    };
    let rows = String::from_iter(rows.into_iter().map(line));
    if rows.is_empty() {
        return rows;
    }
    format!("\n{}{}{rows}", line(titles.map(Into::into)), line(["---"; N].map(Into::into)))
}

/// Whether this subcommand runs a node.
fn is_node(command: &Command) -> bool {
    command.get_arguments().any(|arg| arg.get_id() == "config")
}

/// The arguments that its help shows.
fn visible(command: &Command) -> impl Iterator<Item = &Arg> {
    command.get_arguments().filter(|arg| !arg.is_hide_set() && arg.get_id() != "help")
}

/// An argument as it is typed.
fn syntax(arg: &Arg) -> String {
    let placeholder = match arg.get_value_names() {
        Some([name, ..]) => name.to_string(),
        _ => arg.get_id().as_str().to_uppercase(),
    };
    let Some(long) = arg.get_long() else { return format!("`{placeholder}`") };
    let short = arg.get_short().map(|it| format!("`-{it}`, ")).unwrap_or_default();
    match arg.get_num_args() {
        _ if !arg.get_action().takes_values() => format!("{short}`--{long}`"),
        Some(count) if count.min_values() == 0 => format!("{short}`--{long} [{placeholder}]`"),
        _ => format!("{short}`--{long} {placeholder}`"),
    }
}

fn variable(arg: &Arg) -> String {
    arg.get_env().map(|name| format!("`{}`", name.display())).unwrap_or_default()
}

/// The help of an argument, with its possible values and its default.
fn meaning(arg: &Arg) -> String {
    let help = arg.get_long_help().or(arg.get_help()).map(ToString::to_string);
    let mut text = prose(&help.unwrap_or_default());
    if !matches!(arg.get_action(), ArgAction::Set | ArgAction::Append) {
        return text;
    }
    let choices = arg.get_possible_values().into_iter().filter(|it| !it.is_hide_set());
    let choices = Vec::from_iter(choices.map(|it| format!("`{}`", it.get_name())));
    if !choices.is_empty() {
        text += &format!(" [one of: {}]", choices.join(", "));
    }
    if let Some(default) = arg.get_default_values().first().filter(|it| !it.is_empty()) {
        text += &format!(" [default: `{}`]", default.display());
    }
    text
}

/// Text for a terminal, without the signs that Markdown would interpret outside of backticks.
fn prose(text: &str) -> String {
    let text = WITH_VALUES.iter().fold(text.to_owned(), |text, option| {
        outside_code(&text, |part| part.replace(option, &format!("`{option}`")))
    });
    outside_code(&text, |part| {
        let escaped = part.replace('<', "\\<").replace('*', "\\*");
        escaped.split_inclusive(char::is_whitespace).map(option_as_code).collect()
    })
}

/// Changes the parts of a text that are not between backticks.
fn outside_code(text: &str, change: impl Fn(&str) -> String) -> String {
    let mut parts = Vec::from_iter(text.split('`').map(str::to_owned));
    for part in parts.iter_mut().step_by(2) {
        *part = change(part);
    }
    parts.join("`")
}

/// Puts backticks around an option that begins a word. The book would print its dashes as one.
fn option_as_code(word: &str) -> String {
    let end = word.find(|it: char| !it.is_ascii_lowercase() && it != '-').unwrap_or(word.len());
    match word.split_at(end) {
        (option, rest) if option.starts_with("--") => format!("`{option}`{rest}"),
        _ => word.to_owned(),
    }
}

/// Options that help texts name together with a value.
const WITH_VALUES: [&str; 5] = [
    "--partition availability",
    "--partition consistency",
    "--replicas 5",
    "--transport iroh",
    "--transport ws",
];

const UPDATE: &str = "RS2P_WRITE_REFERENCE=1 cargo test --bins reference::";
