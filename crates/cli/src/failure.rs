//! Why the program ends without having done its work, and the exit status that says so.

use std::fmt;

use crate::session::{CommandError, ErrorKind, Output};

/// An end that is not a good one. Each kind has an exit status of its own.
#[derive(Debug)]
pub(crate) enum Failure {
    /// Something went wrong: 1.
    Failed(String),
    /// The command line, the environment or the configuration file is wrong: 2, as for what clap
    /// refuses.
    Usage(String),
    /// None of the nodes to begin with was reached: 3.
    Unreachable(String),
    /// Nodes were reached, but of another network: 8.
    OtherNetwork(String),
    /// A command to a running node did not do what it is for. Its text may have been printed.
    Command(ErrorKind, Option<String>),
    /// A program that was run for the user failed: its own exit status.
    Child(u8),
    /// SIGINT, or Ctrl-C at the terminal: 130, as shells have it.
    Interrupted,
    /// The same, and what that means for the work: 130.
    Unfinished(String),
}

impl Failure {
    pub(crate) fn failed(what: impl fmt::Display) -> Self {
        Self::Failed(what.to_string())
    }

    pub(crate) fn command(kind: ErrorKind, text: Option<&str>) -> Self {
        Self::Command(kind, text.map(ToOwned::to_owned))
    }

    /// A command has failed in this process.
    pub(crate) fn of_command(CommandError { text, kind }: CommandError) -> Self {
        Self::Command(kind, Some(text))
    }

    /// The same failure, with its text in a context.
    pub(crate) fn map_text(mut self, context: impl FnOnce(&str) -> String) -> Self {
        if let Self::Failed(text)
        | Self::Usage(text)
        | Self::Unreachable(text)
        | Self::OtherNetwork(text)
        | Self::Command(_, Some(text)) = &mut self
        {
            *text = context(text);
        }
        self
    }

    pub(crate) fn status(&self) -> u8 {
        match self {
            Self::Failed(_) => 1,
            Self::Usage(_) => 2,
            Self::Unreachable(_) => 3,
            Self::OtherNetwork(_) => 8,
            Self::Command(kind, _) => kind.status(),
            Self::Child(status) => *status,
            Self::Interrupted | Self::Unfinished(_) => 130,
        }
    }

    pub(crate) fn kind(&self) -> ErrorKind {
        match self {
            Self::Command(kind, _) => *kind,
            _ => ErrorKind::of_status(self.status().into()),
        }
    }

    /// The error object for programs; nothing when the failure has been printed.
    pub(crate) fn to_output(&self) -> Option<Output> {
        self.text().map(|text| Output::error(text, self.kind(), ""))
    }

    /// What to say about it; nothing when the user knows.
    pub(crate) fn text(&self) -> Option<&str> {
        match self {
            Self::Failed(text)
            | Self::Usage(text)
            | Self::Unreachable(text)
            | Self::OtherNetwork(text)
            | Self::Unfinished(text) => Some(text),
            Self::Command(_, text) => text.as_deref(),
            Self::Child(_) | Self::Interrupted => None,
        }
    }
}
