//! `/api/topics/NAME`: describes a topic, adds partitions, deletes records, and deletes the topic.

use std::collections::BTreeMap;

use futures_util::future::join_all;
use ordered::CollectOrdered;
use protocol::ErrorCode;
use protocol::messages::create_partitions::CreatePartitionsTopic;
use protocol::messages::delete_records::{
    DeleteRecordsByIdRequest, DeleteRecordsPartition, DeleteRecordsPartitionResult, DeleteRecordsTopicById,
};
use protocol::messages::delete_topics::DeleteTopicState;
use protocol::messages::{CreatePartitionsRequest, DeleteTopicsRequest};
use serde::Deserialize;
use serde_json::{Value, json};
use state::cluster::{Topic, is_internal};

use super::disk_usage::DiskUsage;
use super::kafka_client::{ConsoleSession, EARLIEST, LATEST, by_leader, unavailable};
use super::params::Query;
use super::topics::TIMEOUT_MS;
use super::{ApiError, settings, storage};
use crate::routes::Request;

/// `GET /api/topics/NAME`
pub(super) async fn describe(session: &ConsoleSession, name: &str) -> Result<Value, ApiError> {
    let (image, topic) = (session.image(), session.topic(name)?);
    let (first, next) = (session.offsets(&topic, EARLIEST).await?, session.offsets(&topic, LATEST).await?);
    let partition_sizes = DiskUsage::for_topic(session, &topic).await.partition_bytes(name);
    let partition = |(index, state): (i32, &state::cluster::PartitionState)| {
        json!({
            "partition": index,
            "leader": image.is_active(state.leader).then_some(state.leader),
            "available": next.contains_key(&index),
            "replicas": state.replicas,
            "isr": state.isr,
            "first_offset": first.get(&index),
            "next_offset": next.get(&index),
            "bytes": partition_sizes.get(&index),
            "tiered_bytes": storage::tiered_bytes(&image, &topic, index),
        })
    };
    let partitions: Vec<Value> = (0..).zip(&topic.partitions).map(partition).collect();
    Ok(json!({
        "name": &*topic.name,
        "internal": is_internal(name),
        "stale": session.is_stale(),
        "replication_factor": topic.partition(0).map(state::cluster::PartitionState::replication_factor),
        "partitions": partitions,
        "settings": settings::list(session, name).await?,
    }))
}

#[derive(Deserialize)]
#[serde(deny_unknown_fields)]
struct PartitionCount {
    count: i32,
}

/// `POST /api/topics/NAME/partitions`: raises the total number of partitions to `count`.
pub(super) async fn add_partitions(session: &ConsoleSession, name: &str, body: &[u8]) -> Result<Value, ApiError> {
    let PartitionCount { count } =
        serde_json::from_slice(body).map_err(|error| ApiError::invalid(error.to_string()))?;
    let topic = CreatePartitionsTopic { name: name.to_owned(), count, assignments: None };
    let request = CreatePartitionsRequest { topics: vec![topic], timeout_ms: TIMEOUT_MS, validate_only: false };
    match session.send(&request).await?.results.into_iter().next() {
        Some(result) if result.error_code == ErrorCode::NONE => Ok(json!({ "name": name, "partitions": count })),
        Some(result) => Err(ApiError::from_code(result.error_code, result.error_message)),
        None => Err(ApiError::from_code(ErrorCode::UNKNOWN_SERVER_ERROR, None)),
    }
}

/// `DELETE /api/topics/NAME/messages`: deletes all records, all records of one partition, or that partition's records
/// before an offset.
pub(super) async fn delete_records(
    session: &ConsoleSession,
    request: &Request,
    name: &str,
    query: &Query,
) -> Result<Value, ApiError> {
    query.allow_only(&["partition", "before"])?;
    query.reject_ambiguous()?;
    let topic = session.topic(name)?;
    let (partition, before) = (query.number::<i32>("partition")?, query.number::<i64>("before")?);
    if before.is_some_and(|before| before < 0) || before.is_some() && partition.is_none() {
        return Err(ApiError::invalid("before must be a non-negative offset, and requires partition"));
    }
    if partition.is_some_and(|partition| topic.partition(partition).is_none()) {
        return Err(ApiError::from_code(ErrorCode::UNKNOWN_TOPIC_OR_PARTITION, None));
    }
    let is_wanted = |index: &i32| partition.is_none_or(|wanted| wanted == *index);
    let deletions = by_leader(&topic).into_iter().filter_map(|(leader, mut partitions)| {
        partitions.retain(is_wanted);
        (!partitions.is_empty()).then(|| delete_on_leader(session, request, &topic, leader, partitions, before))
    });
    let (mut first, mut failure) = (BTreeMap::new(), None);
    for response in join_all(deletions).await {
        let results = response.unwrap_or_else(|error| {
            failure.get_or_insert(error);
            Vec::new()
        });
        for DeleteRecordsPartitionResult { partition_index: index, low_watermark, error_code: code } in results {
            if code == ErrorCode::NONE {
                first.insert(index, low_watermark);
            } else {
                let message = format!("partition {index}: {}", code.default_message());
                failure.get_or_insert(ApiError::from_code(code, Some(message)));
            }
        }
    }
    let unconfirmed: Vec<i32> =
        (0..topic.partition_count()).filter(|index| is_wanted(index) && !first.contains_key(index)).collect();
    if !unconfirmed.is_empty() {
        let mut error = failure.unwrap_or_else(|| unavailable(name, &unconfirmed));
        if !first.is_empty() || error.status >= 500 {
            let (confirmed, total) = (first.len(), first.len() + unconfirmed.len());
            let outcome = format!("{confirmed} of {total} partitions confirmed the deletion");
            error.message = format!("{outcome}, and others may have deleted records too; {}", error.message);
        }
        return Err(error);
    }
    let partitions: Vec<Value> =
        first.iter().map(|(index, offset)| json!({ "partition": index, "first_offset": offset })).collect();
    Ok(json!({ "name": name, "partitions": partitions }))
}

async fn delete_on_leader(
    session: &ConsoleSession,
    request: &Request,
    topic: &Topic,
    leader: i32,
    partitions: Vec<i32>,
    before: Option<i64>,
) -> Result<Vec<DeleteRecordsPartitionResult>, ApiError> {
    // A forwarded request can still run after it has timed out, so it must not stand for whatever is there by then.
    let offsets = match before {
        Some(offset) => partitions.into_iter().map(|index| (index, offset)).collect_map(),
        None => session.end_offsets_on(leader, topic, partitions).await?,
    };
    // Nor may this one, if it has waited while the node was paused. The caller may have produced since it gave up.
    if before.is_none() && request.is_abandoned().await {
        return Err(ApiError::invalid(
            "keep the connection open until the response arrives, or pass partition and before",
        ));
    }
    if offsets.is_empty() {
        return Ok(Vec::new());
    }
    let partitions =
        offsets.into_iter().map(|(partition_index, offset)| DeleteRecordsPartition { partition_index, offset });
    let topics = vec![DeleteRecordsTopicById {
        name: topic.name.to_string(),
        partitions: partitions.collect(),
        topic_id: topic.id,
    }];
    let response = session.send_to(leader, &DeleteRecordsByIdRequest { topics, timeout_ms: TIMEOUT_MS }).await?;
    Ok(response.topics.into_iter().flat_map(|topic| topic.partitions).collect())
}

/// `DELETE /api/topics/NAME`
pub(super) async fn delete(session: &ConsoleSession, name: &str) -> Result<Value, ApiError> {
    let topics = vec![DeleteTopicState { name: Some(name.to_owned()), ..Default::default() }];
    let request = DeleteTopicsRequest { topics, timeout_ms: TIMEOUT_MS, ..Default::default() };
    match session.send(&request).await?.responses.into_iter().next() {
        Some(result) if result.error_code == ErrorCode::NONE => Ok(json!({ "name": name })),
        Some(result) => Err(ApiError::from_code(result.error_code, result.error_message)),
        None => Err(ApiError::from_code(ErrorCode::UNKNOWN_SERVER_ERROR, None)),
    }
}
