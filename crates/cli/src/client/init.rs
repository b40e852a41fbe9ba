//! `rs2p init`: asks a member to create its ring, once or until all members run.

use std::time::Duration;

use rs2p_control::error::{Error, ErrorKind};
use rs2p_control::output::Answer;
use tokio::time::{Instant, sleep};

use super::ask;
use super::target::Target;

#[derive(clap::Args, Clone, Copy, Debug)]
pub(crate) struct Options {
    /// Try again until all members answer, at most for this long if a time is given
    #[arg(long, value_name = "DURATION", value_parser = humantime::parse_duration)]
    wait: Option<Option<Duration>>,
}

pub(super) async fn run(target: &Target, Options { wait }: Options) -> Result<(), Error> {
    let deadline = wait.flatten().and_then(|limit| Instant::now().checked_add(limit));
    loop {
        // An attempt is never cut short: it could create the ring after this command has failed.
        let result = attempt(target).await;
        let has_time = wait.is_some() && deadline.is_none_or(|deadline| Instant::now() < deadline);
        if !has_time || !may_improve(&result) {
            return ask::finish(target, &result?);
        }
        sleep(RETRY_EVERY).await;
    }
}

async fn attempt(target: &Target) -> Answer {
    target.connect().await?.ask(&["init"], |_| {}).await
}

fn may_improve(result: &Answer) -> bool {
    match result {
        Ok(answer) => answer.kind() == Some(ErrorKind::Timeout),
        Err(failure) => failure.is_outage(),
    }
}

const RETRY_EVERY: Duration = Duration::from_millis(250);
