//! Binds listeners and accepts connections.

use std::io;
use std::net::SocketAddr;
use std::os::fd::AsFd;
use std::sync::Arc;
use std::time::Duration;

use access::authn::Authenticator;
use config::Listener;
use context::Broker;
use rustix::io::Errno;
use socket2::{Domain, Protocol, Socket, TcpKeepalive, Type};
use tokio::net::TcpListener;
use tokio::sync::watch;
use tracing::warn;

use super::connection;
use super::connection_stats::CONNECTION_STATS;
use super::socket_budget::unsent_max_bytes;

/// The length of the kernel's accept queue.
const BACKLOG: i32 = 1024;
/// The backoff after an accept error such as "too many open files".
const ACCEPT_BACKOFF: Duration = Duration::from_millis(100);
/// The TCP keepalive time. A dead peer is detected after this plus a few probes.
const KEEPALIVE: Duration = Duration::from_secs(120);

/// A listener with its bound sockets.
pub struct BoundListener {
    pub listener: Arc<Listener>,
    /// The address of the first socket.
    pub address: SocketAddr,
    /// One socket per address. The wildcard address and `localhost` have one each for IPv4 and IPv6.
    pub sockets: Vec<TcpListener>,
}

/// Binds the sockets of `listener`.
///
/// # Errors
/// Fails if the address is in use or not local.
pub fn bind(listener: Arc<Listener>) -> io::Result<BoundListener> {
    let (address, sockets) = bind_tcp(&listener)?;
    Ok(BoundListener { listener, address, sockets })
}

/// Binds TCP sockets for a listener of any protocol. Also returns the first socket's address.
pub fn bind_tcp(listener: &Listener) -> io::Result<(SocketAddr, Vec<TcpListener>)> {
    let mut bound: Option<(SocketAddr, Vec<TcpListener>)> = None;
    let mut missing = None;
    for mut address in listener.addresses()? {
        if let Some((first, _)) = &bound {
            address.set_port(first.port());
        }
        match (bind_address(address), &mut bound) {
            (Ok(socket), Some((_, sockets))) => sockets.push(socket),
            (Ok(socket), None) => bound = Some((socket.local_addr()?, vec![socket])),
            (Err(error), _) if is_family_missing(&error) => missing = Some(error),
            // Only warn: another program may hold the port for IPv6 only, and IPv4 clients can still be served.
            (Err(error), Some(_)) => {
                warn!(
                    %address, %error,
                    "failed to listen on this address; clients that use it will not reach this broker"
                )
            }
            (Err(error), None) => return Err(error),
        }
    }
    bound.ok_or_else(|| missing.unwrap_or_else(|| io::ErrorKind::AddrNotAvailable.into()))
}

fn bind_address(address: SocketAddr) -> io::Result<TcpListener> {
    let socket = Socket::new(Domain::for_address(address), Type::STREAM, Some(Protocol::TCP))?;
    // Let a restarted broker bind while the previous process's connections are still in TIME_WAIT.
    socket.set_reuse_address(true)?;
    socket.set_nonblocking(true)?;
    if address.is_ipv6() {
        // Accept only IPv6 on this socket. IPv4 gets its own socket where needed.
        socket.set_only_v6(true)?;
    }
    if address.ip().is_loopback() {
        // Loopback has no congestion, yet BBR sets a pacing timer per packet, and those timers are a third of the cost of
        // serving many consumers. This comes before listening, because a connection that has started pacing keeps doing so.
        platform::disable_pacing(socket.as_fd());
    }
    socket.bind(&address.into())?;
    socket.listen(BACKLOG)?;
    TcpListener::from_std(socket.into())
}

/// Whether the host lacks the address family, as many containers lack IPv6.
fn is_family_missing(error: &io::Error) -> bool {
    let missing = [Errno::ADDRNOTAVAIL, Errno::AFNOSUPPORT, Errno::PROTONOSUPPORT];
    Errno::from_io_error(error).is_some_and(|errno| missing.contains(&errno))
}

/// Accepts connections at each address of a listener, until `stop` changes.
pub fn serve(
    broker: &Arc<Broker>,
    bound: BoundListener,
    authenticator: &Arc<Authenticator>,
    stop: &watch::Receiver<bool>,
) {
    for socket in bound.sockets {
        tokio::spawn(accept(Arc::clone(broker), Arc::clone(authenticator), socket, stop.clone()));
    }
}

async fn accept(
    broker: Arc<Broker>,
    authenticator: Arc<Authenticator>,
    socket: TcpListener,
    mut stop: watch::Receiver<bool>,
) {
    loop {
        let accepted = tokio::select! {
            accepted = socket.accept() => accepted,
            _ = stop.changed() => return,
        };
        let (stream, peer) = match accepted {
            Ok(accepted) => accepted,
            Err(error) => {
                warn!(
                    %error,
                    "failed to accept a connection; if the cause is too many open files, raise the limit (ulimit -n)"
                );
                tokio::time::sleep(ACCEPT_BACKOFF).await;
                continue;
            }
        };
        let Some(slot) = broker.connections().admit(peer.ip(), &broker.config()) else {
            CONNECTION_STATS.rejected.add(1);
            warn!(client = %peer, "connection refused: max.connections or max.connections.per.ip reached");
            continue;
        };
        if let Some(delay) = broker.quotas().record_connection(peer.ip(), broker.clock().now().monotonic_ms) {
            CONNECTION_STATS.throttled.add(1);
            let ms = delay.as_millis() as u64;
            warn!(
                client = %peer, ms,
                "connection refused: the client's IP address exceeded its connection_creation_rate quota"
            );
            // Delay the close, or the client would reconnect immediately. Meanwhile the connection counts against
            // `max.connections`, which bounds the number of delayed connections.
            tokio::spawn(async move {
                tokio::time::sleep(delay).await;
                drop((stream, slot));
            });
            continue;
        }
        CONNECTION_STATS.accepted.add(1);
        let socket = socket2::SockRef::from(&stream);
        let _ = socket.set_tcp_keepalive(&TcpKeepalive::new().with_time(KEEPALIVE));
        platform::limit_unsent(stream.as_fd(), unsent_max_bytes(&broker.config()));
        let broker = Arc::clone(&broker);
        let authenticator = Arc::clone(&authenticator);
        let stop = stop.clone();
        tokio::spawn(async move {
            let _slot = slot;
            connection::serve(broker, stream, peer, authenticator, stop).await;
        });
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[tokio::test]
    async fn connections_on_loopback_are_not_paced() {
        let listener = bind_address(([127, 0, 0, 1], 0).into()).unwrap();
        let _client = std::net::TcpStream::connect(listener.local_addr().unwrap()).unwrap();
        let (accepted, _) = listener.accept().await.unwrap();
        assert!(socket2::SockRef::from(&accepted).tcp_congestion().unwrap().starts_with(b"reno"));
    }
}
