//! Health, members and metrics, as far as all nodes over a mesh have them in common.

use rs2p_base::CloseReason;
use rs2p_chord::Chord;
use rs2p_mesh::MeshSocket;
use rs2p_mesh::cause::DuplicateId;

use super::clock::MachineClock;
use super::health::{Health, State};
use super::metrics::{events, set};
use crate::node::listen::{HIDDEN, is_hidden, undialable};

/// Adds what the mesh knows to the verdict of its protocol. A node that serves without peers keeps
/// serving when they refuse it, unless its own id is the reason.
pub(crate) fn health(socket: &MeshSocket, mut health: Health) -> Health {
    let Ok((status, _)) = socket.status() else { return Health::stopping() };
    if status.revoked.contains(&socket.id()) {
        let remedy = "start a node with a new --name and the current key";
        health.fail(State::Refused, CloseReason::Revoked, remedy);
    }
    match socket.is_ready() {
        Err(error) if error.downcast_ref::<DuplicateId>().is_some() => {
            health.fail(State::Refused, error, "never run two copies of one store");
        }
        Err(error) if health.is_ready() => health.warn(error),
        Err(error) => {
            let remedy = "use the same key, --subnet, --transport and version on all nodes";
            health.fail(State::Refused, error, remedy);
        }
        Ok(_) => {}
    }
    if status.isolated_since.is_some() && health.is_ready() {
        health.warn("this node has no peers, and keeps trying to connect");
    }
    if let Some(warning) = socket.advertised().ok().flatten().as_ref().and_then(undialable) {
        health.warn(warning);
    }
    // A ring warns by itself, and only for members: no node has to dial its clients.
    if socket.protocol::<Chord>().is_none() && is_hidden(socket) {
        health.warn(HIDDEN);
    }
    if let Some(warning) = MachineClock::of(socket, &status).warning() {
        health.warn(warning);
    }
    if let Some(node) = status.incompatible.last().filter(|_| health.state() != State::Refused) {
        health.warn(&node.mismatch);
    }
    health
}

pub(crate) fn measure(socket: &MeshSocket) {
    let Ok((status, _)) = socket.status() else { return };
    set("rs2p_peers", status.peers as f64);
    set("rs2p_isolated", u8::from(status.isolated_since.is_some()).into());
    set("rs2p_store_bytes", socket.store_size().unwrap_or(0) as f64);
    set("rs2p_clock_offset_seconds", MachineClock::of(socket, &status).offset() as f64);
    set("rs2p_incompatible_nodes", status.incompatible.len() as f64);
    events!(
        "rs2p_mesh_events_total",
        status.counts,
        [sent, delivered, relayed, duplicates, expired, malformed, rate_limited, unrequested],
        [oversized, over_rate, skipped, refused]
    );
}
