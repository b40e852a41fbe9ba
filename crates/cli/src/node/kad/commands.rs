//! The table of commands.

use crate::model::error::Error;
use crate::model::names::{CANCEL, WAIT};
use crate::model::operation::{FileOperation, KadOperation, Operation};
use crate::model::spec::{CommandSpec, Completes};
use crate::node::dictionary::on_key;

pub(super) const COMMANDS: &[CommandSpec] = &[
    CommandSpec::new(
        "ping",
        "ping HOST:PORT",
        "show the id and the response time of a node",
        (1, Some(1)),
        Completes::Addresses,
    )
    .parses(|it| Ok(KadOperation::Ping(it.address()?).into())),
    CommandSpec::new(
        "join",
        "join HOST:PORT...",
        "join the network through these nodes",
        (1, None),
        Completes::Addresses,
    )
    .parses(|it| Ok(Operation::Connect(it.addresses()?).into())),
    CommandSpec::new(
        "put",
        "put TEXT | put @FILE",
        "store a value of up to 1 MiB on the nodes nearest to it",
        (1, Some(1)),
        Completes::Nothing,
    )
    .parses(|it| Ok(KadOperation::Put(it.word(0).to_owned()).into()))
    .needs_network()
    .in_background(),
    on_key("get", "get KEY [INDEX]", "a value under a key", (1, Some(2)))
        .parses(|it| Ok(KadOperation::Get(key(it.word(0))?, it.optional(1, key)?).into()))
        .in_background(),
    on_key("find", "find KEY", "list the nodes nearest to a key", (1, Some(1)))
        .parses(|it| Ok(KadOperation::Find(key(it.word(0))?).into())),
    on_key("values", "values [KEY]", "list the values of a key, or of this node", (0, Some(1)))
        .parses(|it| Ok(KadOperation::Values(it.optional(0, key)?).into())),
    on_key("withdraw", "withdraw KEY [INDEX]", "stop publishing a value", (1, Some(2)))
        .parses(|it| Ok(KadOperation::Withdraw(key(it.word(0))?, it.optional(1, key)?).into())),
    CommandSpec::new(
        "share",
        "share [--hidden] PATH",
        "share a file, or the files of a directory, and print the link to it",
        (1, Some(2)),
        Completes::Paths,
    )
    .parses(|it| FileOperation::parse_share(it).map(Into::into))
    .in_background(),
    crate::node::files::UNSHARE,
    crate::node::files::SHARED,
    CommandSpec::new(
        "fetch",
        "fetch MAGNET [PATH]",
        "fetch the file or directory of a link into this directory, or to a path",
        (1, Some(4)),
        Completes::Nothing,
    )
    .parses(|it| FileOperation::parse_fetch(it).map(Into::into))
    .needs_network()
    .in_background(),
    CommandSpec::plain(WAIT, "wait until put, get, share and fetch are done"),
    CommandSpec::plain(CANCEL, "stop them"),
    CommandSpec::plain("table", "list the nodes in the routing table")
        .parses(|_| Ok(KadOperation::Table.into())),
    CommandSpec::new(
        "backup",
        "backup FILE",
        "write a consistent copy of the node's store to a new file",
        (1, Some(1)),
        Completes::Paths,
    )
    .parses(|it| Ok(Operation::Backup(it.word(0).to_owned()).into())),
    CommandSpec::plain("status", "how the node is doing").parses(|_| Ok(Operation::Status.into())),
    crate::node::monitor::HEALTH,
    crate::node::monitor::MEMBERS,
    CommandSpec::plain("id", "print the node's id").parses(|_| Ok(Operation::Id.into())),
];

fn key(word: &str) -> Result<rs2p_bytestag::Key, Error> {
    word.parse().map_err(|error| Error::failed(format!("`{word}` is {error}")))
}
