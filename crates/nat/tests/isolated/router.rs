//! A router that counts the searches for it, and answers none.

use tokio::net::UdpSocket;
use tokio::sync::watch;

/// Starts the router, and returns its number of searches by UPnP.
pub(crate) async fn searches() -> watch::Receiver<usize> {
    let socket = UdpSocket::bind("0.0.0.0:1900").await.unwrap();
    socket.join_multicast_v4([239, 255, 255, 250].into(), [10, 9, 0, 1].into()).unwrap();
    let (sender, searches) = watch::channel(0);
    tokio::spawn(async move {
        while socket.recv(&mut [0; 1_100]).await.is_ok() {
            sender.send_modify(|searches| *searches += 1);
        }
    });
    searches
}
