//! Nodes with a key and default options, driven through their pipes.

use std::path::Path;
use std::rc::Rc;
use std::sync::mpsc::RecvTimeoutError;
use std::time::Duration;

use rs2p_harness::{Namespace, Process, now, rs2p, try_run};
use serde_json::Value;

use super::scratch::Directory;
use super::{Result, Setup, TIMEOUT, Usage};

pub(super) struct Node {
    process: Process,
    _home: Directory,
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
    receiver.fetch(&link, to);
    let reply = receiver.wait("reply", "fetch")?;
    let payload = reply["received"].as_u64().ok_or("the reply to `fetch` has no `received`")?;
    Ok(([sender, receiver].map(|node| Usage::default().updated(&node.process)), payload))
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
        try_run(&mut near.enter(&rs2p(&setup.rs2p, keys.path(), &["network", "new", &key])))?;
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
        let home = setup.scratch.directory()?;
        let mut command = namespace.enter(&rs2p(&setup.rs2p, home.path(), args));
        let process = Process::with_input(command.arg("--json").env("HOME", home.path()));
        Ok(Self { process, _home: home, _keys: keys.clone() })
    }

    /// Returns the link.
    pub(super) fn share(&mut self, path: &Path) -> Result<String> {
        self.send(&format!("share {}", quoted(path)));
        let reply = self.wait("reply", "share")?;
        Ok(reply["link"].as_str().ok_or("the reply to `share` has no link")?.into())
    }

    /// Does not wait for the reply.
    pub(super) fn fetch(&mut self, link: &str, directory: &Path) {
        self.send(&format!("fetch {link} {}", quoted(&directory.join(""))));
    }

    pub(super) fn send(&mut self, line: &str) {
        self.process.say(line);
    }

    /// The next line of output, unless it takes longer than this.
    pub(super) fn next(&self, within: Duration) -> Result<Option<Value>> {
        match self.process.line_within(within).map(|line| serde_json::from_str::<Value>(&line)) {
            Ok(Ok(line)) if !line["error"].is_null() => Err(format!("rs2p: {line}").into()),
            Ok(line) => Ok(Some(line?)),
            Err(RecvTimeoutError::Timeout) => Ok(None),
            Err(RecvTimeoutError::Disconnected) => {
                Err(format!("rs2p has ended: {}", self.process.errors()).into())
            }
        }
    }

    /// Skips lines until one has this value in this field.
    fn wait(&self, field: &str, value: &str) -> Result<Value> {
        let start = now();
        while let Some(line) = self.next(TIMEOUT.saturating_sub(start.elapsed()))? {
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
