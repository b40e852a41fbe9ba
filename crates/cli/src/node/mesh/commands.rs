//! The table of commands.

use crate::model::operation::{MeshOperation, Operation};
use crate::model::spec::{CommandSpec, Completes};

/// The commands of a mesh, which layers above a mesh have, too.
pub(super) const COMMANDS: &[CommandSpec] = &[
    CommandSpec::new(
        "connect",
        "connect HOST:PORT",
        "connect to a node",
        (1, Some(1)),
        Completes::Addresses,
    )
    .parses(|it| Ok(Operation::Connect(it.addresses()?).into())),
    CommandSpec::new(
        "peers",
        "peers",
        "list the connected peers",
        (0, Some(0)),
        Completes::Nothing,
    )
    .parses(|_| Ok(MeshOperation::Peers.into()))
    .reads(),
    text("send", "send TEXT...", "send a message to every node of the network")
        .parses(|it| Ok(MeshOperation::Send(it.values(0)?).into())),
    text("whisper", "whisper TEXT...", "send a message to the connected peers only")
        .parses(|it| Ok(MeshOperation::Whisper(it.values(0)?).into())),
    text("reply", "reply TEXT...", "answer the sender of the last message")
        .parses(|it| Ok(MeshOperation::Reply(it.values(0)?).into())),
    CommandSpec::new(
        "send_to",
        "send_to ID TEXT...",
        "send a message to one node",
        (2, None),
        Completes::Peers,
    )
    .parses(|it| Ok(MeshOperation::SendTo(it.node()?, it.values(1)?).into()))
    .needs_network(),
    CommandSpec::new(
        "disconnect",
        "disconnect ID",
        "disconnect a peer",
        (1, Some(1)),
        Completes::Peers,
    )
    .parses(|it| Ok(MeshOperation::Disconnect(it.word(0).to_owned()).into())),
    CommandSpec::new(
        "request_peers",
        "request_peers",
        "ask the peers for their peers",
        (0, Some(0)),
        Completes::Nothing,
    )
    .parses(|_| Ok(MeshOperation::RequestPeers.into())),
    CommandSpec::new(
        "bootstrap",
        "bootstrap HOST:PORT...",
        "find nodes of this network through seeds, and register there",
        (1, None),
        Completes::Nothing,
    )
    .parses(|it| Ok(Operation::Bootstrap(it.addresses()?).into())),
    CommandSpec::new(
        "status",
        "status",
        "show how the node is doing",
        (0, Some(0)),
        Completes::Nothing,
    )
    .parses(|_| Ok(Operation::Status.into()))
    .reads(),
    crate::node::monitor::HEALTH,
    crate::node::monitor::MEMBERS,
    CommandSpec::new("id", "id", "print the node's id", (0, Some(0)), Completes::Nothing)
        .parses(|_| Ok(Operation::Id.into()))
        .reads(),
];

/// A command whose arguments are a message.
const fn text(name: &'static str, usage: &'static str, help: &'static str) -> CommandSpec {
    CommandSpec::new(name, usage, help, (1, None), Completes::Nothing).needs_network().takes_text()
}
