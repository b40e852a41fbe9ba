//! `rs2p keep`: a key that exists as long as this process runs.

use std::time::Duration;

use rs2p_control::connection::{Connection, Protocol};
use rs2p_control::error::{Error, ErrorKind, Outcome};
use rs2p_control::key::{self, parse_key};
use rs2p_control::names::{END, KEEP, KEY_LOST, KEY_RENEWED};
use rs2p_control::stream::Keep;
use rs2p_control::values::expiry;
use rs2p_host::node::render::{on, remark};
use rs2p_host::streams::signals::Signals;
use tokio::time::{sleep, timeout};

use super::ask::finish;
use super::call;
use super::target::Target;
use super::value::value_word;
use crate::term::stdout::warn;

/// The arguments of `rs2p keep`.
#[derive(clap::Args, Debug)]
#[group(skip)]
pub(crate) struct Options {
    /// The key: text, or bytes as hex:00ff
    key: String,
    /// Text; json:VALUE; @FILE for the contents of a file; - for those of standard input
    #[arg(allow_hyphen_values = true)]
    value: String,
    /// How long the key stays after a crash
    #[arg(long, value_name = "DURATION", default_value = "30s", value_parser = expiry)]
    expire: Duration,
}

pub(super) async fn run(
    mut target: Target,
    Options { key, value, expire }: Options,
) -> Result<(), Error> {
    let mut keep =
        Keep { key: parse_key(&key)?, value: value_word(value)?, ttl: expire, resumes: false };
    // A member that hangs has to be replaced before the key expires.
    target.deadline.timeout = target.deadline.timeout.min((expire / 3).max(SHORTEST_SILENCE));
    let mut node = target.connect_to(&target.urls(), Protocol::Calls).await?;
    let mut signals = Signals::new()?;
    let signal = tokio::select! {
        signal = signals.next() => signal,
        Err(error) = follow(&target, &mut node, &mut keep) => return Err(error),
    };
    if timeout(DELETION, call::cancel(&mut node)).await != Ok(true) && !target.quiet {
        warn(&format!("`{key}` may stay until it expires"));
    }
    signal.into_result()
}

/// Sets the key, and again after each outage unless it has another value. It ends only with an error.
async fn follow(
    target: &Target,
    node: &mut Connection,
    keep: &mut Keep<String>,
) -> Result<(), Error> {
    call::start(target, node, || keep.to_words(), None).await?;
    finish(target, &on(KEEP, &keep.key).line([remark("set until this process ends".to_owned())]))?;
    loop {
        let mut is_connected = match target.next_or_move(node).await {
            Ok(Some(event)) if event.is(KEY_LOST) => {
                let text = format!("{} was replaced or deleted", key::to_word(&keep.key));
                return Err(Error::new(ErrorKind::Conflict, text));
            }
            Ok(Some(event)) if !event.is(END) => {
                if event.is(KEY_RENEWED) {
                    call::acknowledge(node).await;
                }
                continue;
            }
            Ok(None) => true,
            Ok(Some(_)) | Err(_) => false,
        };
        loop {
            let resumed = async {
                if !std::mem::take(&mut is_connected) {
                    sleep(call::PAUSE).await;
                    // Without a name, another node of this machine could be chosen.
                    let name = target.node.clone().unwrap_or_else(|| node.node.clone());
                    let same = Target { node: Some(name), ..target.clone() };
                    *node = same.connect_to(&same.urls_after(&node.node), Protocol::Calls).await?;
                }
                resume(target, node, keep).await
            };
            match resumed.await {
                Ok(()) => break,
                Err(error) if error.outcome == Outcome::Refused => return Err(error),
                Err(_) => {}
            }
        }
    }
}

async fn resume(
    target: &Target,
    node: &mut Connection,
    keep: &mut Keep<String>,
) -> Result<(), Error> {
    keep.resumes = true;
    match call::start(target, node, || keep.to_words(), None).await {
        // Nodes up to 0.1.2 can only set the key.
        Err(error) if error.kind == ErrorKind::Usage => keep.resumes = false,
        answer => return answer.map(drop),
    }
    call::start(target, node, || keep.to_words(), None).await.map(drop)
}

const SHORTEST_SILENCE: Duration = Duration::from_secs(2);

/// How long a node may take to confirm the deletion.
const DELETION: Duration = Duration::from_secs(5);
