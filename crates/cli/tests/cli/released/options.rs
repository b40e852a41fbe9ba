//! Commands, flags, their possible values, variables and configuration keys.

use std::fs;
use std::process::Stdio;

use tempfile::TempDir;

use super::{Listing, check};
use crate::node::{output, rs2p};

#[test]
fn commands_flags_variables_and_configuration_keys_remain() {
    let observe = || {
        let mut listing = Listing::new();
        read_help(&[], &mut listing);
        listing
    };
    check("options", observe, |line, _| is_accepted(line));
}

/// Adds what the help of a command and of its subcommands shows, as `COMMAND: KIND NAME`.
fn read_help(command: &[&str], listing: &mut Listing) {
    let help = String::from_utf8(output(&[command, &["--help"]].concat()).stdout).unwrap();
    let name = [&["rs2p"], command].concat().join(" ");
    let mut facts = vec!["command".to_owned()];
    let (mut section, mut flag, mut value) = ("", "", "");
    for line in help.lines().filter(|line| !line.trim().is_empty()) {
        let (text, indent) = (line.trim(), line.len() - line.trim_start().len());
        let mut flags = Vec::new();
        if indent == 0 {
            section = line;
        } else if lists_commands(command, section) && indent == 2 && !text.starts_with("help ") {
            read_help(&[command, &[text.split(' ').next().unwrap()]].concat(), listing);
        } else if indent <= 6 && text.starts_with('-') && !text.starts_with("- ") {
            let usage = text.split("  ").next().unwrap();
            flags.extend(usage.split([' ', ',', '.', '[']).filter(|word| word.starts_with('-')));
            flag = flags.last().unwrap();
            value = if usage.contains(" <") { " VALUE" } else { "" };
        }
        let listed = |label: &str| {
            let list = text.split_once(label).map(|(_, rest)| rest.split(']').next().unwrap());
            list.into_iter().flat_map(|list| list.split(", "))
        };
        flags.extend(listed("[alias: ").chain(listed("[aliases: ")));
        facts.extend(flags.iter().map(|flag| format!("flag {flag}{value}")));
        let choices = text.strip_prefix("- ").and_then(|it| it.split(':').next());
        let choices = listed("[possible values: ").chain(choices).filter(|_| !value.is_empty());
        facts.extend(choices.map(|choice| format!("choice {flag} {choice}")));
        let variables = listed("[env: ").take(1).map(|it| it.trim_end_matches('='));
        facts.extend(variables.map(|variable| format!("variable {variable}")));
        if help.contains("--config <") {
            let keys = flags.iter().filter_map(|flag| flag.strip_prefix("--"));
            let keys = keys.flat_map(|key| [key.to_owned(), key.replace('-', "_")]);
            let keys: Listing = keys.filter(|key| is_key(command[0], key)).collect();
            facts.extend(keys.iter().map(|key| format!("key {key}")));
        }
    }
    listing.extend(facts.iter().map(|fact| format!("{name}: {fact}")));
}

/// The program's own help has a heading for each group of commands.
fn lists_commands(command: &[&str], section: &str) -> bool {
    let is_group =
        section.ends_with(':') && section != "Options:" && !section.starts_with("A dictionary");
    section == "Commands:" || command.is_empty() && is_group
}

/// Whether the program accepts something that its help does not show.
fn is_accepted(line: &str) -> bool {
    let (command, fact) = line.split_once(": ").unwrap();
    let command: Vec<_> = command.split(' ').skip(1).collect();
    let run = |more: &[&str]| output(&[&command, more].concat());
    let fails_with =
        |more: &[&str], text| String::from_utf8_lossy(&run(more).stderr).contains(text);
    match fact.split(' ').collect::<Vec<_>>()[..] {
        ["command"] => run(&["--help"]).status.success(),
        ["flag", flag] => run(&[flag, "--help"]).status.success(),
        ["flag", flag, "VALUE"] => fails_with(&[flag], "a value is required"),
        ["choice", flag, choice] => run(&[flag, choice, "--help"]).status.success(),
        ["key", key] => is_key(command[0], key),
        ["variable", name] => is_variable(&command, name),
        _ => panic!("{line}"),
    }
}

/// No option takes a fraction, and the error says so only for a known key. So no node starts.
fn is_key(command: &str, key: &str) -> bool {
    let directory = TempDir::new().unwrap();
    fs::write(directory.path().join("a.toml"), format!("[{command}]\n{key} = 0.5")).unwrap();
    let done = rs2p(&directory, &[command, "--config", "a.toml"]).stdin(Stdio::null()).output();
    String::from_utf8_lossy(&done.unwrap().stderr).contains("expected text")
}

/// Only a variable that the program reads can be rejected. A directory as store stops the node.
fn is_variable(command: &[&str], name: &str) -> bool {
    let directory = TempDir::new().unwrap();
    let mut program = rs2p(&directory, &[command, &["--store", "."]].concat());
    let done = program.env(name, "not valid").stdin(Stdio::null()).output().unwrap();
    String::from_utf8_lossy(&done.stderr).contains(name)
}
