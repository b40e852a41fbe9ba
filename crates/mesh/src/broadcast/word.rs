//! The notices by which two peers maintain the tree and repair losses: see `docs/protocol/mesh.md`.

use rs2p_base::{LinkId, Time};
use rs2p_wire::{Element, IdEncoding, Limits, Message};

use super::ledger::{Head, MAX_SERIES, SERIES_PER_HASH};
use super::number::{MAX_NUMBER, Mark, Series};
use super::seen::Prefix;
use super::tree::{Position, Stance};
use crate::context::Cx;
use crate::messages::NOTICE;

/// A notice about broadcasts.
#[derive(Debug, PartialEq, Eq)]
pub(super) enum Word {
    /// The sender's place in the tree has changed.
    Stance(Option<Stance>),
    /// The sender has these broadcasts.
    Have(Offered),
    /// The sender lacks the broadcasts that were offered at these places.
    Ask(Vec<u64>),
    /// Hashes of the sender's heads.
    Summary(Vec<u64>),
    /// These broadcasts exist.
    Heads(Vec<Head>),
    /// The sender wants an offer of the broadcasts that were written since this time, but before this link.
    Recall(Time),
}

/// A batch of ids.
#[derive(Debug, Default, PartialEq, Eq)]
pub(super) struct Offered {
    /// The place from which the others count.
    pub(super) base: u64,
    /// What the broadcasts weigh together.
    pub(super) weight: usize,
    pub(super) ids: Vec<(u16, Prefix)>,
}

impl Word {
    /// The most ids, places or heads in one notice.
    pub(super) const MAX_ITEMS: usize = 256;

    /// Returns `None` for an invalid notice, and for one of another kind.
    pub(super) fn read(message: &Message, limits: &Limits) -> Option<Self> {
        let packets = Vec::from_iter(message.elements(limits).ok()?.skip(1).take(6));
        let number = |index: usize| packets.get(index).and_then(Element::as_u64);
        let list = packets.last();
        Some(match number(0)? {
            8 if packets.len() == 1 => Self::Stance(None),
            8 => {
                let root = (Time::from_millis(number(1)?), number(2)?.try_into().ok()?);
                let position = Position { root, distance: number(3)?.try_into().ok()? };
                let (is_child, is_spare) = (number(4)? != 0, number(5)? & 1 != 0);
                let is_needed = number(5)? & 2 != 0;
                Self::Stance(Some(Stance { position, is_child, is_spare, is_needed }))
            }
            9 => {
                let id = |[high, low, id @ ..]: [u8; 18]| (u16::from_be_bytes([high, low]), id);
                let ids = read_list(list?, Self::MAX_ITEMS, id)?;
                Self::Have(Offered { base: number(1)?, weight: number(2)?.try_into().ok()?, ids })
            }
            10 => Self::Ask(read_list(list?, Self::MAX_ITEMS, u64::from_be_bytes)?),
            11 => {
                Self::Summary(read_list(list?, MAX_SERIES / SERIES_PER_HASH, u64::from_be_bytes)?)
            }
            12 => Self::Heads(read_list(list?, Self::MAX_ITEMS, read_head)?),
            13 => Self::Recall(Time::from_millis(number(1)?)),
            _ => return None,
        })
    }

    pub(super) fn send(&self, cx: &mut Cx, now: Time, link: LinkId) {
        let (numbers, list) = self.packets();
        let elements = 1 + numbers.len() + usize::from(!list.is_empty());
        let mut writer = cx.whisper_writer(now, IdEncoding::Bin, elements, 32 + list.len());
        writer.unsigned(NOTICE.into());
        numbers.into_iter().for_each(|number| writer.unsigned(number));
        if !list.is_empty() {
            writer.binary(&list);
        }
        cx.send_written(now, link, writer);
    }

    /// Numbers, of which the first is the kind, and a list.
    fn packets(&self) -> (Vec<u64>, Vec<u8>) {
        let bytes = |words: &[u64]| Vec::from_iter(words.iter().flat_map(|it| it.to_be_bytes()));
        match self {
            Self::Stance(None) => (vec![8], Vec::new()),
            Self::Stance(Some(Stance { position, is_child, is_spare, is_needed })) => {
                let Position { root: (planted, instance), distance } = *position;
                let mut numbers = vec![8, planted.as_millis(), instance.into(), distance.into()];
                numbers.push(u64::from(*is_child));
                numbers.push(u64::from(*is_spare) | u64::from(*is_needed) << 1);
                (numbers, Vec::new())
            }
            Self::Have(Offered { base, weight, ids }) => {
                let mut list = Vec::with_capacity(18 * ids.len());
                for (offset, id) in ids {
                    list.extend_from_slice(&offset.to_be_bytes());
                    list.extend_from_slice(id);
                }
                (vec![9, *base, *weight as u64], list)
            }
            Self::Ask(places) => (vec![10], bytes(places)),
            Self::Summary(hashes) => (vec![11], bytes(hashes)),
            Self::Heads(heads) => {
                let words = |Head { series, first, last }: &Head| {
                    let [began, ended] = [first, last].map(|mark| mark.written.as_millis());
                    [series.0, first.number, began, last.number, ended]
                };
                (vec![12], bytes(&Vec::from_iter(heads.iter().flat_map(words))))
            }
            Self::Recall(since) => (vec![13, since.as_millis()], Vec::new()),
        }
    }
}

/// Reads from one to `most` items of `N` bytes.
fn read_list<const N: usize, T>(
    list: &Element<'_>,
    most: usize,
    read: impl Fn([u8; N]) -> T,
) -> Option<Vec<T>> {
    let (items, []) = list.text_bytes()?.as_chunks() else { return None };
    (1..=most).contains(&items.len()).then(|| items.iter().copied().map(read).collect())
}

fn read_head(bytes: [u8; 40]) -> Head {
    let word = |index: usize| u64::from_be_bytes(bytes.as_chunks().0[index]);
    let mark =
        |at| Mark { number: word(at).min(MAX_NUMBER), written: Time::from_millis(word(at + 1)) };
    Head { series: Series(word(0)), first: mark(1), last: mark(3) }
}

#[cfg(test)]
mod tests {
    use rs2p_wire::{MainFlag, Value};

    use super::*;
    use crate::messages::payload;

    fn message(word: &Word) -> Message {
        let ((numbers, list), limits) = (word.packets(), Limits::default());
        let list = (!list.is_empty()).then_some(Value::Binary(list));
        let payload = payload(NOTICE, numbers.into_iter().map(Value::from).chain(list));
        Message::encode(MainFlag::Whisper, IdEncoding::Bin, "2", 1, &payload, &limits).unwrap()
    }

    #[test]
    fn notices_have_these_bytes() {
        let position = Position { root: (Time::from_millis(7), 6), distance: 5 };
        let mark = |number| Mark { number, written: Time::from_millis(number + 1) };
        let head = Head { series: Series(1), first: mark(2), last: mark(4) };
        let words = [1_u64, 2, 3, 4, 5].map(u64::to_be_bytes).concat();
        let golden: [(Word, &[u8]); 7] = [
            (Word::Stance(None), b"#\x08"),
            (
                Word::Stance(Some(Stance {
                    position,
                    is_child: true,
                    is_spare: false,
                    is_needed: true,
                })),
                b"#\x08\x07\x06\x05\x01\x02",
            ),
            (
                Word::Have(Offered { base: 1, weight: 2, ids: vec![(3, *b"0123456789abcdef")] }),
                b"#\x09\x01\x02\xc4\x12\0\x030123456789abcdef",
            ),
            (Word::Ask(vec![4]), b"#\x0a\xc4\x08\0\0\0\0\0\0\0\x04"),
            (Word::Summary(vec![4]), b"#\x0b\xc4\x08\0\0\0\0\0\0\0\x04"),
            (Word::Heads(vec![head]), &[b"#\x0c\xc4\x28", &words[..]].concat()),
            (Word::Recall(Time::from_millis(7)), b"#\x0d\x07"),
        ];
        for (word, bytes) in golden {
            let message = message(&word);
            assert_eq!(&message.body()[6..], bytes);
            assert_eq!(Word::read(&message, &Limits::default()), Some(word));
        }
    }

    #[test]
    fn an_empty_list_and_a_long_one_are_invalid() {
        for word in [Word::Summary(Vec::new()), Word::Ask(vec![1; Word::MAX_ITEMS + 1])] {
            assert_eq!(Word::read(&message(&word), &Limits::default()), None);
        }
    }
}
