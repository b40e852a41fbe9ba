//! What a layer brings to a session: a table of commands, what they do, and events.

use std::sync::Arc;
use std::time::Duration;

use async_trait::async_trait;
use futures_util::future::BoxFuture;
use futures_util::stream::BoxStream;
use rs2p_base::net::{NetProblem, RecvError};
use rs2p_mesh::{LockGuard, WatchEvent};
use rs2p_store::StoreError;
use tokio::sync::watch;

use super::error_kind::ErrorKind;
use super::output::Output;
use super::progress::Progress;
use crate::failure::Failure;
use crate::monitor::Monitored;

/// A node of some layer. A layer that owns another passes on the commands it does not know.
///
/// A session uses it as a trait object, so that the session is compiled once for all layers.
#[async_trait]
pub(crate) trait Layer: Monitored + Send + Sync + 'static {
    /// The name of the command that runs such a node.
    fn name(&self) -> &'static str;

    /// The command that connects to nodes. The option of the same name runs it at the start, as
    /// `--bootstrap` runs the command of that name.
    fn entry(&self) -> &'static str;

    /// What `help` says of the words in its list.
    fn note(&self) -> &'static str;

    /// The keys that begin with a prefix, and then their changes. The stream is read at the pace of
    /// its reader. It contains the last value of every key, or `WatchEvent::Missed`. Unless it `lists`,
    /// it may omit the current values.
    async fn watch(&self, prefix: &[u8], lists: bool) -> Result<Changes, CommandError> {
        let _ = (prefix, lists);
        let name = self.name();
        let text = format!(
            "a {name} node does not report changes of keys: use `rs2p sync` or `rs2p chord`"
        );
        Err(CommandError::new(ErrorKind::Unsupported, text))
    }

    /// The table of commands, in the order in which they are listed.
    fn commands(&self) -> Vec<&'static CommandSpec>;

    /// The event `ready`, once the node listens.
    fn ready(&self) -> Output;

    /// The command line of a second node that connects to this one.
    fn invitation(&self) -> String;

    /// Called once the first attempts to connect have ended.
    fn begun(&self) {}

    /// Commands to run before any that is typed.
    fn first_commands(&self) -> Vec<Vec<String>> {
        Vec::new()
    }

    /// How many nodes this one is connected to.
    fn peer_count(&self) -> usize;

    /// Whether its operator has given up the nodes that it cannot reach, so that it needs no peer to answer.
    fn has_recovered(&self) -> bool {
        false
    }

    /// Waits until the node can answer for its network: at once for a node that is alone.
    async fn caught_up(&self);

    /// Runs a command of the table; the number of words has been checked.
    async fn run(&self, call: Call<'_>) -> Result<Output, CommandError>;

    /// Runs a command as [`run`](Self::run), but gives what is left to wait for: later commands run
    /// meanwhile, and answers keep their order. Nothing for commands that have no such form.
    async fn run_ahead(&self, call: Call<'_>) -> Option<Result<Ahead, CommandError>> {
        let _ = call;
        None
    }

    /// Takes the lock of a key; nothing if others have held it for `wait`. Cancel safe.
    async fn lock(
        &self,
        key: &[u8],
        lease: Duration,
        wait: Option<Duration>,
    ) -> Result<Option<LockGuard>, CommandError> {
        let _ = (key, lease, wait);
        let text = format!(
            "a node of `rs2p {}` has no locks: they need `rs2p chord` or `rs2p sync`",
            self.name()
        );
        Err(CommandError::new(ErrorKind::Unsupported, text))
    }

    /// Why data cannot be written to the disk at the moment, if it cannot.
    fn store_problems(&self) -> watch::Receiver<Option<Arc<StoreError>>>;

    /// What keeps the node from its network at the moment, as far as this machine is at fault.
    fn network_problems(&self) -> watch::Receiver<Vec<NetProblem>>;

    /// Asks the network for the events that cost it something, as long as the result exists.
    fn subscribe(&self) -> Interest {
        None
    }

    /// The next event; `None` when the node has stopped.
    async fn next_event(&self) -> Option<Output>;

    /// What can complete an argument that begins so. Other words do no harm: they are filtered out.
    fn candidates(&self, of: Completes, begun: &str) -> Vec<String>;

    /// Completes when the node has stopped by itself.
    async fn stopped(&self);

    /// Stops the node in an orderly way. It fails when something is lost by that.
    async fn close(&self) -> Result<(), Failure>;
}

/// Keeps a subscription to events alive.
pub(crate) type Interest = Option<Box<dyn Send + Sync>>;

/// The events of a watch, until the node stops.
pub(crate) type Changes = BoxStream<'static, WatchEvent>;

/// A command that is done but for a wait, such as that for the disk.
pub(crate) struct Ahead {
    pub(crate) output: Output,
    pub(crate) wait: BoxFuture<'static, Result<(), CommandError>>,
}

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
    /// [caught up](Layer::caught_up).
    pub(crate) needs_network: bool,
    /// Whether its arguments are a text that people type without quotes.
    pub(crate) takes_text: bool,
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

    /// The same, but other commands run while it goes on.
    pub(crate) const fn in_background(self) -> Self {
        Self { in_background: true, ..self }
    }

    /// The same, but it waits for the network after the start.
    pub(crate) const fn needs_network(self) -> Self {
        Self { needs_network: true, ..self }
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

/// A command as it was typed.
#[derive(Clone, Copy)]
pub(crate) struct Call<'a> {
    pub(crate) name: &'static str,
    pub(crate) words: &'a [String],
    /// Where it reports its progress.
    pub(crate) progress: &'a Progress,
    /// Whether the node was given nodes to connect to, and has reached none.
    pub(crate) is_cut_off: bool,
}

/// Why a command failed.
#[derive(Clone, Debug)]
pub(crate) struct CommandError {
    /// What went wrong, why, and what to do.
    pub(crate) text: String,
    pub(crate) kind: ErrorKind,
}

impl CommandError {
    pub(crate) fn new(kind: ErrorKind, text: impl Into<String>) -> Self {
        Self { text: text.into(), kind }
    }
}

impl<T: ToString> From<T> for CommandError {
    fn from(text: T) -> Self {
        Self { text: text.to_string(), kind: ErrorKind::Failed }
    }
}

/// An event, what to say about a gap, or the end.
pub(crate) fn event<T>(
    received: Result<T, RecvError>,
    render: impl FnOnce(T) -> Option<Output>,
) -> Option<Option<Output>> {
    match received {
        Ok(event) => Some(render(event)),
        Err(RecvError::Lagged(count)) => Some(Some(Output::missed(count))),
        Err(RecvError::Closed) => None,
    }
}
