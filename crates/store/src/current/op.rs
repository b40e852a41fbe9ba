//! A change, as the log and the chunks of deferred changes encode it: a kind, and two strings with their lengths.

use crate::layout::bucket::{put_number, take_number};

#[derive(Clone, Copy, Debug)]
pub(super) enum Op<'a> {
    /// A key and its new value; `None` removes it.
    Change(&'a [u8], Option<&'a [u8]>),
    /// The buckets have all earlier changes from one key up to another, or to the end.
    Settled(&'a [u8], Option<&'a [u8]>),
}

impl<'a> Op<'a> {
    pub(super) fn encode(self, bytes: &mut Vec<u8>) {
        let (kind, first, second) = match self {
            Self::Change(key, value) => (0, key, value),
            Self::Settled(from, to) => (2, from, to),
        };
        bytes.push(kind + u8::from(second.is_some()));
        for string in [Some(first), second].into_iter().flatten() {
            put_number(bytes, string.len() as u64);
            bytes.extend_from_slice(string);
        }
    }

    pub(super) fn take(bytes: &mut &'a [u8]) -> Option<Self> {
        let kind = *bytes.split_off_first()?;
        let mut string = || {
            let length = usize::try_from(take_number(bytes)?).ok()?;
            bytes.split_off(..length)
        };
        let (first, second) = (string()?, if kind % 2 == 1 { Some(string()?) } else { None });
        match kind / 2 {
            0 => Some(Self::Change(first, second)),
            1 => Some(Self::Settled(first, second)),
            _ => None,
        }
    }
}
