//! How links are protected: the transport and the key of a node.

use std::sync::Arc;

use futures_util::future::BoxFuture;
use rs2p_base::NetworkKey;
use rs2p_control::error::{Error, ErrorKind};
use rs2p_net::{Tcp, Tls, Transport, WebSocket};
use sha2::{Digest as _, Sha256};

use crate::config::options::{MeshOptions, TransportName};

#[cfg(feature = "nat")]
use rs2p_nat::Iroh;

/// Tells the steps of a rotation apart, without showing a secret.
pub fn describe(key: &NetworkKey) -> String {
    let short: Vec<String> = key.fingerprints().iter().map(|it| format!("{it:.8}")).collect();
    short.join(", also accepts ")
}

/// What clients compare when they reconnect: a digest of a network's kind, name and first secret.
pub fn identity(kind: &str, subnet: &str, key: Option<&NetworkKey>) -> String {
    let parts = serde_json::json!([kind, subnet, key.and_then(first_fingerprint)]);
    hex::encode(&Sha256::digest(parts.to_string())[..16])
}

/// That of the oldest secret, which a key file still names after its rotations.
fn first_fingerprint(key: &NetworkKey) -> Option<String> {
    let text = key.to_text();
    let note = |label| text.lines().find_map(|line| line.strip_prefix(label));
    let mut accepted = key.fingerprints().into_iter().map(|it| it.to_string());
    let retired = note("# retired ").map(str::to_owned);
    retired.or_else(|| accepted.find(|it| Some(&**it) != note("# rotating to ")))
}

/// What carries the links of a node, before they are encrypted with a key.
pub(crate) fn transport(options: &MeshOptions) -> Result<Arc<dyn Transport>, Error> {
    Ok(match options.transport {
        TransportName::Tcp => Arc::new(Tcp),
        TransportName::Tls => Arc::new(Tls::unverified(Tcp).map_err(Error::failed)?),
        TransportName::Ws => Arc::new(websocket(options)),
        TransportName::Iroh => iroh(options.relay.as_deref(), options.port_forwarding)?.transport,
    })
}

/// The transport of `--transport iroh`, in a form that builds without it can name.
pub struct Relayed {
    pub transport: Arc<dyn Transport>,
    /// Completes when a relay has accepted the node.
    pub online: BoxFuture<'static, ()>,
    /// Ends the transport after its node.
    pub close: BoxFuture<'static, ()>,
}

#[cfg(feature = "nat")]
pub fn iroh(relay: Option<&str>, maps_port: bool) -> Result<Relayed, Error> {
    let iroh = relay.map_or_else(|| Ok(Iroh::new()), Iroh::with_relay);
    let iroh = iroh.map_err(|error| Error::usage(format!("--relay is no URL: {error}")))?;
    let iroh = Arc::new(iroh.port_mapping(maps_port));
    let (one, other) = (iroh.clone(), iroh.clone());
    Ok(Relayed {
        transport: iroh,
        online: Box::pin(async move { one.online().await }),
        close: Box::pin(async move { other.close().await }),
    })
}

#[cfg(not(feature = "nat"))]
pub fn iroh(_: Option<&str>, _: bool) -> Result<Relayed, Error> {
    Err(lacks_iroh())
}

/// Fails if this build lacks the transport.
pub fn require(transport: TransportName) -> Result<(), Error> {
    if transport == TransportName::Iroh && !cfg!(feature = "nat") {
        return Err(lacks_iroh());
    }
    Ok(())
}

fn lacks_iroh() -> Error {
    let text = "this needs the transport iroh, which this build lacks: repeat the command that has \
                installed rs2p with `--features nat`, as in `cargo install --locked --git URL rs2p-cli \
                --features nat`";
    Error::new(ErrorKind::Unsupported, text)
}

/// The transport of `--transport ws` and of `--websocket`.
pub(crate) fn websocket(options: &MeshOptions) -> WebSocket {
    WebSocket::new(Tcp).allow_origins(options.allow_origin.iter().cloned())
}

/// What another node needs to use the same transport.
pub(crate) fn transport_options(options: &MeshOptions) -> String {
    if options.transport == TransportName::Iroh {
        let relay = options
            .relay
            .as_ref()
            .map(|url| format!(" --relay {}", rs2p_control::words::quote(url)));
        return format!(" --transport iroh{}", relay.unwrap_or_default());
    }
    match options.transport {
        TransportName::Tls => " --transport tls".to_owned(),
        TransportName::Ws => " --transport ws".to_owned(),
        _ => String::new(),
    }
}

/// How links are protected: the label of everything that is about them.
pub(crate) fn encryption(options: &MeshOptions) -> &'static str {
    match (&options.key, options.transport) {
        (Some(_), _) => "noise",
        (None, TransportName::Tls) => "tls",
        (None, TransportName::Iroh) => "iroh",
        (None, _) => "plaintext",
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_identity_of_a_network_outlasts_the_rotations_of_its_key() {
        let of = |key: &NetworkKey| identity("chord", "a", Some(key));
        let mut key = NetworkKey::generate().unwrap();
        let first = of(&key);
        for _ in 0..6 {
            key.rotate(key.next_rotation_step()).unwrap();
            assert_eq!(of(&key), first);
        }
        assert_ne!(of(&NetworkKey::generate().unwrap()), first);
        assert_ne!(identity("chord", "b", Some(&key)), first);
    }
}
