//! Metadata: brokers, topics and leaders, and topic auto-creation.
//!
//! All topics are requested with an empty list in v0 and with null afterwards. v4 adds `allow_auto_topic_creation`, v8
//! to v10 have cluster authorized operations, v10 adds topic ids, v12 lookup by id (KIP-516), and v13 a top-level
//! error (KIP-1102).
//!
//! An auto-created topic is returned with its leaders in the same response, so clients need not retry.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use std::time::Duration;

use context::Context;
use ordered::OrderBy;
use protocol::messages::MetadataRequest;
use protocol::messages::metadata::*;
use protocol::{ErrorCode, Uuid};
use state::acl::{Operation, Resource};
use state::cluster::{Image, PartitionState, Topic};
use tokio::time::timeout;

use super::reachable_brokers::ReachableBrokers;

/// The first version with `allow_auto_topic_creation`. Earlier versions always allow auto-creation.
const FIRST_AUTO_CREATE_FLAG_VERSION: i16 = 4;
const FIRST_ID_VERSION: i16 = 12;
/// Below this version a client does not know LISTENER_NOT_FOUND.
const FIRST_LISTENER_NOT_FOUND_VERSION: i16 = 6;
/// How long auto-creation may delay the response when there is no controller. Clients give up on a broker after 30 s.
const AUTO_CREATE_TIMEOUT: Duration = Duration::from_secs(5);

/// Describes the cluster and the requested topics.
pub(crate) async fn handle(context: Context, request: MetadataRequest) -> MetadataResponse {
    if context.version < FIRST_ID_VERSION
        && let Some(topics) =
            request.topics.as_ref().filter(|topics| topics.iter().any(|topic| !topic.topic_id.is_zero()))
    {
        return topic_ids_unsupported_response(topics);
    }
    let may_create = request.allow_auto_topic_creation || context.version < FIRST_AUTO_CREATE_FLAG_VERSION;
    let mut requested = match request.topics {
        Some(topics) if !(context.version == 0 && topics.is_empty()) => Some(without_duplicates(topics)),
        _ => None,
    };
    let unauthorized =
        requested.as_mut().map(|requested| split_off_unauthorized(&context, requested)).unwrap_or_default();
    let errors = match &requested {
        Some(requested) if may_create && context.broker.config().auto_create_topics_enable => {
            auto_create(&context, requested).await
        }
        _ => BTreeMap::new(),
    };

    let image = context.broker.image();
    let reachable = ReachableBrokers::for_client(&context, &image);
    let operations =
        |name: &str| context.authorized_operations(request.include_topic_authorized_operations, Resource::topic(name));
    let describe = |topic: &Arc<Topic>| describe(topic, operations(&topic.name), &reachable, context.version);
    let is_visible = |topic: &&Arc<Topic>| context.authorize_quietly(Operation::Describe, Resource::topic(&topic.name));
    let describe_requested = |requested: &MetadataRequestTopic| match find(&image, requested) {
        Ok(topic) => describe(topic),
        Err(error_code) => {
            let creation_error = requested.name.as_ref().and_then(|name| errors.get(name)).copied();
            error_topic(
                requested,
                creation_error.unwrap_or(error_code),
                operations(requested.name.as_deref().unwrap_or_default()),
            )
        }
    };
    let mut topics: Vec<_> = match &requested {
        None => image.topics().filter(is_visible).map(describe).collect(),
        Some(requested) => requested.iter().map(describe_requested).chain(unauthorized).collect(),
    };
    topics.order_by(|a, b| a.name.cmp(&b.name));
    MetadataResponse {
        brokers: brokers(&context, &image, &reachable),
        cluster_id: image.cluster_id().map(str::to_string),
        controller_id: reachable.controller(&context, &image),
        topics,
        cluster_authorized_operations: context
            .authorized_operations(request.include_cluster_authorized_operations, Resource::CLUSTER),
        ..Default::default()
    }
}

fn brokers(context: &Context, image: &Image, reachable: &ReachableBrokers) -> Vec<MetadataResponseBroker> {
    image
        .brokers()
        .filter(|broker| reachable.contains(broker.broker_id))
        .filter_map(|broker| {
            let (host, port) = context.advertised_endpoint(broker.broker_id)?;
            Some(MetadataResponseBroker {
                node_id: broker.broker_id,
                host,
                port: i32::from(port),
                rack: broker.rack.clone(),
            })
        })
        .collect()
}

/// Rejects a whole request that looks up topics by id in v10 or v11. Those versions have the topic id field but do not
/// support it.
fn topic_ids_unsupported_response(topics: &[MetadataRequestTopic]) -> MetadataResponse {
    let error_result = |topic: &MetadataRequestTopic| MetadataResponseTopic {
        error_code: ErrorCode::INVALID_REQUEST,
        name: Some(topic.name.clone().unwrap_or_default()),
        topic_id: topic.topic_id,
        ..Default::default()
    };
    MetadataResponse { topics: topics.iter().map(error_result).collect(), ..Default::default() }
}

/// Removes duplicates, so that a topic that is requested twice is described once.
fn without_duplicates(mut topics: Vec<MetadataRequestTopic>) -> Vec<MetadataRequestTopic> {
    let mut seen = BTreeSet::new();
    topics.retain(|topic| seen.insert((topic.topic_id.0, topic.name.clone())));
    topics
}

/// Removes unauthorized topics from `requested` and returns their errors. The errors do not reveal whether a topic
/// exists, or the name behind an id.
fn split_off_unauthorized(context: &Context, requested: &mut Vec<MetadataRequestTopic>) -> Vec<MetadataResponseTopic> {
    let mut unauthorized = Vec::new();
    requested.retain(|topic| {
        let name = topic.name.as_deref().unwrap_or_default();
        let Err(error_code) = context.check_topic(Operation::Describe, name, topic.topic_id) else { return true };
        let name = topic.name.clone().filter(|_| topic.topic_id.is_zero());
        unauthorized.push(MetadataResponseTopic { error_code, name, topic_id: topic.topic_id, ..Default::default() });
        false
    });
    unauthorized
}

/// Creates the missing topics. Returns an error code for each that failed or was not authorized.
async fn auto_create(context: &Context, requested: &[MetadataRequestTopic]) -> BTreeMap<String, ErrorCode> {
    let image = context.broker.image();
    let (mut names, mut forbidden) = (BTreeSet::new(), BTreeMap::new());
    for name in requested.iter().filter(|topic| topic.topic_id.is_zero()).filter_map(|topic| topic.name.as_ref()) {
        if image.topic(name).is_some() {
            continue;
        }
        match context.check_create_topic(name) {
            Ok(()) => {
                names.insert(name.clone());
            }
            Err(code) => {
                forbidden.insert(name.clone(), code);
            }
        }
    }
    if names.is_empty() {
        return forbidden;
    }
    let cluster = context.broker.cluster();
    let creating = cluster.auto_create(&names);
    let mut errors = match cluster.quorum().is_single_node() {
        // Use no timeout on a single node: there, this task applies the metadata change itself and must not be
        // cancelled.
        true => creating.await,
        false => timeout(AUTO_CREATE_TIMEOUT, creating).await.unwrap_or_default(),
    };
    // Drop controller errors, which clients treat as fatal. The topics are then reported as unknown, and clients retry.
    errors.retain(|_, code| !matches!(*code, ErrorCode::REQUEST_TIMED_OUT | ErrorCode::NOT_CONTROLLER));
    errors.append(&mut forbidden);
    errors
}

fn find<'a>(image: &'a Image, requested: &MetadataRequestTopic) -> Result<&'a Arc<Topic>, ErrorCode> {
    match &requested.name {
        _ if !requested.topic_id.is_zero() => image.topic_by_id(requested.topic_id).ok_or(ErrorCode::UNKNOWN_TOPIC_ID),
        Some(name) => match image.topic(name) {
            Some(topic) => Ok(topic),
            None if state::cluster::check_topic_name(name).is_err() => Err(ErrorCode::INVALID_TOPIC_EXCEPTION),
            None => Err(ErrorCode::UNKNOWN_TOPIC_OR_PARTITION),
        },
        None => Err(ErrorCode::INVALID_REQUEST),
    }
}

fn error_topic(requested: &MetadataRequestTopic, error_code: ErrorCode, operations: i32) -> MetadataResponseTopic {
    let by_id = !requested.topic_id.is_zero();
    MetadataResponseTopic {
        error_code,
        name: if by_id { None } else { requested.name.clone() },
        topic_id: if by_id { requested.topic_id } else { Uuid::ZERO },
        is_internal: requested.name.as_deref().is_some_and(state::cluster::is_internal),
        // Authorized operations depend only on the topic's name, so they are reported even for a missing topic. They
        // are omitted for an unknown id, which has no name.
        topic_authorized_operations: if by_id { i32::MIN } else { operations },
        ..Default::default()
    }
}

fn describe(
    topic: &Arc<Topic>,
    topic_authorized_operations: i32,
    reachable: &ReachableBrokers,
    version: i16,
) -> MetadataResponseTopic {
    let partitions = (0..).zip(&topic.partitions);
    MetadataResponseTopic {
        name: Some(topic.name.to_string()),
        topic_id: topic.id,
        is_internal: state::cluster::is_internal(&topic.name),
        partitions: partitions
            .map(|(partition_index, partition)| describe_partition(partition_index, partition, reachable, version))
            .collect(),
        topic_authorized_operations,
        ..Default::default()
    }
}

fn describe_partition(
    partition_index: i32,
    partition: &PartitionState,
    reachable: &ReachableBrokers,
    version: i16,
) -> MetadataResponsePartition {
    let (leader_id, mut error_code) = reachable.leader(partition);
    if error_code == ErrorCode::LISTENER_NOT_FOUND && version < FIRST_LISTENER_NOT_FOUND_VERSION {
        error_code = ErrorCode::LEADER_NOT_AVAILABLE;
    }
    let offline_replicas = reachable.offline_replicas(partition);
    let (mut replica_nodes, mut isr_nodes) = (partition.replicas.clone(), partition.isr.clone());
    if version == 0 && !offline_replicas.is_empty() {
        // Omit offline replicas, because v0 clients assume that every replica appears in the response's broker list.
        replica_nodes.retain(|id| reachable.contains(*id));
        isr_nodes.retain(|id| reachable.contains(*id));
        if error_code == ErrorCode::NONE {
            error_code = ErrorCode::REPLICA_NOT_AVAILABLE;
        }
    }
    MetadataResponsePartition {
        error_code,
        partition_index,
        leader_id,
        leader_epoch: partition.leader_epoch,
        replica_nodes,
        isr_nodes,
        offline_replicas,
    }
}
