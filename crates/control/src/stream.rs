//! The commands that continue after their reply, as typed values that clients and nodes share.

use std::time::Duration;

use humantime::format_duration;
use rmpv::Value;

use crate::error::Error;
use crate::key::{self, parse_key};
use crate::names::{CONFLICTS, CURRENT, HOLD, KEEP, RESUME, WATCH, WATCH_MESSAGES};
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
        conflicts: bool,
    },
}

/// A lock that a node renews for its client.
#[derive(Clone)]
pub struct Hold {
    pub key: Vec<u8>,
    pub lease: Duration,
    pub claim: Claim,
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
    /// Whether the client has held the key before, and so must not replace another value.
    pub resumes: bool,
}

impl Stream {
    /// Nothing if this is the name of another command.
    pub fn parse(name: &str, words: &[String]) -> Result<Option<Self>, Error> {
        Ok(Some(match (name, words) {
            (WATCH, _) => Self::Watch(Subject::parse(words)?),
            (WATCH_MESSAGES, []) => Self::Watch(Subject::Messages),
            (WATCH_MESSAGES, _) => return Err(MESSAGES.wrong_usage()),
            (HOLD, _) => Self::Hold(Hold::parse(words)?),
            (KEEP, [key, value, ttl, rest @ ..]) if rest.is_empty() || rest == [RESUME] => {
                Self::Keep(Keep {
                    key: parse_key(key)?,
                    value: words::value(value)?,
                    ttl: expiry(ttl).map_err(Error::usage)?,
                    resumes: !rest.is_empty(),
                })
            }
            (KEEP, _) => return Err(KEEPING.wrong_usage()),
            _ => return Ok(None),
        }))
    }
}

impl Subject {
    /// Reads the arguments of `watch`.
    pub fn parse(words: &[String]) -> Result<Self, Error> {
        let Some((prefix, options)) = words.split_first() else { return Ok(Self::Events) };
        let [lists, conflicts] =
            [CURRENT, CONFLICTS].map(|name| options.iter().any(|option| option == name));
        if options.len() != usize::from(lists) + usize::from(conflicts) {
            return Err(WATCHING.wrong_usage());
        }
        Ok(Self::Keys { prefix: parse_key(prefix)?, lists, conflicts })
    }
}

impl Hold {
    pub fn parse(words: &[String]) -> Result<Self, Error> {
        let ([key, lease] | [key, lease, _]) = words else { return Err(HOLDING.wrong_usage()) };
        let (key, Lease(lease)) = (parse_key(key)?, lease.parse().map_err(Error::usage)?);
        let claim = words.get(2).map_or(Ok(Claim::Wait(None)), |word| Claim::parse(word));
        Ok(Self { key, lease, claim: claim.map_err(Error::usage)? })
    }

    pub fn to_words(&self) -> Vec<String> {
        let last = match self.claim {
            Claim::Wait(wait) => wait.map(|wait| format_duration(wait).to_string()),
            Claim::Token(token) => Some(format!("{TOKEN}{token}")),
        };
        let lease = format_duration(self.lease).to_string();
        [HOLD.to_owned(), key::to_text(&self.key), lease].into_iter().chain(last).collect()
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

const TOKEN: &str = "--token=";

const WATCHING: CommandSpec = CommandSpec::new(
    WATCH,
    &[PREFIX.optional(), modifier(CURRENT), modifier(CONFLICTS)],
    "send all events, or the changes of some keys",
)
.reads();

const MESSAGES: CommandSpec =
    CommandSpec::plain(WATCH_MESSAGES, "send the messages that arrive").reads();

const HOLDING: CommandSpec = CommandSpec::new(
    HOLD,
    &[KEY, LEASE, word("WAIT").optional()],
    "take a lock, and keep renewing it",
)
.writes()
.repeatable();

const KEEPING: CommandSpec = CommandSpec::new(
    KEEP,
    &[KEY, VALUE, TIME, modifier(RESUME)],
    "set a key that expires, and keep renewing it",
)
.writes();

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_node_reads_the_hold_that_a_client_has_written() {
        for line in ["hold hex:ff 30s", "hold a 1day 500ms", "hold a 1s --token=7"] {
            let words = words::split(line).unwrap();
            assert_eq!(Hold::parse(&words[1..]).unwrap().to_words(), words);
        }
    }
}
