//! The HTTP client for a router's port forwarding service.

use std::error::Error as _;
use std::net::{Ipv4Addr, SocketAddrV4};
use std::time::Duration;

use bytes::Bytes;
use http::{Method, Request, StatusCode, Uri, header};
use http_body_util::{BodyExt, Full, LengthLimitError, Limited};
use hyper_util::client::legacy::{self, Client};
use hyper_util::rt::TokioExecutor;
use thiserror::Error;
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
            .body(Full::from(soap::call(self.kind, action, arguments)))?;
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
    let request = Request::get(uri).header(header::CONNECTION, "close").body(Full::default())?;
    match send(request, timeouts).await? {
        (status, document) if status.is_success() => Ok(document),
        (status, _) => Err(AskError::Status(status)),
    }
}

async fn send(
    request: Request<Full<Bytes>>,
    timeouts: Duration,
) -> Result<(StatusCode, String), AskError> {
    let exchange = async {
        let client = Client::builder(TokioExecutor::new()).build_http();
        let (head, body) = client.request(request).await?.into_parts();
        let body = Limited::new(body, MAX_ANSWER).collect().await.map_err(|error| {
            if error.is::<LengthLimitError>() { AskError::TooLong } else { AskError::Malformed }
        })?;
        let text = String::from_utf8_lossy(&body.to_bytes()).into_owned();
        Ok((head.status, text))
    };
    timeout(timeouts, exchange).await.unwrap_or(Err(AskError::Silent(timeouts)))
}

/// A router has not done what it was asked.
#[derive(Debug, Error)]
pub(super) enum AskError {
    #[error("has not answered within {0:?}")]
    Silent(Duration),
    #[error("cannot be asked: {}", chain(.0))]
    Unreachable(#[from] legacy::Error),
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

/// An error with its causes, of which the outermost says least.
fn chain(error: &legacy::Error) -> String {
    let mut text = error.to_string();
    let mut source = error.source();
    while let Some(error) = source {
        text = format!("{text}: {error}");
        source = error.source();
    }
    text
}
