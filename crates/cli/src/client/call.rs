//! The one call of a connection that holds a lock or a key, and its way to another member.

use std::time::Duration;

use rs2p_control::calls::{End, Failure, Request};
use rs2p_control::connection::{Connection, Protocol};
use rs2p_control::error::Error;
use rs2p_control::names::END;
use rs2p_control::output::Answer;
use rs2p_control::words::Words;
use tokio::time::{Instant, sleep};

use super::target::Target;

/// Makes a call that is safe to repeat, and returns its reply. By URL, `node` is replaced
/// if it fails or is not ready. A refusal after `until` is final.
pub(super) async fn start(
    target: &Target,
    node: &mut Connection,
    words: impl Fn() -> Vec<String>,
    until: Option<Instant>,
) -> Answer {
    let (count, mut refusals) = (target.urls().len(), 0);
    loop {
        let answer = async {
            send(node, words()).await?;
            loop {
                match target.next_or_move(node).await? {
                    Some(output) if output.is_event() => {}
                    answer => return Ok::<_, Error>(answer),
                }
            }
        };
        match answer.await {
            Ok(None) => continue,
            Ok(Some(answer)) => {
                refusals += 1;
                let is_late = until.is_some_and(|until| Instant::now() > until);
                if refusals >= count || is_late || !answer.read().is_ok_and(|it: Failure| it.retry)
                {
                    return answer.check().cloned();
                }
            }
            Err(error) if count > 0 && error.is_outage() => sleep(PAUSE).await,
            Err(error) => return Err(error),
        }
        *node = target.connect_to(&target.urls_after(&node.node), Protocol::Calls).await?;
    }
}

/// Makes a call on one member, and returns its reply.
pub(super) async fn ask(node: &mut Connection, words: Vec<String>) -> Answer {
    send(node, words).await?;
    loop {
        let output = node.next().await?.ok_or_else(|| node.ended())?;
        if !output.is_event() {
            return output.check().cloned();
        }
    }
}

/// Shows the node that this process still runs.
pub(super) async fn acknowledge(node: &mut Connection) {
    // The next read reports a failure.
    let _ = node.write("\n").await;
}

/// Cancels the call. Returns whether the node has confirmed that nothing is left of it.
pub(super) async fn cancel(node: &mut Connection) -> bool {
    let request = Request { cancel: Some(CALL), ..Request::default() };
    if node.write(&format!("{}\n", serde_json::json!(request))).await.is_err() {
        return false;
    }
    while let Ok(Some(output)) = node.next().await {
        if output.is(END) {
            return output.read().is_ok_and(|end: End| end.reason.or(end.warning).is_none());
        }
        if output.kind().is_some() {
            return true;
        }
    }
    false
}

async fn send(node: &mut Connection, words: Vec<String>) -> Result<(), Error> {
    let request = Request { call: Some(CALL), words: Some(Words(words)), ..Request::default() };
    node.request(serde_json::to_string(&request).map_err(Error::failed)?).await
}

/// Before a client connects again.
pub(super) const PAUSE: Duration = Duration::from_millis(100);

const CALL: u64 = 1;
