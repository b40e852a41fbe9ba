//! The WebSocket handshake of `/v1/control`.

use axum::http::header::{
    CONNECTION, SEC_WEBSOCKET_ACCEPT, SEC_WEBSOCKET_KEY, SEC_WEBSOCKET_PROTOCOL,
    SEC_WEBSOCKET_VERSION, UPGRADE,
};
use axum::http::{HeaderMap, HeaderName, Request, StatusCode, Version};
use axum::response::{IntoResponse as _, Response};
use data_encoding::BASE64;
use rs2p_control::websocket::{PATH, PROTOCOL, TOKEN_PROTOCOL};
use tungstenite::handshake::derive_accept_key;

/// A valid request for a WebSocket.
pub(crate) struct Upgrade {
    accept: String,
    has_subprotocol: bool,
}

impl Upgrade {
    /// tungstenite's own check would refuse a list in `Upgrade`, and a second line of `Connection`.
    pub(crate) fn of<B>(request: &Request<B>) -> Option<Self> {
        let headers = request.headers();
        let has = |name, item| listed(headers, name).any(|found| found.eq_ignore_ascii_case(item));
        let key = headers.get(SEC_WEBSOCKET_KEY)?.as_bytes();
        let is_valid = request.uri().path() == PATH
            && request.version() == Version::HTTP_11
            && has(CONNECTION, "upgrade")
            && has(UPGRADE, "websocket")
            && headers.get(SEC_WEBSOCKET_VERSION)? == "13"
            && BASE64.decode(key).is_ok_and(|nonce| nonce.len() == 16);
        is_valid.then(|| Self {
            accept: derive_accept_key(key),
            has_subprotocol: listed(headers, SEC_WEBSOCKET_PROTOCOL).any(|name| name == PROTOCOL),
        })
    }

    pub(crate) fn response(&self) -> Response {
        let headers =
            [(CONNECTION, "upgrade"), (UPGRADE, "websocket"), (SEC_WEBSOCKET_ACCEPT, &self.accept)];
        let subprotocol = self.has_subprotocol.then_some([(SEC_WEBSOCKET_PROTOCOL, PROTOCOL)]);
        (StatusCode::SWITCHING_PROTOCOLS, headers, subprotocol, ()).into_response()
    }
}

/// The token that a browser has sent as a subprotocol.
pub(crate) fn token<B>(request: &Request<B>) -> Option<Vec<u8>> {
    Upgrade::of(request)?;
    let mut offered = listed(request.headers(), SEC_WEBSOCKET_PROTOCOL);
    hex::decode(offered.find_map(|name| name.strip_prefix(TOKEN_PROTOCOL))?).ok()
}

fn listed(headers: &HeaderMap, name: HeaderName) -> impl Iterator<Item = &str> {
    let lines = headers.get_all(name).into_iter().filter_map(|line| line.to_str().ok());
    lines.flat_map(|line| line.split(',')).map(str::trim)
}
