//! The calls that go on after their reply: watches.

use futures_util::StreamExt as _;
use rs2p_control::calls::End;
use rs2p_control::output::Output;
use tokio::sync::oneshot;

use super::Connection;
use super::outbox::Frame;
use crate::node::watch::Subscription;

/// Sends the reply and all events but `end`.
pub(super) async fn follow(
    id: u64,
    connection: &Connection,
    reply: Output,
    events: Subscription,
    cancelled: oneshot::Receiver<()>,
) -> End {
    // If a line cannot be sent, the connection ends all its calls.
    connection.outbox.send(Frame::of(id, reply)).await;
    tokio::select! {
        biased;
        cancelled = cancelled => match cancelled {
            Ok(()) => End::default(),
            Err(_) => End::because("the client has closed the connection"),
        },
        () = connection.host.ending() => End::because("the node stops"),
        end = report(id, connection, events) => end,
    }
}

async fn report(id: u64, connection: &Connection, mut events: Subscription) -> End {
    while let Some(event) = events.next().await {
        let is_last = event.is("missed") && event.get("reason").is_some();
        connection.outbox.send(Frame::of(id, event)).await;
        if is_last {
            return End::because("changes were missed");
        }
    }
    End::because("the watch has ended")
}
