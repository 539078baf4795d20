//! Fetch: read record batches, and wait for them.
//!
//! v7 incremental sessions (KIP-227). v9 leader epochs (KIP-320). v10 zstd. v11 preferred replica (KIP-392).
//! v12 diverging epochs (KIP-595). v13 topic ids (KIP-516). v16 current leader (KIP-951). Below v4 batches become
//! message sets (`conversion/`).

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
use state::cluster::BrokerRun;
use tokio::time::{Instant, timeout_at};

use crate::context::{Context, Later};
use crate::conversion::{OldFetch, fetched_format};
use crate::fetch_session::{FetchPlan, Seen, SessionRequest};
use crate::partition::{
    FetchWaiter, Flow, Found, Partition, ReadLimits, TopicKey, Traffic, Wanted, hold_until_sent, read_all_partitions,
    read_at_hand,
};
use crate::quota::Fetched;

/// Topic ids instead of names.
const FIRST_ID_VERSION: i16 = 13;
/// Before this version clients know no KAFKA_STORAGE_ERROR and are told NOT_LEADER_OR_FOLLOWER instead.
const FIRST_STORAGE_ERROR_VERSION: i16 = 6;
const FIRST_SESSION_VERSION: i16 = 7;
/// Below this version a consumer cannot read zstd.
const FIRST_ZSTD_VERSION: i16 = 10;
/// From this version on a client is told who leads a partition when it is mistaken about that.
const FIRST_LEADER_VERSION: i16 = 16;
/// From this version on a replica names its run.
const FIRST_STATE_VERSION: i16 = 15;
const READ_COMMITTED: i8 = 1;

/// Readers are answered right away with so many bytes of memory at most; what is longer is gathered when its turn to be
/// sent has come, so that a connection holds one long answer at a time.
const AT_ONCE_MAX_BYTES: usize = 128 * 1024;

/// Records up to this size are sent without being charged to a budget.
const UNCHARGED_BYTES: usize = 8 * 1024;
/// How long a fetch waits when there is no memory for a long poll. Without any wait the consumer would spin.
const SHORT_WAIT: Duration = Duration::from_millis(20);

/// A fetch whose answer may have to wait.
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

/// The replica that asks, if it is none of the consumers, who have negative numbers. Before version 15 it says nothing of
/// its run, and is taken for the one that is known.
fn follower_of(context: &Context, request: &FetchRequest) -> Option<BrokerRun> {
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
    Some(BrokerRun { broker_id, broker_epoch: if broker_epoch < 0 { known() } else { broker_epoch } })
}

/// The answer to a consumer, if it is known already, is the error.
fn begin(context: Context, request: FetchRequest) -> Result<Fetching, FetchResponse> {
    let (min_bytes, max_bytes, rack) = (request.min_bytes, request.max_bytes, request.rack_id.clone());
    let read_committed = request.isolation_level == READ_COMMITTED;
    let plan = plan(&context, request).map_err(refusal)?;
    let mut limit = usize::try_from(max_bytes).unwrap_or(0).min(context.broker.config().fetch_max_bytes);
    if let Some(account) = context.account() {
        limit = limit.min(account.fetch_max_bytes());
    }
    // More than it may have it need not wait for.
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
            // Here, unlike elsewhere, any negative number is no belief.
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
    /// Whether it may have been sent here by a leader in another rack. Others come to a follower by mistake.
    has_rack: bool,
    /// Where each partition is to be read instead, if any is; then nobody waits.
    elsewhere: Vec<i32>,
}

impl Fetch {
    /// The answer, if it is known without waiting for anybody: most readers are at the end, where memory has it, or go on
    /// where they left off, with what the page cache has.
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
                // Out of patience: answer with what is there, in one more round.
                continue;
            }
        }
    }

    /// Rights are looked at each time: sessions last, and fetches wait, longer than they may.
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

    /// What there is, and how much of it counts towards the minimum.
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

    /// An answer without partitions, which changes nothing in the session. One that would have begun is none: the client
    /// has learned nothing of it, and begins again.
    fn withheld(&self, throttle_time_ms: i32) -> FetchResponse {
        let session_id = self.context.broker.sessions().withhold(&self.plan);
        FetchResponse { throttle_time_ms, session_id, ..Default::default() }
    }

    /// Readers of committed records get the list with the records. What is not there at all is answered with an empty
    /// one, as null is more than some clients expect.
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

/// Reads, and answers how much of it counts towards the minimum. `resolved` is what `resolve` gives, which may be asked
/// again.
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

/// A reader that believes in another leader, or in an older epoch, need not ask for metadata to go on.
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

/// What counts towards the minimum that a reader waits for.
fn readable_bytes(found: &[Found]) -> usize {
    found.iter().map(|found| found.slice.readable_bytes).sum()
}

fn aborted_transaction(aborted: &storage::AbortedTransaction) -> AbortedTransaction {
    AbortedTransaction { producer_id: aborted.producer_id, first_offset: aborted.first_offset }
}

/// Counts what is about to leave.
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

/// Whether somebody has to be told now, however little there is. A consumer goes on asking for a topic that is gone until
/// it believes it, seconds later. If that cut every wait short it would ask without a pause; a fetch of nothing else has
/// nothing to wait for.
fn is_hurry(found: &[Found], absent_from_the_start: Option<&[bool]>) -> bool {
    let was_absent = |place: usize| absent_from_the_start.map_or(found[place].is_absent(), |absent| absent[place]);
    let is_news = |(place, found): (usize, &Found)| {
        (found.error_code.is_error() && !was_absent(place)) || found.slice.diverging.is_some()
    };
    found.iter().enumerate().any(is_news) || (0..found.len()).all(was_absent)
}
