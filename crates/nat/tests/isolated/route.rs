//! The way to a relay: failures, certificate authorities and proxies.

use std::net::{Ipv4Addr, SocketAddr};
use std::sync::Arc;

use iroh_relay::server::{RelayConfig, Server, ServerConfig};
use rs2p_mesh::MeshSocket;
use rs2p_nat::Iroh;
use rs2p_net::NetFault;
use rs2p_testkit::Namespace;
use tokio::io::{AsyncBufReadExt as _, AsyncWriteExt as _, BufReader, copy_bidirectional};
use tokio::net::{TcpListener, TcpStream};
use tokio::time::timeout;
use tokio_rustls::{TlsAcceptor, rustls};

use crate::{SOON, isolated};

/// Each test has the ports of its namespace to itself.
async fn relay() -> Server {
    let mut config = ServerConfig::default();
    config.relay = Some(RelayConfig::new((Ipv4Addr::UNSPECIFIED, 3340)));
    Server::spawn(config).await.unwrap()
}

async fn start(url: &str) -> (MeshSocket, Iroh) {
    let iroh = Iroh::with_relay(url).unwrap();
    let builder = MeshSocket::builder().key("1".repeat(64).parse().unwrap());
    (builder.transport(iroh.clone()).start().await.unwrap(), iroh)
}

async fn assert_problem(node: &MeshSocket, part: &str) -> String {
    let mut problems = node.node().problems();
    let problem =
        timeout(SOON, problems.wait_for(|it| !it.is_empty())).await.unwrap().unwrap()[0].clone();
    assert!(problem.fault == NetFault::Relay && problem.error.contains(part), "{problem}");
    problem.to_string()
}

#[test]
fn a_relay_is_a_problem_while_it_is_down() {
    isolated(async {
        let (node, _) = start("http://127.0.0.1:3340").await;
        assert_problem(&node, "refused").await;
        let relay = relay().await;
        timeout(SOON, node.node().problems().wait_for(Vec::is_empty)).await.unwrap().unwrap();
        relay.shutdown().await.unwrap();
        assert_problem(&node, "http://127.0.0.1:3340").await;
    });
}

/// A proxy that leads every tunnel to the relay, behind TLS. Returns the certificate as PEM.
async fn proxy(relay: SocketAddr) -> String {
    let own = rcgen::generate_simple_self_signed(["relay.test".to_owned()]).unwrap();
    let key = own.signing_key.serialize_der().try_into().unwrap();
    let tls = rustls::ServerConfig::builder_with_provider(iroh::tls::default_provider());
    let tls = tls.with_safe_default_protocol_versions().unwrap().with_no_client_auth();
    let tls = TlsAcceptor::from(Arc::new(
        tls.with_single_cert(vec![own.cert.der().clone()], key).unwrap(),
    ));
    let listener = TcpListener::bind("127.0.0.1:3128").await.unwrap();
    tokio::spawn(async move {
        while let Ok((stream, _)) = listener.accept().await {
            let (tls, mut stream) = (tls.clone(), BufReader::new(stream));
            tokio::spawn(async move {
                while stream.read_line(&mut String::new()).await? > 2 {}
                stream.write_all(b"HTTP/1.1 200 OK\r\n\r\n").await?;
                copy_bidirectional(
                    &mut tls.accept(stream).await?,
                    &mut TcpStream::connect(relay).await?,
                )
                .await
            });
        }
    });
    own.cert.pem()
}

#[test]
fn the_environment_names_the_proxy_its_exceptions_and_the_authorities() {
    let authorities = tempfile::NamedTempFile::new().unwrap();
    if !Namespace::is_inside_with(Namespace::ONE_ADDRESS, |test| {
        test.env("HTTPS_PROXY", "user:secret@127.0.0.1:3128").env("NO_PROXY", "10.9.0.0/16");
        test.arg("--map-root-user").env("SSL_CERT_FILE", authorities.path());
        test.env("RS2P_TEST_AUTHORITIES", authorities.path());
    }) {
        return;
    }
    tokio::runtime::Runtime::new().unwrap().block_on(async {
        let _relay = relay().await;
        let certificate = proxy((Ipv4Addr::LOCALHOST, 3340).into()).await;
        let (node, _) = start("https://relay.test").await;
        let problem = assert_problem(&node, "UnknownIssuer").await;
        assert!(problem.contains("127.0.0.1:3128") && !problem.contains("secret"), "{problem}");

        std::fs::write(std::env::var_os("RS2P_TEST_AUTHORITIES").unwrap(), certificate).unwrap();
        for url in ["https://relay.test", "http://10.9.0.1:3340", "http://127.0.0.1:3340"] {
            let (_node, iroh) = start(url).await;
            assert!(timeout(SOON, iroh.online()).await.is_ok(), "{url}");
        }
    });
}
