//! Runs real processes in tests and benchmarks. This crate is no public API.
//!
//! A [`Process`] ends its child when it is dropped. A [`Node`] is a process of the program `rs2p`, and
//! [`Http`] a client of its HTTP interface. A [`Namespace`] is a network from which no packet can leave.
//! [`until`] waits for a condition. Every wait has a deadline, and panics after it.

mod http;
mod namespace;
mod node;
mod process;
mod wait;

pub use http::{Events, Http, Response};
pub use namespace::{Namespace, skip};
pub use node::{Node, rs2p};
pub use process::{Process, feed, lines, run, through, try_run};
pub use wait::{Attempt, DEADLINE, now, try_until, until, until_within};
