//! Ports that stay reserved while their server is stopped.

use std::io;
use std::net::{Ipv4Addr, SocketAddr};

use socket2::{Domain, Socket, Type};
use tokio::net::{TcpListener, TcpSocket};

const BACKLOG: u32 = 1024;

/// Holds a bound socket that never listens. The kernel then never assigns the port as a free one, and refuses
/// connections until a server binds it with `SO_REUSEADDR`.
#[derive(Debug)]
pub(crate) struct ReservedPort {
    _socket: Socket,
    port: u16,
}

impl ReservedPort {
    /// Reserves `port`, or a free one for 0.
    pub(crate) fn new(port: u16) -> io::Result<ReservedPort> {
        let socket = Socket::new(Domain::IPV4, Type::STREAM, None)?;
        // A given port may have connections in TIME_WAIT. A free one must not be shared with another reservation.
        socket.set_reuse_address(port != 0)?;
        // macOS lets two sockets share a port only if their addresses differ.
        socket.bind(&SocketAddr::from((Ipv4Addr::UNSPECIFIED, port)).into())?;
        socket.set_reuse_address(true)?;
        let port = socket.local_addr()?.as_socket().ok_or(io::ErrorKind::AddrNotAvailable)?.port();
        Ok(ReservedPort { _socket: socket, port })
    }

    pub(crate) fn address(&self) -> SocketAddr {
        (Ipv4Addr::LOCALHOST, self.port).into()
    }

    pub(crate) fn listen(&self) -> io::Result<TcpListener> {
        let socket = TcpSocket::new_v4()?;
        socket.set_reuseaddr(true)?;
        socket.bind(self.address())?;
        socket.listen(BACKLOG)
    }
}

/// The ports of one node.
#[derive(Debug)]
pub(crate) struct NodePorts {
    /// Where the proxy accepts clients.
    pub(crate) kafka: ReservedPort,
    pub(crate) console: ReservedPort,
    pub(crate) registry: ReservedPort,
    /// For the other brokers, which fault rules do not affect.
    pub(crate) internal: ReservedPort,
    pub(crate) controller: ReservedPort,
}

impl NodePorts {
    /// `kafka_port` is 0 for a free one.
    pub(crate) fn new(kafka_port: u16) -> Result<NodePorts, String> {
        let reserve = |port| {
            ReservedPort::new(port).map_err(|error| match port {
                0 => format!("cannot get a free port: {error}"),
                port => {
                    format!("cannot listen on port {port}: {error}; choose another --port, or omit it for a free one")
                }
            })
        };
        Ok(NodePorts {
            kafka: reserve(kafka_port)?,
            console: reserve(0)?,
            registry: reserve(0)?,
            internal: reserve(0)?,
            controller: reserve(0)?,
        })
    }
}
