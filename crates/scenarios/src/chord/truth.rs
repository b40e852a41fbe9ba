//! What was really written, and what a read may therefore give.

use std::collections::BTreeMap;
use std::time::Duration;

use bytes::Bytes;
use rs2p_chord::Signed;
use rs2p_wire::Value;

use super::signed;

/// A write, by the order in which they began.
pub(super) type WriteId = u32;

/// A key, by its number.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(super) enum Key {
    /// Its value is replaced and deleted.
    Plain(u32),
    /// Its value is a map that only grows.
    Map(u32),
    /// Its value is signed, with the number of the write as its sequence number.
    Signed(u32),
}

/// All writes that users have begun. All times are since the start.
#[derive(Debug, Default)]
pub(super) struct Truth {
    writes: Vec<Write>,
    of_key: BTreeMap<Key, Vec<WriteId>>,
    /// Writes that end earlier can still win against later ones until then.
    disturbed_until: Duration,
}

/// A write that a user has begun.
#[derive(Clone, Copy, Debug)]
struct Write {
    key: Key,
    is_deletion: bool,
    begun: Duration,
    /// Since when reads must know of it.
    known: Duration,
    /// Since when it changes nothing any more.
    ended: Duration,
    /// The epoch of its acknowledgement, if that decides against concurrent writes.
    epoch: Option<u64>,
}

pub(super) const NEVER: Duration = Duration::MAX;

impl Key {
    /// Its name.
    pub(super) fn name(self) -> Bytes {
        self.text().into()
    }

    pub(super) fn text(self) -> String {
        match self {
            Self::Plain(number) => format!("key {number}"),
            Self::Map(number) => format!("map {number}"),
            Self::Signed(number) => format!("{} {number}", *signed::PREFIX),
        }
    }

    /// The key of a name.
    pub(super) fn of(name: &[u8]) -> Option<Self> {
        let (kind, number) = std::str::from_utf8(name).ok()?.split_once(' ')?;
        let number = number.parse().ok()?;
        match kind {
            "key" => Some(Self::Plain(number)),
            "map" => Some(Self::Map(number)),
            _ => (kind == *signed::PREFIX).then_some(Self::Signed(number)),
        }
    }
}

impl Truth {
    /// The number that the next write gets, for its value to be like no other.
    pub(super) fn next(&self) -> WriteId {
        self.writes.len() as WriteId
    }

    /// A user begins to write.
    pub(super) fn begin(&mut self, key: Key, is_deletion: bool, now: Duration) -> WriteId {
        let id = self.next();
        self.writes.push(Write {
            key,
            is_deletion,
            begun: now,
            known: NEVER,
            ended: NEVER,
            epoch: None,
        });
        self.of_key.entry(key).or_default().push(id);
        id
    }

    /// Faults are expected until then: separate parts of the network can accept writes of the same key, and
    /// the higher epoch wins, not the later write.
    pub(super) fn disturb(&mut self, now: Duration, until: Duration) {
        if now <= self.disturbed_until {
            let undecided = self.writes.iter_mut().filter(|it| it.ended == self.disturbed_until);
            undecided.for_each(|write| write.ended = until);
        }
        self.disturbed_until = until;
    }

    /// It has been acknowledged.
    pub(super) fn acknowledge(&mut self, id: WriteId, now: Duration) {
        let ended = now.max(self.disturbed_until);
        let write = &mut self.writes[id as usize];
        (write.known, write.ended) = (write.known.min(now), ended);
    }

    /// Once it is acknowledged, it replaces all writes of its key with lower epochs.
    pub(super) fn set_epoch(&mut self, id: WriteId, epoch: u64) {
        self.writes[id as usize].epoch = Some(epoch);
    }

    /// It has been rejected. A write without a result, in contrast, can take effect at any time.
    pub(super) fn reject(&mut self, id: WriteId, at: Duration) {
        self.writes[id as usize].ended = at.max(self.disturbed_until);
    }

    /// Faults have destroyed the latest records of a key: reads can return any earlier value, or nothing.
    pub(super) fn excuse(&mut self, key: Key) {
        for id in self.of_key.get(&key).into_iter().flatten() {
            self.writes[*id as usize].known = NEVER;
        }
    }

    /// Keys of which something must be known.
    pub(super) fn keys(&self) -> impl Iterator<Item = Key> {
        let is_known = |id: &WriteId| self.writes[*id as usize].known != NEVER;
        self.of_key.iter().filter(move |(_, ids)| ids.iter().any(is_known)).map(|(key, _)| *key)
    }

    /// Whether nobody has begun to write a key since then.
    pub(super) fn is_quiet_since(&self, key: Key, at: Duration) -> bool {
        let last = self.of_key.get(&key).and_then(|ids| ids.last());
        last.is_none_or(|id| self.writes[*id as usize].begun < at)
    }

    /// Whether one write had ended when another began.
    pub(super) fn precedes(&self, one: WriteId, other: WriteId) -> bool {
        self.writes[one as usize].ended < self.writes[other as usize].begun
    }

    /// Whether a user has begun to delete a key.
    pub(super) fn has_deletion(&self, key: Key) -> bool {
        self.of_key.get(&key).into_iter().flatten().any(|id| self.writes[*id as usize].is_deletion)
    }

    /// Whether a value is one that somebody wrote under this key.
    pub(super) fn is_written(&self, key: Key, value: &Value) -> bool {
        let Some(found) = numbers(key, value) else { return false };
        let is_of_key = |id: &WriteId| {
            self.writes.get(*id as usize).is_some_and(|it| it.key == key && !it.is_deletion)
        };
        !found.is_empty() && found.iter().all(is_of_key)
    }

    /// Whether a read that began then may give this.
    ///
    /// # Errors
    /// It may not: why, in words.
    pub(super) fn judge(
        &self,
        key: Key,
        begun: Duration,
        value: Option<&Value>,
    ) -> Result<(), String> {
        if let Some(value) = value.filter(|value| !self.is_written(key, value)) {
            return Err(format!("{value}, which nobody wrote under that key"));
        }
        match key {
            Key::Plain(_) | Key::Signed(_) => self.judge_plain(key, begun, value),
            Key::Map(_) => self.judge_map(key, begun, value),
        }
    }

    fn judge_plain(&self, key: Key, begun: Duration, value: Option<&Value>) -> Result<(), String> {
        let all = self.of_key.get(&key).map_or(&[][..], Vec::as_slice);
        // The last one to begin of those that must be known: what had ended before it is replaced.
        let known = all.iter().rev().filter(|id| self.writes[**id as usize].known <= begun);
        let known = known.map(|id| self.writes[*id as usize]);
        let latest = known.clone().max_by_key(|write| write.begun);
        let Some(latest) = latest else { return Ok(()) };
        let highest = known.max_by_key(|write| write.epoch).unwrap_or(latest);
        let replacement = |id: &WriteId| match self.writes[*id as usize] {
            write if write.ended < latest.begun => Some(latest),
            // The reply to a repeated attempt can have the epoch of a write that came in between.
            write if write.begun < highest.known && highest.begun < write.known => None,
            write => (write.epoch.is_some() && write.epoch < highest.epoch).then_some(highest),
        };
        let stands = |id: &WriteId| replacement(id).is_none();
        let Some(value) = value else {
            let is_deletion = |id: &&WriteId| self.writes[**id as usize].is_deletion;
            return if all.iter().filter(is_deletion).any(stands) {
                Ok(())
            } else {
                Err(format!("nothing, though {} stands", describe(latest)))
            };
        };
        let found = numbers(key, value).unwrap_or_default();
        match found.iter().find_map(|id| Some((id, replacement(id)?))) {
            None => Ok(()),
            Some((old, new)) => {
                let (old, new) = (describe(self.writes[*old as usize]), describe(new));
                Err(format!("{old} though {new} has replaced it"))
            }
        }
    }

    fn judge_map(&self, key: Key, begun: Duration, value: Option<&Value>) -> Result<(), String> {
        let found = value.and_then(|value| numbers(key, value)).unwrap_or_default();
        let all = self.of_key.get(&key).map_or(&[][..], Vec::as_slice);
        let lacks =
            |id: &&WriteId| self.writes[**id as usize].known <= begun && !found.contains(id);
        match all.iter().find(lacks) {
            None => Ok(()),
            Some(lacking) => {
                let lacking = describe(self.writes[*lacking as usize]);
                Err(format!("a map of {} entries without {lacking}", found.len()))
            }
        }
    }
}

fn describe(write: Write) -> String {
    let what = match (write.key, write.is_deletion) {
        (Key::Map(_), _) => "change",
        (_, true) => "deletion",
        _ => "value",
    };
    let end = match write.known {
        NEVER => "not acknowledged".to_owned(),
        known => format!("acknowledged at {:.3} s", known.as_secs_f64()),
    };
    let epoch = write.epoch.map(|epoch| format!(" in epoch {epoch}")).unwrap_or_default();
    format!("the {what} of {:.3} s, {end}{epoch},", write.begun.as_secs_f64())
}

/// The value of a write: a map with its number, which no other write has, and something more.
pub(super) fn numbered(number: WriteId, size: usize) -> Value {
    let text = "x".repeat(size.min(1 << 20));
    Value::Map(vec![(NUMBER.into(), number.into()), ("text".into(), text.into())])
}

/// A change of a map: an entry that no other write has.
pub(super) fn numbered_delta(number: WriteId) -> Vec<(Value, Value)> {
    vec![(format!("{NUMBER} {number}").into(), number.into())]
}

/// The writes that a value is of.
pub(super) fn numbers(key: Key, value: &Value) -> Option<Vec<WriteId>> {
    let number = |value: &Value| WriteId::try_from(value.as_u64()?).ok();
    match key {
        Key::Plain(_) => {
            let mut entries =
                value.as_map()?.iter().filter(|(name, _)| name.as_str() == Some(NUMBER));
            Some(vec![number(&entries.next()?.1)?])
        }
        Key::Map(_) => value.as_map()?.iter().map(|(_, value)| number(value)).collect(),
        Key::Signed(it) => numbers(Key::Plain(it), &Signed::verify(&key.name(), value)?.value),
    }
}

const NUMBER: &str = "number";
