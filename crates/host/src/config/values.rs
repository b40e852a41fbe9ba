//! Parsers of the values whose types belong to a layer.

use rs2p_base::{Endpoint, EndpointError};
use rs2p_bytestag::Key;
use rs2p_chord::Partition;

/// An address to listen on: `HOST:PORT`, or a port of `localhost` as `PORT` or `:PORT`.
pub fn listen_address(text: &str) -> Result<Endpoint, String> {
    address(text, "localhost")
}

fn address(text: &str, host: &str) -> Result<Endpoint, String> {
    let text = text.trim();
    let port = text.strip_prefix(':').unwrap_or(text);
    let is_port = !port.is_empty() && port.bytes().all(|byte| byte.is_ascii_digit());
    let address = if is_port { format!("{host}:{port}") } else { text.to_owned() };
    address.parse().map_err(|error: EndpointError| error.to_string())
}

/// The address of another node: `HOST:PORT`, or a port of 127.0.0.1 as `PORT` or `:PORT`.
pub fn dial_address(text: &str) -> Result<Endpoint, String> {
    let address = address(text, "127.0.0.1")?;
    if address.port() == 0 {
        return Err(format!("`{text}`: no node can be reached at port 0"));
    }
    Ok(address)
}

/// `--bootstrap` of a seed.
pub(crate) fn no_bootstrap(_: &str) -> Result<Endpoint, &'static str> {
    Err("a seed belongs to the bootstrap network itself: name other seeds by --connect")
}

/// The behaviour of a ring in a partition.
pub(crate) fn partition(text: &str) -> Result<Partition, &'static str> {
    match text {
        "availability" => Ok(Partition::Availability),
        "consistency" => Ok(Partition::Consistency),
        _ => Err("expected `availability` or `consistency`"),
    }
}

/// The id of a Kademlia node.
pub(crate) fn node_id(text: &str) -> Result<Key, String> {
    text.parse().map_err(|error| format!("`{text}` is {error}"))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn an_address_may_be_a_port_of_this_machine() {
        for text in ["4444", ":4444", "127.0.0.1:4444", " 127.0.0.1:4444"] {
            assert_eq!(dial_address(text).unwrap().to_string(), "127.0.0.1:4444", "{text}");
        }
        for wrong in ["", ":", "localhost", "70000", "a:70000", "４444", "::1:4444"] {
            assert!(listen_address(wrong).is_err(), "{wrong}");
        }
        assert!(dial_address("a:0").unwrap_err().contains("port 0"));
    }

    #[test]
    fn an_id_is_a_key_in_any_form() {
        let id = |text: &str| node_id(text).map(|id| id.to_string());
        let hex = "da39a3ee5e6b4b0d3255bfef95601890afd80709";
        assert_eq!(id(&hex.to_uppercase()).unwrap(), hex);
        assert_eq!(id("3I42H3S6NNFQ2MSVX7XZKYAYSCX5QBYJ").unwrap(), hex);
        assert_eq!(id("2jmj7l5rSw0yVb/vlWAYkK/YBwk=").unwrap(), hex);
        assert!(id("abcd").unwrap_err().contains("`abcd` is a key of 2 bytes, where 20 are due"));
    }

    #[test]
    fn commands_have_the_limits_of_the_layers() {
        assert_eq!(rs2p_control::values::Lease::LONGEST, rs2p_sync::SyncConfig::LONGEST_LEASE);
        let limits = rs2p_wire::Limits::default();
        assert_eq!(rs2p_control::json::MAX_DEPTH, limits.depth);
        assert_eq!(rs2p_control::json::MAX_ITEMS, limits.items as usize);
    }
}
