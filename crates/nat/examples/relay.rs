//! A relay for a network of your own.
//!
//! Run `cargo run -p rs2p-nat --example relay -- 0.0.0.0:3340` on a machine that all nodes reach, and start the
//! nodes with `--transport iroh --relay http://HOST:3340`. It speaks HTTP without TLS: what nodes send is
//! encrypted anyway. Open UDP port 7842, too: nodes learn their public address there, which they need for a direct
//! path. It serves everybody; `iroh-relay` can restrict access.
#![expect(clippy::print_stdout, reason = "an example prints its results")]

use std::error::Error;
use std::future::pending;
use std::net::SocketAddr;

use iroh_relay::defaults::DEFAULT_RELAY_QUIC_PORT;
use iroh_relay::server::{QuicConfig, RelayConfig, Server, ServerConfig};
use tokio_rustls::rustls;

#[tokio::main]
async fn main() -> Result<(), Box<dyn Error>> {
    let address = std::env::args().nth(1).unwrap_or_else(|| "127.0.0.1:3340".to_owned());
    let server = start(address.parse()?, DEFAULT_RELAY_QUIC_PORT).await?;
    println!("relays at http://{}", server.http_addr().ok_or("it listens")?);
    pending().await
}

async fn start(address: SocketAddr, quic_port: u16) -> Result<Server, Box<dyn Error>> {
    // QUIC needs a certificate. Nodes accept any from a relay at an `http://` URL.
    let own = rcgen::generate_simple_self_signed(["relay".to_owned()])?;
    let tls = rustls::ServerConfig::builder_with_provider(iroh::tls::default_provider())
        .with_safe_default_protocol_versions()?
        .with_no_client_auth()
        .with_single_cert(
            vec![own.cert.der().clone()],
            own.signing_key.serialize_der().try_into()?,
        )?;
    let mut quic = QuicConfig::new((address.ip(), quic_port));
    quic.server_config = Some(tls);
    let mut config = ServerConfig::default();
    config.relay = Some(RelayConfig::new(address));
    config.quic = Some(quic);
    Ok(Server::spawn(config).await?)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[tokio::test]
    async fn it_listens() -> Result<(), Box<dyn Error>> {
        let server = start("127.0.0.1:0".parse()?, 0).await?;
        assert!(server.http_addr().is_some_and(|address| address.port() != 0));
        assert!(server.quic_addr().is_some());
        Ok(())
    }
}
