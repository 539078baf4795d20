//! Creates, lists, describes and deletes topics, and adds partitions.

use std::collections::{BTreeMap, BTreeSet};

use client::{ClientError, Cluster, StartOffset, TopicPartition, list_offsets};
use ordered::{CollectOrdered, OrderBy};
use protocol::messages::create_partitions::{
    CreatePartitionsAssignment, CreatePartitionsRequest, CreatePartitionsResponse, CreatePartitionsTopic,
};
use protocol::messages::create_topics::{
    CreatableTopic, CreatableTopicResult, CreateTopicsRequest, CreateTopicsResponse,
};
use protocol::messages::delete_topics::{DeleteTopicState, DeleteTopicsRequest, DeleteTopicsResponse};
use protocol::messages::describe_topic_partitions::{
    DescribeTopicPartitionsRequest, DescribeTopicPartitionsResponseTopic, RequestedCursor, TopicRequest,
};
use protocol::{ErrorCode, Uuid};

use super::TIMEOUT_MS;

/// Selects the broker's default partition count or replication factor (KIP-464).
pub const BROKER_DEFAULT: i16 = -1;
/// The maximum number of partitions per DescribeTopicPartitions response.
const PAGE_PARTITIONS: i32 = 2000;

/// An entry in the topic list.
#[derive(Clone, Debug)]
pub struct TopicListing {
    pub name: String,
    pub id: Uuid,
    pub is_internal: bool,
}

/// Lists all topics, sorted by name.
pub async fn list(cluster: &Cluster) -> Result<Vec<TopicListing>, ClientError> {
    let mut listings = Vec::new();
    for topic in cluster.topics(None).await? {
        let topic = topic?;
        listings.push(TopicListing { name: topic.name.to_string(), id: topic.id, is_internal: topic.is_internal });
    }
    listings.order_by(|a, b| a.name.cmp(&b.name));
    Ok(listings)
}

/// Creates a topic. With `validate_only`, the broker only validates the request.
pub async fn create(
    cluster: &Cluster,
    topic: CreatableTopic,
    validate_only: bool,
) -> Result<CreatableTopicResult, ClientError> {
    let request = CreateTopicsRequest { topics: vec![topic], timeout_ms: TIMEOUT_MS, validate_only };
    let first_error_code =
        |response: &CreateTopicsResponse| response.topics.first().map_or(ErrorCode::NONE, |topic| topic.error_code);
    let response = cluster.admin(&request, first_error_code).await?;
    let result = response.topics.into_iter().next().unwrap_or_default();
    ClientError::check(format!("topic {}", result.name), result.error_code, result.error_message.clone())?;
    Ok(result)
}

/// Deletes topics and returns each name with its result.
pub async fn delete(
    cluster: &Cluster,
    names: &[String],
) -> Result<Vec<(String, Result<(), ClientError>)>, ClientError> {
    let state = |name: &String| DeleteTopicState { name: Some(name.clone()), ..Default::default() };
    let request = DeleteTopicsRequest {
        topics: names.iter().map(state).collect(),
        topic_names: names.to_vec(),
        timeout_ms: TIMEOUT_MS,
    };
    let response = cluster.admin(&request, first_deletion_error).await?;
    let result = |topic: protocol::messages::delete_topics::DeletableTopicResult| {
        let name = topic.name.unwrap_or_default();
        let result = ClientError::check(format!("topic {name}"), topic.error_code, topic.error_message);
        (name, result)
    };
    Ok(response.responses.into_iter().map(result).collect())
}

/// Deletes the topic with this ID, whatever its name is.
pub async fn delete_by_id(cluster: &Cluster, topic_id: Uuid) -> Result<(), ClientError> {
    let topics = vec![DeleteTopicState { name: None, topic_id }];
    let request = DeleteTopicsRequest { topics, topic_names: Vec::new(), timeout_ms: TIMEOUT_MS };
    let result = cluster.admin(&request, first_deletion_error).await?.responses.into_iter().next().unwrap_or_default();
    ClientError::check(format!("topic {topic_id}"), result.error_code, result.error_message)
}

fn first_deletion_error(response: &DeleteTopicsResponse) -> ErrorCode {
    response.responses.first().map_or(ErrorCode::NONE, |topic| topic.error_code)
}

/// Increases a topic's partition count to `count`. `replicas` assigns the new partitions to brokers. With
/// `validate_only`, the broker only validates the request.
pub async fn add_partitions(
    cluster: &Cluster,
    name: &str,
    count: i32,
    replicas: Option<Vec<Vec<i32>>>,
    validate_only: bool,
) -> Result<(), ClientError> {
    let assignment = |broker_ids| CreatePartitionsAssignment { broker_ids };
    let topic = CreatePartitionsTopic {
        name: name.into(),
        count,
        assignments: replicas.map(|replicas| replicas.into_iter().map(assignment).collect()),
    };
    let request = CreatePartitionsRequest { topics: vec![topic], timeout_ms: TIMEOUT_MS, validate_only };
    let first_error_code = |response: &CreatePartitionsResponse| {
        response.results.first().map_or(ErrorCode::NONE, |topic| topic.error_code)
    };
    for result in cluster.admin(&request, first_error_code).await?.results {
        ClientError::check(format!("topic {}", result.name), result.error_code, result.error_message)?;
    }
    Ok(())
}

/// Describes topics and their partitions, sorted by name. Fails with the first topic error.
pub async fn describe(
    cluster: &Cluster,
    names: &[String],
) -> Result<Vec<DescribeTopicPartitionsResponseTopic>, ClientError> {
    let mut topics: Vec<DescribeTopicPartitionsResponseTopic> = Vec::new();
    let mut cursor = None;
    while !names.is_empty() {
        let request = DescribeTopicPartitionsRequest {
            topics: names.iter().map(|name| TopicRequest { name: name.clone() }).collect(),
            response_partition_limit: PAGE_PARTITIONS,
            cursor: cursor.take(),
        };
        let response = cluster.any().await?.send(&request).await?;
        for topic in response.topics {
            let subject = format!("topic {}", topic.name.as_deref().unwrap_or_default());
            ClientError::check(subject, topic.error_code, None)?;
            match topics.last_mut() {
                // A response page may end within a topic, so append these partitions to that topic from the previous
                // page.
                Some(last) if last.name == topic.name => last.partitions.extend(topic.partitions),
                _ => topics.push(topic),
            }
        }
        match response.next_cursor {
            Some(next) => {
                cursor = Some(RequestedCursor { topic_name: next.topic_name, partition_index: next.partition_index });
            }
            None => break,
        }
    }
    topics.order_by(|a, b| a.name.cmp(&b.name));
    topics.iter_mut().for_each(|topic| topic.partitions.order_by_key(|partition| partition.partition_index));
    Ok(topics)
}

/// Returns all partitions of a topic. Fails if the topic does not exist.
pub async fn partitions(cluster: &Cluster, name: &str) -> Result<Vec<TopicPartition>, ClientError> {
    Ok(cluster.topic(name).await?.all_partitions().collect())
}

/// Returns the end offset of each partition, omitting partitions that do not exist or have no leader.
pub async fn end_offsets(
    cluster: &Cluster,
    partitions: &[TopicPartition],
) -> Result<BTreeMap<TopicPartition, i64>, ClientError> {
    let names: BTreeSet<&str> = partitions.iter().map(|topic_partition| &*topic_partition.topic).collect_set();
    let names: Vec<&str> = names.into_iter().collect();
    let topics = cluster.topics(Some(&names)).await?;
    let with_leader: BTreeSet<TopicPartition> = topics
        .iter()
        .flatten()
        .flat_map(|topic| {
            topic.all_partitions().filter(|topic_partition| topic.leader(topic_partition.partition).is_ok())
        })
        .collect_set();
    let partitions: Vec<TopicPartition> =
        partitions.iter().filter(|topic_partition| with_leader.contains(topic_partition)).cloned().collect();
    list_offsets(cluster, &partitions, StartOffset::Latest).await
}
