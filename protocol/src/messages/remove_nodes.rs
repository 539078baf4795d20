//! RemoveNodes: `ottla cluster remove` starts, cancels or watches the removal of nodes.
//!
//! This API is Ottla's own. Its key is far above Kafka's, and brokers do not advertise it.

use crate::ErrorCode;
use crate::api::*;

api! {
    /// Starts or cancels the removal of nodes, and lists the cluster's nodes. Without node IDs, it only lists them.
    RemoveNodes = 10001, versions 0..=0;

    request RemoveNodesRequest {
        node_ids: Vec<i32>,
        cancel: bool,
        lower_replication_factor: bool,
    }

    response RemoveNodesResponse {
        error_code: ErrorCode,
        error_message: Option<String> [nullable 0],
        has_dynamic_membership: bool,
        nodes: Vec<ClusterNode>,
    }

    struct ClusterNode {
        node_id: i32,
        is_being_removed: bool,
    }
}
