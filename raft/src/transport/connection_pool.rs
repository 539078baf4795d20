//! A pool of outbound connections to other nodes, opened on demand.
//!
//! A connection carries one request at a time, so no request queues behind a large one. A connection attempt runs to
//! completion even if its caller is cancelled: openraft times out a message after 100 ms, so on a slow network no
//! connection would otherwise ever be established.

use ordered::CollectOrdered;
use std::collections::BTreeMap;
use std::future::Future;
use std::io::{self, ErrorKind};
use std::net::{IpAddr, SocketAddr};
use std::path::PathBuf;
use std::sync::{Arc, Mutex};
use std::time::Duration;

use serde::Serialize;
use serde::de::DeserializeOwned;
use state::cluster::MetadataVersion;
use storage::{Disk, DiskFile};
use tokio::sync::oneshot;

use super::dial::{has_moved, open, resolve, wait_for_address_change};
use super::framed_stream::{FILE_CHUNK, FramedStream, REPLY, REQUEST, ReceivedFrame};
use super::handshake::{Hello, MemberIdentity, NodeIdentity, UNASSIGNED_NODE_ID, request_confirmation};
use super::member_map::{MEMBERS_MAX, insert_bounded};
use super::message::{CallError, Envelope, HandshakeRejected, NodeInfo, Reply, Request};
use super::peer_clocks::PeerClocks;
use super::peer_positions::PeerPositions;
use super::peer_warnings::{PeerWarnings, WarningSubject};
use super::pending_handshakes::Origin;
use super::stream::Stream;
use super::voter_list::VoterList;
use crate::blocking::blocking;
use crate::clock::wall_ms;
use crate::config::{MemberAddress, NodeRole, QuorumConfig};
use crate::disk_frame::MAX_RECORD_BYTES;
use crate::mutex::lock;
use crate::types::{Address, Member};

/// The timeout for checking whether a node is still running when another process connects with its identity.
const DUPLICATE_PROBE_TIMEOUT: Duration = Duration::from_millis(700);
/// The maximum number of idle connections per address.
const IDLE_MAX: usize = 4;
/// The chunk size for file transfers.
const CHUNK_BYTES: usize = 256 * 1024;

/// Connections to all other nodes.
pub(crate) struct ConnectionPool {
    me: Arc<NodeIdentity>,
    disk: Arc<dyn Disk>,
    pub(crate) voter_list: VoterList,
    pools: Mutex<BTreeMap<Address, Arc<AddressPool>>>,
    /// The last advertised address of each member, by directory id.
    advertised: Mutex<BTreeMap<String, Address>>,
    /// The members' addresses from this node's log at startup, by directory id. Empty unless they may be dialed.
    stored: Mutex<BTreeMap<String, Address>>,
    /// The source IP of each member's last inbound connection, by directory id.
    source_ips: Mutex<BTreeMap<String, IpAddr>>,
    /// Each member's last handshake.
    handshakes: Mutex<BTreeMap<String, Hello>>,
    pub(crate) request_timeout: Duration,
    pub(crate) peer_positions: PeerPositions,
    pub(crate) peer_clocks: PeerClocks,
    /// Each of openraft's vote requests holds a read lock, so that a campaign can wait for them all by taking the write
    /// lock.
    pub(crate) votes_in_flight: Arc<tokio::sync::RwLock<()>>,
    pub(crate) warnings: PeerWarnings,
}

/// The connection pool for one address.
#[derive(Default)]
struct AddressPool {
    /// The IP addresses from the last name resolution.
    resolved: Mutex<Vec<IpAddr>>,
    idle: Mutex<Vec<Connection>>,
    /// Held while connecting, because parallel attempts would not speed up a slow one.
    connecting: Arc<tokio::sync::Mutex<()>>,
}

struct Connection {
    framed: FramedStream,
    peer: Hello,
    /// What the address resolved to when the connection was opened.
    resolved: Vec<SocketAddr>,
    /// The identity that this node had when it made the handshake. The connection is not reused once that changes.
    member_identity: MemberIdentity,
}

/// The destination of a request.
#[derive(Clone, Debug)]
pub(crate) enum CallTarget {
    /// Whichever node listens at this address.
    Address(Address),
    /// The member with this directory id, at any of its known addresses.
    Member(Member),
}

/// A reply and the handshake of the peer that sent it.
pub(crate) struct CallResponse {
    pub(crate) peer: Hello,
    pub(crate) reply: Reply,
}

impl ConnectionPool {
    pub(crate) fn new(
        me: Arc<NodeIdentity>,
        config: &QuorumConfig,
        configured_voters: Vec<MemberAddress>,
    ) -> ConnectionPool {
        ConnectionPool {
            me,
            disk: Arc::clone(&config.disk),
            voter_list: VoterList::new(configured_voters, config.has_shared_name),
            pools: Mutex::default(),
            advertised: Mutex::default(),
            stored: Mutex::default(),
            source_ips: Mutex::default(),
            handshakes: Mutex::default(),
            request_timeout: Duration::from_millis(config.request_timeout_ms),
            peer_positions: PeerPositions::default(),
            peer_clocks: PeerClocks::new(),
            votes_in_flight: Arc::default(),
            warnings: PeerWarnings::default(),
        }
    }

    pub(crate) fn is_listed(&self, address: &Address) -> bool {
        self.voter_list.contains(address)
    }

    /// The voters in this node's configuration.
    pub(crate) fn configured_voters(&self) -> Arc<[MemberAddress]> {
        self.voter_list.entries()
    }

    /// Sends a request from a spawned task, so it starts before the future is polled. The request times out `timeout`
    /// after it is sent, and is cancelled if the future is dropped.
    pub(crate) fn call(
        self: &Arc<Self>,
        target: CallTarget,
        request: Request,
        timeout: Duration,
    ) -> impl Future<Output = Result<CallResponse, CallError>> + Send + use<> {
        self.call_with_file(target, request, None, timeout)
    }

    /// Like `call`, but sends `file` after the request.
    pub(super) fn call_with_file(
        self: &Arc<Self>,
        target: CallTarget,
        request: Request,
        file: Option<PathBuf>,
        timeout: Duration,
    ) -> impl Future<Output = Result<CallResponse, CallError>> + Send + use<> {
        let (mut sender, receiver) = oneshot::channel();
        let connections = Arc::clone(self);
        tokio::spawn(async move {
            let exchange = async {
                let (address, connection) = connections.connection_to_target(&target).await?;
                let exchange = connections.exchange(address, connection, &request, file);
                let timed = tokio::time::timeout(timeout, exchange).await;
                timed.unwrap_or_else(|_| Err(CallError::NoResponse(ErrorKind::TimedOut.into())))
            };
            let result = tokio::select! {
                result = exchange => result,
                () = sender.closed() => return,
            };
            let _ = sender.send(result);
        });
        async move { receiver.await.unwrap_or_else(|_| Err(CallError::NoResponse(ErrorKind::BrokenPipe.into()))) }
    }

    async fn connection_to_target(self: &Arc<Self>, target: &CallTarget) -> Result<(Address, Connection), CallError> {
        let member = match target {
            CallTarget::Address(address) => return Ok((address.clone(), self.current_connection(address).await?)),
            CallTarget::Member(member) => member,
        };
        let mut last_error = None;
        for address in self.addresses(member) {
            match self.connection(&address).await {
                Ok(connection) if connection.peer.directory_id == member.directory_id => {
                    return Ok((address, connection));
                }
                Ok(connection) => {
                    last_error.get_or_insert(wrong_member(&address, &connection.peer));
                    // A connection that outdated DNS has misdirected must not outlive the correction. Until then, a new one
                    // would reach the same node, at the price of a handshake for each request.
                    let is_unchanged = |now: Vec<SocketAddr>| now == connection.resolved;
                    if connection.peer.address == address || resolve(&address).await.is_ok_and(is_unchanged) {
                        self.pool(&address).put_back(connection);
                    }
                }
                Err(error) => last_error = Some(error),
            }
        }
        Err(last_error.unwrap_or_else(|| {
            let message = format!("the address of node {} is unknown", member.node_id);
            CallError::Unreachable(io::Error::new(ErrorKind::AddrNotAvailable, message))
        }))
    }

    /// Returns a connection to whichever node has `address` now. A node that calls itself by another name may have been
    /// reached through outdated DNS, so its connection is reused only while the name resolves as it did then.
    async fn current_connection(self: &Arc<Self>, address: &Address) -> Result<Connection, CallError> {
        let connection = self.connection(address).await?;
        let is_outdated = |now: Vec<SocketAddr>| has_moved(&connection.resolved, &now);
        if connection.peer.address == *address || !resolve(address).await.is_ok_and(is_outdated) {
            return Ok(connection);
        }
        lock(&self.pool(address).idle).clear();
        self.connection(address).await
    }

    /// Returns a member's candidate addresses, most likely first. An address that appears only in the metadata log is
    /// not dialed unless it is trusted: this node's data directory may be a copy, and the address may belong to the
    /// original cluster.
    fn addresses(&self, member: &Member) -> Vec<Address> {
        let advertised = self.last_known_address(member);
        let list = self.configured_voters();
        let listed = list.iter().filter(|listed| listed.node_id == Some(member.node_id)).map(Address::from);
        let stored = member.address.clone().filter(|address| self.is_listed(address));
        let mut addresses = Vec::new();
        for address in advertised.into_iter().chain(stored).chain(listed) {
            if list.len() > 1 && self.voter_list.shared_name() == Some(&address) {
                // The member took the name for its own, but it has come to stand for other nodes too.
                addresses.extend(list.iter().map(Address::from));
            } else if !addresses.contains(&address) {
                addresses.push(address);
            }
        }
        addresses
    }

    /// Returns the address that a member last advertised.
    pub(crate) fn advertised(&self, directory_id: &str) -> Option<Address> {
        lock(&self.advertised).get(directory_id).cloned()
    }

    /// Allows dialing the addresses that `members` have in the metadata log.
    pub(crate) fn trust_addresses<'a>(&self, members: impl Iterator<Item = &'a Member>) {
        *lock(&self.stored) =
            members.filter_map(|member| Some((member.directory_id.clone(), member.address.clone()?))).collect_map();
    }

    /// Returns the address that a member last advertised, or else its trusted address from the metadata log.
    pub(crate) fn last_known_address(&self, member: &Member) -> Option<Address> {
        self.advertised(&member.directory_id).or_else(|| lock(&self.stored).get(&member.directory_id).cloned())
    }

    /// Returns the last known address of every node that this node has heard of.
    pub(crate) fn known_addresses(&self) -> Vec<Address> {
        let mut addresses = lock(&self.stored).clone();
        addresses.extend(lock(&self.advertised).clone());
        addresses.into_values().collect()
    }

    /// The role that a member announced in its last handshake.
    pub(crate) fn role(&self, member: &Member) -> Option<NodeRole> {
        lock(&self.handshakes).get(&member.directory_id).map(|hello| hello.role)
    }

    /// Records a peer's handshake and advertised address.
    pub(super) fn record_handshake(&self, peer: &Hello) {
        if peer.node_id == UNASSIGNED_NODE_ID {
            return;
        }
        insert_bounded(&mut lock(&self.advertised), &peer.directory_id, peer.address.clone());
        insert_bounded(&mut lock(&self.handshakes), &peer.directory_id, peer.clone());
        self.peer_clocks.record_handshake(&peer.directory_id, peer.now_ms);
    }

    /// Learns member addresses from `info`, the report of a peer that this node polled. An address that this node
    /// already knows for a member is kept.
    pub(crate) fn record_addresses(&self, info: &NodeInfo) {
        let mut advertised = lock(&self.advertised);
        for (member_id, address) in &info.status.addresses {
            if !advertised.contains_key(member_id) {
                insert_bounded(&mut advertised, member_id, address.clone());
            }
        }
    }

    /// Rejects the inbound handshake `caller` if a different process with the same directory id connected earlier and
    /// still responds. The caller then runs on a copy of that node's data directory.
    pub(crate) async fn check_not_duplicate(&self, caller: &Hello) -> Result<(), HandshakeRejected> {
        let previous = lock(&self.handshakes).get(&caller.directory_id).cloned();
        let Some(previous) = previous.filter(|previous| !previous.is_same_process(caller)) else { return Ok(()) };
        match tokio::time::timeout(DUPLICATE_PROBE_TIMEOUT, self.connect(&previous.address)).await {
            Ok(Ok(connection)) if connection.peer.is_same_process(&previous) => {
                Err(HandshakeRejected::Duplicate(format!(
                    "node {} is already running at {}, and the node at {} has a copy of its data directory. To test a \
                 backup, start it with a list of nodes that excludes the running cluster",
                    previous.node_id, previous.address, caller.address
                )))
            }
            _ => Ok(()),
        }
    }

    /// Checks that `caller`, the handshake of an inbound connection, really came from the process that listens at
    /// `address`, by connecting back to that address.
    pub(crate) async fn confirm_handshake(&self, address: &Address, caller: &Hello) -> bool {
        let confirmed = async {
            let resolved = resolve(address).await.map_err(CallError::Unreachable)?;
            request_confirmation(&mut self.open_framed(address, &resolved).await?, caller).await
        };
        confirmed.await.inspect_err(|error| self.log_failure(address, error)).unwrap_or(false)
    }

    /// Logs a failure to connect that needs an operator: a rejected handshake, or a TLS error.
    fn log_failure(&self, address: &Address, error: &CallError) {
        let reason = match (error, error.tls_failure()) {
            (CallError::HandshakeRejected(reason), _) => reason.to_string(),
            (_, Some(reason)) => format!("TLS handshake with the node at {address} failed: {reason}"),
            _ => return,
        };
        self.warnings.warn(WarningSubject::Outbound(address.clone()), &reason);
    }

    /// Sends a request or a reply, with this node's log position and time.
    pub(crate) async fn send(&self, framed: &mut FramedStream, kind: u8, message: &impl Serialize) -> io::Result<()> {
        let position = self.peer_positions.own_position();
        framed.send_json(kind, &Envelope { position, now_ms: wall_ms(), message }).await
    }

    /// Decodes what [`ConnectionPool::send`] sent, and records the peer's log position.
    pub(crate) fn decode<T: DeserializeOwned>(&self, peer: &Hello, kind: u8, message: ReceivedFrame) -> io::Result<T> {
        // Check the peer's authentication for each message, because a connection can outlive the start or the end of
        // the rolling restart that adds the cluster secret.
        if peer.has_proven_secret {
            self.me.secret_rollout.mark_proven(peer.node_id);
        } else if !self.me.accepts_without_secret(peer) {
            return Err(io::Error::new(
                ErrorKind::PermissionDenied,
                "the node has not authenticated with the cluster secret",
            ));
        }
        let Envelope { position, now_ms, message } = message.json(kind)?;
        self.peer_clocks.record(&peer.directory_id, now_ms);
        if let Some(position) = position {
            self.peer_positions.record(&peer.directory_id, position);
        }
        Ok(message)
    }

    /// The metadata version in the member's last handshake, or `None` if it has not connected to this process.
    pub(crate) fn announced_metadata_version(&self, member: &Member) -> Option<MetadataVersion> {
        lock(&self.handshakes).get(&member.directory_id).map(|hello| hello.metadata_version)
    }

    /// The newest metadata version that a member can apply. One that has not connected to this process can only do so
    /// with the previous release or a later one.
    pub(crate) fn metadata_version(&self, member: &Member) -> MetadataVersion {
        self.announced_metadata_version(member).unwrap_or(MetadataVersion::PREVIOUS_RELEASE)
    }

    /// Records the handshake and source IP of an inbound connection.
    pub(crate) fn record_inbound(&self, peer: &Hello, ip: IpAddr) {
        insert_bounded(&mut lock(&self.source_ips), &peer.directory_id, ip.to_canonical());
        self.record_handshake(peer);
    }

    /// Classifies a source IP. The IP counts as a node's if a node listens on it or has connected from it.
    pub(crate) fn origin(&self, ip: IpAddr) -> Origin {
        let ip = ip.to_canonical();
        let listens = lock(&self.pools).values().any(|pool| lock(&pool.resolved).contains(&ip));
        let is_node = listens || lock(&self.source_ips).values().any(|source_ip| *source_ip == ip);
        if is_node { Origin::Node(ip) } else { Origin::unknown(ip) }
    }

    /// Checks over a new connection whether `member` responds.
    pub(crate) async fn probe(&self, member: &Member) -> Result<(), CallError> {
        let mut last_error = CallError::Unreachable(ErrorKind::AddrNotAvailable.into());
        for address in self.addresses(member) {
            last_error = match self.connect(&address).await {
                Ok(connection) if connection.peer.directory_id == member.directory_id => {
                    self.pool(&address).put_back(connection);
                    return Ok(());
                }
                Ok(connection) => wrong_member(&address, &connection.peer),
                Err(error) => error,
            };
        }
        Err(last_error)
    }

    async fn connection(self: &Arc<Self>, address: &Address) -> Result<Connection, CallError> {
        let pool = self.pool(address);
        loop {
            if let Some(connection) = pool.take(&self.me.member_identity()) {
                return Ok(connection);
            }
            let guard = Arc::clone(&pool.connecting).lock_owned().await;
            if let Some(connection) = pool.take(&self.me.member_identity()) {
                return Ok(connection);
            }
            let (connections, address, pool) = (Arc::clone(self), address.clone(), Arc::clone(&pool));
            let connected = tokio::spawn(async move {
                let connected = connections.connect(&address).await.map(|connection| pool.put_back(connection));
                if let Err(error) = &connected {
                    connections.log_failure(&address, error);
                }
                drop(guard);
                connected
            });
            connected.await.unwrap_or_else(|_| Err(CallError::Unreachable(ErrorKind::Interrupted.into())))?;
        }
    }

    fn pool(&self, address: &Address) -> Arc<AddressPool> {
        let mut pools = lock(&self.pools);
        // Evict unused pools at the limit, because a peer can announce a new address in every handshake.
        if pools.len() >= MEMBERS_MAX && !pools.contains_key(address) {
            pools.retain(|pooled, pool| self.is_listed(pooled) || Arc::strong_count(pool) > 1);
        }
        Arc::clone(pools.entry(address.clone()).or_default())
    }

    async fn connect(&self, address: &Address) -> Result<Connection, CallError> {
        let connected = async {
            loop {
                let resolved = resolve(address).await.map_err(CallError::Unreachable)?;
                *lock(&self.pool(address).resolved) =
                    resolved.iter().map(|resolved| resolved.ip().to_canonical()).collect();
                tokio::select! {
                    connected = self.handshake(address, &resolved) => return connected,
                    () = wait_for_address_change(&resolved, || resolve(address)) => {}
                }
            }
        };
        let timed = tokio::time::timeout(self.request_timeout, connected).await;
        timed.unwrap_or_else(|_| Err(CallError::Unreachable(ErrorKind::TimedOut.into())))
    }

    async fn open_framed(&self, address: &Address, resolved: &[SocketAddr]) -> Result<FramedStream, CallError> {
        let stream = open(resolved).await.map_err(CallError::Unreachable)?;
        let name = self.voter_list.certified_name(address);
        let stream = Stream::connect(name, stream, self.me.tls.as_ref()).await.map_err(CallError::Unreachable)?;
        FramedStream::new(stream).map_err(CallError::Unreachable)
    }

    async fn handshake(&self, address: &Address, resolved: &[SocketAddr]) -> Result<Connection, CallError> {
        let mut framed = self.open_framed(address, resolved).await?;
        let member_identity = self.me.member_identity();
        let peer = self.me.handshake_outbound(&mut framed).await?;
        if self.me.secret.is_some() && !peer.has_proven_secret {
            let reason = format!(
                "node {} at {address} has no cluster secret yet, and is accepted without it for up to 24 hours: restart it \
                 with the same ottla.cluster.secret",
                peer.node_id
            );
            self.warnings.warn(WarningSubject::Outbound(address.clone()), &reason);
        }
        if let Some(warning) = self.me.clock_skew_warning(&peer) {
            self.warnings.warn(WarningSubject::Outbound(address.clone()), &warning);
        }
        self.record_handshake(&peer);
        Ok(Connection { framed, peer, resolved: resolved.to_vec(), member_identity })
    }

    async fn exchange(
        &self,
        address: Address,
        mut connection: Connection,
        request: &Request,
        file: Option<PathBuf>,
    ) -> Result<CallResponse, CallError> {
        let reply = async {
            let framed = &mut connection.framed;
            self.send(framed, REQUEST, request).await?;
            if let Some(path) = file {
                self.send_file(framed, path).await?;
            }
            let message = framed.receive(MAX_RECORD_BYTES).await?.ok_or(ErrorKind::UnexpectedEof)?;
            self.decode(&connection.peer, REPLY, message)
        };
        let reply = reply.await.map_err(CallError::NoResponse)?;
        let peer = connection.peer.clone();
        self.pool(&address).put_back(connection);
        Ok(CallResponse { peer, reply })
    }

    async fn send_file(&self, framed: &mut FramedStream, path: PathBuf) -> io::Result<()> {
        let disk = Arc::clone(&self.disk);
        let file = blocking(move || disk.open(&path, false)).await??;
        let mut position = 0;
        loop {
            let file = Arc::clone(&file);
            let chunk = blocking(move || read_chunk(&*file, position)).await??;
            // An empty chunk marks the end of the file.
            framed.send(FILE_CHUNK, &chunk).await?;
            if chunk.is_empty() {
                return Ok(());
            }
            position += chunk.len() as u64;
        }
    }

    /// Closes the idle connections.
    pub(crate) fn close(&self) {
        lock(&self.pools).clear();
    }
}

impl AddressPool {
    /// Takes an idle connection. Discards those that the peer has closed, and those whose handshake this node made
    /// before its `member_identity` changed.
    fn take(&self, member_identity: &MemberIdentity) -> Option<Connection> {
        let mut idle = lock(&self.idle);
        while let Some(mut connection) = idle.pop() {
            if connection.member_identity == *member_identity && connection.framed.is_idle() {
                return Some(connection);
            }
        }
        None
    }

    fn put_back(&self, connection: Connection) {
        let mut idle = lock(&self.idle);
        if idle.len() < IDLE_MAX {
            idle.push(connection);
        }
    }
}

impl From<&MemberAddress> for Address {
    fn from(listed: &MemberAddress) -> Address {
        Address { host: listed.host.clone(), port: listed.port }
    }
}

/// The error for finding `peer` at the address of another member.
///
/// If `peer` has taken the address over, as after a disk replacement, the other member's process has exited, which
/// `ConnectionRefused` says. Otherwise DNS may be outdated, and that member may be running elsewhere.
fn wrong_member(address: &Address, peer: &Hello) -> CallError {
    let kind = if peer.address == *address { ErrorKind::ConnectionRefused } else { ErrorKind::HostUnreachable };
    CallError::Unreachable(io::Error::new(kind, format!("{address} now belongs to node {}", peer.node_id)))
}

fn read_chunk(file: &dyn DiskFile, position: u64) -> io::Result<Vec<u8>> {
    let mut chunk = vec![0; CHUNK_BYTES];
    let count = file.read_at(&mut chunk, position)?;
    chunk.truncate(count);
    Ok(chunk)
}
