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

use protocol::messages::MetadataRequest;
use protocol::messages::metadata::*;
use protocol::{ErrorCode, Uuid};
use state::acl::{Operation, Resource};
use state::cluster::{Image, PartitionState, Topic};
use tokio::time::timeout;

use super::reachable::Reachable;
use crate::context::Context;

/// Below this version there is no auto-creation flag, and every request for a topic creates it.
const FIRST_FLAG_VERSION: i16 = 4;
const FIRST_ID_VERSION: i16 = 12;
/// Below this version a client does not know LISTENER_NOT_FOUND.
const FIRST_LISTENER_VERSION: i16 = 6;
/// How long auto-creation may delay the response when there is no controller. Clients give up on a broker after 30 s.
const CREATION_PATIENCE: Duration = Duration::from_secs(5);

/// Describes the cluster and the requested topics.
pub(crate) async fn handle(context: Context, request: MetadataRequest) -> MetadataResponse {
    if context.version < FIRST_ID_VERSION
        && let Some(topics) =
            request.topics.as_ref().filter(|topics| topics.iter().any(|topic| !topic.topic_id.is_zero()))
    {
        return by_id_too_early(topics);
    }
    let may_create = request.allow_auto_topic_creation || context.version < FIRST_FLAG_VERSION;
    let mut wanted = match request.topics {
        Some(topics) if !(context.version == 0 && topics.is_empty()) => Some(without_duplicates(topics)),
        _ => None,
    };
    let hidden = wanted.as_mut().map(|wanted| split_off_hidden(&context, wanted)).unwrap_or_default();
    let refused = match &wanted {
        Some(wanted) if may_create && context.broker.config().auto_create_topics_enable => {
            create(&context, wanted).await
        }
        _ => BTreeMap::new(),
    };

    let image = context.broker.image();
    let reachable = Reachable::by(&context, &image);
    let operations =
        |name: &str| context.operations(request.include_topic_authorized_operations, Resource::topic(name));
    let describe = |topic: &Arc<Topic>| describe(topic, operations(&topic.name), &reachable, context.version);
    let is_seen = |topic: &&Arc<Topic>| context.may_see(Operation::Describe, Resource::topic(&topic.name));
    let answer = |wanted: &MetadataRequestTopic| match find(&image, wanted) {
        Ok(topic) => describe(topic),
        Err(error_code) => {
            let refusal = wanted.name.as_ref().and_then(|name| refused.get(name)).copied();
            unknown(wanted, refusal.unwrap_or(error_code), operations(wanted.name.as_deref().unwrap_or_default()))
        }
    };
    let mut topics: Vec<_> = match &wanted {
        None => image.topics().filter(is_seen).map(describe).collect(),
        Some(wanted) => wanted.iter().map(answer).chain(hidden).collect(),
    };
    topics.sort_by(|a, b| a.name.cmp(&b.name));
    MetadataResponse {
        brokers: brokers(&context, &image, &reachable),
        cluster_id: image.cluster_id().map(str::to_string),
        controller_id: reachable.controller(&context, &image),
        topics,
        cluster_authorized_operations: context
            .operations(request.include_cluster_authorized_operations, Resource::CLUSTER),
        ..Default::default()
    }
}

fn brokers(context: &Context, image: &Image, reachable: &Reachable) -> Vec<MetadataResponseBroker> {
    image
        .brokers()
        .filter(|broker| reachable.contains(broker.broker_id))
        .filter_map(|broker| {
            let (host, port) = context.endpoint_of(broker.broker_id)?;
            Some(MetadataResponseBroker {
                node_id: broker.broker_id,
                host,
                port: i32::from(port),
                rack: broker.rack.clone(),
            })
        })
        .collect()
}

/// Rejects the whole request: v10 and v11 have the topic id field but do not support it.
fn by_id_too_early(topics: &[MetadataRequestTopic]) -> MetadataResponse {
    let refused = |topic: &MetadataRequestTopic| MetadataResponseTopic {
        error_code: ErrorCode::INVALID_REQUEST,
        name: Some(topic.name.clone().unwrap_or_default()),
        topic_id: topic.topic_id,
        ..Default::default()
    };
    MetadataResponse { topics: topics.iter().map(refused).collect(), ..Default::default() }
}

/// A topic asked for twice is described once.
fn without_duplicates(mut topics: Vec<MetadataRequestTopic>) -> Vec<MetadataRequestTopic> {
    let mut seen = BTreeSet::new();
    topics.retain(|topic| seen.insert((topic.topic_id.0, topic.name.clone())));
    topics
}

/// Removes unauthorized topics from `wanted` and returns their errors. The errors do not reveal whether a topic
/// exists, or the name behind an id.
fn split_off_hidden(context: &Context, wanted: &mut Vec<MetadataRequestTopic>) -> Vec<MetadataResponseTopic> {
    let mut hidden = Vec::new();
    wanted.retain(|topic| {
        let name = topic.name.as_deref().unwrap_or_default();
        let Err(error_code) = context.check_topic(Operation::Describe, name, topic.topic_id) else { return true };
        let name = topic.name.clone().filter(|_| topic.topic_id.is_zero());
        hidden.push(MetadataResponseTopic { error_code, name, topic_id: topic.topic_id, ..Default::default() });
        false
    });
    hidden
}

/// Creates the missing topics. Returns an error code for each that failed or was not authorized.
async fn create(context: &Context, wanted: &[MetadataRequestTopic]) -> BTreeMap<String, ErrorCode> {
    let image = context.broker.image();
    let (mut names, mut forbidden) = (BTreeSet::new(), BTreeMap::new());
    for name in wanted.iter().filter(|topic| topic.topic_id.is_zero()).filter_map(|topic| topic.name.as_ref()) {
        if image.topic(name).is_some() {
            continue;
        }
        match context.check_creation(name) {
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
    let mut refused = match cluster.quorum().is_single_node() {
        // A single node applies its own changes, so creation must not be cancelled.
        true => creating.await,
        false => timeout(CREATION_PATIENCE, creating).await.unwrap_or_default(),
    };
    // Report these as unknown topics, which clients retry. They would treat a controller error as fatal.
    refused.retain(|_, code| !matches!(*code, ErrorCode::REQUEST_TIMED_OUT | ErrorCode::NOT_CONTROLLER));
    refused.append(&mut forbidden);
    refused
}

fn find<'a>(image: &'a Image, wanted: &MetadataRequestTopic) -> Result<&'a Arc<Topic>, ErrorCode> {
    match &wanted.name {
        _ if !wanted.topic_id.is_zero() => image.topic_by_id(wanted.topic_id).ok_or(ErrorCode::UNKNOWN_TOPIC_ID),
        Some(name) => match image.topic(name) {
            Some(topic) => Ok(topic),
            None if state::cluster::check_topic_name(name).is_err() => Err(ErrorCode::INVALID_TOPIC_EXCEPTION),
            None => Err(ErrorCode::UNKNOWN_TOPIC_OR_PARTITION),
        },
        None => Err(ErrorCode::INVALID_REQUEST),
    }
}

fn unknown(wanted: &MetadataRequestTopic, error_code: ErrorCode, operations: i32) -> MetadataResponseTopic {
    let by_id = !wanted.topic_id.is_zero();
    MetadataResponseTopic {
        error_code,
        name: if by_id { None } else { wanted.name.clone() },
        topic_id: if by_id { wanted.topic_id } else { Uuid::ZERO },
        is_internal: wanted.name.as_deref().is_some_and(state::cluster::is_internal),
        // Authorized operations depend on the name, not on whether the topic exists. An unknown id has no name.
        topic_authorized_operations: if by_id { i32::MIN } else { operations },
        ..Default::default()
    }
}

fn describe(
    topic: &Arc<Topic>,
    topic_authorized_operations: i32,
    reachable: &Reachable,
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
    reachable: &Reachable,
    version: i16,
) -> MetadataResponsePartition {
    let (leader_id, mut error_code) = reachable.leader(partition);
    if error_code == ErrorCode::LISTENER_NOT_FOUND && version < FIRST_LISTENER_VERSION {
        error_code = ErrorCode::LEADER_NOT_AVAILABLE;
    }
    let offline_replicas = reachable.offline(partition);
    let (mut replica_nodes, mut isr_nodes) = (partition.replicas.clone(), partition.isr.clone());
    if version == 0 && !offline_replicas.is_empty() {
        // v0 clients assume that every replica appears in the response's broker list.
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
