//! The controller listener, which accepts and serves connections from other nodes.

use std::io::ErrorKind;
use std::net::{IpAddr, SocketAddr};
use std::sync::Arc;
use std::time::Duration;

use tokio::sync::{Semaphore, watch};

use super::framed_stream::{FramedStream, REPLY, REQUEST};
use super::handshake::{Hello, Role};
use super::message::{CallError, Request};
use super::node::Node;
use super::peer_warnings::WarningSubject;
use super::pending_handshakes::{HandshakeSlot, Origin, PendingHandshakes};
use super::stream::Stream;
use super::{address_check, failure_detector};
use crate::frame::MAX_RECORD_BYTES;
use crate::runtime::{TcpListener, TcpStream};

/// A connection is closed if its handshake takes longer than this.
const HANDSHAKE_TIMEOUT: Duration = Duration::from_secs(5);
const ACCEPT_BACKOFF: Duration = Duration::from_millis(100);
/// The connection limit when peers are not authenticated.
const UNAUTHENTICATED_CONNECTIONS_MAX: usize = 2048;

/// Bounds the memory of peers that are served without authentication.
pub(super) struct UnauthenticatedLimits {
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
pub(super) fn listen(node: &Arc<Node>, sockets: Vec<TcpListener>, stop: &watch::Receiver<bool>) {
    let handshakes: Arc<PendingHandshakes> = Arc::default();
    for socket in sockets {
        tokio::spawn(accept(Arc::clone(node), socket, Arc::clone(&handshakes), stop.clone()));
    }
}

/// Accepts without backpressure, because limits depend on the source address, which is known only after accepting.
async fn accept(
    node: Arc<Node>,
    socket: TcpListener,
    handshakes: Arc<PendingHandshakes>,
    mut stop: watch::Receiver<bool>,
) {
    loop {
        let accepted = tokio::select! {
            accepted = socket.accept() => accepted,
            _ = stop.changed() => return,
        };
        match accepted {
            Ok((stream, address)) => {
                let slot = handshakes.acquire(node.connections.origin(address.ip()));
                tokio::spawn(handle_connection(Arc::clone(&node), (stream, address), slot, stop.clone()));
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
    node: Arc<Node>,
    (stream, address): (TcpStream, SocketAddr),
    mut slot: HandshakeSlot,
    mut stop: watch::Receiver<bool>,
) {
    let (origin, role) = (slot.origin, node.me.role());
    let outcome = tokio::select! {
        outcome = accept_handshake(&node, stream, address.ip(), origin) => outcome,
        () = slot.evicted() => return,
        _ = stop.changed() => return,
    };
    drop(slot);
    let warnings = &node.connections.warnings;
    match outcome {
        Ok(Some((peer, wire))) => {
            let limits = node.unauthenticated_limits.as_ref();
            let Ok(_permit) = limits.map(|limits| limits.connections.try_acquire()).transpose() else {
                let reason = "too many connections from unauthenticated nodes: set ottla.cluster.secret on every node";
                return warnings.warn_rejected(origin, address, reason);
            };
            serve(&node, peer, role, wire, stop).await;
        }
        Ok(None) => {}
        Err(CallError::HandshakeRejected(reason)) => warnings.warn_rejected(origin, address, &reason.to_string()),
        Err(error) => match error.tls_failure() {
            Some(reason) => warnings.warn_rejected(origin, address, &format!("TLS handshake failed: {reason}")),
            None if matches!(&error, CallError::Unreachable(error) if error.kind() == ErrorKind::InvalidData) => {
                let reason = "the peer does not speak the Ottla controller protocol: Kafka clients must connect \
                              to a broker's listener, and all nodes need the same security protocol on this one";
                warnings.warn_rejected(origin, address, reason);
            }
            None => tracing::debug!(%address, %error, "controller connection closed before the handshake"),
        },
    }
}

async fn accept_handshake(
    node: &Node,
    stream: TcpStream,
    ip: IpAddr,
    origin: Origin,
) -> Result<Option<(Hello, FramedStream)>, CallError> {
    let authorize = |caller: Hello| async move {
        if node.me.must_check_address(&caller) {
            address_check::check(node, &caller, origin).await?;
        }
        node.connections.check_not_duplicate(&caller).await
    };
    let outcome = async {
        let stream = Stream::accept(stream, node.me.tls.as_ref(), origin).await.map_err(CallError::Unreachable)?;
        let mut wire = FramedStream::new(stream).map_err(CallError::Unreachable)?;
        let Some(peer) = node.me.handshake_inbound(&mut wire, authorize).await? else { return Ok(None) };
        if let Some(warning) = node.me.clock_skew_warning(&peer) {
            node.connections.warnings.warn(WarningSubject::Inbound(origin), &warning);
        }
        node.connections.record_inbound(&peer, ip);
        Ok(Some((peer, wire)))
    };
    let timed = tokio::time::timeout(HANDSHAKE_TIMEOUT, outcome).await;
    timed.unwrap_or_else(|_| Err(CallError::Unreachable(ErrorKind::TimedOut.into())))
}

/// Serves requests one at a time.
async fn serve(node: &Arc<Node>, peer: Hello, role: Role, mut wire: FramedStream, mut stop: watch::Receiver<bool>) {
    let budget = node.unauthenticated_limits.as_ref().map(|limits| &limits.request_bytes);
    let served = async {
        while let Some(message) = wire.receive_within(MAX_RECORD_BYTES, budget).await? {
            let request: Request = node.connections.decode(&peer, REQUEST, message)?;
            let reply = node.handle_request(request, &mut wire).await?;
            node.connections.send(&mut wire, &peer, REPLY, &reply).await?;
        }
        Ok::<_, std::io::Error>(())
    };
    let mut roles = node.me.role.subscribe();
    tokio::select! {
        // Check the role first: the peer's requests are addressed to the identity that this node had during the
        // handshake.
        biased;
        _ = roles.wait_for(|current| *current != role) => return,
        _ = stop.changed() => return,
        served = served => {
            if let Err(error) = served {
                tracing::debug!(node = peer.node_id, %error, "connection to another node lost");
            }
        }
    }
    failure_detector::on_disconnect(node, &peer).await;
}
