//! Checks that the nodes of a secured cluster authenticate each other.

use client::health::NODE_AUTHENTICATION_KEY;

use super::advertised::ConnectedBroker;
use super::report::Finding;
use crate::health::broker_settings;

/// Returns a failure if a broker authenticates other nodes only by address. Only such a broker reports the
/// `ottla.cluster.authentication` config, and only to users who may describe the cluster's configuration.
pub(super) async fn check(brokers: &[ConnectedBroker]) -> Option<Finding> {
    let mut exposed = Vec::new();
    for broker in brokers {
        if !broker_settings(&broker.connection, broker.node_id, &[NODE_AUTHENTICATION_KEY]).await.is_empty() {
            exposed.push(broker.node_id.to_string());
        }
    }
    if exposed.is_empty() {
        return None;
    }
    let message = format!(
        "no cluster secret is set on broker {}: a host that takes over a node's address can bypass SASL and ACLs \
         through the controller port",
        exposed.join(", ")
    );
    let remedy =
        "set ottla.cluster.secret (OTTLA_CLUSTER_SECRET) to the same value on every node, then do a rolling restart";
    Some(Finding::fail("nodes", message, remedy))
}
