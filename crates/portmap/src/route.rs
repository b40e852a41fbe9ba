//! What this machine's routing table says. Nothing here contacts a router.

use std::io;
use std::net::{Ipv4Addr, SocketAddr, SocketAddrV4};

use tokio::net::UdpSocket;
use tokio::task::spawn_blocking;

/// The address by which this machine reaches another.
pub(crate) async fn own_address(other: SocketAddrV4) -> io::Result<Ipv4Addr> {
    let socket = UdpSocket::bind((Ipv4Addr::UNSPECIFIED, 0)).await?;
    socket.connect(other).await?;
    match socket.local_addr()? {
        SocketAddr::V4(own) => Ok(*own.ip()),
        SocketAddr::V6(_) => Err(io::ErrorKind::AddrNotAvailable.into()),
    }
}

/// The router of the default route, if there is one.
pub(crate) async fn default_gateway() -> Option<Ipv4Addr> {
    #[cfg(target_os = "linux")]
    let find = || gateway_in(&std::fs::read_to_string("/proc/self/net/route").ok()?);
    #[cfg(not(target_os = "linux"))]
    let find = || netdev::default_gateway().ok()?.ipv4.first().copied();
    spawn_blocking(find).await.ok()?
}

/// The gateway of the default route with the lowest metric.
#[cfg(any(target_os = "linux", test))]
fn gateway_in(table: &str) -> Option<Ipv4Addr> {
    const ANY: &str = "00000000";
    let routes = table.lines().filter_map(|line| {
        let columns: Vec<_> = line.split_whitespace().collect();
        let [_, ANY, gateway, _, _, _, metric, ANY, ..] = columns[..] else { return None };
        // The kernel prints the four bytes as a number of this machine's byte order.
        let gateway = Ipv4Addr::from(u32::from_str_radix(gateway, 16).ok()?.to_ne_bytes());
        Some((metric.parse::<u32>().ok()?, gateway))
    });
    let (_, gateway) = routes.filter(|(_, gateway)| !gateway.is_unspecified()).min()?;
    Some(gateway)
}

#[cfg(all(test, target_endian = "little"))]
mod tests {
    use super::*;

    #[test]
    fn the_gateway_is_that_of_the_preferred_default_route() {
        let others = "Iface\tDestination\tGateway \tFlags\tRefCnt\tUse\tMetric\tMask\t\tMTU\n\
            eth0\t0001A8C0\t00000000\t0001\t0\t0\t0\t00FFFFFF\t0\n\
            tun0\t00000000\t0100080A\t0003\t0\t0\t0\t00000080\t0\n\
            ppp0\t00000000\t00000000\t0001\t0\t0\t50\t00000000\t0\n";
        assert_eq!(gateway_in(others), None);
        let defaults = "wlan0\t00000000\t0100000A\t0003\t0\t0\t600\t00000000\t0\n\
            eth0\t00000000\t0101A8C0\t0003\t0\t0\t100\t00000000\t0\n";
        let gateway = gateway_in(&format!("{others}{defaults}"));
        assert_eq!(gateway, Some(Ipv4Addr::new(192, 168, 1, 1)));
    }
}
