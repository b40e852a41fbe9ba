//! Tokens, which prove that a peer receives datagrams at its address.
//!
//! Source addresses can be forged. A node therefore adds a token to its responses, which only the
//! owner of the address receives. It only does expensive work for requests that contain the token,
//! as in BEP 5. It keeps no state per address.

use std::net::SocketAddr;
use std::time::Duration;

use rs2p_base::Time;
use rs2p_kad::Key;

use crate::codec::value::sha1_of;

pub(crate) type Token = u64;

/// Issues tokens, and verifies them.
#[derive(Debug)]
pub(crate) struct Tokens {
    secret: Key,
}

impl Tokens {
    pub(crate) fn new(seed: u64) -> Self {
        Self { secret: sha1_of(&[b"address".as_slice(), &seed.to_be_bytes()].concat()) }
    }

    /// The token of an address.
    pub(crate) fn issue(&self, now: Time, to: SocketAddr) -> Token {
        self.token(period(now), to)
    }

    /// Whether a token was issued for this address within the current period or the one before.
    pub(crate) fn is_valid(&self, now: Time, from: SocketAddr, token: Token) -> bool {
        periods(now).any(|period| self.token(period, from) == token)
    }

    /// The request id of a ping that verifies an address. Nothing is stored until the answer arrives.
    pub(crate) fn ping_id(&self, now: Time, to: SocketAddr) -> Key {
        self.digest(b"ping", period(now), to)
    }

    /// Whether an answer belongs to such a ping.
    pub(crate) fn is_ping_id(&self, now: Time, from: SocketAddr, id: &Key) -> bool {
        periods(now).any(|period| self.digest(b"ping", period, from) == *id)
    }

    fn token(&self, period: u64, address: SocketAddr) -> Token {
        let digest = self.digest(b"token", period, address);
        digest.as_bytes().first_chunk().map_or(0, |token| Token::from_be_bytes(*token))
    }

    fn digest(&self, purpose: &[u8], period: u64, address: SocketAddr) -> Key {
        let address = address.to_string();
        let secret = self.secret.as_bytes().as_slice();
        sha1_of(&[secret, purpose, &period.to_be_bytes(), address.as_bytes()].concat())
    }
}

fn period(now: Time) -> u64 {
    now.as_secs() / PERIOD.as_secs()
}

/// The periods whose tokens are valid.
fn periods(now: Time) -> impl Iterator<Item = u64> {
    let period = period(now);
    [Some(period), period.checked_sub(1)].into_iter().flatten()
}

/// How long the same token is issued. It remains valid for as long again.
pub(crate) const PERIOD: Duration = Duration::from_secs(300);

#[cfg(test)]
mod tests {
    use super::*;

    fn at(text: &str) -> SocketAddr {
        text.parse().unwrap()
    }

    #[test]
    fn a_token_is_valid_for_its_address_and_for_a_while() {
        let (tokens, others) = (Tokens::new(1), Tokens::new(2));
        let (own, now) = (at("192.0.2.1:7"), Time::from_secs(3_000));
        let token = tokens.issue(now, own);
        assert!(tokens.is_valid(now, own, token));
        assert!(tokens.is_valid(Time::from_secs(3_599), own, token));
        assert!(!tokens.is_valid(Time::from_secs(3_600), own, token));
        assert!(!tokens.is_valid(now, at("192.0.2.1:8"), token));
        assert!(!tokens.is_valid(now, at("192.0.2.2:7"), token));
        assert!(!others.is_valid(now, own, token));
    }
}
