//! A line of a session, as the words of a command.

use crate::names::{IMPORT_CHECK, IMPORT_LINES};
use crate::spec::CommandSpec;
use crate::words::{WordError, Words, split};

/// The words of a command line, its name first.
///
/// A line that begins with `[` is a JSON array of words, for programs that do not want to quote. At a
/// terminal the text of a message needs no quotes either: `send it's me`. A line that begins with `#`
/// is a comment, and has no words.
pub fn words_of(
    line: &str,
    is_terminal: bool,
    commands: &[&CommandSpec],
) -> Result<Vec<String>, WordError> {
    match line.trim_start().chars().next() {
        Some('#') => return Ok(Vec::new()),
        Some('[') => return of_array(line).map_err(|error| WordError::Array { error }),
        _ => {}
    }
    let (name, text) = line.trim().split_once(char::is_whitespace).unwrap_or((line.trim(), ""));
    let is_text = commands.iter().any(|spec| spec.name == name && spec.takes_text);
    let mut words = if is_terminal && is_text {
        [vec![name.to_owned()], split_text(text)].concat()
    } else {
        split(line)?
    };
    if let Some(name) = words.first_mut()
        && let Some((_, meant)) = ALIASES.iter().find(|(alias, _)| alias == name)
    {
        *name = (*meant).to_owned();
    }
    Ok(words)
}

/// Checks the last line of a connection or a pipe, if no newline follows it.
///
/// # Errors
/// The line can be the beginning of another command, as `clear users/` is of `clear users/old/`.
pub fn check_unterminated(line: &str) -> Result<(), &'static str> {
    let line = line.trim();
    // An array shows its own end, and the other lines have no arguments to lose.
    if line.starts_with(['[', '#']) || matches!(line, "" | "quit" | "exit" | "stop") {
        return Ok(());
    }
    Err("the last line may be cut off, so it was not run: end each command with a newline")
}

fn of_array(line: &str) -> Result<Vec<String>, serde_json::Error> {
    serde_json::from_str(line).map(|Words(words)| words)
}

/// Splits text at white space. A word is quoted only if a quote begins it and one ends it.
fn split_text(text: &str) -> Vec<String> {
    let mut words = Vec::new();
    let mut rest = text.trim();
    while let Some(first) = rest.chars().next() {
        let quoted = rest[first.len_utf8()..].find(first).filter(|_| matches!(first, '\'' | '"'));
        let quoted = quoted
            .map(|length| rest[1..].split_at(length))
            .filter(|(_, after)| after[1..].chars().next().is_none_or(char::is_whitespace));
        let (word, after) = match quoted {
            Some((word, after)) => (word, &after[1..]),
            None => rest.split_at(rest.find(char::is_whitespace).unwrap_or(rest.len())),
        };
        words.push(word.to_owned());
        rest = after.trim_start();
    }
    words
}

/// Other names of commands.
const ALIASES: &[(&str, &str)] = &[("delete", "del"), ("exit", "quit")];

/// Bytes of a line: a message of 16 MiB in hexadecimal, with room to spare.
pub const MAX_LINE: usize = 34 << 20;

/// Bytes of a line that [is a step of an import](is_import).
pub const MAX_IMPORT_LINE: usize = 1 << 30;

/// Whether a line begins as the steps of `rs2p import` do. Their record can be a map of any size.
pub fn is_import(line: &[u8]) -> bool {
    let name = line.strip_prefix(b"[\"").unwrap_or_default();
    [IMPORT_CHECK, IMPORT_LINES].iter().any(|step| name.starts_with(step.as_bytes()))
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::words::{MAX_WORDS, join};

    #[test]
    fn a_message_needs_no_quotes_at_a_terminal() {
        const SEND: CommandSpec = CommandSpec::plain("send", "").takes_text();
        let words_of = |line: &str| words_of(line, true, &[&SEND]).unwrap();
        assert_eq!(words_of("send it's  Bob's"), ["send", "it's", "Bob's"]);
        assert_eq!(
            words_of("send 'two words' \"and two\" don't 'open"),
            ["send", "two words", "and two", "don't", "'open"]
        );
        assert_eq!(words_of(r"send C:\dir '' ' é'é"), ["send", r"C:\dir", "", "'", "é'é"]);
        assert_eq!(words_of("delete 'a b'"), ["del", "a b"]);
        assert_eq!(words_of(r#"["send","two\nlines"]"#), ["send", "two\nlines"]);
    }

    #[test]
    fn a_line_that_begins_with_a_number_sign_is_a_comment() {
        assert!(words_of("  # don't run this", false, &[]).unwrap().is_empty());
        assert_eq!(words_of("send #1", false, &[]).unwrap(), ["send", "#1"]);
    }

    #[test]
    fn a_line_without_a_newline_passes_only_if_it_cannot_have_lost_anything() {
        for line in ["", "# a comment", "quit", "stop\r", r#"["clear","users/"]"#] {
            assert_eq!(check_unterminated(line), Ok(()), "{line}");
        }
        for line in ["clear users/", "set limit 25", "set note 'quoted'", "popitem"] {
            assert!(check_unterminated(line).is_err(), "{line}");
        }
    }

    #[test]
    fn words_are_counted_while_a_line_is_split() {
        let array = format!("[{}\"\"]", "\"\",".repeat(MAX_WORDS));
        for line in ["a ".repeat(MAX_WORDS + 2), array] {
            assert!(words_of(&line, false, &[]).unwrap_err().to_string().contains("500000 words"));
        }
    }

    proptest::proptest! {
        #[test]
        fn any_words_come_back_from_both_forms_of_a_line(
            words in proptest::collection::vec("[ '\"\\\\$`#\t\na\u{a0}]{0,6}", 0..4),
        ) {
            let words = [vec!["set".to_owned()], words].concat();
            for line in [join(&words), serde_json::json!(words).to_string()] {
                assert_eq!(words_of(&line, false, &[]).unwrap(), words, "{line}");
            }
        }
    }
}
