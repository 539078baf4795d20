//! TCP between the machines. As in the real protocol, a cut link loses nothing: the sender retransmits, ever more slowly,
//! until the link returns or the connection times out. A machine that has rebooted answers with a reset.

use std::collections::{BTreeMap, VecDeque};
use std::net::{Ipv4Addr, SocketAddrV4};
use std::time::Duration;

use fastrand::Rng;
use libc::{ECONNREFUSED, ECONNRESET, EPOLLERR, EPOLLHUP, EPOLLIN, EPOLLOUT, EPOLLRDHUP, ETIMEDOUT, c_int};

use crate::descriptors::{Object, ObjectId};
use crate::kernel::{Event, Kernel, MICROSECOND, MILLISECOND, SECOND, Time};

const LATENCY_MIN: Time = 20 * MICROSECOND;
const RETRANSMISSION_DELAY_MIN: Time = 200 * MILLISECOND;
const RETRANSMISSION_DELAY_MAX: Time = 30 * SECOND;
const DEFAULT_TIMEOUT: Time = 900 * SECOND;

/// The state of one direction between two machines.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Link {
    /// Segments take a fraction of a millisecond.
    Up,
    /// Segments take up to this long.
    Slow(Duration),
    /// No segment arrives.
    Cut,
}

pub(crate) struct Network {
    /// By source and destination machine; absent if up.
    pub(crate) links: BTreeMap<(usize, usize), Link>,
    /// The machine that has each name, and the address that DNS gives for it.
    pub(crate) names: BTreeMap<String, (usize, Ipv4Addr)>,
    /// How many bytes a connection holds in each direction.
    pub(crate) window_bytes: usize,
    pub(crate) last_port: u16,
    latency_max: Time,
}

impl Network {
    pub(crate) fn new(random: &mut Rng) -> Network {
        let (window_bytes, latency_max) = (1 << random.u32(14..=21), (50 * MICROSECOND) << random.u32(..6));
        Network { links: BTreeMap::new(), names: BTreeMap::new(), window_bytes, last_port: 0, latency_max }
    }
}

pub(crate) enum Segment {
    Connect,
    Accept,
    Data(Vec<u8>),
    Finish,
    Reset,
}

pub(crate) enum State {
    Unconnected,
    /// With the connections that have not been accepted yet.
    Listening(VecDeque<ObjectId>),
    Connecting,
    Connected,
    Broken,
}

pub(crate) struct Socket {
    pub(crate) machine: usize,
    pub(crate) state: State,
    pub(crate) local: SocketAddrV4,
    pub(crate) remote: SocketAddrV4,
    pub(crate) peer: Option<ObjectId>,
    pub(crate) received: VecDeque<u8>,
    pub(crate) receive_buffer_bytes: usize,
    pub(crate) has_received_finish: bool,
    pub(crate) has_sent_finish: bool,
    /// The error that the next call reports.
    pub(crate) error: Option<c_int>,
    pub(crate) unsent_bytes: usize,
    /// Whether a write has found the window full since the peer last read.
    pub(crate) is_full: bool,
    pub(crate) timeout: Time,
    pub(crate) has_keepalive: bool,
    unsent: VecDeque<Segment>,
    /// Since when the oldest segment has been retransmitted.
    stalled_since: Option<Time>,
    is_closed: bool,
}

impl Socket {
    pub(crate) fn new(machine: usize, state: State) -> Socket {
        let unbound = SocketAddrV4::new(Ipv4Addr::UNSPECIFIED, 0);
        Socket {
            machine,
            state,
            local: unbound,
            remote: unbound,
            peer: None,
            received: VecDeque::new(),
            receive_buffer_bytes: usize::MAX,
            has_received_finish: false,
            has_sent_finish: false,
            error: None,
            unsent_bytes: 0,
            is_full: false,
            timeout: DEFAULT_TIMEOUT,
            has_keepalive: false,
            unsent: VecDeque::new(),
            stalled_since: None,
            is_closed: false,
        }
    }

    pub(crate) fn readiness(&self) -> c_int {
        let when = |condition: bool, events| if condition { events } else { 0 };
        match &self.state {
            State::Unconnected | State::Connecting => 0,
            State::Listening(pending) => when(!pending.is_empty(), EPOLLIN),
            State::Connected => {
                when(!self.received.is_empty(), EPOLLIN)
                    | when(self.has_received_finish, EPOLLIN | EPOLLRDHUP)
                    | when(!self.is_full, EPOLLOUT)
            }
            State::Broken => EPOLLIN | EPOLLOUT | EPOLLRDHUP | EPOLLHUP | when(self.error.is_some(), EPOLLERR),
        }
    }
}

impl Kernel {
    /// Looks up a name. A machine knows its own address without DNS.
    pub(crate) fn look_up(&mut self, name: &str) -> Option<Ipv4Addr> {
        match self.network.names.get(name).copied() {
            Some((machine, _)) if machine == self.machine_id() => Some(self.machines[machine].address),
            Some((_, published)) => Some(published),
            None if name == "localhost" => Some(Ipv4Addr::LOCALHOST),
            None => name.parse().ok(),
        }
    }

    /// Returns the running machine with this address, as seen from `source`.
    fn route(&self, source: usize, address: Ipv4Addr) -> Option<usize> {
        if address.is_loopback() || address.is_unspecified() {
            return Some(source);
        }
        self.machines.iter().position(|machine| machine.address == address && machine.booted_at.is_some())
    }

    fn link(&self, source: usize, destination: Option<usize>) -> Link {
        destination.map_or(Link::Cut, |to| self.network.links.get(&(source, to)).copied().unwrap_or(Link::Up))
    }

    pub(crate) fn enqueue(&mut self, id: ObjectId, segment: Segment) {
        let Some(socket) = self.objects.socket(id) else { return };
        socket.unsent.push_back(segment);
        if socket.unsent.len() == 1 {
            self.schedule_transmission(id);
        }
    }

    /// Lets the connections with keepalives find out that their peers have vanished.
    pub(crate) fn probe_vanished_peers(&mut self) {
        let entries = &self.objects.entries;
        let is_orphan = |socket: &Socket| {
            let is_gone = socket.peer.is_some_and(|peer| !entries.contains_key(&peer));
            is_gone && socket.has_keepalive && matches!(socket.state, State::Connected) && !socket.has_received_finish
        };
        let orphans =
            entries.iter().filter(|(_, entry)| matches!(&entry.object, Object::Socket(socket) if is_orphan(socket)));
        for id in orphans.map(|(id, _)| *id).collect::<Vec<_>>() {
            self.enqueue(id, Segment::Data(Vec::new()));
        }
    }

    fn schedule_transmission(&mut self, id: ObjectId) {
        let Some(&mut Socket { machine, remote, .. }) = self.objects.socket(id) else { return };
        let latency_max = match self.link(machine, self.route(machine, *remote.ip())) {
            Link::Slow(latency) => latency.as_nanos() as Time,
            Link::Up | Link::Cut => self.network.latency_max,
        };
        let time = self.now + LATENCY_MIN + self.random.u64(..=latency_max);
        self.schedule_at(time, Event::Transmit(id));
    }

    pub(crate) fn transmit(&mut self, id: ObjectId) {
        let Some(&mut Socket { machine, remote, peer, .. }) = self.objects.socket(id) else { return };
        let destination = self.route(machine, *remote.ip());
        let Some(destination) = destination.filter(|_| self.link(machine, destination) != Link::Cut) else {
            return self.retransmit(id);
        };
        let peer = peer.filter(|peer| self.objects.socket(*peer).is_some_and(|peer| peer.machine == destination));
        let Some(socket) = self.objects.socket(id) else { return };
        let Some(segment) = socket.unsent.pop_front() else { return };
        socket.stalled_since = None;
        if let Segment::Data(bytes) = &segment {
            socket.unsent_bytes -= bytes.len();
        }
        let (has_more, is_closed) = (!socket.unsent.is_empty(), socket.is_closed);
        let delivered = match (segment, peer) {
            (Segment::Connect, _) => self.deliver_connect(id, destination).ok_or(ECONNREFUSED),
            (segment, Some(peer)) => self.deliver(segment, peer).ok_or(ECONNRESET),
            (_, None) => Err(ECONNRESET),
        };
        match delivered {
            Err(error) => self.break_connection(id, error),
            Ok(()) if has_more => self.schedule_transmission(id),
            Ok(()) if is_closed => drop(self.objects.entries.remove(&id)),
            Ok(()) => {}
        }
    }

    fn retransmit(&mut self, id: ObjectId) {
        let Some(socket) = self.objects.socket(id) else { return };
        let stalled = self.now - *socket.stalled_since.get_or_insert(self.now);
        let Some(remaining) = socket.timeout.checked_sub(stalled).filter(|remaining| *remaining > 0) else {
            return self.break_connection(id, ETIMEDOUT);
        };
        let delay = stalled.clamp(RETRANSMISSION_DELAY_MIN, RETRANSMISSION_DELAY_MAX).min(remaining);
        self.schedule_at(self.now + delay, Event::Transmit(id));
    }

    /// Returns the socket that listens at `address` on a machine.
    pub(crate) fn listener(&self, machine: usize, address: SocketAddrV4) -> Option<ObjectId> {
        let accepts = |socket: &Socket| {
            let is_bound = socket.local.ip() == address.ip() || socket.local.ip().is_unspecified();
            let is_listening = matches!(socket.state, State::Listening(_));
            is_listening && socket.machine == machine && socket.local.port() == address.port() && is_bound
        };
        let mut entries = self.objects.entries.iter();
        entries.find(|(_, entry)| matches!(&entry.object, Object::Socket(socket) if accepts(socket))).map(|(id, _)| *id)
    }

    fn deliver_connect(&mut self, id: ObjectId, destination: usize) -> Option<()> {
        let &mut Socket { local, remote, .. } = self.objects.socket(id)?;
        let listener = self.listener(destination, remote)?;
        let socket = Socket::new(destination, State::Connected);
        let accepted =
            self.objects.add(Object::Socket(Socket { local: remote, remote: local, peer: Some(id), ..socket }));
        self.objects.socket(id)?.peer = Some(accepted);
        if let State::Listening(pending) = &mut self.objects.socket(listener)?.state {
            pending.push_back(accepted);
        }
        self.enqueue(accepted, Segment::Accept);
        self.notify(listener);
        Some(())
    }

    /// Returns `None` if the receiver answers with a reset.
    fn deliver(&mut self, segment: Segment, id: ObjectId) -> Option<()> {
        let socket = self.objects.socket(id).filter(|socket| !matches!(socket.state, State::Broken))?;
        match segment {
            Segment::Data(_) if socket.is_closed => return None,
            Segment::Data(bytes) => socket.received.extend(&bytes),
            Segment::Connect | Segment::Accept => socket.state = State::Connected,
            Segment::Finish => socket.has_received_finish = true,
            Segment::Reset => self.break_connection(id, ECONNRESET),
        }
        self.notify(id);
        Some(())
    }

    fn break_connection(&mut self, id: ObjectId, error: c_int) {
        let Some(socket) = self.objects.socket(id) else { return };
        (socket.state, socket.error) = (State::Broken, Some(error));
        socket.unsent.clear();
        if socket.is_closed {
            self.objects.entries.remove(&id);
        }
        self.notify(id);
    }

    /// Closes a socket. A connected one remains until it has sent what it holds.
    pub(crate) fn close_socket(&mut self, id: ObjectId) {
        let Some(socket) = self.objects.socket(id) else { return };
        socket.is_closed = true;
        match &mut socket.state {
            State::Connected if socket.received.is_empty() => return self.enqueue(id, Segment::Finish),
            State::Connected => return self.enqueue(id, Segment::Reset),
            State::Listening(pending) => std::mem::take(pending).into_iter().for_each(|id| self.close_socket(id)),
            State::Unconnected | State::Connecting | State::Broken => {}
        }
        self.objects.entries.remove(&id);
    }
}
