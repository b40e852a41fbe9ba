//! Binds listeners to all addresses of an endpoint, with one common port.

use std::future::Future;
use std::io;
use std::net::{Ipv4Addr, Ipv6Addr, SocketAddr};
use std::sync::Arc;
use std::time::Duration;

use rs2p_base::Endpoint;
use thiserror::Error;
use tracing::debug;

use super::resolve::resolve;
use super::udp::Udp;

/// A node cannot listen.
#[derive(Debug, Error)]
#[error("cannot listen on {address}: {source}")]
pub struct ListenError {
    /// The address that could not be bound.
    pub address: Endpoint,
    /// The error of the operating system or transport.
    pub source: io::Error,
}

/// Binds a socket to each address that an endpoint stands for, with the same port. Those for IPv4
/// come first: legacy peers dial nothing else.
pub(super) async fn bind<S, F>(
    endpoint: &Endpoint,
    bind: impl Fn(SocketAddr) -> F,
) -> Result<Vec<(S, SocketAddr)>, ListenError>
where
    F: Future<Output = io::Result<(S, SocketAddr)>>,
{
    /// A port that is free for one address may be in use for another.
    const ATTEMPTS: usize = 20;
    /// A node whose last handle was just dropped keeps its port until its tasks have run.
    const PAUSE: Duration = Duration::from_millis(10);
    let unresolved = |source| ListenError { address: endpoint.clone(), source };
    let mut addresses = resolve(endpoint).await.map_err(unresolved)?;
    if let [any] = addresses[..]
        && any.ip() == Ipv6Addr::UNSPECIFIED
    {
        addresses.push((Ipv4Addr::UNSPECIFIED, any.port()).into());
    }
    addresses.sort_by_key(SocketAddr::is_ipv6);
    let mut attempt = 1;
    loop {
        match bind_to_one_port(&addresses, &bind).await {
            Err(error) if error.source.kind() == io::ErrorKind::AddrInUse && attempt < ATTEMPTS => {
                attempt += 1;
                if endpoint.port() != 0 {
                    tokio::time::sleep(PAUSE).await;
                }
            }
            result => return result,
        }
    }
}

/// A UDP socket of one IP version: a node has one for each, and sends from the one that fits.
pub(super) async fn udp(address: SocketAddr) -> io::Result<(Arc<Udp>, SocketAddr)> {
    let socket = Udp::bind(address)?;
    let address = socket.address();
    Ok((Arc::new(socket), address))
}

/// Binds to the port of the first address; 0 picks a free one. An address that this machine does
/// not have, such as an IPv6 one, is left out, unless it has none of them.
async fn bind_to_one_port<S, F>(
    addresses: &[SocketAddr],
    bind: &impl Fn(SocketAddr) -> F,
) -> Result<Vec<(S, SocketAddr)>, ListenError>
where
    F: Future<Output = io::Result<(S, SocketAddr)>>,
{
    let mut sockets: Vec<(S, SocketAddr)> = Vec::new();
    let mut missing = None;
    for address in addresses {
        let mut address = *address;
        if let Some((_, first)) = sockets.first() {
            address.set_port(first.port());
        }
        match bind(address).await {
            Ok(socket) => sockets.push(socket),
            Err(source) => {
                let is_in_use = source.kind() == io::ErrorKind::AddrInUse;
                let error = ListenError { address: address.into(), source };
                if is_in_use {
                    return Err(error);
                }
                debug!("{error}");
                missing = Some(error);
            }
        }
    }
    match missing {
        Some(error) if sockets.is_empty() => Err(error),
        _ => Ok(sockets),
    }
}
