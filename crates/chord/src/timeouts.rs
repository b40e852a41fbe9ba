//! The timeouts of the consensus and of its failure detector.
//!
//! Most count ticks of a timer, so that neither a clock that jumps nor a pause of this node ends them early. The safety
//! of a consistent ring depends on none of them. A wait that only one file needs stands there, and is derived from these.

use std::time::Duration;

/// The unit of all plain numbers here.
pub(crate) const TICK: Duration = Duration::from_millis(250);

// The failure detector

/// A reply is late: the request is repeated, and the peer is pinged.
pub(crate) const LATE: u32 = 2;
/// Others act on a delay: a node tells the neighbours of a silent peer, and a step of a claim that has a quorum goes on.
pub(crate) const GRACE: u32 = SUSPECT / 2;
/// A peer that owes a reply is suspect.
pub(crate) const SUSPECT: u32 = 6;
/// A dial has failed.
pub(crate) const UNREACHABLE: u32 = 8;
/// A few delays of this length in a row make an operation time out.
pub(crate) const LONG_DELAY: u32 = 10;
/// A peer answers pings, but makes no progress with a round or a step of a claim. It is replaced.
pub(crate) const STALLED: u32 = 4 * SUSPECT;
/// The longest pause between two attempts of a claim, or two polls of a replica.
pub(crate) const LONGEST_PAUSE: u32 = 8;
/// The next messages of a peer may have waited in its link during a cut.
pub(crate) const LONG_SILENCE: Duration = Duration::from_secs(3);
/// The pause after a dial has failed.
pub(crate) const REDIAL_AFTER: Duration = Duration::from_secs(5);
/// A link that no module has needed is closed.
pub(crate) const UNUSED_AFTER: Duration = Duration::from_secs(60);
/// A sign of life is fresh, and a link that closes sooner has failed. Less than the time to become suspect.
pub(crate) const RECENT: Duration = Duration::from_secs(1);
/// A ping has waited behind large messages, and its line is compared with another.
pub(crate) const PING_BLOCKED: u32 = 4;

// Claims

/// A range is out of service for one step, or for a replica that is not known to have failed.
pub(crate) const LONGEST_OUTAGE: u32 = 20 * SUSPECT;
/// Other large messages no longer excuse the missing answer to a request of a transfer.
pub(crate) const LONGEST_PAGE: u32 = 4 * LONGEST_OUTAGE;
/// A transfer that no claim has needed is forgotten.
pub(crate) const IDLE_TRANSFER: u32 = 40;
/// The records of a transfer that has ended midway stay. It is longer than its claimant avoids the receiver.
pub(crate) const INTERRUPTED_TRANSFER: u32 = 6 * IDLE_TRANSFER;
/// A leaving node waits for the proposal of a claim that it has granted.
pub(crate) const PROPOSAL_TIMEOUT: Duration = Duration::from_secs(2);
/// Other replicas are preferred to one that has stalled a claim or a write.
pub(crate) const AVOID_STALLED: Duration = Duration::from_secs(30);
/// A member that lacks room for a range is not asked for it again.
pub(crate) const AVOID_FULL: Duration = AVOID_STALLED;
/// Other replicas are preferred to one that has missed the grace period, or was unable to store.
pub(crate) const AVOID_LATE: Duration = Duration::from_secs(3);

// Claims without a quorum

/// The missing replicas are known to have failed. A node that has served alone waits as long for them at a merge.
pub(crate) const FORCE: u32 = 4;
/// No other node has reported.
pub(crate) const FORCE_ALONE: u32 = 16;
/// No report names a group.
pub(crate) const FORCE_UNKNOWN: u32 = 40;
/// An operator's decision to give up members holds.
pub(crate) const RECOVERY_TIMEOUT: Duration = Duration::from_secs(60);

// Rounds

/// A quarter longer than a lease, for clock drift. **Reads of an available ring rely on it.**
pub(crate) const LEASE_EXPIRED: u32 = 5;
/// A round that is not full follows the last one in flight.
pub(crate) const COLLECT: Duration = Duration::from_millis(10);
/// Rounds are collected for a replica that the majority does not need.
pub(crate) const COLLECT_FOR_OTHERS: Duration = Duration::from_millis(25);
/// A round is incomplete, and the owner is not ready. If no other has completed either, clients are asked to try again.
pub(crate) const ROUND_TIMEOUT: u32 = 16;

// Sick members

/// A reply has waited for the disk, which does not count as healed.
pub(crate) const LATE_DISK: u32 = LATE;
/// A reply has waited for the disk, which counts as slow.
pub(crate) const SLOW_DISK: u32 = 2 * LATE_DISK;
/// A reply has waited for the disk, which counts as failed.
pub(crate) const HUNG_DISK: u32 = 20;
/// A sick member probes its disk, and asks others whether they reach its missing replicas.
pub(crate) const PROBE_EVERY: u64 = 3;
/// A disk has worked again, and the peers are told so.
pub(crate) const HEALED: u32 = 8;
/// The answer to an indirect probe holds.
pub(crate) const INDIRECT_PROBE_LIFETIME: u64 = 12;
/// A member that has withdrawn stays away after the cause is over.
pub(crate) const FIRST_HOLD: u32 = 20;
/// The same after relapses, each of which doubles the time.
pub(crate) const LONGEST_HOLD: u32 = 4 * FIRST_HOLD;
/// A member that withdraws again within this time has a relapse.
pub(crate) const RELAPSE: Duration = Duration::from_secs(60);
