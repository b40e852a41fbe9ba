//! A subcommand that sends one command to a node.

use rs2p_control::error::Error;
use rs2p_control::key;
use rs2p_control::parameter::{Parameter, Source};
use rs2p_control::tables::forms_of;

use super::value::{path_word, printed_word, value_word};

/// A command with its arguments in the order of its row.
///
/// Keys and values stay as they were typed: their meaning depends on the kind of node, which this
/// process does not know yet, and the node's errors quote them.
#[derive(Debug)]
pub(super) struct Invocation {
    pub(super) name: &'static str,
    pub(super) arguments: Vec<String>,
    /// Each is one word, with its value if it has one.
    pub(super) options: Vec<String>,
}

impl Invocation {
    /// A word of a message that was probably meant as an option.
    pub(super) fn option_in_text(&self) -> Option<&str> {
        let takes_text = forms_of(self.name).iter().any(|(spec, _)| spec.takes_text);
        let mut words = self.arguments.iter().map(String::as_str);
        words.find(|word| takes_text && ["-n", "--node", "--json", "--help"].contains(word))
    }

    /// The line for the node. This reads the files and the input that arguments stand for.
    pub(super) fn into_words(self) -> Result<Vec<String>, Error> {
        let (forms, count) = (forms_of(self.name), self.arguments.len());
        let longest = forms.iter().map(|(spec, _)| Vec::from_iter(spec.arguments()));
        let parameters = longest.max_by_key(Vec::len).unwrap_or_default();
        let mut words = vec![self.name.to_owned()];
        for (argument, parameter) in self.arguments.into_iter().zip(parameters.iter().cycle()) {
            words.push(resolve(parameter, argument)?);
        }
        // An option must not take the place of an argument that is missing.
        if let Some((spec, _)) = forms.iter().find(|(spec, _)| spec.takes(usize::MAX))
            && !self.options.is_empty()
            && !count.is_multiple_of(parameters.len())
        {
            return Err(spec.wrong_usage());
        }
        words.extend(self.options);
        Ok(words)
    }
}

fn resolve(parameter: &Parameter, argument: String) -> Result<String, Error> {
    match (parameter.source, argument.strip_prefix('@')) {
        (Source::Value, _) => value_word(argument),
        (Source::Printed, _) => printed_word(argument),
        (Source::Prefix, _) if argument.starts_with("--") => Ok(key::to_hex(argument.as_bytes())),
        (Source::Path, _) => path_word(argument.as_ref()),
        (Source::TextOrFile, Some(path)) if !path.starts_with('@') => {
            Ok(format!("@{}", path_word(path.as_ref())?))
        }
        (Source::AsTyped | Source::Prefix | Source::TextOrFile, _) => Ok(argument),
        // clap has checked them.
        (Source::Lease | Source::Expiry, _) => Ok(argument),
    }
}
