//! The line editor at a terminal: history, completion, and what is output above the line.

use std::borrow::Cow;
use std::cell::Cell;
use std::path::PathBuf;
use std::sync::mpsc as blocking;
use std::{env, fs, io};

use rs2p_control::parameter::Completes;
use rs2p_control::spec::CommandSpec;
use rs2p_control::words::has_link;
use rs2p_host::streams::input::{Input, Inputs, Typed};
use rustyline::completion::Completer;
use rustyline::error::ReadlineError;
use rustyline::highlight::Highlighter;
use rustyline::hint::{Hint, Hinter};
use rustyline::history::FileHistory;
use rustyline::validate::Validator;
use rustyline::{CompletionType, Config, Context, ExternalPrinter};
use tokio::sync::mpsc;

use crate::term::stdout::shows_colours;

/// An editor that does not read yet.
pub(crate) struct Editor {
    editor: rustyline::Editor<Helper, FileHistory>,
    saves_history: bool,
}

/// Writes above the line that is being edited.
pub(crate) struct Above {
    printer: Box<dyn ExternalPrinter + Send>,
    columns: u16,
}

impl Above {
    pub(crate) fn print(&mut self, text: String) -> io::Result<()> {
        self.printer.print(text).map_err(io::Error::other)
    }

    /// How wide the terminal was at the start.
    pub(crate) const fn columns(&self) -> u16 {
        self.columns
    }
}

impl Editor {
    /// Opens the terminal; nothing when it is too simple for an editor.
    pub(crate) fn open() -> Option<(Self, Above)> {
        let config = Config::builder()
            .completion_type(CompletionType::List)
            .history_ignore_space(true)
            .max_history_size(HISTORY)
            .ok()?
            .build();
        let mut editor = rustyline::Editor::with_config(config).ok()?;
        let above = editor.create_external_printer().ok()?;
        let columns = editor.dimensions().map_or(80, |(columns, _)| columns);
        Some((Self { editor, saves_history: true }, Above { printer: Box::new(above), columns }))
    }

    /// Whether lines are written to the history file. They can contain values.
    pub(crate) fn saving_history(self, saves_history: bool) -> Self {
        Self { saves_history, ..self }
    }

    /// Reads in a thread of its own, which ends with the program. It shows the prompt again once a
    /// line has been dealt with. `candidates` completes arguments.
    pub(crate) fn read(
        self,
        commands: Vec<&'static CommandSpec>,
        candidates: impl Fn(Completes, &str) -> Vec<String> + Send + 'static,
    ) -> Inputs {
        let (queue, typed) = mpsc::channel(1);
        let Self { mut editor, saves_history } = self;
        editor.set_helper(Some(Helper {
            commands,
            candidates: Box::new(candidates),
            is_blank: Cell::new(true),
            coloured: shows_colours(&io::stdout()),
        }));
        let history = saves_history.then(history_file).flatten();
        if let Some(file) = &history {
            // There is none the first time.
            let _ = editor.load_history(file);
        }
        std::thread::spawn(move || {
            loop {
                let read = editor.readline("> ");
                if let Some(line) = read.as_deref().ok().filter(|line| !has_link(line)) {
                    // A session without a history is a session all the same.
                    let _ = editor.add_history_entry(line);
                }
                let inputs = match read {
                    // Pasted text can hold several lines.
                    Ok(text) if text.contains(['\n', '\r']) => {
                        let lines = text.split(['\n', '\r']).filter(|line| !line.trim().is_empty());
                        lines.map(|line| Input::Line(line.to_owned())).collect()
                    }
                    Ok(line) => vec![Input::Line(line)],
                    Err(ReadlineError::Interrupted) => {
                        if editor.helper().is_some_and(|helper| !helper.is_blank.replace(true)) {
                            // As in a shell: away with the line.
                            continue;
                        }
                        vec![Input::Interrupt]
                    }
                    Err(ReadlineError::Eof) => vec![Input::End],
                    Err(error) => {
                        vec![
                            Input::Wrong(format!("the terminal cannot be read: {error}")),
                            Input::End,
                        ]
                    }
                };
                for input in inputs {
                    let goes_on = matches!(input, Input::Line(_) | Input::Wrong(_));
                    if let (Input::Line(_), Some(file)) = (&input, &history) {
                        // A session without a history is a session all the same.
                        let _ = editor.append_history(file);
                    }
                    let (done, wait) = blocking::channel();
                    if queue.blocking_send(Typed { input, done: Some(done), turn: None }).is_err()
                        || !goes_on
                    {
                        return;
                    }
                    let _ = wait.recv();
                }
            }
        });
        Inputs::new(typed)
    }
}

/// Gives the terminal back as it was, whatever ends the program.
pub(crate) struct Terminal {
    #[cfg(unix)]
    before: Option<nix::sys::termios::Termios>,
}

impl Terminal {
    #[cfg(unix)]
    pub(crate) fn remember() -> Self {
        Self { before: nix::sys::termios::tcgetattr(io::stdin()).ok() }
    }

    #[cfg(not(unix))]
    pub(crate) fn remember() -> Self {
        Self {}
    }
}

#[cfg(unix)]
impl Drop for Terminal {
    fn drop(&mut self) {
        use std::io::Write as _;

        use nix::sys::termios::{SetArg, tcgetattr, tcsetattr};
        let Some(before) = &self.before else { return };
        if tcgetattr(io::stdin()).is_ok_and(|now| now.local_flags != before.local_flags) {
            // A line was being edited: leave it, and end the mode in which pasted text is marked.
            let _ = tcsetattr(io::stdin(), SetArg::TCSADRAIN, before);
            let _ = io::stdout().write_all(b"\x1b[?2004l\n");
        }
    }
}

/// What may stand in a place where so much is typed already.
type Candidates = dyn Fn(Completes, &str) -> Vec<String> + Send;

/// What the editor knows about the commands.
struct Helper {
    commands: Vec<&'static CommandSpec>,
    candidates: Box<Candidates>,
    /// Whether the line was empty when it was last looked at.
    is_blank: Cell<bool>,
    coloured: bool,
}

impl rustyline::Helper for Helper {}

impl Validator for Helper {}

impl Completer for Helper {
    type Candidate = String;

    fn complete(
        &self,
        line: &str,
        at: usize,
        _: &Context<'_>,
    ) -> rustyline::Result<(usize, Vec<String>)> {
        let before = &line[..at];
        let start = before.trim_end_matches(|it: char| !it.is_whitespace()).len();
        let (done, begun) = before.split_at(start);
        let mut before = done.split_whitespace();
        let mut words = match (before.next(), before.next()) {
            (None, _) => {
                let names = self.commands.iter().map(|spec| spec.name);
                names.chain(["help", "quit"]).map(|name| format!("{name} ")).collect()
            }
            // Only the first argument.
            (Some(_), Some(_)) => Vec::new(),
            (Some("help"), None) => self.commands.iter().map(|spec| spec.name.to_owned()).collect(),
            (Some(name), None) => match self.commands.iter().find(|spec| spec.name == name) {
                Some(spec) => (self.candidates)(spec.completes(), begun),
                None => Vec::new(),
            },
        };
        words.retain(|word| word.starts_with(begun));
        Ok((start, words))
    }
}

impl Hinter for Helper {
    type Hint = Arguments;

    fn hint(&self, line: &str, at: usize, _: &Context<'_>) -> Option<Arguments> {
        self.is_blank.set(line.is_empty());
        let name = line.strip_suffix(' ').filter(|_| at == line.len())?;
        let spec = self.commands.iter().find(|spec| spec.name == name)?;
        spec.usage().strip_prefix(line).map(|rest| Arguments(rest.to_owned()))
    }
}

/// What may follow a command's name: shown, and not to be inserted.
struct Arguments(String);

impl Hint for Arguments {
    fn display(&self) -> &str {
        &self.0
    }

    fn completion(&self) -> Option<&str> {
        None
    }
}

impl Highlighter for Helper {
    fn highlight_hint<'h>(&self, hint: &'h str) -> Cow<'h, str> {
        if self.coloured { format!("\x1b[2m{hint}\x1b[0m").into() } else { hint.into() }
    }
}

/// Where lines are remembered between sessions, in a directory that is made if need be.
fn history_file() -> Option<PathBuf> {
    let set = |name: &str| env::var_os(name).filter(|value| !value.is_empty()).map(PathBuf::from);
    let base = set("XDG_STATE_HOME")
        .or_else(|| set("LOCALAPPDATA"))
        .or_else(|| env::home_dir().map(|home| home.join(".local/state")))?;
    let directory = base.join("rs2p");
    fs::create_dir_all(&directory).ok()?;
    Some(directory.join("history"))
}

/// Lines to remember.
const HISTORY: usize = 1_000;
