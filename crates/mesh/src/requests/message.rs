//! The messages of requests: see `docs/protocol/requests.md`.

use std::time::Duration;

use rs2p_wire::{Value, memory_size};

/// The packets of a message, after the name of the protocol.
#[derive(Clone, Debug, PartialEq)]
pub(super) enum Message {
    Request { number: u64, service: String, timeout: Duration, value: Value },
    Answer { number: u64, result: Result<Value, Refusal> },
}

/// Why a node sends no value in its answer.
#[derive(Clone, Debug, PartialEq)]
pub(crate) enum Refusal {
    NoHandler,
    Busy,
    Invalid(String),
    Failed(String),
}

impl Message {
    /// `None` if the message is malformed or of an unknown kind. Further packets are ignored.
    pub(super) fn read(packets: Vec<Value>) -> Option<Self> {
        let mut packets = packets.into_iter();
        let (kind, number) = (packets.next()?.as_u64()?, packets.next()?.as_u64()?);
        match kind {
            REQUEST => Some(Self::Request {
                number,
                service: packets.next()?.as_str()?.to_owned(),
                timeout: Duration::from_millis(packets.next()?.as_u64()?).min(MAX_TIMEOUT),
                value: packets.next()?,
            }),
            ANSWER => Some(Self::Answer { number, result: Ok(packets.next()?) }),
            REFUSAL => {
                let (code, reason) =
                    (packets.next()?.as_u64()?, printable(packets.next()?.as_str()?));
                let refusal = match code {
                    NO_HANDLER => Refusal::NoHandler,
                    BUSY => Refusal::Busy,
                    INVALID => Refusal::Invalid(reason),
                    _ => Refusal::Failed(reason),
                };
                Some(Self::Answer { number, result: Err(refusal) })
            }
            _ => None,
        }
    }

    pub(super) fn into_packets(self) -> Vec<Value> {
        match self {
            Self::Request { number, service, timeout, value } => {
                let millis = u64::try_from(timeout.as_millis()).unwrap_or(u64::MAX);
                vec![REQUEST.into(), number.into(), service.into(), millis.into(), value]
            }
            Self::Answer { number, result: Ok(value) } => vec![ANSWER.into(), number.into(), value],
            Self::Answer { number, result: Err(refusal) } => {
                let (code, reason) = refusal.parts();
                vec![REFUSAL.into(), number.into(), code.into(), printable(reason).into()]
            }
        }
    }

    /// What the message counts towards the memory for answers. The application limits its own requests.
    pub(super) fn answer_size(&self) -> usize {
        match self {
            Self::Request { .. } => 0,
            Self::Answer { result: Ok(value), .. } => OVERHEAD + memory_size(value),
            Self::Answer { result: Err(refusal), .. } => OVERHEAD + refusal.parts().1.len(),
        }
    }
}

impl Refusal {
    fn parts(&self) -> (u64, &str) {
        match self {
            Self::NoHandler => (NO_HANDLER, ""),
            Self::Busy => (BUSY, ""),
            Self::Invalid(reason) => (INVALID, reason),
            Self::Failed(reason) => (FAILED, reason),
        }
    }
}

fn printable(reason: &str) -> String {
    reason.chars().take(MAX_REASON).filter(|it| !it.is_control()).collect()
}

const REQUEST: u64 = 0;
const ANSWER: u64 = 1;
const REFUSAL: u64 = 2;
/// Makes the mesh open a connection. The receiver ignores it.
pub(super) const CONNECT: u64 = 3;

const NO_HANDLER: u64 = 0;
const BUSY: u64 = 1;
const INVALID: u64 = 2;
const FAILED: u64 = 3;

pub(crate) const MAX_TIMEOUT: Duration = Duration::from_secs(3_600);
/// In characters.
const MAX_REASON: usize = 256;
/// The bytes of a queued answer besides its value, rounded up.
const OVERHEAD: usize = 512;

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn messages_keep_their_bytes_and_truncated_ones_are_ignored() {
        let answer = |result| Message::Answer { number: 7, result };
        let (service, timeout) = ("a".to_owned(), Duration::from_secs(1));
        for (message, bytes) in [
            (
                Message::Request { number: 7, service, timeout, value: 9.into() },
                "950007a161cd03e809",
            ),
            (answer(Ok(Value::Nil)), "930107c0"),
            (answer(Err(Refusal::NoHandler)), "94020700a0"),
            (answer(Err(Refusal::Busy)), "94020701a0"),
            (answer(Err(Refusal::Invalid("a".into()))), "94020702a161"),
            (answer(Err(Refusal::Failed("a".into()))), "94020703a161"),
        ] {
            let (packets, mut written) = (message.clone().into_packets(), Vec::new());
            rmpv::encode::write_value(&mut written, &Value::Array(packets.clone())).unwrap();
            assert_eq!(hex::encode(written), bytes);
            assert!((0..packets.len()).all(|end| Message::read(packets[..end].to_vec()).is_none()));
            assert_eq!(Message::read(packets), Some(message));
        }
    }

    #[test]
    fn times_and_reasons_of_a_peer_are_limited() {
        let read = Message::read(vec![0.into(), 7.into(), "a".into(), u64::MAX.into(), 9.into()]);
        assert!(matches!(read, Some(Message::Request { timeout: MAX_TIMEOUT, .. })));
        let read = Message::read(vec![2.into(), 7.into(), 99.into(), "a\n".repeat(999).into()]);
        let result = Err(Refusal::Failed("a".repeat(128)));
        assert_eq!(read, Some(Message::Answer { number: 7, result }));
    }
}
