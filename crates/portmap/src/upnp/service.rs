//! The HTTP client for a router's port forwarding service.

use std::io;
use std::net::{Ipv4Addr, SocketAddrV4};
use std::time::Duration;

use http::{Method, Request, StatusCode, Uri, header};
use http_body_util::{BodyExt, LengthLimitError, Limited};
use hyper::client::conn::http1;
use hyper_util::rt::TokioIo;
use thiserror::Error;
use tokio::io::{AsyncReadExt as _, AsyncWriteExt as _, duplex, join};
use tokio::net::TcpStream;
use tokio::time::timeout;

use super::soap;
use crate::error::PortMappingError;
use crate::request::Protocol;

/// Where a router takes calls.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct Service {
    pub(crate) gateway: SocketAddrV4,
    /// Its name in calls, one of [`KINDS`].
    pub(super) kind: &'static str,
    pub(super) control: Uri,
}

/// The services that forward ports.
pub(super) const KINDS: [&str; 3] = [
    "urn:schemas-upnp-org:service:WANIPConnection:1",
    "urn:schemas-upnp-org:service:WANIPConnection:2",
    "urn:schemas-upnp-org:service:WANPPPConnection:1",
];

/// What the mapping is called in the router's list.
const DESCRIPTION: &str = "rs2p";

/// Bytes of an answer that are read.
const MAX_ANSWER: usize = 256 * 1024;

impl Service {
    /// Asks to forward an external port to `internal`. A lease of zero is permanent.
    pub(super) async fn add(
        &self,
        protocol: Protocol,
        port: u16,
        internal: SocketAddrV4,
        lease: Duration,
        timeouts: Duration,
    ) -> Result<(), AskError> {
        let arguments = [
            ("NewRemoteHost", ""),
            ("NewExternalPort", &port.to_string()),
            ("NewProtocol", name(protocol)),
            ("NewInternalPort", &internal.port().to_string()),
            ("NewInternalClient", &internal.ip().to_string()),
            ("NewEnabled", "1"),
            ("NewPortMappingDescription", DESCRIPTION),
            ("NewLeaseDuration", &lease.as_secs().to_string()),
        ];
        self.call("AddPortMapping", &arguments, timeouts).await.map(drop)
    }

    /// Asks to remove the mapping of an external port, and waits for any response.
    pub(crate) async fn remove(&self, protocol: Protocol, port: u16, timeouts: Duration) {
        let port = port.to_string();
        let arguments =
            [("NewRemoteHost", ""), ("NewExternalPort", &*port), ("NewProtocol", name(protocol))];
        let _ = self.call("DeletePortMapping", &arguments, timeouts).await;
    }

    /// The router's address outside.
    pub(super) async fn external(&self, timeouts: Duration) -> Result<Ipv4Addr, AskError> {
        let answer = self.call("GetExternalIPAddress", &[], timeouts).await?;
        let address = soap::element(&answer, "NewExternalIPAddress").unwrap_or_default();
        let address = address.parse().map_err(|_| AskError::Malformed)?;
        if Ipv4Addr::is_unspecified(&address) { Err(AskError::Malformed) } else { Ok(address) }
    }

    async fn call(
        &self,
        action: &str,
        arguments: &[(&str, &str)],
        timeouts: Duration,
    ) -> Result<String, AskError> {
        let request = Request::builder()
            .method(Method::POST)
            .uri(self.control.clone())
            .header(header::CONNECTION, "close")
            .header(header::CONTENT_TYPE, "text/xml; charset=\"utf-8\"")
            .header("SOAPAction", format!("\"{}#{action}\"", self.kind))
            .body(soap::call(self.kind, action, arguments))?;
        let (status, answer) = send(request, timeouts).await?;
        if soap::element(&answer, &format!("{action}Response")).is_some() && status.is_success() {
            return Ok(answer);
        }
        let code = soap::element(&answer, "errorCode").and_then(|code| code.parse().ok());
        let Some(code) = code else {
            return Err(if status.is_success() {
                AskError::Malformed
            } else {
                AskError::Status(status)
            });
        };
        let text = soap::element(&answer, "errorDescription").unwrap_or_default();
        let text = soap::unescaped(text).escape_debug().take(100).collect();
        Err(AskError::Refused { code, text })
    }
}

fn name(protocol: Protocol) -> &'static str {
    match protocol {
        Protocol::Tcp => "TCP",
        Protocol::Udp => "UDP",
    }
}

/// The document at an address.
pub(super) async fn document(uri: Uri, timeouts: Duration) -> Result<String, AskError> {
    let request = Request::get(uri).header(header::CONNECTION, "close").body(String::new())?;
    match send(request, timeouts).await? {
        (status, document) if status.is_success() => Ok(document),
        (status, _) => Err(AskError::Status(status)),
    }
}

async fn send(
    request: Request<String>,
    timeouts: Duration,
) -> Result<(StatusCode, String), AskError> {
    timeout(timeouts, exchange(request)).await.unwrap_or(Err(AskError::Silent(timeouts)))
}

/// Some routers know a header only in its usual spelling. hyper cannot write that of `SOAPAction`, so the request passes a pipe.
async fn exchange(mut request: Request<String>) -> Result<(StatusCode, String), AskError> {
    let uri = std::mem::take(request.uri_mut());
    let (host, port) = (uri.host().unwrap_or_default(), uri.port_u16().unwrap_or(80));
    *request.uri_mut() = uri.path_and_query().cloned().map(Uri::from).unwrap_or_default();
    request
        .headers_mut()
        .insert(header::HOST, format!("{host}:{port}").parse().map_err(http::Error::from)?);
    let end = format!("\r\n\r\n{}", request.body());
    let (reader, mut writer) = TcpStream::connect((host, port)).await?.into_split();
    let (pipe, mut written) = duplex(4_096);
    let (mut client, connection) = http1::Builder::new()
        .title_case_headers(true)
        .handshake(TokioIo::new(join(reader, pipe)))
        .await
        .map_err(io::Error::other)?;
    let pass_on = async {
        let mut bytes = Vec::new();
        while !bytes.ends_with(end.as_bytes()) && written.read_buf(&mut bytes).await? > 0 {}
        let text = String::from_utf8_lossy(&bytes).replacen("\nSoapaction:", "\nSOAPAction:", 1);
        writer.write_all(text.as_bytes()).await
    };
    let answer = async {
        let (head, body) =
            client.send_request(request).await.map_err(io::Error::other)?.into_parts();
        let body = Limited::new(body, MAX_ANSWER).collect().await.map_err(|error| {
            if error.is::<LengthLimitError>() { AskError::TooLong } else { AskError::Malformed }
        })?;
        let text = String::from_utf8_lossy(&body.to_bytes()).into_owned();
        Ok((head.status, text))
    };
    tokio::select! {
        answer = answer => answer,
        // The answer reports a failure of the connection.
        (Err(error), _) = async { tokio::join!(pass_on, connection) } => Err(error.into()),
    }
}

/// A router has not done what it was asked.
#[derive(Debug, Error)]
pub(super) enum AskError {
    #[error("has not answered within {0:?}")]
    Silent(Duration),
    #[error("cannot be asked: {0}")]
    Unreachable(#[from] io::Error),
    #[error("gives an address for calls that is none: {0}")]
    Address(#[from] http::Error),
    #[error("answers with HTTP status {0}")]
    Status(StatusCode),
    #[error("answers with more than {MAX_ANSWER} bytes")]
    TooLong,
    #[error("gives an answer that makes no sense")]
    Malformed,
    #[error("names no service that forwards ports")]
    NoService,
    #[error("refuses with error {code}: {text}")]
    Refused { code: u16, text: String },
}

impl AskError {
    pub(super) fn told_by(self, gateway: SocketAddrV4, port: u16) -> PortMappingError {
        match self {
            Self::Refused { code: TAKEN, .. } => PortMappingError::Taken { gateway, port },
            Self::Refused { code, text } => PortMappingError::Refused { gateway, port, code, text },
            other => PortMappingError::Unusable { gateway, port, what: other.to_string() },
        }
    }
}

/// The error code of a router that forwards the port to another machine or program.
const TAKEN: u16 = 718;

#[cfg(test)]
mod tests {
    use super::*;

    #[tokio::test]
    async fn headers_have_their_usual_spelling() {
        let router = tokio::net::TcpListener::bind("127.0.0.1:0").await.unwrap();
        let gateway = SocketAddrV4::new(Ipv4Addr::LOCALHOST, router.local_addr().unwrap().port());
        let service = Service {
            gateway,
            kind: KINDS[0],
            control: format!("http://{gateway}/a?b").parse().unwrap(),
        };
        let mut request = Vec::with_capacity(4_096);
        let read = async { router.accept().await.unwrap().0.read_buf(&mut request).await.unwrap() };
        tokio::join!(service.remove(Protocol::Tcp, 1, Duration::from_secs(30)), read);
        let text = String::from_utf8(request).unwrap();
        let parts = ["POST /a?b ", "\nSOAPAction: ", "\nContent-Length: ", "\nHost: 127"];
        assert!(parts.iter().all(|it| text.contains(it)), "{text}");
    }
}
