//! One HTTP request on a connection of its own, as a probe makes it.

use std::io::{self, Read as _, Write as _};
use std::net::{SocketAddr, TcpStream};
use std::time::Duration;

/// A server, and how a client addresses it.
#[derive(Clone, Debug)]
pub(crate) struct Server {
    address: SocketAddr,
    host: String,
    authorization: String,
}

impl Server {
    pub(crate) fn at(address: &str) -> Self {
        let host = address.trim_start_matches("http://").to_owned();
        Self { address: host.parse().unwrap(), host, authorization: String::new() }
    }

    pub(crate) fn named(self, name: &str) -> Self {
        Self { host: format!("{name}:{}", self.address.port()), ..self }
    }

    pub(crate) fn with_token(self, token: &str) -> Self {
        Self { authorization: format!("Authorization: Bearer {token}\r\n"), ..self }
    }

    /// The body, if the status is 200.
    pub(crate) fn get(&self, path: &str) -> Result<String, String> {
        self.expect(200, "GET", path, "")
    }

    /// The body, if the response has this status.
    pub(crate) fn expect(
        &self,
        status: u16,
        method: &str,
        path: &str,
        body: &str,
    ) -> Result<String, String> {
        match self.request(method, path, body) {
            Ok((found, body)) if found == status => Ok(body),
            other => Err(format!("{method} {}{path}: {other:?}", self.address)),
        }
    }

    /// The status and the body. With HTTP/1.0, that has no chunks.
    pub(crate) fn request(
        &self,
        method: &str,
        path: &str,
        body: &str,
    ) -> io::Result<(u16, String)> {
        let Self { address, host, authorization } = self;
        let mut stream = TcpStream::connect_timeout(address, Duration::from_secs(2))?;
        stream.set_read_timeout(Some(Duration::from_secs(10)))?;
        let headers = format!("Host: {host}\r\n{authorization}Content-Length: {}\r\n", body.len());
        stream.write_all(format!("{method} {path} HTTP/1.0\r\n{headers}\r\n{body}").as_bytes())?;
        let mut response = String::new();
        stream.read_to_string(&mut response)?;
        let (head, body) = response.split_once("\r\n\r\n").ok_or(io::ErrorKind::UnexpectedEof)?;
        // A node that is killed can leave a response unfinished.
        let length = head.lines().find_map(|line| line.strip_prefix("content-length: "));
        if length.is_some_and(|length| length != body.len().to_string()) {
            return Err(io::ErrorKind::UnexpectedEof.into());
        }
        Ok((head.split(' ').nth(1).unwrap().parse().unwrap(), body.to_owned()))
    }
}
