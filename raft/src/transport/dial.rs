//! Opens TCP connections to host names whose addresses change.

use std::future::Future;
use std::io::{self, ErrorKind};
use std::net::SocketAddr;
use std::time::Duration;

use tokio::net::{TcpStream, lookup_host};

use crate::types::Address;

/// How often the host name is resolved again during a connection attempt. A recreated container gets a new IP address,
/// and the old one never responds.
const RESOLVE_INTERVAL: Duration = Duration::from_millis(250);

pub(super) async fn resolve(address: &Address) -> io::Result<Vec<SocketAddr>> {
    Ok(lookup_host((address.host.as_str(), address.port)).await?.collect())
}

/// Whether a name has lost all the addresses that it had `before`. An empty result provides no better address.
pub(super) fn has_moved(before: &[SocketAddr], now: &[SocketAddr]) -> bool {
    !now.is_empty() && !now.iter().any(|address| before.contains(address))
}

/// Waits until the host name no longer resolves to any address in `resolved`.
pub(super) async fn wait_for_address_change<F>(resolved: &[SocketAddr], mut resolve: impl FnMut() -> F)
where
    F: Future<Output = io::Result<Vec<SocketAddr>>>,
{
    loop {
        tokio::time::sleep(RESOLVE_INTERVAL).await;
        if resolve().await.is_ok_and(|now| has_moved(resolved, &now)) {
            return;
        }
    }
}

/// Tries each resolved address in turn. Returns `ConnectionRefused` only if all of them refuse.
pub(super) async fn open(resolved: &[SocketAddr]) -> io::Result<TcpStream> {
    let mut last_error = io::Error::new(ErrorKind::NotFound, "the host name did not resolve to an address");
    for (i, address) in resolved.iter().enumerate() {
        match TcpStream::connect(*address).await {
            Ok(stream) => return Ok(stream),
            Err(error) if i == 0 || error.kind() != ErrorKind::ConnectionRefused => last_error = error,
            Err(_) => {}
        }
    }
    Err(last_error)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[tokio::test]
    async fn connection_attempt_restarts_only_when_the_name_resolves_to_new_addresses() {
        let [old, other, new] = [1, 2, 3].map(|last| SocketAddr::from(([10, 0, 0, last], 9093)));
        let not_found = || Err(ErrorKind::NotFound.into());
        let mut results = [Ok(vec![other, old]), not_found(), Ok(vec![new])].into_iter();
        wait_for_address_change(&[old], || std::future::ready(results.next().unwrap())).await;
        assert_eq!(results.len(), 0);
    }
}
