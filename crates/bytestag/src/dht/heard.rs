//! Tracks which peers sent a datagram recently, and so are alive even if a request was lost.

use std::collections::{BTreeMap, BTreeSet};
use std::net::SocketAddr;
use std::time::Duration;

use rs2p_base::Time;

/// Addresses that are remembered; the one longest unheard of makes room.
const MAX_ADDRESSES: usize = 4_096;

/// How long a datagram proves that its sender is alive.
const ALIVE: Duration = Duration::from_secs(3);

/// Times are not noted more exactly than this, since a transfer brings thousands of datagrams a
/// second.
const PRECISION: Duration = Duration::from_millis(100);

#[derive(Debug, Default)]
pub(crate) struct Heard {
    addresses: BTreeMap<SocketAddr, Time>,
    by_time: BTreeSet<(Time, SocketAddr)>,
}

impl Heard {
    pub(crate) fn note(&mut self, now: Time, from: SocketAddr) {
        let noted = self.addresses.entry(from).or_default();
        if now.since(*noted) < PRECISION {
            return;
        }
        self.by_time.remove(&(*noted, from));
        *noted = now;
        self.by_time.insert((now, from));
        if self.addresses.len() > MAX_ADDRESSES
            && let Some((_, oldest)) = self.by_time.pop_first()
        {
            self.addresses.remove(&oldest);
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
        assert_eq!(heard.addresses.len(), MAX_ADDRESSES);
        assert_eq!(heard.by_time.len(), MAX_ADDRESSES);
        assert!(!heard.is_alive(start + Duration::from_secs(3), at(0)));
    }
}
