//! Fetch: reads record batches, with long polling.
//!
//! v7 adds incremental sessions (KIP-227), v9 leader epochs (KIP-320), v10 zstd, v11 the preferred read replica
//! (KIP-392), v12 diverging epochs (KIP-595), v13 topic ids (KIP-516), and v16 the current leader (KIP-951). Before
//! v4, batches are down-converted to message sets (`broker/partition/src/conversion/`).

mod authorization;
mod follower;
mod read_replica;

use std::future::Future;
use std::pin::Pin;
use std::sync::Arc;
use std::sync::atomic::Ordering;
use std::time::Duration;

use access::quota::FetchQuotaDecision;
use context::{Context, HandlerOutcome, PagedFetch, SHORT_WAIT};
use partition::conversion::{LegacyFetch, legacy_fetch_format};
use partition::fetch_session::{FetchPlan, PartitionSummary, SessionRequest};
use partition::{
    FetchTarget, FetchWaiter, Partition, PartitionRead, ReadLimits, TopicKey, Traffic, TrafficMetric,
    charge_until_sent, read_all_partitions, try_read_cached,
};
use protocol::messages::FetchRequest;
use protocol::messages::fetch::*;
use protocol::wire::Records;
use protocol::{ErrorCode, Uuid};
use state::acl::{Operation, Resource};
use tokio::time::{Instant, timeout_at};

/// The first version that identifies topics by id.
const FIRST_ID_VERSION: i16 = 13;
/// Older versions get NOT_LEADER_OR_FOLLOWER instead of KAFKA_STORAGE_ERROR.
const FIRST_STORAGE_ERROR_VERSION: i16 = 6;
const FIRST_SESSION_VERSION: i16 = 7;
/// Below this version a consumer cannot read zstd.
const FIRST_ZSTD_VERSION: i16 = 10;
/// The first version whose leader errors include the current leader.
const FIRST_CURRENT_LEADER_VERSION: i16 = 16;
const READ_COMMITTED: i8 = 1;

/// The memory limit for a response that is built as soon as its request arrives. A larger response is read only when it
/// is next to be sent, so a connection holds at most one large response.
const IMMEDIATE_MAX_BYTES: usize = 128 * 1024;

/// A partition's records in a response are not counted against any memory budget if they hold at most this many bytes.
const UNCHARGED_BYTES: usize = 8 * 1024;

/// The size limit of the records in a paged fetch, which are copied when the pages are merged.
const PAGED_MAX_BYTES: i32 = 1 << 20;
/// How long a paged fetch without records waits at most. No append wakes it.
const PAGED_WAIT_MAX: Duration = Duration::from_millis(500);

/// A fetch that may have to wait for data.
enum PendingFetch {
    Consumer(ConsumerFetch),
    Follower(Pin<Box<dyn Future<Output = FetchResponse> + Send>>),
}

/// Returns the available records, or waits up to `max_wait_ms` for `min_bytes`.
pub(crate) fn handle(
    context: Context,
    mut request: FetchRequest,
) -> HandlerOutcome<FetchResponse, impl Future<Output = FetchResponse> + Send> {
    let started = Instant::now();
    if let Err(code) = restrict_if_paged(&context, &mut request) {
        return HandlerOutcome::Respond(error_response(code));
    }
    let wait = Duration::from_millis(u64::try_from(request.max_wait_ms).unwrap_or(0));
    let wait = if context.may_wait { wait } else { wait.min(SHORT_WAIT) };
    let pending = match context.follower_incarnation(&request) {
        Some(_) if !context.authorize(Operation::ClusterAction, Resource::CLUSTER) => {
            return HandlerOutcome::Respond(authorization::unauthorized_response(request));
        }
        Some(incarnation) => match follower::start(context, request, incarnation) {
            Ok(fetch) => PendingFetch::Follower(Box::pin(fetch.run(started + wait))),
            Err(code) => return HandlerOutcome::Respond(error_response(code)),
        },
        None => match ConsumerFetch::new(context, request) {
            Ok(fetch) => match fetch.try_immediate() {
                Some(response) => return HandlerOutcome::Respond(response),
                None => PendingFetch::Consumer(fetch),
            },
            Err(code) => return HandlerOutcome::Respond(error_response(code)),
        },
    };
    HandlerOutcome::Deferred(pending.run(started, wait))
}

/// Makes one page of a fetch that is too large for memory independent of the others, apart from their total size.
fn restrict_if_paged(context: &Context, request: &mut FetchRequest) -> Result<(), ErrorCode> {
    let Some(paged) = &context.paged_fetch else { return Ok(()) };
    if context.follower_incarnation(request).is_some() {
        return Err(ErrorCode::INVALID_REQUEST);
    }
    if context.version >= FIRST_SESSION_VERSION && request.session_epoch > 0 {
        return Err(ErrorCode::FETCH_SESSION_ID_NOT_FOUND);
    }
    let wait = Duration::from_millis(u64::try_from(request.max_wait_ms).unwrap_or(0)).min(PAGED_WAIT_MAX);
    paged.wait.get_or_init(|| if request.min_bytes > 0 { wait } else { Duration::ZERO });
    let sent_bytes = i32::try_from(paged.record_bytes.load(Ordering::Relaxed)).unwrap_or(i32::MAX);
    request.max_bytes = request.max_bytes.min(PAGED_MAX_BYTES).saturating_sub(sent_bytes);
    (request.session_epoch, request.max_wait_ms) = (-1, 0);
    Ok(())
}

fn error_response(error_code: ErrorCode) -> FetchResponse {
    FetchResponse { error_code, ..Default::default() }
}

impl PendingFetch {
    async fn run(self, started: Instant, wait: Duration) -> FetchResponse {
        match self {
            PendingFetch::Consumer(fetch) => fetch.run(started, wait).await,
            PendingFetch::Follower(fetch) => fetch.await,
        }
    }
}

fn plan(context: &Context, request: FetchRequest) -> Result<FetchPlan, ErrorCode> {
    let by_id = context.version >= FIRST_ID_VERSION;
    let key = |name: &Arc<str>, id: Uuid| if by_id { TopicKey::Id(id) } else { TopicKey::Name(Arc::clone(name)) };
    let mut targets = Vec::new();
    for topic in &request.topics {
        let topic_key = key(&topic.topic, topic.topic_id);
        targets.extend(topic.partitions.iter().map(|partition| FetchTarget {
            topic: topic_key.clone(),
            partition: partition.partition,
            fetch_offset: partition.fetch_offset,
            // In Fetch, unlike other APIs, any negative epoch means unknown, so normalize it to -1.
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
    context.broker.fetch_sessions().plan(SessionRequest {
        session_id,
        epoch,
        uses_topic_ids: by_id,
        targets,
        forgotten,
    })
}

struct ConsumerFetch {
    context: Context,
    plan: FetchPlan,
    max_total_bytes: usize,
    min_bytes: usize,
    read_committed: bool,
    /// Whether the consumer sent a rack, in which case a leader may have redirected it to this replica (KIP-392).
    /// Consumers without a rack reach a follower only by mistake.
    has_rack: bool,
    /// For each partition, the replica that the consumer should read from instead (KIP-392). Empty if no partition is
    /// redirected; otherwise the fetch responds without waiting.
    preferred_replicas: Vec<i32>,
}

impl ConsumerFetch {
    /// Prepares a consumer's fetch. Fails if the request does not match its fetch session.
    fn new(context: Context, request: FetchRequest) -> Result<ConsumerFetch, ErrorCode> {
        let (min_bytes, max_bytes, rack) = (request.min_bytes, request.max_bytes, request.rack_id.clone());
        let read_committed = request.isolation_level == READ_COMMITTED;
        let plan = plan(&context, request)?;
        let mut max_total_bytes = usize::try_from(max_bytes).unwrap_or(0).min(context.broker.config().fetch_max_bytes);
        if let Some(account) = context.quota_account() {
            max_total_bytes = max_total_bytes.min(account.fetch_max_bytes());
        }
        // Do not wait for more bytes than the response may contain.
        let min_bytes = usize::try_from(min_bytes).unwrap_or(0).min(max_total_bytes);
        let preferred_replicas = read_replica::preferred_replicas(&context, &plan.targets, &rack);
        let has_rack = !rack.is_empty();
        Ok(ConsumerFetch { context, plan, max_total_bytes, min_bytes, read_committed, has_rack, preferred_replicas })
    }

    /// Returns the response if it needs neither waiting nor disk I/O. Most consumers read either the in-memory tail or
    /// sequentially from the page cache.
    fn try_immediate(&self) -> Option<FetchResponse> {
        if legacy_fetch_format(self.context.version).is_some() {
            return None;
        }
        let mut reads = self.resolve();
        if !try_read_cached(&self.plan.targets, &mut reads, self.limits(), IMMEDIATE_MAX_BYTES) {
            return None;
        }
        let can_respond =
            readable_bytes(&reads) >= self.min_bytes && !awaits_download(&reads) || self.must_respond_now(&reads, None);
        let fetches = &self.context.broker.memory().fetches;
        let is_ready = can_respond && (held_bytes(&reads) <= UNCHARGED_BYTES || charge_until_sent(&mut reads, fetches));
        is_ready.then(|| self.response(reads))
    }

    async fn run(self, started: Instant, wait: Duration) -> FetchResponse {
        let deadline = started + self.context.broker.partitions().limit_fetch_wait(wait);
        let mut initially_absent: Option<Vec<bool>> = None;
        loop {
            let resolved = self.resolve();
            // Register the waiter before reading, so that an append just after the read still wakes this fetch.
            let waiter = FetchWaiter::new(self.min_bytes);
            for partition in resolved.iter().filter_map(|reads| reads.partition.as_ref()) {
                partition.fetch_waiters().register(&waiter);
            }
            let (reads, bytes) = self.read(resolved).await;
            let respond_now = self.must_respond_now(&reads, initially_absent.as_deref());
            let is_downloading = awaits_download(&reads) && self.context.may_wait;
            let deadline = if is_downloading {
                deadline.max(started + self.context.broker.config().backup.fetch_max_wait)
            } else {
                deadline
            };
            if bytes >= self.min_bytes && !is_downloading || respond_now || Instant::now() >= deadline {
                return self.response(reads);
            }
            initially_absent.get_or_insert_with(|| reads.iter().map(PartitionRead::is_absent).collect());
            // Available bytes count towards `min_bytes`, so wait only for the remainder.
            waiter.add_bytes(bytes);
            drop(reads);
            if timeout_at(deadline, waiter.wait()).await.is_err() {
                // Timed out: read once more and respond with whatever is available.
                continue;
            }
        }
    }

    /// Looks up the partitions. Authorization is checked on every call, because a permission can be revoked during a
    /// fetch session or a long poll.
    fn resolve(&self) -> Vec<PartitionRead> {
        let mut last: Option<(&TopicKey, Result<(), ErrorCode>)> = None;
        let reads = self.plan.targets.iter().map(|target| {
            let permitted = match last {
                Some((topic, permitted)) if *topic == target.topic => permitted,
                _ => authorization::authorize_read(&self.context, &target.topic),
            };
            last = Some((&target.topic, permitted));
            PartitionRead::from_lookup(permitted.and_then(|()| self.find(target)))
        });
        reads.collect()
    }

    fn find(&self, target: &FetchTarget) -> Result<Arc<Partition>, ErrorCode> {
        let partitions = self.context.broker.partitions();
        let partition = match &target.topic {
            topic if self.has_rack => partitions.in_sync_replica(topic, target.partition),
            TopicKey::Name(name) => partitions.leader_for_read_by_name(name, target.partition),
            TopicKey::Id(id) => partitions.leader_for_read_by_id(*id, target.partition),
        }?;
        if !partitions.has_lease() {
            let high_watermark = partition.high_watermark();
            let end =
                if self.read_committed { partition.log().last_stable_offset(high_watermark) } else { high_watermark };
            partitions.check_fetch_without_lease(target.fetch_offset, end)?;
        }
        Ok(partition)
    }

    fn must_respond_now(&self, reads: &[PartitionRead], initially_absent: Option<&[bool]>) -> bool {
        !self.preferred_replicas.is_empty() || must_respond_now(reads, initially_absent)
    }

    fn limits(&self) -> ReadLimits {
        ReadLimits {
            total_bytes: self.max_total_bytes,
            allow_zstd: self.context.version >= FIRST_ZSTD_VERSION,
            read_committed: self.read_committed,
            is_follower: false,
        }
    }

    /// Reads the partitions. Also returns the bytes that count towards `min_bytes`.
    async fn read(&self, resolved: Vec<PartitionRead>) -> (Vec<PartitionRead>, usize) {
        let (targets, version) = (&self.plan.targets, self.context.version);
        if let Some(format) = legacy_fetch_format(version) {
            let fetch = LegacyFetch { version, format, total_bytes: self.max_total_bytes };
            let reads = self.context.broker.conversions().read_message_sets(targets, resolved, fetch).await;
            let bytes = reads.iter().map(|reads| reads.slice.len()).sum();
            return (reads, bytes);
        }
        read_within_budget(&self.context, targets, resolved, || self.resolve(), self.limits()).await
    }

    fn response(&self, mut reads: Vec<PartitionRead>) -> FetchResponse {
        read_replica::clear_redirected_records(&self.preferred_replicas, &mut reads);
        if let Some(paged) = &self.context.paged_fetch {
            self.limit_page(paged, &mut reads);
        }
        let throttle_time_ms = match self.charge_quota(&reads) {
            FetchQuotaDecision { throttle_ms, is_withheld: true } => return self.throttled_response(throttle_ms),
            decision => decision.throttle_ms,
        };
        let mut responses: Vec<FetchableTopicResponse> = Vec::new();
        let mut node_endpoints = Vec::new();
        for (index, (target, reads)) in self.plan.targets.iter().zip(reads).enumerate() {
            record_metrics(&reads);
            let preferred_read_replica = read_replica::preferred_replica(&self.preferred_replicas, index, &reads);
            let summary = PartitionSummary {
                high_watermark: reads.slice.high_watermark,
                log_start_offset: reads.slice.log_start_offset,
                has_records: reads.slice.len() > 0,
                must_include: reads.error_code.is_error()
                    || reads.slice.diverging_epoch.is_some()
                    || preferred_read_replica != read_replica::NO_PREFERRED_REPLICA,
            };
            if !self.plan.record_result(&target.topic, target.partition, summary) {
                continue;
            }
            let (topic, topic_id) = match &target.topic {
                TopicKey::Name(name) => (Arc::clone(name), Uuid::ZERO),
                TopicKey::Id(id) => (Arc::default(), *id),
            };
            let mut data = PartitionData { preferred_read_replica, ..self.partition_data(target, reads) };
            add_current_leader(&self.context, &target.topic, &mut data, &mut node_endpoints);
            match responses.last_mut() {
                Some(last) if last.topic == topic && last.topic_id == topic_id => last.partitions.push(data),
                _ => responses.push(FetchableTopicResponse { topic, topic_id, partitions: vec![data] }),
            }
        }
        let session_id = self.plan.session_id;
        FetchResponse { throttle_time_ms, session_id, responses, node_endpoints, ..Default::default() }
    }

    /// Only the first records of the whole response may exceed its size limit, not those of each page.
    fn limit_page(&self, paged: &PagedFetch, reads: &mut [PartitionRead]) {
        let bytes: usize = reads.iter().map(|read| read.slice.len()).sum();
        if bytes > self.max_total_bytes && paged.record_bytes.load(Ordering::Relaxed) > 0 {
            reads.iter_mut().for_each(|read| read.slice.records = Records::EMPTY);
        } else {
            paged.record_bytes.fetch_add(bytes, Ordering::Relaxed);
        }
    }

    fn charge_quota(&self, reads: &[PartitionRead]) -> FetchQuotaDecision {
        match self.context.quota_account() {
            Some(account) => account.record_fetch(reads.iter().map(|reads| reads.slice.len()).sum()),
            None => FetchQuotaDecision { throttle_ms: 0, is_withheld: false },
        }
    }

    /// Builds the empty response for a throttled client. An existing fetch session continues unchanged. A session that
    /// this request created is discarded, so the client must send a full fetch again.
    fn throttled_response(&self, throttle_time_ms: i32) -> FetchResponse {
        let session_id = self.context.broker.fetch_sessions().throttled_session_id(&self.plan);
        FetchResponse { throttle_time_ms, session_id, ..Default::default() }
    }

    /// Whether a partition's response has a non-null list of aborted transactions. `read_committed` consumers get the
    /// list with their records. Unknown or unauthorized topics get an empty list, because some clients do not expect
    /// null.
    fn has_aborted_list(&self, error_code: ErrorCode, is_diverging: bool) -> bool {
        match error_code {
            ErrorCode::NONE => self.read_committed && !is_diverging,
            ErrorCode::UNKNOWN_TOPIC_OR_PARTITION
            | ErrorCode::UNKNOWN_TOPIC_ID
            | ErrorCode::TOPIC_AUTHORIZATION_FAILED => true,
            _ => false,
        }
    }

    fn partition_data(&self, target: &FetchTarget, read: PartitionRead) -> PartitionData {
        let error_code = match read.error_code {
            ErrorCode::KAFKA_STORAGE_ERROR if self.context.version < FIRST_STORAGE_ERROR_VERSION => {
                ErrorCode::NOT_LEADER_OR_FOLLOWER
            }
            code => code,
        };
        let slice = read.slice;
        PartitionData {
            partition_index: target.partition,
            error_code,
            high_watermark: slice.high_watermark,
            last_stable_offset: slice.last_stable_offset,
            log_start_offset: slice.log_start_offset,
            diverging_epoch: slice
                .diverging_epoch
                .map(|(epoch, end_offset)| EpochEndOffset { epoch, end_offset })
                .unwrap_or_default(),
            aborted_transactions: self
                .has_aborted_list(error_code, slice.diverging_epoch.is_some())
                .then(|| slice.aborted.iter().map(aborted_transaction).collect()),
            records: Some(slice.records),
            ..Default::default()
        }
    }
}

/// Reads the partitions within the memory budget for Fetch responses, and also returns the bytes that count towards
/// `min_bytes`. `resolved` holds the looked-up partitions; `resolve` looks them up again if the read is retried.
async fn read_within_budget(
    context: &Context,
    targets: &[FetchTarget],
    resolved: Vec<PartitionRead>,
    resolve: impl Fn() -> Vec<PartitionRead>,
    limits: ReadLimits,
) -> (Vec<PartitionRead>, usize) {
    let memory = context.broker.memory();
    let mut reads = read_all_partitions(targets, resolved, limits, memory).await;
    let readable_bytes = readable_bytes(&reads);
    let bytes = held_bytes(&reads);
    if (bytes <= IMMEDIATE_MAX_BYTES || !memory.is_near_limit(bytes)) && charge_until_sent(&mut reads, &memory.fetches)
    {
        return (reads, readable_bytes);
    }
    // Slow consumers have used up the memory budget for Fetch responses. Read only one batch, and count it against the
    // general budget for responses instead.
    drop(reads);
    let mut reads = read_all_partitions(targets, resolve(), ReadLimits { total_bytes: 0, ..limits }, memory).await;
    for slice in reads.iter_mut().map(|reads| &mut reads.slice).filter(|slice| slice.held_bytes > UNCHARGED_BYTES) {
        // If the records fit neither in memory nor in a temporary file on disk, respond without them; the consumer then
        // fetches again.
        let chunks = memory.charge_or_spill(slice.records.chunks().to_vec(), slice.held_bytes).unwrap_or_default();
        slice.records = Records::from_chunks(chunks);
    }
    (reads, readable_bytes)
}

/// The memory that cannot be freed while the records in `reads` are held.
fn held_bytes(reads: &[PartitionRead]) -> usize {
    reads.iter().map(|reads| reads.slice.held_bytes).sum()
}

/// Adds the current leader for a client with a stale leader or epoch, which saves it a metadata request.
fn add_current_leader(
    context: &Context,
    topic: &TopicKey,
    data: &mut PartitionData,
    endpoints: &mut Vec<NodeEndpoint>,
) {
    let find_leader = match data.error_code {
        _ if context.version < FIRST_CURRENT_LEADER_VERSION => return,
        ErrorCode::NOT_LEADER_OR_FOLLOWER => Context::remote_leader,
        ErrorCode::FENCED_LEADER_EPOCH => Context::current_leader,
        _ => return,
    };
    let image = context.broker.image();
    let topic = match topic {
        TopicKey::Name(name) => image.topic(name),
        TopicKey::Id(id) => image.topic_by_id(*id),
    };
    let Some(leader) = topic.and_then(|topic| find_leader(context, topic, data.partition_index)) else { return };
    data.current_leader = LeaderIdAndEpoch { leader_id: leader.id, leader_epoch: leader.epoch };
    if endpoints.iter().all(|endpoint| endpoint.node_id != leader.id) {
        let (host, port, rack) = (leader.host, i32::from(leader.port), leader.rack);
        endpoints.push(NodeEndpoint { node_id: leader.id, host, port, rack });
    }
}

/// The bytes that count towards `min_bytes`.
fn readable_bytes(reads: &[PartitionRead]) -> usize {
    reads.iter().map(|reads| reads.slice.readable_bytes).sum()
}

/// Whether the response would be empty only because tiered storage has not answered yet.
fn awaits_download(reads: &[PartitionRead]) -> bool {
    reads.iter().any(|read| read.slice.is_downloading) && readable_bytes(reads) == 0
}

fn aborted_transaction(aborted: &storage::AbortedTransaction) -> AbortedTransaction {
    AbortedTransaction { producer_id: aborted.producer_id, first_offset: aborted.first_offset }
}

/// Records metrics for a partition in the response.
fn record_metrics(read: &PartitionRead) {
    let Some(partition) = &read.partition else {
        Traffic::count_unknown_partition(TrafficMetric::FetchRequests);
        return Traffic::count_unknown_partition(TrafficMetric::FailedFetchRequests);
    };
    partition.traffic().count(TrafficMetric::FetchRequests, 1);
    if read.error_code.is_error() {
        partition.traffic().count(TrafficMetric::FailedFetchRequests, 1);
    }
    let bytes = read.slice.len() as u64;
    if bytes > 0 {
        partition.traffic().count(TrafficMetric::BytesOut, bytes);
    }
}

/// Whether to respond now, regardless of `min_bytes`: a partition has an error or a diverging epoch.
///
/// A partition that was already unknown or unauthorized when the fetch arrived ends the wait only if all partitions
/// were. A consumer keeps fetching a deleted topic for several seconds, and immediate responses would make it spin.
fn must_respond_now(reads: &[PartitionRead], initially_absent: Option<&[bool]>) -> bool {
    let was_absent = |index: usize| initially_absent.map_or(reads[index].is_absent(), |absent| absent[index]);
    let must_report = |(index, reads): (usize, &PartitionRead)| {
        (reads.error_code.is_error() && !was_absent(index)) || reads.slice.diverging_epoch.is_some()
    };
    reads.iter().enumerate().any(must_report) || (0..reads.len()).all(was_absent)
}
