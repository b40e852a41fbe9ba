//! Fencing tokens: the network time in milliseconds, followed by random bits.

use std::time::Duration;

use rand::Rng as _;

use crate::context::Cx;

/// They distinguish nodes that cannot reach each other. Tokens stay below 2^63 until the year 2109.
const RANDOM_BITS: u32 = 21;
/// Tokens that are dated further ahead come from a wrong clock, and later tokens do not follow them.
const MAX_AHEAD: Duration = Duration::from_secs(24 * 3_600);

/// A new token above `highest`.
pub(super) fn after(cx: &mut Cx<'_>, highest: u64) -> u64 {
    let millis = cx.network_time().as_millis().max((highest >> RANDOM_BITS) + 1);
    (millis << RANDOM_BITS) | (cx.rng().next_u64() >> (u64::BITS - RANDOM_BITS))
}

/// The highest token that later tokens follow.
pub(super) fn ceiling(cx: &Cx<'_>) -> u64 {
    (cx.network_time() + MAX_AHEAD).as_millis() << RANDOM_BITS
}
