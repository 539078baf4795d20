//! DescribeCluster: the brokers or the controllers, and the cluster id (KIP-700).
//!
//! v1 adds endpoint types (KIP-919) and v2 fenced brokers (KIP-1073).

use context::Context;
use protocol::ErrorCode;
use protocol::messages::DescribeClusterRequest;
use protocol::messages::describe_cluster::*;
use state::acl::{Operation, Resource};
use state::cluster::ApiError;

use super::reachable_brokers::ReachableBrokers;

const ENDPOINT_TYPE_BROKER: i8 = 1;
const ENDPOINT_TYPE_CONTROLLER: i8 = 2;

pub(crate) async fn handle(context: Context, request: DescribeClusterRequest) -> DescribeClusterResponse {
    let (error_code, message) = match (request.endpoint_type, context.connection.is_controller_listener) {
        (ENDPOINT_TYPE_BROKER, false) => return describe_brokers(&context, &request),
        (ENDPOINT_TYPE_CONTROLLER, true) => return describe_controllers(&context, &request).await,
        (ENDPOINT_TYPE_CONTROLLER, false) => (
            ErrorCode::MISMATCHED_ENDPOINT_TYPE,
            "The request was sent to an endpoint of type BROKER, but we wanted an endpoint of type CONTROLLER",
        ),
        // v0 has no endpoint type, and its clients do not know the error code for a mismatch.
        (ENDPOINT_TYPE_BROKER, true) => (
            if context.version == 0 { ErrorCode::INVALID_REQUEST } else { ErrorCode::MISMATCHED_ENDPOINT_TYPE },
            "The request was sent to an endpoint of type CONTROLLER, but we wanted an endpoint of type BROKER",
        ),
        _ => (ErrorCode::UNSUPPORTED_ENDPOINT_TYPE, "Unsupported endpoint type"),
    };
    DescribeClusterResponse { error_code, error_message: Some(message.into()), ..Default::default() }
}

/// Lists the voters. As in Kafka, this requires the Alter permission on the cluster.
async fn describe_controllers(context: &Context, request: &DescribeClusterRequest) -> DescribeClusterResponse {
    if let Err(ApiError { error: error_code, message }) = context.check_cluster(Operation::Alter) {
        return DescribeClusterResponse { error_code, error_message: Some(message), ..Default::default() };
    }
    let controller = |broker_id, (host, port): (String, u16)| DescribeClusterBroker {
        broker_id,
        host,
        port: i32::from(port),
        ..Default::default()
    };
    // The quorum knows only the address of each voter's first controller listener.
    let first_listener = context.broker.config().membership.as_ref().and_then(|own| own.listeners().into_iter().next());
    let quorum = match first_listener.is_some_and(|first| first.name == context.connection.listener.name) {
        true => context.broker.cluster().quorum().describe().await,
        false => None,
    };
    let (controller_id, brokers) = match quorum {
        Some(quorum) => {
            let voters = quorum.voters.into_iter();
            (quorum.leader_id, voters.filter_map(|voter| Some(controller(voter.node_id, voter.address?))).collect())
        }
        // Keep the client on this node, which forwards its changes to the active controller once there is one.
        None => {
            let node_id = context.broker.node_id();
            (node_id, vec![controller(node_id, context.connection.connected_endpoint())])
        }
    };
    DescribeClusterResponse {
        endpoint_type: ENDPOINT_TYPE_CONTROLLER,
        cluster_id: context.broker.image().cluster_id().unwrap_or_default().to_string(),
        controller_id,
        brokers,
        cluster_authorized_operations: context
            .authorized_operations(request.include_cluster_authorized_operations, Resource::CLUSTER),
        ..Default::default()
    }
}

fn describe_brokers(context: &Context, request: &DescribeClusterRequest) -> DescribeClusterResponse {
    let image = context.broker.image();
    let brokers = image
        .brokers()
        .filter(|broker| request.include_fenced_brokers || !broker.fenced)
        .filter_map(|broker| {
            let (host, port) = context.advertised_endpoint(broker.broker_id)?;
            Some(DescribeClusterBroker {
                broker_id: broker.broker_id,
                host,
                port: i32::from(port),
                rack: broker.rack.clone(),
                is_fenced: broker.fenced,
            })
        })
        .collect();
    DescribeClusterResponse {
        endpoint_type: ENDPOINT_TYPE_BROKER,
        cluster_id: image.cluster_id().unwrap_or_default().to_string(),
        controller_id: ReachableBrokers::for_client(context, &image).controller(context, &image),
        brokers,
        cluster_authorized_operations: context
            .authorized_operations(request.include_cluster_authorized_operations, Resource::CLUSTER),
        ..Default::default()
    }
}
