//! Runs a node of a multi-node quorum: the controller listener and the background tasks.
//!
//! `listener.rs` accepts connections, `address_authn.rs` authenticates peers that have no secret, and `dispatch.rs`
//! routes their requests.

mod address_authn;
mod dispatch;
mod listener;

use std::sync::Arc;

use futures_util::future::BoxFuture;
use tokio::net::TcpListener;
use tokio::sync::watch;

use crate::config::{MultiNodeConfig, QuorumConfig};
use crate::consensus::{election, keepalive};
use crate::controller::active_controller;
use crate::data_dir::{self, run_blocking};
use crate::error::RaftError;
use crate::handles::RaftHandles;
use crate::membership::{consistency_monitor, voters};
use crate::meta_properties::MetaProperties;
use crate::node::Node;
use crate::transport::secret_rollout::NodeIds;

/// Creates the node and starts its controller listener, which serves peers until `stop` changes or is dropped.
pub(crate) async fn listen(
    config: &QuorumConfig,
    mut multi_node: MultiNodeConfig,
    identity: Option<&MetaProperties>,
    stop: &watch::Receiver<bool>,
) -> Result<Arc<Node>, RaftError> {
    let register =
        |socket: std::net::TcpListener| socket.set_nonblocking(true).and_then(|()| TcpListener::from_std(socket));
    let sockets = multi_node
        .sockets
        .drain(..)
        .map(register)
        .collect::<Result<Vec<_>, _>>()
        .map_err(|error| RaftError::NotStarted(format!("cannot listen for other nodes: {error}")))?;
    let node = Arc::new(Node::new(config, multi_node, identity)?);
    listener::listen(&node, sockets, config.kafka_handler.clone(), stop);
    Ok(node)
}

/// Starts the background tasks of a running member, including the controller and membership tasks that act while
/// it leads.
pub(crate) fn start_tasks(node: &Arc<Node>, handles: RaftHandles, stop: &watch::Receiver<bool>) {
    node.set_handles(handles.clone());
    tokio::spawn(active_controller::run(Arc::clone(node), handles.clone(), stop.clone()));
    tokio::spawn(voters::run(Arc::clone(node), handles.clone(), stop.clone()));
    node.connections.peer_positions.start_reporting(handles.wal.clone());
    let (node, mut stop) = (Arc::clone(node), stop.clone());
    tokio::spawn(async move {
        tokio::select! {
            () = election::run(&node, &handles) => {}
            () = keepalive::run(&node, &handles) => {}
            () = consistency_monitor::run(&node, &handles) => {}
            () = consistency_monitor::save_positions_periodically(&node, &handles) => {}
            _ = node.wait_for_failure() => {}
            _ = stop.changed() => {}
        }
    });
}

/// Runs the controller listener for a standalone node, and returns once a node without a log has passed the
/// handshake. The caller can then restart as a cluster member; the other node gets a response that makes it retry. The
/// sockets are closed when this returns.
///
/// # Errors
/// If the data directory cannot be read, or the sockets cannot be used.
pub fn wait_for_joiner(config: QuorumConfig, multi_node: MultiNodeConfig) -> BoxFuture<'static, Result<(), RaftError>> {
    Box::pin(async move {
        let config = Arc::new(config);
        let identity = run_blocking(&config, data_dir::read_identity).await?;
        let (_stop, stopped) = watch::channel(false);
        let node = listen(&config, multi_node, identity.as_ref(), &stopped).await?;
        // A standalone node has no other members, so no peer is exempt from proving the cluster secret.
        node.me.secret_rollout.load(NodeIds::new());
        node.me.recovery_guard.confirm();
        node.membership_due.notified().await;
        Ok(())
    })
}
