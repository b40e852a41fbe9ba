//! Nodes with a key and default options, driven through their pipes.

use std::io::{BufRead as _, BufReader, Write as _};
use std::path::Path;
use std::process::Stdio;
use std::rc::Rc;
use std::sync::mpsc::{self, Receiver, RecvTimeoutError};
use std::thread;
use std::time::{Duration, Instant};

use serde_json::Value;

use super::namespace::Namespace;
use super::process::{Process, Usage};
use super::scratch::Directory;
use super::{Result, Setup, TIMEOUT};
use crate::step::now;

pub(super) struct Node {
    process: Process,
    /// Each with the time at which it was read.
    lines: Receiver<(Instant, Value)>,
    /// The key file stays for as long as a node uses it.
    _keys: Rc<Directory>,
}

pub(super) fn transfer(
    setup: &Setup,
    namespace: &Namespace,
    source: &Path,
    to: &Path,
) -> Result<([Usage; 2], u64)> {
    let [mut sender, mut receiver] = Node::pair(setup, "mesh", [namespace; 2], "127.0.0.1")?;
    let link = sender.share(source)?;
    receiver.fetch(&link, to)?;
    let reply = receiver.wait("reply", "fetch")?;
    let payload = reply["received"].as_u64().ok_or("the reply to `fetch` has no `received`")?;
    Ok(([sender.process.usage()?, receiver.process.usage()?], payload))
}

impl Node {
    /// Two connected nodes of a new network. The first one listens on `host`.
    pub(super) fn pair(
        setup: &Setup,
        layer: &str,
        [near, far]: [&Namespace; 2],
        host: &str,
    ) -> Result<[Self; 2]> {
        let keys = Rc::new(setup.scratch.directory()?);
        let key = keys.path().join("key").to_string_lossy().into_owned();
        let mut create = near.command(&setup.rs2p);
        let created = create.args(["network", "new", &key]).env("HOME", keys.path()).output()?;
        if !created.status.success() {
            return Err(String::from_utf8_lossy(&created.stderr).trim().into());
        }
        let listen = format!("{host}:0");
        let first = Self::start(setup, near, &keys, &[layer, "--key", &key, "--listen", &listen])?;
        let ready = first.wait("event", "ready")?;
        let address = ready["listen"].as_str().ok_or("`ready` has no address")?;
        let second = Self::start(setup, far, &keys, &[layer, "--key", &key, "--connect", address])?;
        first.wait("event", "connect")?;
        second.wait("event", "connect")?;
        Ok([first, second])
    }

    fn start(
        setup: &Setup,
        namespace: &Namespace,
        keys: &Rc<Directory>,
        args: &[&str],
    ) -> Result<Self> {
        let mut command = namespace.command(&setup.rs2p);
        command.args(args).arg("--json").stdin(Stdio::piped()).stdout(Stdio::piped());
        let mut process = Process::spawn(&mut command, setup.scratch.directory()?)?;
        let output = BufReader::new(process.child.stdout.take().ok_or("no output")?);
        let (sender, lines) = mpsc::channel();
        thread::spawn(move || {
            let objects = output.lines().map_while(|line| serde_json::from_str(&line.ok()?).ok());
            objects.map(|object| (now(), object)).try_for_each(|line| sender.send(line))
        });
        Ok(Self { process, lines, _keys: keys.clone() })
    }

    /// Returns the link.
    pub(super) fn share(&mut self, path: &Path) -> Result<String> {
        self.send(&format!("share {}", quoted(path)))?;
        let reply = self.wait("reply", "share")?;
        Ok(reply["link"].as_str().ok_or("the reply to `share` has no link")?.into())
    }

    /// Does not wait for the reply.
    pub(super) fn fetch(&mut self, link: &str, directory: &Path) -> Result<()> {
        self.send(&format!("fetch {link} {}", quoted(&directory.join(""))))
    }

    pub(super) fn send(&mut self, line: &str) -> Result<()> {
        let input = self.process.child.stdin.as_mut().ok_or("no input")?;
        Ok(input.write_all(format!("{line}\n").as_bytes())?)
    }

    /// The next line of output and its time, unless it takes longer than this.
    pub(super) fn next(&self, within: Duration) -> Result<Option<(Instant, Value)>> {
        match self.lines.recv_timeout(within) {
            Ok((_, line)) if !line["error"].is_null() => Err(format!("rs2p: {line}").into()),
            Ok(line) => Ok(Some(line)),
            Err(RecvTimeoutError::Timeout) => Ok(None),
            Err(RecvTimeoutError::Disconnected) => {
                Err(format!("rs2p has ended: {}", self.process.last_words()).into())
            }
        }
    }

    /// Skips lines until one has this value in this field.
    fn wait(&self, field: &str, value: &str) -> Result<Value> {
        let start = now();
        while let Some((_, line)) = self.next(TIMEOUT.saturating_sub(start.elapsed()))? {
            if line[field] == value {
                return Ok(line);
            }
        }
        Err(format!("waited {TIMEOUT:?} for the {field} `{value}`").into())
    }
}

fn quoted(path: &Path) -> Value {
    path.to_string_lossy().into()
}
