//! The nodes that parts are fetched from.

use std::sync::{Mutex, PoisonError};

use rs2p_kad::Key;

use crate::codec::packet::Contact;

/// Nodes that are remembered.
const MAX_SOURCES: usize = 16;

/// Interval, in parts, at which a part is looked up although nodes with other parts are known. A lookup
/// finds more nodes.
const LOOKUP_EVERY: usize = 16;

/// Nodes that had parts of a link, whatever the file. Each part is requested from one of them
/// at first, without a lookup.
#[derive(Debug, Default)]
pub(crate) struct Sources {
    /// The key of the link that is fetched.
    pub(crate) link: Option<Key>,
    nodes: Mutex<Vec<Source>>,
}

#[derive(Clone, Copy, Debug)]
struct Source {
    node: Contact,
    /// Parts that it had, less those that it was asked for in vain, which count twice.
    score: i32,
}

impl Sources {
    pub(super) fn of_link(key: Key) -> Self {
        Self { link: Some(key), nodes: Mutex::default() }
    }

    /// Whether any node is known that has parts.
    pub(super) fn are_known(&self) -> bool {
        self.lock().iter().any(|source| source.score > 0)
    }

    /// Which nodes are asked for a part first: different ones for different parts, so that all have
    /// something to do.
    pub(super) fn for_part(&self, part: usize) -> Vec<Contact> {
        let sources = self.lock();
        let good: Vec<_> = sources.iter().filter(|source| source.score > 0).collect();
        if good.is_empty() || part % LOOKUP_EVERY == LOOKUP_EVERY - 1 {
            return Vec::new();
        }
        let chosen = good.iter().cycle().skip(part % good.len()).take(good.len().min(2));
        chosen.map(|source| source.node).collect()
    }

    /// A part came from a node, which may be none of those that were asked first.
    pub(super) fn note(&self, asked: &[Contact], from: Option<Contact>) {
        let Some(from) = from else { return };
        let mut sources = self.lock();
        for source in sources.iter_mut() {
            if source.node == from {
                source.score = (source.score + 1).min(10);
            } else if asked.first() == Some(&source.node) {
                source.score -= 2;
            }
        }
        if !sources.iter().any(|source| source.node == from) {
            if sources.len() == MAX_SOURCES {
                let worst = (0..sources.len()).min_by_key(|at| sources[*at].score);
                worst.map(|at| sources.swap_remove(at));
            }
            sources.push(Source { node: from, score: 1 });
        }
    }

    fn lock(&self) -> std::sync::MutexGuard<'_, Vec<Source>> {
        self.nodes.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

#[cfg(test)]
mod tests {
    use std::net::{Ipv4Addr, SocketAddr};

    use super::*;

    fn node(number: u8) -> Contact {
        Contact::new(Key::new([number; 20]), SocketAddr::new(Ipv4Addr::LOCALHOST.into(), 1))
    }

    #[test]
    fn parts_are_requested_from_all_nodes_that_have_them() {
        let sources = Sources::default();
        assert!(sources.for_part(0).is_empty());
        sources.note(&[], Some(node(1)));
        sources.note(&[], Some(node(2)));
        assert_eq!(sources.for_part(0), [node(1), node(2)]);
        assert_eq!(sources.for_part(1), [node(2), node(1)]);
        assert!(sources.for_part(15).is_empty());
        sources.note(&[node(1), node(2)], Some(node(2)));
        assert_eq!(sources.for_part(0), [node(2)]);
    }
}
