//! The parameters of each kind of fault. A [`Fault`](crate::Fault) holds one of these types.

mod bridge;
mod byzantine;
mod churn;
mod corrupt;
mod crash;
mod datagrams;
mod disk;
mod duplicate;
mod flap;
mod hang;
mod pair;
mod partition;
mod pause;
mod power;
mod restore;
mod skew;
mod slow;
mod traffic;

pub use bridge::Bridge;
pub use byzantine::Byzantine;
pub use churn::Churn;
pub use corrupt::Corrupt;
pub use crash::Crash;
pub use datagrams::Datagrams;
pub use disk::Disk;
pub use duplicate::Duplicate;
pub use flap::Flap;
pub use hang::Hang;
pub use pair::Pair;
pub use partition::Partition;
pub use pause::Pause;
pub use power::Power;
pub use restore::Restore;
pub use skew::{Drift, Skew};
pub use slow::Slow;
pub use traffic::{Break, Delay, Narrow, Tail};
