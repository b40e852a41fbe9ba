//! One node of a demo, as a process that cannot outlive it.
//!
//! The demo holds the other end of the node's standard input, and never writes to it. The system closes
//! that end however the demo ends, and [`follow_demo`] then ends the node.

use std::ffi::OsString;
use std::fs::{self, File};
use std::io;
use std::path::{Path, PathBuf};
use std::process::{Child, ChildStdin, Command, Stdio};
use std::time::Duration;

use rs2p_control::connection::Connection;
use rs2p_control::error::{Error, ErrorKind};
use rs2p_control::places::Places;

/// Begins the name of the directory that holds all files of a demo.
pub(super) const DIRECTORY: &str = "rs2p-demo-";

/// Dropping it kills the node, as a power failure would.
pub(super) struct Process {
    child: Child,
    /// Not left in `child`, whose `wait` would close it.
    _input: Option<ChildStdin>,
    name: String,
    directory: PathBuf,
}

impl Process {
    /// `arguments` begin with the kind of the node.
    pub(super) fn start(directory: &Path, name: &str, arguments: &[OsString]) -> io::Result<Self> {
        let name = name.to_owned();
        let mut command = Command::new(std::env::current_exe()?);
        command.arg("--of-demo").arg(directory).args(arguments).args(["--name", &name]);
        // The user's settings would connect the demo to a real network.
        for (variable, _) in std::env::vars_os() {
            if variable.to_string_lossy().starts_with("RS2P_") || variable == "NOTIFY_SOCKET" {
                command.env_remove(variable);
            }
        }
        for variable in ["HOME", "APPDATA", "XDG_DATA_HOME", "XDG_RUNTIME_DIR"] {
            command.env(variable, directory);
        }
        // Ctrl-C is for the demo alone.
        #[cfg(unix)]
        std::os::unix::process::CommandExt::process_group(&mut command, 0);
        let log = File::create(log_file(directory, &name))?;
        let mut child = command.stdin(Stdio::piped()).stdout(Stdio::null()).stderr(log).spawn()?;
        Ok(Self { _input: child.stdin.take(), child, name, directory: directory.to_owned() })
    }

    pub(super) fn id(&self) -> u32 {
        self.child.id()
    }

    /// Connects to the node's control socket, as soon as it has one.
    pub(super) async fn connect(&mut self) -> Result<Connection, Error> {
        let places = Places { data: None, runtime: self.directory.join("rs2p") };
        loop {
            let connected = Connection::open_in(&places, &self.name, SILENCE).await;
            match (connected, self.end()) {
                (_, Some(reason)) => return Err(Error::failed(reason)),
                (Err(Error { kind: ErrorKind::Unreachable, .. }), None) => {
                    tokio::time::sleep(POLL).await
                }
                (connected, None) => return connected,
            }
        }
    }

    /// How the node has ended, if it has.
    pub(super) fn end(&mut self) -> Option<String> {
        let status = self.child.try_wait().ok()??;
        let log = fs::read_to_string(log_file(&self.directory, &self.name)).unwrap_or_default();
        let error = log.lines().rev().find_map(|line| line.strip_prefix("error: "));
        let reason = error.map_or_else(|| status.to_string(), ToOwned::to_owned);
        Some(format!("{} has ended: {reason}", self.name))
    }
}

impl Drop for Process {
    fn drop(&mut self) {
        // Both fail only if it has ended already.
        let _ = self.child.kill();
        let _ = self.child.wait();
    }
}

/// In a node: ends the process when its demo is gone, and removes what the demo could not.
pub(crate) fn follow_demo(directory: PathBuf) {
    std::thread::spawn(move || {
        // An error means the same as the end.
        let _ = io::copy(&mut io::stdin(), &mut io::sink());
        if directory.file_name().is_some_and(|it| it.to_string_lossy().starts_with(DIRECTORY)) {
            // It fails while this node or another one creates a file.
            let _ = (0..REMOVALS).find(|_| fs::remove_dir_all(&directory).is_ok());
        }
        std::process::exit(1);
    });
}

fn log_file(directory: &Path, name: &str) -> PathBuf {
    directory.join(format!("{name}.log"))
}

/// How long a node may show no sign of life.
const SILENCE: Duration = Duration::from_secs(30);

/// How often the demo looks whether a node has opened its socket.
const POLL: Duration = Duration::from_millis(10);

/// Attempts to remove the directory.
const REMOVALS: usize = 3;
