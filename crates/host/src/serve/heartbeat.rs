//! Signs of life for a client, which can then tell a long command from a frozen node.

use std::sync::Arc;
use std::time::Duration;

use rs2p_control::names::HEARTBEAT;
use rs2p_control::output::Output;

use crate::node::host::Host;
use crate::streams::printer::Printer;

/// Sends a heartbeat after each interval, given in milliseconds, until the connection ends.
pub(crate) async fn send(host: Arc<Host>, printer: Printer, interval: String) {
    let interval = Duration::from_millis(interval.parse().unwrap_or(u64::MAX));
    tokio::select! {
        () = printer.closed() => {}
        // A client with a full queue has enough to read.
        () = beat(&host, interval, |event| printer.try_print(&event)) => {}
    }
}

/// Passes on a heartbeat after each interval. It never completes.
pub(super) async fn beat(host: &Host, interval: Duration, send: impl Fn(Output)) {
    loop {
        tokio::time::sleep(interval.clamp(SHORTEST, LONGEST)).await;
        // This blocks if the state machine of the node is stuck.
        host.layer.peer_count();
        send(Output::event(HEARTBEAT));
    }
}

const SHORTEST: Duration = Duration::from_millis(10);
const LONGEST: Duration = Duration::from_secs(60);
