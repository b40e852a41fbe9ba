//! A router at the default gateway that speaks NAT-PMP (RFC 6886) or PCP (RFC 6887).

use std::net::{Ipv4Addr, SocketAddr, SocketAddrV4};

use tokio::net::UdpSocket;
use tokio::sync::watch;
use tokio::time::timeout;

use crate::SOON;

/// Where every mapping is.
pub(crate) const EXTERNAL: SocketAddr = SocketAddr::V4(SocketAddrV4::new(IP, 40_000));
const IP: Ipv4Addr = Ipv4Addr::new(203, 0, 113, 7);

/// The protocols, by the first byte of their messages.
pub(crate) const NAT_PMP: u8 = 0;
pub(crate) const PCP: u8 = 2;

#[derive(Debug, Default)]
pub(crate) struct State {
    /// The protocol that it answers, if any.
    pub(crate) speaks: Option<u8>,
    /// The lifetime of mappings, in seconds.
    pub(crate) lifetime: u32,
    pub(crate) datagrams: usize,
    /// Searches for a UPnP router, which it does not answer.
    pub(crate) searches: usize,
    /// The internal TCP port of each request that it has granted, and of each removal.
    pub(crate) mapped: Vec<u16>,
    pub(crate) removed: Vec<u16>,
}

pub(crate) struct Router(pub(crate) watch::Sender<State>);

impl Router {
    pub(crate) async fn start(speaks: Option<u8>, lifetime: u32) -> Self {
        let socket = UdpSocket::bind("10.9.0.1:5351").await.unwrap();
        let state = watch::Sender::new(State { speaks, lifetime, ..State::default() });
        let router = Self(state.clone());
        let (search, searched) = (UdpSocket::bind("0.0.0.0:1900").await.unwrap(), state.clone());
        search.join_multicast_v4([239, 255, 255, 250].into(), [10, 9, 0, 1].into()).unwrap();
        tokio::spawn(async move {
            while search.recv(&mut [0; 1_100]).await.is_ok() {
                searched.send_modify(|state| state.searches += 1);
            }
        });
        tokio::spawn(async move {
            let mut buffer = [0; 1_100];
            while let Ok((length, from)) = socket.recv_from(&mut buffer).await {
                let mut answer = None;
                state.send_modify(|state| answer = state.answer(&buffer[..length]));
                if let Some(answer) = answer {
                    socket.send_to(&answer, from).await.unwrap();
                }
            }
        });
        router
    }

    pub(crate) fn speak(&self, protocol: Option<u8>) {
        self.0.send_modify(|state| state.speaks = protocol);
    }

    pub(crate) async fn wait(&self, is: impl FnMut(&State) -> bool) {
        timeout(SOON, self.0.subscribe().wait_for(is)).await.unwrap().unwrap();
    }
}

impl State {
    fn answer(&mut self, request: &[u8]) -> Option<Vec<u8>> {
        const EPOCH: [u8; 4] = [0, 0, 0, 1];
        const TCP: u8 = 6;
        self.datagrams += 1;
        let (version, operation) = (self.speaks.filter(|it| *it == request[0])?, request[1]);
        let head = [version, 0x80 | operation, 0, 0];
        let (port, lifetime) = (EXTERNAL.port().to_be_bytes(), self.lifetime.to_be_bytes());
        Some(match (version, operation) {
            (NAT_PMP, 0) => [head, EPOCH, IP.octets()].concat(),
            (NAT_PMP, 2) => {
                self.note(&request[4..6], &request[8..12]);
                [&head[..], &EPOCH, &request[4..6], &port, &lifetime].concat()
            }
            (PCP, 0) => [&head[..], &[0; 4], &EPOCH, &[0; 12]].concat(),
            (PCP, 1) if request[36] == TCP => {
                self.note(&request[40..42], &request[4..8]);
                let ip = IP.to_ipv6_mapped().octets();
                [&head[..], &lifetime, &EPOCH, &[0; 12], &request[24..42], &port, &ip].concat()
            }
            _ => return None,
        })
    }

    fn note(&mut self, port: &[u8], lifetime: &[u8]) {
        let list = if lifetime == [0; 4] { &mut self.removed } else { &mut self.mapped };
        list.push(u16::from_be_bytes([port[0], port[1]]));
    }
}
