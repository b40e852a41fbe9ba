//! Opens a [tunnel](super::tunnel) to the node at a URL, for `rs2p get` and the other commands.

use std::error::Error as _;
use std::path::Path;
use std::sync::Arc;

use axum::http::header::{AUTHORIZATION, CONNECTION, HOST, UPGRADE};
use axum::http::{HeaderValue, Request, Response, StatusCode, Uri};
use bytes::Bytes;
use http_body_util::{BodyExt as _, Empty, Limited};
use hyper::body::Incoming;
use hyper::upgrade::Upgraded;
use hyper_util::rt::TokioIo;
use rs2p_base::Endpoint;
use rs2p_base::net::resolve;
use rs2p_control::connection::{Dialer, Duplex};
use rs2p_control::error::{Error, ErrorKind};
use rs2p_control::output::printable;
use rs2p_host::config::url::Access;
use serde_json::Value as Json;
use tokio::io::{AsyncRead, AsyncWrite};
use tokio::net::TcpStream;
use tokio_rustls::TlsConnector;
use tokio_rustls::rustls::pki_types::pem::PemObject as _;
use tokio_rustls::rustls::pki_types::{CertificateDer, ServerName};
use tokio_rustls::rustls::{self, ClientConfig, RootCertStore};

use crate::token;
use crate::trust::Trust;
use crate::tunnel::{PATH, PROTOCOL};

/// Connects to the node at a URL, and proves the token. The caller limits the time.
pub fn dialer(access: Access) -> Dialer {
    Arc::new(move |url| {
        let access = access.clone();
        Box::pin(
            async move { Ok(Box::new(Url::parse(&url)?.open(&access).await?) as Box<dyn Duplex>) },
        )
    })
}

/// The address of a node's HTTP interface. It contains no secret, so messages can show it.
#[derive(Debug)]
struct Url {
    text: String,
    is_https: bool,
    authority: String,
    endpoint: Endpoint,
    /// The path below which a proxy serves the node.
    prefix: String,
}

impl Url {
    /// Errors do not repeat the text, which may contain a token.
    fn parse(text: &str) -> Result<Self, Error> {
        if text.contains(['#', '?', '@']) {
            let text = "the URL of a node has no part with `#`, `?` or `@`. Other users can see \
                        arguments, so give the token by --token-file FILE or RS2P_TOKEN";
            return Err(Error::usage(text));
        }
        let form = "the URL of a node has the form http://HOST:PORT or https://HOST:PORT";
        Self::of(text).ok_or_else(|| Error::usage(form))
    }

    fn of(text: &str) -> Option<Self> {
        let uri: Uri = text.parse().ok()?;
        let (is_https, usual_port) = match uri.scheme_str()? {
            "http" => (false, 80),
            "https" => (true, 443),
            _ => return None,
        };
        let authority = uri.authority()?;
        let has_port = authority.as_str() != authority.host();
        let port = if has_port { authority.port_u16()? } else { usual_port };
        Some(Self {
            text: text.to_owned(),
            is_https,
            authority: authority.to_string(),
            endpoint: Endpoint::new(authority.host(), port).ok()?,
            prefix: uri.path().trim_end_matches('/').to_owned(),
        })
    }

    async fn open(&self, access: &Access) -> Result<TokioIo<Upgraded>, Error> {
        self.check_encryption(access.allow_http)?;
        let request = self.request(&read_token(access)?)?;
        let tls = self.is_https.then(|| connector(access.ca.as_deref())).transpose()?;
        let stream = self.dial().await.map_err(|error| {
            self.unreachable(&error).map_text(|text| format!("{text}. Does it run with --http?"))
        })?;
        let Some(tls) = tls else { return self.upgrade(stream, request).await };
        let name = ServerName::try_from(self.endpoint.host()).map_err(Error::failed)?;
        let stream = tls.connect(name, stream).await.map_err(|error| self.tls_failure(&error))?;
        self.upgrade(stream, request).await
    }

    /// No name counts as this machine but `localhost`, which is never looked up.
    fn check_encryption(&self, allows_http: bool) -> Result<(), Error> {
        let is_loopback = match &self.endpoint {
            Endpoint::Socket(address) => address.ip().is_loopback(),
            Endpoint::Name(name, _) => name.eq_ignore_ascii_case("localhost"),
        };
        if self.is_https || is_loopback || allows_http {
            return Ok(());
        }
        Err(Error::usage(format!(
            "{} would receive the token without encryption: use https://, or --allow-http if you trust \
             the network",
            self.text
        )))
    }

    fn request(&self, token: &str) -> Result<Request<Empty<Bytes>>, Error> {
        let mut bearer = HeaderValue::try_from(format!("Bearer {token}"))
            .map_err(|_| Error::usage("the token is not one line of visible characters"))?;
        bearer.set_sensitive(true);
        Request::get(format!("{}{PATH}", self.prefix))
            .header(HOST, &self.authority)
            .header(AUTHORIZATION, bearer)
            .header(CONNECTION, "upgrade")
            .header(UPGRADE, PROTOCOL)
            .body(Empty::new())
            .map_err(Error::failed)
    }

    async fn dial(&self) -> std::io::Result<TcpStream> {
        let stream = TcpStream::connect(&*resolve(&self.endpoint).await?).await?;
        stream.set_nodelay(true)?;
        Ok(stream)
    }

    async fn upgrade(
        &self,
        stream: impl AsyncRead + AsyncWrite + Send + Unpin + 'static,
        request: Request<Empty<Bytes>>,
    ) -> Result<TokioIo<Upgraded>, Error> {
        let failed = |error: hyper::Error| {
            let failure = self.unreachable(error.source().unwrap_or(&error));
            let hint = if self.is_https { "" } else { ". If it has --http-cert, use https://" };
            failure.map_text(|text| format!("{text}{hint}"))
        };
        let handshake = hyper::client::conn::http1::handshake(TokioIo::new(stream));
        let (mut sender, connection) = handshake.await.map_err(failed)?;
        tokio::spawn(connection.with_upgrades());
        let response = sender.send_request(request).await.map_err(failed)?;
        if response.status() != StatusCode::SWITCHING_PROTOCOLS {
            return Err(self.refusal(response).await);
        }
        hyper::upgrade::on(response).await.map(TokioIo::new).map_err(failed)
    }

    /// Redirections are refusals, too: the token is only for the URL that the user gave.
    async fn refusal(&self, response: Response<Incoming>) -> Error {
        let (url, status) = (&self.text, response.status());
        let body = Limited::new(response.into_body(), MAX_REFUSAL).collect().await;
        let body = body.ok().and_then(|it| serde_json::from_slice::<Json>(&it.to_bytes()).ok());
        let reason = body.as_ref().and_then(|it| it.get("error")?.as_str()).map(printable);
        let text = match (status, reason) {
            (StatusCode::UNAUTHORIZED, _) => format!(
                "{url} does not accept the token: use the file that `rs2p status` shows on its machine"
            ),
            (_, Some(reason)) => format!("{url} answers {status}: {reason}"),
            (_, None) => format!("{url} answers {status}, and not as a node of rs2p does"),
        };
        let kind = match status.as_u16() {
            401 | 403 => ErrorKind::Usage,
            // Also the answers of a proxy whose node is down.
            502..=504 => ErrorKind::Unreachable,
            _ => ErrorKind::Failed,
        };
        Error::new(kind, text)
    }

    fn tls_failure(&self, error: &std::io::Error) -> Error {
        let why = match error.get_ref().and_then(|it| it.downcast_ref()) {
            // rustls has only a debug form of this error.
            Some(rustls::Error::InvalidCertificate(rustls::CertificateError::Other(other))) => {
                format!(
                    "its certificate cannot be verified ({other}). If it is self-signed, give it \
                     with --ca FILE"
                )
            }
            Some(rustls::Error::InvalidCertificate(_)) => format!(
                "{error}. Use a name of its certificate, and give its authority with --ca FILE"
            ),
            Some(_) => format!("{error}. If it has no --http-cert, use http://"),
            None => return self.unreachable(error),
        };
        Error::failed(format!("no secure connection to {}: {why}", self.text))
    }

    fn unreachable(&self, error: &dyn std::error::Error) -> Error {
        Error::unreachable(format!("cannot reach the node at {}: {error}", self.text))
    }
}

fn read_token(access: &Access) -> Result<String, Error> {
    if let Some(path) = &access.token_file {
        return Ok(token::read(path)?.swap_remove(0).secret);
    }
    // As in a file, its rights can follow it.
    let line = std::env::var(TOKEN).unwrap_or_default();
    let Some(token) = line.split_whitespace().next() else {
        return Err(Error::usage(format!(
            "a node at a URL needs its token: give --token-file FILE, or set {TOKEN}. `rs2p status` on \
             its machine shows the file"
        )));
    };
    Ok(token.to_owned())
}

fn connector(authorities: Option<&Path>) -> Result<TlsConnector, Error> {
    let (mut roots, mut given) = (RootCertStore::empty(), Vec::new());
    if let Some(path) = authorities {
        let wrong = |reason: &dyn std::fmt::Display| {
            Error::usage(format!("cannot use --ca {}: {reason}", path.display()))
        };
        let pem = super::tls::read_pem(path).map_err(|it| wrong(&it))?;
        for certificate in CertificateDer::pem_slice_iter(&pem) {
            let certificate = certificate.map_err(|it| wrong(&it))?;
            given.push(certificate.clone());
            roots.add(certificate).map_err(|it| wrong(&it))?;
        }
        if roots.is_empty() {
            return Err(wrong(&"it contains no certificate in PEM format"));
        }
    } else {
        roots.add_parsable_certificates(rustls_native_certs::load_native_certs().certs);
    }
    let usual = rustls::client::WebPkiServerVerifier::builder_with_provider(
        roots.into(),
        super::tls::provider(),
    );
    let usual = usual.build().map_err(|_| {
        Error::failed("this system trusts no certificate authority: give one with --ca FILE")
    })?;
    let config = ClientConfig::builder_with_provider(super::tls::provider())
        .with_safe_default_protocol_versions()
        .map_err(Error::failed)?
        .dangerous()
        .with_custom_certificate_verifier(Arc::new(Trust { usual, given }))
        .with_no_client_auth();
    Ok(Arc::new(config).into())
}

/// The variable with the token. It is no option, because `--help` shows the values of those.
const TOKEN: &str = "RS2P_TOKEN";

/// Bytes of a refusal that are read.
const MAX_REFUSAL: usize = 16 << 10;

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn plain_text_leaves_this_machine_only_on_request() {
        let is_sent = |url, allows| Url::parse(url).unwrap().check_encryption(allows).is_ok();
        for url in ["http://127.0.0.2:1", "http://[::1]", "http://LocalHost/", "https://a.example"]
        {
            assert!(is_sent(url, false), "{url}");
        }
        for url in ["http://192.0.2.1:1", "http://localhost.example", "http://127.0.0.1.example"] {
            assert!(!is_sent(url, false) && is_sent(url, true), "{url}");
        }
    }

    #[test]
    fn a_wrong_url_is_refused_without_being_repeated() {
        for url in [
            "http://a/#token=secret",
            "http://a/?token=secret",
            "http://me:secret@a",
            "secret://a",
            "http://secret:65536",
            "http://",
        ] {
            let failure = Url::parse(url).unwrap_err();
            assert!(failure.status() == 2 && !failure.text().unwrap().contains("secret"), "{url}");
        }
    }

    #[test]
    fn a_path_is_the_prefix_of_a_proxy() {
        let url = Url::parse("https://a.example/nodes/one/").unwrap();
        assert_eq!(url.endpoint.port(), 443);
        assert_eq!(url.request("token").unwrap().uri(), "/nodes/one/v1/control");
    }
}
