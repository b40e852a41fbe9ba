//! The options of a node.

use std::time::Duration;

/// Options of [`Files`](crate::Files).
///
/// # Limits
///
/// Only a node that has a link can make a holder read or keep anything.
///
/// | limit | default | reason for the default | if exceeded | counter |
/// | --- | --- | --- | --- | --- |
/// | length of a request, and of its answer | 128 KiB | other messages do not wait long | the message is ignored | |
/// | unanswered requests of a peer | 256 | twice what a receiver sends | they are dropped; the peer repeats them | `limit="files.requests"` |
/// | bytes that a holder reads ahead | about 1 MiB for each peer, 16 MiB in all; 8 reads at a time | keeps a disk and a link busy | peers take turns | |
/// | time that a peer reads no answer | 10 s | its answers take memory | its requests are dropped | |
/// | answers to searches | in 250 ms, one for each node and link, and 1,024 in all; 64 wait for a connection | any member can repeat a search | there is no answer; the node searches again | |
/// | parts that a fetch has requested and not written | 16 MiB | twice the largest window | it waits for its disk | |
/// | holders that a fetch has excluded | 64 | | it fails (`Changed`) | |
/// | wait for a first holder (`search_timeout`), and for data (`idle_timeout`) | 20 s, 60 s | a holder can restart | the fetch fails, and can be resumed | |
/// | fetched links that a node serves (`serves_fetched`) | 256, with 64 MiB of manifests | they are in memory | it stops serving the oldest | |
///
/// A scan records up to 2^20 holes, and treats further ones as data. A fetch keeps five files and
/// directories open between its writes, and a share none. A fetch tries 100 numbers for a name that
/// is taken.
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
