//! Sends Kafka requests to the cluster's brokers on behalf of the console user.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use bytes::Bytes;
use config::Roles;
use context::Broker;
use context::ConnectionInfo;
use context::health::Health;
use protocol::ErrorCode;
use protocol::api::Request;
use protocol::messages::fetch::{FetchPartition, FetchTopic, PartitionData};
use protocol::messages::list_offsets::{ListOffsetsPartition, ListOffsetsTopic};
use protocol::messages::{FetchRequest, FetchResponse, ListOffsetsRequest};
use server::dispatch;
use state::acl::{Operation, Resource, ResourceType};
use state::cluster::{Image, NO_LEADER, PartitionId, Topic};
use tokio::time::{sleep, timeout};

use super::{ApiError, check_code};
use crate::routes::HttpClient;

/// The timeout for a request forwarded to another broker.
const FORWARD_TIMEOUT: Duration = Duration::from_secs(10);
/// The timeout for a broker's own status. It is short because a page should show an unresponsive broker promptly.
const STATUS_TIMEOUT: Duration = Duration::from_secs(2);
/// The maximum bytes fetched from a partition per request.
const FETCH_BYTES: i32 = 1 << 20;
/// Each attempt waits for `remote.fetch.max.wait.ms`.
const TIERED_FETCH_ATTEMPTS: usize = 20;
/// The ListOffsets timestamps for the log start offset and the log end offset.
pub(super) const EARLIEST: i64 = -2;
pub(super) const LATEST: i64 = -1;

/// The placeholder offset returned when a timestamp is later than every record of a partition.
pub(super) const AFTER_END: i64 = i64::MAX;

/// Kafka's isolation levels.
pub(super) const READ_UNCOMMITTED: i8 = 0;
pub(super) const READ_COMMITTED: i8 = 1;

/// Offsets by partition index.
pub(super) type Offsets = BTreeMap<i32, i64>;

/// A handle for sending requests as one console user.
#[derive(Clone)]
pub(super) struct ConsoleSession {
    health: Arc<Health>,
    broker: Arc<Broker>,
    client: HttpClient,
    connection: Arc<ConnectionInfo>,
}

impl ConsoleSession {
    pub(super) fn new(health: &Arc<Health>, broker: &Arc<Broker>, client: &HttpClient) -> ConsoleSession {
        let connection = dispatch::internal_connection(broker, client.principal.clone(), client.peer);
        ConsoleSession { health: Arc::clone(health), broker: Arc::clone(broker), client: client.clone(), connection }
    }

    pub(super) fn health(&self) -> &Health {
        &self.health
    }

    /// Whether this node has lost contact with the active controller, so that its view of brokers and leaders may be outdated.
    pub(super) fn is_stale(&self) -> bool {
        match self.broker.config().roles() {
            Roles::Controller => self.health.check_ready().is_err(),
            _ => !self.broker.partitions().has_lease(),
        }
    }

    /// Returns whether the user may perform the operation, without logging a denial.
    pub(super) fn authorize_quietly(&self, operation: Operation, resource: Resource<'_>) -> bool {
        self.client.authorize_quietly(self.broker.authorizer(), operation, resource)
    }

    /// Returns an authorization error unless the user may perform the operation. A denial is logged with the command
    /// that would allow it.
    pub(super) fn require(&self, operation: Operation, resource: Resource<'_>) -> Result<(), ApiError> {
        if self.client.authorize(self.broker.authorizer(), operation, resource) {
            return Ok(());
        }
        let (principal, operation, kind) = (&self.client.principal, operation.name(), resource.kind.name());
        let reason = format!(
            "{principal} does not have the {operation} permission on the {}; the broker log shows the command that grants it",
            kind.to_lowercase()
        );
        let code = match resource.kind {
            ResourceType::Topic => ErrorCode::TOPIC_AUTHORIZATION_FAILED,
            ResourceType::Group => ErrorCode::GROUP_AUTHORIZATION_FAILED,
            _ => ErrorCode::CLUSTER_AUTHORIZATION_FAILED,
        };
        Err(ApiError::from_code(code, Some(reason)))
    }

    pub(super) fn client(&self) -> &HttpClient {
        &self.client
    }

    /// Looks up a topic. A topic that the user may not describe is reported as nonexistent.
    pub(super) fn topic(&self, name: &str) -> Result<Arc<Topic>, ApiError> {
        let topic = self.image().topic(name).map(Arc::clone);
        let topic = topic.filter(|_| self.authorize_quietly(Operation::Describe, Resource::topic(name)));
        topic.ok_or_else(|| {
            ApiError::from_code(ErrorCode::UNKNOWN_TOPIC_OR_PARTITION, Some(format!("topic {name} does not exist")))
        })
    }

    pub(super) fn broker(&self) -> &Arc<Broker> {
        &self.broker
    }

    pub(super) fn image(&self) -> Arc<Image> {
        self.broker.image()
    }

    /// Sends a request to the local broker, which is serving the console.
    pub(super) async fn send<R: Request>(&self, request: &R) -> Result<R::Response, ApiError> {
        self.send_to(self.broker.node_id(), request).await
    }

    /// Sends a request to the given broker.
    pub(super) async fn send_to<R: Request>(&self, broker_id: i32, request: &R) -> Result<R::Response, ApiError> {
        if broker_id == NO_LEADER {
            return Err(ApiError::from_code(ErrorCode::LEADER_NOT_AVAILABLE, None));
        }
        let encoded = dispatch::encode_internal_request(request);
        // Box these futures. Otherwise they would be inlined in every route's future and use up much of each thread's
        // stack.
        let response = if broker_id == self.broker.node_id() {
            Box::pin(dispatch::handle_internal_request(&self.broker, &self.connection, encoded)).await
        } else {
            Box::pin(self.forward(broker_id, encoded)).await?
        };
        let no_response = || {
            ApiError::new(
                502,
                "UNSUPPORTED_VERSION",
                format!("broker {broker_id} did not respond to the {} request", R::NAME),
            )
        };
        response.and_then(dispatch::decode_internal_response::<R>).ok_or_else(no_response)
    }

    /// Like `send_to`, for a page that does without the response rather than wait for it.
    pub(super) async fn ask<R: Request>(&self, broker_id: i32, request: &R) -> Option<R::Response> {
        timeout(STATUS_TIMEOUT, self.send_to(broker_id, request)).await.ok()?.ok()
    }

    async fn forward(&self, broker_id: i32, request: Bytes) -> Result<Option<Bytes>, ApiError> {
        let unreachable_error = |reason: String| {
            ApiError::new(503, "BROKER_NOT_AVAILABLE", format!("broker {broker_id} is unreachable: {reason}"))
        };
        let forwarded = self.broker.cluster().forward(broker_id, self.client.caller(), request);
        let forwarded = timeout(FORWARD_TIMEOUT, foundation::panics::uncontained(forwarded)).await;
        let response = forwarded
            .map_err(|_| unreachable_error("the request timed out".to_owned()))?
            .map_err(|error| unreachable_error(error.to_string()))?;
        match response.error_code {
            ErrorCode::NONE => Ok(response.response_data),
            code => Err(ApiError::from_code(code, None)),
        }
    }

    /// Returns the ids of all unfenced brokers.
    pub(super) fn brokers(&self) -> Vec<i32> {
        self.image().brokers().filter(|broker| !broker.fenced).map(|broker| broker.broker_id).collect()
    }

    /// Returns each partition's offset for a timestamp, `EARLIEST` or `LATEST`, or [`AFTER_END`] if no record matches.
    /// Unavailable partitions are absent, and callers must not treat them as empty.
    pub(super) async fn offsets(&self, topic: &Topic, timestamp: i64) -> Result<Offsets, ApiError> {
        self.offsets_with_isolation(topic, timestamp, READ_UNCOMMITTED).await
    }

    /// Like `offsets`, with an isolation level.
    pub(super) async fn offsets_with_isolation(
        &self,
        topic: &Topic,
        timestamp: i64,
        isolation_level: i8,
    ) -> Result<Offsets, ApiError> {
        let mut found = self.list_offsets(&[topic], timestamp, isolation_level).await?;
        Ok(found.remove(&topic.name).unwrap_or_default())
    }

    /// Like `offsets`, for many topics, keyed by name. Sends one request per leader.
    pub(super) async fn offsets_by_topic(
        &self,
        topics: &[&Topic],
        timestamp: i64,
    ) -> Result<BTreeMap<Arc<str>, Offsets>, ApiError> {
        self.list_offsets(topics, timestamp, READ_UNCOMMITTED).await
    }

    /// Returns the end offsets of some partitions of one leader, without waiting for any other.
    pub(super) async fn end_offsets_on(
        &self,
        leader: i32,
        topic: &Topic,
        partitions: Vec<i32>,
    ) -> Result<Offsets, ApiError> {
        let by_broker = [(leader, vec![list_offsets_topic(topic, partitions, LATEST)])];
        let mut found = self.query_offsets(by_broker.into(), LATEST, READ_UNCOMMITTED).await?;
        Ok(found.remove(&topic.name).unwrap_or_default())
    }

    async fn list_offsets(
        &self,
        topics: &[&Topic],
        timestamp: i64,
        isolation_level: i8,
    ) -> Result<BTreeMap<Arc<str>, Offsets>, ApiError> {
        let mut by_broker: BTreeMap<i32, Vec<ListOffsetsTopic>> = BTreeMap::new();
        for topic in topics {
            for (leader, partitions) in by_leader(topic) {
                by_broker.entry(leader).or_default().push(list_offsets_topic(topic, partitions, timestamp));
            }
        }
        self.query_offsets(by_broker, timestamp, isolation_level).await
    }

    async fn query_offsets(
        &self,
        by_broker: BTreeMap<i32, Vec<ListOffsetsTopic>>,
        timestamp: i64,
        isolation_level: i8,
    ) -> Result<BTreeMap<Arc<str>, Offsets>, ApiError> {
        let mut found: BTreeMap<Arc<str>, Offsets> = BTreeMap::new();
        for (leader, topics) in by_broker {
            let request = ListOffsetsRequest { replica_id: -1, isolation_level, topics, ..Default::default() };
            let response = match self.send_to(leader, &request).await {
                Ok(response) => response,
                Err(api_error) if api_error.status >= 500 => continue,
                Err(api_error) => return Err(api_error),
            };
            for topic in response.topics {
                let offsets = found.entry(topic.name.into()).or_default();
                for partition in topic.partitions {
                    match partition.error_code {
                        ErrorCode::NONE if partition.offset >= 0 => {
                            offsets.insert(partition.partition_index, partition.offset);
                        }
                        ErrorCode::NONE if timestamp >= 0 => {
                            offsets.insert(partition.partition_index, AFTER_END);
                        }
                        // The partition has moved, gone offline or been deleted since its metadata was read, so leave
                        // it out.
                        code if code == ErrorCode::NONE || code.is_retriable() => {}
                        code => return Err(ApiError::from_code(code, None)),
                    }
                }
            }
        }
        Ok(found)
    }

    /// Fetches from a broker. If the user is throttled by a quota, waits for the throttle time and retries.
    pub(super) async fn fetch(&self, leader: i32, request: &FetchRequest) -> Result<FetchResponse, ApiError> {
        loop {
            let response = self.send_to(leader, request).await?;
            match u64::try_from(response.throttle_time_ms) {
                Ok(ms @ 1..) if response.responses.is_empty() => sleep(Duration::from_millis(ms)).await,
                _ => return check_code(response.error_code, None).map(|()| response),
            }
        }
    }

    /// Fetches a partition's records from `fetch_offset`. OFFSET_OUT_OF_RANGE is returned in the partition data rather
    /// than as an error.
    pub(super) async fn fetch_records(
        &self,
        topic: &Topic,
        partition: i32,
        fetch_offset: i64,
        isolation_level: i8,
    ) -> Result<PartitionData, ApiError> {
        let leader = topic.partition(partition).map_or(NO_LEADER, |state| state.leader);
        let wanted = FetchPartition { partition, fetch_offset, partition_max_bytes: FETCH_BYTES, ..Default::default() };
        let topics = vec![FetchTopic { topic: Arc::clone(&topic.name), topic_id: topic.id, partitions: vec![wanted] }];
        let request = FetchRequest { max_bytes: FETCH_BYTES, isolation_level, topics, ..Default::default() };
        for _ in 0..TIERED_FETCH_ATTEMPTS {
            let response = self.fetch(leader, &request).await?;
            let data = response.responses.into_iter().flat_map(|topic| topic.partitions).next().unwrap_or_default();
            let backup = self.broker().image().partition_backup(PartitionId { topic_id: topic.id, partition }).cloned();
            let is_tiered = backup.is_some_and(|backup| backup.is_tiered && fetch_offset < backup.end_offset);
            match data.error_code {
                // The caller would take an empty response for a gap, but these records are still being downloaded.
                ErrorCode::NONE if is_tiered && data.records.as_ref().is_none_or(|records| records.is_empty()) => {}
                ErrorCode::OFFSET_OUT_OF_RANGE => return Ok(data),
                code => return check_code(code, None).map(|()| data),
            }
        }
        let message = "tiered storage did not respond in time; check the cluster's health, then retry";
        Err(ApiError::from_code(ErrorCode::REQUEST_TIMED_OUT, Some(message.to_owned())))
    }
}

fn list_offsets_topic(topic: &Topic, partitions: Vec<i32>, timestamp: i64) -> ListOffsetsTopic {
    let to_partition = |partition_index| ListOffsetsPartition { partition_index, timestamp, ..Default::default() };
    ListOffsetsTopic { name: topic.name.to_string(), partitions: partitions.into_iter().map(to_partition).collect() }
}

/// Returns the error for an operation that needs these unavailable partitions.
pub(super) fn unavailable(topic: &str, partitions: &[i32]) -> ApiError {
    const MAX_NAMED: usize = 20;
    let named: Vec<String> = partitions.iter().take(MAX_NAMED).map(i32::to_string).collect();
    let subject = match partitions.len() {
        1 => format!("partition {} of topic {topic} is", named.concat()),
        ..=MAX_NAMED => format!("partitions {} of topic {topic} are", named.join(", ")),
        count => format!("partitions {} and {} more of topic {topic} are", named.join(", "), count - MAX_NAMED),
    };
    let message = format!("{subject} unavailable (no reachable leader); check the cluster's health, then retry");
    ApiError::from_code(ErrorCode::LEADER_NOT_AVAILABLE, Some(message))
}

/// Groups a topic's partitions by leader, omitting those without one.
pub(super) fn by_leader(topic: &Topic) -> BTreeMap<i32, Vec<i32>> {
    let mut leaders: BTreeMap<i32, Vec<i32>> = BTreeMap::new();
    for (index, partition) in (0..).zip(&topic.partitions).filter(|(_, partition)| partition.leader != NO_LEADER) {
        leaders.entry(partition.leader).or_default().push(index);
    }
    leaders
}
