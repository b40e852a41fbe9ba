//! A long line on loopback: a relay that delays all bytes, and limits no rate.

use std::io;
use std::net::SocketAddr;
use std::time::Duration;

use tokio::io::{AsyncReadExt as _, AsyncWriteExt as _};
use tokio::net::tcp::{OwnedReadHalf, OwnedWriteHalf};
use tokio::net::{TcpListener, TcpStream};
use tokio::sync::mpsc;
use tokio::time::{Instant, sleep_until};

/// The addresses at which members are reached with this round trip. The relays end with the runtime.
pub(crate) async fn lead_to(
    members: &[SocketAddr],
    round_trip: Duration,
) -> io::Result<Vec<SocketAddr>> {
    if round_trip.is_zero() {
        return Ok(members.to_vec());
    }
    let mut entrances = Vec::new();
    for member in members {
        let listener = TcpListener::bind("127.0.0.1:0").await?;
        entrances.push(listener.local_addr()?);
        tokio::spawn(relay(listener, *member, round_trip / 2));
    }
    Ok(entrances)
}

async fn relay(listener: TcpListener, member: SocketAddr, delay: Duration) -> io::Result<()> {
    loop {
        let (caller, _) = listener.accept().await?;
        // A member that has not started yet is dialled again.
        let Ok(callee) = TcpStream::connect(member).await else { continue };
        caller.set_nodelay(true)?;
        callee.set_nodelay(true)?;
        let (from_caller, to_caller) = caller.into_split();
        let (from_callee, to_callee) = callee.into_split();
        carry(from_caller, to_callee, delay);
        carry(from_callee, to_caller, delay);
    }
}

/// One direction of a connection.
fn carry(mut from: OwnedReadHalf, mut to: OwnedWriteHalf, delay: Duration) {
    let (sent, mut under_way) = mpsc::channel::<(Instant, Vec<u8>)>(MAX_UNDER_WAY);
    tokio::spawn(async move {
        let mut buffer = vec![0; 64 << 10];
        while let Ok(length @ 1..) = from.read(&mut buffer).await {
            if sent.send((Instant::now() + delay, buffer[..length].to_vec())).await.is_err() {
                break;
            }
        }
    });
    tokio::spawn(async move {
        while let Some((arrival, bytes)) = under_way.recv().await {
            sleep_until(arrival).await;
            if to.write_all(&bytes).await.is_err() {
                break;
            }
        }
    });
}

/// Reads that one direction holds.
const MAX_UNDER_WAY: usize = 4_096;
