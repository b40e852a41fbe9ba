//! The originals over TLS and WebSocket.

use std::sync::Arc;

use rs2p::base::net::{Tcp, Tls, Transport, WebSocket};
use serde_json::json;

use crate::node::{Dialling, Node};
use crate::peer::{Kind, Peer};
use crate::run;

/// Messages pass both ways, whoever has dialled: single ones, many at once, and a large one.
///
/// Not both ways at the same time: py2p reads and writes in two threads, which share one object of OpenSSL, and now
/// and then one of them spoils what the other one sends.
async fn messages_pass(kind: Kind, name: &str, dialling: Dialling) {
    let transport: Arc<dyn Transport> = match name {
        "SSL" => Arc::new(Tls::unverified(Tcp).expect("a certificate")),
        _ => Arc::new(WebSocket::new(Tcp)),
    };
    let options = ["--transport", name];
    let (ours, mut peer) = tokio::join!(
        Node::start_with(|builder| builder.transport(transport)),
        Peer::start_with(kind, &options),
    );
    let mut ours = ours;
    ours.link(&mut peer, dialling).await;
    for number in 0..20 {
        ours.send(&json!(["from us", number])).await;
    }
    for number in 0..20 {
        peer.hears(json!(["from us", number])).await;
    }
    for number in 0..20 {
        peer.send(json!(["from them", number])).await;
        ours.hears(json!(["from them", number])).await;
    }
    let large = "0123456789".repeat(4_000);
    ours.send(&json!([large])).await;
    peer.hears(json!([large])).await;
    peer.send(json!([large, 2])).await;
    ours.hears(json!([large, 2])).await;
    peer.finish().await;
}

#[test]
#[ignore = "cargo xtask interop runs it"]
fn py2p_over_tls() {
    if !Kind::has_python_for_tls() {
        return rs2p_testkit::skip("py2p over TLS: it needs python3.11, and a new target/interop");
    }
    run(async {
        for dialling in Dialling::BOTH {
            messages_pass(Kind::Py, "SSL", dialling).await;
        }
    });
}

#[test]
#[ignore = "cargo xtask interop runs it"]
fn js2p_over_tls() {
    run(async {
        for dialling in Dialling::BOTH {
            messages_pass(Kind::Js, "SSL", dialling).await;
        }
    });
}

#[test]
#[ignore = "cargo xtask interop runs it"]
fn js2p_over_websocket() {
    run(async {
        for dialling in Dialling::BOTH {
            messages_pass(Kind::Js, "ws", dialling).await;
        }
    });
}
