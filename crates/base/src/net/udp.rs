//! A UDP socket that sends and receives many datagrams with one system call, where the system can.
//!
//! Linux splits one buffer into datagrams of equal length (UDP GSO), and delivers such datagrams in
//! one buffer (UDP GRO). System calls dominate the cost of ordinary datagrams, so this multiplies
//! the rate of bulk transfers.

use std::io;
use std::net::SocketAddr;

use bytes::Bytes;
use socket2::{Domain, SockAddr, SockRef, Socket, Type};
#[cfg(target_os = "linux")]
use tokio::io::Interest;
use tokio::net::UdpSocket;

/// A socket for the datagrams of one IP version.
#[derive(Debug)]
pub(super) struct Udp {
    socket: UdpSocket,
    address: SocketAddr,
    #[cfg(target_os = "linux")]
    offload: linux::Offload,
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

impl Udp {
    /// Bytes that one system call sends or receives at most: the longest UDP payload over IPv4.
    pub(super) const MAX_BATCH: usize = 65_507;

    /// Datagrams that one system call sends at most.
    pub(super) const MAX_DATAGRAMS: usize = 64;

    /// What the socket should be able to hold until the node reads it. The system may allow less.
    const BUFFER: usize = 4 << 20;

    pub(super) fn bind(address: SocketAddr) -> io::Result<Self> {
        let socket = Socket::new(Domain::for_address(address), Type::DGRAM, None)?;
        if address.is_ipv6() {
            socket.set_only_v6(true)?;
        }
        // Larger buffers are useful, not necessary.
        let _ = socket.set_recv_buffer_size(Self::BUFFER);
        let _ = socket.set_send_buffer_size(Self::BUFFER);
        socket.set_nonblocking(true)?;
        socket.bind(&address.into())?;
        #[cfg(target_os = "linux")]
        let offload = linux::Offload::enable(&socket);
        let socket = UdpSocket::from_std(socket.into())?;
        let address = socket.local_addr()?;
        Ok(Self {
            socket,
            address,
            #[cfg(target_os = "linux")]
            offload,
        })
    }

    pub(super) const fn address(&self) -> SocketAddr {
        self.address
    }

    /// Sends datagrams to one address. All must have the length of the first, except for the last,
    /// which may be shorter; together they must fit into [`MAX_BATCH`](Self::MAX_BATCH). Returns how
    /// many have left; the rest is lost.
    pub(super) fn send(&self, to: SocketAddr, datagrams: &[Bytes]) -> (usize, io::Result<()>) {
        // Not through tokio, which refuses to send until it has seen the socket in its event loop: the
        // first datagrams of a node would be lost.
        #[cfg(target_os = "linux")]
        if datagrams.len() > 1 && self.offload.sends() {
            match self.offload.send(&self.socket, to, datagrams) {
                Err(error) if !self.offload.sends() => {
                    tracing::debug!(%error, "datagrams are sent one by one from now on");
                }
                Err(error) => return (0, Err(error)),
                Ok(()) => return (datagrams.len(), Ok(())),
            }
        }
        let (socket, to) = (SockRef::from(&self.socket), SockAddr::from(to));
        for (sent, datagram) in datagrams.iter().enumerate() {
            if let Err(error) = socket.send_to(datagram, &to) {
                return (sent, Err(error));
            }
        }
        (datagrams.len(), Ok(()))
    }

    /// Receives one datagram or several of one sender. Cancel safe.
    pub(super) async fn receive(&self, buffer: &mut [u8]) -> io::Result<Received> {
        #[cfg(target_os = "linux")]
        {
            let receive = || self.offload.receive(&self.socket, buffer);
            self.socket.async_io(Interest::READABLE, receive).await
        }
        #[cfg(not(target_os = "linux"))]
        {
            let (length, from) = self.socket.recv_from(buffer).await?;
            Ok(Received { from, length, segment: length })
        }
    }
}

#[cfg(target_os = "linux")]
mod linux {
    use std::io::{self, IoSlice, IoSliceMut};
    use std::net::{SocketAddr, SocketAddrV4, SocketAddrV6};
    use std::os::fd::AsRawFd;
    use std::sync::atomic::{AtomicBool, Ordering};

    use bytes::Bytes;
    use nix::cmsg_space;
    use nix::errno::Errno;
    use nix::sys::socket::{
        ControlMessage, ControlMessageOwned, MsgFlags, SockaddrStorage, recvmsg, sendmsg,
        setsockopt, sockopt,
    };

    use super::{Received, Udp};

    /// Whether the system takes and gives several datagrams at a time.
    #[derive(Debug)]
    pub(super) struct Offload {
        sends: AtomicBool,
    }

    impl Offload {
        pub(super) fn enable(socket: &socket2::Socket) -> Self {
            // Older systems hand over one datagram at a time.
            let _ = setsockopt(socket, sockopt::UdpGroSegment, &true);
            Self { sends: AtomicBool::new(true) }
        }

        pub(super) fn sends(&self) -> bool {
            self.sends.load(Ordering::Relaxed)
        }

        pub(super) fn send(
            &self,
            socket: &impl AsRawFd,
            to: SocketAddr,
            datagrams: &[Bytes],
        ) -> io::Result<()> {
            let mut slices = [IoSlice::new(&[]); Udp::MAX_DATAGRAMS];
            let slices = &mut slices[..datagrams.len()];
            for (slice, datagram) in slices.iter_mut().zip(datagrams) {
                *slice = IoSlice::new(datagram);
            }
            let segment = datagrams.first().map_or(0, Bytes::len) as u16;
            let control = [ControlMessage::UdpGsoSegments(&segment)];
            let to = SockaddrStorage::from(to);
            match sendmsg(socket.as_raw_fd(), slices, &control, MsgFlags::empty(), Some(&to)) {
                Ok(_) => Ok(()),
                Err(error) => {
                    // So say old systems, and network cards that cannot do it.
                    if matches!(error, Errno::EINVAL | Errno::EIO | Errno::EOPNOTSUPP) {
                        self.sends.store(false, Ordering::Relaxed);
                    }
                    Err(error.into())
                }
            }
        }

        pub(super) fn receive(
            &self,
            socket: &impl AsRawFd,
            buffer: &mut [u8],
        ) -> io::Result<Received> {
            let mut control = cmsg_space!(i32);
            let mut slices = [IoSliceMut::new(buffer)];
            let flags = MsgFlags::empty();
            let received = recvmsg::<SockaddrStorage>(
                socket.as_raw_fd(),
                &mut slices,
                Some(&mut control),
                flags,
            )?;
            let from = received.address.as_ref().and_then(address);
            let segments = received.cmsgs()?.find_map(|message| match message {
                ControlMessageOwned::UdpGroSegments(segment) => usize::try_from(segment).ok(),
                _ => None,
            });
            let length = received.bytes;
            let segment = segments.filter(|segment| *segment > 0).unwrap_or(length);
            let from = from.ok_or(io::ErrorKind::InvalidData)?;
            Ok(Received { from, length, segment })
        }
    }

    fn address(address: &SockaddrStorage) -> Option<SocketAddr> {
        let v4 = address.as_sockaddr_in().map(|v4| SocketAddrV4::from(*v4).into());
        v4.or_else(|| address.as_sockaddr_in6().map(|v6| SocketAddrV6::from(*v6).into()))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[tokio::test]
    async fn datagrams_arrive_as_they_were_sent_together() {
        for ip in ["127.0.0.1:0", "[::1]:0"] {
            let Ok(receiver) = Udp::bind(ip.parse().unwrap()) else { continue };
            let sender = Udp::bind(ip.parse().unwrap()).unwrap();
            let lengths = [1_200, 1_200, 1_200, 7];
            let datagrams: Vec<_> =
                (1..).zip(lengths).map(|(byte, length)| Bytes::from(vec![byte; length])).collect();
            let (sent, result) = sender.send(receiver.address(), &datagrams);
            result.unwrap();
            assert_eq!(sent, 4);
            let mut buffer = vec![0; Udp::MAX_BATCH];
            let mut arrived = Vec::new();
            while arrived.len() < 4 {
                let received = receiver.receive(&mut buffer).await.unwrap();
                assert_eq!(received.from, sender.address());
                let bytes = &buffer[..received.length];
                arrived.extend(bytes.chunks(received.segment).map(Bytes::copy_from_slice));
            }
            assert_eq!(arrived, datagrams);
        }
    }
}
