//! DescribeCluster: the brokers and the cluster id (KIP-700).
//!
//! v1 adds endpoint types (KIP-919) and v2 fenced brokers (KIP-1073).

use protocol::ErrorCode;
use protocol::messages::DescribeClusterRequest;
use protocol::messages::describe_cluster::*;
use state::acl::Resource;

use super::reachable_brokers::ReachableBrokers;
use crate::context::Context;

const ENDPOINT_TYPE_BROKER: i8 = 1;
const ENDPOINT_TYPE_CONTROLLER: i8 = 2;

pub(crate) async fn handle(context: Context, request: DescribeClusterRequest) -> DescribeClusterResponse {
    let rejection = match request.endpoint_type {
        ENDPOINT_TYPE_BROKER => None,
        ENDPOINT_TYPE_CONTROLLER => Some((
            ErrorCode::MISMATCHED_ENDPOINT_TYPE,
            "The request was sent to an endpoint of type BROKER, but we wanted an endpoint of type CONTROLLER",
        )),
        _ => Some((ErrorCode::UNSUPPORTED_ENDPOINT_TYPE, "Unsupported endpoint type")),
    };
    if let Some((error_code, message)) = rejection {
        return DescribeClusterResponse { error_code, error_message: Some(message.into()), ..Default::default() };
    }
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
        controller_id: ReachableBrokers::for_client(&context, &image).controller(&context, &image),
        brokers,
        cluster_authorized_operations: context
            .authorized_operations(request.include_cluster_authorized_operations, Resource::CLUSTER),
        ..Default::default()
    }
}
