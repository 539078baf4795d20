//! `/api/topics`: lists and creates topics.

use std::collections::BTreeMap;

use protocol::ErrorCode;
use protocol::messages::CreateTopicsRequest;
use protocol::messages::create_topics::{CreatableTopic, CreatableTopicConfig};
use serde::Deserialize;
use serde_json::{Value, json};
use state::acl::{Operation, Resource};
use state::cluster::{NO_LEADER, PartitionState, Topic, is_internal};

use super::ApiError;
use super::disk_usage::DiskUsage;
use super::json_list::Listing;
use super::kafka_client::{ConsoleSession, LATEST};

/// The timeout of requests that modify topics.
pub(super) const TIMEOUT_MS: i32 = 30_000;

/// `GET /api/topics`
pub(super) async fn list(session: &ConsoleSession) -> Result<Listing, ApiError> {
    let image = session.image();
    let may_see =
        |topic: &&std::sync::Arc<Topic>| session.authorize_quietly(Operation::Describe, Resource::topic(&topic.name));
    let topics: Vec<&Topic> = image.topics().filter(may_see).map(|topic| &**topic).collect();
    let usage = DiskUsage::query(session, None).await;
    let ends = session.offsets_by_topic(&topics, LATEST).await?;
    let to_row = |topic: &&Topic| {
        let ends = ends.get(&*topic.name);
        let offline = topic.partitions.len().saturating_sub(ends.map_or(0, BTreeMap::len));
        let is_under_replicated =
            |state: &&PartitionState| state.leader != NO_LEADER && state.isr.len() < state.replicas.len();
        // Report no total if a partition is missing, because a partial sum would look as if the topic had shrunk.
        let total = |values: Option<&BTreeMap<i32, i64>>| {
            let values = values.filter(|values| offline == 0 && values.len() >= topic.partitions.len());
            values.map(|values| values.values().sum::<i64>())
        };
        json!({
            "name": &*topic.name,
            "internal": is_internal(&topic.name),
            "partitions": topic.partitions.len(),
            "replicas": topic.partitions.first().map_or(0, PartitionState::replication_factor),
            "offline_partitions": offline,
            "under_replicated_partitions": topic.partitions.iter().filter(is_under_replicated).count(),
            "bytes": total(Some(&usage.partition_bytes(&topic.name))),
            // The sum of the end offsets. Its difference between two polls gives the write rate.
            "written": total(ends),
        })
    };
    Ok(Listing::new(&json!({ "stale": session.is_stale() }), "topics", topics.iter().map(to_row)))
}

#[derive(Deserialize)]
#[serde(deny_unknown_fields)]
struct NewTopic {
    name: String,
    partitions: Option<i32>,
    replicas: Option<i16>,
    #[serde(default)]
    settings: BTreeMap<String, String>,
}

/// `POST /api/topics`
pub(super) async fn create(session: &ConsoleSession, body: &[u8]) -> Result<Value, ApiError> {
    let new: NewTopic = serde_json::from_slice(body).map_err(|error| ApiError::invalid(error.to_string()))?;
    let setting = |(name, value): (String, String)| CreatableTopicConfig { name, value: Some(value) };
    let topic = CreatableTopic {
        name: new.name.clone(),
        num_partitions: new.partitions.unwrap_or(-1),
        replication_factor: new.replicas.unwrap_or(-1),
        configs: new.settings.into_iter().map(setting).collect(),
        ..Default::default()
    };
    let request = CreateTopicsRequest { topics: vec![topic], timeout_ms: TIMEOUT_MS, validate_only: false };
    let result = session.send(&request).await?.topics.into_iter().next();
    match result {
        Some(result) if result.error_code == ErrorCode::NONE => {
            Ok(json!({ "name": new.name, "partitions": result.num_partitions, "replicas": result.replication_factor }))
        }
        Some(result) => Err(ApiError::from_code(result.error_code, result.error_message)),
        None => Err(ApiError::from_code(ErrorCode::UNKNOWN_SERVER_ERROR, None)),
    }
}
