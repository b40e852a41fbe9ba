//! The commands of a `kad` node.

use crate::error::Error;
use crate::names::{CANCEL, HIDDEN, WAIT};
use crate::operation::{FileOperation, KadOperation, Operation};
use crate::parameter::{ADDRESS, FILE, KEY, PATH, Source, TEXT_OR_FILE, switch, word};
use crate::spec::CommandSpec;
use crate::tables::dictionary::on_key;
use crate::values::expiry;

pub(super) const COMMANDS: &[CommandSpec] = &[
    CommandSpec::new("ping", &[ADDRESS], "show the id and the response time of a node")
        .parses(|it| Ok(KadOperation::Ping(it.text(0)).into())),
    CommandSpec::new("join", &[ADDRESS.list()], "join the network through these nodes")
        .parses(|it| Ok(Operation::Connect(it.words.to_vec()).into())),
    CommandSpec::new(
        "put",
        &[TEXT_OR_FILE],
        "store a value of up to 1 MiB on the nodes nearest to it",
    )
    .parses(|it| Ok(KadOperation::Put(it.text(0)).into()))
    .needs_network()
    .in_background(),
    on_key(
        "get",
        &[KEY, word("INDEX").optional().meaning("On a node of `rs2p kad`: which value of the key")],
        "a value under a key",
    )
    .parses(|it| Ok(KadOperation::Get(it.text(0), it.words.get(1).cloned()).into()))
    .in_background(),
    on_key("find", &[KEY], "list the nodes nearest to a key")
        .parses(|it| Ok(KadOperation::Find(it.text(0)).into())),
    on_key("values", &[KEY.optional()], "list the values of a key, or of this node")
        .parses(|it| Ok(KadOperation::Values(it.words.first().cloned()).into())),
    on_key("withdraw", &[KEY, word("INDEX").optional()], "stop publishing a value")
        .parses(|it| Ok(KadOperation::Withdraw(it.text(0), it.words.get(1).cloned()).into())),
    CommandSpec::new(
        "set_record",
        &[
            word("NAME"),
            word("TEXT").read_as(Source::Text),
            word("LIFETIME")
                .optional()
                .meaning("How long it can outlast this node: from 1m to 1day, the default"),
        ],
        "publish a signed record that only this node can replace",
    )
    .parses(|it| {
        let lifetime =
            it.words.get(2).map(|word| expiry(word)).transpose().map_err(Error::usage)?;
        Ok(KadOperation::SetRecord { name: it.text(0), value: it.text(1), lifetime }.into())
    })
    .needs_network(),
    CommandSpec::new(
        "get_records",
        &[word("NAME"), word("AUTHOR").optional()],
        "read the signed record of one author, or list those of all",
    )
    .parses(|it| {
        Ok(KadOperation::Records { name: it.text(0), author: it.words.get(1).cloned() }.into())
    })
    .needs_network(),
    CommandSpec::new("remove_record", &[word("NAME")], "remove this node's signed record")
        .parses(|it| Ok(KadOperation::RemoveRecord(it.text(0)).into()))
        .needs_network(),
    CommandSpec::new(
        "share",
        &[switch(HIDDEN), switch("--stable"), PATH],
        "share a file, or the files of a directory, and print the link to it",
    )
    .parses(|it| FileOperation::parse_share(it).map(Into::into))
    .in_background(),
    super::files::UNSHARE,
    super::files::SHARED,
    CommandSpec::new(
        "fetch",
        &[word("MAGNET"), PATH.optional()],
        "fetch the file or directory of a link into this directory, or to a path",
    )
    .with_arity(1, Some(6))
    .parses(|it| FileOperation::parse_fetch(it).map(Into::into))
    .needs_network()
    .in_background(),
    CommandSpec::plain(WAIT, "wait until put, get, share and fetch are done").no_subcommand(),
    CommandSpec::plain(CANCEL, "stop them").no_subcommand(),
    CommandSpec::plain("table", "list the nodes in the routing table")
        .parses(|_| Ok(KadOperation::Table.into())),
    CommandSpec::new(
        "backup",
        &[FILE],
        "write a consistent copy of the node's store to a new file",
    )
    .parses(|it| Ok(Operation::Backup(it.text(0)).into())),
    CommandSpec::plain("status", "how the node is doing").parses(|_| Ok(Operation::Status.into())),
    super::mesh::HEALTH,
    super::mesh::MEMBERS,
    CommandSpec::plain("id", "print the node's id").parses(|_| Ok(Operation::Id.into())),
];
