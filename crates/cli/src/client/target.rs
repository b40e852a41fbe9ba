//! The node that a command is for: one of this machine, or one of the members at some URLs.

use std::sync::{Arc, OnceLock};
use std::time::Duration;

use clap::Args;
use futures_util::StreamExt as _;
use futures_util::stream::FuturesUnordered;
use rs2p_control::connection::{Connection, Protocol};
use rs2p_control::error::{Error, ErrorKind};
use rs2p_control::output::Output;
use rs2p_control::replies::Affiliation;
use rs2p_control::values::{is_url, timeout};
use rs2p_host::config::url::{self, Access, LOCAL_ONLY, name_or_url};
use tokio::time::sleep;

/// Which node is meant, and how its answer is printed.
#[derive(Args, Clone, Debug)]
pub(crate) struct Target {
    /// Name of the running node, needed only if several run; or the URL of a node that has --http, or several with commas
    #[arg(
        short,
        long,
        alias = "url",
        value_name = "NAME|URL",
        env = "RS2P_NODE",
        value_parser = name_or_url
    )]
    pub(crate) node: Option<String>,

    /// Print the answer as one JSON object
    #[arg(long)]
    pub(crate) json: bool,

    /// Print no reply and no error: the exit status is the answer. `watch` and `export` still print their data
    #[arg(short, long, conflicts_with = "json")]
    pub(crate) quiet: bool,

    #[command(flatten)]
    pub(crate) deadline: Deadline,

    #[command(flatten)]
    pub(crate) access: Access,

    /// Whether text is printed without a line ending of this program's.
    #[arg(skip)]
    pub(crate) raw: bool,

    #[arg(skip)]
    pub(super) first: Arc<First>,
}

/// The network and the ring with which a command with several URLs has begun. Any other would report its keys as absent.
#[derive(Debug, Default)]
pub(super) struct First {
    network: OnceLock<String>,
    ring: OnceLock<String>,
}

impl First {
    fn admit(&self, node: Connection) -> Result<Connection, Error> {
        let Affiliation { network: Some(network), ring } = &node.affiliation else {
            return Ok(node);
        };
        let other = match (self.ring.get(), ring) {
            _ if self.network.get().is_some_and(|first| first != network) => "network",
            (Some(first), Some(ring)) if first != ring => "ring",
            (Some(_), None) => {
                let text = format!("the node `{}` has not joined the ring yet", node.node);
                return Err(Error::unreachable(text));
            }
            _ => return Ok(node),
        };
        let text = format!(
            "the node `{}` belongs to another {other} than the first one: check the URLs",
            node.node
        );
        Err(Error::new(ErrorKind::OtherNetwork, text))
    }
}

impl Target {
    /// Fails if the node is named by its URL.
    pub(super) fn require_local(&self) -> Result<(), Error> {
        if self.node.as_deref().is_some_and(is_url) {
            return Err(Error::new(ErrorKind::Unsupported, LOCAL_ONLY));
        }
        Ok(())
    }

    /// None for a node of this machine.
    pub(super) fn urls(&self) -> Vec<String> {
        self.node.as_deref().filter(|node| is_url(node)).map(url::split).unwrap_or_default()
    }

    /// All URLs, beginning after one, which is the last.
    pub(super) fn urls_after(&self, last: &str) -> Vec<String> {
        let mut urls = self.urls();
        let count = urls.iter().position(|url| url == last).map_or(0, |index| index + 1);
        urls.rotate_left(count);
        urls
    }

    pub(super) async fn connect(&self) -> Result<Connection, Error> {
        self.connect_to(&self.urls(), Protocol::Records).await
    }

    /// Connects to the first of some members that is ready, or else to any that answers. Without
    /// URLs, connects to the node of this machine.
    pub(super) async fn connect_to(
        &self,
        urls: &[String],
        protocol: Protocol,
    ) -> Result<Connection, Error> {
        let limit = self.deadline.timeout;
        if urls.is_empty() {
            return Connection::open_with(self.node.as_deref(), limit, protocol).await;
        }
        let dialer = crate::http::dialer(self.access.clone());
        let (mut untried, mut attempts) = (urls.iter(), FuturesUnordered::new());
        let (mut unready, mut failures) = (None, Vec::new());
        loop {
            let next = untried.next();
            attempts.extend(next.map(|url| Connection::open_url(url, &dialer, limit, protocol)));
            tokio::select! {
                biased;
                attempt = attempts.next() => match attempt.map(|it| self.first.admit(it?)) {
                    Some(Ok(node)) if node.is_ready => {
                        self.stay_with(&node);
                        return Ok(node);
                    }
                    Some(Ok(node)) => unready = unready.or(Some(node)),
                    Some(Err(error)) => failures.push(error),
                    None => break,
                },
                () = sleep(HEAD_START), if untried.len() > 0 => {}
                () = sleep(LOOK_EVERY), if untried.len() == 0 && unready.is_some() => break,
            }
        }
        unready.inspect(|node| self.stay_with(node)).ok_or_else(|| summary(failures))
    }

    /// From now on, only members with the data of this one are used.
    fn stay_with(&self, node: &Connection) {
        let (Affiliation { network, ring }, first) = (&node.affiliation, &self.first);
        for (known, named) in [(&first.network, network), (&first.ring, ring)] {
            if let (None, Some(named)) = (known.get(), named)
                && self.urls().len() > 1
            {
                known.get_or_init(|| named.clone());
            }
        }
    }

    /// The next output of a node. While that is not ready, another member that is takes its place,
    /// and nothing is returned. Cancel safe.
    pub(super) async fn next_or_move(
        &self,
        node: &mut Connection,
    ) -> Result<Option<Output>, Error> {
        // It may have joined its ring since its greeting.
        self.stay_with(node);
        if !node.is_ready {
            let (mut others, protocol) = (self.urls_after(&node.node), node.protocol);
            others.pop();
            tokio::select! {
                biased;
                output = node.next() => return output?.ok_or_else(|| node.ended()).map(Some),
                other = self.await_ready(&others, protocol), if !others.is_empty() => *node = other,
            }
            return Ok(None);
        }
        node.next().await?.ok_or_else(|| node.ended()).map(Some)
    }

    async fn await_ready(&self, urls: &[String], protocol: Protocol) -> Connection {
        loop {
            sleep(LOOK_EVERY).await;
            if let Ok(node) = self.connect_to(urls, protocol).await
                && node.is_ready
            {
                return node;
            }
        }
    }
}

/// All failures as one. Its kind is that of a mistake, if there is one: waiting would not help.
fn summary(mut failures: Vec<Error>) -> Error {
    failures.sort_by_key(Error::is_outage);
    failures.dedup_by(|one, other| one.text == other.text);
    let all =
        failures.into_iter().reduce(|all, one| all.map_text(|it| format!("{it}\n{}", one.text)));
    all.unwrap_or_else(|| Error::unreachable("no member is left to try"))
}

// No doc comment: clap would show it as the description of each command.
#[derive(Args, Clone, Copy, Debug)]
pub(crate) struct Deadline {
    /// Fail if the node shows no sign of life for this long
    #[arg(
        long,
        value_name = "DURATION",
        env = "RS2P_CLIENT_TIMEOUT",
        default_value = "15s",
        value_parser = timeout
    )]
    pub(crate) timeout: Duration,
}

/// How long a member may take to answer before the next one is tried as well.
const HEAD_START: Duration = Duration::from_millis(300);

/// How often a client looks for a member that is ready.
const LOOK_EVERY: Duration = Duration::from_secs(1);
