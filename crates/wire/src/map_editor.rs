//! Changes single entries of large encoded maps, at the cost of a copy instead of a walk.

use std::collections::VecDeque;

use crate::elements::{Element, Elements};
use crate::raw_value::{RawValue, edits};
use crate::reader::{Reader, Token};
use crate::writer::Pieces;

/// Remembers where the entries of the last few large maps begin. All maps have to be [canonical](RawValue::canonical).
#[doc(hidden)]
#[derive(Debug, Default)]
pub struct MapEditor {
    /// The latest is the last.
    recent: VecDeque<Indexed>,
}

#[derive(Debug)]
struct Indexed {
    /// It keeps the bytes allocated, so their address identifies the map.
    map: RawValue,
    /// Where each entry begins, counted from the first one, and where the last one ends.
    starts: Vec<u32>,
    /// The levels of arrays and maps in each entry.
    depths: Vec<u16>,
}

impl MapEditor {
    /// The name as the map spells it, and its value. Text and bytes are the same name.
    pub fn get<'a>(
        &mut self,
        map: &'a RawValue,
        name: &Element<'_>,
    ) -> Option<(Element<'a>, Element<'a>)> {
        let (Element::Map(mut all), places) = (map.element(), edits([(*name, None)])) else {
            return None;
        };
        let Some(indexed) = self.take(map) else {
            return std::iter::from_fn(|| all.next().zip(all.next())).find(|(held, _)| match held
                .text_bytes()
            {
                Some(text) => name.text_bytes() == Some(text),
                None => RawValue::canonical(held) == RawValue::canonical(name),
            });
        };
        let found = places.keys().find_map(|(text, name)| indexed.search((text, name)).ok());
        let at = found.map(|index| indexed.first() + indexed.starts[index] as usize);
        self.recent.push_back(indexed);
        let mut entry = Elements::new(Reader::new(map.as_bytes(), at?), 2);
        entry.next().zip(entry.next())
    }

    /// As [`RawValue::with_entries`].
    pub fn with_entries<'a>(
        &mut self,
        map: Option<&RawValue>,
        entries: impl IntoIterator<Item = (Element<'a>, Option<Element<'a>>)>,
    ) -> RawValue {
        let Some(old) = map.and_then(|map| self.take(map)) else {
            return RawValue::with_entries(map, entries);
        };
        let edits = edits(entries);
        let mut new = Builder::default();
        new.starts.reserve(old.starts.len() + edits.len());
        let mut next = 0;
        for ((text, name), value) in &edits {
            let found = old.search((text, name));
            let (Ok(index) | Err(index)) = found;
            new.keep(&old, next, index.max(next));
            next = if found.is_ok() { index + 1 } else { index.max(next) };
            if let Some(value) = value {
                new.add(name, value);
            }
        }
        new.keep(&old, next, old.depths.len());
        let new = new.finish();
        let map = new.map.clone();
        self.recent.push_back(new);
        map
    }

    /// The index of a large map. The caller puts it, or its successor, back.
    fn take(&mut self, map: &RawValue) -> Option<Indexed> {
        if map.len() < LARGE {
            return None;
        }
        let is_same = |known: &Indexed| std::ptr::eq(known.map.as_bytes(), map.as_bytes());
        if let Some(index) = self.recent.iter().position(is_same) {
            return self.recent.remove(index);
        }
        let indexed = Indexed::of(map)?;
        if self.recent.len() == RECENT {
            self.recent.pop_front();
        }
        Some(indexed)
    }
}

impl Indexed {
    fn of(map: &RawValue) -> Option<Self> {
        let mut reader = Reader::new(map.as_bytes(), 0);
        let Ok(Token::Map(length)) = reader.token() else { return None };
        let (first, mut starts, mut depths) = (reader.at(), vec![0], Vec::new());
        for _ in 0..length {
            reader.skip(1)?;
            let value = reader;
            reader.skip(1)?;
            starts.push(u32::try_from(reader.at() - first).ok()?);
            depths.push(RawValue::depth_of(value.up_to(&reader)));
        }
        Some(Self { map: map.clone(), starts, depths })
    }

    /// Where the first entry begins.
    fn first(&self) -> usize {
        self.map.len() - self.starts[self.depths.len()] as usize
    }

    /// The number of the entry with this text and encoding of its name, or where it belongs.
    fn search(&self, name: (&[u8], &[u8])) -> Result<usize, usize> {
        let first = self.first();
        self.starts[..self.depths.len()].binary_search_by(|start| {
            let entry = Reader::new(self.map.as_bytes(), first + *start as usize);
            let (mut head, mut end) = (entry, entry);
            end.skip(1);
            let text = match head.token() {
                Ok(Token::Str(text) | Token::Bin(text)) => text,
                _ => &[],
            };
            (text, entry.up_to(&end)).cmp(&name)
        })
    }
}

/// The entries of a new map.
#[derive(Default)]
struct Builder<'a> {
    slices: Vec<&'a [u8]>,
    starts: Vec<u32>,
    depths: Vec<u16>,
    bytes: u32,
}

impl<'a> Builder<'a> {
    /// Takes over the entries with the numbers `from..to`.
    fn keep(&mut self, old: &'a Indexed, from: usize, to: usize) {
        let (begin, end, bytes) = (old.starts[from], old.starts[to], self.bytes);
        self.starts.extend(old.starts[from..to].iter().map(|start| start - begin + bytes));
        self.depths.extend_from_slice(&old.depths[from..to]);
        self.slices.push(&old.map.as_bytes()[old.first()..][begin as usize..end as usize]);
        self.bytes += end - begin;
    }

    fn add(&mut self, name: &'a [u8], value: &'a RawValue) {
        self.starts.push(self.bytes);
        self.depths.push(value.depth());
        self.slices.extend([name, value.as_bytes()]);
        self.bytes += (name.len() + value.len()) as u32;
    }

    fn finish(mut self) -> Indexed {
        let mut pieces = Pieces::with_room(self.bytes as usize + MAP_HEAD);
        pieces.map_head(self.depths.len());
        self.slices.iter().for_each(|slice| pieces.bytes(slice));
        self.starts.push(self.bytes);
        let depth = self.depths.iter().fold(0, |deepest, depth| deepest.max(*depth)) + 1;
        let map = RawValue::with_depth(pieces.into_bytes().into(), depth);
        Indexed { map, starts: self.starts, depths: self.depths }
    }
}

/// Smaller maps are walked.
const LARGE: usize = if cfg!(test) { 24 } else { 1_024 };
/// Maps that keep their index. Another one is walked once, and displaces the oldest.
const RECENT: usize = 16;
const MAP_HEAD: usize = 5;

#[cfg(test)]
mod tests {
    use proptest::collection::vec;
    use proptest::option;
    use proptest::prelude::*;
    use rmpv::Value;

    use super::*;
    use crate::limits::Limits;

    fn raw(value: &Value) -> RawValue {
        RawValue::new(value, &Limits::default()).unwrap()
    }

    fn edit() -> impl Strategy<Value = (RawValue, Option<RawValue>)> {
        let texts = ["", "a", "b", "long"].map(|it| [Value::from(it), Value::Binary(it.into())]);
        let names = [texts.as_flattened(), &[7.into(), (-1).into(), 300.into()]].concat();
        let values = vec![1.into(), "some text".into(), Value::Array(vec![Value::Map(Vec::new())])];
        (prop::sample::select(names), option::weighted(0.7, prop::sample::select(values)))
            .prop_map(|(name, value)| (raw(&name), value.as_ref().map(raw)))
    }

    proptest! {
        #[test]
        fn an_index_gives_the_same_maps_as_a_walk(deltas in vec(vec(edit(), 0..5), 1..12)) {
            let (mut editor, mut map) = (MapEditor::default(), None);
            for delta in &deltas {
                let entries = || {
                    delta.iter().map(|(name, it)| (name.element(), it.as_ref().map(RawValue::element)))
                };
                let edited = editor.with_entries(map.as_ref(), entries());
                prop_assert_eq!(&edited, &RawValue::with_entries(map.as_ref(), entries()));
                if let Some((name, value)) = delta.last() {
                    let found = editor.get(&edited, &name.element());
                    prop_assert_eq!(&found.map(|(_, it)| RawValue::canonical(&it)), value);
                }
                map = Some(edited);
            }
        }
    }
}
