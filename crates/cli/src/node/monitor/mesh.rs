//! Health, members and metrics, as far as all nodes over a mesh have them in common.

use std::sync::Arc;
use std::time::Duration;

use rs2p_base::CloseReason;
use rs2p_base::net::{RecvError, Stopped, StreamConfig};
use rs2p_mesh::{AnyEvent, Context, MeshError, MeshSocket, NodeEvent};

use super::health::{Health, State};
use super::members::{Description, Listing, Role};
use super::metrics::{events, set};
use super::survey::{Survey, SurveyEvent};
use crate::model::error::Error;

/// Adds what the mesh knows to the verdict of its protocol. A node that serves without peers keeps
/// serving when they refuse it, unless its own id is the reason.
pub(crate) fn health(socket: &MeshSocket, mut health: Health) -> Health {
    let Ok((status, _)) = socket.status() else { return Health::stopping() };
    if status.revoked.contains(&socket.id()) {
        let remedy = "start a node with a new --name and the current key";
        health.fail(State::Refused, CloseReason::Revoked, remedy);
    }
    match socket.is_ready() {
        Err(error @ MeshError::DuplicateId(_)) => {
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
    if status.clock_offset != 0 {
        let by = status.clock_offset.unsigned_abs();
        health.warn(format!("this machine's clock differs from that of most peers by {by} s"));
    }
    if let Some(node) = status.incompatible.last().filter(|_| health.state() != State::Refused) {
        health.warn(&node.mismatch);
    }
    health
}

pub(crate) fn describe(socket: &MeshSocket) -> Description {
    let versions = socket.node().read(|node| node.mesh().local().versions().to_vec());
    let version = |it: &rs2p_mesh::ProtocolVersion| (it.name().to_owned(), it.version().into());
    Description {
        addr: socket.advertised().ok().flatten().map(|it| it.to_string()),
        role: Some(Role::Member),
        protocols: versions.ok().map(|all| all.iter().map(version).collect()),
        ..Description::default()
    }
}

/// Callers that come while a survey is in progress share it. Cancel safe.
pub(super) async fn members(socket: &MeshSocket, own: Description) -> Result<Arc<Listing>, Error> {
    let number = with_survey(socket, |survey, cx| survey.begin(cx, own))?;
    Ok(socket.node().wait_for(|node, _| node.get::<Survey>()?.result(number)).await?)
}

/// Answers the surveys of other nodes, until this one has stopped.
pub(crate) async fn answer_surveys(
    socket: &MeshSocket,
    describe: impl Fn() -> Description,
) -> Result<(), Stopped> {
    let is_question = |event: &NodeEvent<AnyEvent>| match event {
        NodeEvent::Protocol(event) => (*event.of::<Survey>()? == SurveyEvent::Asked).then_some(()),
        NodeEvent::Mesh(_) => None,
    };
    let mut asked = socket.node().subscribe(StreamConfig::default(), is_question, |_| 0)?;
    loop {
        let own = describe();
        with_survey(socket, |survey, cx| survey.answer(cx, &own))?;
        tokio::time::sleep(ANSWER_EVERY).await;
        if let Err(RecvError::Closed) = asked.recv().await {
            return Ok(());
        }
    }
}

pub(crate) fn measure(socket: &MeshSocket) {
    let Ok((status, _)) = socket.status() else { return };
    set("rs2p_peers", status.peers as f64);
    set("rs2p_isolated", u8::from(status.isolated_since.is_some()).into());
    set("rs2p_store_bytes", socket.store_size().unwrap_or(0) as f64);
    set("rs2p_clock_offset_seconds", status.clock_offset as f64);
    set("rs2p_incompatible_nodes", status.incompatible.len() as f64);
    events!(
        "rs2p_mesh_events_total",
        status.counts,
        [sent, delivered, relayed, duplicates, expired, malformed, rate_limited, unrequested],
        [oversized, over_rate, skipped, refused]
    );
}

/// A `Handle` would keep the node running when its layer closes.
fn with_survey<R>(
    socket: &MeshSocket,
    act: impl FnOnce(&mut Survey, &mut Context<'_, Survey>) -> R,
) -> Result<R, Stopped> {
    socket.node().call(|node, now| node.with(now, |all, cx| all.with(cx, act)))?.ok_or(Stopped)
}

/// Bounds the work that questions cause.
const ANSWER_EVERY: Duration = Duration::from_millis(10);
