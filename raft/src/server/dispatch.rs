//! Routes each request from another node to its handler.

use std::io;

use crate::consensus::{election, keepalive, request_validation};
use crate::membership::{bootstrap, change_requests, join};
use crate::network::PeerRequest;
use crate::node::Node;
use crate::transport::framed_stream::FramedStream;
use crate::transport::message::{Reply, Request};

/// Handles a request. After an error, the connection must be closed.
pub(super) async fn handle_request(node: &Node, request: Request, framed: &mut FramedStream) -> io::Result<Reply> {
    let starting = || Reply::Rejected(format!("node {} is starting", node.me.node_id));
    let confirm = |challenge: String| match node.address_claims.is_open(&challenge) {
        true => Reply::Ack,
        false => Reply::Rejected(format!("node {} has made no such claim", node.me.node_id)),
    };
    let Some(handles) = node.handles() else {
        return match request {
            Request::NodeInfo => Ok(node.node_info().map(Box::new).map_or_else(starting, Reply::NodeInfo)),
            Request::PrepareBootstrap { cluster_id } => Ok(bootstrap::handle_prepare_bootstrap(node, cluster_id).await),
            Request::ConfirmClaim(challenge) => Ok(confirm(challenge)),
            Request::Snapshot { .. } => Err(io::Error::other("this node is not ready for a snapshot")),
            _ => Ok(starting()),
        };
    };
    Ok(match request {
        Request::AppendEntries(request) => {
            request_validation::handle(node, handles, PeerRequest::AppendEntries(request)).await
        }
        Request::Vote(request) => request_validation::handle(node, handles, PeerRequest::Vote(request)).await,
        Request::Snapshot { vote, meta } => {
            request_validation::receive_snapshot(node, handles, vote, meta, framed).await?
        }
        Request::ImageHash { index } => Reply::ImageHash(node.image_hashes.hash_at(handles, index).await),
        Request::NodeInfo => node.node_info().map(Box::new).map_or_else(starting, Reply::NodeInfo),
        Request::PrepareBootstrap { cluster_id } => bootstrap::handle_prepare_bootstrap(node, cluster_id).await,
        Request::Join(member) => join::handle_join(node, handles, member).await,
        Request::ChangeQuorum(change) => change_requests::handle(node, handles, change).await,
        Request::Resigned(leader) => election::handle_resigned(node, handles, leader).await,
        Request::Keepalive(leader) => keepalive::handle_keepalive(node, handles, leader),
        Request::ConfirmClaim(challenge) => confirm(challenge),
        Request::Describe => node.handle_describe(handles),
        Request::CommitIndex => node.handle_commit_index(handles).await,
        Request::Propose(command) => node.handle_propose(handles, command).await,
        Request::Heartbeat(heartbeat) => {
            Reply::Heartbeat(node.handle_heartbeat(handles, &heartbeat).map_err(|error| error.0))
        }
    })
}
