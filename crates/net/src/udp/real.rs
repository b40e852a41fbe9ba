//! A UDP socket that sends and receives many datagrams with one system call, where the system can.
//!
//! Linux splits one buffer into datagrams of equal length (UDP GSO), and delivers such datagrams in
//! one buffer (UDP GRO). System calls dominate the cost of ordinary datagrams, so this multiplies
//! the rate of bulk transfers.

use std::io;
use std::net::SocketAddr;

use bytes::Bytes;
use socket2::{Domain, Socket, Type};
#[cfg(target_os = "linux")]
use tokio::io::Interest;
use tokio::net::UdpSocket;

use super::Received;

/// A socket for the datagrams of one IP version.
#[derive(Debug)]
pub(crate) struct RealUdp {
    socket: UdpSocket,
    address: SocketAddr,
    #[cfg(target_os = "linux")]
    offload: linux::Offload,
}

impl RealUdp {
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
        let offload = linux::Offload::enable(&socket, address);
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
    /// which may be shorter; together they must fit into [`MAX_BATCH`](super::Udp::MAX_BATCH). Returns how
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
        for (sent, datagram) in datagrams.iter().enumerate() {
            #[cfg(target_os = "linux")]
            let result = self.offload.send(&self.socket, to, std::slice::from_ref(datagram));
            #[cfg(not(target_os = "linux"))]
            let result = socket2::SockRef::from(&self.socket).send_to(datagram, &to.into());
            if let Err(error) = result {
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
    use std::collections::BTreeMap;
    use std::io::{self, IoSlice, IoSliceMut};
    use std::net::{SocketAddr, SocketAddrV4, SocketAddrV6};
    use std::os::fd::AsRawFd;
    use std::sync::atomic::{AtomicBool, Ordering};
    use std::sync::{Mutex, MutexGuard, PoisonError};

    use bytes::Bytes;
    use nix::cmsg_space;
    use nix::errno::Errno;
    use nix::libc::{in_pktinfo, in6_pktinfo};
    use nix::sys::socket::{
        ControlMessage, ControlMessageOwned, MsgFlags, SockaddrStorage, recvmsg, sendmsg,
        setsockopt, sockopt,
    };

    use crate::udp::{Received, Udp};

    /// Whether the system takes and gives several datagrams at a time.
    #[derive(Debug)]
    pub(super) struct Offload {
        sends: AtomicBool,
        /// Where the latest senders, and those before them, have reached this socket. Their routers drop an answer from any
        /// other address of this machine.
        sources: Mutex<[BTreeMap<SocketAddr, Source>; 2]>,
    }

    #[derive(Clone, Copy, Debug)]
    enum Source {
        V4(in_pktinfo),
        V6(in6_pktinfo),
    }

    const MAX_SOURCES: usize = 4_096;

    impl Offload {
        pub(super) fn enable(socket: &socket2::Socket, address: SocketAddr) -> Self {
            // Older systems hand over one datagram at a time.
            let _ = setsockopt(socket, sockopt::UdpGroSegment, &true);
            // Without it, the system chooses the source of each answer.
            let _ = match address {
                _ if !address.ip().is_unspecified() => Ok(()),
                SocketAddr::V4(_) => setsockopt(socket, sockopt::Ipv4PacketInfo, &true),
                SocketAddr::V6(_) => setsockopt(socket, sockopt::Ipv6RecvPacketInfo, &true),
            };
            Self { sends: AtomicBool::new(true), sources: Mutex::default() }
        }

        fn sources(&self) -> MutexGuard<'_, [BTreeMap<SocketAddr, Source>; 2]> {
            self.sources.lock().unwrap_or_else(PoisonError::into_inner)
        }

        fn remember(&self, sender: SocketAddr, source: Source) {
            let mut sources = self.sources();
            if sources[0].len() >= MAX_SOURCES {
                sources[1] = std::mem::take(&mut sources[0]);
            }
            sources[0].insert(sender, source);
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
            let source = self.sources().iter().find_map(|sources| sources.get(&to).copied());
            let from = source.as_ref().map(|source| match source {
                Source::V4(info) => ControlMessage::Ipv4PacketInfo(info),
                Source::V6(info) => ControlMessage::Ipv6PacketInfo(info),
            });
            let split = (datagrams.len() > 1).then_some(ControlMessage::UdpGsoSegments(&segment));
            let (control, address) =
                (Vec::from_iter(split.into_iter().chain(from)), SockaddrStorage::from(to));
            match sendmsg(socket.as_raw_fd(), slices, &control, MsgFlags::empty(), Some(&address)) {
                Ok(_) => Ok(()),
                // The machine may have lost that address.
                Err(Errno::EINVAL | Errno::ENETUNREACH) if source.is_some() => {
                    for sources in self.sources().iter_mut() {
                        sources.remove(&to);
                    }
                    self.send(socket, to, datagrams)
                }
                Err(error) => {
                    // So say old systems, and network cards that cannot do it.
                    if split.is_some()
                        && matches!(error, Errno::EINVAL | Errno::EIO | Errno::EOPNOTSUPP)
                    {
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
            let mut control = cmsg_space!(i32, in6_pktinfo);
            let mut slices = [IoSliceMut::new(buffer)];
            let flags = MsgFlags::empty();
            let received = recvmsg::<SockaddrStorage>(
                socket.as_raw_fd(),
                &mut slices,
                Some(&mut control),
                flags,
            )?;
            let from =
                received.address.as_ref().and_then(address).ok_or(io::ErrorKind::InvalidData)?;
            let mut segments = None;
            // The routes choose the interface of an answer.
            for message in received.cmsgs()? {
                match message {
                    ControlMessageOwned::UdpGroSegments(size) => {
                        segments = usize::try_from(size).ok()
                    }
                    ControlMessageOwned::Ipv4PacketInfo(info) => {
                        self.remember(from, Source::V4(in_pktinfo { ipi_ifindex: 0, ..info }))
                    }
                    ControlMessageOwned::Ipv6PacketInfo(info) => {
                        self.remember(from, Source::V6(in6_pktinfo { ipi6_ifindex: 0, ..info }))
                    }
                    _ => {}
                }
            }
            let length = received.bytes;
            let segment = segments.filter(|segment| *segment > 0).unwrap_or(length);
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
    use crate::udp::Udp;

    #[cfg(target_os = "linux")]
    #[test]
    fn an_answer_comes_from_the_address_that_was_asked() {
        use rs2p_testkit::Namespace;
        if !Namespace::is_inside(Namespace::ONE_ADDRESS) {
            return;
        }
        let runtime = tokio::runtime::Builder::new_current_thread().enable_io().build().unwrap();
        runtime.block_on(async {
            let [server, client] =
                ["0.0.0.0:4447", "127.0.0.1:0"].map(|it| Udp::bind(it.parse().unwrap()).unwrap());
            let (asked, datagram) = ("127.0.0.9:4447".parse().unwrap(), [Bytes::from("x")]);
            client.send(asked, &datagram).1.unwrap();
            server.send(server.receive(&mut [0; 8]).await.unwrap().from, &datagram).1.unwrap();
            assert_eq!(client.receive(&mut [0; 8]).await.unwrap().from, asked);
        });
    }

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
