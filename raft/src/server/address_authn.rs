//! Authenticates a peer that has no credential by its listening address.
//!
//! The address in a handshake proves nothing, because the peer can claim any address. Neither does the connection's
//! source address, which every process on a host shares and which NAT and sidecar proxies rewrite. This node therefore
//! connects to the address that the configuration or the metadata log has for the peer, and asks the process there
//! whether it sent the handshake.

use tokio::sync::Semaphore;
use tokio::time::timeout;

use crate::node::Node;
use crate::transport::handshake::Hello;
use crate::transport::message::HandshakeRejected;
use crate::transport::pending_handshakes::Origin;
use crate::types::{Address, Member};

/// Limits the concurrent address checks. Each check connects to another node, so without a limit a flood of incoming
/// handshakes would make this node flood its peers with connections.
pub(super) struct AddressChecks {
    from_nodes: Semaphore,
    from_unknown: Semaphore,
}

impl Default for AddressChecks {
    fn default() -> AddressChecks {
        AddressChecks { from_nodes: Semaphore::new(8), from_unknown: Semaphore::new(4) }
    }
}

/// Rejects a caller unless it is a configured node or already a member.
pub(super) async fn check(
    node: &Node,
    checks: &AddressChecks,
    caller: &Hello,
    origin: Origin,
) -> Result<(), HandshakeRejected> {
    if node.me.has_outbound_nonce(caller.nonce.as_bytes()) {
        return Ok(());
    }
    node.me.secret_rollout.wait_until_loaded().await;
    let _permit = if origin.is_unknown() { &checks.from_unknown } else { &checks.from_nodes }.acquire().await;
    for address in candidate_addresses(node, caller) {
        let confirmed =
            timeout(node.connections.request_timeout / 2, node.connections.confirm_handshake(&address, caller));
        if confirmed.await == Ok(true) {
            return Ok(());
        }
    }
    // The caller is rejected either way. If it uses a copy of a running node's data directory, report that instead of
    // the general error below.
    node.connections.check_not_duplicate(caller).await?;
    Err(HandshakeRejected::Unauthenticated(format!(
        "node {} refused node {} at {}: without a cluster secret only the configured controllers and existing \
         members are admitted, and the connecting node does not respond at any of their addresses. To add a node, \
         set ottla.cluster.secret to the same value on every node",
        node.me.node_id, caller.node_id, caller.address
    )))
}

/// Returns the trusted addresses at which the caller may be listening.
fn candidate_addresses(node: &Node, caller: &Hello) -> Vec<Address> {
    let connections = &node.connections;
    let membership = node.handles().map_or_else(|| node.stored_membership(), |core| core.membership());
    let is_known = connections.is_listed(&caller.address)
        || connections.advertised(&caller.directory_id).as_ref() == Some(&caller.address)
        || membership.nodes().any(|(_, member)| is_at_address_of(member, caller));
    if is_known {
        return vec![caller.address.clone()];
    }
    // The configured voter list may name the caller by a different host name, so try every entry that could be the
    // caller's.
    let list = connections.configured_voters();
    let listed = list.iter().filter(|listed| listed.node_id.is_none_or(|id| id == caller.node_id));
    listed.map(Address::from).filter(|address| *address != node.me.address).collect()
}

/// Whether the caller has the member's node ID and host, and also its port or its directory ID. One of those two is
/// enough: a broker-only node may get another port at each start, and another directory when its disk is replaced.
fn is_at_address_of(member: &Member, caller: &Hello) -> bool {
    let Some(address) = member.address.as_ref().filter(|_| member.node_id == caller.node_id) else { return false };
    address.host == caller.address.host
        && (address.port == caller.address.port || member.directory_id == caller.directory_id)
}
