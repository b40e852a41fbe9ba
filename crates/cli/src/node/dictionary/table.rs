//! The commands that every dictionary lists.

use crate::model::command::{Command, Listing, LockStep, Range};
use crate::model::key::parse_key;
use crate::model::names::{
    EXPIRE, GET_MANY, ITEMS_PAGE, LOCK_ACQUIRE, LOCK_HOLDER, LOCK_RELEASE, LOCK_RENEW, LS_PAGE,
    SET_IF, TTL,
};
use crate::model::spec::{CommandSpec, Completes};
use crate::model::values::lock_token;
use crate::model::words;

/// Commands of every dictionary.
pub(crate) const COMMANDS: &[CommandSpec] = &[
    on_key("get", "get KEY", "print the value of a key", (1, Some(1)))
        .parses(|it| Ok(Command::Get(it.key()?)))
        .reads(),
    on_key(GET_MANY, "get_many KEY ...", "print several keys with their values", (1, None))
        .parses(|it| {
            Command::get_many(it.words.iter().map(|it| parse_key(it)).collect::<Result<_, _>>()?)
        })
        .reads(),
    on_key("del", "del KEY", "delete a key (also: delete)", (1, Some(1)))
        .parses(Command::parse_del)
        .writes(),
    on_key("pop", "pop KEY", "delete a key and print its value", (1, Some(1)))
        .parses(|it| Ok(Command::Pop(it.key()?)))
        .writes(),
    plain("popitem", "delete some key and print it with its value")
        .parses(|_| Ok(Command::PopItem))
        .writes(),
    on_key("ls", "ls [PREFIX]", "list keys, or those that begin with PREFIX", (0, Some(1)))
        .parses(|it| Ok(Command::List(Listing::Ls, it.key()?)))
        .reads(),
    plain("keys", "list all keys").parses(|it| Ok(Command::List(Listing::Keys, it.key()?))).reads(),
    plain("values", "list all values, in the order of their keys")
        .parses(|it| Ok(Command::List(Listing::Values, it.key()?)))
        .reads(),
    on_key(
        "items",
        "items [PREFIX]",
        "list all keys and values, or those of a prefix",
        (0, Some(1)),
    )
    .parses(|it| Ok(Command::List(Listing::Items, it.key()?)))
    .reads(),
    crate::node::entries::COMMAND,
    plain("copy", "print the whole dictionary as one object")
        .parses(|it| Ok(Command::List(Listing::Copy, it.key()?)))
        .reads(),
    plain("len", "print the number of keys")
        .parses(|it| Ok(Command::List(Listing::Len, it.key()?)))
        .reads(),
    on_key("update", "update KEY VALUE ... [--expire=TIME]", "set many keys", (2, None))
        .parses(Command::parse_update)
        .writes(),
    on_key(
        "delta",
        "delta KEY JSON",
        "merge an object into the object that is the value",
        (2, Some(2)),
    )
    .parses(|it| Ok(Command::Delta(it.key()?, words::entries(it.word(1))?)))
    .writes(),
    on_key(TTL, "ttl KEY", "print the seconds until a key expires", (1, Some(1)))
        .parses(|it| Ok(Command::Ttl(it.key()?)))
        .reads(),
    on_key(EXPIRE, "expire KEY TIME [--force]", "give a key a new time to live", (2, Some(3)))
        .parses(Command::parse_expire)
        .writes(),
    on_key(
        "clear",
        "clear [PREFIX] [--all] [--force]",
        "delete the keys that begin with PREFIX, or all keys",
        (0, Some(2)),
    )
    .parses(Command::parse_clear)
    .writes(),
    on_key(
        LOCK_ACQUIRE,
        "lock_acquire KEY LEASE [WAIT]",
        "take a lock, and print its fencing token",
        (2, Some(3)),
    )
    .parses(Command::parse_acquire)
    .writes(),
    on_key(LOCK_RENEW, "lock_renew KEY TOKEN", "keep that lock for another lease", (2, Some(2)))
        .parses(|it| Ok(Command::Lock(it.key()?, LockStep::Renew(it.read(1, lock_token)?))))
        .writes()
        .repeatable(),
    on_key(LOCK_RELEASE, "lock_release KEY TOKEN", "release that lock", (2, Some(2)))
        .parses(|it| Ok(Command::Lock(it.key()?, LockStep::Release(it.read(1, lock_token)?))))
        .writes(),
    on_key(LOCK_HOLDER, "lock_holder KEY", "show the node that holds a lock", (1, Some(1)))
        .parses(|it| Ok(Command::Lock(it.key()?, LockStep::Holder)))
        .reads(),
    on_key(
        ITEMS_PAGE,
        "items_page PREFIX COUNT [AFTER]",
        "a page of keys and values, for programs",
        (2, Some(3)),
    )
    .parses(|it| Range::of(it).map(Command::ItemPage))
    .reads(),
    on_key(
        SET_IF,
        "set_if KEY ETAGS VALUE [OPTION ...]",
        "a conditional write, for programs",
        (3, Some(6)),
    )
    .parses(Command::parse_set_if)
    .writes(),
    on_key(LS_PAGE, "ls_page PREFIX COUNT [AFTER]", "a page of keys, for programs", (2, Some(3)))
        .parses(|it| Range::of(it).map(Command::KeyPage))
        .reads(),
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
