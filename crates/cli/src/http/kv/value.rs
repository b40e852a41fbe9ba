//! Values as bodies, and back. No media type of a client is stored, so none is served as HTML.

use axum::http::header::{ACCEPT, CONTENT_TYPE};
use axum::http::{HeaderMap, HeaderName, HeaderValue};
use axum::response::{IntoResponse as _, Response};
use rs2p_wire::Value;
use serde_json::Value as Json;

use crate::http::reply::Problem;
use crate::json::{self, BIN, Dialect, Reader};
use crate::session::{CommandError, ErrorKind};

/// The value in a body, in the form that commands have for it.
pub(super) fn decode(body: Vec<u8>, headers: &HeaderMap) -> Result<Json, Problem> {
    let value = if names(headers, CONTENT_TYPE, JSON) {
        parse(&body)?
    } else if names(headers, CONTENT_TYPE, BINARY) {
        Value::Binary(body)
    } else {
        String::from_utf8(body).map_or_else(|error| Value::Binary(error.into_bytes()), Value::from)
    };
    Ok(json::from_value(&value))
}

/// Text and binary values as they are, unless the client asks for JSON. All others as JSON.
pub(super) fn encode(value: &Json, headers: &HeaderMap) -> Response {
    let raw = match value {
        _ if names(headers, ACCEPT, JSON) => None,
        Json::String(text) => Some((TEXT, text.clone().into_bytes())),
        Json::Object(object) if object.len() == 1 => {
            let bytes = object.get(BIN).and_then(|digits| hex::decode(digits.as_str()?).ok());
            bytes.map(|bytes| (BINARY, bytes))
        }
        _ => None,
    };
    let (media_type, body) = raw.unwrap_or_else(|| (JSON, value.to_string().into_bytes()));
    ([(CONTENT_TYPE, HeaderValue::from_static(media_type))], body).into_response()
}

fn parse(body: &[u8]) -> Result<Value, CommandError> {
    let invalid = |kind, reason: String| {
        CommandError::new(kind, format!("cannot store the body as {JSON}: {reason}"))
    };
    let text =
        str::from_utf8(body).map_err(|error| invalid(ErrorKind::Usage, error.to_string()))?;
    let mut reader = Reader::new(Dialect::Command);
    let parsed = reader.parse(text.trim_start_matches('\u{feff}'));
    let kind = if reader.is_over_limit() { ErrorKind::TooLarge } else { ErrorKind::Usage };
    parsed.map_err(|error| invalid(kind, error.to_string()))
}

/// Whether the first media type of a header is this one.
fn names(headers: &HeaderMap, header: HeaderName, media_type: &str) -> bool {
    let first = headers.get(header).and_then(|list| list.to_str().ok()?.split([',', ';']).next());
    first.is_some_and(|first| first.trim().eq_ignore_ascii_case(media_type))
}

const JSON: &str = "application/json";
const BINARY: &str = "application/octet-stream";
const TEXT: &str = "text/plain; charset=utf-8";
