//! Dialling listed addresses, most of which may be dead.

use std::io::ErrorKind;
use std::time::Duration;

use rs2p_base::{Endpoint, Error, NodeId};
use rs2p_mesh::cause::ConnectError;
use rs2p_mesh::{CloseReason, MeshSocket};
use tokio::task::JoinSet;
use tokio::time::{Instant, timeout, timeout_at};

/// The result of a dial.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Outcome {
    /// This node of the network answers there.
    Connected(NodeId),
    /// No node of the network is there.
    Gone,
    /// The dial timed out: the machine is off, or the connection is bad.
    TimedOut,
    /// This node's own network fails.
    Unknown,
}

/// Addresses that are being dialled.
pub(super) type Attempts = JoinSet<(Endpoint, Outcome)>;

/// Dials addresses until `wanted` of them are connected, and returns the outcomes. The number of
/// concurrent dials grows while none succeeds, so that a few live nodes among hundreds of dead ones
/// are found quickly. Unfinished dials remain in `attempts`.
pub(super) async fn dial(
    node: &MeshSocket,
    attempts: &mut Attempts,
    addresses: Vec<Endpoint>,
    wanted: usize,
) -> Vec<(Endpoint, Outcome)> {
    let mut outcomes = Vec::new();
    let mut addresses = addresses.into_iter();
    let (mut connected, mut at_once) = (0, wanted.min(FIRST_AT_ONCE));
    let mut end = Instant::now() + AT_MOST;
    let mut widen = Instant::now() + WIDEN_AFTER;
    while connected < wanted {
        while attempts.len() < at_once
            && let Some(address) = addresses.next()
        {
            let node = node.clone();
            attempts.spawn(async move {
                let result = timeout(DIAL_TIMEOUT, node.connect(address.clone())).await;
                (address, result.map_or(Outcome::TimedOut, |result| judge(&result)))
            });
        }
        match timeout_at(end.min(widen), attempts.join_next()).await {
            Ok(None) => break,
            Ok(Some(Err(_))) => {}
            Ok(Some(Ok((address, outcome)))) => {
                outcomes.push((address, outcome));
                if matches!(outcome, Outcome::Connected(_)) {
                    connected += 1;
                    // The others get a moment more.
                    end = end.min(Instant::now() + WIDEN_AFTER);
                }
            }
            Err(_) if Instant::now() >= end => break,
            Err(_) => {
                at_once = (at_once * 2).min(MOST_AT_ONCE);
                widen = Instant::now() + WIDEN_AFTER;
            }
        }
    }
    outcomes
}

fn judge(result: &Result<NodeId, Error>) -> Outcome {
    let error = match result {
        Ok(id) => return Outcome::Connected(*id),
        Err(error) => error,
    };
    match error.downcast_ref() {
        Some(ConnectError::Closed(CloseReason::OtherNetwork { .. })) => Outcome::Gone,
        Some(ConnectError::Dial(error)) => match error.kind {
            ErrorKind::ConnectionRefused => Outcome::Gone,
            ErrorKind::TimedOut | ErrorKind::HostUnreachable => Outcome::TimedOut,
            _ => Outcome::Unknown,
        },
        _ => Outcome::Unknown,
    }
}

/// How long an address may take. A lost first packet is repeated after a second.
const DIAL_TIMEOUT: Duration = Duration::from_secs(3);
/// How long to wait for an answer before more addresses are dialled at once.
const WIDEN_AFTER: Duration = Duration::from_millis(500);
const FIRST_AT_ONCE: usize = 5;
const MOST_AT_ONCE: usize = 64;
/// The timeout for all dials together.
const AT_MOST: Duration = Duration::from_secs(25);
