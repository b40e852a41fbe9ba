//! A lock of a node on this machine. It uses the command `hold`, which nodes without calls have too.

use std::time::Duration;

use rs2p_control::connection::Connection;
use rs2p_control::error::{Error, ErrorKind};
use rs2p_control::names::{LOCK_LOST, LOCK_RENEWED, UNLOCK};
use rs2p_control::output::Output;
use rs2p_control::replies::Grant;
use rs2p_control::stream::{Claim, Hold};
use tokio::time::timeout;

use super::term::{Deadline, Loss, Term};
use super::{Granted, RELEASE};

pub(super) struct Local {
    node: Connection,
    is_connected: bool,
}

impl Local {
    pub(super) fn new(node: Connection) -> Self {
        Self { node, is_connected: true }
    }

    pub(super) async fn take(
        &mut self,
        key: Vec<u8>,
        wait: Option<Duration>,
        term: &mut Term,
    ) -> Result<Granted, Error> {
        let hold = Hold { key, lease: term.length(), claim: Claim::Wait(wait) };
        self.node.send(&hold.to_words()).await?;
        let answer = self.node.next().await?.ok_or_else(|| self.node.ended())?;
        // The arguments are valid, so the node does not know the command.
        if answer.kind() == Some(ErrorKind::Usage) {
            return Err(self.node.outdated());
        }
        let Grant { token, warning } = answer.check()?.read()?;
        let (token, end) = token.parse().ok().zip(Deadline::of(&answer)).ok_or_else(|| {
            Error::failed(format!("the node `{}` has sent no token or deadline", self.node.node))
        })?;
        term.on_renewed(end);
        Ok(Granted { token, warning })
    }

    /// Cancel safe.
    pub(super) async fn changed(&mut self, term: &mut Term) {
        if !self.is_connected {
            return std::future::pending().await;
        }
        self.receive(term).await;
    }

    pub(super) async fn release(&mut self, term: &mut Term) -> bool {
        // A node that hangs finds the command when it continues.
        let is_alive = matches!(term.known_loss(), None | Some(Loss::Reported));
        let limit = if is_alive { RELEASE } else { Duration::ZERO };
        if !matches!(timeout(RELEASE, self.node.send(&[UNLOCK])).await, Ok(Ok(()))) {
            return false;
        }
        let confirmed = async {
            while let Some(output) = self.receive(term).await {
                if !output.is_event() {
                    return output.kind().is_none();
                }
            }
            false
        };
        timeout(limit, confirmed).await.unwrap_or(false)
    }

    /// Applies the next output of the node, or its end. Cancel safe.
    async fn receive(&mut self, term: &mut Term) -> Option<Output> {
        let output = loop {
            match self.node.next().await {
                Ok(Some(output)) => break output,
                // The deadline decides how long the node may be silent.
                Err(failure) if failure.kind == ErrorKind::Unresponsive => {}
                Ok(None) | Err(_) => {
                    self.is_connected = false;
                    term.on_disconnected();
                    return None;
                }
            }
        };
        if output.is(LOCK_LOST) {
            term.on_lost();
        } else if output.is(LOCK_RENEWED)
            && let Some(end) = Deadline::of(&output)
        {
            term.on_renewed(end);
        }
        Some(output)
    }
}
