//! `rs2p health`: asks a node whether it can serve, once or until it can.

use std::time::Duration;

use rs2p_control::error::Error;
use rs2p_control::output::Answer;
use rs2p_control::replies::Readiness;
use tokio::time::{Instant, sleep, timeout_at};

use super::ask;
use super::target::Target;

#[derive(clap::Args, Clone, Copy, Debug)]
pub(crate) struct Options {
    /// Wait until the node runs and is ready, at most for this long if a time is given
    #[arg(long, value_name = "DURATION", value_parser = humantime::parse_duration)]
    wait: Option<Option<Duration>>,
}

pub(super) async fn run(target: &Target, Options { wait }: Options) -> Result<(), Error> {
    let deadline = wait.flatten().and_then(|limit| Instant::now().checked_add(limit));
    // The first attempt ends by its own time limit, so that there is a result to report.
    let mut last = attempt(target).await;
    while wait.is_some() && may_improve(&last) {
        let again = async {
            sleep(RETRY_EVERY).await;
            attempt(target).await
        };
        last = match deadline {
            Some(deadline) => match timeout_at(deadline, again).await {
                Ok(result) => result,
                Err(_) => break,
            },
            None => again.await,
        };
    }
    ask::finish(target, &last?)
}

async fn attempt(target: &Target) -> Answer {
    target.connect().await?.ask(&["health"], |_| {}).await
}

/// Waiting does not help against a wrong option, or a node that lacks the command.
fn may_improve(result: &Answer) -> bool {
    match result {
        Ok(answer) => answer.read().is_ok_and(|health: Readiness| !health.ready),
        Err(failure) => failure.is_outage(),
    }
}

const RETRY_EVERY: Duration = Duration::from_millis(100);
