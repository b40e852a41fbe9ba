//! The calls that take a lock or write a kept key. Their client renews both.

use std::time::Duration;

use rmpv::Value;

use crate::error::{Error, ErrorKind};
use crate::key::parse_key;
use crate::names::{HOLD, KEEP, ONCE, RENEW, RESUME};
use crate::parameter::{KEY, LEASE, TIME, VALUE, modifier, word};
use crate::spec::CommandSpec;
use crate::values::{Lease, expiry};
use crate::words;

pub const COMMANDS: &[CommandSpec] = &[HOLDING, KEEPING];

/// The request for one lease of a lock.
pub struct Hold {
    pub key: Vec<u8>,
    pub lease: Duration,
    /// The longest wait for its turn.
    pub wait: Option<Duration>,
}

/// One write of a key that ends with its holder.
pub struct Keep {
    pub key: Vec<u8>,
    pub value: Value,
    pub ttl: Duration,
    pub expects: Expects,
}

/// What a key may have when its holder writes it.
#[derive(Clone, Copy, PartialEq, Eq)]
pub enum Expects {
    Anything,
    /// The client has held the key before an outage, in which it may have expired.
    OwnOrNothing,
    Own,
}

impl Hold {
    pub fn parse(words: &[String]) -> Result<Self, Error> {
        let (key, lease, wait) = match without_once(HOLD, words)? {
            [key, lease] => (key, lease, None),
            [key, lease, wait] => (key, lease, Some(parse_wait(wait)?)),
            _ => return Err(HOLDING.wrong_usage()),
        };
        let (key, Lease(lease)) = (parse_key(key)?, lease.parse().map_err(Error::usage)?);
        Ok(Self { key, lease, wait })
    }
}

impl Keep {
    pub fn parse(words: &[String]) -> Result<Self, Error> {
        let [key, value, ttl, options @ ..] = without_once(KEEP, words)? else {
            return Err(KEEPING.wrong_usage());
        };
        let expects = match options {
            [] => Expects::Anything,
            [option] if option == RESUME => Expects::OwnOrNothing,
            [option] if option == RENEW => Expects::Own,
            _ => return Err(KEEPING.wrong_usage()),
        };
        let (key, value) = (parse_key(key)?, words::value(value)?);
        Ok(Self { key, value, ttl: expiry(ttl).map_err(Error::usage)?, expects })
    }
}

/// A client that omits the option expects the node to renew, and would lose its lock or key unawares.
fn without_once<'a>(command: &str, words: &'a [String]) -> Result<&'a [String], Error> {
    match words {
        [rest @ .., last] if last == ONCE => Ok(rest),
        _ => {
            let text = format!(
                "`{command}` needs {ONCE} as its last word, because the client renews, not the node: \
                 upgrade the client to 0.1.4 or later"
            );
            Err(Error::new(ErrorKind::Unsupported, text))
        }
    }
}

fn parse_wait(word: &str) -> Result<Duration, Error> {
    humantime::parse_duration(word).map_err(|_| {
        Error::usage(format!("`{word:.64}` is not a duration such as 0s, 500ms or 2m"))
    })
}

const HOLDING: CommandSpec = CommandSpec::new(
    HOLD,
    &[KEY, LEASE, word("WAIT").optional(), word(ONCE)],
    "wait for a lock, and take it for one lease",
)
.writes()
.repeatable();

const KEEPING: CommandSpec = CommandSpec::new(
    KEEP,
    &[KEY, VALUE, TIME, modifier(RESUME), modifier(RENEW), word(ONCE)],
    "set or renew a key that expires",
)
.writes();
