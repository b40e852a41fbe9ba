//! Options of a single write.

use std::time::Duration;

/// How a key is written.
///
/// ```
/// use std::time::Duration;
/// use rs2p_sync::WriteOptions;
///
/// let session = WriteOptions::new().expire_after(Duration::from_secs(60));
/// ```
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct WriteOptions {
    pub(crate) lease: Option<Duration>,
    pub(crate) expiry: Option<Expiry>,
    pub(crate) force: bool,
    pub(crate) room: Room,
    /// Whether it ranks below all other writes.
    pub(crate) is_default: bool,
    /// The token of a registration.
    pub(crate) holder: Option<u64>,
}

/// Which limits of the whole dictionary apply to a write.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(crate) enum Room {
    #[default]
    Usual,
    /// The limits for what several nodes have written while they were apart.
    Merged,
}

/// When a value expires.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Expiry {
    After(Duration),
    /// In seconds since the Unix epoch.
    At(u64),
    /// After as long as the value that it replaces.
    #[cfg_attr(not(feature = "net"), expect(dead_code, reason = "for `Typed`"))]
    Restarted,
}

impl WriteOptions {
    /// A lease of the configured duration, and a value that stays.
    #[must_use]
    pub fn new() -> Self {
        Self::default()
    }

    /// Leases the key for this long instead: from one second to
    /// [one day](crate::SyncConfig::LONGEST_LEASE), in whole seconds. No effect in networks without leases.
    #[must_use]
    pub fn lease(mut self, lease: Duration) -> Self {
        self.lease = Some(lease);
        self
    }

    /// Deletes the value after this long, unless it is written again. The time is rounded up to whole seconds, and
    /// the value expires when a second begins. Legacy peers keep it.
    #[must_use]
    pub fn expire_after(mut self, ttl: Duration) -> Self {
        self.expiry = Some(Expiry::After(ttl));
        self
    }

    /// Writes the key even if another node has its lease. Legacy peers ignore the write until the lease has
    /// ended.
    #[must_use]
    pub fn force(mut self) -> Self {
        self.force = true;
        self
    }
}
