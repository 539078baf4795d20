//! The controller listener, which accepts and serves connections from other nodes, and passes those from Kafka clients
//! to the broker.

use std::io::ErrorKind;
use std::net::{IpAddr, SocketAddr};
use std::sync::Arc;
use std::time::Duration;

use tokio::net::{TcpListener, TcpStream};
use tokio::sync::{Semaphore, oneshot, watch};
use tokio::time::Instant;

use super::address_authn::{self, AddressChecks};
use super::dispatch;
use crate::disk_frame::MAX_RECORD_BYTES;
use crate::failure_detector;
use crate::kafka_clients::KafkaHandler;
use crate::node::Node;
use crate::transport::framed_stream::{FramedStream, REPLY, REQUEST};
use crate::transport::handshake::{Hello, MemberIdentity};
use crate::transport::message::{CallError, Request};
use crate::transport::peer_warnings::WarningSubject;
use crate::transport::pending_handshakes::{HandshakeSlot, Origin, PendingHandshakes};
use crate::transport::stream::Stream;

/// A connection is closed if its handshake takes longer than this.
const HANDSHAKE_TIMEOUT: Duration = Duration::from_secs(5);
const ACCEPT_BACKOFF: Duration = Duration::from_millis(100);
/// The connection limit when peers are not authenticated.
const UNAUTHENTICATED_CONNECTIONS_MAX: usize = 2048;
/// The connection limit for Kafka clients. It is separate, so that they cannot crowd out nodes.
const KAFKA_CONNECTIONS_MAX: usize = 256;

/// The state that all sockets and connections of the listener share.
struct Listener {
    node: Arc<Node>,
    handshakes: Arc<PendingHandshakes>,
    address_checks: AddressChecks,
    /// `None` if peers are authenticated.
    unauthenticated_limits: Option<UnauthenticatedLimits>,
    kafka_handler: KafkaHandler,
    kafka_connections: Semaphore,
}

/// The peer of an inbound connection.
enum Caller {
    /// A node that has passed the handshake.
    Node(Box<Hello>, FramedStream),
    /// A node that only had a nonce confirmed.
    Confirmed,
    /// A Kafka client, which has not authenticated yet.
    KafkaClient(FramedStream),
}

/// Bounds the memory used for peers that are served without authentication.
struct UnauthenticatedLimits {
    connections: Semaphore,
    /// One permit per byte of the requests that are being received.
    request_bytes: Semaphore,
}

impl Default for UnauthenticatedLimits {
    fn default() -> UnauthenticatedLimits {
        UnauthenticatedLimits {
            connections: Semaphore::new(UNAUTHENTICATED_CONNECTIONS_MAX),
            request_bytes: Semaphore::new(MAX_RECORD_BYTES),
        }
    }
}

/// Accepts connections until `stop` changes or is dropped, then releases the ports.
pub(super) fn listen(
    node: &Arc<Node>,
    sockets: Vec<TcpListener>,
    kafka_handler: KafkaHandler,
    stop: &watch::Receiver<bool>,
) {
    let listener = Arc::new(Listener {
        node: Arc::clone(node),
        handshakes: Arc::default(),
        address_checks: AddressChecks::default(),
        unauthenticated_limits: node.me.admits_any_host().then(UnauthenticatedLimits::default),
        kafka_handler,
        kafka_connections: Semaphore::new(KAFKA_CONNECTIONS_MAX),
    });
    for socket in sockets {
        tokio::spawn(accept(Arc::clone(&listener), socket, stop.clone()));
    }
}

/// Accepts connections without backpressure, because the connection limits depend on the source address, which is known
/// only after accepting.
async fn accept(listener: Arc<Listener>, socket: TcpListener, mut stop: watch::Receiver<bool>) {
    loop {
        let accepted = tokio::select! {
            accepted = socket.accept() => accepted,
            _ = stop.changed() => return,
        };
        match accepted {
            Ok((stream, address)) => {
                let slot = listener.handshakes.acquire(listener.node.connections.origin(address.ip()));
                tokio::spawn(handle_connection(Arc::clone(&listener), stream, address, slot, stop.clone()));
            }
            Err(error) => {
                tracing::warn!(%error, "failed to accept a connection on the controller listener");
                tokio::time::sleep(ACCEPT_BACKOFF).await;
            }
        }
    }
}

/// Performs the handshake on an inbound connection, then serves its requests.
async fn handle_connection(
    listener: Arc<Listener>,
    stream: TcpStream,
    address: SocketAddr,
    mut slot: HandshakeSlot,
    mut stop: watch::Receiver<bool>,
) {
    let node = &listener.node;
    let (origin, member_identity) = (slot.origin, node.me.member_identity());
    let outcome = tokio::select! {
        outcome = accept_handshake(&listener, stream, address.ip(), origin) => outcome,
        () = slot.evicted() => return,
        _ = stop.changed() => return,
    };
    let warnings = &node.connections.warnings;
    match outcome {
        Ok(Caller::Node(peer, framed)) => {
            drop(slot);
            let limits = listener.unauthenticated_limits.as_ref();
            let Ok(_permit) = limits.map(|limits| limits.connections.try_acquire()).transpose() else {
                let reason = "too many connections from unauthenticated nodes: set ottla.cluster.secret on every node";
                return warnings.warn_rejected(origin, address, reason);
            };
            serve(&listener, *peer, member_identity, framed, stop).await;
        }
        Ok(Caller::Confirmed) => {}
        Ok(Caller::KafkaClient(framed)) => tokio::select! {
            served = serve_kafka_client(&listener, framed, address, slot) => if let Err(reason) = served {
                warnings.warn_rejected(origin, address, &format!("cannot serve a Kafka client: {reason}"));
            },
            _ = stop.changed() => {}
        },
        Err(CallError::HandshakeRejected(reason)) => warnings.warn_rejected(origin, address, &reason.to_string()),
        Err(error) => match error.tls_failure() {
            Some(reason) => warnings.warn_rejected(origin, address, &format!("TLS handshake failed: {reason}")),
            None if matches!(&error, CallError::Unreachable(error) if error.kind() == ErrorKind::InvalidData) => {
                let reason = "the peer speaks neither the Ottla controller protocol nor Kafka's: all nodes and Kafka \
                              clients need the same security protocol on this listener";
                warnings.warn_rejected(origin, address, reason);
            }
            None => tracing::debug!(%address, %error, "controller connection closed before the handshake"),
        },
    }
}

async fn accept_handshake(
    listener: &Listener,
    stream: TcpStream,
    ip: IpAddr,
    origin: Origin,
) -> Result<Caller, CallError> {
    let node = &*listener.node;
    let authorize = |caller: Hello| async move {
        if node.me.must_check_address(&caller) {
            address_authn::check(node, &listener.address_checks, &caller, origin).await?;
        }
        node.connections.check_not_duplicate(&caller).await
    };
    let outcome = async {
        let stream = Stream::accept(stream, node.me.tls.as_ref(), origin).await.map_err(CallError::Unreachable)?;
        let mut framed = FramedStream::new(stream).map_err(CallError::Unreachable)?;
        if framed.starts_with_kafka_request().await.map_err(CallError::Unreachable)? {
            return Ok(Caller::KafkaClient(framed));
        }
        let Some(peer) = node.me.handshake_inbound(&mut framed, authorize).await? else { return Ok(Caller::Confirmed) };
        if let Some(warning) = node.me.clock_skew_warning(&peer) {
            node.connections.warnings.warn(WarningSubject::Inbound(origin), &warning);
        }
        node.connections.record_inbound(&peer, ip);
        Ok(Caller::Node(Box::new(peer), framed))
    };
    let timed = tokio::time::timeout(HANDSHAKE_TIMEOUT, outcome).await;
    timed.unwrap_or_else(|_| Err(CallError::Unreachable(ErrorKind::TimedOut.into())))
}

/// Runs a Kafka client's session, which keeps its handshake slot until the client has authenticated. Fails with the
/// reason if the client is refused.
async fn serve_kafka_client(
    listener: &Listener,
    framed: FramedStream,
    address: SocketAddr,
    mut slot: HandshakeSlot,
) -> Result<(), String> {
    let (unauthenticated, authenticated) = oneshot::channel();
    let connection = framed.into_kafka_connection(address, unauthenticated).map_err(|error| error.to_string())?;
    let mut session = listener.kafka_handler.accept(connection)?;
    tokio::select! {
        biased;
        _ = authenticated => drop(slot),
        () = slot.evicted() => return Ok(()),
        () = &mut session => return Ok(()),
    }
    let Ok(_permit) = listener.kafka_connections.try_acquire() else {
        return Err(format!("{KAFKA_CONNECTIONS_MAX} are already connected: use --bootstrap-server instead"));
    };
    session.await;
    Ok(())
}

/// Serves requests one at a time.
async fn serve(
    listener: &Listener,
    peer: Hello,
    member_identity: MemberIdentity,
    mut framed: FramedStream,
    mut stop: watch::Receiver<bool>,
) {
    let node = &listener.node;
    let budget = listener.unauthenticated_limits.as_ref().map(|limits| &limits.request_bytes);
    let (opened, mut has_requests) = (Instant::now(), false);
    let served = async {
        while let Some(message) = framed.receive_within(MAX_RECORD_BYTES, budget).await? {
            has_requests = true;
            let request: Request = node.connections.decode(&peer, REQUEST, message)?;
            // Wake a standalone node in `wait_for_joiner`. A peer with a log is not joining: it is looking for the member
            // that this node was before it lost its data.
            if node.handles().is_none() && !peer.has_log() {
                node.membership_due.notify_one();
            }
            let reply = dispatch::handle_request(node, request, &mut framed).await?;
            node.connections.send(&mut framed, REPLY, &reply).await?;
        }
        Ok::<_, std::io::Error>(())
    };
    let mut member_identities = node.me.member_identity.subscribe();
    tokio::select! {
        // Close the connection if this node's identity has changed, and check that before serving: the peer's requests
        // are addressed to the identity that this node had during the handshake.
        biased;
        _ = member_identities.wait_for(|current| *current != member_identity) => return,
        _ = stop.changed() => return,
        served = served => {
            if let Err(error) = served {
                tracing::debug!(node = peer.node_id, %error, "connection to another node lost");
            }
        }
    }
    // A peer closes its probe at once if it has enough idle connections. Probing back would make it probe again, forever.
    if has_requests || opened.elapsed() > failure_detector::PROBE_TIMEOUT {
        failure_detector::on_disconnect(node, &peer).await;
    }
}
