//! Finds the payloads in the bytes of a peer, wherever they are cut.

use crate::frame::{Header, MAX_HEADER, Opcode, Side, Violation, apply_mask};

pub(crate) struct Decoder {
    side: Side,
    /// The beginning of a header.
    header: Vec<u8>,
    /// The frame whose payload is arriving. Its length and its mask begin at the next byte.
    frame: Option<Header>,
    /// Whether the last message has more fragments.
    is_within_message: bool,
    /// Within a text message: the beginning of its last character, if that is incomplete.
    text: Option<Vec<u8>>,
    /// The beginning of the payload of a control frame.
    control: Vec<u8>,
    /// The latest ping that has not been answered. RFC 6455 lets earlier ones go unanswered.
    pub(crate) ping: Option<Vec<u8>>,
    pub(crate) is_closed: bool,
}

impl Decoder {
    pub(crate) fn new(side: Side) -> Self {
        Self {
            side,
            header: Vec::new(),
            frame: None,
            is_within_message: false,
            text: None,
            control: Vec::new(),
            ping: None,
            is_closed: false,
        }
    }

    /// Whether the bytes so far end within a frame, or between the fragments of a message.
    pub(crate) fn is_incomplete(&self) -> bool {
        !self.header.is_empty() || self.frame.is_some() || self.is_within_message
    }

    /// Moves the data in `bytes` to their beginning, and counts it in `length`.
    pub(crate) fn decode(&mut self, bytes: &mut [u8], length: &mut usize) -> Result<(), Violation> {
        let mut at = 0;
        while at < bytes.len() && !self.is_closed {
            if self.frame.is_none() {
                at += self.read_header(&bytes[at..])?;
            }
            let Some(frame) = &mut self.frame else { break };
            let end = at + frame.length.min((bytes.len() - at) as u64) as usize;
            frame.length -= (end - at) as u64;
            if let Some(mask) = &mut frame.mask {
                apply_mask(&mut bytes[at..end], *mask);
                mask.rotate_left((end - at) % 4);
            }
            if frame.opcode.is_control() {
                self.control.extend_from_slice(&bytes[at..end]);
            } else {
                self.check_text(&bytes[at..end])?;
                bytes.copy_within(at..end, *length);
                *length += end - at;
            }
            at = end;
            if let Some(complete) = self.frame.take_if(|frame| frame.length == 0) {
                self.on_frame(&complete)?;
            }
        }
        Ok(())
    }

    /// Returns how many of the bytes belong to the header.
    fn read_header(&mut self, bytes: &[u8]) -> Result<usize, Violation> {
        let before = self.header.len();
        self.header.extend_from_slice(&bytes[..bytes.len().min(MAX_HEADER - before)]);
        let Some((header, size)) = Header::parse(&self.header)? else {
            return Ok(self.header.len() - before);
        };
        self.header.clear();
        self.on_header(&header)?;
        self.frame = Some(header);
        Ok(size - before)
    }

    fn on_header(&mut self, header: &Header) -> Result<(), Violation> {
        if header.mask.is_some() != (self.side == Side::Server) {
            return Err(Violation::new("a frame with wrong masking"));
        }
        if header.opcode.is_control() {
            if !header.is_final || header.length > MAX_CONTROL {
                return Err(Violation::new("a long or fragmented control frame"));
            }
            return Ok(());
        }
        match (header.opcode, self.is_within_message) {
            (Opcode::Continue, true) | (Opcode::Binary, false) => {}
            (Opcode::Text, false) => self.text = Some(Vec::new()),
            _ => return Err(Violation::new("a fragment out of order")),
        }
        self.is_within_message = !header.is_final;
        Ok(())
    }

    fn check_text(&mut self, bytes: &[u8]) -> Result<(), Violation> {
        let Some(text) = &mut self.text else { return Ok(()) };
        text.extend_from_slice(bytes);
        *text = match str::from_utf8(text) {
            Ok(_) => Vec::new(),
            // The next bytes can complete the last character.
            Err(error) if error.error_len().is_none() => text[error.valid_up_to()..].to_vec(),
            Err(_) => return Err(Violation::not_utf8()),
        };
        Ok(())
    }

    fn on_frame(&mut self, complete: &Header) -> Result<(), Violation> {
        let control = std::mem::take(&mut self.control);
        match complete.opcode {
            Opcode::Ping => self.ping = Some(control),
            Opcode::Pong => {}
            Opcode::Close => {
                self.is_closed = true;
                check_close(&control)?;
            }
            Opcode::Continue | Opcode::Text | Opcode::Binary => {
                if complete.is_final && self.text.take().is_some_and(|rest| !rest.is_empty()) {
                    return Err(Violation::not_utf8());
                }
            }
        }
        Ok(())
    }
}

/// A close frame is empty, or has a status that can be sent and a text.
fn check_close(payload: &[u8]) -> Result<(), Violation> {
    if payload.is_empty() {
        return Ok(());
    }
    match payload.split_first_chunk().map(|(status, text)| (u16::from_be_bytes(*status), text)) {
        Some((1_000..=1_003 | 1_007..=1_014 | 3_000..=4_999, text)) => {
            str::from_utf8(text).map(drop).map_err(|_| Violation::not_utf8())
        }
        _ => Err(Violation::new("a close frame without a valid status")),
    }
}

/// The longest payload of a control frame.
const MAX_CONTROL: u64 = 125;
