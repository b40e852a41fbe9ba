//! TLS, the protocol's `SSL`.

use std::io;
use std::net::SocketAddr;
use std::sync::Arc;

use async_trait::async_trait;
use rcgen::{CertifiedKey, generate_simple_self_signed};
use rs2p_base::Endpoint;
use tokio::io::{join, split};
use tokio::time::Instant;
use tokio_rustls::rustls::client::danger::{
    HandshakeSignatureValid, ServerCertVerified, ServerCertVerifier,
};
use tokio_rustls::rustls::crypto::{CryptoProvider, ring};
use tokio_rustls::rustls::pki_types::{CertificateDer, PrivatePkcs8KeyDer, ServerName, UnixTime};
use tokio_rustls::rustls::{
    self, ClientConfig, DigitallySignedStruct, ServerConfig, SignatureScheme,
};
use tokio_rustls::{TlsAcceptor, TlsConnector};

use super::transport::{self, Connection, Incoming, Listener, Transport};

/// What a link keeps for a peer that does not read: one record, instead of the four of rustls.
const UNSENT: Option<usize> = Some(16 << 10);

/// TLS 1.2 or 1.3 over the streams of another transport.
#[derive(Clone)]
pub struct Tls {
    transport: Arc<dyn Transport>,
    acceptor: TlsAcceptor,
    connector: TlsConnector,
}

impl Tls {
    /// Creates TLS as legacy peers use it: each node generates a certificate at its start, and no
    /// peer verifies it. This protects against passive eavesdroppers, but not against an attacker
    /// who can redirect connections. [`Noise`](super::Noise) protects against both.
    ///
    /// # Errors
    /// The certificate cannot be generated, because the system's random number generator failed.
    pub fn unverified(transport: impl Transport) -> io::Result<Self> {
        let created = generate_simple_self_signed(["rs2p".to_owned()]);
        let CertifiedKey { cert, signing_key } = created.map_err(io::Error::other)?;
        let key = PrivatePkcs8KeyDer::from(signing_key.serialize_der());
        let server = ServerConfig::builder_with_provider(Arc::new(provider()))
            .with_safe_default_protocol_versions()
            .map_err(io::Error::other)?
            .with_no_client_auth()
            .with_single_cert(vec![cert.der().clone()], key.into())
            .map_err(io::Error::other)?;
        Ok(Self::new(transport, Arc::new(server), Arc::new(unverified_client()?)))
    }

    /// TLS with configurations of your own: `server` to listen, `client` to connect.
    #[must_use]
    pub fn new(
        transport: impl Transport,
        server: Arc<ServerConfig>,
        client: Arc<ClientConfig>,
    ) -> Self {
        Self { transport: Arc::new(transport), acceptor: server.into(), connector: client.into() }
    }
}

#[async_trait]
impl Transport for Tls {
    fn encryption(&self) -> &'static str {
        "SSL"
    }

    fn is_shareable(&self) -> bool {
        self.transport.is_shareable()
    }

    fn is_exposed(&self, address: SocketAddr) -> bool {
        self.transport.is_exposed(address)
    }

    async fn listen(&self, address: SocketAddr) -> io::Result<Box<dyn Listener>> {
        let listener = self.transport.listen(address).await?;
        Ok(Box::new(TlsListener { listener, acceptor: self.acceptor.clone() }))
    }

    async fn dial(&self, to: &Endpoint, deadline: Instant) -> io::Result<Connection> {
        let name = match to {
            Endpoint::Socket(address) => address.ip().into(),
            Endpoint::Name(name, _) => {
                ServerName::try_from(name.to_string()).map_err(io::Error::other)?
            }
        };
        let Connection { reader, writer, remote, .. } = self.transport.dial(to, deadline).await?;
        let stream = join(reader, writer);
        let opened = self.connector.connect_with(name, stream, |tls| tls.set_buffer_limit(UNSENT));
        let opened = opened.await;
        let (reader, writer) = split(opened.map_err(|error| failed("node", error))?);
        Ok(Connection::new(reader, writer, remote))
    }
}

struct TlsListener {
    listener: Box<dyn Listener>,
    acceptor: TlsAcceptor,
}

#[async_trait]
impl Listener for TlsListener {
    fn local_addr(&self) -> io::Result<SocketAddr> {
        self.listener.local_addr()
    }

    async fn accept(&mut self) -> io::Result<Incoming> {
        let Incoming { remote, opening } = self.listener.accept().await?;
        let acceptor = self.acceptor.clone();
        let opening = async move {
            let Connection { reader, writer, remote, .. } = opening.await?;
            let opened = acceptor
                .accept_with(join(reader, writer), |tls| tls.set_buffer_limit(UNSENT))
                .await;
            let (reader, writer) = split(opened.map_err(|error| failed("peer", error))?);
            Ok(Connection::new(reader, writer, remote))
        };
        Ok(Incoming { remote, opening: Box::pin(opening) })
    }
}

/// Says what an error of TLS means if the other side does not speak it.
fn failed(who: &str, error: io::Error) -> io::Error {
    let cause = error.get_ref().and_then(|cause| cause.downcast_ref::<rustls::Error>());
    let is_silent = error.kind() == io::ErrorKind::UnexpectedEof;
    if is_silent || matches!(cause, Some(rustls::Error::InvalidMessage(_))) {
        return transport::other_transport(who, "TLS");
    }
    error
}

#[expect(
    deprecated,
    reason = "Noise uses ring as well, and aws-lc-rs takes longer to build than all of rs2p"
)]
fn provider() -> CryptoProvider {
    ring::default_provider()
}

fn unverified_client() -> io::Result<ClientConfig> {
    let client = ClientConfig::builder_with_provider(Arc::new(provider()))
        .with_safe_default_protocol_versions()
        .map_err(io::Error::other)?
        .dangerous()
        .with_custom_certificate_verifier(Arc::new(Unverified))
        .with_no_client_auth();
    Ok(client)
}

/// Accepts every certificate. Those of js2p are signed with SHA-1, and no key is known beforehand.
#[derive(Debug)]
struct Unverified;

impl ServerCertVerifier for Unverified {
    fn verify_server_cert(
        &self,
        _: &CertificateDer<'_>,
        _: &[CertificateDer<'_>],
        _: &ServerName<'_>,
        _: &[u8],
        _: UnixTime,
    ) -> Result<ServerCertVerified, rustls::Error> {
        Ok(ServerCertVerified::assertion())
    }

    fn verify_tls12_signature(
        &self,
        _: &[u8],
        _: &CertificateDer<'_>,
        _: &DigitallySignedStruct,
    ) -> Result<HandshakeSignatureValid, rustls::Error> {
        Ok(HandshakeSignatureValid::assertion())
    }

    fn verify_tls13_signature(
        &self,
        _: &[u8],
        _: &CertificateDer<'_>,
        _: &DigitallySignedStruct,
    ) -> Result<HandshakeSignatureValid, rustls::Error> {
        Ok(HandshakeSignatureValid::assertion())
    }

    fn supported_verify_schemes(&self) -> Vec<SignatureScheme> {
        let mut schemes = provider().signature_verification_algorithms.supported_schemes();
        schemes.push(SignatureScheme::RSA_PKCS1_SHA1);
        schemes
    }
}
