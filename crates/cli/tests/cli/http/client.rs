//! An HTTP client that sends exactly the bytes that a test asks for.

use std::io::{BufRead as _, BufReader, Read, Write as _};
use std::net::TcpStream;

use base64::prelude::{BASE64_STANDARD, Engine as _};
use serde_json::Value;

use crate::node::{DEADLINE, Node};

/// The HTTP interface of a node.
#[derive(Clone)]
pub(crate) struct Client {
    /// `HOST:PORT`.
    pub(crate) address: String,
    pub(crate) token: String,
}

#[derive(Debug)]
pub(crate) struct Response {
    pub(crate) status: u16,
    head: String,
    pub(crate) body: Vec<u8>,
}

/// Server-sent events.
pub(crate) struct Events(BufReader<TcpStream>);

/// A node with `--http` on loopback.
pub(crate) fn start(layer: &str, args: &[&str]) -> (Node, Client) {
    let node = Node::start_as(layer, &[&["--http", "127.0.0.1:0"], args].concat());
    let client = Client::of(&node);
    (node, client)
}

/// Repeats an attempt until it gives something.
pub(crate) fn until<T>(mut attempt: impl FnMut() -> Option<T>) -> T {
    let pauses = (0..3_000).map(|count| std::thread::sleep(DEADLINE / 3_000 * count.min(1)));
    pauses.filter_map(|()| attempt()).next().unwrap()
}

pub(crate) fn pem(label: &str, der: &[u8]) -> String {
    format!("-----BEGIN {label}-----\n{}\n-----END {label}-----\n", BASE64_STANDARD.encode(der))
}

impl Client {
    pub(crate) fn of(node: &Node) -> Self {
        let (_, address) = node.ready["http"].as_str().unwrap().split_once("://").unwrap();
        let token = std::fs::read_to_string(node.ready["http_token_file"].as_str().unwrap());
        Self { address: address.to_owned(), token: token.unwrap().trim().to_owned() }
    }

    pub(crate) fn get(&self, target: &str) -> Response {
        self.send(&format!("GET {target}"), &[], b"")
    }

    pub(crate) fn put(&self, target: &str, body: &str) -> Response {
        self.send(&format!("PUT {target}"), &[], body.as_bytes())
    }

    /// `request` is a method and a target.
    pub(crate) fn send(&self, request: &str, headers: &[&str], body: &[u8]) -> Response {
        self.try_send(request, headers, body).unwrap()
    }

    /// Nothing if the node closes the connection without a response.
    pub(crate) fn try_send(
        &self,
        request: &str,
        headers: &[&str],
        body: &[u8],
    ) -> Option<Response> {
        let mut stream = self.connect();
        stream.write_all(&self.request(request, headers, body)).ok()?;
        Response::read(&mut BufReader::new(stream))
    }

    pub(crate) fn connect(&self) -> TcpStream {
        let stream = TcpStream::connect(&self.address).unwrap();
        stream.set_read_timeout(Some(DEADLINE)).unwrap();
        stream
    }

    /// `headers` replace those of the same name, and one without a value removes it.
    pub(crate) fn request(&self, request: &str, headers: &[&str], body: &[u8]) -> Vec<u8> {
        let usual = [
            format!("Host: {}", self.address),
            format!("Authorization: Bearer {}", self.token),
            format!("Content-Length: {}", body.len()),
        ];
        let name = |header: &str| header.split(':').next().unwrap().to_owned();
        let usual = usual.iter().filter(|it| headers.iter().all(|given| name(given) != name(it)));
        let all = usual.map(String::as_str).chain(headers.iter().copied());
        let lines: Vec<_> = all.filter(|header| !header.ends_with(':')).collect();
        [format!("{request} HTTP/1.1\r\n{}\r\n\r\n", lines.join("\r\n")).as_bytes(), body].concat()
    }

    /// Returns once the node has subscribed.
    pub(crate) fn events(&self, target: &str, headers: &[&str]) -> Events {
        let mut reader = BufReader::new(self.connect());
        reader.get_mut().write_all(&self.request(&format!("GET {target}"), headers, b"")).unwrap();
        assert_eq!(
            Response::read(&mut reader).unwrap().header("content-type"),
            "text/event-stream"
        );
        let mut events = Events(reader);
        assert_eq!(events.next().unwrap()["event"], "watching");
        events
    }

    /// The counter of a limit.
    pub(crate) fn refusals(&self, limit: &str) -> u64 {
        let text = until(|| self.try_send("GET /metrics", &[], b"")).text();
        let series = format!("rs2p_http_refusals_total{{limit=\"{limit}\"}} ");
        text.lines().find_map(|line| line.strip_prefix(&series)).unwrap().parse().unwrap()
    }
}

impl Response {
    /// Leaves a body of unknown length unread.
    pub(crate) fn read(reader: &mut BufReader<impl Read>) -> Option<Self> {
        let mut head = String::new();
        while !head.ends_with("\r\n\r\n") {
            reader.read_line(&mut head).ok().filter(|length| *length > 0)?;
        }
        let mut response = Self { status: head[9..12].parse().unwrap(), head, body: Vec::new() };
        let length = response.header("content-length").parse().unwrap_or(0);
        reader.take(length).read_to_end(&mut response.body).unwrap();
        Some(response)
    }

    /// Empty if there is no such header.
    pub(crate) fn header(&self, name: &str) -> &str {
        let value = self.head.lines().find_map(|line| line.strip_prefix(name)?.strip_prefix(": "));
        value.unwrap_or_default()
    }

    pub(crate) fn text(&self) -> String {
        String::from_utf8_lossy(&self.body).into_owned()
    }

    pub(crate) fn json(&self) -> Value {
        serde_json::from_slice(&self.body)
            .unwrap_or_else(|_| panic!("{}{}", self.head, self.text()))
    }

    #[track_caller]
    pub(crate) fn assert_error(&self, status: u16, part: &str) {
        assert_eq!(self.status, status, "{}", self.text());
        assert!(self.json()["error"].as_str().unwrap().contains(part), "{}", self.text());
    }
}

impl Events {
    /// Nothing after the last chunk. Each event is a chunk, so their sizes have lines of their own.
    pub(crate) fn next(&mut self) -> Option<Value> {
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
