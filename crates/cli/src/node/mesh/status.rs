//! What `status` says about a mesh.

use rs2p_base::net::TrafficCount;
use rs2p_base::{KeyKind, NetworkKey, NodeId, Time};
use rs2p_mesh::{MeshStatus, ProtocolVersion, Scope, VersionMismatch};
use serde_json::{Value as Json, json};

use crate::config::network;
use crate::model::output::{Output, Style, row};
use crate::node::limits;

/// For programs.
pub(super) fn status_fields(output: Output, status: &MeshStatus, traffic: &TrafficCount) -> Output {
    let counts = &status.counts;
    let incompatible = status.incompatible.iter().map(|node| {
        let time = ("time", node.time.as_secs().into());
        mismatch_fields(&node.mismatch).into_iter().chain([time]).collect::<Json>()
    });
    output
        .field("versions", versions_json(&status.versions))
        .field("incompatible", incompatible.collect::<Json>())
        .field("limits", limits::to_json(&status.limits))
        .field("peers", status.peers)
        .field("outgoing", status.outgoing)
        .field("opening", status.opening)
        .field("dialling", status.dialling)
        .field("addresses", status.addresses)
        .field("deferred", status.deferred)
        .field("seen", status.seen)
        .field("observed", status.observed.map(|ip| ip.to_string()))
        .field("reached_from", status.reached_from.map(scope))
        .field("clock_offset", status.clock_offset)
        // Its name in earlier releases, as is `unanswered` below.
        .field("clock_off", status.clock_offset)
        .field("isolated_since", status.isolated_since.map(Time::as_secs))
        .field(
            "counts",
            json!({
                "sent": counts.sent,
                "delivered": counts.delivered,
                "relayed": counts.relayed,
                "duplicates": counts.duplicates,
                "expired": counts.expired,
                "malformed": counts.malformed,
                "rate_limited": counts.rate_limited,
                "unanswered": counts.rate_limited,
                "unrequested": counts.unrequested,
                "oversized": counts.oversized,
                "over_rate": counts.over_rate,
                "skipped": counts.skipped,
                "refused": counts.refused,
            }),
        )
        .field(
            "traffic",
            json!({
                "frames_received": traffic.frames_received,
                "bytes_received": traffic.bytes_received,
                "frames_sent": traffic.frames_sent,
                "bytes_sent": traffic.bytes_sent,
                "duplicates": traffic.duplicates,
                "malformed": traffic.malformed,
            }),
        )
}

/// For people.
pub(super) fn status_lines(
    output: Output,
    status: &MeshStatus,
    traffic: &TrafficCount,
    now: Time,
) -> Output {
    let counts = &status.counts;
    let mut output = output.line(row(
        "peers",
        format!(
            "{} ({} dialled by this node), {} more addresses known",
            status.peers,
            status.outgoing,
            status.addresses.saturating_sub(status.peers)
        ),
    ));
    output = output.line(row("versions", versions_text(&status.versions)));
    for node in &status.incompatible {
        let text = format!("{} s ago: {}", now.since(node.time).as_secs(), node.mismatch);
        output = output.line([(Style::Bad, "refused   ".to_owned()), (Style::Plain, text)]);
    }
    let seen = status.observed.map(|ip| format!("peers see this node at {ip}; "));
    let reached = match status.reached_from {
        Some(Scope::Public) => "others have connected from the internet",
        Some(Scope::Local) => "others have connected from the local network",
        Some(Scope::Machine) => "others have connected from this machine",
        None => "no other node has connected to it yet",
    };
    output = output.line(row("reachable", seen.unwrap_or_default() + reached));
    if let Some(since) = status.isolated_since {
        let text = format!("for {} s; this node goes on trying", now.since(since).as_secs());
        output = output.line([(Style::Bad, "isolated  ".to_owned()), (Style::Plain, text)]);
    }
    output = output
        .line(row(
            "messages",
            format!(
                "{} sent, {} received, {} passed on",
                counts.sent, counts.delivered, counts.relayed
            ),
        ))
        .line(row(
            "traffic",
            format!("{} B in, {} B out", traffic.bytes_received, traffic.bytes_sent),
        ));
    output
}

/// Adds the network key and the revocations to the status, as fields and as lines.
pub(super) fn access(
    output: Output,
    key: Option<&NetworkKey>,
    status: &MeshStatus,
    own: NodeId,
) -> Output {
    /// Ids that people are shown.
    const SHOWN: usize = 10;
    let secrets = key.iter().flat_map(|key| key.fingerprints()).map(|it| it.to_string());
    let mut output = output
        .field("key", secrets.collect::<Json>())
        .field("signed", key.is_some_and(NetworkKey::signs))
        .field("revoked", status.revoked.iter().map(ToString::to_string).collect::<Json>())
        .field("excluded", status.revoked.contains(&own));
    if let Some(key) = key {
        let members = match key.kind() {
            KeyKind::Trusting => "trusted",
            KeyKind::Format1 => "sign their writes (key of format 1)",
            _ => "sign their writes",
        };
        output = output
            .line(row("key", network::describe(key)))
            .line(row("members", members.to_owned()));
    }
    for id in status.revoked.iter().take(SHOWN) {
        output = output
            .line(row("revoked", format!("{id}{}", if *id == own { " (this node)" } else { "" })));
    }
    match status.revoked.len().saturating_sub(SHOWN) {
        0 => output,
        more => output.line(row("revoked", format!("{more} more, which --json lists"))),
    }
}

/// A node of another version, for programs.
pub(super) fn mismatch_fields(mismatch: &VersionMismatch) -> [(&'static str, Json); 6] {
    [
        ("id", mismatch.node.to_string().into()),
        ("addr", mismatch.address.as_ref().map(ToString::to_string).into()),
        ("protocol", mismatch.protocol.into()),
        ("ours", mismatch.ours.into()),
        ("theirs", mismatch.theirs.into()),
        ("what", mismatch.to_string().into()),
    ]
}

pub(super) fn versions_json(versions: &[ProtocolVersion]) -> Json {
    versions.iter().map(|it| (it.name(), it.version())).collect()
}

pub(super) fn versions_text(versions: &[ProtocolVersion]) -> String {
    let all: Vec<_> = versions.iter().map(|it| format!("{} {}", it.name(), it.version())).collect();
    if all.is_empty() { "legacy peer".to_owned() } else { all.join(", ") }
}

fn scope(scope: Scope) -> &'static str {
    match scope {
        Scope::Public => "internet",
        Scope::Local => "network",
        Scope::Machine => "machine",
    }
}
