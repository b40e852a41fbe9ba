//! The arguments of a subcommand, and the options that stand in the place of a value.
//!
//! A value is often a user's text, so its content never selects a file or a type. An option does:
//! `set KEY --file PATH`, `cas KEY --json-value null NEW`.

use std::ffi::OsString;

use clap::error::ErrorKind;
use clap::{Arg, ArgAction, ArgMatches, ValueHint};
use rs2p_control::parameter::{Parameter, Source};

/// A key, a value or another argument, as it was typed.
#[derive(Debug)]
pub(super) struct Argument {
    pub(super) word: String,
    /// The option before the word.
    pub(super) form: Option<Form>,
}

/// How the word of a value is read.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Form {
    Text,
    File,
    Json,
}

impl Form {
    const ALL: [Self; 3] = [Self::Text, Self::File, Self::Json];

    /// The forms that a parameter can have; none unless it is a value.
    pub(super) fn of(parameter: &Parameter) -> &'static [Self] {
        match parameter.source {
            Source::Value | Source::Printed => &Self::ALL,
            Source::Text | Source::TextOrFile => &[Self::Text, Self::File],
            Source::Object => &[Self::File, Self::Json],
            Source::AsTyped | Source::Prefix | Source::Path | Source::Lease | Source::Expiry => &[],
        }
    }

    /// Its option, which is also its id in the matches.
    pub(super) const fn option(self) -> &'static str {
        match self {
            Self::Text => "--text",
            Self::File => "--file",
            Self::Json => "--json-value",
        }
    }

    pub(super) const fn placeholder(self) -> &'static str {
        match self {
            Self::Text => "TEXT",
            Self::File => "PATH",
            Self::Json => "JSON",
        }
    }

    /// What its option stands for.
    pub(super) const fn meaning(self) -> &'static str {
        match self {
            Self::Text => "this text, whatever it begins with",
            Self::File => "the contents of this file, or of standard input for -",
            Self::Json => "this JSON value",
        }
    }

    fn to_arg(self) -> Arg {
        Arg::new(self.option())
            .long(self.option().trim_start_matches('-'))
            .value_name(self.placeholder())
            .help(format!("Instead of a plain argument: {}", self.meaning()))
            .action(ArgAction::Append)
            .allow_hyphen_values(true)
            .value_hint(if self == Self::File { ValueHint::FilePath } else { ValueHint::Other })
    }
}

/// The argument for a parameter that has its own line in the help.
pub(super) fn positional(parameter: &Parameter) -> Arg {
    let arg = Arg::new(parameter.name).help(parameter.meaning);
    let arg = match Form::of(parameter) {
        [] => arg.required(!parameter.is_optional),
        forms => arg
            .required_unless_present_any(forms.iter().map(|form| form.option()))
            .allow_hyphen_values(true),
    };
    if parameter.is_list() { arg.num_args(1..).trailing_var_arg(true) } else { arg }
}

/// The forms that one of these parameters can have.
pub(super) fn forms_among(parameters: &[&Parameter]) -> Vec<Form> {
    let is_taken = |form: &Form| parameters.iter().any(|it| Form::of(it).contains(form));
    Form::ALL.into_iter().filter(is_taken).collect()
}

/// The options that can stand for one of these parameters.
pub(super) fn value_options(parameters: &[&Parameter]) -> Vec<Arg> {
    forms_among(parameters).into_iter().map(Form::to_arg).collect()
}

/// The positional arguments with these ids, and the values of options, in the order of the command line.
pub(super) fn in_order(
    matches: &ArgMatches,
    ids: impl IntoIterator<Item = &'static str>,
) -> Vec<Argument> {
    let positionals = ids.into_iter().map(|id| (id, None));
    let mut placed = Vec::new();
    for (id, form) in positionals.chain(Form::ALL.map(|form| (form.option(), Some(form)))) {
        let Ok(Some(words)) = matches.try_get_many::<String>(id) else { continue };
        let arguments = words.map(|word| Argument { word: word.clone(), form });
        placed.extend(matches.indices_of(id).into_iter().flatten().zip(arguments));
    }
    placed.sort_by_key(|(index, _)| *index);
    placed.into_iter().map(|(_, argument)| argument).collect()
}

/// Refuses `--file=PATH` and the like. In `rs2p set KEY "$text"`, one word of text must not select a file or a type.
pub(crate) fn check_two_words(matches: &ArgMatches, words: &[OsString]) -> Result<(), clap::Error> {
    for Argument { word, form } in in_order(matches, []) {
        let Some(form) = form else { continue };
        let (option, placeholder) = (form.option(), form.placeholder());
        if words.contains(&format!("{option}={word}").into()) {
            let text = format!(
                "write `{option} {placeholder}` as two words, without `=`. If this word is the \
                 text of the value, put --text before it\n"
            );
            return Err(clap::Error::raw(ErrorKind::InvalidValue, text));
        }
    }
    Ok(())
}

/// Whether a word is one of the options that stand for a value.
pub(super) fn is_value_option(word: &str) -> bool {
    Form::ALL.iter().any(|form| form.option() == word)
}
