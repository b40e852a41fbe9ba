//! Transfers with croc. It only ever runs in a namespace, where it cannot reach its public relay.

use std::path::Path;
use std::process::{Command, Stdio};
use std::thread;
use std::time::Duration;

use super::namespace::Namespace;
use super::process::{Process, Usage, wait_until};
use super::{Result, Setup};

/// A sender, which is its own relay as in a local network, and a receiver.
pub(super) struct Transfer {
    sender: Process,
    receiver: Process,
}

pub(super) fn version(setup: &Setup) -> Result<String> {
    let (namespace, home) = (Namespace::new()?, setup.scratch.directory()?);
    let output =
        namespace.command(&setup.croc).arg("--version").env("HOME", home.path()).output()?;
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
    wait_until("croc ends", || transfer.usage().and_then(|_| transfer.has_ended()))?;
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
        let (mut send, home) = (command(setup, sending), setup.scratch.directory()?);
        // A folder costs croc much less as one archive.
        send.args(["--local", "send"]).args(source.is_dir().then_some("--zip")).arg(source);
        let sender = Process::spawn(send.current_dir(home.path()), home)?;
        wait_until("croc prints its code", || {
            if sender.has_ended()? {
                return Err(format!("croc cannot send: {}", sender.last_words()).into());
            }
            Ok(sender.log().contains("Code is"))
        })?;
        // It does not report when it has connected to its relay.
        thread::sleep(Duration::from_secs(1));
        let mut receive = command(setup, receiving);
        receive.args(["--ip", &format!("{host}:9009")]).current_dir(to);
        Ok(Self { sender, receiver: Process::spawn(&mut receive, setup.scratch.directory()?)? })
    }

    pub(super) fn has_ended(&self) -> Result<bool> {
        self.receiver.has_ended()
    }

    /// For a transfer that has ended.
    pub(super) fn finish(mut self) -> Result<[Usage; 2]> {
        let usage = self.usage()?;
        if !self.receiver.child.wait()?.success() {
            return Err(format!("croc cannot receive: {}", self.receiver.last_words()).into());
        }
        Ok(usage)
    }

    fn usage(&mut self) -> Result<[Usage; 2]> {
        Ok([self.sender.usage()?, self.receiver.usage()?])
    }
}

/// Without compression, which would only cost time for random bytes.
fn command(setup: &Setup, namespace: &Namespace) -> Command {
    let mut command = namespace.command(&setup.croc);
    command.args(["--yes", "--ignore-stdin", "--disable-clipboard", "--no-compress"]);
    command.env("CROC_SECRET", "beside-rs2p").stdin(Stdio::null()).stdout(Stdio::null());
    command
}
