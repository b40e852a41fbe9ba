//! The golden bytes: what py2p 0.7.878 and js2p 0.7.870 really write and read.
//!
//! Each file's number of cases is asserted, so that a file cut short does not pass for a good one.

#![expect(
    clippy::unwrap_used,
    clippy::panic,
    reason = "a vector that cannot be read fails its test"
)]

mod compressed;
mod ids;
mod messages;
#[path = "../../../../tests/vectors/reader.rs"]
mod reader;
mod tagged;
mod unusual;

use reader::{cases, load, text};
use serde_json::Value as Json;

fn bytes(case: &Json, key: &str) -> Vec<u8> {
    hex::decode(text(case, key)).unwrap()
}
