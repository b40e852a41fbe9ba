//! The configuration file: TOML with the names of the flags as keys, at the top for all nodes, or in
//! a table for one command.

use std::ffi::OsString;
use std::path::{Path, PathBuf};

use clap::error::{ContextKind, ContextValue};
use clap::{Arg, Command, Error, value_parser};
use rs2p_control::text::{self, FaultyLine};
use toml::Spanned;
use toml::de::{DeString, DeTable, DeValue};

use super::{CONFIG, Setting, Source, wrong};

/// What the file sets for the command `name`: in its own table, and at the top. All else in the file
/// is checked, too.
pub(super) fn read(
    path: &Path,
    program: &Command,
    name: &str,
) -> Result<(Vec<Setting>, Vec<Setting>), Error> {
    let text = text(path)?;
    let file = File { path, text: &text, program };
    let document = DeTable::parse(&text).map_err(|error| file.syntax_error(&error))?;
    let (mut own, mut common) = (Vec::new(), Vec::new());
    for (key, value) in document.get_ref() {
        if let DeValue::Table(table) = value.get_ref() {
            let command = file.table(key)?;
            for (key, value) in table {
                let setting = file.setting(command, Source::Table, key, value)?;
                own.extend((command.get_name() == name).then_some(setting));
            }
        } else {
            let command = file.common(key, name)?;
            let setting = file.setting(command, Source::Top, key, value)?;
            common.extend((command.get_name() == name).then_some(setting));
        }
    }
    Ok((own, common))
}

fn text(path: &Path) -> Result<String, Error> {
    let shown = path.display();
    let text = text::read_file(path, MAX_BYTES)
        .map_err(|error| wrong(format!("cannot read the configuration file {shown}: {error}")))?;
    let text = text
        .checked()
        .map_err(|FaultyLine { number, fault }| wrong(format!("{shown}:{number}: {fault}")))?;
    Ok(text.trim_end_matches('\r').replace("\r\n", "\n"))
}

struct File<'a> {
    path: &'a Path,
    text: &'a str,
    program: &'a Command,
}

type Key<'a> = Spanned<DeString<'a>>;

impl<'a> File<'a> {
    /// File and line of a key.
    fn place(&self, key: &Key<'_>) -> String {
        format!("{}:{}", self.path.display(), self.lines_before(key.span().start) + 1)
    }

    fn lines_before(&self, at: usize) -> usize {
        self.text.get(..at).unwrap_or_default().matches('\n').count()
    }

    /// The command that a table is for.
    fn table(&self, key: &Key<'_>) -> Result<&'a Command, Error> {
        nodes(self.program).find(|it| it.get_name() == &**key.get_ref()).ok_or_else(|| {
            let names: Vec<_> = nodes(self.program).map(Command::get_name).collect();
            let (place, key) = (self.place(key), key.get_ref());
            wrong(format!("{place}: unknown table `{key}`: there are {}", names.join(", ")))
        })
    }

    /// A command to which an option at the top applies: `name`, if it has the option.
    fn common(&self, key: &Key<'_>, name: &str) -> Result<&'a Command, Error> {
        let id = key.get_ref().replace('-', "_");
        let has_it = |it: &&Command| it.get_arguments().any(|arg| *arg.get_id() == *id);
        let mut commands: Vec<_> = nodes(self.program).filter(has_it).collect();
        commands.sort_by_key(|it| it.get_name() != name);
        match commands[..] {
            [] => Ok(self.program.find_subcommand(name).unwrap_or(self.program)),
            // It has the options of all nodes, and no others.
            [first, ..] if commands.iter().any(|it| it.get_name() == "mesh") => Ok(first),
            // All nodes that keep data have it.
            [first, ..] if id == "store" => Ok(first),
            [first, ..] => Err(wrong(format!(
                "{}: `{id}` is not an option of all nodes: move it to a table such as [{}]",
                self.place(key),
                first.get_name()
            ))),
        }
    }

    fn setting(
        &self,
        command: &Command,
        source: Source,
        key: &Key<'_>,
        value: &Spanned<DeValue<'_>>,
    ) -> Result<Setting, Error> {
        let place = self.place(key);
        let arg = find(command, key).ok_or_else(|| unknown(&place, command, key.get_ref()))?;
        let values: Option<Vec<_>> = match value.get_ref() {
            DeValue::Array(list) => list.iter().map(|value| typed(value.get_ref())).collect(),
            value => typed(value).map(|value| vec![value]),
        };
        let values = values.ok_or_else(|| {
            wrong(format!("{place}: expected text, a whole number, true, false, or a list of them"))
        })?;
        let is_path = arg.get_value_parser().type_id() == value_parser!(PathBuf).type_id()
            || arg.get_id() == "share";
        let locate = |value: OsString| match is_path {
            true => self.locate(value.into(), &place).map(OsString::from),
            false => Ok(value),
        };
        let values = values.into_iter().map(locate).collect::<Result<_, _>>()?;
        Setting::new(command, arg, values, (source, place))
    }

    /// A relative path starts at the directory of this file if it, or else its directory, exists only
    /// there. All others start at the working directory, on which services rely. A path that exists
    /// in both places is refused: it could select the key or the store of another network.
    fn locate(&self, path: PathBuf, place: &str) -> Result<PathBuf, Error> {
        let base = self.path.parent().unwrap_or(self.path);
        if let [Ok(here), Ok(there)] = [&path, &base.join(&path)].map(std::fs::canonicalize)
            && here != there
        {
            let [path, here, there] = [&path, &here, &there].map(|path| path.display());
            return Err(wrong(format!(
                "{place}: `{path}` could mean {here} or {there}: write an absolute path"
            )));
        }
        let is_here = |part: &Path| part.as_os_str().is_empty() || part.exists();
        let mut absent = path.ancestors().take(2).take_while(|part| !is_here(part));
        let is_beside = absent.any(|part| base.join(part).exists());
        Ok(if is_beside { base.join(&path) } else { path })
    }

    fn syntax_error(&self, error: &toml::de::Error) -> Error {
        let before = self.lines_before(error.span().unwrap_or_default().start);
        let line = self.text.lines().nth(before).unwrap_or_default();
        let odd = |it: &char| "“”„‘’".contains(*it) || it.is_whitespace() && !it.is_ascii();
        let hint = line
            .chars()
            .find(odd)
            .map(|it| format!("; the line contains {it:?}: use straight quotes and plain spaces"));
        let (path, reason) = (self.path.display(), error.message().trim_end());
        wrong(format!("{path}:{}: {reason}{}", before + 1, hint.unwrap_or_default()))
    }
}

/// The commands that run a node.
fn nodes(program: &Command) -> impl Iterator<Item = &Command> {
    program.get_subcommands().filter(|it| it.get_arguments().any(|arg| arg.get_id() == CONFIG))
}

/// The option of this name. Flags have dashes; keys may have underscores instead.
fn find<'a>(command: &'a Command, key: &Key<'_>) -> Option<&'a Arg> {
    let flag = key.get_ref().replace('_', "-");
    let mut args = command.get_arguments().filter(|arg| arg.get_id() != CONFIG);
    args.find(|arg| {
        arg.get_long() == Some(&flag)
            || arg.get_all_aliases().is_some_and(|aliases| aliases.contains(&&*flag))
    })
}

fn unknown(place: &str, command: &Command, key: &str) -> Error {
    // clap finds what is similar.
    let flag = format!("--{}", key.replace('_', "-"));
    let error = command.clone().no_binary_name(true).try_get_matches_from([flag]).err();
    let hint = match error.as_ref().and_then(|error| error.get(ContextKind::SuggestedArg)) {
        Some(ContextValue::String(flag)) => {
            format!("did you mean `{}`?", flag.trim_start_matches('-').replace('-', "_"))
        }
        _ => format!("`rs2p {} --help` lists the options", command.get_name()),
    };
    wrong(format!("{place}: unknown key `{key}`; {hint}"))
}

/// A value as it would be typed.
fn typed(value: &DeValue<'_>) -> Option<OsString> {
    Some(match value {
        DeValue::String(text) => text.as_ref().into(),
        DeValue::Integer(number) => number.to_string().into(),
        DeValue::Boolean(switch) => switch.to_string().into(),
        _ => return None,
    })
}

/// Far more than all options take.
const MAX_BYTES: usize = 1 << 20;
