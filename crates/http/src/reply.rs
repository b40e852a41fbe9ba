//! Answers and errors of commands as responses.

use std::sync::Arc;

use axum::http::header::{self, HeaderValue};
use axum::http::{HeaderMap, StatusCode};
use axum::response::{IntoResponse, Response};
use bytes::Bytes;
use rs2p_control::error::{Cause, Error, ErrorKind};
use rs2p_control::fields::{Fields, Object};
use rs2p_control::output::{Output, Reservation};
use serde::Serialize;
use serde_json::{Value as Json, json};

use crate::limit::Limit;

pub(crate) const JSON: HeaderValue = HeaderValue::from_static("application/json");

/// The object that the control socket sends, as a response.
pub(crate) fn json(status: StatusCode, output: &Output) -> Response {
    (status, [(header::CONTENT_TYPE, JSON)], output.to_json()).into_response()
}

/// The same for an answer that can be large.
pub(crate) fn large_json(status: StatusCode, output: Output) -> Response {
    let bytes = output.to_json().into_bytes();
    let share = output.into_share(bytes.len());
    (status, [(header::CONTENT_TYPE, JSON)], body(bytes, share)).into_response()
}

/// A listing that may lack keys is an error, beside the keys that it has.
pub(crate) fn listing(output: Output) -> Response {
    #[derive(Serialize)]
    struct Failed {
        error: String,
    }

    match output.get("incomplete").and_then(Json::as_str).map(str::to_owned) {
        Some(error) => large_json(StatusCode::SERVICE_UNAVAILABLE, output.with(Failed { error })),
        None => large_json(StatusCode::OK, output),
    }
}

/// A body that holds its share of the budget until it has been sent.
pub(crate) fn body(bytes: Vec<u8>, share: Option<Arc<dyn Reservation>>) -> Bytes {
    struct Held {
        bytes: Vec<u8>,
        _share: Option<Arc<dyn Reservation>>,
    }

    impl AsRef<[u8]> for Held {
        fn as_ref(&self) -> &[u8] {
            &self.bytes
        }
    }

    Bytes::from_owner(Held { bytes, _share: share })
}

/// Keeps browsers from running, sniffing, embedding or caching a response. A page of the program
/// brings its own policy.
pub(crate) fn protect(headers: &mut HeaderMap) {
    const POLICY: HeaderValue = HeaderValue::from_static("default-src 'none'; sandbox");
    headers.entry(header::CONTENT_SECURITY_POLICY).or_insert(POLICY);
    headers.insert(header::X_CONTENT_TYPE_OPTIONS, const { HeaderValue::from_static("nosniff") });
    headers.insert(header::CACHE_CONTROL, const { HeaderValue::from_static("no-store") });
}

/// Why a request failed.
#[derive(Debug)]
pub(crate) struct Problem {
    status: StatusCode,
    body: Object,
}

/// The fields of each problem.
#[derive(Serialize)]
struct Body {
    error: String,
    kind: ErrorKind,
}

/// Of a refusal.
#[derive(Serialize)]
struct Exceeded {
    limit: &'static str,
}

impl Problem {
    pub(crate) fn new(status: StatusCode, kind: ErrorKind, text: impl Into<String>) -> Self {
        Self { status, body: Object::new() }.with(Body { error: text.into(), kind })
    }

    /// Counts a refusal, and returns the error for the client.
    pub(crate) fn refusal(limit: Limit, text: impl Into<String>) -> Self {
        limit.count();
        Self::of_limit(limit, text)
    }

    fn of_limit(limit: Limit, text: impl Into<String>) -> Self {
        Self::new(limit.status, limit.kind, text).with(Exceeded { limit: limit.name })
    }

    /// The request is malformed.
    pub(crate) fn usage(text: impl Into<String>) -> Self {
        Error::usage(text.into()).into()
    }

    pub(crate) fn with(mut self, fields: impl Fields) -> Self {
        fields.add_to(&mut self.body);
        self
    }

    pub(crate) fn text(&self) -> &str {
        self.body.get("error").and_then(Json::as_str).unwrap_or_default()
    }

    /// The answer to the `hello` of a refused page.
    pub(crate) fn to_line(&self) -> String {
        format!("{}\n", json!(self.body))
    }

    /// The whole response, for a connection on which no request could be read.
    pub(crate) fn to_bytes(&self) -> Vec<u8> {
        let (status, body) = (self.status, self.to_line());
        let length = body.len();
        let headers = "content-type: application/json\r\nconnection: close";
        format!("HTTP/1.1 {status}\r\n{headers}\r\ncontent-length: {length}\r\n\r\n{body}").into()
    }
}

impl From<Error> for Problem {
    fn from(error: Error) -> Self {
        if error.cause == Some(Cause::Budget) {
            return Problem::refusal(Limit::MEMORY, error.text);
        }
        if let Some(limit) = Limit::of(&error) {
            return Problem::of_limit(limit, error.text);
        }
        let Error { text, kind, .. } = error;
        let status = match kind {
            ErrorKind::Usage => StatusCode::BAD_REQUEST,
            ErrorKind::NotFound => StatusCode::NOT_FOUND,
            ErrorKind::Conflict | ErrorKind::LockLost => StatusCode::CONFLICT,
            ErrorKind::TooLarge => StatusCode::PAYLOAD_TOO_LARGE,
            ErrorKind::Unsupported => StatusCode::NOT_IMPLEMENTED,
            ErrorKind::Timeout => StatusCode::GATEWAY_TIMEOUT,
            ErrorKind::Full => StatusCode::INSUFFICIENT_STORAGE,
            ErrorKind::NoPeers
            | ErrorKind::Unreachable
            | ErrorKind::Unresponsive
            | ErrorKind::Incomplete => StatusCode::SERVICE_UNAVAILABLE,
            _ => StatusCode::INTERNAL_SERVER_ERROR,
        };
        Self::new(status, kind, text)
    }
}

impl IntoResponse for Problem {
    fn into_response(self) -> Response {
        let body = format!("{}\n", json!(self.body));
        let mut response = (self.status, [(header::CONTENT_TYPE, JSON)], body).into_response();
        if self.status == StatusCode::UNAUTHORIZED {
            let challenge = HeaderValue::from_static("Bearer realm=\"rs2p\"");
            response.headers_mut().insert(header::WWW_AUTHENTICATE, challenge);
        }
        response
    }
}
