//! Transfers with croc. It only ever runs in a namespace, where it cannot reach its public relay.

use std::path::Path;
use std::process::Command;
use std::thread;
use std::time::Duration;

use rs2p_harness::{Namespace, Process, try_until};

use super::scratch::Directory;
use super::{Result, Setup, TIMEOUT, Usage};

/// A sender, which is its own relay as in a local network, and a receiver.
pub(super) struct Transfer {
    sender: Process,
    receiver: Process,
    usage: [Usage; 2],
    _homes: [Directory; 2],
}

pub(super) fn version(setup: &Setup) -> Result<String> {
    let (namespace, home) = (Namespace::new()?, setup.scratch.directory()?);
    let output = namespace
        .enter(&Command::new(&setup.croc))
        .arg("--version")
        .env("HOME", home.path())
        .output()?;
    if !output.status.success() {
        let cause = String::from_utf8_lossy(&output.stderr);
        return Err(format!("croc must be in PATH, or CROC_BIN name it: {}", cause.trim()).into());
    }
    Ok(String::from_utf8_lossy(&output.stdout).trim().replace("version v", ""))
}

pub(super) fn transfer(
    setup: &Setup,
    namespace: &Namespace,
    source: &Path,
    to: &Path,
) -> Result<([Usage; 2], u64)> {
    let mut transfer = Transfer::start(setup, [namespace; 2], "127.0.0.1", source, to)?;
    try_until(TIMEOUT, "the end of croc", || {
        transfer.measure();
        transfer.has_ended()
    })?;
    Ok((transfer.finish()?, 0))
}

impl Transfer {
    /// `host` is the address of the sender.
    pub(super) fn start(
        setup: &Setup,
        [sending, receiving]: [&Namespace; 2],
        host: &str,
        source: &Path,
        to: &Path,
    ) -> Result<Self> {
        let homes = [setup.scratch.directory()?, setup.scratch.directory()?];
        let mut send = command(setup, sending, &homes[0]);
        // A folder costs croc much less as one archive.
        send.args(["--local", "send"]).args(source.is_dir().then_some("--zip")).arg(source);
        let mut sender = Process::start(send.current_dir(homes[0].path()));
        let has_code = || sender.errors().contains("Code is");
        try_until(TIMEOUT, "the code of croc", || has_code() || sender.is_zombie())?;
        if sender.is_zombie() {
            return Err(format!("croc cannot send: {}", last_words(&sender.finish().1)).into());
        }
        // It does not report when it has connected to its relay.
        thread::sleep(Duration::from_secs(1));
        let mut receive = command(setup, receiving, &homes[1]);
        receive.args(["--ip", &format!("{host}:9009")]).current_dir(to);
        let receiver = Process::start(&mut receive);
        Ok(Self { sender, receiver, usage: Default::default(), _homes: homes })
    }

    pub(super) fn has_ended(&self) -> bool {
        self.receiver.is_zombie()
    }

    /// For a transfer that has ended.
    pub(super) fn finish(mut self) -> Result<[Usage; 2]> {
        self.measure();
        let (status, log) = self.receiver.finish();
        if !status.success() {
            return Err(format!("croc cannot receive: {}", last_words(&log)).into());
        }
        Ok(self.usage)
    }

    fn measure(&mut self) {
        self.usage = [self.usage[0].updated(&self.sender), self.usage[1].updated(&self.receiver)];
    }
}

fn last_words(log: &str) -> &str {
    log.trim_end().rsplit(['\n', '\r']).next().unwrap_or_default()
}

/// Without compression, which would only cost time for random bytes.
fn command(setup: &Setup, namespace: &Namespace, home: &Directory) -> Command {
    let mut command = namespace.enter(&Command::new(&setup.croc));
    command.args(["--yes", "--ignore-stdin", "--disable-clipboard", "--no-compress"]);
    command.env("CROC_SECRET", "beside-rs2p").env("HOME", home.path());
    command
}
