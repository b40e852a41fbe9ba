//! A client that verifies the certificate of a deployment, as its applications do.

use std::io::{self, BufReader, Read as _, Write as _};
use std::net::{SocketAddr, TcpStream};
use std::path::Path;
use std::sync::Arc;
use std::time::Duration;

use rs2p_testkit::{Http, Response};
use tokio_rustls::rustls::crypto::ring;
use tokio_rustls::rustls::pki_types::CertificateDer;
use tokio_rustls::rustls::pki_types::pem::PemObject as _;
use tokio_rustls::rustls::{ClientConfig, ClientConnection, RootCertStore, StreamOwned};

/// A server, and the name by which a client knows it. Each request has a connection of its own.
#[derive(Clone)]
pub(crate) struct Https {
    address: SocketAddr,
    name: String,
    requests: Http,
    config: Arc<ClientConfig>,
}

type Stream = BufReader<StreamOwned<ClientConnection, TcpStream>>;

impl Https {
    /// `secrets` has the file `tls.crt`. An empty token is not sent.
    #[expect(deprecated, reason = "the program is built with ring")]
    pub(crate) fn new(address: &str, name: &str, secrets: &Path, token: &str) -> Self {
        let mut roots = RootCertStore::empty();
        roots.add(CertificateDer::from_pem_file(secrets.join("tls.crt")).unwrap()).unwrap();
        let config = ClientConfig::builder_with_provider(ring::default_provider().into())
            .with_safe_default_protocol_versions()
            .unwrap()
            .with_root_certificates(roots)
            .with_no_client_auth();
        Self {
            address: address.parse().unwrap(),
            name: name.to_owned(),
            requests: Http::at(address).named(name).with_token(token),
            config: Arc::new(config),
        }
    }

    /// Sends a request, which is a method and a target, and returns the stream of its response.
    pub(crate) fn open(&self, request: &str, headers: &[&str], body: &str) -> io::Result<Stream> {
        let socket = TcpStream::connect_timeout(&self.address, Duration::from_secs(2))?;
        socket.set_read_timeout(Some(Duration::from_secs(10)))?;
        let name = self.name.clone().try_into().unwrap();
        let tls = ClientConnection::new(self.config.clone(), name).unwrap();
        let mut stream = StreamOwned::new(tls, socket);
        stream.write_all(&self.requests.request(request, headers, body.as_bytes()))?;
        Ok(BufReader::new(stream))
    }

    /// The response of a server that may be down.
    pub(crate) fn send(&self, request: &str, headers: &[&str], body: &str) -> io::Result<Response> {
        let mut stream = self.open(request, &[headers, &["Connection: close"]].concat(), body)?;
        let mut response = Response::read(&mut stream).ok_or(io::ErrorKind::UnexpectedEof)?;
        stream.read_to_end(&mut response.body)?;
        Ok(response)
    }

    /// The body, if the response has this status.
    pub(crate) fn expect(&self, status: u16, request: &str, body: &str) -> Result<String, String> {
        match self.send(request, &[], body) {
            Ok(response) if response.status == status => Ok(response.text()),
            other => Err(format!("{request} at {}: {other:?}", self.address)),
        }
    }

    /// The body, if a `GET` gets the status 200.
    pub(crate) fn read(&self, target: &str) -> Result<String, String> {
        self.expect(200, &format!("GET {target}"), "")
    }
}
