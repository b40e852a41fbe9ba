//! Renders the events of a ring.

use rs2p_chord::ChordEvent;
use rs2p_control::key;
use rs2p_control::output::{Output, Style};
use rs2p_control::replies::data::OfKey;
use rs2p_control::replies::events::Reason;

/// The output for an event, if it has one.
pub(super) fn event(event: &ChordEvent) -> Option<Output> {
    let of_key = |name: &str, key: &[u8], text: &str| {
        Output::event(name)
            .with(OfKey(key))
            .line([(Style::Bold, key::to_word(key)), (Style::Faint, text.to_owned())])
    };
    match event {
        ChordEvent::Add { key } => Some(of_key("add", key, " is a new key")),
        ChordEvent::Delete { key } => Some(of_key("delete", key, " is gone")),
        ChordEvent::Unsubscribed { reason } => {
            let text = format!("new and deleted keys are not shown, because {reason}");
            Some(
                Output::event("unsubscribed")
                    .with(Reason { reason: reason.to_string() })
                    .line([(Style::Bad, text)]),
            )
        }
        ChordEvent::Joined => {
            let text = "this node stores for the network now".to_owned();
            Some(Output::event("joined").line([(Style::Good, text)]))
        }
        _ => None,
    }
}
