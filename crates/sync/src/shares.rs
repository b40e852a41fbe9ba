//! How much of the dictionary came from where, so that nobody can fill it alone.

use std::collections::BTreeMap;

use rs2p_base::NodeId;

use crate::key::position;

/// Who brought a record: a digest of the host at the other end of a link, or of the id of a member.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) struct Source(u64);

impl Source {
    /// This node: its user, or its file.
    pub(crate) const OWN: Self = Self(0);

    /// The peers at this host.
    pub(crate) fn host(host: &str) -> Self {
        Self(position(host.as_bytes()).max(1))
    }

    /// A peer that has proved the network key. Several can share the address of a proxy.
    pub(crate) fn member(id: NodeId) -> Self {
        Self::host(&id.to_string())
    }
}

/// What one source has brought, as far as it is still there.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(crate) struct Share {
    pub(crate) records: usize,
    pub(crate) bytes: usize,
}

/// The shares of all sources that have one.
#[derive(Debug, Default)]
pub(crate) struct Shares(BTreeMap<Source, Share>);

impl Shares {
    pub(crate) fn of(&self, source: Source) -> Share {
        self.0.get(&source).copied().unwrap_or_default()
    }

    pub(crate) fn add(&mut self, source: Source, bytes: usize) {
        if source != Source::OWN {
            let share = self.0.entry(source).or_default();
            share.records += 1;
            share.bytes += bytes;
        }
    }

    pub(crate) fn take(&mut self, source: Source, bytes: usize) {
        if let Some(share) = self.0.get_mut(&source) {
            share.records -= 1;
            share.bytes -= bytes;
            if share.records == 0 {
                self.0.remove(&source);
            }
        }
    }
}
