//! The gossip protocol of the example `gossip` on real sockets.
//!
//! `cargo run -p rs2p-simnet --example udp`
#![expect(clippy::print_stdout, reason = "an example prints its results")]

#[path = "gossip/gossip.rs"]
mod gossip;

use std::collections::BTreeSet;
use std::io::{self, ErrorKind};
use std::net::UdpSocket;
use std::sync::atomic::{AtomicBool, Ordering};
use std::thread;
use std::time::{Duration, Instant};

use bytes::Bytes;
use gossip::Gossip;
use rs2p_machine::{Input, Machine as _, Output, Time};

/// Runs a node on a UDP socket while `goes_on` returns `true`.
fn run(
    node: &mut Gossip,
    socket: &UdpSocket,
    clock: impl Fn() -> Time,
    goes_on: impl Fn(&Gossip) -> bool,
) -> io::Result<()> {
    let mut buffer = [0; 65_536];
    while goes_on(node) {
        let now = clock();
        if node.poll_timeout().is_some_and(|deadline| deadline <= now) {
            node.handle_timeout(now);
        }
        while let Some(output) = node.poll_output() {
            if let Output::Datagram { to, data } = output {
                socket.send_to(&data, to)?;
            }
        }
        let wait = node.poll_timeout().map(|deadline| deadline.since(now));
        socket.set_read_timeout(wait.map(|wait| wait.max(Duration::from_millis(1))))?;
        match socket.recv_from(&mut buffer) {
            Ok((length, from)) => {
                let data = Bytes::copy_from_slice(&buffer[..length]);
                node.handle_input(clock(), Input::Datagram { from, data });
            }
            Err(error) if matches!(error.kind(), ErrorKind::WouldBlock | ErrorKind::TimedOut) => {}
            Err(error) => return Err(error),
        }
    }
    Ok(())
}

/// Publishes a rumour on one node, and returns what another one has received from it, after ten seconds at the
/// latest.
fn exchange() -> io::Result<BTreeSet<u64>> {
    #[expect(clippy::disallowed_methods, reason = "a driver reads the clock")]
    let started = Instant::now();
    let clock = || Time::from_millis(started.elapsed().as_millis() as u64);
    let [one, two] = [UdpSocket::bind("127.0.0.1:0")?, UdpSocket::bind("127.0.0.1:0")?];
    let peers = vec![one.local_addr()?];
    let is_done = AtomicBool::new(false);
    thread::scope(|scope| {
        scope.spawn(|| {
            let mut node = Gossip::new(clock(), 1, Vec::new());
            node.rumours.insert(7);
            run(&mut node, &one, clock, |_| !is_done.load(Ordering::Relaxed))
        });
        let mut node = Gossip::new(clock(), 2, peers);
        let waits = |node: &Gossip| node.rumours.is_empty() && clock() < Time::from_secs(10);
        let result = run(&mut node, &two, clock, waits);
        is_done.store(true, Ordering::Relaxed);
        result.map(|()| node.rumours)
    })
}

fn main() -> io::Result<()> {
    println!("a node has received the rumours {:?}", exchange()?);
    Ok(())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_rumour_arrives_over_udp() {
        assert_eq!(exchange().unwrap(), [7].into());
    }
}
