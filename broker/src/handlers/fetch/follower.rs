//! Follower fetches. The follower's position is recorded when the request arrives, because commits wait on it. Records
//! are read only when the response is next to be sent.

use std::collections::HashSet;
use std::sync::Arc;

use protocol::messages::FetchRequest;
use protocol::messages::fetch::*;
use protocol::{ErrorCode, Uuid};
use state::cluster::BrokerIncarnation;
use state::replica::{FetchDecision, FollowerFetch};
use tokio::time::{Instant, timeout_at};

use super::{FIRST_ID_VERSION, FIRST_SESSION_VERSION, name_leader, read_within_budget};
use crate::context::Context;
use crate::instruments::REPLICATED_OUT_BYTES;
use crate::partition::{Found, PartitionKey, ReadLimits, TopicKey, Wanted};
use crate::replication::{End, FollowerFetching, FollowerRequest, Throttled, Told};

/// A pending follower fetch.
pub(super) struct FollowerRead {
    context: Context,
    fetching: FollowerFetching,
    /// The follower's broker id.
    follower: i32,
    min_bytes: usize,
    max_bytes: usize,
    /// The partitions to read.
    partitions: HashSet<PartitionKey>,
    /// Error or divergence responses for the partitions that cannot be read.
    refused: Vec<(Uuid, PartitionData)>,
}

/// Records the follower's positions and updates its session.
///
/// # Errors
/// A fetch session error; the follower then starts a new session.
pub(super) fn begin(
    context: Context,
    request: FetchRequest,
    run: BrokerIncarnation,
) -> Result<FollowerRead, ErrorCode> {
    let image = context.broker.image();
    let id_of = |name: &str, id: Uuid| match context.version {
        FIRST_ID_VERSION.. => id,
        _ => image.topic(name).map_or(Uuid::ZERO, |topic| topic.id),
    };
    let (mut wanted, mut refused, mut here) = (Vec::new(), Vec::new(), Vec::new());
    let gone = request.forgotten_topics_data.iter().flat_map(|topic| {
        let id = id_of(&topic.topic, topic.topic_id);
        topic.partitions.iter().map(move |index| (id, *index))
    });
    let mut forgotten: Vec<PartitionKey> = gone.collect();
    for topic in &request.topics {
        let id = id_of(&topic.topic, topic.topic_id);
        for asked in &topic.partitions {
            let fetch = FollowerFetch {
                replica: run,
                leader_epoch: asked.current_leader_epoch.max(-1),
                offset: asked.fetch_offset,
                last_epoch: asked.last_fetched_epoch,
            };
            let judged = context.broker.partitions().replica_by_id(id, asked.partition).map(|partition| {
                let verdict = partition.fetched(&fetch, asked.log_start_offset);
                here.push(partition);
                verdict
            });
            let judged = match judged.unwrap_or_else(FetchDecision::Rejected) {
                FetchDecision::Read if has_to_wait(&context, (id, asked.partition), run.broker_id) => {
                    FetchDecision::Rejected(ErrorCode::THROTTLING_QUOTA_EXCEEDED)
                }
                judged => judged,
            };
            match judged {
                FetchDecision::Read => wanted.push(Wanted {
                    topic: TopicKey::Id(id),
                    partition: asked.partition,
                    fetch_offset: asked.fetch_offset,
                    current_leader_epoch: fetch.leader_epoch,
                    last_fetched_epoch: fetch.last_epoch,
                    max_bytes: asked.partition_max_bytes,
                }),
                other => {
                    forgotten.push((id, asked.partition));
                    refused.push((id, refusal(&context, asked.partition, other)));
                }
            }
        }
    }
    // Only registered brokers fetch repeatedly, so only they get a session.
    let epoch = if context.version < FIRST_SESSION_VERSION || image.broker(run.broker_id).is_none() {
        -1
    } else {
        request.session_epoch
    };
    let partitions = wanted.iter().filter_map(key_of).collect();
    let request_of_session =
        FollowerRequest { broker_id: run.broker_id, session_id: request.session_id, epoch, wanted, forgotten };
    let fetching = context.broker.followers().begin(request_of_session)?;
    // Subscribe before reading, so that no append is missed.
    let feed = Arc::downgrade(fetching.session.feed());
    here.iter().for_each(|partition| partition.tell_of_news(&feed));
    let positive = |bytes: i32| usize::try_from(bytes).unwrap_or(0);
    let (min_bytes, max_bytes) = (positive(request.min_bytes), positive(request.max_bytes));
    Ok(FollowerRead { context, fetching, follower: run.broker_id, min_bytes, max_bytes, partitions, refused })
}

/// Whether the follower must retry later because throttled replication has used up its quota.
fn has_to_wait(context: &Context, partition: PartitionKey, follower: i32) -> bool {
    let throttled = Throttled::find(context.broker.cluster(), End::Leader, partition, follower);
    throttled.is_some_and(|throttled| throttled.wait().is_some())
}

fn key_of(wanted: &Wanted) -> Option<PartitionKey> {
    match wanted.topic {
        TopicKey::Id(id) => Some((id, wanted.partition)),
        TopicKey::Name(_) => None,
    }
}

fn refusal(context: &Context, partition_index: i32, verdict: FetchDecision) -> PartitionData {
    let nothing = PartitionData {
        partition_index,
        high_watermark: -1,
        aborted_transactions: None,
        records: Some(protocol::wire::Records::EMPTY),
        ..Default::default()
    };
    match verdict {
        FetchDecision::Diverging(end) => {
            PartitionData { diverging_epoch: EpochEndOffset { epoch: end.epoch, end_offset: end.end }, ..nothing }
        }
        FetchDecision::Rejected(ErrorCode::UNKNOWN_TOPIC_ID) if context.version < FIRST_ID_VERSION => {
            PartitionData { error_code: ErrorCode::UNKNOWN_TOPIC_OR_PARTITION, ..nothing }
        }
        FetchDecision::Rejected(error_code) => PartitionData { error_code, ..nothing },
        FetchDecision::Read => nothing,
    }
}

impl FollowerRead {
    /// Responds when there is new data, or at the deadline.
    pub(super) async fn run(mut self, deadline: Instant) -> FetchResponse {
        loop {
            self.fetching.session.feed().take(&mut self.partitions);
            let wanted = self.fetching.wanted(&self.partitions);
            let limits =
                ReadLimits { total_bytes: self.max_bytes, allow_zstd: true, read_committed: false, is_follower: true };
            let resolve = || -> Vec<Found> { wanted.iter().map(|wanted| self.resolve(wanted)).collect() };
            let (found, bytes) = read_within_budget(&self.context, &wanted, resolve(), resolve, limits).await;
            let is_news = |(wanted, found): (&Wanted, &Found)| {
                found.error_code.is_error()
                    || key_of(wanted)
                        .is_some_and(|key| self.fetching.session.is_start_news(key, found.slice.log_start_offset))
            };
            let is_enough = bytes >= self.min_bytes || !self.refused.is_empty() || self.fetching.is_over();
            if is_enough || wanted.iter().zip(&found).any(is_news) || Instant::now() >= deadline {
                return self.response(&wanted, found);
            }
            drop(found);
            // On timeout, read once more and respond with whatever is available.
            let _ = timeout_at(deadline, self.fetching.session.feed().woken()).await;
        }
    }

    fn resolve(&self, wanted: &Wanted) -> Found {
        let partitions = self.context.broker.partitions();
        let partition = key_of(wanted).ok_or(ErrorCode::UNKNOWN_TOPIC_ID);
        let partition = partition.and_then(|(id, index)| partitions.replica_by_id(id, index));
        Found::of(partition.and_then(|partition| {
            if partition.is_led() { Ok(partition) } else { Err(ErrorCode::NOT_LEADER_OR_FOLLOWER) }
        }))
    }

    fn response(self, wanted: &[Wanted], found: Vec<Found>) -> FetchResponse {
        let mut answers = self.refused;
        for (wanted, found) in wanted.iter().zip(found) {
            let Some(key) = key_of(wanted) else { continue };
            let (error_code, slice) = (found.error_code, found.slice);
            let is_told = if error_code.is_error() {
                self.fetching.forget(key);
                true
            } else {
                let told = Told {
                    high_watermark: slice.high_watermark,
                    log_start: slice.log_start_offset,
                    log_end: found.partition.map_or(-1, |partition| partition.log_end_offset()),
                    has_records: slice.len() > 0,
                };
                self.fetching.tell(key, told) || !self.fetching.is_incremental
            };
            if is_told {
                REPLICATED_OUT_BYTES.add(slice.len() as u64);
                if let Some(throttled) = Throttled::find(self.context.broker.cluster(), End::Leader, key, self.follower)
                {
                    throttled.copied(slice.len());
                }
                let answer = PartitionData {
                    partition_index: wanted.partition,
                    error_code,
                    high_watermark: slice.high_watermark,
                    last_stable_offset: slice.last_stable_offset,
                    log_start_offset: slice.log_start_offset,
                    aborted_transactions: None,
                    records: Some(slice.records),
                    ..Default::default()
                };
                answers.push((key.0, answer));
            }
        }
        let image = self.context.broker.image();
        let mut node_endpoints = Vec::new();
        let mut responses: Vec<FetchableTopicResponse> = Vec::new();
        for (topic_id, mut answer) in answers {
            name_leader(&self.context, &TopicKey::Id(topic_id), &mut answer, &mut node_endpoints);
            match responses.iter_mut().find(|topic| topic.topic_id == topic_id) {
                Some(topic) => topic.partitions.push(answer),
                None => {
                    let topic = image.topic_by_id(topic_id).map_or_else(Arc::default, |topic| Arc::clone(&topic.name));
                    responses.push(FetchableTopicResponse { topic, topic_id, partitions: vec![answer] });
                }
            }
        }
        FetchResponse { session_id: self.fetching.session.id(), responses, node_endpoints, ..Default::default() }
    }
}
