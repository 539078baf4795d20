//! TCP connections on which connecting, reading and writing share one deadline.

use std::io::{self, Read, Write};
use std::net::{TcpStream, ToSocketAddrs};
use std::time::{Duration, Instant};

/// The maximum number of a host's resolved addresses to try. More than one is tried, since some may be unreachable.
const ADDRESSES_MAX: usize = 4;

/// Connects to the first reachable address of `host`.
pub(crate) fn connect(host: &str, port: u16, deadline: Instant) -> io::Result<DeadlineSocket> {
    let mut last_error = io::Error::new(io::ErrorKind::NotFound, "cannot resolve the host");
    for address in (host, port).to_socket_addrs()?.take(ADDRESSES_MAX) {
        match TcpStream::connect_timeout(&address, time_left(deadline)? / 2) {
            Ok(socket) => return Ok(DeadlineSocket { socket, deadline }),
            Err(error) => last_error = error,
        }
    }
    Err(last_error)
}

fn time_left(deadline: Instant) -> io::Result<Duration> {
    let remaining = deadline.saturating_duration_since(Instant::now());
    if remaining.is_zero() {
        Err(io::Error::new(io::ErrorKind::TimedOut, "the request timed out"))
    } else {
        Ok(remaining)
    }
}

/// A socket with one deadline for all its reads and writes.
pub(crate) struct DeadlineSocket {
    socket: TcpStream,
    deadline: Instant,
}

impl Read for DeadlineSocket {
    fn read(&mut self, buffer: &mut [u8]) -> io::Result<usize> {
        self.socket.set_read_timeout(Some(time_left(self.deadline)?))?;
        self.socket.read(buffer).map_err(map_timeout)
    }
}

impl Write for DeadlineSocket {
    fn write(&mut self, buffer: &[u8]) -> io::Result<usize> {
        self.socket.set_write_timeout(Some(time_left(self.deadline)?))?;
        self.socket.write(buffer).map_err(map_timeout)
    }

    fn flush(&mut self) -> io::Result<()> {
        self.socket.flush()
    }
}

/// Converts `WouldBlock`, which is how the OS reports a socket timeout, to `TimedOut`.
fn map_timeout(error: io::Error) -> io::Error {
    if error.kind() != io::ErrorKind::WouldBlock {
        return error;
    }
    io::Error::new(io::ErrorKind::TimedOut, "the request timed out")
}
