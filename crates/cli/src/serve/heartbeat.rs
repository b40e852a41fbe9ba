//! Signs of life for a client, which can then tell a long command from a frozen node.

use std::sync::Arc;
use std::time::Duration;

use crate::model::names::HEARTBEAT;
use crate::model::output::Output;
use crate::node::host::Host;
use crate::term::printer::Printer;

/// Sends a heartbeat after each interval, given in milliseconds, until the connection ends.
pub(crate) async fn send(host: Arc<Host>, printer: Printer, interval: String) {
    let interval = Duration::from_millis(interval.parse().unwrap_or(u64::MAX));
    loop {
        tokio::select! {
            () = printer.closed() => return,
            () = tokio::time::sleep(interval.clamp(SHORTEST, LONGEST)) => {}
        }
        // This blocks if the state machine of the node is stuck.
        host.layer.peer_count();
        // A client with a full queue has enough to read.
        printer.try_print(&Output::event(HEARTBEAT));
    }
}

const SHORTEST: Duration = Duration::from_millis(10);
const LONGEST: Duration = Duration::from_secs(60);
