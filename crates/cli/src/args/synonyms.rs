//! Suggestions for people who type the commands of croc, etcdctl, redis-cli or a shell.

use std::ffi::OsString;

use clap::error::{ContextKind, ContextValue};
use clap::{Command, Error};
use rs2p_control::values::expiry;
use rs2p_control::words::quote;

/// Suggests the command with the same meaning, if there is one. clap compares only the spelling.
pub(super) fn suggest(mut error: Error, program: Command, words: &[OsString]) -> Error {
    if let Some(line) = meant(program, words) {
        let tip = format!("did you mean `rs2p {line}`?");
        error.remove(ContextKind::SuggestedSubcommand);
        error.insert(ContextKind::Suggested, ContextValue::StyledStrs(vec![tip.into()]));
    }
    error
}

/// Suggests the options that take a time, if `set` has got one after its value.
pub(super) fn name_the_time(mut error: Error) -> Error {
    if let Some(ContextValue::String(time)) = error.get(ContextKind::InvalidArg)
        && expiry(time).is_ok()
    {
        let time = quote(time);
        let tips = [
            format!("--expire {time} deletes the value after that time"),
            format!("--lease {time} keeps other nodes from writing the key for that time"),
        ];
        error.insert(ContextKind::Suggested, ContextValue::StyledStrs(tips.map(Into::into).into()));
    }
    error
}

fn meant(program: Command, words: &[OsString]) -> Option<String> {
    // Parsing still fails if the unknown word follows a command, as in `rs2p network remove`.
    let mut program = program.allow_external_subcommands(true);
    let word = program.try_get_matches_from_mut(words).ok()?.subcommand_name()?.to_lowercase();
    if program.find_subcommand(&word).is_some() {
        return Some(word);
    }
    let (_, line) = SYNONYMS.iter().find(|(known, _)| known.split(' ').any(|it| it == word))?;
    Some((*line).to_owned())
}

/// Words of other programs, and what to type here.
const SYNONYMS: &[(&str, &str)] = &[
    ("receive recv download pull", "fetch LINK"),
    ("upload push", "share PATH"),
    ("start run serve server daemon", "sync"),
    ("shutdown kill", "stop"),
    ("shell repl", "attach"),
    ("read cat show exists", "get KEY"),
    ("mget", "get_many KEY..."),
    ("list dir scan", "ls"),
    ("dbsize count", "len"),
    ("write add store", "set KEY VALUE"),
    ("setex", "set KEY VALUE --expire 10m"),
    ("setnx", "setdefault KEY VALUE"),
    ("txn", "cas KEY OLD NEW"),
    ("incrby", "incr KEY 5"),
    ("decr decrby", "incr KEY -1"),
    ("rm remove unset unlink", "del KEY"),
    ("getdel", "pop KEY"),
    ("subscribe monitor", "watch"),
    ("publish broadcast", "send TEXT"),
    ("elect", "lock KEY -- COMMAND"),
    ("info stats", "status"),
    ("endpoint alarm", "health"),
    ("member nodes cluster", "members"),
    ("snapshot save bgsave", "backup FILE"),
    ("dump", "export"),
    ("keygen", "network new FILE"),
    ("version", "--version"),
];

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn each_synonym_is_unknown_and_its_suggestion_is_a_valid_command_line() {
        let mut program = crate::args::command().no_binary_name(true);
        for (words, line) in SYNONYMS {
            assert!(words.split(' ').all(|it| program.find_subcommand(it).is_none()), "{words}");
            if let Err(error) = program.try_get_matches_from_mut(line.split(' ')) {
                assert!(!error.use_stderr(), "{line}: {error}");
            }
        }
    }
}
