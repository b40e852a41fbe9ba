//! Formats the events and times of a dictionary.

use std::time::{Duration, SystemTime};

use rs2p_base::{NodeId, Time};
use rs2p_control::export::with_exact;
use rs2p_control::key;
use rs2p_control::output::{Output, Style, name};
use rs2p_control::replies::data::{OfKey, WithValue};
use rs2p_control::replies::events::{Winner, WithheldCount, Writer};
use rs2p_sync::SyncEvent;
use rs2p_wire::{RawValue, Value};

use crate::node::render::{conflict_line, deleted, short_text};

/// The output for an event of the dictionary, if it has one. A terminal omits this node's writes, which have a reply.
pub(super) fn event(event: &SyncEvent, me: NodeId, has_value: bool) -> Option<Output> {
    match event {
        SyncEvent::Update { key, value, meta } => {
            let owner = meta.owner.to_string();
            let mut output = Output::event("update");
            if has_value {
                let decoded = value.to_value();
                output = with_exact(output, [&decoded])
                    .with(OfKey(key))
                    .with(WithValue(&decoded))
                    .with(Writer { owner: owner.clone(), timestamp: meta.timestamp });
            }
            if meta.owner.node_id() == Some(me) {
                return Some(output);
            }
            let text = short_text(value);
            Some(output.line([
                (Style::Bold, key::to_word(key)),
                (Style::Plain, format!(" = {text}")),
                (Style::Faint, "  by ".to_owned()),
                name(&owner),
            ]))
        }
        SyncEvent::Delete { key, .. } => Some(deleted(key)),
        SyncEvent::Conflict { key, lost, winner, is_certain, .. } => {
            let winner = winner.to_string();
            let line = conflict_line(key, lost.as_ref(), &winner, *is_certain);
            let lost = lost.as_ref().map_or(Value::Nil, RawValue::to_value);
            let output = Output::event("conflict").with(OfKey(key)).with(WithValue(&lost));
            Some(output.with(Winner { winner, certain: *is_certain }).line(line))
        }
        // People read it in the log.
        SyncEvent::Withheld { keys } => {
            Some(Output::event("withheld").with(WithheldCount { keys: *keys }))
        }
        _ => None,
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
