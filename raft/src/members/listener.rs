//! Other nodes call here.

use std::io::ErrorKind;
use std::net::{IpAddr, SocketAddr};
use std::sync::Arc;
use std::time::Duration;

use tokio::sync::watch;

use super::callers::{Callers, Origin, Place};
use super::farewell;
use super::greeting::{Hello, Role};
use super::message::{CallError, Request};
use super::node::Node;
use super::stream::Stream;
use super::warnings::About;
use super::wire::{REPLY, REQUEST, Wire};
use crate::frame::MAX_RECORD_BYTES;
use crate::runtime::{TcpListener, TcpStream};

/// Whoever has not said in this time who it is goes.
const GREETING_TIMEOUT: Duration = Duration::from_secs(5);
const ACCEPT_PAUSE: Duration = Duration::from_millis(100);

/// Accepts connections until `stop` changes or is gone. The ports are free then.
pub(super) fn listen(node: &Arc<Node>, sockets: Vec<TcpListener>, stop: &watch::Receiver<bool>) {
    let callers: Arc<Callers> = Arc::default();
    for socket in sockets {
        tokio::spawn(accept(Arc::clone(node), socket, Arc::clone(&callers), stop.clone()));
    }
}

/// Nobody waits to be accepted: only then is it known from where he comes.
async fn accept(node: Arc<Node>, socket: TcpListener, callers: Arc<Callers>, mut stop: watch::Receiver<bool>) {
    loop {
        let accepted = tokio::select! {
            accepted = socket.accept() => accepted,
            _ = stop.changed() => return,
        };
        match accepted {
            Ok((stream, address)) => {
                let place = callers.enter(node.connections.origin(address.ip()));
                tokio::spawn(meet(Arc::clone(&node), (stream, address), place, stop.clone()));
            }
            Err(error) => {
                tracing::warn!(%error, "cannot accept a connection of another node");
                tokio::time::sleep(ACCEPT_PAUSE).await;
            }
        }
    }
}

/// Hears who has called, and then what it wants.
async fn meet(
    node: Arc<Node>,
    (stream, address): (TcpStream, SocketAddr),
    mut place: Place,
    mut stop: watch::Receiver<bool>,
) {
    let (origin, role) = (place.origin, node.me.role());
    let greeted = tokio::select! {
        greeted = greet(&node, stream, address.ip(), origin) => greeted,
        () = place.lost() => return,
        _ = stop.changed() => return,
    };
    drop(place);
    match greeted {
        Ok((peer, wire)) => serve(&node, peer, role, wire, stop).await,
        Err(CallError::Unwelcome(reason)) => {
            node.connections.warnings.tell(About::Caller(origin), &reason.to_string());
        }
        Err(error) => tracing::debug!(%address, %error, "somebody who is no node came and went"),
    }
}

async fn greet(node: &Node, stream: TcpStream, ip: IpAddr, origin: Origin) -> Result<(Hello, Wire), CallError> {
    let greeted = async {
        let stream = Stream::from(stream, node.me.tls.as_ref(), origin).await.map_err(CallError::Unreachable)?;
        let mut wire = Wire::new(stream).map_err(CallError::Unreachable)?;
        let peer = node
            .me
            .answer(&mut wire, |caller| async move { node.connections.check_not_duplicate(&caller).await })
            .await?;
        if let Some(doubt) = node.me.doubt_clocks(&peer) {
            node.connections.warnings.tell(About::Caller(origin), &doubt);
        }
        node.connections.note_caller(&peer, ip);
        Ok((peer, wire))
    };
    let in_time = tokio::time::timeout(GREETING_TIMEOUT, greeted).await;
    in_time.unwrap_or_else(|_| Err(CallError::Unreachable(ErrorKind::TimedOut.into())))
}

/// Answers one request after the other.
async fn serve(node: &Arc<Node>, peer: Hello, role: Role, mut wire: Wire, mut stop: watch::Receiver<bool>) {
    let served = async {
        while let Some(message) = wire.receive(MAX_RECORD_BYTES).await? {
            let request: Request = node.connections.decode(&peer, REQUEST, message)?;
            let reply = node.answer(request, &mut wire).await?;
            node.connections.send(&mut wire, &peer, REPLY, &reply).await?;
        }
        Ok::<_, std::io::Error>(())
    };
    let mut roles = node.me.role.subscribe();
    tokio::select! {
        // First: the peer's requests are for the member that this node was during the handshake.
        biased;
        _ = roles.wait_for(|current| *current != role) => return,
        _ = stop.changed() => return,
        served = served => {
            if let Err(error) = served {
                tracing::debug!(node = peer.node_id, %error, "a connection with another node broke");
            }
        }
    }
    farewell::parted(node, &peer).await;
}
