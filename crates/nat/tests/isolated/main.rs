//! Tests with a relay and a router of their own.
//!
//! iroh contacts the machine's router and name servers. Each test therefore runs in a
//! network namespace from which no packet can leave.

#![cfg(target_os = "linux")]
#![expect(clippy::unwrap_used, reason = "a test that cannot go on fails")]

mod relay;
mod route;
mod router;

use std::time::Duration;

use rs2p_testkit::Namespace;

/// Far more than anything here takes.
const SOON: Duration = Duration::from_secs(60);

/// Runs `test` in a new process with a network of its own, whose only machine is also its default gateway.
fn isolated(test: impl Future<Output = ()>) {
    let setup = format!("{}; ip route add default via 10.9.0.1", Namespace::ONE_ADDRESS);
    if Namespace::is_inside(&setup) {
        tokio::runtime::Runtime::new().unwrap().block_on(test);
    }
}
