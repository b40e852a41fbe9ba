//! Formats the events of a `kad` node.

use rs2p_bytestag::{DhtEvent, PortMappingState, ValueId};
use rs2p_control::output::{Output, Style};
use rs2p_control::replies::events::{DuplicateId, Reason};
use rs2p_control::replies::kad::{
    AddressChange, Forwarded, Isolated, Joined, OfValue, Publication, ValueSize,
};

use super::nodes::nodes;

/// The event that the node is in a network.
pub(super) fn joined(contacts: usize) -> Output {
    let text = format!("in a network; {} known", nodes(contacts));
    Output::event("joined").with(Joined { contacts }).line([(Style::Good, text)])
}

/// Formats an event, if it is of interest. People see no line for each value that comes and
/// goes: a single file is many.
pub(super) fn event(event: &DhtEvent) -> Option<Output> {
    match event {
        DhtEvent::Joined { result: Ok(contacts), .. } => Some(joined(*contacts)),
        DhtEvent::Isolated { tried } => {
            let text = "no other node answers; this node goes on trying".to_owned();
            Some(
                Output::event("isolated")
                    .with(Isolated { tried: *tried })
                    .line([(Style::Bad, text)]),
            )
        }
        DhtEvent::SameId { address } => {
            let text = format!(
                "another node runs under this node's id at {address}: was its store copied?"
            );
            let output =
                Output::event("duplicate_id").with(DuplicateId { addr: Some(address.to_string()) });
            Some(output.line([(Style::Bad, text)]))
        }
        DhtEvent::AddressChanged { before, address } => {
            let text =
                format!("other nodes see this node at {address} now, and before at {before}");
            let output = Output::event("address_changed")
                .with(AddressChange { before: before.to_string(), addr: address.to_string() });
            Some(output.line([(Style::Plain, text)]))
        }
        DhtEvent::Published { id, result: Ok(copies), .. } => {
            Some(of("published", id).with(Publication {
                stored: copies.stored,
                had: copies.had,
                refused: copies.refused,
                silent: copies.silent,
            }))
        }
        DhtEvent::Published { id, result: Err(error), .. } => {
            Some(of("unpublished", id).with(Reason { reason: error.to_string() }))
        }
        DhtEvent::Stored { id, size } => Some(of("stored", id).with(ValueSize { size: *size })),
        DhtEvent::Expired { id } => Some(of("expired", id)),
        DhtEvent::Failing { id, reason } => {
            let text = format!("cannot serve data: {reason}");
            Some(
                of("failing", id)
                    .with(Reason { reason: reason.to_string() })
                    .line([(Style::Bad, text)]),
            )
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
            let output =
                Output::event("forwarded").with(Forwarded { port: mapped.port, external: outside });
            Some(output.line([(Style::Good, text)]))
        }
        PortMappingState::Failed(error) => {
            let text = format!("no UDP port is forwarded: {error}");
            let output = Output::event("unforwarded").with(Reason { reason: error.to_string() });
            Some(output.line([(Style::Bad, text)]))
        }
        _ => None,
    }
}

fn of(name: &str, id: &ValueId) -> Output {
    Output::event(name).with(of_value(id))
}

pub(super) fn of_value(id: &ValueId) -> OfValue {
    OfValue { key: id.key.to_string(), index: id.index.to_string() }
}
