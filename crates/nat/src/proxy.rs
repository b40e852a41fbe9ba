//! The proxy that the environment names for a relay.
//!
//! iroh's own `proxy_from_env` ignores `NO_PROXY`, prefers `HTTP_PROXY`, and needs a scheme.
//!
//! `HTTPS_PROXY` applies to every relay, and `HTTP_PROXY` only to one whose URL begins with
//! `http://`. Loopback addresses and the hosts in `NO_PROXY` are reached directly.

use std::io;

use hyper_util::client::proxy::matcher::Matcher;
use iroh::RelayUrl;

/// `None` for a direct connection. `variable` reads the environment.
pub(crate) fn for_relay(
    relay: &RelayUrl,
    variable: impl Fn(&str) -> Option<String>,
) -> io::Result<Option<RelayUrl>> {
    let read = |name: &str| {
        [name, &name.to_lowercase()].into_iter().filter_map(&variable).find(|it| !it.is_empty())
    };
    // A WebSocket needs a tunnel with or without TLS, so the proxy for HTTPS comes first (RFC 6455, 4.1).
    let names: &[_] =
        if relay.scheme() == "http" { &["HTTPS_PROXY", "HTTP_PROXY"] } else { &["HTTPS_PROXY"] };
    let Some((name, text)) = names.iter().find_map(|name| Some((name, read(name)?))) else {
        return Ok(None);
    };
    if is_exempt(relay, &read("NO_PROXY").unwrap_or_default()) {
        return Ok(None);
    }
    let text = if text.contains("://") { text } else { format!("http://{text}") };
    match text.parse::<RelayUrl>() {
        Ok(proxy) if matches!(proxy.scheme(), "http" | "https") => Ok(Some(proxy)),
        // The text can contain a password.
        _ => Err(io::Error::other(format!(
            "{name} is not used, because it is no http:// or https:// URL"
        ))),
    }
}

fn is_exempt(relay: &RelayUrl, list: &str) -> bool {
    let matcher = Matcher::builder().all("proxy").no(format!("{LOOPBACK},{list}")).build_lossy();
    let host = relay.host_str().unwrap_or_default().trim_end_matches('.');
    list == "*"
        || format!("https://{host}").parse().is_ok_and(|uri| matcher.intercept(&uri).is_none())
}

const LOOPBACK: &str = "localhost,127.0.0.0/8,::1";
