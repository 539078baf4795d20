//! Finds the partition for a share partition's dead-letter records, and appends to it on whichever broker leads it.

use std::sync::Arc;
use std::time::Duration;

use bytes::Bytes;
use cluster::{Cluster, LatencyClass};
use foundation::error::append_failure;
use futures_util::future::BoxFuture;
use partition::{AppendJob, ResponseIndex, append_batches};
use protocol::messages::write_dead_letters::WriteDeadLettersRequest;
use protocol::{ErrorCode, Uuid};
use state::cluster::{ApiError, Image};
use tokio::time::timeout;

use super::problem::Problem;

/// How long a write waits for replication. Each retry after a timeout may duplicate the records.
const COMMIT_TIMEOUT: Duration = Duration::from_secs(15);

/// A partition of a dead-letter topic.
pub(super) struct Destination {
    topic_id: Uuid,
    partition: i32,
    pub(super) max_batch_bytes: usize,
}

impl Destination {
    /// Applies Kafka's rules for dead-letter topics, and creates the topic if they allow it.
    pub(super) async fn resolve(cluster: &Arc<Cluster>, name: &str, source_partition: i32) -> Result<Self, Problem> {
        check(cluster, name)?;
        if cluster.image().topic(name).is_none() {
            cluster.create_dead_letter_topic(name).await.map_err(Problem::CreationFailed)?;
            check(cluster, name)?;
        }
        let (image, not_applied) = (cluster.image(), ErrorCode::UNKNOWN_TOPIC_OR_PARTITION);
        let topic = image.topic(name).ok_or_else(|| Problem::CreationFailed(default_error(not_applied)))?;
        let topic_config = cluster.config().topic_config(image.topic_configs(name));
        Ok(Destination {
            topic_id: topic.id,
            partition: source_partition % topic.partition_count(),
            max_batch_bytes: topic_config.max_message_bytes as usize,
        })
    }

    /// Returns once the batch is durable.
    pub(super) async fn write(&self, cluster: &Cluster, batch: Bytes) -> Result<(), Problem> {
        let request = WriteDeadLettersRequest { topic_id: self.topic_id, partition: self.partition, batch };
        let written = match self.leader(&cluster.image()) {
            Some(broker_id) if broker_id == cluster.node_id() => append_dead_letters(cluster, request).await,
            Some(broker_id) => self.send(cluster, broker_id, &request).await,
            None => Err(default_error(ErrorCode::LEADER_NOT_AVAILABLE)),
        };
        written.map_err(Problem::WriteFailed)
    }

    async fn send(&self, cluster: &Cluster, broker_id: i32, request: &WriteDeadLettersRequest) -> Result<(), ApiError> {
        let is_leader = |image: &Image| self.leader(image) == Some(broker_id);
        let response = cluster.send_to_peer(broker_id, LatencyClass::DeadLetters, request, is_leader).await;
        let response = response.map_err(|error| ApiError::new(ErrorCode::NETWORK_EXCEPTION, error.to_string()))?;
        match response.error_code {
            ErrorCode::NONE => Ok(()),
            code => Err(api_error(code, response.error_message)),
        }
    }

    fn leader(&self, image: &Image) -> Option<i32> {
        let leader = image.topic_by_id(self.topic_id)?.partition(self.partition)?.leader;
        image.is_active(leader).then_some(leader)
    }
}

/// Checks that the topic `name` accepts dead-letter records, or may be created.
pub(super) fn check(cluster: &Cluster, name: &str) -> Result<(), Problem> {
    let (config, image) = (cluster.config(), cluster.image());
    if !name.starts_with(&config.share.dead_letter_topic_prefix) {
        return Err(Problem::WrongPrefix(config.share.dead_letter_topic_prefix.clone()));
    }
    match image.topic(name) {
        None if !config.share.creates_dead_letter_topics => Err(Problem::MissingTopic),
        Some(_) if !config.topic_config(image.topic_configs(name)).accepts_dead_letters => Err(Problem::NotEnabled),
        _ => Ok(()),
    }
}

/// Appends a batch to a dead-letter topic that this broker leads, and returns once it is committed and flushed. The
/// topic's durability setting does not apply, because the state that archives the originals is always flushed.
///
/// # Errors
/// As for a Produce request. After a timeout or a change of leader, the batch may still be committed.
pub fn append_dead_letters(cluster: &Cluster, request: WriteDeadLettersRequest) -> BoxFuture<'_, Result<(), ApiError>> {
    Box::pin(async move {
        let (partitions, not_leader) = (cluster.partitions(), || default_error(ErrorCode::NOT_LEADER_OR_FOLLOWER));
        let partition = partitions.leader_by_id(request.topic_id, request.partition).map_err(default_error)?;
        if partition.is_internal() || !partitions.topic_config(partition.topic()).accepts_dead_letters {
            return Err(ApiError::new(ErrorCode::UNKNOWN_TOPIC_OR_PARTITION, "The topic is not a dead-letter topic."));
        }
        let job = AppendJob::new(Arc::clone(&partition), request.batch, ResponseIndex::default());
        let appended = append_batches(vec![AppendJob { needs_flush: true, ..job }], true).await.pop();
        let (_, committed) = appended.and_then(|job| job.result).ok_or_else(not_leader)?.map_err(|rejection| {
            let failure = append_failure(&partition, &rejection);
            api_error(failure.code, failure.message)
        })?;
        let committed = timeout(COMMIT_TIMEOUT, committed.ok_or_else(not_leader)?).await;
        let committed = committed.map_err(|_| default_error(ErrorCode::REQUEST_TIMED_OUT))?;
        committed.map_err(|_| not_leader())?.map_err(default_error)?;
        partitions.may_acknowledge(&partition).then_some(()).ok_or_else(not_leader)
    })
}

fn api_error(code: ErrorCode, message: Option<String>) -> ApiError {
    ApiError::new(code, message.unwrap_or_else(|| code.default_message().to_owned()))
}

fn default_error(code: ErrorCode) -> ApiError {
    api_error(code, None)
}
