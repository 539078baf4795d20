//! The first step of `--join`: a node asks a known member for the cluster's controllers, and for an ID if it has none.
//! A standalone node makes the same kind of contact to have a claim on its address confirmed.

use futures_util::future::BoxFuture;
use ordered::CollectOrdered;
use std::collections::BTreeSet;
use std::time::Duration;

use protocol::Uuid;

use super::admission::RECOVERY_HINT;
use crate::config::{MemberAddress, MultiNodeConfig, QuorumConfig};
use crate::node::Node;
use crate::quorum_change::QuorumChange;
use crate::transport::connection_pool::CallTarget;
use crate::transport::handshake::UNASSIGNED_NODE_ID;
use crate::transport::message::{CallError, Reply, Request};
use crate::transport::secret_rollout::NodeIds;
use crate::types::Address;

const REQUEST_TIMEOUT: Duration = Duration::from_secs(10);

/// What a joining node needs to start its member of the quorum.
#[derive(Debug)]
pub struct ClusterContact {
    /// The controller listeners of the member that responded, and of the voters.
    pub controllers: Vec<MemberAddress>,
    /// The ID that the cluster has allocated, if one was requested.
    pub node_id: Option<i32>,
}

/// The reason why the first contact failed.
#[derive(Debug, thiserror::Error)]
pub enum ContactError {
    /// The node cannot join with its current settings.
    #[error("{0}")]
    Refused(String),
    /// Another attempt may succeed.
    #[error("{0}")]
    Unavailable(String),
}

/// Contacts the member whose controller listener is at `address`. The sockets and voters in `multi_node` are not used.
///
/// # Errors
/// See [`ContactError`].
pub fn contact_cluster(
    config: QuorumConfig,
    multi_node: MultiNodeConfig,
    address: &MemberAddress,
    needs_node_id: bool,
) -> BoxFuture<'_, Result<ClusterContact, ContactError>> {
    Box::pin(async move {
        let node = outsider(config, multi_node)?;
        let address = Address::from(address);
        let info = match call(&node, CallTarget::Address(address.clone()), Request::NodeInfo).await? {
            Reply::NodeInfo(info) if info.has_log => info,
            _ => {
                return Err(ContactError::Unavailable(
                    "the node is starting, or its cluster has not formed yet".to_owned(),
                ));
            }
        };
        node.connections.record_addresses(&info);
        let voters = info.status.voters.iter().flatten().collect_set();
        let voters = info.members.iter().filter(|(id, _)| voters.contains(id));
        let mut addresses: BTreeSet<Address> =
            voters.filter_map(|(_, voter)| node.connections.advertised(&voter.directory_id)).collect_set();
        addresses.insert(address.clone());
        let controllers =
            addresses.into_iter().map(|Address { host, port }| MemberAddress { node_id: None, host, port });
        let node_id = match needs_node_id {
            true => Some(allocate_node_id(&node, address).await?),
            false => None,
        };
        Ok(ClusterContact { controllers: controllers.collect(), node_id })
    })
}

/// Whether the controller listener at `address` passes the handshake and confirms that its broker has answered `challenge`.
pub fn confirm_claim(
    config: QuorumConfig,
    multi_node: MultiNodeConfig,
    address: &MemberAddress,
    challenge: Uuid,
) -> BoxFuture<'_, bool> {
    Box::pin(async move {
        let Ok(node) = outsider(QuorumConfig { cluster_id: None, ..config }, multi_node) else { return false };
        let confirmed = call(&node, CallTarget::Address(address.into()), Request::ConfirmClaim(challenge.to_string()));
        matches!(confirmed.await, Ok(Reply::Ack))
    })
}

/// Returns a node that has this one's credentials, but no identity in any cluster.
fn outsider(mut config: QuorumConfig, multi_node: MultiNodeConfig) -> Result<Node, ContactError> {
    config.node_id = UNASSIGNED_NODE_ID;
    let node = Node::new(&config, multi_node, None).map_err(|error| ContactError::Refused(error.to_string()))?;
    node.me.secret_rollout.load(NodeIds::new());
    Ok(node)
}

async fn allocate_node_id(node: &Node, address: Address) -> Result<i32, ContactError> {
    let request = || Request::ChangeQuorum(QuorumChange::AllocateNodeId);
    let mut reply = call(node, CallTarget::Address(address), request()).await?;
    if let Reply::NotLeader(Some(leader)) = reply {
        reply = call(node, CallTarget::Member(leader), request()).await?;
    }
    let reason = match reply {
        Reply::QuorumChanged(Ok(changed)) if let Some(node_id) = changed.allocated_node_id => return Ok(node_id),
        Reply::QuorumChanged(Err(error)) => error.message,
        _ => format!("the cluster has no active controller; {RECOVERY_HINT}"),
    };
    Err(ContactError::Unavailable(reason))
}

async fn call(node: &Node, target: CallTarget, request: Request) -> Result<Reply, ContactError> {
    match node.connections.call(target, request, REQUEST_TIMEOUT).await {
        Ok(response) => Ok(response.reply),
        Err(CallError::HandshakeRejected(reason)) => {
            let own_name = format!("node {UNASSIGNED_NODE_ID}");
            let reason = reason.to_string().replace(&format!("{own_name} at {}", node.me.address), &own_name);
            Err(ContactError::Refused(reason.replace(&own_name, "the joining node")))
        }
        Err(error) => Err(match error.tls_failure() {
            Some(reason) => ContactError::Refused(format!("the TLS handshake failed: {reason}")),
            None => ContactError::Unavailable(error.to_string()),
        }),
    }
}
