//! Follower fetches. The follower's position is recorded when the request arrives, because commits wait on it. Records
//! are read only when the response is next to be sent.

use std::collections::{BTreeMap, HashSet};
use std::sync::Arc;

use context::Context;
use foundation::instruments::REPLICATED_OUT_BYTES;
use partition::{FetchTarget, PartitionKey, PartitionRead, ReadLimits, TopicKey};
use protocol::messages::FetchRequest;
use protocol::messages::fetch::*;
use protocol::{ErrorCode, Uuid};
use replication::{FollowerSessionRequest, ReplicaThrottle, ReplicationSide, SentOffsets, SessionFetch};
use state::cluster::BrokerIncarnation;
use state::replica::{FetchDecision, FollowerFetch};
use tokio::time::{Instant, timeout_at};

use super::{FIRST_ID_VERSION, FIRST_SESSION_VERSION, add_current_leader, read_within_budget};

/// A pending follower fetch.
pub(super) struct PendingFollowerFetch {
    context: Context,
    session_fetch: SessionFetch,
    /// The follower's broker id.
    follower: i32,
    min_bytes: usize,
    max_bytes: usize,
    /// The partitions to read.
    partitions: HashSet<PartitionKey>,
    /// Error or divergence responses for the partitions that cannot be read.
    rejected: Vec<(Uuid, PartitionData)>,
}

/// Records the follower's positions and updates its session.
///
/// # Errors
/// A fetch session error; the follower then starts a new session.
pub(super) fn start(
    context: Context,
    request: FetchRequest,
    incarnation: BrokerIncarnation,
) -> Result<PendingFollowerFetch, ErrorCode> {
    let image = context.broker.image();
    let topic_id_for = |name: &str, id: Uuid| match context.version {
        FIRST_ID_VERSION.. => id,
        _ => image.topic(name).map_or(Uuid::ZERO, |topic| topic.id),
    };
    let (mut targets, mut rejected, mut local_partitions) = (Vec::new(), Vec::new(), Vec::new());
    let forgotten_keys = request.forgotten_topics_data.iter().flat_map(|topic| {
        let id = topic_id_for(&topic.topic, topic.topic_id);
        topic.partitions.iter().map(move |index| (id, *index))
    });
    let mut forgotten: Vec<PartitionKey> = forgotten_keys.collect();
    for topic in &request.topics {
        let id = topic_id_for(&topic.topic, topic.topic_id);
        for requested in &topic.partitions {
            let fetch = FollowerFetch {
                replica: incarnation,
                leader_epoch: requested.current_leader_epoch.max(-1),
                offset: requested.fetch_offset,
                last_epoch: requested.last_fetched_epoch,
            };
            let decision = context.broker.partitions().replica_by_id(id, requested.partition).map(|partition| {
                let decision = partition.on_follower_fetch(&fetch, requested.log_start_offset);
                local_partitions.push(partition);
                decision
            });
            let decision = decision.unwrap_or_else(FetchDecision::Rejected);
            match apply_throttle(&context, (id, requested.partition), incarnation.broker_id, decision) {
                FetchDecision::Read => targets.push(FetchTarget {
                    topic: TopicKey::Id(id),
                    partition: requested.partition,
                    fetch_offset: requested.fetch_offset,
                    current_leader_epoch: fetch.leader_epoch,
                    last_fetched_epoch: fetch.last_epoch,
                    max_bytes: requested.partition_max_bytes,
                }),
                other => {
                    forgotten.push((id, requested.partition));
                    rejected.push((id, rejected_partition(&context, requested.partition, other)));
                }
            }
        }
    }
    // Only registered brokers fetch repeatedly, so only they get a fetch session. Epoch -1 means no session.
    let epoch = if context.version < FIRST_SESSION_VERSION || image.broker(incarnation.broker_id).is_none() {
        -1
    } else {
        request.session_epoch
    };
    let partitions = targets.iter().filter_map(partition_key).collect();
    let session_request = FollowerSessionRequest {
        broker_id: incarnation.broker_id,
        session_id: request.session_id,
        epoch,
        targets,
        forgotten,
    };
    let session_fetch = context.broker.follower_sessions().start_fetch(session_request)?;
    // Subscribe before reading, so that no append is missed.
    let feed = Arc::downgrade(session_fetch.session.feed());
    local_partitions.iter().for_each(|partition| partition.subscribe_feed(&feed));
    let non_negative = |bytes: i32| usize::try_from(bytes).unwrap_or(0);
    let (min_bytes, max_bytes) = (non_negative(request.min_bytes), non_negative(request.max_bytes));
    Ok(PendingFollowerFetch {
        context,
        session_fetch,
        follower: incarnation.broker_id,
        min_bytes,
        max_bytes,
        partitions,
        rejected,
    })
}

/// Rejects the read with THROTTLING_QUOTA_EXCEEDED if [`is_throttled`] is true. Leaves any other decision unchanged.
fn apply_throttle(context: &Context, partition: PartitionKey, follower: i32, decision: FetchDecision) -> FetchDecision {
    match decision {
        FetchDecision::Read if is_throttled(context, partition, follower) => {
            FetchDecision::Rejected(ErrorCode::THROTTLING_QUOTA_EXCEEDED)
        }
        decision => decision,
    }
}

/// Whether the follower must retry later because throttled replication has used up its quota.
fn is_throttled(context: &Context, partition: PartitionKey, follower: i32) -> bool {
    let throttle = ReplicaThrottle::find(context.broker.cluster(), ReplicationSide::Leader, partition, follower);
    throttle.is_some_and(|throttle| throttle.delay().is_some())
}

fn partition_key(target: &FetchTarget) -> Option<PartitionKey> {
    match target.topic {
        TopicKey::Id(id) => Some((id, target.partition)),
        TopicKey::Name(_) => None,
    }
}

fn rejected_partition(context: &Context, partition_index: i32, decision: FetchDecision) -> PartitionData {
    let empty = PartitionData {
        partition_index,
        high_watermark: -1,
        aborted_transactions: None,
        records: Some(protocol::wire::Records::EMPTY),
        ..Default::default()
    };
    match decision {
        FetchDecision::Diverging(end) => {
            PartitionData { diverging_epoch: EpochEndOffset { epoch: end.epoch, end_offset: end.end }, ..empty }
        }
        FetchDecision::Rejected(ErrorCode::UNKNOWN_TOPIC_ID) if context.version < FIRST_ID_VERSION => {
            PartitionData { error_code: ErrorCode::UNKNOWN_TOPIC_OR_PARTITION, ..empty }
        }
        FetchDecision::Rejected(error_code) => PartitionData { error_code, ..empty },
        FetchDecision::Read => empty,
    }
}

impl PendingFollowerFetch {
    /// Responds when there is new data, or at the deadline.
    pub(super) async fn run(mut self, deadline: Instant) -> FetchResponse {
        loop {
            self.session_fetch.session.feed().take(&mut self.partitions);
            let wanted = self.session_fetch.fetch_targets(&self.partitions);
            let limits =
                ReadLimits { total_bytes: self.max_bytes, allow_zstd: true, read_committed: false, is_follower: true };
            let resolve = || -> Vec<PartitionRead> { wanted.iter().map(|wanted| self.resolve(wanted)).collect() };
            let (reads, bytes) = read_within_budget(&self.context, &wanted, resolve(), resolve, limits).await;
            let must_report = |(wanted, reads): (&FetchTarget, &PartitionRead)| {
                reads.error_code.is_error()
                    || partition_key(wanted).is_some_and(|key| {
                        self.session_fetch.session.has_log_start_changed(key, reads.slice.log_start_offset)
                    })
            };
            let can_respond =
                bytes >= self.min_bytes || !self.rejected.is_empty() || self.session_fetch.is_superseded();
            if can_respond || wanted.iter().zip(&reads).any(must_report) || Instant::now() >= deadline {
                return self.response(&wanted, reads);
            }
            drop(reads);
            // Wait for a partition to change. A timeout is not an error: the loop reads once more and responds with
            // whatever is available.
            let _ = timeout_at(deadline, self.session_fetch.session.feed().woken()).await;
        }
    }

    fn resolve(&self, target: &FetchTarget) -> PartitionRead {
        let partitions = self.context.broker.partitions();
        let partition = partition_key(target).ok_or(ErrorCode::UNKNOWN_TOPIC_ID);
        let partition = partition.and_then(|(id, index)| partitions.replica_by_id(id, index));
        PartitionRead::from_lookup(partition.and_then(|partition| {
            if partition.is_leader() { Ok(partition) } else { Err(ErrorCode::NOT_LEADER_OR_FOLLOWER) }
        }))
    }

    fn response(self, wanted: &[FetchTarget], reads: Vec<PartitionRead>) -> FetchResponse {
        let mut partition_data = self.rejected;
        for (wanted, reads) in wanted.iter().zip(reads) {
            let Some(key) = partition_key(wanted) else { continue };
            let (error_code, slice) = (reads.error_code, reads.slice);
            let is_included = if error_code.is_error() {
                self.session_fetch.forget(key);
                true
            } else {
                let summary = SentOffsets {
                    high_watermark: slice.high_watermark,
                    log_start: slice.log_start_offset,
                    log_end: reads.partition.map_or(-1, |partition| partition.log_end_offset()),
                    has_records: slice.len() > 0,
                };
                self.session_fetch.record_response(key, summary) || !self.session_fetch.is_incremental
            };
            if is_included {
                REPLICATED_OUT_BYTES.add(slice.len() as u64);
                if let Some(throttle) =
                    ReplicaThrottle::find(self.context.broker.cluster(), ReplicationSide::Leader, key, self.follower)
                {
                    throttle.record(slice.len());
                }
                let data = PartitionData {
                    partition_index: wanted.partition,
                    error_code,
                    high_watermark: slice.high_watermark,
                    last_stable_offset: slice.last_stable_offset,
                    log_start_offset: slice.log_start_offset,
                    aborted_transactions: None,
                    records: Some(slice.records),
                    ..Default::default()
                };
                partition_data.push((key.0, data));
            }
        }
        let image = self.context.broker.image();
        let mut node_endpoints = Vec::new();
        let mut responses: Vec<FetchableTopicResponse> = Vec::new();
        let mut topic_indexes = BTreeMap::new();
        for (topic_id, mut data) in partition_data {
            add_current_leader(&self.context, &TopicKey::Id(topic_id), &mut data, &mut node_endpoints);
            let index = *topic_indexes.entry(topic_id).or_insert(responses.len());
            match responses.get_mut(index) {
                Some(topic) => topic.partitions.push(data),
                None => {
                    let topic = image.topic_by_id(topic_id).map_or_else(Arc::default, |topic| Arc::clone(&topic.name));
                    responses.push(FetchableTopicResponse { topic, topic_id, partitions: vec![data] });
                }
            }
        }
        FetchResponse { session_id: self.session_fetch.session.id(), responses, node_endpoints, ..Default::default() }
    }
}
