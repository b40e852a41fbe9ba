//! The socket for a node's datagrams, real or simulated.

mod real;

use std::io;
use std::net::SocketAddr;

use bytes::Bytes;

use self::real::RealUdp;
use super::simulated::{self, SimulatedUdp};

/// Its methods are those of [`RealUdp`].
pub(super) enum Udp {
    Real(RealUdp),
    Simulated(Box<dyn SimulatedUdp>),
}

impl Udp {
    /// Bytes that one system call sends or receives at most: the longest UDP payload over IPv4.
    pub(super) const MAX_BATCH: usize = 65_507;

    /// Datagrams that one system call sends at most.
    pub(super) const MAX_DATAGRAMS: usize = 64;

    pub(super) fn bind(address: SocketAddr) -> io::Result<Self> {
        if let Some(host) = simulated::current() {
            return host.bind(address).map(Self::Simulated);
        }
        RealUdp::bind(address).map(Self::Real)
    }

    pub(super) fn address(&self) -> SocketAddr {
        match self {
            Self::Real(socket) => socket.address(),
            Self::Simulated(socket) => socket.address(),
        }
    }

    pub(super) fn send(&self, to: SocketAddr, datagrams: &[Bytes]) -> (usize, io::Result<()>) {
        match self {
            Self::Real(socket) => socket.send(to, datagrams),
            Self::Simulated(socket) => {
                socket.send(to, datagrams);
                (datagrams.len(), Ok(()))
            }
        }
    }

    pub(super) async fn receive(&self, buffer: &mut [u8]) -> io::Result<Received> {
        match self {
            Self::Real(socket) => socket.receive(buffer).await,
            Self::Simulated(socket) => {
                let (from, datagram) = socket.receive().await?;
                let length = datagram.len().min(buffer.len());
                buffer[..length].copy_from_slice(&datagram[..length]);
                Ok(Received { from, length, segment: length })
            }
        }
    }
}

/// What one system call has received: datagrams of one sender, which are all of the same length
/// except for the last one.
#[derive(Clone, Copy, Debug)]
pub(super) struct Received {
    pub(super) from: SocketAddr,
    /// Bytes in the buffer.
    pub(super) length: usize,
    /// Bytes of each datagram.
    pub(super) segment: usize,
}

/// Datagrams in a row that one system call can send.
#[derive(Debug, Default)]
pub(super) struct Batch {
    pub(super) to: Option<SocketAddr>,
    pub(super) datagrams: Vec<Bytes>,
    bytes: usize,
    /// Whether the last one is shorter than the others, so that none may follow.
    is_closed: bool,
}

impl Batch {
    pub(super) fn takes(&self, to: SocketAddr, data: &Bytes) -> bool {
        let Some(first) = self.datagrams.first() else { return true };
        self.to == Some(to)
            && !self.is_closed
            && !data.is_empty()
            && data.len() <= first.len()
            && self.datagrams.len() < Udp::MAX_DATAGRAMS
            && self.bytes + data.len() <= Udp::MAX_BATCH
    }

    pub(super) fn push(&mut self, to: SocketAddr, data: Bytes) {
        match self.datagrams.first() {
            Some(first) => self.is_closed = data.len() < first.len(),
            None => (self.to, self.bytes, self.is_closed) = (Some(to), 0, false),
        }
        self.bytes += data.len();
        self.datagrams.push(data);
    }
}
