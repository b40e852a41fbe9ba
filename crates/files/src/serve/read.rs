//! Reads the pieces that a peer has requested. It runs outside the node's lock.

use std::sync::Arc;

use bytes::Bytes;
use rs2p_base::NodeId;

use super::shelf::Item;
use crate::error::ShareError;
use crate::layout::Area;
use crate::link::Topic;
use crate::message::{MAX_STATES, Message, Refusal, Want};
use crate::storage::Source;

/// The next requests of one peer.
pub(crate) struct Read {
    pub(super) peer: NodeId,
    pub(super) pieces: Vec<Piece>,
}

pub(super) enum Piece {
    Known(Message),
    Unread(Want, Arc<dyn Source>),
}

pub(crate) struct ReadDone {
    pub(super) peer: NodeId,
    pub(super) answers: Vec<Message>,
    pub(super) failures: Vec<(Topic, Arc<dyn Source>, ShareError)>,
    /// Files that have failed alone.
    pub(super) lacking: Vec<(Topic, u32, ShareError)>,
}

impl Piece {
    /// `item` is `None` if the peer has no access.
    pub(super) fn new(want: Want, item: Option<&Item>) -> Self {
        let Want { number, area, offset, length, .. } = want;
        let is_within = |len: u64| offset.checked_add(length as u64).is_some_and(|end| end <= len);
        let slice = |all: &Bytes| {
            Self::Known(Message::Data {
                number,
                bytes: all.slice(offset as usize..).split_to(length),
            })
        };
        match (item, area) {
            (Some(item), Area::Stream) if is_within(item.manifest.stream_len()) => {
                Self::Unread(want, item.source.clone())
            }
            (Some(item), Area::States)
                if length <= MAX_STATES && is_within(item.manifest.entries().len() as u64) =>
            {
                Self::Unread(want, item.source.clone())
            }
            (Some(item), Area::Manifest) if is_within(item.manifest.as_bytes().len() as u64) => {
                slice(item.manifest.as_bytes())
            }
            (Some(Item { hashes: Some((_, table)), .. }), Area::Hashes)
                if is_within(table.0.len() as u64) =>
            {
                slice(&table.0)
            }
            _ => Self::Known(Message::Refused { number, reason: Refusal::Unknown }),
        }
    }
}

impl Read {
    pub(crate) fn run(self) -> ReadDone {
        let (mut answers, mut failures, mut lacking) = (Vec::new(), Vec::new(), Vec::new());
        for piece in self.pieces {
            let answer = match piece {
                Piece::Known(answer) => answer,
                Piece::Unread(Want { access, number, area, offset, length, .. }, source) => {
                    let (topic, mut bytes) = (access.topic, vec![0; length]);
                    let read = match area {
                        Area::States => {
                            source.states(offset as usize, &mut bytes).map(|()| Vec::new())
                        }
                        _ => source.read_rest(offset, &mut bytes),
                    };
                    match read {
                        Ok(failed) => {
                            let entries = failed.iter().flat_map(|it| it.0.to_be_bytes()).collect();
                            answers.extend(
                                (!failed.is_empty()).then_some(Message::Lacks { topic, entries }),
                            );
                            lacking
                                .extend(failed.into_iter().map(|(entry, why)| (topic, entry, why)));
                            Message::Data { number, bytes: Bytes::from(bytes) }
                        }
                        Err(error) => {
                            failures.push((topic, source, error));
                            Message::Refused { number, reason: Refusal::Unreadable }
                        }
                    }
                }
            };
            answers.push(answer);
        }
        ReadDone { peer: self.peer, answers, failures, lacking }
    }
}
