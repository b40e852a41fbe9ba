//! A node of the program under test, and clients that cost next to nothing themselves.

use std::error::Error;
use std::io::{BufRead as _, BufReader, Read as _, Write as _};
use std::net::TcpStream;
use std::path::{Path, PathBuf};
use std::process::{Child, Command, Stdio};
use std::sync::atomic::{AtomicUsize, Ordering};
use std::time::Duration;
use std::{env, fs, io, process, thread};

use serde_json::Value;

/// A process with `--http` on loopback, in a directory of its own. Dropping it removes both.
pub(super) struct Node {
    child: Child,
    directory: PathBuf,
    /// Where peers connect.
    pub(super) listen: String,
    /// `HOST:PORT`.
    pub(super) http: String,
    pub(super) token: String,
}

/// A connection that stays open.
pub(super) struct Http {
    stream: BufReader<TcpStream>,
    headers: String,
}

impl Node {
    /// Starts a node, and waits until it listens.
    pub(super) fn start(program: &Path, args: &[&str]) -> Result<Self, Box<dyn Error>> {
        static COUNT: AtomicUsize = AtomicUsize::new(0);
        let name =
            format!("rs2p-bench-{}-{}", process::id(), COUNT.fetch_add(1, Ordering::Relaxed));
        let directory = env::temp_dir().join(name);
        let child = Command::new(program)
            .args(args)
            .args(["--json", "--name", "bench", "--http", "127.0.0.1:0"])
            .env_clear()
            .envs([("XDG_DATA_HOME", &directory), ("XDG_RUNTIME_DIR", &directory)])
            .env("HOME", &directory)
            .stdin(Stdio::null())
            .stdout(Stdio::piped())
            .spawn()
            .map_err(|error| format!("cannot run {}: {error}", program.display()))?;
        let [listen, http, token] = Default::default();
        let mut node = Self { child, directory, listen, http, token };
        let mut output = BufReader::new(node.child.stdout.take().ok_or("no output")?);
        let mut line = String::new();
        output.read_line(&mut line)?;
        thread::spawn(move || io::copy(&mut output, &mut io::sink()));
        let ready: Value = serde_json::from_str(&line).map_err(|_| "the node did not start")?;
        let field = |name: &str| ready[name].as_str().ok_or(format!("`ready` has no {name}"));
        node.listen = field("listen")?.into();
        node.http = field("http")?.trim_start_matches("http://").into();
        node.token = fs::read_to_string(field("http_token_file")?)?.trim().into();
        Ok(node)
    }

    pub(super) fn control_socket(&self) -> PathBuf {
        self.directory.join("rs2p/bench.sock")
    }

    pub(super) fn connect_http(&self) -> io::Result<Http> {
        let stream = TcpStream::connect(&self.http)?;
        stream.set_nodelay(true)?;
        stream.set_read_timeout(Some(TIMEOUT))?;
        let headers = format!("Host: {}\r\nAuthorization: Bearer {}\r\n", self.http, self.token);
        Ok(Http { stream: BufReader::new(stream), headers })
    }
}

impl Drop for Node {
    fn drop(&mut self) {
        // It may have ended by itself.
        let _ = self.child.kill();
        let _ = self.child.wait();
        let _ = fs::remove_dir_all(&self.directory);
    }
}

impl Http {
    /// The body of a response with the status 200.
    pub(super) fn get(&mut self, path: &str) -> Result<Vec<u8>, Box<dyn Error>> {
        Ok(self.exchange(&self.request(path))?.1)
    }

    /// The socket, the request for a path, and the length of its whole response.
    pub(super) fn prepare(
        mut self,
        path: &str,
    ) -> Result<(TcpStream, String, usize), Box<dyn Error>> {
        let request = self.request(path);
        let (head, body) = self.exchange(&request)?;
        Ok((self.stream.into_inner(), request, head.len() + body.len()))
    }

    fn request(&self, path: &str) -> String {
        format!("GET {path} HTTP/1.1\r\n{}\r\n", self.headers)
    }

    fn exchange(&mut self, request: &str) -> Result<(String, Vec<u8>), Box<dyn Error>> {
        self.stream.get_mut().write_all(request.as_bytes())?;
        let mut head = String::new();
        while !head.ends_with("\r\n\r\n") && self.stream.read_line(&mut head)? > 0 {}
        let length = head.lines().find_map(|line| line.strip_prefix("content-length: "));
        let length = length.filter(|_| head.starts_with("HTTP/1.1 200"));
        let mut body =
            vec![0; length.ok_or_else(|| format!("unexpected response: {head}"))?.parse()?];
        self.stream.read_exact(&mut body)?;
        Ok((head, body))
    }
}

/// How long a client waits for an answer.
pub(super) const TIMEOUT: Duration = Duration::from_secs(30);
