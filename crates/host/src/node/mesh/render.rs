//! Formats the messages and peers of a mesh.

use rs2p_control::export::with_exact;
use rs2p_control::json;
use rs2p_control::output::{Output, Style, name};
use rs2p_control::replies::data::Packets;
use rs2p_control::replies::mesh::{MessageRoute, MessageSender, Sent};
use rs2p_mesh::{PeerInfo, Receipt, Received};
use rs2p_wire::{MainFlag, Value};

pub(super) fn sent(command: &str, Receipt { id, peers, skipped }: Receipt) -> Output {
    let peers = if peers == 1 { "1 peer".to_owned() } else { format!("{peers} peers") };
    let output = Output::reply(command).with(Sent { id: id.to_string() });
    if skipped > 0 {
        return output
            .incomplete(&format!("sent to {peers}, not to {skipped} that read too slowly"));
    }
    output.line([(Style::Faint, format!("sent to {peers}"))])
}

pub(super) fn message(received: &Received) -> Output {
    let packets = received.packets();
    let sender = String::from_utf8_lossy(received.sender()).into_owned();
    let output = Output::event("message")
        .with(MessageSender { sender: sender.clone(), time: received.time() })
        .with(Packets(&packets))
        .with(MessageRoute {
            id: received.id().to_string(),
            flag: received.sub_flag().map(u64::from),
            via: received.neighbour().to_string(),
        });
    let output = with_exact(output, &packets);
    let text = |packet: &Value| match packet {
        Value::String(text) => String::from_utf8_lossy(text.as_bytes()).into_owned(),
        other => json::from_value(other).to_string(),
    };
    let packets = packets.iter().map(text).collect::<Vec<_>>().join(" ");
    let how = if received.kind() == MainFlag::Whisper { " (whisper)" } else { "" };
    output.line([name(&sender), (Style::Faint, format!("{how}: ")), (Style::Plain, packets)])
}

pub(super) fn place(peer: &PeerInfo) -> String {
    let direction = if peer.outgoing { "dialled" } else { "has dialled" };
    format!("{} ({direction})", peer.address)
}
