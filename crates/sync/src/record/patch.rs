//! One delta, as its author has made it.

use std::cmp::Ordering;

use rs2p_base::Signature;
use rs2p_wire::{Element, RawValue, Sha256};

use crate::key::Key;
use crate::record::{Hash, Record, first};
use crate::source::Source;
use crate::stamp::Stamp;

/// A delta with its stamp. Patches are ordered like their stamps. One without entries only changes the lease.
#[derive(Clone, Debug)]
pub(crate) struct Patch {
    pub(crate) stamp: Stamp,
    /// If the author had a record of the key: the term of its base, or 0. Nodes that lack it fetch the record first.
    pub(crate) follows: Option<u64>,
    /// Two canonical maps: the new entries, and the names of the removed ones, each with `nil`.
    pub(crate) entries: RawValue,
    pub(crate) removed: RawValue,
    pub(crate) signature: Option<Box<Signature>>,
    digest: Hash,
}

/// The name of an entry. Text and bytes are the same name.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) enum Name {
    Text(Key),
    Encoded(Key),
}

impl Name {
    pub(crate) fn of(name: &Element<'_>) -> Self {
        match name.text_bytes() {
            Some(text) => Self::Text(text.into()),
            None => Self::Encoded(RawValue::canonical(name).as_bytes().into()),
        }
    }
}

impl Patch {
    pub(crate) fn new(
        key: &[u8],
        stamp: Stamp,
        follows: Option<u64>,
        [entries, removed]: [RawValue; 2],
    ) -> Self {
        let written = Record::new(Some(entries.clone()), stamp, Source::OWN);
        let mut hash = Sha256::new_with_prefix(written.digest(key));
        hash.update(removed.as_bytes());
        follows.iter().for_each(|term| hash.update(term.to_be_bytes()));
        let (stamp, digest) = (written.stamp, first(&hash.finalize()));
        Self { stamp, follows, entries, removed, signature: None, digest }
    }

    /// A patch that only changes the lease or the expiry.
    pub(crate) fn lease(key: &[u8], stamp: Stamp, follows: u64) -> Self {
        Self::new(key, stamp, Some(follows), [(); 2].map(|()| RawValue::with_entries(None, [])))
    }

    pub(crate) fn signed(self, signature: Option<Signature>) -> Self {
        Self { signature: signature.map(Box::new), ..self }
    }

    /// Each name with its new value; `None` removes the entry. If a name occurs twice, the last one counts.
    pub(crate) fn changes(&self) -> impl Iterator<Item = (Element<'_>, Option<Element<'_>>)> {
        let removed = Self::entries_of(&self.removed).map(|(name, _)| (name, None));
        removed.chain(Self::entries_of(&self.entries).map(|(name, value)| (name, Some(value))))
    }

    pub(crate) fn names(&self) -> impl Iterator<Item = Name> {
        self.changes().map(|(name, _)| Name::of(&name))
    }

    pub(crate) fn removes(&self) -> bool {
        Self::entries_of(&self.removed).next().is_some()
    }

    /// The entries of a value; none unless it is a map.
    pub(crate) fn entries_of(map: &RawValue) -> impl Iterator<Item = (Element<'_>, Element<'_>)> {
        let mut elements = if let Element::Map(it) = map.element() { Some(it) } else { None };
        std::iter::from_fn(move || elements.as_mut().and_then(|it| it.next().zip(it.next())))
    }

    /// Its bytes in a message, and some for each entry, which takes more memory than bytes.
    pub(crate) fn size(&self) -> usize {
        let signature = self.signature.as_ref().map_or(0, |_| Signature::BYTES);
        let bytes = self.entries.len() + self.removed.len() + self.stamp.owner.text().len();
        bytes + signature + AROUND + AROUND_ENTRY * self.changes().count()
    }

    /// It covers the key, and everything but the signature.
    pub(crate) fn digest(&self) -> Hash {
        self.digest
    }
}

impl Ord for Patch {
    fn cmp(&self, other: &Self) -> Ordering {
        self.stamp.cmp(&other.stamp).then_with(|| self.digest.cmp(&other.digest))
    }
}

impl PartialOrd for Patch {
    fn partial_cmp(&self, other: &Self) -> Option<Ordering> {
        Some(self.cmp(other))
    }
}

impl PartialEq for Patch {
    fn eq(&self, other: &Self) -> bool {
        self.digest == other.digest
    }
}

impl Eq for Patch {}

const AROUND: usize = 64;
const AROUND_ENTRY: usize = 32;
