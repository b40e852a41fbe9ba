//! The commands of a mesh.

use crate::command::Command;
use crate::operation::{MeshOperation, Operation};
use crate::parameter::{ADDRESS, Completes, NODE, TEXT};
use crate::spec::CommandSpec;

/// The commands of a mesh, which layers above a mesh have, too.
pub(super) const COMMANDS: &[CommandSpec] = &[
    CommandSpec::new("connect", &[ADDRESS], "connect to a node")
        .parses(|it| Ok(Operation::Connect(it.words.to_vec()).into())),
    CommandSpec::plain("peers", "list the connected peers")
        .parses(|_| Ok(MeshOperation::Peers.into()))
        .reads()
        .page(
            "List the peers that the node is connected to",
            "\
Asks the node that runs on this machine. For a node of `rs2p kad`, use `rs2p table` instead.

Example:
  rs2p peers --json | jq '.peers | length'",
        ),
    text("send", "send a message to every node of the network")
        .parses(|it| Ok(MeshOperation::Send(it.values(0)?).into()))
        .page(
            "Send a message to every node of the network",
            "\
Sends the words through the node that runs on this machine, and fails if that has no peer. Nobody
stores the message. The other nodes print it if they run at a terminal or with --json.

Put options before the text, because all later words are sent.

Examples:
  rs2p send the backup is done
  echo hello | rs2p send --file -
  rs2p send --text load --json-value 0.7    # one message of two values: a text and a number",
        ),
    text("whisper", "send a message to the connected peers only")
        .parses(|it| Ok(MeshOperation::Whisper(it.values(0)?).into())),
    text("reply", "answer the sender of the last message")
        .parses(|it| Ok(MeshOperation::Reply(it.values(0)?).into())),
    CommandSpec::new("send_to", &[NODE, TEXT], "send a message to one node")
        .parses(|it| Ok(MeshOperation::SendTo(it.text(0), it.values(1)?).into()))
        .needs_network(),
    CommandSpec::new("disconnect", &[NODE], "disconnect a peer")
        .parses(|it| Ok(MeshOperation::Disconnect(it.text(0)).into())),
    CommandSpec::plain("request_peers", "ask the peers for their peers")
        .parses(|_| Ok(MeshOperation::RequestPeers.into())),
    CommandSpec::new(
        "bootstrap",
        &[ADDRESS.completing(Completes::Nothing).list()],
        "find nodes of this network through seeds, and register there",
    )
    .parses(|it| Ok(Operation::Bootstrap(it.words.to_vec()).into())),
    CommandSpec::plain("status", "show how the node is doing")
        .parses(|_| Ok(Operation::Status.into()))
        .reads()
        .page(
            "Show how the node is doing",
            "\
Prints the id, address and peers of the node that runs on this machine, and the problems that it has
found. If several nodes run, name one with -n.

Example:
  rs2p status --json | jq .problems",
        ),
    HEALTH,
    MEMBERS,
    CommandSpec::plain("id", "print the node's id").parses(|_| Ok(Operation::Id.into())).reads(),
];

pub(super) const HEALTH: CommandSpec =
    CommandSpec::plain("health", "show whether the node can serve now")
        .parses(|_| Ok(Command::Health))
        .reads();

pub(super) const MEMBERS: CommandSpec = CommandSpec::plain(
    "members",
    "list the nodes of the network, with their state and share of the data",
)
.parses(|_| Ok(Command::Members))
.reads();

/// A command whose arguments are a message.
const fn text(name: &'static str, help: &'static str) -> CommandSpec {
    CommandSpec::new(name, &[TEXT], help).needs_network().takes_text()
}
