//! `help`, commands that every session has, and what to say of one that does not exist.

use crate::error::{Error, ErrorKind};
use crate::output::{Answer, Output, Style};
use crate::replies::{CommandHelp, Help};
use crate::spec::CommandSpec;
use crate::tables::{BUILT_IN, LAYERS, commands_of};

/// A command that ends something.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Built {
    Quit,
    Stop,
}

pub fn built_in(words: &[String]) -> Option<Built> {
    let [word] = words else { return None };
    match word.as_str() {
        "quit" | "exit" => Some(Built::Quit),
        "stop" => Some(Built::Stop),
        _ => None,
    }
}

pub fn help(commands: &[&CommandSpec], note: &str, name: Option<&str>) -> Answer {
    let all = commands.iter().copied().chain(BUILT_IN);
    let chosen: Vec<_> = all.filter(|spec| name.is_none_or(|name| name == spec.name)).collect();
    if chosen.is_empty() {
        return Err(unknown(name.unwrap_or_default(), commands));
    }
    let mut output = listed(chosen.iter().copied());
    let (for_programs, chosen): (Vec<&CommandSpec>, _) =
        chosen.into_iter().partition(|spec| name.is_none() && spec.is_for_programs());
    let width = chosen.iter().map(|spec| spec.usage().len()).max().unwrap_or(0);
    for spec in chosen {
        let usage = format!("{:width$}", spec.usage());
        output = output.line([(Style::Bold, usage), (Style::Plain, format!("  {}", spec.help))]);
    }
    if !for_programs.is_empty() {
        let names = Vec::from_iter(for_programs.iter().map(|spec| spec.name)).join(", ");
        output = output.line([(Style::Plain, format!("For programs: {names}"))]);
    }
    if name.is_none() {
        let text = format!("Words are quoted as in a shell. {note}");
        output = output.line([(Style::Faint, text)]);
    }
    Ok(output)
}

/// The reply to `help`, without its text.
pub fn listed<'a>(commands: impl IntoIterator<Item = &'a CommandSpec>) -> Output {
    let describe = |spec: &CommandSpec| CommandHelp {
        command: spec.name.to_owned(),
        usage: spec.usage(),
        help: spec.help.to_owned(),
    };
    Output::reply("help").with(Help { commands: commands.into_iter().map(describe).collect() })
}

/// Says what may have been meant.
pub fn unknown(name: &str, commands: &[&CommandSpec]) -> Error {
    let names = || commands.iter().copied().chain(BUILT_IN).map(|spec| spec.name);
    let has = |wanted: &str| names().any(|name| name == wanted);
    let lower = name.to_lowercase();
    let synonym = SYNONYMS.iter().find(|(word, meant)| *word == lower && has(meant));
    let similar = names()
        .map(|known| (strsim::damerau_levenshtein(&lower, known), known))
        .filter(|(distance, known)| *distance <= 1 + known.len() / 4)
        .min();
    let meant = synonym.map(|(_, meant)| *meant).or(similar.map(|(_, known)| known));
    let has_it = |layer: &&str| commands_of(layer).iter().any(|spec| spec.name == name);
    let layers: Vec<_> = LAYERS.into_iter().filter(has_it).collect();
    if !layers.is_empty() {
        let layers = layers.join("` or `rs2p ");
        let hint =
            synonym.map(|(_, meant)| format!("; did you mean `{meant}`?")).unwrap_or_default();
        let text = format!("this node has no command `{name}`: it needs `rs2p {layers}`{hint}");
        return Error::new(ErrorKind::Unsupported, text);
    }
    let name: String = name.chars().take(64).collect();
    let text = match meant {
        Some(meant) => format!("there is no command `{name}`: did you mean `{meant}`?"),
        None => format!("there is no command `{name}`; `help` lists the commands"),
    };
    Error::usage(text)
}

/// What people type who know other programs.
const SYNONYMS: &[(&str, &str)] = &[
    ("put", "set"),
    ("store", "set"),
    ("list", "keys"),
    ("dir", "keys"),
    ("rm", "del"),
    ("remove", "del"),
    ("unset", "del"),
    ("cat", "get"),
    ("read", "get"),
    ("show", "get"),
    ("nodes", "peers"),
    ("who", "peers"),
    ("info", "status"),
    ("stats", "status"),
    ("say", "send"),
    ("msg", "send"),
    ("broadcast", "send"),
    ("join", "connect"),
    ("dial", "connect"),
    ("connect", "join"),
    ("download", "fetch"),
    ("receive", "fetch"),
    ("upload", "share"),
    ("add", "set"),
    ("add", "share"),
    ("?", "help"),
    ("man", "help"),
    ("bye", "quit"),
    ("q", "quit"),
    ("kill", "quit"),
    ("close", "quit"),
];

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn people_see_the_daily_commands_first_and_those_for_programs_on_one_line() {
        for layer in ["sync", "chord"] {
            let output = help(&commands_of(layer), "", None).unwrap();
            let text = output.to_text(false);
            let names = Vec::from_iter(text.lines().filter_map(|line| line.split(' ').next()));
            assert_eq!(names[..2], ["set", "get"]);
            assert!(!names.contains(&"set_if") && text.contains(", set_if, "), "{text}");
            assert!(
                output.read::<Help>().unwrap().commands.iter().any(|it| it.command == "set_if")
            );
        }
    }

    #[test]
    fn a_mistyped_command_gets_the_one_that_was_meant() {
        const COMMANDS: &[CommandSpec] = &[
            CommandSpec::plain("set", ""),
            CommandSpec::plain("keys", ""),
            CommandSpec::plain("status", ""),
        ];
        let commands: Vec<_> = COMMANDS.iter().collect();
        let meant = |word: &str| unknown(word, &commands).text;
        for (word, name) in [("put", "set"), ("SET", "set"), ("statsu", "status"), ("dir", "keys")]
        {
            assert!(meant(word).ends_with(&format!("did you mean `{name}`?")), "{}", meant(word));
        }
        assert!(meant("frobnicate").contains("`help`"));
        assert!(meant("cas").ends_with("it needs `rs2p chord`"), "{}", meant("cas"));
    }
}
