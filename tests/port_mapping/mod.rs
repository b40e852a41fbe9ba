//! Ports that a router forwards to nodes, with routers that are part of the test.
//!
//! `upnp` names its router on loopback. The others search for one, and so run in a network namespace.

mod gateway;
#[cfg(target_os = "linux")]
mod mesh;
#[cfg(target_os = "linux")]
mod pcp;
#[cfg(target_os = "linux")]
mod router;
mod upnp;

use std::time::Duration;

/// How long anything may take; far more than it does.
const DEADLINE: Duration = Duration::from_secs(60);

async fn within<T>(future: impl Future<Output = T>) -> T {
    tokio::time::timeout(DEADLINE, future).await.unwrap()
}
