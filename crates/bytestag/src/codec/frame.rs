//! Datagrams of the windowed transfer between rs2p nodes, which keeps many pieces in flight.
//!
//! They are no zlib streams, which begin with a byte whose lower half is 8. All begin with `0x52` and
//! their kind; numbers are big-endian.
//!
//! | kind | from | content after the first two bytes |
//! | --- | --- | --- |
//! | 0, 1 | sender | a piece: transfer (20 bytes), sequence number (4), number of the piece (2), length of the whole value (4), up to 1,200 bytes. Kind 1 asks for an acknowledgement at once |
//! | 2 | receiver | an acknowledgement: the highest sequence number received (4), then a bit for each of the 1,024 numbers before it, in words of 64 bits, the nearest one lowest |
//! | 3, 4 | receiver | the transfer (20) has ended: the value is right (3), or not wanted (4) |
//! | 5, 6, 7 | sender | the value of the transfer (20) cannot be sent: it is not here (5), its file has changed (6), or too many are being sent (7) |
//! | 8 | sender | the request for the transfer (20) has no valid token: repeat it with this one (8) |
//! | 11 | sender | the shared file of the transfer (20) cannot be read. Kind 5 follows, for receivers that lack this kind |
//!
//! Sequence numbers count the pieces to one address, whatever transfer they belong to; a piece that
//! is sent again gets a new one. So one acknowledgement covers all transfers between two nodes.

use bytes::{BufMut as _, Bytes, BytesMut};
use rs2p_kad::Key;

use crate::codec::tokens::Token;

/// Bytes of a piece. With its header it fills the longest datagram that each IPv6 path carries.
pub(crate) const PIECE: usize = 1_200;

/// The first byte of every datagram of this kind.
const MARK: u8 = 0x52;

/// Bytes of a piece's header.
pub(crate) const HEADER: usize = 32;

/// A datagram of a windowed transfer.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) enum Frame {
    Piece(Piece),
    Ack(Ack),
    /// The receiver wants no more pieces. It accepts a requested value before it has verified it.
    End {
        transfer: Key,
        is_accepted: bool,
    },
    Refused {
        transfer: Key,
        reason: Refusal,
    },
    Challenge {
        transfer: Key,
        token: Token,
    },
}

/// A part of a value that fits into one datagram.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct Piece {
    pub(crate) transfer: Key,
    pub(crate) sequence: u32,
    pub(crate) number: u16,
    /// Bytes of the whole value.
    pub(crate) size: u32,
    pub(crate) wants_ack: bool,
    pub(crate) data: Bytes,
}

/// Which pieces have arrived from an address.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(crate) struct Ack {
    newest: u32,
    /// A bit for each sequence number before the newest one, the nearest one lowest.
    earlier: [u64; Self::WORDS],
}

/// Why a node does not send a value.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Refusal {
    Absent,
    /// It was part of a file that is another one now.
    Changed,
    /// It is part of a file that is missing or unreadable.
    Unreadable,
    /// The node sends as many values as it is allowed to. The request may be repeated.
    Busy,
}

impl Frame {
    /// Whether a datagram claims to be one.
    pub(crate) fn is_one(datagram: &[u8]) -> bool {
        datagram.first() == Some(&MARK)
    }

    pub(crate) fn read(datagram: &Bytes) -> Option<Self> {
        let (head, rest) = datagram.split_first_chunk::<2>()?;
        let kind = head[1];
        if let 0 | 1 = kind {
            return Piece::read(datagram, kind == 1).map(Self::Piece);
        }
        if kind == 2 {
            return Ack::read(rest).map(Self::Ack);
        }
        let (transfer, rest) = rest.split_at_checked(20)?;
        let transfer = Key::try_from(transfer).ok()?;
        if kind == 8 {
            let token = Token::from_be_bytes(rest.try_into().ok()?);
            return Some(Self::Challenge { transfer, token });
        }
        let refused = |reason| Self::Refused { transfer, reason };
        let frame = match kind {
            3 => Self::End { transfer, is_accepted: true },
            4 => Self::End { transfer, is_accepted: false },
            5 => refused(Refusal::Absent),
            6 => refused(Refusal::Changed),
            7 => refused(Refusal::Busy),
            11 => refused(Refusal::Unreadable),
            _ => return None,
        };
        rest.is_empty().then_some(frame)
    }

    pub(crate) fn write(&self) -> Bytes {
        let mut datagram = BytesMut::with_capacity(match self {
            Self::Piece(piece) => HEADER + piece.data.len(),
            _ => 6 + 8 * Ack::WORDS,
        });
        datagram.put_u8(MARK);
        datagram.put_u8(match self {
            Self::Piece(piece) => piece.wants_ack.into(),
            Self::Ack(_) => 2,
            Self::End { is_accepted: true, .. } => 3,
            Self::End { is_accepted: false, .. } => 4,
            Self::Refused { reason: Refusal::Absent, .. } => 5,
            Self::Refused { reason: Refusal::Changed, .. } => 6,
            Self::Refused { reason: Refusal::Busy, .. } => 7,
            Self::Challenge { .. } => 8,
            Self::Refused { reason: Refusal::Unreadable, .. } => 11,
        });
        match self {
            Self::Piece(piece) => {
                datagram.put_slice(piece.transfer.as_bytes());
                datagram.put_u32(piece.sequence);
                datagram.put_u16(piece.number);
                datagram.put_u32(piece.size);
                datagram.put_slice(&piece.data);
            }
            Self::Ack(Ack { newest, earlier }) => {
                datagram.put_u32(*newest);
                for word in earlier {
                    datagram.put_u64(*word);
                }
            }
            Self::End { transfer, .. } | Self::Refused { transfer, .. } => {
                datagram.put_slice(transfer.as_bytes());
            }
            Self::Challenge { transfer, token } => {
                datagram.put_slice(transfer.as_bytes());
                datagram.put_u64(*token);
            }
        }
        datagram.freeze()
    }
}

impl Piece {
    fn read(datagram: &Bytes, wants_ack: bool) -> Option<Self> {
        let header = datagram.first_chunk::<HEADER>()?;
        let (_, fields) = header.split_at(22);
        Some(Self {
            transfer: Key::try_from(&header[2..22]).ok()?,
            sequence: u32::from_be_bytes(fields[..4].try_into().ok()?),
            number: u16::from_be_bytes(fields[4..6].try_into().ok()?),
            size: u32::from_be_bytes(fields[6..].try_into().ok()?),
            wants_ack,
            data: datagram.slice(HEADER..),
        })
    }
}

impl Ack {
    const WORDS: usize = 16;

    /// How many sequence numbers before the newest one are covered.
    pub(crate) const SPAN: u32 = 64 * Self::WORDS as u32;

    /// Nothing but this piece has arrived.
    pub(crate) fn new(sequence: u32) -> Self {
        Self { newest: sequence, earlier: [0; Self::WORDS] }
    }

    /// The highest sequence number received.
    pub(crate) const fn newest(&self) -> u32 {
        self.newest
    }

    /// Adds a piece. One that is far from all others shows that the sender counts anew.
    pub(crate) fn add(&mut self, sequence: u32) {
        let ahead = sequence.wrapping_sub(self.newest);
        let behind = self.newest.wrapping_sub(sequence);
        match (ahead, behind) {
            (0, _) => {}
            (1..=Self::SPAN, _) => {
                self.shift(ahead);
                self.newest = sequence;
                self.set(ahead);
            }
            (_, 1..=Self::SPAN) => self.set(behind),
            _ => *self = Self::new(sequence),
        }
    }

    /// Whether the piece that was sent so many pieces before the newest one has arrived.
    pub(crate) fn has(&self, behind: u32) -> bool {
        let Some(bit) = behind.checked_sub(1) else { return true };
        let word = self.earlier.get(bit as usize / 64);
        word.is_some_and(|word| word >> (bit % 64) & 1 == 1)
    }

    fn set(&mut self, behind: u32) {
        let bit = behind - 1;
        if let Some(word) = self.earlier.get_mut(bit as usize / 64) {
            *word |= 1 << (bit % 64);
        }
    }

    /// Makes room for so many more numbers.
    fn shift(&mut self, by: u32) {
        let (words, bits) = (by as usize / 64, by % 64);
        for at in (0..Self::WORDS).rev() {
            let word = |back: usize| at.checked_sub(back).map_or(0, |from| self.earlier[from]);
            let carry = if bits == 0 { 0 } else { word(words + 1) >> (64 - bits) };
            self.earlier[at] = word(words) << bits | carry;
        }
    }

    fn read(bytes: &[u8]) -> Option<Self> {
        let (newest, rest) = bytes.split_first_chunk::<4>()?;
        let mut earlier = [0; Self::WORDS];
        if rest.len() != 8 * Self::WORDS {
            return None;
        }
        for (word, bytes) in earlier.iter_mut().zip(rest.as_chunks().0) {
            *word = u64::from_be_bytes(*bytes);
        }
        Some(Self { newest: u32::from_be_bytes(*newest), earlier })
    }
}

#[cfg(test)]
mod tests {
    use std::collections::BTreeSet;

    use proptest::prelude::*;

    use super::*;

    proptest! {
        #[test]
        fn an_acknowledgement_names_what_has_arrived(
            start: u32,
            steps in prop::collection::vec(-80_i64..90, 1..200),
        ) {
            let (mut ack, mut at) = (Ack::new(start), 0_i64);
            let mut arrived = BTreeSet::from([0]);
            for step in steps {
                let newest = arrived.last().copied().unwrap_or_default();
                at = (at + step).max(newest - 1_000).max(0);
                ack.add(start.wrapping_add(at as u32));
                arrived.insert(at);
            }
            let newest = *arrived.last().unwrap();
            prop_assert_eq!(ack.newest(), start.wrapping_add(newest as u32));
            for behind in 0..=Ack::SPAN {
                let at = newest - i64::from(behind);
                prop_assert_eq!(ack.has(behind), arrived.contains(&at), "{} before", behind);
            }
        }

        #[test]
        fn frames_are_read_as_they_were_written(
            transfer: [u8; 20], sequence: u32, number: u16, size: u32, wants_ack: bool, token: u64,
            earlier: [u64; 16], data in prop::collection::vec(any::<u8>(), 0..1_200),
        ) {
            let transfer = Key::new(transfer);
            let data = data.into();
            let frames = [
                Frame::Piece(Piece { transfer, sequence, number, size, wants_ack, data }),
                Frame::Ack(Ack { newest: sequence, earlier }),
                Frame::End { transfer, is_accepted: wants_ack },
                Frame::Refused { transfer, reason: Refusal::Absent },
                Frame::Refused { transfer, reason: Refusal::Changed },
                Frame::Refused { transfer, reason: Refusal::Busy },
                Frame::Refused { transfer, reason: Refusal::Unreadable },
                Frame::Challenge { transfer, token },
            ];
            for frame in frames {
                let datagram = frame.write();
                prop_assert!(Frame::is_one(&datagram) && datagram.len() <= 1_232);
                prop_assert_eq!(Frame::read(&datagram), Some(frame));
            }
        }

        #[test]
        fn any_bytes_are_a_frame_or_none(bytes in prop::collection::vec(any::<u8>(), 0..160)) {
            let _ = Frame::read(&Bytes::from(bytes));
        }
    }

    #[test]
    fn a_sender_that_counts_anew_is_followed() {
        let mut ack = Ack::new(7);
        ack.add(500_000);
        assert_eq!(ack, Ack::new(500_000));
    }
}
