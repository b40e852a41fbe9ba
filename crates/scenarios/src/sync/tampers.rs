//! Bugs to plant into nodes of the dictionary. But for an option that is set wrong, they stand
//! between a node and the world, and change what it says or hears.

use rs2p_base::{Input, Output, Time};
use rs2p_mesh::NodeEvent;
use rs2p_simnet::{Fate, NodeIndex, Tamper};
use rs2p_sync::{Replica, SyncConfig, SyncEvent, SyncNode};
use rs2p_wire::{Limits, MainFlag, Message, MessageWriter, SubFlag, Value, text_bytes};

use super::Boxed;
use super::truth::Record;
use crate::byzantine::Parts;

/// The bugs, each with what is wrong.
pub(super) const BUGS: &[(&str, &str)] = &[
    ("future-lease", "a node dates its writes half a minute ahead"),
    ("lost-tombstone", "only the last deletion is remembered"),
    ("late-writes", "a write that arrives ten seconds late is dated anew, and replaces later ones"),
    ("trusting-peer", "a node deletes its keys if a peer has none"),
    ("odd-ties", "of two who take a key in the same second, every other node keeps the larger"),
];

/// The options of a node with this bug.
pub(super) fn config(bug: Option<&str>, config: &SyncConfig) -> SyncConfig {
    let mut config = config.clone();
    if bug == Some("lost-tombstone") {
        config.max_tombstones = 1;
    }
    config
}

pub(super) fn bug(name: &str, node: NodeIndex) -> Option<Boxed> {
    Some(match name {
        "future-lease" => Box::new(Ahead { seconds: 30 }),
        "late-writes" => Box::new(LateWrites),
        "trusting-peer" => Box::new(TrustingPeer),
        "odd-ties" if node.0 % 2 == 1 => Box::new(Odd),
        _ => return None,
    })
}

/// Dates its writes ahead.
struct Ahead {
    seconds: u64,
}

impl Tamper<SyncNode> for Ahead {
    fn output(
        &mut self,
        sync: &SyncNode,
        _: Time,
        output: Output<NodeEvent<SyncEvent>>,
    ) -> Fate<SyncNode> {
        let Output::Send { link, frame, gather } = &output else { return Fate::Pass(output) };
        let message = frame.message();
        let is_own = message.sender() == sync.id().to_text().as_bytes();
        let is_write = matches!(message.sub_flag(), Some(SubFlag::Store | SubFlag::Delta));
        if !is_own || !is_write || message.kind() != MainFlag::Broadcast {
            return Fate::Pass(output);
        }
        match self.ahead(message) {
            Some(message) => {
                let (link, frame, gather) = (*link, message.into(), *gather);
                Fate::Instead(Output::Send { link, frame, gather })
            }
            None => Fate::Pass(output),
        }
    }
}

impl Ahead {
    fn ahead(&self, message: &Message) -> Option<Message> {
        let limits = Limits::default();
        let payload = message.payload(&limits).ok()?;
        let (kind, encoding) = (message.kind(), message.sender_encoding());
        let sender = std::str::from_utf8(message.sender()).ok()?;
        let time = message.time() + self.seconds;
        let mut writer = MessageWriter::new(kind, encoding, sender, time, payload.len());
        payload.iter().try_for_each(|value| writer.any(value, &limits)).ok()?;
        let behind = message.trailer(&limits)?.as_array_of::<5>()?;
        let mut numbers = behind.iter().filter_map(|number| number.as_u64()).enumerate();
        writer.trailer(1, |writer| {
            writer.array(behind.len(), |writer| {
                let start = |place| if place == 1 { self.seconds } else { 0 };
                numbers.by_ref().for_each(|(place, number)| writer.unsigned(number + start(place)));
            });
        });
        writer.finish(&limits).ok()
    }
}

/// Dates writes anew that arrive late.
struct LateWrites;

impl Tamper<SyncNode> for LateWrites {
    fn input(&mut self, _: &mut SyncNode, now: Time, input: Input) -> Option<Input> {
        let Input::Message { link, message } = &input else { return Some(input) };
        let is_late = message.time() + 10 < now.as_secs();
        if !is_late || message.sub_flag() != Some(SubFlag::Store) {
            return Some(input);
        }
        let Some(mut parts) = Parts::of(message) else { return Some(input) };
        // The term orders the writes, and rises by 256 each second.
        if let Some(Value::Array(details)) = &mut parts.behind
            && let Some(term) = details.first().and_then(Value::as_u64)
        {
            details[0] = term.saturating_add(256 * (now.as_secs() - parts.time)).into();
        }
        parts.time = now.as_secs();
        match parts.message() {
            Some(message) => Some(Input::Message { link: *link, message }),
            None => Some(input),
        }
    }
}

/// Deletes its keys if a peer has none.
struct TrustingPeer;

impl Tamper<SyncNode> for TrustingPeer {
    fn input(&mut self, sync: &mut SyncNode, now: Time, input: Input) -> Option<Input> {
        let Input::Message { message, .. } = &input else { return Some(input) };
        if message.sub_flag() == Some(SubFlag::Other(STATE))
            && let Ok(payload) = message.payload(&Limits::default())
            && payload.get(2).and_then(Value::as_slice) == Some(&[0; 16])
        {
            for key in sync.keys() {
                // Fails for the keys of others.
                let _ = sync.with(now, |sync, cx| sync.del(cx, &key));
            }
        }
        Some(input)
    }
}

/// Does not hear of a write that began in the same second as the one held, by a smaller owner.
struct Odd;

impl Tamper<SyncNode> for Odd {
    fn input(&mut self, sync: &mut SyncNode, _: Time, input: Input) -> Option<Input> {
        let Input::Message { message, .. } = &input else { return Some(input) };
        let is_missed = match message.sub_flag() {
            Some(SubFlag::Store) => is_tie_in_write(sync, message),
            Some(SubFlag::Other(RECORDS)) => is_tie_in_records(sync, message),
            _ => None,
        };
        (!is_missed.unwrap_or(false)).then_some(input)
    }
}

fn is_tie_in_write(sync: &Replica, message: &Message) -> Option<bool> {
    let limits = Limits::default();
    let payload = message.payload(&limits).ok()?;
    let [_, start, ..] = message.trailer(&limits)?.as_array_of::<5>()?;
    let key = text_bytes(payload.get(1)?)?;
    Some(is_tie(sync, key, start.as_u64()?, message.sender()))
}

fn is_tie_in_records(sync: &Replica, message: &Message) -> Option<bool> {
    let payload = message.payload(&Limits::default()).ok()?;
    let [_, Value::Array(owners), records @ ..] = &payload[..] else { return None };
    let (records, []) = records.as_chunks::<10>() else { return None };
    Some(records.iter().any(|[key, _, owner, _, start, ..]| {
        let owner = owner.as_u64().and_then(|owner| owners.get(usize::try_from(owner).ok()?));
        let parts = (text_bytes(key), start.as_u64(), owner.and_then(text_bytes));
        let (Some(key), Some(start), Some(owner)) = parts else { return false };
        is_tie(sync, key, start, owner)
    }))
}

fn is_tie(sync: &Replica, key: &[u8], start: u64, owner: &[u8]) -> bool {
    let held = sync.record(key).as_deref().and_then(Record::read);
    held.is_some_and(|held| held.start == start && owner < &held.owner[..])
}

/// The sub-flag of records, between rs2p nodes.
const RECORDS: u64 = 0x2b;
/// The sub-flag of the message in which a node sends the root hash of its replica.
const STATE: u64 = 0x27;
