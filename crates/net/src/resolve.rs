//! Resolves endpoints to socket addresses.

use std::io::{self, ErrorKind};
use std::net::{IpAddr, Ipv4Addr, Ipv6Addr, SocketAddr, ToSocketAddrs as _};
use std::thread;
use std::time::Duration;

use rs2p_base::Endpoint;
use tokio::sync::{Semaphore, oneshot};
use tokio::time::timeout;

use super::simulated;

/// Resolves an endpoint to distinct addresses, in the system's order of preference. Names are not
/// cached, because their addresses can change while a node runs. `localhost` is always 127.0.0.1
/// and `::1`.
///
/// # Errors
/// [`NotFound`](ErrorKind::NotFound): the name has no address, or no name server answers within 7 s.
/// [`InvalidInput`](ErrorKind::InvalidInput): the address lacks a zone, or has one that does not
/// exist here.
pub async fn resolve(endpoint: &Endpoint) -> io::Result<Vec<SocketAddr>> {
    match endpoint {
        Endpoint::Socket(SocketAddr::V6(address))
            if cfg!(unix) && address.ip().is_unicast_link_local() && address.scope_id() == 0 =>
        {
            Err(invalid("a link-local address needs its interface, as in [fe80::1%eth0]"))
        }
        Endpoint::Socket(address) => Ok(vec![*address]),
        // Some systems know it by one protocol alone, and peers come by the other (RFC 6761).
        Endpoint::Name(name, port) if name.eq_ignore_ascii_case("localhost") => {
            let loopback: [IpAddr; 2] = [Ipv4Addr::LOCALHOST.into(), Ipv6Addr::LOCALHOST.into()];
            Ok(loopback.map(|ip| SocketAddr::new(ip, *port)).into())
        }
        Endpoint::Name(name, port) => {
            if let Some(host) = simulated::current() {
                let ip = host
                    .resolve(name)
                    .ok_or_else(|| not_found("no simulated host has this name"))?;
                return Ok(vec![SocketAddr::new(ip, *port)]);
            }
            let (name, port) = (name.clone(), *port);
            look_up(move || match name.split_once('%') {
                Some((ip, zone)) => in_zone(ip, zone, port),
                None => Ok((&*name, port).to_socket_addrs()?.collect()),
            })
            .await
        }
    }
}

fn not_found(reason: &str) -> io::Error {
    io::Error::new(ErrorKind::NotFound, reason)
}

fn invalid(reason: &str) -> io::Error {
    io::Error::new(ErrorKind::InvalidInput, reason)
}

/// An address in a zone that is given by name.
fn in_zone(ip: &str, zone: &str, port: u16) -> io::Result<Vec<SocketAddr>> {
    // Any link-local address tells the number of the zone, but not all systems take a name behind
    // others, such as `::1%lo`.
    let found = (&*format!("fe80::1%{zone}"), port).to_socket_addrs();
    let unknown = |_| invalid(&format!("there is no network interface `{zone}`"));
    let mut found: Vec<SocketAddr> = found.map_err(unknown)?.collect();
    let ip = ip.parse().map_err(io::Error::other)?;
    for address in &mut found {
        address.set_ip(ip);
    }
    Ok(found)
}

async fn look_up(
    ask: impl FnOnce() -> io::Result<Vec<SocketAddr>> + Send + 'static,
) -> io::Result<Vec<SocketAddr>> {
    /// Systems ask a second name server after 5 s.
    const LIMIT: Duration = Duration::from_secs(7);
    /// Threads that may wait for a name server.
    static THREADS: Semaphore = Semaphore::const_new(16);
    let found = timeout(LIMIT, async {
        let permit = THREADS.acquire().await.map_err(io::Error::other)?;
        let (sender, found) = oneshot::channel();
        // A dead name server keeps the thread for half a minute. The end of a runtime would wait for
        // one of its own pool.
        thread::Builder::new().name("resolve".to_owned()).spawn(move || {
            // Nobody may wait any more.
            let _ = sender.send(ask());
            drop(permit);
        })?;
        found.await.map_err(io::Error::other)?
    });
    let mut addresses = match found.await {
        Ok(Ok(addresses)) => addresses,
        Ok(Err(error)) if error.kind() == ErrorKind::InvalidInput => return Err(error),
        Ok(Err(error)) => return Err(not_found(&error.to_string())),
        Err(_) => return Err(not_found("no name server answers")),
    };
    // Some systems list an address once for each line of their hosts file.
    let mut index = 0;
    while index < addresses.len() {
        let is_new = !addresses[..index].contains(&addresses[index]);
        if is_new {
            index += 1;
        } else {
            addresses.remove(index);
        }
    }
    if addresses.is_empty() {
        return Err(not_found("the name has no address"));
    }
    Ok(addresses)
}

#[cfg(test)]
mod tests {
    use std::sync::mpsc;

    use super::*;

    #[test]
    fn a_runtime_ends_while_a_name_server_keeps_silent() {
        let (_answer, silence) = mpsc::channel::<()>();
        let runtime = tokio::runtime::Builder::new_current_thread().enable_time().build().unwrap();
        let looking_up = look_up(move || Err(io::Error::other(silence.recv().unwrap_err())));
        let given_up =
            runtime.block_on(async { timeout(Duration::from_millis(1), looking_up).await });
        assert!(given_up.is_err());
        drop(runtime);
    }

    #[cfg(target_os = "linux")]
    #[tokio::test]
    async fn a_zone_is_found_by_its_name() {
        let loopback = resolve(&"[::1%lo]:80".parse().unwrap()).await.unwrap();
        assert_eq!(loopback, resolve(&"[::1%1]:80".parse().unwrap()).await.unwrap());
        let unknown = resolve(&"[fe80::1%nowhere]:80".parse().unwrap()).await.unwrap_err();
        assert!(unknown.to_string().contains("no network interface `nowhere`"), "{unknown}");
    }

    #[tokio::test]
    async fn each_address_is_found_once() {
        let addresses = [1, 2, 1, 1, 3, 2].map(|port| SocketAddr::from(([127, 0, 0, 1], port)));
        let found = look_up(move || Ok(addresses.to_vec())).await.unwrap();
        assert_eq!(found, [addresses[0], addresses[1], addresses[4]]);
    }
}
