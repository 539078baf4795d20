//! ListConfigResources: lists configurable resources.
//!
//! v0 lists only client metrics subscriptions (KIP-1000). v1 supports all resource types (KIP-1142).

use std::collections::BTreeSet;

use context::Context;
use ordered::CollectOrdered;
use protocol::ErrorCode;
use protocol::messages::ListConfigResourcesRequest;
use protocol::messages::list_config_resources::*;
use state::acl::{Operation, Resource};
use state::cluster::{ConfigResource as StoredResource, Image};

use super::config_resources::{BROKER, BROKER_LOGGER, CLIENT_METRICS, GROUP, TOPIC};

const ALL_TYPES: [i8; 5] = [TOPIC, BROKER, BROKER_LOGGER, CLIENT_METRICS, GROUP];

/// Lists resources of the requested types, or of all types, in Kafka's type order. Groups are listed only if they have
/// overrides.
pub(crate) async fn handle(context: Context, request: ListConfigResourcesRequest) -> ListConfigResourcesResponse {
    if let Err(error_code) = context.check(Operation::DescribeConfigs, Resource::CLUSTER) {
        return ListConfigResourcesResponse { error_code, ..Default::default() };
    }
    let mut types: BTreeSet<i8> = request.resource_types.into_iter().collect_set();
    if context.version == 0 {
        types = ordered::set([CLIENT_METRICS]);
    } else if types.is_empty() {
        types.extend(ALL_TYPES);
    }
    if types.iter().any(|resource_type| !ALL_TYPES.contains(resource_type)) {
        return ListConfigResourcesResponse { error_code: ErrorCode::UNSUPPORTED_VERSION, ..Default::default() };
    }
    let image = context.broker.image();
    let resources_of_type = |resource_type: i8| {
        let resource = move |resource_name: String| ConfigResource { resource_name, resource_type };
        names(&image, resource_type).into_iter().map(resource)
    };
    ListConfigResourcesResponse {
        config_resources: types.into_iter().rev().flat_map(resources_of_type).collect(),
        ..Default::default()
    }
}

fn names(image: &Image, resource_type: i8) -> Vec<String> {
    let group = |configured: &StoredResource| match configured {
        StoredResource::Group(id) => Some(id.clone()),
        StoredResource::Topic(_)
        | StoredResource::Broker(_)
        | StoredResource::DefaultBroker
        | StoredResource::ClientMetrics(_) => None,
    };
    match resource_type {
        TOPIC => image.topics().map(|topic| topic.name.to_string()).collect(),
        BROKER | BROKER_LOGGER => image.brokers().map(|broker| broker.broker_id.to_string()).collect(),
        CLIENT_METRICS => image.client_metrics().map(|(name, _)| name.to_owned()).collect(),
        GROUP => image.all_configs().filter_map(|(configured, _)| group(configured)).collect(),
        _ => Vec::new(),
    }
}
