//! The record of what hosts have sent, by which two runs are compared.

use std::hash::{DefaultHasher, Hash as _, Hasher as _};
use std::time::Duration;

#[derive(Default)]
pub(super) struct Traffic {
    digest: DefaultHasher,
    /// `None` unless the run is compared with another.
    pub(super) packets: Option<Vec<Packet>>,
}

impl Traffic {
    pub(super) fn record(&mut self, at: Duration, from: &str, to: &str, bytes: &[u8]) {
        (at, from, to, bytes).hash(&mut self.digest);
        if let Some(packets) = &mut self.packets {
            packets.push(Packet { at, from: from.into(), to: to.into(), bytes: bytes.into() });
        }
    }

    pub(super) fn digest(&self) -> u64 {
        self.digest.finish()
    }
}

/// One write to a stream, or one batch of datagrams.
#[derive(PartialEq, Eq)]
pub(super) struct Packet {
    at: Duration,
    from: String,
    to: String,
    bytes: Vec<u8>,
}

/// Describes the first packet in which two runs differ.
pub(super) fn first_difference(one: &[Packet], other: &[Packet]) -> Option<String> {
    let index = (one != other).then(|| common_length(one, other))?;
    let (one, other) = (one.get(index), other.get(index));
    let equal = one.zip(other).map_or(0, |(one, other)| common_length(&one.bytes, &other.bytes));
    let describe = |packet: Option<&Packet>| {
        let Some(Packet { at, from, to, bytes }) = packet else { return "nothing more".into() };
        // A message begins with a hash, so the part that its author recognises comes later.
        let shown = &bytes[equal.saturating_sub(16)..bytes.len().min(equal + 256)];
        let (at, shown) = (at.as_secs_f64(), shown.escape_ascii());
        format!("[{from} at {at:.3}s] {} bytes to {to}: {shown}", bytes.len())
    };
    Some(format!("  first run:  {}\n  second run: {}", describe(one), describe(other)))
}

fn common_length<T: PartialEq>(one: &[T], other: &[T]) -> usize {
    one.iter().zip(other).take_while(|(one, other)| one == other).count()
}
