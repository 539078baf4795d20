//! The real operating system's sockets, blocking threads and random numbers. `simulated.rs` replaces them in
//! simulations.

use std::io::{self, ErrorKind};
use std::mem::MaybeUninit;
use std::net::SocketAddr;
use std::os::fd::AsFd;
use std::time::Duration;

use socket2::{SockRef, TcpKeepalive};
pub(crate) use tokio::net::{TcpListener, TcpStream};

use crate::config::MultiNodeConfig;

/// The idle time before TCP keepalive probes start. These probes and `TCP_USER_TIMEOUT` detect a peer that disappears
/// without closing its connections.
const KEEPALIVE: Duration = Duration::from_secs(3);
const KEEPALIVE_INTERVAL: Duration = Duration::from_secs(1);
const TCP_USER_TIMEOUT: Duration = Duration::from_secs(6);

/// Runs disk work on a thread that may block.
pub(crate) async fn blocking<T: Send + 'static>(work: impl FnOnce() -> T + Send + 'static) -> io::Result<T> {
    tokio::task::spawn_blocking(work).await.map_err(io::Error::other)
}

pub(crate) fn fill_random(bytes: &mut [u8]) -> io::Result<()> {
    getrandom::fill(bytes).map_err(io::Error::other)
}

pub(crate) async fn resolve(host: &str, port: u16) -> io::Result<Vec<SocketAddr>> {
    Ok(tokio::net::lookup_host((host, port)).await?.collect())
}

/// Takes the bound sockets out of `multi_node`.
pub(crate) async fn listeners(multi_node: &mut MultiNodeConfig) -> io::Result<Vec<TcpListener>> {
    let register =
        |socket: std::net::TcpListener| socket.set_nonblocking(true).and_then(|()| TcpListener::from_std(socket));
    multi_node.sockets.drain(..).map(register).collect()
}

pub(crate) fn configure(stream: &TcpStream) -> io::Result<()> {
    stream.set_nodelay(true)?;
    let socket = SockRef::from(stream);
    socket.set_tcp_keepalive(&TcpKeepalive::new().with_time(KEEPALIVE).with_interval(KEEPALIVE_INTERVAL))?;
    platform::limit_unacknowledged_time(stream.as_fd(), TCP_USER_TIMEOUT)
}

/// Whether the connection is open and has no unread bytes.
pub(crate) fn is_idle(stream: &mut TcpStream) -> bool {
    let peeked = SockRef::from(&*stream).peek(&mut [MaybeUninit::uninit()]);
    matches!(peeked, Err(error) if error.kind() == ErrorKind::WouldBlock)
}
