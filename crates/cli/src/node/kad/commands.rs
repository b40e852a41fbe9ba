//! The table of commands.

use crate::model::names::{CANCEL, WAIT};
use crate::model::spec::{CommandSpec, Completes};
use crate::node::dictionary::on_key;

pub(super) const COMMANDS: &[CommandSpec] = &[
    CommandSpec::new(
        "ping",
        "ping HOST:PORT",
        "show the id and the response time of a node",
        (1, Some(1)),
        Completes::Addresses,
    ),
    CommandSpec::new(
        "join",
        "join HOST:PORT...",
        "join the network through these nodes",
        (1, None),
        Completes::Addresses,
    ),
    CommandSpec::new(
        "put",
        "put TEXT | put @FILE",
        "store a value of up to 1 MiB on the nodes nearest to it",
        (1, Some(1)),
        Completes::Nothing,
    )
    .needs_network()
    .in_background(),
    on_key("get", "get KEY [INDEX]", "a value under a key", (1, Some(2))).in_background(),
    on_key("find", "find KEY", "list the nodes nearest to a key", (1, Some(1))),
    on_key("values", "values [KEY]", "list the values of a key, or of this node", (0, Some(1))),
    on_key("withdraw", "withdraw KEY [INDEX]", "stop publishing a value", (1, Some(2))),
    CommandSpec::new(
        "share",
        "share [--hidden] PATH",
        "share a file, or the files of a directory, and print the link to it",
        (1, Some(2)),
        Completes::Paths,
    )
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
    .needs_network()
    .in_background(),
    CommandSpec::plain(WAIT, "wait until put, get, share and fetch are done"),
    CommandSpec::plain(CANCEL, "stop them"),
    CommandSpec::plain("table", "list the nodes in the routing table"),
    CommandSpec::new(
        "backup",
        "backup FILE",
        "write a consistent copy of the node's store to a new file",
        (1, Some(1)),
        Completes::Paths,
    ),
    CommandSpec::plain("status", "how the node is doing"),
    crate::node::monitor::HEALTH,
    crate::node::monitor::MEMBERS,
    CommandSpec::plain("id", "print the node's id"),
];
