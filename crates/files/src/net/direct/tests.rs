//! The addresses in links, and fetches through them.

use std::fs;

use tempfile::TempDir;
use tokio::io::{AsyncReadExt as _, copy};
use tokio::net::{TcpListener, TcpSocket, TcpStream};

use super::*;

fn listed(advertised: Option<&str>, listening: &[&str], interfaces: &[&str]) -> Vec<String> {
    let listening: Vec<_> = listening.iter().map(|it| it.parse().unwrap()).collect();
    let interfaces: Vec<_> = interfaces.iter().map(|it| it.parse().unwrap()).collect();
    let all = addresses(advertised.map(|it| it.parse().unwrap()), &listening, &interfaces);
    all.iter().map(ToString::to_string).collect()
}

#[test]
fn a_link_has_the_addresses_on_which_the_node_listens_with_loopback_last() {
    let machine = ["127.0.0.1", "::1", "2001:db8::7", "172.17.0.1", "10.0.0.7"];
    assert_eq!(
        listed(Some("10.0.0.7:9"), &["0.0.0.0:9", "[::]:9"], &machine),
        ["10.0.0.7:9", "172.17.0.1:9", "[2001:db8::7]:9", "127.0.0.1:9"]
    );
    assert_eq!(listed(None, &["0.0.0.0:9"], &["2001:db8::7"]), ["127.0.0.1:9"]);
    assert_eq!(listed(Some("127.0.0.1:9"), &["127.0.0.1:9", "[::1]:9"], &machine), ["127.0.0.1:9"]);
    assert_eq!(
        listed(Some("192.0.2.1:80"), &["10.0.0.7:9"], &machine),
        ["192.0.2.1:80", "10.0.0.7:9"]
    );
    let key = Endpoint::for_key([7; 32]).to_string();
    assert_eq!(listed(Some(&key), &["0.0.0.0:9"], &machine), [key]);
}

#[test]
fn loopback_stays_in_the_link_of_a_machine_with_too_many_addresses() {
    let machine: Vec<_> = (1..40).map(|host| format!("10.0.0.{host}")).collect();
    let all = listed(None, &["0.0.0.0:9"], &machine.iter().map(String::as_str).collect::<Vec<_>>());
    assert_eq!((all.len(), all[15].as_str()), (16, "127.0.0.1:9"));
}

/// Shares a file on loopback, under these addresses if there are any.
async fn share(top: &TempDir, advertised: &[SocketAddr]) -> (TemporaryNode, Link) {
    let content: Vec<u8> = (0..300_000_u32).flat_map(u32::to_le_bytes).collect();
    fs::write(top.path().join("film"), content).unwrap();
    let builder = TemporaryNode::builder().listen("127.0.0.1:0".parse().unwrap());
    let builder = advertised.iter().fold(builder, |all, it| all.advertise((*it).into()));
    let node = builder.start().await.unwrap();
    let link = node.share(top.path().join("film"), |_| {}).await.unwrap().link;
    (node, link.to_string().parse().unwrap())
}

async fn fetch(top: &TempDir, link: &Link) -> Result<Fetched, FetchError> {
    TemporaryNode::builder().fetch(link, top.path().join("copy"), |_| {}).await
}

/// A port that refuses connections as long as the socket exists.
fn closed() -> (TcpSocket, SocketAddr) {
    let socket = TcpSocket::new_v4().unwrap();
    socket.bind((Ipv4Addr::LOCALHOST, 0).into()).unwrap();
    let address = socket.local_addr().unwrap();
    (socket, address)
}

#[tokio::test]
async fn a_fetch_passes_dead_addresses_and_outlasts_a_lost_connection() {
    let top = TempDir::new().unwrap();
    let (_refusing, refused) = closed();
    let silent = TcpListener::bind("127.0.0.1:0").await.unwrap();
    let proxy = TcpListener::bind("127.0.0.1:0").await.unwrap();
    let advertised = [silent.local_addr().unwrap(), refused, proxy.local_addr().unwrap()];
    let (node, link) = share(&top, &advertised).await;
    let sharer = node.files().mesh().address().unwrap();
    let mut connections = 0;
    let forward = async {
        loop {
            let (mut near, _) = proxy.accept().await.unwrap();
            let mut far = TcpStream::connect(sharer).await.unwrap();
            let ((mut from_near, mut to_near), (from_far, mut to_far)) =
                (near.split(), far.split());
            let mut from_far = from_far.take(if connections == 0 { 500_000 } else { u64::MAX });
            connections += 1;
            tokio::select! {
                _ = copy(&mut from_near, &mut to_far) => {}
                _ = copy(&mut from_far, &mut to_near) => {}
            }
        }
    };
    tokio::select! {
        fetched = fetch(&top, &link) => assert_eq!(fetched.unwrap().size, 1_200_000),
        () = forward => {}
    }
    assert!(connections > 1);
    assert!(
        fs::read(top.path().join("copy")).unwrap() == fs::read(top.path().join("film")).unwrap()
    );
}

#[tokio::test]
async fn a_fetch_that_reaches_nobody_names_each_address_and_its_failure() {
    let top = TempDir::new().unwrap();
    let (_refusing, refused) = closed();
    let (other, _) = share(&top, &[]).await;
    let other = other.files().mesh().clone();
    let (_node, link) = share(&top, &[refused, other.address().unwrap()]).await;
    let text = fetch(&top, &link).await.unwrap_err().to_string();
    assert!(text.contains(&format!("{refused} (")) && text.contains("refused"), "{text}");
    assert!(text.contains(&format!("{} (", other.address().unwrap())), "{text}");
    assert!(!top.path().join("copy").exists());
}

#[tokio::test]
async fn a_node_of_another_network_fetches_a_link_with_an_invitation() {
    let top = TempDir::new().unwrap();
    let (_node, link) = share(&top, &[]).await;
    let keyless = FilesSocket::new(MeshSocket::builder().host(Files::default()).await.unwrap());
    let fetched = keyless.fetch(&link, top.path().join("copy"), |_| {}).await.unwrap();
    assert_eq!((fetched.files, keyless.mesh().peers().unwrap().len()), (1, 0));
}

#[tokio::test]
async fn a_link_without_an_invitation_or_for_another_transport_is_refused() {
    let top = TempDir::new().unwrap();
    let (node, link) = share(&top, &[]).await;
    let bare = node.files().shared().unwrap().remove(0).link;
    assert!(matches!(fetch(&top, &bare).await, Err(FetchError::NoInvitation)));
    let invitation = link.invitation().unwrap().at(vec![Endpoint::for_key([7; 32])]);
    let error = fetch(&top, &bare.with_invitation(invitation)).await.unwrap_err();
    assert!(error.to_string().contains("transport iroh"), "{error}");
}

#[test]
fn neither_bridges_nor_many_addresses_displace_a_cable_or_a_vpn() {
    let ip = |last| IpAddr::from([10, 0, 0, last]);
    let crowd = (10..50).map(|it| (if it < 30 { "br-1" } else { "eth0" }, ip(it)));
    assert_eq!(rank(crowd.chain([("usb0", ip(1)), ("wg0", ip(2))]))[..3], [30, 1, 2].map(ip));
}
