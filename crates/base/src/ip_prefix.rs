//! IP prefixes, which identify a source for rate and connection limits.

use std::fmt;
use std::net::{IpAddr, Ipv4Addr, Ipv6Addr};

/// The first bits of an IP address: all addresses of one source.
///
/// One party can easily own many addresses, so limits and votes count prefixes. An IPv4-mapped IPv6
/// address counts as IPv4.
///
/// ```
/// use rs2p_base::IpPrefix;
///
/// let [one, other] = ["2001:db8::1", "2001:db8::2:3"].map(|ip| ip.parse().unwrap());
/// assert_eq!(IpPrefix::subscriber(one), IpPrefix::subscriber(other));
/// assert_eq!(IpPrefix::provider(one).to_string(), "2001:db8::/32");
/// ```
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct IpPrefix {
    first: IpAddr,
    bits: u8,
}

impl IpPrefix {
    /// The addresses that a provider usually gives to one subscriber: an IPv4 address, or an IPv6
    /// prefix of 64 bits.
    #[must_use]
    pub fn subscriber(address: IpAddr) -> Self {
        Self::new(address, 32, 64)
    }

    /// The addresses that usually belong to one provider: an IPv4 prefix of 16 bits, or an IPv6
    /// prefix of 32 bits. Peers in different ones are unlikely to belong to one attacker.
    #[must_use]
    pub fn provider(address: IpAddr) -> Self {
        Self::new(address, 16, 32)
    }

    /// The prefix with this many bits, depending on the version of the address.
    #[must_use]
    pub fn new(address: IpAddr, v4_bits: u8, v6_bits: u8) -> Self {
        match address.to_canonical() {
            IpAddr::V4(address) => {
                let bits = v4_bits.min(32);
                let mask = u32::MAX.checked_shl(32 - u32::from(bits)).unwrap_or(0);
                Self { first: Ipv4Addr::from_bits(address.to_bits() & mask).into(), bits }
            }
            IpAddr::V6(address) => {
                let bits = v6_bits.min(128);
                let mask = u128::MAX.checked_shl(128 - u32::from(bits)).unwrap_or(0);
                Self { first: Ipv6Addr::from_bits(address.to_bits() & mask).into(), bits }
            }
        }
    }

    /// Whether it is the loopback prefix. Programs on one machine need no protection from each
    /// other.
    #[must_use]
    pub fn is_loopback(&self) -> bool {
        self.first.is_loopback() || self.first == IpAddr::V6(Ipv6Addr::UNSPECIFIED)
    }
}

impl fmt::Display for IpPrefix {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{}/{}", self.first, self.bits)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn addresses_of_one_source_have_the_same_prefix() {
        let prefix = |ip: &str| IpPrefix::subscriber(ip.parse().unwrap());
        assert_eq!(prefix("192.0.2.1"), prefix("::ffff:192.0.2.1"));
        assert_ne!(prefix("192.0.2.1"), prefix("192.0.2.2"));
        assert_eq!(prefix("2001:db8::1"), prefix("2001:db8::ffff:0:0:1"));
        assert_ne!(prefix("2001:db8::1"), prefix("2001:db8:0:1::1"));
        assert!(prefix("127.0.0.1").is_loopback() && prefix("::1").is_loopback());
        assert!(!prefix("192.0.2.1").is_loopback() && !prefix("2001:db8::1").is_loopback());
    }

    #[test]
    fn a_prefix_has_as_many_bits_as_asked_for() {
        let address = "198.51.100.7".parse().unwrap();
        let texts = [0, 8, 24, 32, 99].map(|bits| IpPrefix::new(address, bits, 0).to_string());
        let expected =
            ["0.0.0.0/0", "198.0.0.0/8", "198.51.100.0/24", "198.51.100.7/32", "198.51.100.7/32"];
        assert_eq!(texts, expected);
    }
}
