//! The address of a node's HTTP interface.

use std::io;
use std::net::{IpAddr, Ipv4Addr, Ipv6Addr, SocketAddr, ToSocketAddrs as _};

use http::Uri;
use rs2p_control::error::Error;
use rs2p_control::websocket::PATH;
use tokio::sync::oneshot;

/// A checked URL. It contains no secret, so messages can show it.
#[derive(Debug)]
pub(crate) struct Url {
    pub(super) text: String,
    pub(super) is_https: bool,
    pub(super) authority: String,
    pub(super) host: String,
    port: u16,
    /// Below the path at which a proxy serves the node.
    pub(super) path: String,
}

impl Url {
    /// Errors do not repeat the text, which may contain a token.
    pub(crate) fn parse(text: &str) -> Result<Self, Error> {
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
            host: Some(authority.host().trim_matches(['[', ']']))
                .filter(|it| !it.is_empty())?
                .to_owned(),
            port,
            path: format!("{}{PATH}", uri.path().trim_end_matches('/')),
        })
    }

    pub(crate) fn check_encryption(&self, allows_http: bool) -> Result<(), Error> {
        let is_loopback =
            self.is_localhost() || self.host.parse().is_ok_and(|ip: IpAddr| ip.is_loopback());
        if self.is_https || is_loopback || allows_http {
            return Ok(());
        }
        Err(Error::usage(format!(
            "{} would receive the token without encryption: use https://, or --allow-http if you trust \
             the network",
            self.text
        )))
    }

    /// The addresses of each machine that the host may stand for.
    pub(super) async fn resolve(&self) -> io::Result<Vec<Vec<SocketAddr>>> {
        let port = self.port;
        if self.is_localhost() {
            return Ok(vec![vec![
                (Ipv4Addr::LOCALHOST, port).into(),
                (Ipv6Addr::LOCALHOST, port).into(),
            ]]);
        }
        if let Ok(ip) = self.host.parse() {
            return Ok(vec![vec![SocketAddr::new(ip, port)]]);
        }
        // A blocking task would hold up the end of the runtime.
        let (name, (found, result)) = ((self.host.clone(), port), oneshot::channel());
        std::thread::Builder::new().spawn(move || found.send(name.to_socket_addrs()))?;
        let mut addresses = Vec::from_iter(result.await.map_err(io::Error::other)??);
        addresses.dedup();
        Ok(addresses.into_iter().map(|address| vec![address]).collect())
    }

    pub(super) fn unreachable(&self, cause: impl std::fmt::Display) -> Error {
        Error::unreachable(format!("cannot reach the node at {}: {cause}", self.text))
    }

    /// No name counts as this machine but `localhost`, which is never looked up.
    fn is_localhost(&self) -> bool {
        self.host.eq_ignore_ascii_case("localhost")
    }
}

/// The URLs of a list. A comma separates them only before a scheme, because a path can contain one.
pub fn split(list: &str) -> Vec<String> {
    let mut urls: Vec<String> = Vec::new();
    for part in list.split(',') {
        match urls.last_mut() {
            Some(last) if !part.contains("://") => *last += &format!(",{part}"),
            _ => urls.push(part.trim_start().to_owned()),
        }
    }
    urls
}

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
        assert_eq!(url.port, 443);
        assert_eq!(url.path, "/nodes/one/v1/control");
    }
}
