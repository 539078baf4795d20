//! Whether the nodes of a secured cluster authenticate each other.

use client::condition::NODE_AUTHENTICATION_KEY;

use super::brokers::Visited;
use super::report::Finding;
use crate::condition::broker_settings;

/// Fails if a broker reports that it knows other nodes only by their addresses. Other brokers have no such setting, and a user
/// who may not describe the cluster's configuration sees none.
pub(super) async fn check(brokers: &[Visited]) -> Option<Finding> {
    let mut exposed = Vec::new();
    for broker in brokers {
        if !broker_settings(&broker.connection, broker.node_id, &[NODE_AUTHENTICATION_KEY]).await.is_empty() {
            exposed.push(broker.node_id.to_string());
        }
    }
    if exposed.is_empty() {
        return None;
    }
    let what = format!(
        "no cluster secret is set on broker {}: a host that takes over a node's address can bypass SASL and ACLs \
         through the controller port",
        exposed.join(", ")
    );
    let remedy =
        "set ottla.cluster.secret (OTTLA_CLUSTER_SECRET) to the same value on every node, then do a rolling restart";
    Some(Finding::fail("nodes", what, remedy))
}
