//! The rows of the tables in which each kind of node lists its commands.
//!
//! A row declares all of a command: its name, help and arguments, how those become a [`Command`], and
//! who may run it. Help, completion, subcommands and the checks of tokens are derived from it.

use crate::model::arguments::Arguments;
use crate::model::command::Command;
use crate::model::error::Error;

type Parser = fn(Arguments<'_>) -> Result<Command, Error>;

/// A row of the table.
#[derive(Debug)]
pub(crate) struct CommandSpec {
    pub(crate) name: &'static str,
    /// The command with its arguments.
    pub(crate) usage: &'static str,
    pub(crate) help: &'static str,
    /// The least and the greatest number of arguments.
    pub(crate) arity: (usize, Option<usize>),
    /// What its first argument is.
    pub(crate) completes: Completes,
    /// Whether other commands run while it goes on.
    pub(crate) in_background: bool,
    /// Whether it needs the network: after the start it waits until the node has
    /// caught up.
    pub(crate) needs_network: bool,
    /// Whether its arguments are a text that people type without quotes.
    pub(crate) takes_text: bool,
    /// What a token has to permit; nothing if it works only on the node's machine. It applies to
    /// the commands of this name on all kinds of node.
    pub(crate) right: Option<Right>,
    /// Whether a client that does not know its outcome may run it again.
    pub(crate) is_repeatable: bool,
    /// Nothing for a command that a session runs itself.
    pub(crate) parser: Option<Parser>,
}

/// What a command does with a node that it reaches by URL.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Right {
    Read,
    Write,
    /// It copies the store, with the node's secret identity.
    Backup,
}

impl CommandSpec {
    pub(crate) const fn new(
        name: &'static str,
        usage: &'static str,
        help: &'static str,
        arity: (usize, Option<usize>),
        completes: Completes,
    ) -> Self {
        Self {
            name,
            usage,
            help,
            arity,
            completes,
            in_background: false,
            needs_network: false,
            takes_text: false,
            right: None,
            is_repeatable: false,
            parser: None,
        }
    }

    /// A command without arguments.
    pub(crate) const fn plain(name: &'static str, help: &'static str) -> Self {
        Self::new(name, name, help, (0, Some(0)), Completes::Nothing)
    }

    /// Whether it can have so many arguments.
    pub(crate) fn takes(&self, words: usize) -> bool {
        let (least, most) = self.arity;
        words >= least && most.is_none_or(|most| words <= most)
    }

    /// The command that these arguments stand for.
    pub(crate) fn parse(&self, words: &[String]) -> Result<Command, Error> {
        let Self { name, usage, .. } = *self;
        if !self.takes(words.len()) {
            return Err(Error::usage(format!("usage: {usage}")));
        }
        let parser = self.parser.ok_or_else(|| {
            Error::usage(format!("`{name}` is no call: send it on a connection without `hello`"))
        })?;
        parser(Arguments { name, usage, words })
    }

    /// The same, with the function that reads its arguments.
    pub(crate) const fn parses(self, parser: Parser) -> Self {
        Self { parser: Some(parser), ..self }
    }

    /// The same, but other commands run while it goes on.
    pub(crate) const fn in_background(self) -> Self {
        Self { in_background: true, ..self }
    }

    /// The same, but it waits for the network after the start.
    pub(crate) const fn needs_network(self) -> Self {
        Self { needs_network: true, ..self }
    }

    /// The same, but it changes nothing, and works by URL.
    pub(crate) const fn reads(self) -> Self {
        Self { right: Some(Right::Read), ..self }.repeatable()
    }

    /// The same, but it works by URL with a token that may write.
    pub(crate) const fn writes(self) -> Self {
        Self { right: Some(Right::Write), ..self }
    }

    /// The same, but a second run does no harm, however late the first one takes effect.
    pub(crate) const fn repeatable(self) -> Self {
        Self { is_repeatable: true, ..self }
    }

    /// The same, but its arguments are a text.
    pub(crate) const fn takes_text(self) -> Self {
        Self { takes_text: true, ..self }
    }
}

/// What the first argument of a command can be completed to.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Completes {
    Nothing,
    /// Addresses to dial.
    Addresses,
    /// Ids of peers.
    Peers,
    /// Keys of a dictionary.
    Keys,
    /// Files and directories.
    Paths,
    /// Those that are shared.
    Shared,
}

impl Completes {
    const ALL: [Self; 6] =
        [Self::Nothing, Self::Addresses, Self::Peers, Self::Keys, Self::Paths, Self::Shared];

    /// By which another process names it.
    pub(crate) const fn name(self) -> &'static str {
        match self {
            Self::Nothing => "nothing",
            Self::Addresses => "addresses",
            Self::Peers => "peers",
            Self::Keys => "keys",
            Self::Paths => "paths",
            Self::Shared => "shared",
        }
    }

    pub(crate) fn of_name(name: &str) -> Option<Self> {
        Self::ALL.into_iter().find(|of| of.name() == name)
    }
}
