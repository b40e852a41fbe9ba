//! A node of the program under test, and a client that costs next to nothing itself.

use std::error::Error;
use std::io::{BufReader, Write as _};
use std::net::TcpStream;
use std::path::{Path, PathBuf};
use std::process::{self, Command};
use std::{env, fs, io};

use rs2p_harness::{Http, Node, Response, rs2p};

/// A directory for the files of nodes. Dropping it removes it.
pub(super) struct Home {
    program: PathBuf,
    directory: PathBuf,
}

/// A connection that stays open, and the request that it repeats.
pub(super) struct Reader {
    pub(super) stream: BufReader<TcpStream>,
    pub(super) request: Vec<u8>,
}

impl Home {
    pub(super) fn new(program: &Path) -> Result<Self, Box<dyn Error>> {
        let program = super::absolute(program)?;
        let directory = env::temp_dir().join(format!("rs2p-bench-{}", process::id()));
        fs::create_dir(&directory)?;
        Ok(Self { program, directory })
    }

    pub(super) fn command(&self, args: &[&str]) -> Command {
        rs2p(&self.program, &self.directory, args)
    }

    /// The node `bench`, with `--http` on loopback.
    pub(super) fn start(&self, args: &[&str]) -> Node {
        Node::start(self.command(args).args(["--name", "bench", "--http", "127.0.0.1:0"]))
    }

    pub(super) fn control_socket(&self) -> PathBuf {
        self.directory.join("rs2p/bench.sock")
    }
}

impl Drop for Home {
    fn drop(&mut self) {
        _ = fs::remove_dir_all(&self.directory);
    }
}

impl Reader {
    pub(super) fn new(node: &Node, path: &str) -> io::Result<Self> {
        let http = Http::of(node);
        let stream = http.connect();
        stream.set_nodelay(true)?;
        let request = http.request(&format!("GET {path}"), &["Content-Length:"], b"");
        Ok(Self { stream: BufReader::new(stream), request })
    }

    /// A response with the status 200.
    pub(super) fn get(&mut self) -> Result<Response, Box<dyn Error>> {
        self.stream.get_mut().write_all(&self.request)?;
        match Response::read(&mut self.stream) {
            Some(response) if response.status == 200 => Ok(response),
            other => Err(format!("unexpected response: {:?}", other.map(|it| it.head)).into()),
        }
    }
}
