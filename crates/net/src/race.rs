//! One connection to a host with several addresses (RFC 8305, "Happy Eyeballs").

use std::future::Future;
use std::io::{self, ErrorKind};
use std::net::SocketAddr;
use std::time::Duration;

use tokio::task::JoinSet;
use tokio::time::{Instant, sleep, timeout_at};

/// Connects to whichever address answers first. Attempts start 250 ms apart, or as soon as one has
/// failed, and take turns between IPv6 and IPv4. So a dead address costs a moment only.
///
/// # Errors
/// No address has answered by the deadline; the error says why for each.
pub(super) async fn connect<T, F>(
    addresses: Vec<SocketAddr>,
    deadline: Instant,
    connect: impl Fn(SocketAddr) -> F,
) -> io::Result<T>
where
    T: Send + 'static,
    F: Future<Output = io::Result<T>> + Send + 'static,
{
    /// The Connection Attempt Delay.
    const DELAY: Duration = Duration::from_millis(250);
    /// Addresses that are tried. Whoever owns a name may list any number.
    const MOST: usize = 12;
    let mut addresses = alternate(addresses).into_iter().take(MOST);
    let mut attempts = JoinSet::new();
    let mut failed = Vec::new();
    loop {
        if let Some(address) = addresses.next() {
            let attempt = timeout_at(deadline, connect(address));
            attempts.spawn(async move {
                let timed_out = |_| Err(ErrorKind::TimedOut.into());
                (address, attempt.await.unwrap_or_else(timed_out))
            });
        }
        let ended = tokio::select! {
            biased;
            ended = attempts.join_next() => ended,
            () = sleep(DELAY), if addresses.len() > 0 => continue,
        };
        match ended {
            Some(Ok((_, Ok(connection)))) => return Ok(connection),
            Some(Ok((address, Err(error)))) => failed.push((address, error)),
            Some(Err(error)) => return Err(error.into()),
            None => return Err(combine(failed)),
        }
    }
}

/// Lets IPv6 and IPv4 take turns, beginning with the family of the first address.
fn alternate(addresses: Vec<SocketAddr>) -> Vec<SocketAddr> {
    let Some(first) = addresses.first().map(SocketAddr::is_ipv6) else { return addresses };
    let (first, second): (Vec<_>, Vec<_>) =
        addresses.into_iter().partition(|address| address.is_ipv6() == first);
    let (mut first, mut second) = (first.into_iter(), second.into_iter());
    let mut turns = Vec::with_capacity(first.len() + second.len());
    while first.len() + second.len() > 0 {
        turns.extend(first.next());
        turns.extend(second.next());
    }
    turns
}

/// One error for all addresses. Its kind is the one that says most about the host.
fn combine(mut failed: Vec<(SocketAddr, io::Error)>) -> io::Error {
    let texts: Vec<String> = failed.iter().map(|(_, error)| error.to_string()).collect();
    let Some(first) = texts.first() else { return ErrorKind::NotFound.into() };
    if texts.iter().all(|text| text == first) {
        return failed.swap_remove(0).1;
    }
    let has = |kind: &ErrorKind| failed.iter().any(|(_, error)| error.kind() == *kind);
    let kind = [ErrorKind::TimedOut, ErrorKind::ConnectionRefused].into_iter().find(has);
    let reasons: Vec<String> =
        failed.iter().map(|(address, error)| format!("{address}: {error}")).collect();
    io::Error::new(kind.unwrap_or(failed[0].1.kind()), reasons.join("; "))
}

#[cfg(test)]
mod tests {
    use std::future::pending;

    use super::*;

    const LIMIT: Duration = Duration::from_secs(10);

    fn addresses<const N: usize>(texts: [&str; N]) -> [SocketAddr; N] {
        texts.map(|text| text.parse().unwrap())
    }

    #[test]
    fn families_take_turns() {
        let [a, b, c, d] = addresses(["[::1]:1", "[::2]:1", "[::3]:1", "10.0.0.1:1"]);
        assert_eq!(alternate(vec![a, b, c, d]), [a, d, b, c]);
        assert_eq!(alternate(vec![d, a, b]), [d, a, b]);
    }

    #[tokio::test(start_paused = true)]
    async fn an_address_that_swallows_everything_costs_a_quarter_of_a_second() {
        let [dead, good] = addresses(["[::1]:1", "127.0.0.1:1"]);
        let start = Instant::now();
        let connection = connect(vec![dead, good], start + LIMIT, move |address| async move {
            if address == dead { pending().await } else { Ok(address) }
        });
        assert_eq!(connection.await.unwrap(), good);
        assert_eq!(start.elapsed(), Duration::from_millis(250));
    }

    #[tokio::test(start_paused = true)]
    async fn the_next_address_is_tried_as_soon_as_one_has_failed() {
        let [closed, good] = addresses(["[::1]:1", "127.0.0.1:1"]);
        let start = Instant::now();
        let connection = connect(vec![closed, good], start + LIMIT, move |address| async move {
            if address == closed { Err(ErrorKind::ConnectionRefused.into()) } else { Ok(address) }
        });
        assert_eq!(connection.await.unwrap(), good);
        assert_eq!(start.elapsed(), Duration::ZERO);
    }

    #[tokio::test(start_paused = true)]
    async fn one_error_tells_of_all_addresses() {
        let [dead, closed] = addresses(["[::1]:1", "127.0.0.1:1"]);
        let start = Instant::now();
        let connection =
            connect::<(), _>(vec![dead, closed], start + LIMIT, move |address| async move {
                if address == dead {
                    pending().await
                } else {
                    Err(ErrorKind::ConnectionRefused.into())
                }
            });
        let error = connection.await.unwrap_err();
        assert_eq!(start.elapsed(), LIMIT);
        assert_eq!(error.kind(), ErrorKind::TimedOut);
        assert_eq!(error.to_string(), "127.0.0.1:1: connection refused; [::1]:1: timed out");
    }
}
