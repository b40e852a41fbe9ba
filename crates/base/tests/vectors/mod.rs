//! What py2p 0.7.878 and js2p 0.7.870 really do, held against ids, handshakes and links.
//!
//! The numbers of cases are asserted, so that a file cut short does not pass for a good one.

#![expect(
    clippy::unwrap_used,
    clippy::panic,
    reason = "a vector that cannot be read fails its test"
)]

mod for_a_peer;
mod for_a_reference;
mod golden;
mod ids;
#[path = "../../../../tests/vectors/reader.rs"]
mod reader;
mod rules;
mod transcript;

use reader::{cases, load, text};
