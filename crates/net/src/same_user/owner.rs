//! Asks Linux for the owner of a TCP socket. The layouts are those of `sock_diag(7)`.

use std::io::{self, ErrorKind};
use std::net::{IpAddr, Ipv4Addr, Ipv6Addr, SocketAddr};
use std::os::fd::AsRawFd as _;

use bytes::{Buf as _, BufMut as _};
use nix::libc;
use nix::sys::socket::{
    AddressFamily, MsgFlags, SockFlag, SockProtocol, SockType, recv, send, socket,
};
use nix::unistd::Uid;

use super::End;

/// The owner of the other end of a connection within this machine. `None` if that end is closed.
pub(super) fn of_peer(local: SocketAddr, remote: SocketAddr, end: End) -> io::Result<Option<Uid>> {
    let Some(peer) = find(remote, local)? else {
        let text = "its socket is closed, or not on this machine";
        return Err(io::Error::new(ErrorKind::NotFound, text));
    };
    match end {
        // The connection is gone, and the kernel has found another socket with its port.
        End::Accepting if peer.is_listener => Ok(None),
        // The peer has not accepted the connection yet, so its listener holds it.
        End::Dialling if peer.owner.is_none() => {
            let any: IpAddr = match remote {
                SocketAddr::V4(_) => Ipv4Addr::UNSPECIFIED.into(),
                SocketAddr::V6(_) => Ipv6Addr::UNSPECIFIED.into(),
            };
            Ok(find(remote, SocketAddr::new(any, 0))?.and_then(|listener| listener.owner))
        }
        End::Accepting | End::Dialling => Ok(peer.owner),
    }
}

struct Socket {
    is_listener: bool,
    /// `None` if no process holds the socket.
    owner: Option<Uid>,
}

/// The socket at `source` that is connected to `destination`, or else the listener at `source`.
fn find(source: SocketAddr, destination: SocketAddr) -> io::Result<Option<Socket>> {
    // The kernel answers within `send`, so nothing has to wait.
    let flags = SockFlag::SOCK_CLOEXEC | SockFlag::SOCK_NONBLOCK;
    let kernel =
        socket(AddressFamily::Netlink, SockType::Datagram, flags, SockProtocol::NetlinkSockDiag)?;
    send(kernel.as_raw_fd(), &request(source, destination), MsgFlags::empty())?;
    // Attributes that do not fit are dropped.
    let mut reply = [0; 256];
    let length = recv(kernel.as_raw_fd(), &mut reply, MsgFlags::empty())?;
    parse(&reply[..length])
}

/// A `nlmsghdr` and an `inet_diag_req_v2`.
fn request(source: SocketAddr, destination: SocketAddr) -> Vec<u8> {
    const LENGTH: u32 = 72;
    const NLM_F_REQUEST: u16 = 1;
    const ALL_STATES: u32 = u32::MAX;
    const ANY_INTERFACE: u32 = 0;
    const NO_COOKIE: u64 = u64::MAX;
    let family = if source.is_ipv4() { AddressFamily::Inet } else { AddressFamily::Inet6 };
    let mut request = Vec::new();
    request.put_u32_ne(LENGTH);
    request.put_u16_ne(SOCK_DIAG_BY_FAMILY);
    request.put_u16_ne(NLM_F_REQUEST);
    request.put_bytes(0, 8); // The sequence number and the sender.
    request.put_slice(&[family as u8, SockProtocol::Tcp as u8, 0, 0]);
    request.put_u32_ne(ALL_STATES);
    request.put_u16(source.port());
    request.put_u16(destination.port());
    for address in [source, destination] {
        match address.ip() {
            IpAddr::V4(ip) => {
                request.put_slice(&ip.octets());
                request.put_bytes(0, 12);
            }
            IpAddr::V6(ip) => request.put_slice(&ip.octets()),
        }
    }
    request.put_u32_ne(ANY_INTERFACE);
    request.put_u64_ne(NO_COOKIE);
    request
}

/// Reads a `nlmsghdr`, and then an `inet_diag_msg` or a `nlmsgerr`.
fn parse(reply: &[u8]) -> io::Result<Option<Socket>> {
    const TCP_LISTEN: u8 = 10;
    let at = |offset: usize| reply.get(offset..).unwrap_or_default();
    let (kind, body) = (at(4).try_get_u16_ne()?, 16);
    if kind != SOCK_DIAG_BY_FAMILY {
        return match at(body).try_get_i32_ne()?.wrapping_neg() {
            libc::ENOENT => Ok(None),
            code => Err(io::Error::from_raw_os_error(code)),
        };
    }
    let state = at(body + 1).try_get_u8()?;
    let (user, inode) = (at(body + 64).try_get_u32_ne()?, at(body + 68).try_get_u32_ne()?);
    // For a socket without a file, the kernel can report the user 0, which would pass for root.
    let owner = (inode != 0).then(|| Uid::from_raw(user));
    Ok(Some(Socket { is_listener: state == TCP_LISTEN, owner }))
}

const SOCK_DIAG_BY_FAMILY: u16 = 20;

#[cfg(test)]
mod tests {
    use std::net::{TcpListener, TcpStream};

    use nix::unistd::geteuid;

    use super::*;

    #[test]
    fn both_ends_have_an_owner_until_they_are_closed() {
        let listener = TcpListener::bind("127.0.0.1:0").unwrap();
        let server = listener.local_addr().unwrap();
        let dialled = TcpStream::connect(server).unwrap();
        let client = dialled.local_addr().unwrap();
        assert_eq!(of_peer(client, server, End::Dialling).unwrap(), Some(geteuid()), "waiting");
        let _accepted = listener.accept().unwrap();
        assert_eq!(of_peer(client, server, End::Dialling).unwrap(), Some(geteuid()));
        assert_eq!(of_peer(server, client, End::Accepting).unwrap(), Some(geteuid()));
        drop(dialled);
        assert_eq!(of_peer(server, client, End::Accepting).unwrap(), None);
    }

    #[test]
    fn a_listener_does_not_vouch_for_a_connection_from_its_port() {
        let listener = TcpListener::bind("127.0.0.1:0").unwrap();
        let (local, remote) = ("127.0.0.1:1".parse().unwrap(), listener.local_addr().unwrap());
        assert_eq!(of_peer(local, remote, End::Accepting).unwrap(), None);
    }

    #[test]
    fn a_short_reply_is_an_error() {
        let mut reply = [0; 88];
        reply[4..6].copy_from_slice(&SOCK_DIAG_BY_FAMILY.to_ne_bytes());
        assert!((0..reply.len()).all(|length| parse(&reply[..length]).is_err()));
        assert!(parse(&reply).unwrap().is_some());
    }
}
