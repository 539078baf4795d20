//! Fetch: reads record batches, with long polling.
//!
//! v7 adds incremental sessions (KIP-227), v9 leader epochs (KIP-320), v10 zstd, v11 the preferred read replica
//! (KIP-392), v12 diverging epochs (KIP-595), v13 topic ids (KIP-516), and v16 the current leader (KIP-951). Before
//! v4, batches are down-converted to message sets (`conversion/`).

mod follower;
mod nearby;
mod rights;

use std::future::Future;
use std::pin::Pin;
use std::sync::Arc;
use std::time::Duration;

use protocol::messages::FetchRequest;
use protocol::messages::fetch::*;
use protocol::wire::Records;
use protocol::{ErrorCode, Uuid};
use state::acl::{Operation, Resource};
use state::cluster::BrokerIncarnation;
use tokio::time::{Instant, timeout_at};

use crate::context::{Context, Later};
use crate::conversion::{OldFetch, fetched_format};
use crate::fetch_session::{FetchPlan, Seen, SessionRequest};
use crate::partition::{
    FetchWaiter, Flow, Found, Partition, ReadLimits, TopicKey, Traffic, Wanted, hold_until_sent, read_all_partitions,
    read_at_hand,
};
use crate::quota::Fetched;

/// The first version that identifies topics by id.
const FIRST_ID_VERSION: i16 = 13;
/// Older versions get NOT_LEADER_OR_FOLLOWER instead of KAFKA_STORAGE_ERROR.
const FIRST_STORAGE_ERROR_VERSION: i16 = 6;
const FIRST_SESSION_VERSION: i16 = 7;
/// Below this version a consumer cannot read zstd.
const FIRST_ZSTD_VERSION: i16 = 10;
/// The first version whose leader errors include the current leader.
const FIRST_LEADER_VERSION: i16 = 16;
/// The first version in which a replica sends its broker epoch.
const FIRST_STATE_VERSION: i16 = 15;
const READ_COMMITTED: i8 = 1;

/// The memory limit for a response built immediately. A larger one is read only when it is next to be sent, so a
/// connection holds at most one large response.
const AT_ONCE_MAX_BYTES: usize = 128 * 1024;

/// Records up to this size are sent without being charged to a budget.
const UNCHARGED_BYTES: usize = 8 * 1024;
/// How long a fetch waits when there is no memory for a long poll. Without any wait the consumer would spin.
const SHORT_WAIT: Duration = Duration::from_millis(20);

/// A fetch that may have to wait for data.
enum Fetching {
    Reader(Fetch),
    Follower(Pin<Box<dyn Future<Output = FetchResponse> + Send>>),
}

/// Reads what is there, or waits up to `max_wait_ms` for `min_bytes`.
pub(crate) fn handle(
    context: Context,
    request: FetchRequest,
) -> Later<FetchResponse, impl Future<Output = FetchResponse> + Send> {
    let started = Instant::now();
    let wait = Duration::from_millis(u64::try_from(request.max_wait_ms).unwrap_or(0));
    let wait = if context.may_wait { wait } else { wait.min(SHORT_WAIT) };
    let begun = match follower_of(&context, &request) {
        Some(_) if !context.may(Operation::ClusterAction, Resource::CLUSTER) => Err(rights::forbidden(request)),
        Some(run) => follower::begin(context, request, run)
            .map(|fetch| Fetching::Follower(Box::pin(fetch.run(started + wait))))
            .map_err(refusal),
        None => begin(context, request),
    };
    match begun {
        Ok(fetching) => Later::Wait(fetching.run(started, wait)),
        Err(response) => Later::Now(response),
    }
}

fn refusal(error_code: ErrorCode) -> FetchResponse {
    FetchResponse { error_code, ..Default::default() }
}

/// Identifies the fetching replica; `None` for consumers, whose replica id is negative. Before v15 the request has no
/// broker epoch, so the registered one is assumed.
fn follower_of(context: &Context, request: &FetchRequest) -> Option<BrokerIncarnation> {
    let state = &request.replica_state;
    let (broker_id, broker_epoch) = if context.version < FIRST_STATE_VERSION {
        (request.replica_id, -1)
    } else {
        (state.replica_id, state.replica_epoch)
    };
    if broker_id < 0 {
        return None;
    }
    let known = || context.broker.image().broker(broker_id).map_or(-1, |broker| broker.epoch);
    Some(BrokerIncarnation { broker_id, broker_epoch: if broker_epoch < 0 { known() } else { broker_epoch } })
}

/// Starts a consumer fetch. `Err` carries a response that is ready immediately, successful or not.
fn begin(context: Context, request: FetchRequest) -> Result<Fetching, FetchResponse> {
    let (min_bytes, max_bytes, rack) = (request.min_bytes, request.max_bytes, request.rack_id.clone());
    let read_committed = request.isolation_level == READ_COMMITTED;
    let plan = plan(&context, request).map_err(refusal)?;
    let mut limit = usize::try_from(max_bytes).unwrap_or(0).min(context.broker.config().fetch_max_bytes);
    if let Some(account) = context.account() {
        limit = limit.min(account.fetch_max_bytes());
    }
    // Do not wait for more bytes than the response may contain.
    let min_bytes = usize::try_from(min_bytes).unwrap_or(0).min(limit);
    let elsewhere = nearby::replicas(&context, &plan.wanted, &rack);
    let has_rack = !rack.is_empty();
    let fetch = Fetch { context, plan, limit, min_bytes, read_committed, has_rack, elsewhere };
    match fetch.at_once() {
        Some(response) => Err(response),
        None => Ok(Fetching::Reader(fetch)),
    }
}

impl Fetching {
    async fn run(self, started: Instant, wait: Duration) -> FetchResponse {
        match self {
            Fetching::Reader(fetch) => fetch.run(started, wait).await,
            Fetching::Follower(fetch) => fetch.await,
        }
    }
}

fn plan(context: &Context, request: FetchRequest) -> Result<FetchPlan, ErrorCode> {
    let by_id = context.version >= FIRST_ID_VERSION;
    let key = |name: &Arc<str>, id: Uuid| if by_id { TopicKey::Id(id) } else { TopicKey::Name(Arc::clone(name)) };
    let mut wanted = Vec::new();
    for topic in &request.topics {
        let topic_key = key(&topic.topic, topic.topic_id);
        wanted.extend(topic.partitions.iter().map(|partition| Wanted {
            topic: topic_key.clone(),
            partition: partition.partition,
            fetch_offset: partition.fetch_offset,
            // In Fetch, unlike other APIs, any negative epoch means unknown.
            current_leader_epoch: partition.current_leader_epoch.max(-1),
            last_fetched_epoch: partition.last_fetched_epoch,
            max_bytes: partition.partition_max_bytes,
        }));
    }
    let mut forgotten = Vec::new();
    for topic in &request.forgotten_topics_data {
        let topic_key = key(&topic.topic, topic.topic_id);
        forgotten.extend(topic.partitions.iter().map(|partition| (topic_key.clone(), *partition)));
    }
    let (session_id, epoch) =
        if context.version < FIRST_SESSION_VERSION { (0, -1) } else { (request.session_id, request.session_epoch) };
    context.broker.sessions().plan(SessionRequest { session_id, epoch, by_id, wanted, forgotten })
}

struct Fetch {
    context: Context,
    plan: FetchPlan,
    limit: usize,
    min_bytes: usize,
    read_committed: bool,
    /// Whether the consumer sent a rack, and so may have been redirected here. Other consumers reach a follower only
    /// by mistake.
    has_rack: bool,
    /// The preferred read replica per partition, or empty if there is none. A redirected fetch does not wait.
    elsewhere: Vec<i32>,
}

impl Fetch {
    /// Returns the response if it needs neither waiting nor disk I/O. Most consumers read either the in-memory tail or
    /// sequentially from the page cache.
    fn at_once(&self) -> Option<FetchResponse> {
        if fetched_format(self.context.version).is_some() {
            return None;
        }
        let mut found = self.resolve();
        if !read_at_hand(&self.plan.wanted, &mut found, self.limits(), AT_ONCE_MAX_BYTES) {
            return None;
        }
        let is_known = readable_bytes(&found) >= self.min_bytes || self.is_hurry(&found, None);
        let fetches = &self.context.broker.memory().fetches;
        let is_ready = is_known && (held_bytes(&found) <= UNCHARGED_BYTES || hold_until_sent(&mut found, fetches));
        is_ready.then(|| self.response(found))
    }

    async fn run(self, started: Instant, wait: Duration) -> FetchResponse {
        let deadline = started + self.context.broker.partitions().limit_fetch_wait(wait);
        let mut absent_from_the_start: Option<Vec<bool>> = None;
        loop {
            let resolved = self.resolve();
            // Registered before reading, so that an append between the two is not missed.
            let waiter = FetchWaiter::new(self.min_bytes);
            for partition in resolved.iter().filter_map(|found| found.partition.as_ref()) {
                partition.fetch_waiters().register(&waiter);
            }
            let (found, bytes) = self.read(resolved).await;
            let hurry = self.is_hurry(&found, absent_from_the_start.as_deref());
            if bytes >= self.min_bytes || hurry || Instant::now() >= deadline {
                return self.response(found);
            }
            absent_from_the_start.get_or_insert_with(|| found.iter().map(Found::is_absent).collect());
            // Bytes that are there already count towards the minimum: wait for the rest only.
            waiter.progress(bytes);
            drop(found);
            if timeout_at(deadline, waiter.wait()).await.is_err() {
                // Timed out: read once more and respond with whatever is available.
                continue;
            }
        }
    }

    /// Looks up the partitions. Authorizes on every call, because sessions and long polls can outlast a permission.
    fn resolve(&self) -> Vec<Found> {
        let mut last: Option<(&TopicKey, Result<(), ErrorCode>)> = None;
        let found = self.plan.wanted.iter().map(|wanted| {
            let permitted = match last {
                Some((topic, permitted)) if *topic == wanted.topic => permitted,
                _ => rights::check(&self.context, &wanted.topic),
            };
            last = Some((&wanted.topic, permitted));
            Found::of(permitted.and_then(|()| self.find(wanted)))
        });
        found.collect()
    }

    fn find(&self, wanted: &Wanted) -> Result<Arc<Partition>, ErrorCode> {
        let partitions = self.context.broker.partitions();
        let partition = match &wanted.topic {
            topic if self.has_rack => partitions.in_sync(topic, wanted.partition),
            TopicKey::Name(name) => partitions.last_leader_by_name(name, wanted.partition),
            TopicKey::Id(id) => partitions.last_leader_by_id(*id, wanted.partition),
        }?;
        if !partitions.is_in_service() {
            let high_watermark = partition.high_watermark();
            let end =
                if self.read_committed { partition.log().last_stable_offset(high_watermark) } else { high_watermark };
            partitions.check_fetch_without_lease(wanted.fetch_offset, end)?;
        }
        Ok(partition)
    }

    fn is_hurry(&self, found: &[Found], absent_from_the_start: Option<&[bool]>) -> bool {
        !self.elsewhere.is_empty() || is_hurry(found, absent_from_the_start)
    }

    fn limits(&self) -> ReadLimits {
        ReadLimits {
            total_bytes: self.limit,
            allow_zstd: self.context.version >= FIRST_ZSTD_VERSION,
            read_committed: self.read_committed,
            is_follower: false,
        }
    }

    /// Reads the partitions. Also returns the bytes that count towards `min_bytes`.
    async fn read(&self, resolved: Vec<Found>) -> (Vec<Found>, usize) {
        let (wanted, version) = (&self.plan.wanted, self.context.version);
        if let Some(format) = fetched_format(version) {
            let fetch = OldFetch { version, format, total_bytes: self.limit };
            let found = self.context.broker.conversions().read_sets(wanted, resolved, fetch).await;
            let bytes = found.iter().map(|found| found.slice.len()).sum();
            return (found, bytes);
        }
        read_within_budget(&self.context, wanted, resolved, || self.resolve(), self.limits()).await
    }

    fn response(&self, mut found: Vec<Found>) -> FetchResponse {
        nearby::leave_out(&self.elsewhere, &mut found);
        let throttle_time_ms = match self.quota(&found) {
            Fetched { throttle_ms, is_withheld: true } => return self.withheld(throttle_ms),
            fetched => fetched.throttle_ms,
        };
        let mut responses: Vec<FetchableTopicResponse> = Vec::new();
        let mut node_endpoints = Vec::new();
        for (place, (wanted, found)) in self.plan.wanted.iter().zip(found).enumerate() {
            count(&found);
            let preferred_read_replica = nearby::replica(&self.elsewhere, place, &found);
            let seen = Seen {
                high_watermark: found.slice.high_watermark,
                log_start_offset: found.slice.log_start_offset,
                has_records: found.slice.len() > 0,
                must_tell: found.error_code.is_error()
                    || found.slice.diverging.is_some()
                    || preferred_read_replica != nearby::NOWHERE_ELSE,
            };
            if !self.plan.tell(&wanted.topic, wanted.partition, seen) {
                continue;
            }
            let (topic, topic_id) = match &wanted.topic {
                TopicKey::Name(name) => (Arc::clone(name), Uuid::ZERO),
                TopicKey::Id(id) => (Arc::default(), *id),
            };
            let mut answer = PartitionData { preferred_read_replica, ..self.partition_data(wanted, found) };
            name_leader(&self.context, &wanted.topic, &mut answer, &mut node_endpoints);
            match responses.last_mut() {
                Some(last) if last.topic == topic && last.topic_id == topic_id => last.partitions.push(answer),
                _ => responses.push(FetchableTopicResponse { topic, topic_id, partitions: vec![answer] }),
            }
        }
        let session_id = self.plan.session_id;
        FetchResponse { throttle_time_ms, session_id, responses, node_endpoints, ..Default::default() }
    }

    fn quota(&self, found: &[Found]) -> Fetched {
        match self.context.account() {
            Some(account) => account.fetched(found.iter().map(|found| found.slice.len()).sum()),
            None => Fetched { throttle_ms: 0, is_withheld: false },
        }
    }

    /// Builds an empty throttled response, which leaves the session unchanged. A newly created session is discarded,
    /// and the client starts over.
    fn withheld(&self, throttle_time_ms: i32) -> FetchResponse {
        let session_id = self.context.broker.sessions().withhold(&self.plan);
        FetchResponse { throttle_time_ms, session_id, ..Default::default() }
    }

    /// Whether the aborted transaction list is non-null. `read_committed` consumers get it with their records. Unknown
    /// or unauthorized topics get an empty list, because some clients do not expect null.
    fn has_aborted_list(&self, error_code: ErrorCode, is_diverging: bool) -> bool {
        match error_code {
            ErrorCode::NONE => self.read_committed && !is_diverging,
            ErrorCode::UNKNOWN_TOPIC_OR_PARTITION
            | ErrorCode::UNKNOWN_TOPIC_ID
            | ErrorCode::TOPIC_AUTHORIZATION_FAILED => true,
            _ => false,
        }
    }

    fn partition_data(&self, wanted: &Wanted, found: Found) -> PartitionData {
        let error_code = match found.error_code {
            ErrorCode::KAFKA_STORAGE_ERROR if self.context.version < FIRST_STORAGE_ERROR_VERSION => {
                ErrorCode::NOT_LEADER_OR_FOLLOWER
            }
            code => code,
        };
        let slice = found.slice;
        PartitionData {
            partition_index: wanted.partition,
            error_code,
            high_watermark: slice.high_watermark,
            last_stable_offset: slice.last_stable_offset,
            log_start_offset: slice.log_start_offset,
            diverging_epoch: slice
                .diverging
                .map(|(epoch, end_offset)| EpochEndOffset { epoch, end_offset })
                .unwrap_or_default(),
            aborted_transactions: self
                .has_aborted_list(error_code, slice.diverging.is_some())
                .then(|| slice.aborted.iter().map(aborted_transaction).collect()),
            records: Some(slice.records),
            ..Default::default()
        }
    }
}

/// Reads within the fetch budget, and also returns the bytes that count towards `min_bytes`. `resolved` is a result of
/// `resolve`, which is called again if the read is retried.
async fn read_within_budget(
    context: &Context,
    wanted: &[Wanted],
    resolved: Vec<Found>,
    resolve: impl Fn() -> Vec<Found>,
    limits: ReadLimits,
) -> (Vec<Found>, usize) {
    let mut found = read_all_partitions(wanted, resolved, limits).await;
    let readable_bytes = readable_bytes(&found);
    let memory = context.broker.memory();
    let bytes = held_bytes(&found);
    if (bytes <= AT_ONCE_MAX_BYTES || !memory.is_tight(bytes)) && hold_until_sent(&mut found, &memory.fetches) {
        return (found, readable_bytes);
    }
    // Slow consumers hold the fetch budget. The others continue with one batch at a time, charged like any other response.
    drop(found);
    let mut found = read_all_partitions(wanted, resolve(), ReadLimits { total_bytes: 0, ..limits }).await;
    for slice in found.iter_mut().map(|found| &mut found.slice).filter(|slice| slice.held_bytes > UNCHARGED_BYTES) {
        // Without records the consumer fetches again.
        let chunks = memory.hold(slice.records.chunks().to_vec(), slice.held_bytes).unwrap_or_default();
        slice.records = Records::from_chunks(chunks);
    }
    (found, readable_bytes)
}

/// The memory that the records keep alive.
fn held_bytes(found: &[Found]) -> usize {
    found.iter().map(|found| found.slice.held_bytes).sum()
}

/// Adds the current leader for a client with a stale leader or epoch, which saves it a metadata request.
fn name_leader(context: &Context, topic: &TopicKey, answer: &mut PartitionData, endpoints: &mut Vec<NodeEndpoint>) {
    let leader_of = match answer.error_code {
        _ if context.version < FIRST_LEADER_VERSION => return,
        ErrorCode::NOT_LEADER_OR_FOLLOWER => Context::other_leader_of,
        ErrorCode::FENCED_LEADER_EPOCH => Context::leader_of,
        _ => return,
    };
    let image = context.broker.image();
    let topic = match topic {
        TopicKey::Name(name) => image.topic(name),
        TopicKey::Id(id) => image.topic_by_id(*id),
    };
    let Some(leader) = topic.and_then(|topic| leader_of(context, topic, answer.partition_index)) else { return };
    answer.current_leader = LeaderIdAndEpoch { leader_id: leader.id, leader_epoch: leader.epoch };
    if endpoints.iter().all(|known| known.node_id != leader.id) {
        let (host, port, rack) = (leader.host, i32::from(leader.port), leader.rack);
        endpoints.push(NodeEndpoint { node_id: leader.id, host, port, rack });
    }
}

/// The bytes that count towards `min_bytes`.
fn readable_bytes(found: &[Found]) -> usize {
    found.iter().map(|found| found.slice.readable_bytes).sum()
}

fn aborted_transaction(aborted: &storage::AbortedTransaction) -> AbortedTransaction {
    AbortedTransaction { producer_id: aborted.producer_id, first_offset: aborted.first_offset }
}

/// Records metrics for a partition in the response.
fn count(found: &Found) {
    let Some(partition) = &found.partition else {
        Traffic::count_lost(Flow::FetchRequests);
        return Traffic::count_lost(Flow::FailedFetchRequests);
    };
    partition.traffic().count(Flow::FetchRequests, 1);
    if found.error_code.is_error() {
        partition.traffic().count(Flow::FailedFetchRequests, 1);
    }
    let bytes = found.slice.len() as u64;
    if bytes > 0 {
        partition.traffic().count(Flow::BytesOut, bytes);
    }
}

/// Whether to respond now, regardless of `min_bytes`.
///
/// A consumer keeps fetching a deleted topic for several seconds. Responding at once would make it spin, so partitions
/// that were absent from the start end the wait only if the fetch has no others.
fn is_hurry(found: &[Found], absent_from_the_start: Option<&[bool]>) -> bool {
    let was_absent = |place: usize| absent_from_the_start.map_or(found[place].is_absent(), |absent| absent[place]);
    let is_news = |(place, found): (usize, &Found)| {
        (found.error_code.is_error() && !was_absent(place)) || found.slice.diverging.is_some()
    };
    found.iter().enumerate().any(is_news) || (0..found.len()).all(was_absent)
}
