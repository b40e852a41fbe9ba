//! The commands that continue after their reply, as typed values that clients and nodes share.

use std::time::Duration;

use rmpv::Value;

use crate::error::Error;
use crate::key::parse_key;
use crate::names::{
    CONFLICTS, CURRENT, HOLD, KEEP, ONCE, RENEW, RESUME, TAGS, WATCH, WATCH_MESSAGES,
};
use crate::parameter::{KEY, LEASE, PREFIX, TIME, VALUE, modifier, word};
use crate::spec::CommandSpec;
use crate::values::{Lease, expiry, lock_token};
use crate::words;

pub const COMMANDS: &[CommandSpec] = &[WATCHING, MESSAGES, HOLDING, KEEPING];

pub enum Stream {
    Watch(Subject),
    Hold(Hold),
    Keep(Keep),
}

/// What a watch reports.
pub enum Subject {
    Events,
    Messages,
    /// The changes of some keys; if it `lists`, after their current values.
    Keys {
        prefix: Vec<u8>,
        lists: bool,
        /// Whether it lists entity tags in place of the values.
        tags: bool,
        conflicts: bool,
    },
}

/// A lock that a node renews for its client.
#[derive(Clone)]
pub struct Hold {
    pub key: Vec<u8>,
    pub lease: Duration,
    pub claim: Claim,
    /// Whether the node grants only one lease, which the client renews.
    pub is_once: bool,
}

/// How a client comes by a lock.
#[derive(Clone, Copy)]
pub enum Claim {
    /// It waits for its turn, at most so long.
    Wait(Option<Duration>),
    /// It holds the lock already, with this fencing token.
    Token(u64),
}

/// A key that a node renews for its client.
pub struct Keep {
    pub key: Vec<u8>,
    pub value: Value,
    pub ttl: Duration,
    pub expects: Expects,
    /// Whether the node writes the key only once, and the client renews it.
    pub is_once: bool,
}

/// What a key may have when its holder writes it.
#[derive(Clone, Copy, PartialEq, Eq)]
pub enum Expects {
    Anything,
    /// The client has held the key before an outage, in which it may have expired.
    OwnOrNothing,
    Own,
}

impl Stream {
    /// Nothing if this is the name of another command.
    pub fn parse(name: &str, words: &[String]) -> Result<Option<Self>, Error> {
        Ok(Some(match (name, words) {
            (WATCH, _) => Self::Watch(Subject::parse(words)?),
            (WATCH_MESSAGES, []) => Self::Watch(Subject::Messages),
            (WATCH_MESSAGES, _) => return Err(MESSAGES.wrong_usage()),
            (HOLD, _) => Self::Hold(Hold::parse(words)?),
            (KEEP, _) => Self::Keep(Keep::parse(words)?),
            _ => return Ok(None),
        }))
    }
}

impl Subject {
    /// Reads the arguments of `watch`.
    pub fn parse(words: &[String]) -> Result<Self, Error> {
        let Some((prefix, options)) = words.split_first() else { return Ok(Self::Events) };
        let [lists, tags, conflicts] =
            [CURRENT, TAGS, CONFLICTS].map(|name| options.iter().any(|option| option == name));
        if options.len() != [lists, tags, conflicts].into_iter().filter(|given| *given).count() {
            return Err(WATCHING.wrong_usage());
        }
        Ok(Self::Keys { prefix: parse_key(prefix)?, lists: lists || tags, tags, conflicts })
    }
}

impl Hold {
    pub fn parse(words: &[String]) -> Result<Self, Error> {
        let (words, is_once) = without_once(words);
        let ([key, lease] | [key, lease, _]) = words else { return Err(HOLDING.wrong_usage()) };
        let (key, Lease(lease)) = (parse_key(key)?, lease.parse().map_err(Error::usage)?);
        let claim = words.get(2).map_or(Ok(Claim::Wait(None)), |word| Claim::parse(word));
        Ok(Self { key, lease, claim: claim.map_err(Error::usage)?, is_once })
    }
}

impl Keep {
    fn parse(words: &[String]) -> Result<Self, Error> {
        let (words, is_once) = without_once(words);
        let [key, value, ttl, options @ ..] = words else { return Err(KEEPING.wrong_usage()) };
        let expects = match options {
            [] => Expects::Anything,
            [option] if option == RESUME => Expects::OwnOrNothing,
            [option] if option == RENEW => Expects::Own,
            _ => return Err(KEEPING.wrong_usage()),
        };
        let (key, value) = (parse_key(key)?, words::value(value)?);
        Ok(Self { key, value, ttl: expiry(ttl).map_err(Error::usage)?, expects, is_once })
    }
}

impl Claim {
    fn parse(word: &str) -> Result<Self, String> {
        if let Some(token) = word.strip_prefix(TOKEN) {
            return lock_token(token).map(Self::Token);
        }
        let wait = humantime::parse_duration(word)
            .map_err(|_| format!("`{word:.64}` is not a duration such as 0s, 500ms or 2m"))?;
        Ok(Self::Wait(Some(wait)))
    }
}

fn without_once(words: &[String]) -> (&[String], bool) {
    match words {
        [rest @ .., last] if last == ONCE => (rest, true),
        _ => (words, false),
    }
}

const TOKEN: &str = "--token=";

const WATCHING: CommandSpec = CommandSpec::new(
    WATCH,
    &[PREFIX.optional(), modifier(CURRENT), modifier(TAGS), modifier(CONFLICTS)],
    "send all events, or the changes of some keys",
)
.reads();

const MESSAGES: CommandSpec =
    CommandSpec::plain(WATCH_MESSAGES, "send the messages that arrive").reads();

const HOLDING: CommandSpec = CommandSpec::new(
    HOLD,
    &[KEY, LEASE, word("WAIT").optional(), modifier(ONCE)],
    "take a lock, and keep renewing it",
)
.writes()
.repeatable();

const KEEPING: CommandSpec = CommandSpec::new(
    KEEP,
    &[KEY, VALUE, TIME, modifier(RESUME), modifier(RENEW), modifier(ONCE)],
    "set a key that expires, and keep renewing it",
)
.writes();
