//! Finds a running node, or the reason why it cannot be reached.

use std::io::{self, ErrorKind as Cause};
use std::path::Path;
use std::time::Duration;

use interprocess::local_socket::tokio::Stream;
use interprocess::local_socket::traits::tokio::Stream as _;
use interprocess::local_socket::{GenericFilePath, ToFsName as _};
use tokio::time::{Instant, sleep, timeout};

use crate::error::{Error, ErrorKind};
use crate::places::Places;
use crate::presence::{ShortPath, is_foreign, names_in, socket_in};

/// The name of the only node of this login, or else of this user.
pub(crate) fn only_node(places: &Places) -> Result<String, Error> {
    let mut unreadable = None;
    for directory in places.socket_directories() {
        match names_in(&directory).as_deref() {
            Ok([]) => {}
            Ok([name]) => return Ok(name.clone()),
            Ok(names) => {
                return Err(Error::usage(format!(
                    "{} nodes are running here: choose one of {} with -n NAME, or with RS2P_NODE",
                    names.len(),
                    names.join(", ")
                )));
            }
            Err(error) => {
                let text = format!("cannot look for nodes in {}: {error}", directory.display());
                unreadable.get_or_insert(text);
            }
        }
    }
    let none = "no node is running here. Start one in another terminal, for example a shared \
                dictionary: rs2p sync";
    Err(Error::unreachable(unreadable.or_else(absent_service).unwrap_or_else(|| none.to_owned())))
}

/// Why a command finds no node on a machine that has the systemd unit.
pub fn absent_service() -> Option<String> {
    let runtime = Places::of_service()?.runtime;
    if names_in(&runtime).is_err_and(|error| error.kind() == Cause::PermissionDenied) {
        let runtime = runtime.display();
        return Some(format!(
            "no node of this user is running here. To reach the service in {runtime}, put `sudo` in front"
        ));
    }
    let text = "no node is running here, although the service is installed: see `systemctl status rs2p` and `journalctl -u rs2p`";
    Path::new("/etc/systemd/system/rs2p.service").exists().then(|| text.to_owned())
}

/// Connects to a node. One that runs without a socket is starting, or is about to open it again.
pub(crate) async fn connect(places: &Places, name: &str, limit: Duration) -> Result<Stream, Error> {
    let deadline = Instant::now() + limit;
    loop {
        let mut errors = Vec::new();
        for directory in places.socket_directories() {
            let path = socket_in(&directory, name);
            match timeout(limit, open(&path)).await.unwrap_or(Err(Cause::TimedOut.into())) {
                // Before the connection, the other user could still have taken the name.
                Ok(_) if is_foreign(&directory) => {
                    let text = format!("{}: another user has created it", directory.display());
                    errors.push((Cause::PermissionDenied, text));
                }
                Ok(stream) => return Ok(stream),
                Err(error) => errors.push((error.kind(), format!("{}: {error}", path.display()))),
            }
        }
        let is_running = places.is_running(name);
        if is_running && Instant::now() < deadline {
            sleep(POLL).await;
            continue;
        }
        let is_absent = |it| matches!(it, Cause::NotFound | Cause::ConnectionRefused);
        return Err(match errors.iter().find(|(cause, _)| !is_absent(*cause)) {
            _ if is_running => {
                let causes: Vec<_> = errors.into_iter().map(|(_, text)| text).collect();
                let text = format!(
                    "the node `{name}` runs, but has accepted no connection for {} ({}): it is still \
                     starting, is suspended, or logs why it has no socket. --timeout raises the limit",
                    humantime::format_duration(limit),
                    causes.join("; ")
                );
                Error::new(ErrorKind::Unresponsive, text)
            }
            Some((Cause::PermissionDenied, text)) => Error::unreachable(format!(
                "cannot reach the node `{name}`, which may belong to another user: {text}"
            )),
            Some((_, text)) => {
                Error::unreachable(format!("cannot reach the node `{name}`: {text}"))
            }
            None => not_running(name, &places.running()),
        });
    }
}

async fn open(path: &Path) -> io::Result<Stream> {
    let short = ShortPath::to(path)?;
    Stream::connect(short.as_path().to_fs_name::<GenericFilePath>()?).await
}

fn not_running(name: &str, running: &[String]) -> Error {
    let others = match running {
        [] => String::new(),
        names => format!(" (running: {})", names.join(", ")),
    };
    // An IPv4 address and a domain name are valid names of nodes, too.
    let remedy = if name.contains('.') {
        format!(
            "If that is a machine, give the URL of its node's --http, such as https://{name}:PORT. \
             Otherwise, start the node"
        )
    } else {
        format!(
            "Start it with its former command, or a new one with, for example: rs2p sync --name {name}"
        )
    };
    Error::unreachable(format!("no node named `{name}` is running here{others}. {remedy}"))
}

/// How often a client checks whether a node has opened its socket, or has ended.
pub(crate) const POLL: Duration = Duration::from_millis(20);
