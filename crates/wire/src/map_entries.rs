//! Searches and edits consecutive entries of a canonical map in their encoded form.

use hipstr::HipByt;

use crate::elements::{Element, Elements};
use crate::reader::{Reader, Token};

/// Encoded names and values in canonical order, without the head of a map.
#[derive(Clone, Copy, Default)]
pub(crate) struct Entries<'a> {
    pub(crate) bytes: &'a [u8],
    pub(crate) count: usize,
}

/// The position of a name in a canonical map.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) struct Place<'a> {
    /// Empty for a name that is neither text nor bytes.
    pub(crate) text: &'a [u8],
    pub(crate) encoded: &'a [u8],
}

/// A change of the entry with exactly this name. Lists of edits are sorted, with one edit for each place.
pub(crate) struct Edit<'a> {
    pub(crate) text: &'a [u8],
    pub(crate) name: HipByt<'static>,
    /// `None` removes the entry.
    pub(crate) value: Option<HipByt<'static>>,
    /// Levels of arrays and maps in the new entry.
    pub(crate) depth: u16,
}

impl<'a> Entries<'a> {
    /// The entries of an encoded value, if it is a map.
    pub(crate) fn of_map(value: &'a [u8]) -> Option<Self> {
        let mut reader = Reader::new(value, 0);
        let Ok(Token::Map(count)) = reader.token() else { return None };
        Some(Self { bytes: &value[reader.at()..], count: count as usize })
    }

    /// The name and value of each entry.
    pub(crate) fn pairs(self) -> impl Iterator<Item = (Element<'a>, Element<'a>)> {
        let mut elements = Elements::new(Reader::new(self.bytes, 0), 2 * self.count as u32);
        std::iter::from_fn(move || elements.next().zip(elements.next()))
    }

    /// The first entry at or after `place`.
    pub(crate) fn seek(mut self, place: Place<'_>) -> Option<Self> {
        self.take_before(place);
        self.take_first()
    }

    /// Removes and returns the first entry.
    pub(crate) fn take_first(&mut self) -> Option<Self> {
        let mut reader = Reader::new(self.bytes, 0);
        reader.skip(2)?;
        Some(self.take(reader.at(), 1))
    }

    /// The bytes and the count of these entries after the edits; `None` if the edits only remove absent names.
    pub(crate) fn edited(mut self, edits: &[Edit<'_>]) -> Option<(Vec<u8>, usize)> {
        let added: usize = edits.iter().map(Edit::added_len).sum();
        let mut bytes = Vec::with_capacity(self.bytes.len() + added);
        let (mut count, mut is_changed) = (self.count, false);
        for edit in edits {
            bytes.extend_from_slice(self.take_before(edit.place()).bytes);
            if self.count > 0 && Place::of(self.bytes) == edit.place() {
                self.take_first();
                count -= 1;
                is_changed = true;
            }
            if let Some(value) = &edit.value {
                bytes.extend_from_slice(&edit.name);
                bytes.extend_from_slice(value);
                count += 1;
                is_changed = true;
            }
        }
        bytes.extend_from_slice(self.bytes);
        is_changed.then_some((bytes, count))
    }

    /// Removes and returns the entries before `place`.
    fn take_before(&mut self, place: Place<'_>) -> Self {
        let (mut length, mut count) = (0, 0);
        while count < self.count {
            let name = Place::of(&self.bytes[length..]);
            if name >= place {
                break;
            }
            let mut value = Reader::new(self.bytes, length + name.encoded.len());
            value.skip(1);
            length = value.at();
            count += 1;
        }
        self.take(length, count)
    }

    /// Removes and returns the first `count` entries, which have `length` bytes.
    pub(crate) fn take(&mut self, length: usize, count: usize) -> Self {
        let (bytes, rest) = self.bytes.split_at(length);
        *self = Self { bytes: rest, count: self.count - count };
        Self { bytes, count }
    }
}

impl<'a> Place<'a> {
    /// The place of the name that `bytes` begin with.
    #[inline]
    pub(crate) fn of(bytes: &'a [u8]) -> Self {
        let mut reader = Reader::new(bytes, 0);
        let text = match reader.token() {
            Ok(Token::Str(text) | Token::Bin(text)) => text,
            Ok(Token::Array(_) | Token::Map(_)) => {
                reader = Reader::new(bytes, 0);
                reader.skip(1);
                &[]
            }
            _ => &[],
        };
        Self { text, encoded: &bytes[..reader.at()] }
    }
}

impl Edit<'_> {
    pub(crate) fn place(&self) -> Place<'_> {
        Place { text: self.text, encoded: &self.name }
    }

    fn added_len(&self) -> usize {
        self.value.as_ref().map_or(0, |value| self.name.len() + value.len())
    }
}
