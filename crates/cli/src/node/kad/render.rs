//! Formats the events of a `kad` node.

use rs2p_bytestag::{DhtEvent, PortMappingState, ValueId};

use super::nodes::nodes;
use crate::model::output::{Output, Style};

/// The event that the node is in a network.
pub(super) fn joined(contacts: usize) -> Output {
    let text = format!("in a network; {} known", nodes(contacts));
    Output::event("joined").field("contacts", contacts).line([(Style::Good, text)])
}

/// Formats an event, if it is of interest. People see no line for each value that comes and
/// goes: a single file is many.
pub(super) fn event(event: &DhtEvent) -> Option<Output> {
    match event {
        DhtEvent::Joined { result: Ok(contacts), .. } => Some(joined(*contacts)),
        DhtEvent::Isolated { tried } => {
            let text = "no other node answers; this node goes on trying".to_owned();
            Some(Output::event("isolated").field("tried", *tried).line([(Style::Bad, text)]))
        }
        DhtEvent::SameId { address } => {
            let text = format!(
                "another node runs under this node's id at {address}: was its store copied?"
            );
            let output = Output::event("duplicate_id").field("addr", address.to_string());
            Some(output.line([(Style::Bad, text)]))
        }
        DhtEvent::AddressChanged { before, address } => {
            let text =
                format!("other nodes see this node at {address} now, and before at {before}");
            let output = Output::event("address_changed").field("before", before.to_string());
            Some(output.field("addr", address.to_string()).line([(Style::Plain, text)]))
        }
        DhtEvent::Published { id, result: Ok(copies), .. } => Some(
            of("published", id)
                .field("stored", copies.stored)
                .field("had", copies.had)
                .field("refused", copies.refused)
                .field("silent", copies.silent),
        ),
        DhtEvent::Published { id, result: Err(error), .. } => {
            Some(of("unpublished", id).field("reason", error.to_string()))
        }
        DhtEvent::Stored { id, size } => Some(of("stored", id).field("size", *size)),
        DhtEvent::Expired { id } => Some(of("expired", id)),
        DhtEvent::Failing { id, reason } => {
            let text = format!("{id} cannot be read or written: {reason}");
            Some(of("failing", id).field("reason", &**reason).line([(Style::Bad, text)]))
        }
        _ => None,
    }
}

/// Formats the state of the router's port.
pub(super) fn forwarding(state: &PortMappingState) -> Option<Output> {
    match state {
        PortMappingState::Mapped(mapped) => {
            let outside = mapped.external.map(|ip| format!("{ip}:{}", mapped.port));
            let text = match &outside {
                Some(outside) => format!("the router forwards {outside} to this node"),
                None => format!("the router forwards port {} to this node", mapped.port),
            };
            let output = Output::event("forwarded").field("port", mapped.port);
            Some(output.field("external", outside).line([(Style::Good, text)]))
        }
        PortMappingState::Failed(error) => {
            let text = format!("no UDP port is forwarded: {error}");
            let output = Output::event("unforwarded").field("reason", error.to_string());
            Some(output.line([(Style::Bad, text)]))
        }
        _ => None,
    }
}

fn of(name: &str, id: &ValueId) -> Output {
    Output::event(name).field("key", id.key.to_string()).field("index", id.index.to_string())
}
