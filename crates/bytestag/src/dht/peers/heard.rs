//! Tracks which peers sent a datagram recently, and so are alive even if a request was lost.

use std::net::SocketAddr;
use std::time::Duration;

use rs2p_base::Time;

use crate::recent::Recent;

/// Addresses that are remembered; the one longest unheard of makes room.
const MAX_ADDRESSES: usize = 4_096;

/// How long a datagram proves that its sender is alive.
const ALIVE: Duration = Duration::from_secs(3);

/// Times are not noted more exactly than this, since a transfer brings thousands of datagrams a
/// second.
const PRECISION: Duration = Duration::from_millis(100);

#[derive(Debug, Default)]
pub(crate) struct Heard {
    addresses: Recent<SocketAddr, Time, MAX_ADDRESSES>,
}

impl Heard {
    pub(crate) fn note(&mut self, now: Time, from: SocketAddr) {
        if self.addresses.get(&from).is_none_or(|noted| now.since(*noted) >= PRECISION) {
            self.addresses.insert(from, now);
        }
    }

    pub(crate) fn is_alive(&self, now: Time, address: SocketAddr) -> bool {
        self.addresses.get(&address).is_some_and(|heard| now.since(*heard) < ALIVE)
    }
}

#[cfg(test)]
mod tests {
    use std::net::Ipv4Addr;

    use super::*;

    #[test]
    fn a_node_is_alive_for_a_while_after_each_datagram() {
        let (mut heard, start) = (Heard::default(), Time::from_secs(5));
        let at = |host: u32| SocketAddr::new(Ipv4Addr::from(0x0a00_0000 + host).into(), 1);
        heard.note(start, at(0));
        heard.note(start + Duration::from_secs(2), at(0));
        assert!(heard.is_alive(start + Duration::from_secs(4), at(0)));
        assert!(!heard.is_alive(start + Duration::from_secs(5), at(0)));
        assert!(!heard.is_alive(start, at(1)));
        for host in 1..=MAX_ADDRESSES as u32 {
            heard.note(start + Duration::from_secs(3), at(host));
        }
        assert_eq!(heard.addresses.keys().count(), MAX_ADDRESSES);
        assert!(!heard.is_alive(start + Duration::from_secs(3), at(0)));
    }
}
