//! An HTTP client that sends exactly the bytes that a test asks for.

use std::fs;
use std::io::{self, BufRead as _, BufReader, Read, Write as _};
use std::net::TcpStream;
use std::time::Duration;

use serde_json::Value;

use crate::node::Node;
use crate::wait::DEADLINE;

/// A server, and how a client addresses it. Each request has a connection of its own.
#[derive(Clone, Debug)]
pub struct Http {
    /// `IP:PORT`.
    pub address: String,
    /// The bearer token; empty for none.
    pub token: String,
    host: String,
}

/// The answer to a request.
#[derive(Debug)]
pub struct Response {
    /// Its status code.
    pub status: u16,
    /// Its status line and headers, with the empty line that ends them.
    pub head: String,
    /// Its body.
    pub body: Vec<u8>,
}

/// The server-sent events of a node.
pub struct Events(BufReader<TcpStream>);

impl Http {
    /// The server at this address or URL.
    pub fn at(url: &str) -> Self {
        let address = url.split_once("://").map_or(url, |(_, address)| address).to_owned();
        Self { host: address.clone(), address, token: String::new() }
    }

    /// The interface of a node with `--http`, and its token.
    pub fn of(node: &Node) -> Self {
        let token = fs::read_to_string(node.ready["http_token_file"].as_str().unwrap()).unwrap();
        Self::at(node.ready["http"].as_str().unwrap()).with_token(token.trim())
    }

    /// Sends this name in the header `Host`.
    pub fn named(self, name: &str) -> Self {
        Self { host: format!("{name}:{}", self.address.rsplit(':').next().unwrap()), ..self }
    }

    /// Sends this token.
    pub fn with_token(self, token: &str) -> Self {
        Self { token: token.to_owned(), ..self }
    }

    /// Sends a `GET`.
    pub fn get(&self, target: &str) -> Response {
        self.send(&format!("GET {target}"), &[], b"")
    }

    /// Sends a `PUT`.
    pub fn put(&self, target: &str, body: &str) -> Response {
        self.send(&format!("PUT {target}"), &[], body.as_bytes())
    }

    /// Sends a [`request`](Self::request).
    pub fn send(&self, request: &str, headers: &[&str], body: &[u8]) -> Response {
        self.try_send(request, headers, body).unwrap()
    }

    /// `None` if the server closes the connection without a response.
    pub fn try_send(&self, request: &str, headers: &[&str], body: &[u8]) -> Option<Response> {
        let mut stream = self.connect();
        stream.write_all(&self.request(request, headers, body)).ok()?;
        Response::read(&mut BufReader::new(stream))
    }

    /// The status and the body from a server that may be down. With HTTP/1.0, that has no chunks.
    pub fn probe(&self, method: &str, target: &str, body: &str) -> io::Result<(u16, String)> {
        let address = self.address.parse().unwrap();
        let mut stream = TcpStream::connect_timeout(&address, Duration::from_secs(2))?;
        stream.set_read_timeout(Some(Duration::from_secs(10)))?;
        let line = format!("{method} {target} HTTP/1.0");
        stream.write_all(&self.message(&line, &[], body.as_bytes()))?;
        let mut reader = BufReader::new(stream);
        let mut response = Response::read(&mut reader).ok_or(io::ErrorKind::UnexpectedEof)?;
        reader.read_to_end(&mut response.body)?;
        Ok((response.status, response.text()))
    }

    /// The body, if a [`probe`](Self::probe) gets this status.
    pub fn expect(
        &self,
        status: u16,
        method: &str,
        target: &str,
        body: &str,
    ) -> Result<String, String> {
        match self.probe(method, target, body) {
            Ok((found, body)) if found == status => Ok(body),
            other => Err(format!("{method} {}{target}: {other:?}", self.address)),
        }
    }

    /// The body, if a [`probe`](Self::probe) with `GET` gets the status 200.
    pub fn read(&self, target: &str) -> Result<String, String> {
        self.expect(200, "GET", target, "")
    }

    /// Returns once the node has subscribed.
    pub fn events(&self, target: &str, headers: &[&str]) -> Events {
        let mut reader = BufReader::new(self.connect());
        reader.get_mut().write_all(&self.request(&format!("GET {target}"), headers, b"")).unwrap();
        let response = Response::read(&mut reader).unwrap();
        assert_eq!(response.header("content-type"), "text/event-stream");
        let mut events = Events(reader);
        assert_eq!(events.next().unwrap()["event"], "watching");
        events
    }

    /// A connection whose reads have a deadline.
    pub fn connect(&self) -> TcpStream {
        let stream = TcpStream::connect(&self.address).unwrap();
        stream.set_read_timeout(Some(DEADLINE)).unwrap();
        stream
    }

    /// The bytes of a request, which is a method and a target. `headers` replace those of the same name,
    /// and one without a value removes it.
    pub fn request(&self, request: &str, headers: &[&str], body: &[u8]) -> Vec<u8> {
        self.message(&format!("{request} HTTP/1.1"), headers, body)
    }

    fn message(&self, line: &str, headers: &[&str], body: &[u8]) -> Vec<u8> {
        let mut usual = vec![format!("Host: {}", self.host)];
        if !self.token.is_empty() {
            usual.push(format!("Authorization: Bearer {}", self.token));
        }
        usual.push(format!("Content-Length: {}", body.len()));
        let name = |header: &str| header.split(':').next().unwrap().to_owned();
        let usual = usual.iter().filter(|it| headers.iter().all(|given| name(given) != name(it)));
        let all = usual.map(String::as_str).chain(headers.iter().copied());
        let lines: Vec<_> = all.filter(|header| !header.ends_with(':')).collect();
        [format!("{line}\r\n{}\r\n\r\n", lines.join("\r\n")).as_bytes(), body].concat()
    }
}

impl Response {
    /// `None` if the connection ends before the response. Leaves a body of unknown length unread.
    pub fn read(reader: &mut BufReader<impl Read>) -> Option<Self> {
        let mut head = String::new();
        while !head.ends_with("\r\n\r\n") {
            reader.read_line(&mut head).ok().filter(|length| *length > 0)?;
        }
        let mut response = Self { status: head[9..12].parse().unwrap(), head, body: Vec::new() };
        response.body = vec![0; response.header("content-length").parse().unwrap_or(0)];
        reader.read_exact(&mut response.body).ok()?;
        Some(response)
    }

    /// Empty if there is no such header.
    pub fn header(&self, name: &str) -> &str {
        let value = self.head.lines().find_map(|line| line.strip_prefix(name)?.strip_prefix(": "));
        value.unwrap_or_default()
    }

    /// The body as text.
    pub fn text(&self) -> String {
        String::from_utf8_lossy(&self.body).into_owned()
    }

    /// The body as JSON.
    pub fn json(&self) -> Value {
        serde_json::from_slice(&self.body)
            .unwrap_or_else(|_| panic!("{}{}", self.head, self.text()))
    }

    /// Checks the status, and a part of the error's text.
    #[track_caller]
    pub fn assert_error(&self, status: u16, part: &str) {
        assert_eq!(self.status, status, "{}", self.text());
        assert!(self.json()["error"].as_str().unwrap().contains(part), "{}", self.text());
    }
}

impl Iterator for Events {
    type Item = Value;

    /// Ends after the last chunk. Each event is a chunk, so their sizes have lines of their own.
    fn next(&mut self) -> Option<Value> {
        let mut name = String::new();
        for line in self.0.by_ref().lines().map(Result::unwrap).take_while(|line| line != "0") {
            if let Some(named) = line.strip_prefix("event: ") {
                named.clone_into(&mut name);
            } else if let Some(data) = line.strip_prefix("data: ") {
                let event: Value = serde_json::from_str(data).unwrap();
                assert_eq!(event["event"], name);
                return Some(event);
            }
        }
        None
    }
}
