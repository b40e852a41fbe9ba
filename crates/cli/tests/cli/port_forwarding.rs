//! `--port-forwarding`, with a router that speaks PCP.

use std::collections::BTreeSet;
use std::net::{Ipv4Addr, UdpSocket};
use std::process::Command;
use std::sync::mpsc::{Receiver, channel};

use rs2p_testkit::{DEADLINE, Namespace, Process};

use crate::files::photos;
use crate::node::{Node, rs2p};

#[test]
fn every_kind_of_node_gets_its_port_and_releases_it_when_it_stops() {
    if !Namespace::is_inside(Namespace::ONE_ADDRESS) {
        return;
    }
    let removals = router();
    let start = |kind, port: u16, args: &[&str]| {
        let listen = format!("0.0.0.0:{port}");
        let args = [&["--port-forwarding", "--listen", &listen], args].concat();
        (Node::start_as(kind, &args), format!("203.0.113.7:{port}"))
    };
    let over_tcp = [("mesh", 4441), ("sync", 4442), ("chord", 4443)];
    let over_tcp = over_tcp.map(|(kind, port)| start(kind, port, &["--insecure"]));
    let (mut kad, external) = start("kad", 4444, &[]);

    assert_eq!(kad.event("forwarded")["external"], external);
    stop(kad);
    for (mut node, external) in over_tcp {
        // No event reports the advertised address.
        node.ask_until("status", |status| status["advertised"] == external);
        stop(node);
    }

    let mut mapped = BTreeSet::from([(TCP, 4441), (TCP, 4442), (TCP, 4443), (UDP, 4444)]);
    while !mapped.is_empty() {
        let removed = removals.recv_timeout(DEADLINE);
        mapped.remove(&removed.unwrap_or_else(|_| panic!("{mapped:?} remain")));
    }
}

#[test]
fn a_temporary_share_puts_the_external_address_first_and_releases_it() {
    if !Namespace::is_inside(Namespace::ONE_ADDRESS) {
        return;
    }
    let (removals, top) = (router(), tempfile::TempDir::new().unwrap());
    photos(top.path());
    let args = ["share", "--json", "--port-forwarding", "--listen", "0.0.0.0:4448", "photos"];
    let sharer = Process::start(&mut rs2p(&top, &args));
    let addresses = serde_json::json!(["203.0.113.7:4448", "10.9.0.1:4448", "127.0.0.1:4448"]);
    assert_eq!(sharer.object(|it| it["reply"] == "share")["addresses"], addresses);
    assert_eq!(sharer.stop(nix::sys::signal::Signal::SIGINT).0, Some(0));
    assert_eq!(removals.recv_timeout(DEADLINE), Ok((TCP, 4448)));
}

#[test]
fn a_quiet_kad_node_logs_that_no_port_is_forwarded() {
    if !Namespace::is_inside("") {
        return;
    }
    let top = tempfile::TempDir::new().unwrap();
    let node = Process::with_input(&mut rs2p(&top, &["kad", "-q", "--port-forwarding"]));
    rs2p_testkit::until("the warning", || node.errors().contains("no UDP port is forwarded"));
}

fn stop(mut node: Node) {
    node.ask("quit");
    let (status, stderr) = node.end();
    assert!(status.success(), "{stderr}");
}

/// Makes this machine its own gateway, which grants each request. Returns the removed protocols and ports.
fn router() -> Receiver<(u8, u16)> {
    let route = Command::new("ip").args(["route", "add", "default", "via", "10.9.0.1"]).status();
    assert!(route.unwrap().success());
    let socket = UdpSocket::bind("10.9.0.1:5351").unwrap();
    let (sender, removals) = channel();
    std::thread::spawn(move || {
        let mut message = [0; 60];
        while let Ok((length, from)) = socket.recv_from(&mut message) {
            // A node that waits too long goes on with NAT-PMP, whose requests are shorter.
            if length < message.len() {
                continue;
            }
            if message[4..8] == [0; 4] {
                let _ = sender.send((message[36], u16::from_be_bytes([message[40], message[41]])));
            }
            // The response repeats lifetime, nonce, protocol and ports (RFC 6887, section 11.1).
            message[1] |= 0x80;
            message[8..24].fill(0);
            message[44..].copy_from_slice(&Ipv4Addr::new(203, 0, 113, 7).to_ipv6_mapped().octets());
            socket.send_to(&message, from).unwrap();
        }
    });
    removals
}

const TCP: u8 = 6;
const UDP: u8 = 17;
