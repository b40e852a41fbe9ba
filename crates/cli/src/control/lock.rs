//! Holds the lease of a key while a command runs.

use std::ffi::OsString;
use std::process::ExitStatus;
use std::time::Duration;

use serde_json::{Value as Json, json};
use tokio::process::Command;
use tokio::time::{Instant, interval_at, sleep};

use super::connection::Connection;
use super::verbs::Target;
use crate::failure::Failure;
use crate::session::{ErrorKind, LOCK, Output};

pub(super) async fn run(
    target: &Target,
    key: &str,
    wait: Option<Duration>,
    command: &[OsString],
) -> Result<(), Failure> {
    let mut lease = Lease::new(target, key).await?;
    let taken = lease.take();
    let taken = match wait {
        Some(wait) => tokio::time::timeout(wait, taken).await.unwrap_or_else(|_| {
            let text = format!("the lease of `{key}` was not free within {wait:?}");
            Err(Failure::command(ErrorKind::Conflict, Some(&text)))
        }),
        None => taken.await,
    };
    let result = match taken {
        Ok(()) => lease.hold(command).await,
        Err(failure) => Err(failure),
    };
    lease.release().await;
    let status = result?;
    match status.code() {
        Some(0) => Ok(()),
        code => Err(Failure::Child(code.and_then(|code| u8::try_from(code).ok()).unwrap_or(1))),
    }
}

struct Lease {
    node: Connection,
    key: String,
    /// Whether the key exists for the lease alone.
    created: bool,
    is_held: bool,
}

impl Lease {
    async fn new(target: &Target, key: &str) -> Result<Self, Failure> {
        let node = target.connect().await?;
        if node.layer != "sync" {
            let text = format!(
                "the node `{}` is one of `rs2p {}`, which has no leases: locks need `rs2p sync`",
                node.node, node.layer
            );
            return Err(Failure::Usage(text));
        }
        Ok(Self { node, key: key.to_owned(), created: false, is_held: false })
    }

    /// Waits until this node has the lease, and other nodes have heard of it.
    async fn take(&mut self) -> Result<(), Failure> {
        let key = self.key.clone();
        // Of several processes with the same node, one at a time.
        self.ask(&[LOCK, &key]).await?;
        loop {
            if self.try_take().await? {
                self.is_held = true;
                // Of two nodes that take it in the same moment, one keeps it.
                sleep(SETTLING).await;
                if self.is_ours().await? {
                    return Ok(());
                }
                self.is_held = false;
            }
            sleep(AGAIN).await;
        }
    }

    async fn try_take(&mut self) -> Result<bool, Failure> {
        let (key, lease) = (self.key.clone(), format!("{}s", LEASE.as_secs()));
        let entry = self.ask(&["entry", &key]).await?;
        let (value, marker) = (entry.get("value"), json!({ "locked": true }));
        // A lock of before may not have been released yet.
        self.created = value.is_none_or(|value| value.is_null() || *value == marker);
        let answer = if self.created {
            self.node.ask(&["set", &key, &format!("json:{marker}"), &lease], |_| {}).await?
        } else {
            self.node.ask(&["renew", &key, &lease], |_| {}).await?
        };
        match answer.kind() {
            None => Ok(true),
            Some(ErrorKind::Conflict | ErrorKind::NotFound) => Ok(false),
            Some(_) => Err(failure(&answer)),
        }
    }

    async fn is_ours(&mut self) -> Result<bool, Failure> {
        let key = self.key.clone();
        let (entry, id) = (self.ask(&["entry", &key]).await?, self.ask(&["id"]).await?);
        Ok(entry.get("owner") == id.get("id"))
    }

    /// Runs the command, and renews the lease meanwhile.
    async fn hold(&mut self, command: &[OsString]) -> Result<ExitStatus, Failure> {
        let [program, arguments @ ..] = command else {
            return Err(Failure::Usage("no command is given".to_owned()));
        };
        let child = Command::new(program).args(arguments).kill_on_drop(true).spawn();
        let mut child = child.map_err(|error| {
            Failure::Failed(format!("cannot run {}: {error}", program.display()))
        })?;
        let mut renewals = interval_at(Instant::now() + LEASE / 3, LEASE / 3);
        let (key, lease) = (self.key.clone(), format!("{}s", LEASE.as_secs()));
        loop {
            tokio::select! {
                status = child.wait() => return status.map_err(Failure::failed),
                _ = renewals.tick() => {}
            }
            let renewed = self.node.ask(&["renew", &key, &lease], |_| {}).await;
            let lost = match &renewed {
                Ok(answer) => answer.kind().is_some(),
                Err(_) => true,
            };
            if lost {
                self.is_held = false;
                // Dropping it would end it as well, but not wait for its end.
                let _ = child.kill().await;
                let text = format!("the lease of `{key}` was lost, so the command was ended");
                return Err(Failure::command(ErrorKind::Conflict, Some(&text)));
            }
        }
    }

    async fn release(mut self) {
        if !self.is_held {
            return;
        }
        let key = self.key.clone();
        let command = if self.created { "del" } else { "release" };
        // The lease ends by itself if the node has gone.
        let _ = self.node.ask(&[command, &key], |_| {}).await;
    }

    /// Runs a command that has to succeed.
    async fn ask(&mut self, words: &[&str]) -> Result<Output, Failure> {
        let answer = self.node.ask(words, |_| {}).await?;
        if answer.kind().is_some_and(|kind| kind != ErrorKind::NotFound) {
            return Err(failure(&answer));
        }
        Ok(answer)
    }
}

fn failure(answer: &Output) -> Failure {
    let text = answer.get("error").and_then(Json::as_str);
    Failure::command(answer.kind().unwrap_or(ErrorKind::Failed), text)
}

/// The lease's length: so long a key stays locked after a crash.
const LEASE: Duration = Duration::from_secs(30);

/// How long two nodes may take to hear of each other's write.
const SETTLING: Duration = Duration::from_millis(500);

/// How often to look whether the lease is free.
const AGAIN: Duration = Duration::from_millis(500);
