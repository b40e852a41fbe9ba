//! The header of a frame, and its mask.

/// An end of a connection.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Side {
    /// The end that has dialled.
    Client,
    /// The end that has accepted the connection.
    Server,
}

#[derive(Clone, Copy, PartialEq, Eq)]
pub(crate) enum Opcode {
    Continue = 0,
    Text = 1,
    Binary = 2,
    Close = 8,
    Ping = 9,
    Pong = 10,
}

pub(crate) struct Header {
    pub(crate) opcode: Opcode,
    pub(crate) is_final: bool,
    pub(crate) length: u64,
    pub(crate) mask: Option<[u8; 4]>,
}

/// What a peer has sent against the protocol, and the status with which its connection is closed.
pub(crate) struct Violation {
    pub(crate) what: String,
    pub(crate) status: u16,
}

impl Opcode {
    pub(crate) fn is_control(self) -> bool {
        matches!(self, Self::Close | Self::Ping | Self::Pong)
    }
}

impl Header {
    /// The header at the beginning of `bytes`, and its size. Nothing while it is incomplete.
    pub(crate) fn parse(bytes: &[u8]) -> Result<Option<(Self, usize)>, Violation> {
        let [first, second, rest @ ..] = bytes else { return Ok(None) };
        if first & RESERVED != 0 {
            return Err(Violation::new("a frame of an extension"));
        }
        let opcode = match first & 0x0f {
            0 => Opcode::Continue,
            1 => Opcode::Text,
            2 => Opcode::Binary,
            8 => Opcode::Close,
            9 => Opcode::Ping,
            10 => Opcode::Pong,
            _ => return Err(Violation::new("an unknown opcode")),
        };
        let length = match second & !MASKED {
            126 => rest.first_chunk().map(|bytes| (u16::from_be_bytes(*bytes).into(), 2)),
            127 => rest.first_chunk().map(|bytes| (u64::from_be_bytes(*bytes), 8)),
            short => Some((short.into(), 0)),
        };
        let Some((length, width)) = length else { return Ok(None) };
        if i64::try_from(length).is_err() {
            return Err(Violation::new("a length of 64 bits"));
        }
        let mut header = Self { opcode, is_final: first & FINAL != 0, length, mask: None };
        if second & MASKED == 0 {
            return Ok(Some((header, 2 + width)));
        }
        let Some(mask) = rest[width..].first_chunk() else { return Ok(None) };
        header.mask = Some(*mask);
        Ok(Some((header, 2 + width + mask.len())))
    }

    pub(crate) fn write(&self, out: &mut Vec<u8>) {
        out.push(if self.is_final { FINAL } else { 0 } | self.opcode as u8);
        let masked = if self.mask.is_some() { MASKED } else { 0 };
        match u16::try_from(self.length) {
            Ok(short @ ..126) => out.push(masked | short as u8),
            Ok(medium) => {
                out.push(masked | 126);
                out.extend(medium.to_be_bytes());
            }
            Err(_) => {
                out.push(masked | 127);
                out.extend(self.length.to_be_bytes());
            }
        }
        out.extend(self.mask.iter().flatten());
    }
}

impl Violation {
    pub(crate) fn new(what: &str) -> Self {
        Self { what: what.to_owned(), status: 1_002 }
    }

    pub(crate) fn not_utf8() -> Self {
        Self { what: "a text that is not UTF-8".to_owned(), status: 1_007 }
    }
}

pub(crate) fn apply_mask(bytes: &mut [u8], mask: [u8; 4]) {
    let (words, rest) = bytes.as_chunks_mut::<4>();
    for word in words {
        *word = (u32::from_ne_bytes(*word) ^ u32::from_ne_bytes(mask)).to_ne_bytes();
    }
    for (byte, mask) in rest.iter_mut().zip(mask) {
        *byte ^= mask;
    }
}

/// Bytes of the longest header.
pub(crate) const MAX_HEADER: usize = 14;

const FINAL: u8 = 0x80;
const RESERVED: u8 = 0x70;
const MASKED: u8 = 0x80;
