//! Locks (`docs/protocol/chord-locks.md`). The owner of a lock's record decides who holds it.
//!
//! | module | responsibility |
//! | --- | --- |
//! | `requests` | the requests of this node's user: they wait, renew and release |
//! | `grants` | this node as an owner: holders, their leases, and tokens |
//! | `queues` | the waiters at an owner |

mod grants;
mod queues;
mod requests;
mod tokens;

use std::time::Duration;

pub(crate) use self::grants::Grants;
pub(crate) use self::requests::Requests;

const SHORTEST_LEASE: Duration = Duration::from_secs(1);
const LONGEST_LEASE: Duration = Duration::from_secs(86_400);
/// How often a waiter repeats its request, which keeps it in the queue.
const POLL: Duration = Duration::from_secs(1);
