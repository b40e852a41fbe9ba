//! Simulated UDP.

use std::io;
use std::net::SocketAddr;
use std::sync::Arc;

use bytes::Bytes;
use tokio::sync::{Mutex, mpsc};
use tokio::time::sleep_until;

use super::process::Process;
use crate::net::udp::Received;

pub(in crate::net) struct Socket {
    process: Arc<Process>,
    pub(in crate::net) address: SocketAddr,
    arrived: Mutex<mpsc::Receiver<(SocketAddr, Bytes)>>,
}

impl Socket {
    pub(in crate::net) fn bind(process: Arc<Process>, address: SocketAddr) -> io::Result<Self> {
        process.check_alive()?;
        let (address, arrived) = process.world.network().datagrams.bind(process.host, address)?;
        Ok(Self { process, address, arrived: arrived.into() })
    }

    /// The datagrams of one call stay in order. Those of another call can overtake them.
    pub(in crate::net) fn send(&self, to: SocketAddr, datagrams: &[Bytes]) {
        let Process { world, host, .. } = &*self.process;
        let mut network = world.network();
        let Some(port) = network.datagrams.find(*host, to) else { return };
        let (peer, Some(queue)) = (port.host, port.queue()) else { return };
        if network.is_blocked(*host, peer) {
            return;
        }
        let mut from = self.address;
        if from.ip().is_unspecified() {
            from.set_ip(host.source(to));
        }
        let arrival = network.transmit(*host, peer, &datagrams.concat());
        let mut kept = Vec::new();
        for datagram in datagrams {
            if !network.loses_datagram() {
                kept.push(datagram.clone());
            }
        }
        world.runtime.spawn(async move {
            sleep_until(arrival).await;
            for datagram in kept {
                // A port whose queue is full loses the datagram.
                let _ = queue.try_send((from, datagram));
            }
        });
    }

    pub(in crate::net) async fn receive(&self, buffer: &mut [u8]) -> io::Result<Received> {
        let (from, datagram) =
            self.arrived.lock().await.recv().await.ok_or(io::ErrorKind::BrokenPipe)?;
        let length = datagram.len().min(buffer.len());
        buffer[..length].copy_from_slice(&datagram[..length]);
        Ok(Received { from, length, segment: length })
    }
}
