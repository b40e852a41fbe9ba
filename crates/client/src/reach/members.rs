//! Chooses among the members at some URLs. One URL can be many members, as that of a load balancer is.

use std::collections::VecDeque;
use std::sync::{Mutex, OnceLock};
use std::time::Duration;

use futures_util::StreamExt as _;
use futures_util::stream::FuturesUnordered;
use rs2p_control::connection::{Connection, Dialer, Protocol, silence};
use rs2p_control::error::{Error, ErrorKind};
use rs2p_control::replies::Affiliation;
use tokio::time::{Instant, sleep, timeout, timeout_at};

use crate::mutex::locked;

/// Connects to the first of some members that is ready, or else to any that answers.
pub async fn connect(
    urls: &[String],
    dialer: &Dialer,
    first: &First,
    limit: Duration,
    protocol: Protocol,
) -> Result<Connection, Error> {
    let (mut untried, mut attempts) = (VecDeque::from(urls.to_vec()), FuturesUnordered::new());
    let (mut unready, mut failures) = (None, Vec::new());
    let (mut spare, deadline) = (DIALS.saturating_sub(urls.len()), Instant::now() + limit);
    loop {
        if let Some(url) = untried.pop_front() {
            attempts.push(dial(url, dialer, limit, protocol));
        }
        let again = tokio::select! {
            biased;
            attempt = attempts.next() => match attempt.map(|it| first.admit(it?)) {
                Some(Ok(node)) if node.is_ready => return Ok(node),
                Some(Ok(node)) => Some(unready.get_or_insert(node).node.clone()),
                Some(Err(error)) => {
                    failures.push(error);
                    // The further dials of a URL do not extend its time limit.
                    if failures.len() >= urls.len() && Instant::now() >= deadline {
                        break;
                    }
                    None
                }
                None => break,
            },
            () = sleep(HEAD_START), if !untried.is_empty() => None,
            () = sleep(LOOK_EVERY + FIRST_DIALS[0]), if unready.is_some() => break,
        };
        if let Some(url) = again.filter(|_| spare > 0) {
            spare -= 1;
            untried.push_back(url);
        }
    }
    unready.ok_or_else(|| summary(failures))
}

/// A URL gets one dial at a time. A balancer can lead it to a silent member, so the first ones end early.
async fn dial(
    url: String,
    dialer: &Dialer,
    limit: Duration,
    protocol: Protocol,
) -> Result<Connection, Error> {
    let deadline = Instant::now() + limit;
    let open = || Connection::open_url(&url, dialer, limit, protocol);
    for patience in FIRST_DIALS {
        // The last dial gets the most time, in case the line is slow.
        if Instant::now() + 2 * patience > deadline {
            break;
        }
        if let Ok(result) = timeout(patience, open()).await {
            return result;
        }
    }
    // `open` has the same limit for its steps, and first looks at what has arrived.
    let last = timeout_at(deadline + HEAD_START, open()).await;
    last.unwrap_or_else(|_| Err(silence(&url, limit, false)))
}

/// Rotates the URLs so that `last` comes last.
pub(crate) fn after(mut urls: Vec<String>, last: &str) -> Vec<String> {
    let count = urls.iter().position(|url| url == last).map_or(0, |index| index + 1);
    urls.rotate_left(count);
    urls
}

/// The network and the ring with which a client has begun. Any other would report its keys as absent.
#[derive(Debug, Default)]
pub struct First {
    network: OnceLock<String>,
    ring: Mutex<Option<String>>,
}

impl First {
    /// From now on, only members with the data of this one are admitted.
    pub fn stay_with(&self, Affiliation { network, ring }: &Affiliation) {
        if let Some(network) = network {
            self.network.get_or_init(|| network.clone());
        }
        if let Some(ring) = ring {
            locked(&self.ring).get_or_insert_with(|| ring.clone());
        }
    }

    /// A connected node has joined this ring. It leaves another one only if that is empty.
    pub(crate) fn follow(&self, ring: String) {
        *locked(&self.ring) = Some(ring);
    }

    pub(crate) fn admit(&self, node: Connection) -> Result<Connection, Error> {
        let Affiliation { network: Some(network), ring } = &node.affiliation else {
            return Ok(node);
        };
        let (other, remedy) = match (&*locked(&self.ring), ring) {
            _ if self.network.get().is_some_and(|first| first != network) => {
                ("network", "check the URLs")
            }
            (Some(first), Some(ring)) if first != ring => ("ring", OTHER_RING),
            (Some(_), None) => {
                let text = format!("the node `{}` has not joined the ring yet", node.node);
                return Err(Error::unreachable(text));
            }
            _ => return Ok(node),
        };
        let text = format!(
            "the node `{}` belongs to another {other} than the first one: {remedy}",
            node.node
        );
        Err(Error::new(ErrorKind::OtherNetwork, text))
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

/// With fewer URLs than this, one whose member is unready is dialled again.
const DIALS: usize = 3;

/// How long the first dials of a URL last.
const FIRST_DIALS: [Duration; 2] = [Duration::from_millis(1_500), Duration::from_secs(3)];

/// How long a member may take to answer before the next one is tried as well.
const HEAD_START: Duration = Duration::from_millis(300);

/// How often a client looks for a member that is ready.
pub(crate) const LOOK_EVERY: Duration = Duration::from_secs(1);

/// A ring that was created anew for a restore has the same URLs.
const OTHER_RING: &str =
    "if the ring was restored or created anew, start this client again; otherwise check the URLs";
