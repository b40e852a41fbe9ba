//! The commands that every dictionary lists.

use crate::model::names::{ITEMS_PAGE, LS_PAGE, SET_IF};
use crate::model::spec::{CommandSpec, Completes};

/// Commands of every dictionary.
pub(crate) const COMMANDS: &[CommandSpec] = &[
    on_key("get", "get KEY", "print the value of a key", (1, Some(1))),
    on_key("del", "del KEY", "delete a key (also: delete)", (1, Some(1))),
    on_key("pop", "pop KEY", "delete a key and print its value", (1, Some(1))),
    plain("popitem", "delete some key and print it with its value"),
    on_key("ls", "ls [PREFIX]", "list keys, or those that begin with PREFIX", (0, Some(1))),
    plain("keys", "list all keys"),
    plain("values", "list all values, in the order of their keys"),
    on_key(
        "items",
        "items [PREFIX]",
        "list all keys and values, or those of a prefix",
        (0, Some(1)),
    ),
    crate::node::entries::COMMAND,
    plain("copy", "print the whole dictionary as one object"),
    plain("len", "print the number of keys"),
    on_key("update", "update KEY VALUE ...", "set many keys", (2, None)),
    on_key(
        "delta",
        "delta KEY JSON",
        "merge an object into the object that is the value",
        (2, Some(2)),
    ),
    on_key(
        "clear",
        "clear [PREFIX] [--all] [--force]",
        "delete the keys that begin with PREFIX, or all keys",
        (0, Some(2)),
    ),
    on_key(
        "lock_acquire",
        "lock_acquire KEY LEASE [WAIT]",
        "take a lock, and print its fencing token",
        (2, Some(3)),
    ),
    on_key("lock_renew", "lock_renew KEY TOKEN", "keep that lock for another lease", (2, Some(2))),
    on_key("lock_release", "lock_release KEY TOKEN", "release that lock", (2, Some(2))),
    on_key("lock_holder", "lock_holder KEY", "show the node that holds a lock", (1, Some(1))),
    on_key(
        ITEMS_PAGE,
        "items_page PREFIX COUNT [AFTER]",
        "a page of keys and values, for programs",
        (2, Some(3)),
    ),
    on_key(
        SET_IF,
        "set_if KEY ETAGS VALUE [OPTION ...]",
        "a conditional write, for programs",
        (3, Some(6)),
    ),
    on_key(LS_PAGE, "ls_page PREFIX COUNT [AFTER]", "a page of keys, for programs", (2, Some(3))),
];

/// A command without arguments.
pub(crate) const fn plain(name: &'static str, help: &'static str) -> CommandSpec {
    CommandSpec::new(name, name, help, (0, Some(0)), Completes::Nothing).needs_network()
}

/// A command whose first argument is a key.
pub(crate) const fn on_key(
    name: &'static str,
    usage: &'static str,
    help: &'static str,
    arity: (usize, Option<usize>),
) -> CommandSpec {
    CommandSpec::new(name, usage, help, arity, Completes::Keys).needs_network()
}
