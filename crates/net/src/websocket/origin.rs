//! Checks the origin of web pages that connect.

use std::fmt;
use std::net::{IpAddr, Ipv6Addr};
use std::str::FromStr;

/// The origin of web pages ([RFC 6454](https://www.rfc-editor.org/rfc/rfc6454)), written as
/// `https://app.example.org` or `http://192.168.1.5:3000`. `*` matches all origins.
///
/// A browser lets every page open a WebSocket to any reachable address, and only reports the page's
/// origin to the server. Without a [check](Self::check), any site that a user visits can use the
/// user's nodes.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct WebOrigin(Option<Site>);

/// An origin in its normal form: in lower case, and without the default port of its scheme.
#[derive(Clone, Debug, PartialEq, Eq)]
struct Site {
    scheme: String,
    host: String,
    port: Option<u16>,
}

/// Why a string is not a valid [`WebOrigin`].
#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
#[non_exhaustive]
pub enum WebOriginError {
    /// The scheme is missing or invalid.
    #[error("an origin begins with its scheme, as in https://app.example.org")]
    Scheme,
    /// The host is missing or invalid.
    #[error(
        "an origin names one host, in ASCII (xn-- for international names), without a user or \
         wildcards, as in https://app.example.org"
    )]
    Host,
    /// The port is invalid.
    #[error("the port of an origin is a number from 1 to 65535")]
    Port,
    /// A path, query or fragment follows the host.
    #[error("an origin ends with its host or port: leave out the path")]
    Path,
    /// The origin is `null`, or that of local files.
    #[error(
        "local files have the origin null, which any site can give its pages: serve the page from \
         http://localhost, or allow all origins with *"
    )]
    Null,
}

/// A web page is not allowed to connect. Its text is safe to print.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
#[error("the origin \"{shown}\" is not allowed")]
pub struct ForeignOrigin {
    shown: String,
}

impl WebOrigin {
    /// Checks the `Origin` header of a request for a WebSocket. A request without one does not come from a
    /// web page, and needs no check.
    ///
    /// Besides the `allowed` origins, it accepts pages that were loaded over HTTP or HTTPS from `localhost` or
    /// a loopback address, with any port: a program on the user's machine serves them, and could connect by
    /// itself. An origin that equals the `Host` header proves nothing, since any site can point its name
    /// at the address of the node (DNS rebinding).
    ///
    /// # Errors
    /// The origin is foreign, `null` or invalid.
    pub fn check(header: &[u8], allowed: &[Self]) -> Result<(), ForeignOrigin> {
        /// Bytes of the header that an error shows.
        const SHOWN: usize = 100;
        let site = str::from_utf8(header).ok().and_then(|text| Site::parse(text).ok());
        let is_listed = allowed.iter().any(|origin| origin.0.is_none() || origin.0 == site);
        if is_listed || site.is_some_and(|site| site.is_loopback()) {
            return Ok(());
        }
        let (shown, rest) = header.split_at(header.len().min(SHOWN));
        let more = if rest.is_empty() { "" } else { "..." };
        Err(ForeignOrigin { shown: format!("{}{more}", shown.escape_ascii()) })
    }
}

impl FromStr for WebOrigin {
    type Err = WebOriginError;

    fn from_str(text: &str) -> Result<Self, WebOriginError> {
        match text.trim() {
            "*" => Ok(Self(None)),
            // The address bar of a browser adds the slash.
            text => {
                let trimmed = text.strip_suffix('/').filter(|rest| !rest.ends_with('/'));
                Site::parse(trimmed.unwrap_or(text)).map(|site| Self(Some(site)))
            }
        }
    }
}

impl fmt::Display for WebOrigin {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let Some(Site { scheme, host, port }) = &self.0 else { return f.write_str("*") };
        write!(f, "{scheme}://{host}")?;
        port.map_or(Ok(()), |port| write!(f, ":{port}"))
    }
}

impl Site {
    fn parse(text: &str) -> Result<Self, WebOriginError> {
        let text = text.to_ascii_lowercase();
        if text == "null" || text.starts_with("file:") {
            return Err(WebOriginError::Null);
        }
        let (scheme, authority) = text.split_once("://").ok_or(WebOriginError::Scheme)?;
        // `ws` is a frequent mistake: it belongs to the address of the node, not to that of the page.
        if !is_word(scheme, b"+-.") || matches!(scheme, "ws" | "wss") {
            return Err(WebOriginError::Scheme);
        }
        if authority.contains(['/', '?', '#']) {
            return Err(WebOriginError::Path);
        }
        let (host, port) = match authority.rsplit_once(':') {
            Some((host, port)) if !port.contains([']', '@']) => (host, Some(port)),
            _ => (authority, None),
        };
        let host = match host.strip_prefix('[').and_then(|host| host.strip_suffix(']')) {
            Some(ip) => format!("[{}]", ip.parse::<Ipv6Addr>().map_err(|_| WebOriginError::Host)?),
            None if is_word(host, b"-._") => host.to_owned(),
            None => return Err(WebOriginError::Host),
        };
        let port = match (scheme, port.map(str::parse)) {
            (_, None) | ("http", Some(Ok(80))) | ("https", Some(Ok(443))) => None,
            (_, Some(Ok(port @ 1..))) => Some(port),
            _ => return Err(WebOriginError::Port),
        };
        Ok(Self { scheme: scheme.to_owned(), host, port })
    }

    fn is_loopback(&self) -> bool {
        let ip = self.host.trim_matches(['[', ']']).parse::<IpAddr>();
        matches!(&*self.scheme, "http" | "https")
            && (self.host == "localhost" || ip.is_ok_and(|ip| ip.is_loopback()))
    }
}

/// Whether a text consists of letters, digits and these signs.
fn is_word(text: &str, signs: &[u8]) -> bool {
    !text.is_empty()
        && text.bytes().all(|byte| byte.is_ascii_alphanumeric() || signs.contains(&byte))
}

#[cfg(test)]
mod tests {
    use super::*;

    fn passes(header: &str, allowed: &[&str]) -> bool {
        let allowed: Vec<WebOrigin> = allowed.iter().map(|text| text.parse().unwrap()).collect();
        WebOrigin::check(header.as_bytes(), &allowed).is_ok()
    }

    #[test]
    fn only_pages_of_a_loopback_host_pass_by_default() {
        for own in
            ["http://localhost", "https://localhost:3000", "http://127.0.0.2:1", "http://[::1]:8"]
        {
            assert!(passes(own, &[]), "{own}");
        }
        for foreign in [
            "",
            "*",
            "null",
            "file://",
            "localhost",
            "https://other.example",
            "http://192.168.1.5",
            "http://0.0.0.0",
            "http://localhost.other.example",
            "http://127.0.0.1.other.example",
            "http://notlocalhost",
            "http://localhost@other.example",
            "http://localhost:80@other.example",
            "http://other.example/http://localhost",
            "http://localhost https://other.example",
            "chrome-extension://localhost",
        ] {
            assert!(!passes(foreign, &[]), "{foreign}");
        }
    }

    #[test]
    fn an_allowed_origin_has_to_match_in_scheme_host_and_port() {
        let allowed = ["HTTPS://App.Example:443/", "http://[2001:db8:0::1]:81"];
        assert!(passes("https://app.example", &allowed));
        assert!(passes("http://[2001:db8::1]:81", &allowed));
        assert!(passes("http://localhost", &allowed));
        for foreign in [
            "http://app.example",
            "https://app.example:444",
            "https://www.app.example",
            "https://app.example.org",
            "null",
        ] {
            assert!(!passes(foreign, &allowed), "{foreign}");
            assert!(passes(foreign, &["*"]), "{foreign}");
        }
        assert_eq!(allowed[0].parse::<WebOrigin>().unwrap().to_string(), "https://app.example");
    }

    #[test]
    fn a_text_that_no_browser_sends_is_no_origin() {
        for (text, error) in [
            ("", WebOriginError::Scheme),
            ("app.example:8080", WebOriginError::Scheme),
            ("wss://app.example", WebOriginError::Scheme),
            ("https://", WebOriginError::Host),
            ("https://*.example", WebOriginError::Host),
            ("https://bücher.example", WebOriginError::Host),
            ("https://me:secret@app.example", WebOriginError::Host),
            ("https://app.example:0", WebOriginError::Port),
            ("https://app.example:65536", WebOriginError::Port),
            ("https://app.example/index.html", WebOriginError::Path),
            ("null", WebOriginError::Null),
            ("file:///index.html", WebOriginError::Null),
        ] {
            assert_eq!(text.parse::<WebOrigin>(), Err(error), "{text}");
        }
    }

    #[test]
    fn a_refused_origin_is_escaped_and_shortened() {
        let header = [b"\x1b[2J\xff\"", &[b'x'; 5_000][..]].concat();
        let text = WebOrigin::check(&header, &[]).unwrap_err().to_string();
        assert!(text.starts_with(r#"the origin "\x1b[2J\xff\"xxx"#), "{text}");
        assert!(text.len() < 200, "{text}");
    }
}
