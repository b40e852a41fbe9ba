//! The command `watch` of another process: sends it the changes of some keys, or all events.

use std::future::ready;
use std::sync::Arc;

use futures_util::StreamExt as _;
use futures_util::stream::{self, BoxStream};
use rs2p_mesh::{Author, Change, WatchEvent};
use tokio::sync::broadcast::error::RecvError;

use super::host::Host;
use super::layer::{Changes, Interest};
use crate::model::error::Error;
use crate::model::json;
use crate::model::key::{self, parse_key};
use crate::model::names::CURRENT;
use crate::model::output::{Output, Style, name};
use crate::term::printer::Printer;

/// What a process has asked for.
pub(crate) enum Subscription {
    Events(tokio::sync::broadcast::Receiver<Arc<Output>>, Interest),
    Keys { prefix: Vec<u8>, changes: Changes, lists: bool },
}

impl Subscription {
    /// Begins to collect what the arguments of `watch` ask for.
    pub(crate) async fn open(host: &Host, words: &[String]) -> Result<Self, Error> {
        let (prefix, lists) = match words {
            [] => return Ok(Self::Events(host.events(), host.layer.subscribe())),
            [prefix] => (prefix, false),
            [prefix, option] if option == CURRENT => (prefix, true),
            _ => {
                let usage = format!("usage: watch [PREFIX [{CURRENT}]]");
                return Err(Error::usage(usage));
            }
        };
        let prefix = parse_key(prefix)?;
        let changes = host.layer.watch(&prefix, lists).await?;
        Ok(Self::Keys { prefix, changes, lists })
    }

    /// Prints it, at the pace of the reader, until the reader or the node ends.
    pub(crate) async fn forward(self, host: Arc<Host>, printer: Printer) {
        let mut outputs = self.into_stream(host);
        while let Some(output) = outputs.next().await
            && printer.print_paced(&output).await
        {}
    }

    /// Its events, until the node ends. Each gap is an event `missed`.
    pub(crate) fn into_stream(self, host: Arc<Host>) -> BoxStream<'static, Output> {
        match self {
            Self::Events(events, interest) => {
                Box::pin(stream::unfold((events, interest), |(mut events, interest)| async move {
                    let output = match events.recv().await {
                        Ok(output) => (*output).clone(),
                        Err(RecvError::Lagged(count)) => Output::missed(count),
                        Err(RecvError::Closed) => return None,
                    };
                    Some((output, (events, interest)))
                }))
            }
            Self::Keys { prefix, changes, mut lists } => {
                Box::pin(changes.filter_map(move |event| {
                    // A node that has not reached its network yet is only caught up with itself.
                    let is_caught_up = matches!(event, WatchEvent::CaughtUp { .. });
                    if is_caught_up && host.is_cut_off() {
                        return ready(None);
                    }
                    let output = render(event, &prefix, lists);
                    lists &= !is_caught_up;
                    ready(output)
                }))
            }
        }
    }
}

/// `lists`: whether the reader waits for the current values.
fn render(event: WatchEvent, prefix: &[u8], lists: bool) -> Option<Output> {
    Some(match event {
        WatchEvent::Changed(change, author) => changed(&change, author),
        WatchEvent::Current(change, author) if lists => {
            changed(&change, author).field("current", true)
        }
        WatchEvent::CaughtUp { gap } if lists => {
            let output = Output::event("caught_up").field("prefix", key::to_json(prefix));
            match gap {
                Some(gap) => output.field("incomplete", format!("keys may be missing: {gap}")),
                None => output,
            }
        }
        WatchEvent::Missed { reason } => Output::event("missed")
            .field("count", 0)
            .field("reason", &*reason)
            .line([(Style::Bad, reason)]),
        _ => return None,
    })
}

fn changed(change: &Change, author: Option<Author>) -> Output {
    let Some(value) = &change.value else { return deleted(&change.key) };
    let output = Output::event("update")
        .field("key", key::to_json(&change.key))
        .field("value", json::from_value(value));
    let mut line = vec![
        (Style::Bold, key::to_word(&change.key)),
        (Style::Plain, format!(" = {}", json::to_short_text(value))),
    ];
    let Some(Author { id, timestamp, .. }) = author else { return output.line(line) };
    line.extend([(Style::Faint, "  by ".to_owned()), name(&id)]);
    output.field("owner", id).field("timestamp", timestamp).line(line)
}

/// The event of a key that is gone.
pub(crate) fn deleted(key: &[u8]) -> Output {
    Output::event("delete")
        .field("key", key::to_json(key))
        .line([(Style::Bold, key::to_word(key)), (Style::Plain, " deleted".to_owned())])
}
