//! The members of a reply to a request.

use std::net::IpAddr;

use base64::Engine as _;
use base64::engine::general_purpose::STANDARD;
use bytes::Bytes;
use rs2p_kad::Key;
use serde_json::Value;

use super::nodes::{read_compact, read_nodes, write_compact, write_node};
use super::{
    Contact, Entry, INLINE, NODES, TIME, TOKEN, TransferId, bytes, common, read_entries,
    read_token, short_text, write_token,
};
use crate::codec::compact::{Body, Compact, Holding, Report};
use crate::codec::datagram::{self, Object};
use crate::codec::decline::Decline;
use crate::codec::tokens::Token;
use crate::codec::version::{self, EXTENDED, PROTOCOL_VERSION, SEEN_FROM};

/// What a reply says beside who sent it.
#[derive(Debug, Default)]
pub(crate) struct Answer {
    pub(crate) nodes: Option<Vec<Contact>>,
    pub(crate) entries: Option<Vec<Entry>>,
    pub(crate) transfer: Option<TransferId>,
    pub(crate) value: Option<Bytes>,
    pub(crate) kept: bool,
    pub(crate) extended: bool,
    /// From where the question came.
    pub(crate) seen_from: Option<IpAddr>,
    /// For further requests of the same node.
    pub(crate) token: Option<Token>,
    /// What the sender's clock shows, in seconds.
    pub(crate) time: Option<i64>,
    /// Why a value is not stored.
    pub(crate) declined: Option<Decline>,
    /// The nodes that have announced the key. A list, also an empty one, shows that the sender
    /// accepts announcements.
    pub(crate) sharers: Option<Vec<Contact>>,
    /// Whether the sender knows the compact calls.
    pub(crate) knows_compact: bool,
    /// The reply to a compact call, which has no other members but the token.
    pub(crate) report: Option<Report>,
}

impl Answer {
    /// The reply to a compact call.
    pub(crate) fn of_report(report: Report, token: Token) -> Self {
        let holding = report.holding();
        Self {
            kept: holding == Some(Holding::Has),
            declined: if let Some(Holding::Declines(reason)) = holding {
                Some(reason)
            } else {
                None
            },
            seen_from: if let Report::SeenFrom(ip) = report { Some(ip) } else { None },
            extended: true,
            knows_compact: true,
            token: Some(token),
            report: Some(report),
            ..Self::default()
        }
    }

    /// Adds so many seconds to the timestamps of the entries.
    pub(crate) fn shift_stamps(&mut self, seconds: i64) {
        for entry in self.entries.iter_mut().flatten() {
            entry.stamp = entry.stamp.map(|stamp| stamp + seconds as f64);
        }
    }

    /// As a datagram of at most so many bytes: compressed, without the value, and with fewer nodes or
    /// entries, if it would be longer. Nothing if even that is too long.
    pub(crate) fn write_within(
        &mut self,
        own: &Key,
        request_id: &Value,
        limit: usize,
    ) -> Option<Bytes> {
        if let Some(report) = self.report.clone() {
            let (request_id, token) = (super::key(request_id)?, self.token?);
            let reply = Compact { request_id, token, sender: *own, body: Body::Report(report) };
            return Some(reply.write()).filter(|datagram| datagram.len() <= limit);
        }
        loop {
            let object = self.object(own, request_id.clone());
            let mut datagram = datagram::encode(&object);
            if datagram.len() > limit {
                datagram = datagram::compress(&object);
            }
            let Some(excess) = datagram.len().checked_sub(limit + 1) else {
                return Some(datagram);
            };
            let dropped = excess / LONGEST_ITEM + 1;
            let nodes = self.nodes.as_mut().filter(|nodes| nodes.len() > 1);
            let entries = self.entries.as_mut().filter(|entries| entries.len() > 1);
            match (self.value.take(), nodes, entries) {
                (Some(_), ..) => {}
                (None, Some(nodes), _) => {
                    nodes.truncate(nodes.len().saturating_sub(dropped).max(1))
                }
                (None, None, Some(entries)) => {
                    entries.truncate(entries.len().saturating_sub(dropped).max(1));
                }
                (None, None, None) => {
                    self.sharers.as_mut()?.pop()?;
                }
            }
        }
    }

    /// As a datagram, to the request with this id.
    #[cfg(test)]
    pub(crate) fn write(&self, own: &Key, request_id: Value) -> Bytes {
        datagram::encode(&self.object(own, request_id))
    }

    fn object(&self, own: &Key, request_id: Value) -> Object {
        let mut object = common(own);
        object.insert("reply_id".into(), request_id);
        if let Some(nodes) = &self.nodes {
            if self.extended {
                insert_compact(&mut object, [NODES, NODES_V6], nodes);
            } else {
                object.insert("nodes".into(), nodes.iter().map(write_node).collect());
            }
        }
        if let Some(entries) = &self.entries {
            object.insert("vals".into(), entries.iter().map(Entry::write).collect());
        }
        if let Some(transfer) = &self.transfer {
            object.insert("xferid".into(), transfer.as_str().into());
        }
        if let Some(value) = &self.value {
            object.insert(INLINE.into(), STANDARD.encode(value).into());
        }
        if self.kept {
            object.insert(KEPT.into(), true.into());
        }
        if self.extended {
            object.insert(EXTENDED.into(), PROTOCOL_VERSION.into());
            if self.knows_compact {
                object.insert(CALLS.into(), 1.into());
            }
            if let Some(ip) = self.seen_from {
                object.insert(SEEN_FROM.into(), ip.to_string().into());
            }
            if let Some(token) = self.token {
                object.insert(TOKEN.into(), write_token(token));
            }
            if let Some(time) = self.time {
                object.insert(TIME.into(), time.into());
            }
            if let Some(reason) = self.declined {
                object.insert(REFUSED.into(), reason.word().into());
            }
            if let Some(sharers) = &self.sharers {
                insert_compact(&mut object, SHARERS, sharers);
            }
        }
        object
    }

    /// The entries that a request for values has asked for. Legacy peers also list other indices.
    pub(crate) fn entries_of(&self, key: Key, index: Option<Key>) -> impl Iterator<Item = Entry> {
        let is_wanted = move |entry: &Entry| {
            entry.id.key == key && index.is_none_or(|index| index == entry.id.index)
        };
        self.entries.iter().flatten().copied().filter(is_wanted)
    }

    /// Parses a reply. `nodes` and `entries` are `None` if they are missing or contain an invalid
    /// item: like legacy peers, the node discards the whole list.
    pub(crate) fn read(body: &Object) -> Self {
        let version = version::announced(body);
        // A later version may give these members another meaning.
        let is_later = version > Some(PROTOCOL_VERSION);
        let extension = |member| if is_later { None } else { body.get(member) };
        Self {
            nodes: match extension(NODES) {
                Some(nodes) => read_compact(nodes, body.get(NODES_V6)),
                None => body.get("nodes").and_then(read_nodes),
            },
            entries: body.get("vals").and_then(read_entries),
            transfer: body.get("xferid").and_then(short_text),
            value: extension(INLINE).and_then(bytes),
            kept: extension(KEPT) == Some(&Value::Bool(true)),
            extended: version == Some(PROTOCOL_VERSION),
            seen_from: extension(SEEN_FROM).and_then(|ip| ip.as_str()?.parse().ok()),
            token: extension(TOKEN).and_then(read_token),
            time: extension(TIME).and_then(Value::as_i64),
            declined: extension(REFUSED).and_then(Value::as_str).and_then(Decline::read),
            knows_compact: extension(CALLS).is_some() && version == Some(PROTOCOL_VERSION),
            report: None,
            sharers: extension(SHARERS[0]).and_then(|v4| read_compact(v4, body.get(SHARERS[1]))),
        }
    }
}

/// Adds the members for nodes of the two IP versions; the second one only if it has any.
fn insert_compact(object: &mut Object, members: [&str; 2], nodes: &[Contact]) {
    let (v4, v6) = write_compact(nodes);
    object.insert(members[0].into(), v4.into());
    if !v6.is_empty() {
        object.insert(members[1].into(), v6.into());
    }
}

/// The member by which a node shows that it knows the compact calls.
const CALLS: &str = "rs2p_calls";
/// The member with nodes that are reached over IPv6, which have 38 bytes each.
const NODES_V6: &str = "rs2p_nodes6";

/// The members with the sharers of a key, in the form of nodes.
const SHARERS: [&str; 2] = ["rs2p_sharers", "rs2p_sharers6"];

/// The member by which a reply to a store says that the value is kept already.
const KEPT: &str = "rs2p_kept";

/// The member by which a reply to a store says why the value is not wanted.
const REFUSED: &str = "rs2p_refused";

/// Bytes that a node or an entry takes in an answer at most.
const LONGEST_ITEM: usize = 160;
