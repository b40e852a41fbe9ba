//! The handshake of `/v1/control`: WebSocket, or the upgrade without frames that earlier clients ask for.

use axum::http::header::{
    CONNECTION, SEC_WEBSOCKET_ACCEPT, SEC_WEBSOCKET_KEY, SEC_WEBSOCKET_PROTOCOL,
    SEC_WEBSOCKET_VERSION, UPGRADE,
};
use axum::http::{HeaderMap, HeaderName, Request, StatusCode, Version};
use axum::response::{IntoResponse as _, Response};
use rs2p_control::websocket::{self, PATH, PROTOCOL, TOKEN_PROTOCOL};

pub(crate) enum Upgrade {
    WebSocket { accept: String, has_subprotocol: bool },
    Plain,
}

impl Upgrade {
    /// The first protocol of a request that this node speaks.
    pub(crate) fn of<B>(request: &Request<B>) -> Option<Self> {
        if request.uri().path() != PATH || request.version() != Version::HTTP_11 {
            return None;
        }
        let headers = request.headers();
        listed(headers, UPGRADE).find_map(|name| match &*name.to_ascii_lowercase() {
            PROTOCOL => Some(Self::Plain),
            "websocket" => Self::websocket(headers),
            _ => None,
        })
    }

    fn websocket(headers: &HeaderMap) -> Option<Self> {
        let key = headers.get(SEC_WEBSOCKET_KEY)?.as_bytes();
        let upgrades = listed(headers, CONNECTION).any(|name| name.eq_ignore_ascii_case("upgrade"));
        if !upgrades || headers.get(SEC_WEBSOCKET_VERSION)? != "13" || !websocket::is_key(key) {
            return None;
        }
        let has_subprotocol = listed(headers, SEC_WEBSOCKET_PROTOCOL).any(|name| name == PROTOCOL);
        Some(Self::WebSocket { accept: websocket::accept(key), has_subprotocol })
    }

    pub(crate) fn response(&self) -> Response {
        let status = StatusCode::SWITCHING_PROTOCOLS;
        let Self::WebSocket { accept, has_subprotocol } = self else {
            return (status, [(CONNECTION, "upgrade"), (UPGRADE, PROTOCOL)]).into_response();
        };
        let headers =
            [(CONNECTION, "upgrade"), (UPGRADE, "websocket"), (SEC_WEBSOCKET_ACCEPT, accept)];
        let subprotocol = has_subprotocol.then_some([(SEC_WEBSOCKET_PROTOCOL, PROTOCOL)]);
        (status, headers, subprotocol, ()).into_response()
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
