//! The entry point to the share coordinators, which run on the partitions of `__share_group_state`.
//!
//! Only brokers talk to share coordinators, so this module also sends each operation to the right broker.

use std::sync::Arc;
use std::time::Duration;

use bytes::Bytes;
use cluster::{Cluster, LatencyClass};
use coordinators::share::{
    DeliveryState, ShareCoordinator, ShareOperation, SharePartitionKey, ShareRequest, ShareResponse, ShareStateRecord,
    StoredState,
};
use foundation::clock::Clock;
use foundation::memory::StateKind;
use partition::PartitionKey;
use protocol::ErrorCode;
use protocol::messages::share_state::{ShareStateRequest, ShareStateResponse};
use state::cluster::{Image, SHARE_STATE_TOPIC};
use tokio::task::JoinSet;
use tokio::time::{Instant, sleep, timeout_at};

use super::handle::CoordinatorResponseFuture;
use super::loading::RecordCodec;
use super::routing::{Coordinators, leader_for_id, partition_index_for_id};
use super::runtime::{self, PartitionLeadership};
use crate::expect_response;

const RETRY_BACKOFF: Duration = Duration::from_millis(50);
/// How many operations of one administrative request run at a time.
const CONCURRENT_OPERATIONS: usize = 32;

/// The values of `ShareStateRequest::operation`.
const LOAD: i8 = 0;
const WRITE: i8 = 1;
const RESET: i8 = 2;
const DESCRIBE: i8 = 3;
const DELETE: i8 = 4;
/// The log end offset that turns a `LOAD` into `ShareOperation::Start`.
const NO_LOG_END: i64 = i64::MAX;
/// These operations discard progress, so one must not arrive long after its retry at another coordinator. Their
/// `log_end_offset` is the first leader epoch of the coordinator that must refuse them.
const EXPIRING_OPERATIONS: [i8; 2] = [RESET, DELETE];

struct ShareRecordCodec;

impl RecordCodec<ShareStateRecord> for ShareRecordCodec {
    fn encode(&self, record: &ShareStateRecord) -> Option<(Bytes, Option<Bytes>)> {
        Some(record.encode())
    }

    fn decode(&self, key: &[u8], value: Option<&[u8]>, _producer: Option<(i64, i16)>) -> Option<ShareStateRecord> {
        ShareStateRecord::decode(key, value)
    }
}

/// This broker's share coordinators, and its way to reach those of other brokers.
pub struct ShareCoordinators {
    cluster: Arc<Cluster>,
    coordinators: Coordinators<ShareCoordinator>,
}

impl ShareCoordinators {
    pub fn new(cluster: Arc<Cluster>, clock: Clock) -> Arc<ShareCoordinators> {
        let start = move |cluster: &Cluster, leadership: PartitionLeadership| {
            let leadership = leadership.charged_to(cluster.memory().state.account(StateKind::Groups));
            runtime::spawn(leadership, clock, ShareRecordCodec, ShareCoordinator::default, |_, _, _| {}, |_, _, _| {})
        };
        let coordinators = Coordinators::new(Arc::clone(&cluster), SHARE_STATE_TOPIC, start);
        Arc::new(ShareCoordinators { cluster, coordinators })
    }

    /// Runs an operation at the share partition's coordinator, and returns once its effect is durable. Retries until
    /// `share.coordinator.write.timeout.ms`; every operation is safe to repeat.
    ///
    /// # Errors
    /// The coordinator's refusal, or `COORDINATOR_NOT_AVAILABLE` if the outcome is unknown.
    pub async fn execute(&self, key: &SharePartitionKey, operation: ShareOperation) -> Result<StoredState, ErrorCode> {
        let deadline = Instant::now() + self.cluster.config().share.write_timeout;
        let attempts = async {
            loop {
                match self.attempt(key, operation.clone()).await {
                    Err(ErrorCode::NOT_COORDINATOR | ErrorCode::COORDINATOR_NOT_AVAILABLE) => {
                        sleep(RETRY_BACKOFF).await
                    }
                    result => return result,
                }
            }
        };
        timeout_at(deadline, attempts).await.unwrap_or(Err(ErrorCode::COORDINATOR_NOT_AVAILABLE))
    }

    /// Runs operations on several of a group's partitions concurrently, and returns their results in order.
    pub async fn execute_all(
        self: &Arc<Self>,
        group_id: &str,
        operations: Vec<(PartitionKey, ShareOperation)>,
    ) -> Vec<Result<StoredState, ErrorCode>> {
        let mut results = vec![Err(ErrorCode::COORDINATOR_NOT_AVAILABLE); operations.len()];
        let (mut waiting, mut running) = (operations.into_iter().enumerate(), JoinSet::new());
        loop {
            let next = waiting.by_ref().take(CONCURRENT_OPERATIONS - running.len());
            for (index, ((topic_id, partition), operation)) in next {
                let key = SharePartitionKey { group_id: group_id.to_owned(), topic_id, partition };
                let coordinators = Arc::clone(self);
                running.spawn(async move { (index, coordinators.execute(&key, operation).await) });
            }
            match running.join_next().await {
                Some(Ok((index, result))) => results[index] = result,
                Some(Err(_)) => {}
                None => return results,
            }
        }
    }

    /// Reads the state of several of a group's partitions.
    pub async fn describe_all(
        self: &Arc<Self>,
        group_id: &str,
        keys: &[PartitionKey],
    ) -> Vec<Result<StoredState, ErrorCode>> {
        self.execute_all(group_id, keys.iter().map(|key| (*key, ShareOperation::Describe)).collect()).await
    }

    async fn attempt(&self, key: &SharePartitionKey, operation: ShareOperation) -> Result<StoredState, ErrorCode> {
        let only_needs_existing = matches!(operation, ShareOperation::Describe | ShareOperation::Delete);
        if only_needs_existing && self.coordinators.existing_topic().is_none() {
            return Ok(StoredState::default());
        }
        let (id, unavailable) = (key.coordinator_key(), ErrorCode::COORDINATOR_NOT_AVAILABLE);
        let broker_id = self.coordinators.coordinator_broker(&id).await.map_err(|_| unavailable)?;
        if broker_id == self.cluster.node_id() {
            return expect_response!(self.submit(key.clone(), operation).await?.await, ShareResponse::Partition)?;
        }
        let is_coordinator = |image: &Image| {
            image.topic(SHARE_STATE_TOPIC).and_then(|topic| leader_for_id(topic, &id)) == Some(broker_id)
        };
        let mut request = to_request(key, operation);
        if EXPIRING_OPERATIONS.contains(&request.operation) {
            request.log_end_offset = self.coordinator_epoch(key) + 1;
        }
        let response = self.cluster.send_to_peer(broker_id, LatencyClass::AwaitsCommit, &request, is_coordinator).await;
        match response.map_err(|_| unavailable)? {
            ShareStateResponse {
                error_code: ErrorCode::NONE,
                state_epoch,
                leader_epoch,
                start_offset,
                state_batches,
            } => Ok(StoredState {
                state_epoch,
                leader_epoch,
                delivery: DeliveryState::from_batches(start_offset, &state_batches),
            }),
            // The other broker has not learned of a new topic yet.
            ShareStateResponse { error_code: ErrorCode::UNKNOWN_TOPIC_OR_PARTITION, .. } if self.exists(key) => {
                Err(unavailable)
            }
            response => Err(response.error_code),
        }
    }

    /// Submits another broker's request to the local coordinator. The returned future yields the response.
    pub async fn serve(&self, request: ShareStateRequest) -> impl Future<Output = ShareStateResponse> + use<> {
        let expiry_epoch = EXPIRING_OPERATIONS.contains(&request.operation).then_some(request.log_end_offset);
        let submitted = match from_request(request) {
            Some((key, _)) if expiry_epoch.is_some_and(|epoch| epoch <= self.coordinator_epoch(&key)) => {
                Err(ErrorCode::NOT_COORDINATOR)
            }
            Some((key, operation)) => self.submit(key, operation).await,
            None => Err(ErrorCode::INVALID_REQUEST),
        };
        let result = async { expect_response!(submitted?.await, ShareResponse::Partition)? };
        async move {
            match result.await {
                Ok(StoredState { state_epoch, leader_epoch, delivery }) => ShareStateResponse {
                    error_code: ErrorCode::NONE,
                    state_epoch,
                    leader_epoch,
                    start_offset: delivery.start_offset(),
                    state_batches: delivery.batches(),
                },
                Err(error_code) => ShareStateResponse { error_code, ..Default::default() },
            }
        }
    }

    async fn submit(
        &self,
        key: SharePartitionKey,
        operation: ShareOperation,
    ) -> Result<CoordinatorResponseFuture<ShareResponse>, ErrorCode> {
        let topic = self.coordinators.existing_topic().ok_or(ErrorCode::NOT_COORDINATOR)?;
        let coordinator = self.coordinators.for_id(&topic, &key.coordinator_key())?;
        if !self.exists(&key) {
            return Err(ErrorCode::UNKNOWN_TOPIC_OR_PARTITION);
        }
        Ok(coordinator.submit(ShareRequest::Partition(key, operation)).await)
    }

    /// The leader epoch of the partition of `__share_group_state` that has the state.
    fn coordinator_epoch(&self, key: &SharePartitionKey) -> i64 {
        let Some(topic) = self.coordinators.existing_topic() else { return 0 };
        let state = topic.partition(partition_index_for_id(&key.coordinator_key(), &topic));
        state.map_or(0, |state| state.leader_epoch.into())
    }

    fn exists(&self, key: &SharePartitionKey) -> bool {
        self.cluster.image().topic_by_id(key.topic_id).is_some_and(|topic| topic.partition(key.partition).is_some())
    }

    /// Deletes the state of all topics that no longer exist, in the background. This also catches up on deletions that
    /// happened while a coordinator had no leader.
    pub fn spawn_cleanup(&self) {
        for coordinator in self.coordinators.start_existing() {
            let cluster = Arc::clone(&self.cluster);
            tokio::spawn(async move {
                let listed = coordinator.submit(ShareRequest::ListTopics).await.await;
                let Ok(ShareResponse::Topics(mut topic_ids)) = listed else { return };
                // Read the metadata after the list, so that a topic created in between does not look deleted.
                let image = cluster.image();
                topic_ids.retain(|topic_id| image.topic_by_id(*topic_id).is_none());
                drop(coordinator.submit(ShareRequest::DeleteTopics(topic_ids)).await);
            });
        }
    }

    /// Lists the share partitions of this broker's coordinators that have unwritten dead-letter records.
    pub async fn list_archiving(&self) -> Vec<SharePartitionKey> {
        let (mut responses, mut keys) = (Vec::new(), Vec::new());
        // A coordinator that cannot commit does not respond, and must not hide the others.
        let deadline = Instant::now() + self.cluster.config().share.write_timeout;
        for coordinator in self.coordinators.start_existing() {
            responses.extend(timeout_at(deadline, coordinator.submit(ShareRequest::ListArchiving)).await);
        }
        for response in responses {
            if let Ok(Ok(ShareResponse::Archiving(found))) = timeout_at(deadline, response).await {
                keys.extend(found);
            }
        }
        keys
    }

    /// As [`super::GroupCoordinators::apply_image`].
    pub(super) fn apply_image(&self, image: &Image) -> bool {
        self.coordinators.apply_image(image)
    }
}

fn to_request(key: &SharePartitionKey, operation: ShareOperation) -> ShareStateRequest {
    let SharePartitionKey { group_id, topic_id, partition } = key.clone();
    let base = ShareStateRequest { group_id, topic_id, partition, ..Default::default() };
    match operation {
        ShareOperation::Start { start_offset } => {
            ShareStateRequest { operation: LOAD, leader_epoch: 0, start_offset, log_end_offset: NO_LOG_END, ..base }
        }
        ShareOperation::Load { leader_epoch, start_offset, log_end_offset } => {
            ShareStateRequest { operation: LOAD, leader_epoch, start_offset, log_end_offset, ..base }
        }
        ShareOperation::Write(StoredState { state_epoch, leader_epoch, delivery }) => {
            let (start_offset, state_batches) = (delivery.start_offset(), delivery.batches());
            ShareStateRequest { operation: WRITE, state_epoch, leader_epoch, start_offset, state_batches, ..base }
        }
        ShareOperation::Reset { state_epoch, start_offset } => {
            ShareStateRequest { operation: RESET, state_epoch, start_offset, ..base }
        }
        ShareOperation::Describe => ShareStateRequest { operation: DESCRIBE, ..base },
        ShareOperation::Delete => ShareStateRequest { operation: DELETE, ..base },
    }
}

/// Returns `None` for a request that no broker would send.
fn from_request(request: ShareStateRequest) -> Option<(SharePartitionKey, ShareOperation)> {
    let ShareStateRequest { group_id, topic_id, partition, state_epoch, leader_epoch, start_offset, .. } = request;
    // Overlapping batches would take quadratic time to merge.
    let is_ordered = request
        .state_batches
        .windows(2)
        .all(|pair| pair[0].first_offset <= pair[0].last_offset && pair[0].last_offset < pair[1].first_offset);
    let operation = match request.operation {
        _ if group_id.is_empty() || group_id.len() > i16::MAX as usize => return None,
        LOAD if request.log_end_offset == NO_LOG_END => ShareOperation::Start { start_offset },
        LOAD if request.log_end_offset >= 0 => {
            ShareOperation::Load { leader_epoch, start_offset, log_end_offset: request.log_end_offset }
        }
        WRITE if is_ordered => {
            let delivery = DeliveryState::from_batches(start_offset, &request.state_batches);
            ShareOperation::Write(StoredState { state_epoch, leader_epoch, delivery })
        }
        RESET => ShareOperation::Reset { state_epoch, start_offset },
        DESCRIBE => ShareOperation::Describe,
        DELETE => ShareOperation::Delete,
        _ => return None,
    };
    Some((SharePartitionKey { group_id, topic_id, partition }, operation))
}
