//! Formats the events and times of a dictionary.

use std::time::{Duration, SystemTime};

use rs2p_base::{NodeId, Time};
use rs2p_control::export::with_exact;
use rs2p_control::key;
use rs2p_control::output::{Deferred, Output, Style, name};
use rs2p_control::replies::data::{OfKey, WithValue};
use rs2p_control::replies::events::{Winner, WithheldCount, Writer};
use rs2p_sync::SyncEvent;
use rs2p_wire::{RawValue, Value};

use crate::node::render::{conflict_line, deleted, short_text};

/// The output for an event of the dictionary, if it has one.
pub(super) fn event(event: &SyncEvent, me: NodeId) -> Option<Output> {
    match event {
        SyncEvent::Update { key, value, meta } => {
            let (key, value, owner) = (key.to_vec(), value.clone(), meta.owner.to_string());
            let is_own = meta.owner.node_id() == Some(me);
            let update = Update { key, value, owner, timestamp: meta.timestamp, is_own };
            Some(Output::event("update").deferring(update))
        }
        SyncEvent::Delete { key, .. } => Some(deleted(key)),
        SyncEvent::Conflict { key, lost, winner, is_certain, .. } => {
            let (key, lost, winner) = (key.to_vec(), lost.clone(), winner.to_string());
            let conflict = Conflict { key, lost, winner, is_certain: *is_certain };
            Some(Output::event("conflict").deferring(conflict))
        }
        // People read it in the log.
        SyncEvent::Withheld { keys } => {
            Some(Output::event("withheld").with(WithheldCount { keys: *keys }))
        }
        _ => None,
    }
}

/// Each delta has an event with the whole map. Until they are decoded, its versions share their memory.
#[derive(Debug)]
struct Update {
    key: Vec<u8>,
    value: RawValue,
    owner: String,
    timestamp: u64,
    is_own: bool,
}

impl Deferred for Update {
    fn size(&self) -> usize {
        self.key.len() + self.value.len()
    }

    /// A terminal omits this node's writes, which have a reply.
    fn add_lines(&self, output: Output) -> Output {
        if self.is_own {
            return output;
        }
        output.line([
            (Style::Bold, key::to_word(&self.key)),
            (Style::Plain, format!(" = {}", short_text(&self.value))),
            (Style::Faint, "  by ".to_owned()),
            name(&self.owner),
        ])
    }

    fn add_fields(&self, output: Output) -> Output {
        let value = self.value.to_value();
        with_exact(output, [&value])
            .with(OfKey(&self.key))
            .with(WithValue(&value))
            .with(Writer { owner: self.owner.clone(), timestamp: self.timestamp })
    }
}

#[derive(Debug)]
struct Conflict {
    key: Vec<u8>,
    lost: Option<RawValue>,
    winner: String,
    is_certain: bool,
}

impl Deferred for Conflict {
    fn size(&self) -> usize {
        self.key.len() + self.lost.as_ref().map_or(0, RawValue::len)
    }

    fn add_lines(&self, output: Output) -> Output {
        output.line(conflict_line(&self.key, self.lost.as_ref(), &self.winner, self.is_certain))
    }

    fn add_fields(&self, output: Output) -> Output {
        let lost = self.lost.as_ref().map_or(Value::Nil, RawValue::to_value);
        let winner = Winner { winner: self.winner.clone(), certain: self.is_certain };
        output.with(OfKey(&self.key)).with(WithValue(&lost)).with(winner)
    }
}

/// From `now` to `end`, in seconds begun.
pub(super) fn seconds(end: Time, now: Time) -> Duration {
    Duration::from_secs(end.since(now).as_millis().div_ceil(1_000) as u64)
}

/// A point in time for people. What others claim may lie beyond any calendar.
pub(super) fn time(time: Time) -> String {
    let seconds = time.as_secs();
    if seconds > LAST_SECOND {
        return format!("second {seconds} since 1970");
    }
    let time = SystemTime::UNIX_EPOCH + Duration::from_secs(seconds);
    humantime::format_rfc3339_seconds(time).to_string()
}

/// The end of the year 9999, in seconds since 1970.
const LAST_SECOND: u64 = 253_402_300_799;

#[cfg(test)]
mod tests {
    use rs2p_control::json;

    use super::*;
    use crate::node::render::duration;

    #[test]
    fn a_time_that_no_calendar_has_is_told_all_the_same() {
        assert_eq!(time(Time::from_secs(1_500_000_000)), "2017-07-14T02:40:00Z");
        assert_eq!(time(Time::from_secs(LAST_SECOND)), "9999-12-31T23:59:59Z");
        assert!(time(Time::from_millis(u64::MAX)).starts_with("second 18446744073709551 "));
        let long = seconds(Time::from_millis(u64::MAX), Time::from_secs(1));
        assert!(!duration(long).is_empty());
    }

    #[test]
    fn a_long_value_is_cut_between_characters() {
        let cut = json::to_short_text(&"ä".repeat(300).into());
        assert_eq!(cut, format!("\"{}… (602 B)", "ä".repeat(299)));
    }
}
