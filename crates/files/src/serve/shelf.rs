//! What a node holds.

use std::collections::{BTreeMap, BTreeSet, VecDeque};
use std::path::{Path, PathBuf};
use std::sync::Arc;

use rs2p_base::NodeId;

use crate::event::Held;
use crate::layout::Head;
use crate::link::{Link, Secret, Topic};
use crate::manifest::Manifest;
use crate::message::Access;
use crate::paths::Paths;
use crate::storage::Source;

pub(crate) struct Item {
    secret: Secret,
    pub(crate) head: Head,
    pub(crate) manifest: Arc<Manifest>,
    pub(crate) source: Arc<dyn Source>,
    pub(crate) path: PathBuf,
    pub(crate) missing: Paths,
    /// The entries whose files have failed since the scan.
    failed: BTreeSet<u32>,
}

impl Item {
    pub(crate) fn new(
        head: Head,
        manifest: Arc<Manifest>,
        source: Arc<dyn Source>,
        path: PathBuf,
    ) -> Self {
        Self {
            secret: head.secret(),
            missing: source.missing(),
            failed: BTreeSet::new(),
            head,
            manifest,
            source,
            path,
        }
    }

    pub(crate) const fn secret(&self) -> Secret {
        self.secret
    }
}

#[derive(Default)]
pub(crate) struct Shelf {
    items: BTreeMap<Topic, Item>,
    /// The items that the node has fetched and not shared, oldest first.
    fetched: VecDeque<Topic>,
}

impl Shelf {
    /// Fetched items, and the bytes of their manifests. The oldest ones give way.
    const MAX_FETCHED: usize = 256;
    const MAX_FETCHED_BYTES: usize = Manifest::MAX_BYTES;

    /// Replaces an earlier share of the path. Content that the node has fetched keeps its link.
    pub(crate) fn share(&mut self, mut item: Item) -> Link {
        let is_equal = |(topic, it): &(&Topic, &Item)| {
            it.head.content() == item.head.content()
                && (it.path == item.path || self.fetched.contains(topic))
        };
        if let Some((_, equal)) = self.items.iter().find(is_equal) {
            (item.secret, item.head) = (equal.secret, equal.head.clone());
        }
        let (link, topic) = (Link::new(item.secret), item.secret.topic());
        self.items.retain(|topic, it| it.path != item.path || self.fetched.contains(topic));
        self.fetched.retain(|it| *it != topic);
        self.items.insert(topic, item);
        link
    }

    /// Adds a fetched copy, unless the node shares the original.
    pub(crate) fn keep(&mut self, item: Item) {
        let topic = item.secret.topic();
        if self.items.contains_key(&topic) && !self.fetched.contains(&topic) {
            return;
        }
        self.remove(&topic);
        self.items.insert(topic, item);
        self.fetched.push_back(topic);
        while self.is_full()
            && let Some(oldest) = self.fetched.pop_front()
        {
            self.items.remove(&oldest);
        }
    }

    fn is_full(&self) -> bool {
        let fetched = self.fetched.iter().filter_map(|topic| self.items.get(topic));
        self.fetched.len() > Self::MAX_FETCHED
            || fetched.map(|it| it.manifest.as_bytes().len()).sum::<usize>()
                > Self::MAX_FETCHED_BYTES
    }

    pub(crate) fn remove(&mut self, topic: &Topic) -> Option<Item> {
        self.fetched.retain(|it| it != topic);
        self.items.remove(topic)
    }

    /// Returns whether the node held anything at this path.
    pub(crate) fn remove_path(&mut self, path: &Path) -> bool {
        let before = self.items.len();
        self.items.retain(|_, item| item.path != path);
        self.fetched.retain(|topic| self.items.contains_key(topic));
        self.items.len() < before
    }

    /// Returns whether that is news.
    pub(crate) fn fail(&mut self, topic: &Topic, entry: u32) -> bool {
        self.items.get_mut(topic).is_some_and(|it| it.failed.insert(entry))
    }

    pub(crate) fn get(&self, topic: &Topic) -> Option<&Item> {
        self.items.get(topic)
    }

    /// The item, if the node has proved that it knows the link.
    pub(crate) fn open(&self, node: NodeId, access: &Access) -> Option<&Item> {
        self.get(&access.topic).filter(|item| item.secret.admits(node, &access.token))
    }

    /// Ordered by path.
    pub(crate) fn list(&self) -> Vec<Held> {
        let held = |Item { secret, manifest, path, .. }: &Item| Held {
            link: Link::new(*secret),
            path: path.clone(),
            size: manifest.size(),
            files: manifest.files(),
        };
        let mut all: Vec<_> = self.items.values().map(held).collect();
        all.sort_by(|one, other| one.path.cmp(&other.path));
        all
    }
}
