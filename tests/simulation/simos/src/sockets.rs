//! The system calls on sockets. The machines have only IPv4.

use std::collections::VecDeque;
use std::io::Read;
use std::net::{Ipv4Addr, SocketAddrV4};

use libc::{EADDRINUSE, EADDRNOTAVAIL, EAFNOSUPPORT, EINPROGRESS, EINVAL, ENOTCONN, ENOTSOCK, EPIPE, c_int};

use crate::cpu::Address;
use crate::descriptors::{Object, ObjectId};
use crate::kernel::{Kernel, MILLISECOND};
use crate::network::{Segment, Socket, State};
use crate::syscalls::{Call, Outcome, Stop};

const FIRST_FREE_PORT: u16 = 40_000;
const FREE_PORTS: u16 = 20_000;

impl Kernel {
    fn open_socket(&mut self, fd: c_int) -> Outcome<(ObjectId, &mut Socket)> {
        let (id, entry) = self.entry(fd)?;
        if let Object::Socket(socket) = &mut entry.object { Ok((id, socket)) } else { Err(Stop::Error(ENOTSOCK)) }
    }

    pub(crate) fn socket(&mut self, call: &Call) -> Outcome {
        if call.int(0) != libc::AF_INET {
            return Err(Stop::Error(EAFNOSUPPORT));
        }
        Ok(self.install(Object::Socket(Socket::new(self.machine_id(), State::Unconnected)), call.int(1)))
    }

    pub(crate) fn socket_pair(&mut self, call: &Call) -> Outcome {
        let machine = self.machine_id();
        let ids = [(); 2].map(|()| self.objects.add(Object::Socket(Socket::new(machine, State::Connected))));
        for (id, peer) in [(ids[0], ids[1]), (ids[1], ids[0])] {
            self.objects.socket(id).into_iter().for_each(|socket| socket.peer = Some(peer));
        }
        call.address(3).write(ids.map(|id| self.add_descriptor(id, call.int(1)) as c_int));
        Ok(0)
    }

    fn free_port(&mut self) -> u16 {
        self.network.last_port = (self.network.last_port + 1) % FREE_PORTS;
        FIRST_FREE_PORT + self.network.last_port
    }

    pub(crate) fn bind(&mut self, call: &Call) -> Outcome {
        let mut address = read_address(call.address(1));
        let ip = *address.ip();
        if !(ip.is_unspecified() || ip.is_loopback() || ip == self.machine().address) {
            return Err(Stop::Error(EADDRNOTAVAIL));
        }
        if address.port() == 0 {
            address.set_port(self.free_port());
        } else if self.listener(self.machine_id(), address).is_some() {
            return Err(Stop::Error(EADDRINUSE));
        }
        self.open_socket(call.int(0))?.1.local = address;
        Ok(0)
    }

    pub(crate) fn listen(&mut self, fd: c_int) -> Outcome {
        self.open_socket(fd)?.1.state = State::Listening(VecDeque::new());
        Ok(0)
    }

    pub(crate) fn accept(&mut self, call: &Call) -> Outcome {
        let State::Listening(pending) = &mut self.open_socket(call.int(0))?.1.state else {
            return Err(Stop::Error(EINVAL));
        };
        let Some(id) = pending.pop_front() else { return self.wait_for_change(call.int(0), None) };
        self.objects.socket(id).into_iter().for_each(|socket| write_address(socket.remote, call));
        Ok(self.add_descriptor(id, call.int(3)))
    }

    pub(crate) fn connect(&mut self, call: &Call) -> Outcome {
        if !call.is_resumed {
            let remote = read_address(call.address(1));
            let ip = if remote.ip().is_loopback() { Ipv4Addr::LOCALHOST } else { self.machine().address };
            let local = SocketAddrV4::new(ip, self.free_port());
            let (id, socket) = self.open_socket(call.int(0))?;
            (socket.local, socket.remote, socket.state) = (local, remote, State::Connecting);
            self.enqueue(id, Segment::Connect);
        }
        let (_, socket) = self.open_socket(call.int(0))?;
        match socket.state {
            State::Connecting => self.wait_for_change(call.int(0), None).map_err(|stop| match stop {
                Stop::Error(_) => Stop::Error(EINPROGRESS),
                Stop::Blocked => Stop::Blocked,
            }),
            _ => socket.error.take().map_or(Ok(0), |error| Err(Stop::Error(error))),
        }
    }

    pub(crate) fn shutdown(&mut self, fd: c_int) -> Outcome {
        let (id, socket) = self.open_socket(fd)?;
        if !matches!(socket.state, State::Connected) {
            return Err(Stop::Error(ENOTCONN));
        }
        socket.has_sent_finish = true;
        self.enqueue(id, Segment::Finish);
        Ok(0)
    }

    pub(crate) fn socket_address(&mut self, call: &Call) -> Outcome {
        let (_, socket) = self.open_socket(call.int(0))?;
        match (call.number, &socket.state) {
            (libc::SYS_getsockname, _) => write_address(socket.local, call),
            (_, State::Connected) => write_address(socket.remote, call),
            _ => return Err(Stop::Error(ENOTCONN)),
        }
        Ok(0)
    }

    pub(crate) fn socket_option(&mut self, call: &Call) -> Outcome {
        let (_, socket) = self.open_socket(call.int(0))?;
        match (call.int(1), call.int(2)) {
            (libc::SOL_SOCKET, libc::SO_ERROR) => call.address(3).write(socket.error.take().unwrap_or(0)),
            (level, option) => self.fail(&format!("socket option {option} at level {level} is not simulated")),
        }
        Ok(0)
    }

    /// Other options only tune the protocol, or send keepalives, without which a dead peer is noticed later.
    pub(crate) fn set_socket_option(&mut self, call: &Call) -> Outcome {
        let (_, socket) = self.open_socket(call.int(0))?;
        let value = || call.address(3).read::<u32>();
        match (call.int(1), call.int(2)) {
            (libc::IPPROTO_TCP, libc::TCP_USER_TIMEOUT) => socket.timeout = u64::from(value()) * MILLISECOND,
            // By default, the first probe comes after two hours.
            (libc::IPPROTO_TCP, libc::TCP_KEEPIDLE) => socket.has_keepalive = true,
            (libc::SOL_SOCKET, libc::SO_RCVBUF) => socket.receive_buffer_bytes = value() as usize,
            _ => {}
        }
        Ok(0)
    }

    pub(crate) fn receive(&mut self, fd: c_int, buffer: &mut [u8], flags: c_int) -> Outcome {
        let (_, socket) = self.open_socket(fd)?;
        if socket.received.is_empty() {
            return match socket.error.take() {
                Some(error) => Err(Stop::Error(error)),
                None if socket.has_received_finish || matches!(socket.state, State::Broken) => Ok(0),
                None => self.wait_for_change(fd, None),
            };
        }
        let count = socket.received.make_contiguous().as_ref().read(buffer).unwrap_or(0);
        if flags & libc::MSG_PEEK == 0 {
            socket.received.drain(..count);
            if let Some(id) = socket.peer
                && self.objects.socket(id).is_some_and(|peer| std::mem::take(&mut peer.is_full))
            {
                self.notify(id);
            }
        }
        Ok(count)
    }

    pub(crate) fn send(&mut self, fd: c_int, bytes: &[u8]) -> Outcome {
        let peer = self.open_socket(fd)?.1.peer;
        let peer = peer.and_then(|peer| self.objects.socket(peer));
        // A closed socket takes no more than it did while it was open.
        let (unread_bytes, buffer_bytes) = peer.map_or((0, 1), |peer| (peer.received.len(), peer.receive_buffer_bytes));
        let window_bytes = self.network.window_bytes.min(buffer_bytes);
        let (id, socket) = self.open_socket(fd)?;
        if !matches!(socket.state, State::Connected) || socket.has_sent_finish {
            return Err(Stop::Error(socket.error.take().unwrap_or(EPIPE)));
        }
        let count = bytes.len().min(window_bytes.saturating_sub(socket.unsent_bytes + unread_bytes));
        socket.is_full = count < bytes.len();
        socket.unsent_bytes += count;
        if count == 0 {
            return if bytes.is_empty() { Ok(0) } else { self.wait_for_change(fd, None) };
        }
        // A receiver must cope with a message that arrives in pieces.
        let first_bytes = if self.random.u8(..32) == 0 { self.random.usize(1..=count) } else { count };
        for piece in [&bytes[..first_bytes], &bytes[first_bytes..count]].into_iter().filter(|piece| !piece.is_empty()) {
            self.enqueue(id, Segment::Data(piece.to_vec()));
        }
        Ok(count)
    }
}

fn read_address(address: Address) -> SocketAddrV4 {
    let raw: libc::sockaddr_in = address.read();
    SocketAddrV4::new(u32::from_be(raw.sin_addr.s_addr).into(), u16::from_be(raw.sin_port))
}

/// Returns an address through the second and third argument of a call.
fn write_address(address: SocketAddrV4, call: &Call) {
    call.address(1).write(libc::sockaddr_in {
        sin_family: libc::AF_INET as u16,
        sin_port: address.port().to_be(),
        sin_addr: libc::in_addr { s_addr: address.ip().to_bits().to_be() },
        sin_zero: [0; 8],
    });
    call.address(2).write(size_of::<libc::sockaddr_in>() as libc::socklen_t);
}
