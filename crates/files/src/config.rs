//! The options of a node.

use std::time::Duration;

/// Options of [`Files`](crate::Files).
#[derive(Clone, Debug)]
#[non_exhaustive]
pub struct FilesConfig {
    /// Whether the node serves its fetched copies to other holders of their links. Default `true`.
    pub serves_fetched: bool,
    /// How long a fetch waits for its first holder. Default 20 s.
    pub search_timeout: Duration,
    /// How long a fetch waits for data after it has had a holder. Default 60 s.
    pub idle_timeout: Duration,
}

impl Default for FilesConfig {
    fn default() -> Self {
        Self {
            serves_fetched: true,
            search_timeout: Duration::from_secs(20),
            idle_timeout: Duration::from_secs(60),
        }
    }
}
