//! A command as one typed value. Lines are parsed into it, and HTTP builds it directly.

use std::time::Duration;

use rs2p_wire::Value;

use crate::model::condition::Condition;
use crate::model::error::Error;
use crate::model::export::{Line, Record};
use crate::model::key::parse_key;
use crate::model::names::{
    DROP_EXPIRY, EXPIRE, EXPORT_PAGE, FORCE, GET_MANY, IMPORT_LINES, INCR, ITEMS_PAGE,
    LOCK_ACQUIRE, LOCK_HOLDER, LOCK_RELEASE, LOCK_RENEW, LS_PAGE, SET_IF, TTL,
};
use crate::model::operation::Operation;
use crate::model::spec::CommandSpec;
use crate::model::values::{Lease, amount, expiry, lock_token, lock_wait, time_to_live};
use crate::model::words;

type Key = Vec<u8>;

/// What a node is asked to do.
pub(crate) enum Command {
    Get(Key),
    GetMany(Vec<Key>),
    /// Nil deletes the key.
    Set(Key, Value, Write),
    Del(Key, Write),
    SetIf(Key, Condition, Value, Write),
    Cas {
        key: Key,
        old: Option<Value>,
        new: Option<Value>,
    },
    SetDefault(Key, Value),
    Update(Vec<(Key, Value)>, Write),
    /// Adds to a counter. The expiry applies only to a key that has none.
    Incr(Key, i64, Write),
    Ttl(Key),
    /// Gives a key the expiry of the options, or none, and keeps its value.
    Expire(Key, Option<Condition>, Write),
    Delta(Key, Vec<(Value, Value)>),
    Pop(Key),
    PopItem,
    /// Deletes the keys with a prefix.
    Clear(Key, Write),
    Entry(Key),
    Entries(Key),
    Renew(Key, Option<Lease>),
    Release(Key),
    /// With a prefix.
    List(Listing, Key),
    KeyPage(Range),
    ItemPage(Range),
    Lock(Key, LockStep),
    Export(Option<Key>, Flags),
    Import(Vec<Record>, Flags),
    Help(Option<String>),
    Health,
    Members,
    Layer(Operation),
}

/// What a command reports of many keys.
#[derive(Clone, Copy)]
pub(crate) enum Listing {
    Ls,
    Keys,
    Len,
    Values,
    Items,
    Copy,
}

/// What a client without a lasting connection does with a lock. The numbers are fencing tokens.
#[derive(Clone, Copy)]
pub(crate) enum LockStep {
    /// With the longest wait.
    Acquire(Lease, Duration),
    Renew(u64),
    Release(u64),
    Holder,
}

/// The options of a write.
#[derive(Clone, Copy, Default)]
pub(crate) struct Write {
    pub(crate) lease: Option<Lease>,
    pub(crate) expiry: Option<Duration>,
    pub(crate) force: bool,
}

/// Up to `limit` keys that begin with a prefix, and follow a key.
pub(crate) struct Range {
    pub(crate) prefix: Key,
    pub(crate) after: Option<Key>,
    pub(crate) limit: usize,
}

/// Options of an export or import.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Flags {
    pub(crate) force: bool,
    pub(crate) drop_expiry: bool,
}

impl Command {
    /// Reads the arguments of a command. The caller has checked their number.
    pub(crate) fn parse(
        spec: &CommandSpec,
        words: &[String],
        has_dictionary: bool,
    ) -> Result<Self, Error> {
        let name = spec.name;
        let key = || parse_key(words.first().map_or("", String::as_str));
        let optional = |word| words::value(word).map(|it| Some(it).filter(|it| !it.is_nil()));
        Ok(match (name, words) {
            ("health", _) => Self::Health,
            ("members", _) => Self::Members,
            _ if !has_dictionary => Self::Layer(Operation::parse(spec, words)?),
            ("get", _) => Self::Get(key()?),
            ("set", [_, value, rest @ ..]) => {
                Self::Set(key()?, words::value(value)?, Write::parse(name, rest)?)
            }
            ("del", [_, rest @ ..]) => Self::Del(key()?, Write::parse(name, rest)?),
            (SET_IF, [_, old, new, rest @ ..]) if old.starts_with(words::JSON) => Self::SetIf(
                key()?,
                Condition::equal_to(&words::value(old)?),
                words::value(new)?,
                Write::parse("set", rest)?,
            ),
            (SET_IF, [_, tags, value, rest @ ..]) => Self::SetIf(
                key()?,
                Condition::parse(tags),
                words::value(value)?,
                Write::parse("set", rest)?,
            ),
            ("cas", [_, old, new]) => {
                Self::Cas { key: key()?, old: optional(old)?, new: optional(new)? }
            }
            ("setdefault", [_, value]) => Self::SetDefault(key()?, words::value(value)?),
            ("update", [rest @ .., option] | [option, rest @ ..])
                if rest.len() % 2 == 0 && option.starts_with(EXPIRY) =>
            {
                Self::Update(pairs(rest)?, Write::parse(name, std::slice::from_ref(option))?)
            }
            ("update", _) => Self::Update(pairs(words)?, Write::default()),
            (GET_MANY, _) => {
                Self::get_many(words.iter().map(|it| parse_key(it)).collect::<Result<_, _>>()?)?
            }
            (INCR, [_, by, rest @ ..]) if !by.starts_with("--") => {
                Self::Incr(key()?, amount(by).map_err(Error::usage)?, Write::parse(name, rest)?)
            }
            (INCR, [_, rest @ ..]) => Self::Incr(key()?, 1, Write::parse(name, rest)?),
            (TTL, _) => Self::Ttl(key()?),
            (EXPIRE, [_, time, rest @ ..]) => {
                let expiry = time_to_live(time).map_err(Error::usage)?;
                Self::Expire(key()?, None, Write { expiry, ..Write::parse(name, rest)? })
            }
            ("delta", [_, delta]) => Self::Delta(key()?, words::entries(delta)?),
            ("pop", _) => Self::Pop(key()?),
            ("popitem", _) => Self::PopItem,
            ("clear", _) => {
                let has = |flag| words.iter().any(|word| word == flag);
                let mut prefixes =
                    words.iter().filter(|word| !["--all", FORCE].contains(&word.as_str()));
                let (prefix, None) = (prefixes.next(), prefixes.next()) else {
                    return Err(Error::usage("`clear` takes one prefix"));
                };
                Self::clear(
                    parse_key(prefix.map_or("", String::as_str))?,
                    has("--all"),
                    has(FORCE),
                )?
            }
            (LOCK_ACQUIRE, [_, lease, rest @ ..]) => {
                let wait =
                    rest.first().map(|it| lock_wait(it)).transpose().map_err(Error::usage)?;
                Self::Lock(
                    key()?,
                    LockStep::Acquire(
                        lease.parse().map_err(Error::usage)?,
                        wait.unwrap_or_default(),
                    ),
                )
            }
            (LOCK_RENEW, [_, word]) => {
                Self::Lock(key()?, LockStep::Renew(lock_token(word).map_err(Error::usage)?))
            }
            (LOCK_RELEASE, [_, word]) => {
                Self::Lock(key()?, LockStep::Release(lock_token(word).map_err(Error::usage)?))
            }
            (LOCK_HOLDER, _) => Self::Lock(key()?, LockStep::Holder),
            (ITEMS_PAGE, [_, limit, after @ ..]) => {
                Self::ItemPage(Range::parse(key()?, limit, after.first().map(String::as_str))?)
            }
            ("entry", _) => Self::Entry(key()?),
            ("entries", _) => Self::Entries(key()?),
            ("renew", _) => Self::Renew(key()?, words.get(1).map(|it| lease(it)).transpose()?),
            ("release", _) => Self::Release(key()?),
            ("ls", _) => Self::List(Listing::Ls, key()?),
            ("keys", _) => Self::List(Listing::Keys, key()?),
            ("len", _) => Self::List(Listing::Len, key()?),
            ("values", _) => Self::List(Listing::Values, key()?),
            ("items", _) => Self::List(Listing::Items, key()?),
            ("copy", _) => Self::List(Listing::Copy, key()?),
            (LS_PAGE, [_, limit, after @ ..]) => {
                Self::KeyPage(Range::parse(key()?, limit, after.first().map(String::as_str))?)
            }
            (EXPORT_PAGE, _) => {
                let (flags, after) = split_flags(words);
                Self::Export(after.first().map(|word| parse_key(word)).transpose()?, flags)
            }
            (IMPORT_LINES, _) => {
                let (flags, lines) = split_flags(words);
                let record = |line| match Line::parse(line).map_err(Error::usage)? {
                    Line::Record(record) => Ok(record),
                    _ => Err(Error::usage("this line is not a record")),
                };
                Self::Import(lines.into_iter().map(record).collect::<Result<_, _>>()?, flags)
            }
            _ => Self::Layer(Operation::parse(spec, words)?),
        })
    }

    /// An unset variable of a script must not delete everything, so that needs `all`.
    pub(crate) fn clear(prefix: Key, all: bool, force: bool) -> Result<Self, Error> {
        match (prefix.is_empty(), all) {
            (true, false) => Err(Error::usage(
                "the prefix is empty: `clear --all`, or all=true, deletes all keys",
            )),
            (false, true) => Err(Error::usage("delete either a prefix or all keys")),
            _ => Ok(Self::Clear(prefix, Write { force, ..Write::default() })),
        }
    }

    pub(crate) fn get_many(keys: Vec<Key>) -> Result<Self, Error> {
        if !(1..=MAX_PAGE).contains(&keys.len()) {
            return Err(Error::usage(format!("one request reads 1 to {MAX_PAGE} keys")));
        }
        Ok(Self::GetMany(keys))
    }

    /// The value that it writes, if that is one as a whole.
    pub(crate) fn value_mut(&mut self) -> Option<&mut Value> {
        match self {
            Self::Set(_, value, _) | Self::SetIf(_, _, value, _) | Self::SetDefault(_, value) => {
                Some(value)
            }
            _ => None,
        }
    }

    /// Its label in metrics.
    pub(crate) fn class(&self) -> &'static str {
        match self {
            Self::Get(_) | Self::GetMany(_) | Self::Entry(_) | Self::Ttl(_) => "get",
            Self::Set(..)
            | Self::SetIf(..)
            | Self::Cas { .. }
            | Self::SetDefault(..)
            | Self::Update(..)
            | Self::Incr(..)
            | Self::Expire(..)
            | Self::Delta(..) => "set",
            Self::Del(..) | Self::Pop(_) | Self::PopItem => "del",
            Self::List(..) | Self::KeyPage(_) | Self::ItemPage(_) => "list",
            Self::Layer(operation) => operation.class(),
            _ => "other",
        }
    }
}

impl Write {
    pub(crate) fn to_words(self) -> impl Iterator<Item = String> {
        let lease = self.lease.map(|Lease(lease)| format!("{}s", lease.as_secs()));
        let expiry = self.expiry.map(|time| format!("{EXPIRY}{}s", time.as_secs()));
        [lease, expiry, self.force.then(|| FORCE.to_owned())].into_iter().flatten()
    }

    fn parse(name: &str, words: &[String]) -> Result<Self, Error> {
        let mut options = Self::default();
        for word in words {
            if word == FORCE {
                options.force = true;
            } else if let (Some(time), "set" | "update" | INCR) = (word.strip_prefix(EXPIRY), name)
            {
                options.expiry =
                    Some(expiry(time).map_err(|it| Error::usage(format!("--expire: {it}")))?);
            } else if name == "set" && options.lease.is_none() {
                options.lease = Some(lease(word).map_err(|error| {
                    error.map_text(|it| format!("{it}: set KEY VALUE [OPTION ...]"))
                })?);
            } else {
                return Err(Error::usage(format!("`{word}` is not an option of `{name}`")));
            }
        }
        Ok(options)
    }
}

impl Range {
    pub(crate) fn parse(prefix: Key, limit: &str, after: Option<&str>) -> Result<Self, Error> {
        let limit = limit.parse().ok().filter(|limit| (1..=MAX_PAGE).contains(limit));
        let limit =
            limit.ok_or_else(|| Error::usage(format!("a page has 1 to {MAX_PAGE} keys")))?;
        Ok(Self { prefix, after: after.map(parse_key).transpose()?, limit })
    }
}

fn lease(word: &str) -> Result<Lease, Error> {
    let lease = word.parse().map_err(|reason| {
        Error::usage(format!("{reason}; a VALUE of several words has to be quoted"))
    })?;
    if let Some(warning) = Lease::warning(word) {
        tracing::warn!("{warning}");
    }
    Ok(lease)
}

fn pairs(words: &[String]) -> Result<Vec<(Key, Value)>, Error> {
    let (pairs, rest) = words.as_chunks();
    if let [key] = rest {
        let text = format!("`{key:.64}` has no value: update KEY VALUE KEY VALUE ...");
        return Err(Error::usage(text));
    }
    let values = words::values(pairs.iter().map(|[_, value]| value))?;
    pairs.iter().zip(values).map(|([key, _], value)| Ok((parse_key(key)?, value))).collect()
}

/// The flags among some words, and the other words.
fn split_flags(words: &[String]) -> (Flags, Vec<&str>) {
    let (flags, rest): (Vec<_>, _) =
        words.iter().map(String::as_str).partition(|word| [FORCE, DROP_EXPIRY].contains(word));
    (Flags { force: flags.contains(&FORCE), drop_expiry: flags.contains(&DROP_EXPIRY) }, rest)
}

const EXPIRY: &str = "--expire=";

/// Keys of a page.
const MAX_PAGE: usize = 10_000;
