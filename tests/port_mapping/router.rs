//! A router at the default gateway that speaks NAT-PMP (RFC 6886) or PCP (RFC 6887), in a network from
//! which no packet can leave.

use std::collections::BTreeSet;
use std::net::Ipv4Addr;

use rs2p_testkit::Namespace;
use tokio::net::UdpSocket;
use tokio::sync::watch;

use crate::port_mapping::within;

/// The router's external address.
pub(crate) const IP: Ipv4Addr = Ipv4Addr::new(203, 0, 113, 7);

/// The protocols, by the first byte of their messages.
pub(crate) const NAT_PMP: u8 = 0;
pub(crate) const PCP: u8 = 2;

/// An internal port.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Port {
    Tcp(u16),
    Udp(u16),
}

#[derive(Debug, Default)]
pub(crate) struct State {
    /// The protocol that it answers, if any.
    pub(crate) speaks: Option<u8>,
    /// The lifetime of mappings, in seconds.
    pub(crate) lifetime: u32,
    /// The external port of every mapping, instead of the requested one.
    pub(crate) port: Option<u16>,
    /// The result code of its responses.
    pub(crate) result: u8,
    /// The length to which it cuts its responses.
    pub(crate) cut: Option<usize>,
    pub(crate) mapped: Vec<Port>,
    pub(crate) removed: Vec<Port>,
    pub(crate) nonces: BTreeSet<Vec<u8>>,
}

pub(crate) struct Router(pub(crate) watch::Sender<State>);

impl Router {
    pub(crate) async fn start(state: State) -> Self {
        let socket = UdpSocket::bind("10.9.0.1:5351").await.unwrap();
        let state = watch::Sender::new(state);
        let router = Self(state.clone());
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

    pub(crate) async fn wait(&self, is: impl FnMut(&State) -> bool) {
        within(self.0.subscribe().wait_for(is)).await.unwrap();
    }
}

impl State {
    /// A router that grants every request for an hour.
    pub(crate) fn willing(protocol: u8) -> Self {
        Self { speaks: Some(protocol), lifetime: 3_600, ..Self::default() }
    }

    fn answer(&mut self, request: &[u8]) -> Option<Vec<u8>> {
        const EPOCH: [u8; 4] = [0, 0, 0, 1];
        let (version, operation) = (self.speaks.filter(|it| *it == request[0])?, request[1]);
        let head = [version, 0x80 | operation, 0, self.result];
        let mut answer = match (version, operation) {
            (NAT_PMP, 0) => [head, EPOCH, IP.octets()].concat(),
            (NAT_PMP, 1 | 2) => {
                let (port, lifetime) = self.grant(operation == 2, &request[4..8], &request[8..12]);
                [&head[..], &EPOCH, &request[4..6], &port, &lifetime].concat()
            }
            (PCP, 1) => {
                self.nonces.insert(request[24..36].to_vec());
                let is_tcp = request[36] == 6;
                let (port, lifetime) = self.grant(is_tcp, &request[40..44], &request[4..8]);
                let ip = IP.to_ipv6_mapped().octets();
                [&head[..], &lifetime, &EPOCH, &[0; 12], &request[24..42], &port, &ip].concat()
            }
            _ => return None,
        };
        answer.truncate(self.cut.unwrap_or(usize::MAX));
        Some(answer)
    }

    /// Takes the internal and the external port of a request, and returns the external port and the lifetime.
    fn grant(&mut self, is_tcp: bool, ports: &[u8], lifetime: &[u8]) -> ([u8; 2], [u8; 4]) {
        let internal = u16::from_be_bytes([ports[0], ports[1]]);
        let internal = if is_tcp { Port::Tcp(internal) } else { Port::Udp(internal) };
        if lifetime == [0; 4] {
            self.removed.push(internal);
            return ([0; 2], [0; 4]);
        }
        self.mapped.push(internal);
        (self.port.map_or([ports[2], ports[3]], u16::to_be_bytes), self.lifetime.to_be_bytes())
    }
}

/// Runs `test` in a new process with a network of its own, whose only machine is also its default gateway.
pub(crate) fn isolated(test: impl Future<Output = ()>) {
    let gateway = "ip address add 10.9.0.2/24 dev v0; ip route add default via 10.9.0.1";
    if Namespace::is_inside(&format!("{}; {gateway}", Namespace::ONE_ADDRESS)) {
        tokio::runtime::Runtime::new().unwrap().block_on(test);
    }
}
