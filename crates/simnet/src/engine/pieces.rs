//! Splits and merges the chunks of byte streams, as TCP does.
//!
//! Half of the pieces that a node sends are split, and the second part arrives up to a millisecond later. A
//! node reads a piece together with the next one if that arrives within a millisecond, half of the time; a
//! paused or slow node reads all that has arrived meanwhile.

use std::mem::take;

use bytes::BytesMut;
use rs2p_machine::{LinkId, Payload};

use crate::engine::links::Ends;
use crate::engine::streams::Draws;

/// The longest time between the parts of a piece, in microseconds.
const GAP: u64 = 1_000;
/// A node reads less than this together with the next piece, in bytes.
const READ: usize = 64 << 10;

/// Cuts off the beginning of a piece, at random. The rest stays in `piece`.
pub(crate) fn split<P: Payload>(piece: &mut P, draws: &mut Draws) -> Option<(P, u64)> {
    let length = piece.as_stream()?.len() as u64;
    if length < 2 || draws.next() & 1 == 0 {
        return None;
    }
    let at = draws.between(1, length - 1) as usize;
    let mut first = piece.clone();
    first.as_stream()?.truncate(at);
    _ = piece.as_stream()?.split_to(at);
    Some((first, draws.between(1, GAP)))
}

/// Appends a piece to the one before it. Returns it if it has to be read alone: it is a message, or the node
/// reads no more at once.
pub(crate) fn merge<P: Payload>(piece: &mut P, next: P) -> Option<P> {
    if !has_room(piece) {
        return Some(next);
    }
    append(piece, next);
    None
}

fn has_room<P: Payload>(piece: &mut P) -> bool {
    piece.as_stream().is_some_and(|bytes| bytes.len() < READ)
}

fn append<P: Payload>(piece: &mut P, mut next: P) {
    if let (Some(bytes), Some(rest)) = (piece.as_stream(), next.as_stream()) {
        let mut merged = BytesMut::from(take(bytes));
        merged.extend_from_slice(rest);
        *bytes = merged.freeze();
    }
}

impl<P: Payload> Ends<P> {
    /// What a node reads when a piece arrives. `None` if it reads it together with the next one.
    pub(crate) fn read(&mut self, link: LinkId, mut piece: P, now: u64) -> Option<P> {
        if piece.as_stream().is_none() {
            return Some(piece);
        }
        if let Some(mut earlier) = self.unread.remove(&link) {
            append(&mut earlier, piece);
            piece = earlier;
        }
        let sender = self.get(link).and_then(|end| self.get(end.other));
        let last = sender.map_or(now, |sender| sender.arrives_by);
        let is_followed = last > now && last <= now + GAP && has_room(&mut piece);
        if is_followed && self.get_mut(link).is_some_and(|end| end.draws.next() & 1 == 0) {
            self.unread.insert(link, piece);
            return None;
        }
        Some(piece)
    }
}
