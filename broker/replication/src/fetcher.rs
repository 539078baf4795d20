//! The replica fetcher, which replicates all partitions that this broker follows from one leader.
//!
//! It uses one connection with an incremental fetch session, and normally has a single long-polling fetch in flight.
//! When a partition is added, the fetcher sends a second fetch, which makes the leader respond to the first at once.

use std::collections::{BTreeMap, HashMap, HashSet, VecDeque};
use std::pin::Pin;
use std::sync::Arc;
use std::time::Duration;

use bytes::Bytes;
use client::{ClientError, Connection};
use cluster::Cluster;
use foundation::clock::sleep_until_some;
use foundation::disk_pool::{self, WriterClass};
use foundation::instruments::FetcherTraffic;
use partition::{FetchPosition, FetchedPartition, Partition, PartitionKey, apply_responses, flush_all};
use protocol::messages::fetch::{FetchPartition, FetchTopic, ForgottenTopic, PartitionData, ReplicaState};
use protocol::messages::{FetchRequest, FetchResponse};
use protocol::wire::Records;
use protocol::{ErrorCode, Uuid};
use state::cluster::{BrokerIncarnation, MetadataVersion};
use state::replica::{EpochEnd, LeaderResponse};
use storage::{AppendError, StorageError};
use tokio::sync::watch;
use tokio::time::{Instant, sleep};
use tracing::{debug, error, info, warn};

use super::failed_appends::{FailedAppend, Resignations};
use super::gap_epochs::fetch_gap_epochs;
use super::leader_check::LeaderCheck;
use super::leader_offsets::fetch_log_ranges;
use super::offset_gaps::{Confirmed, GapComparison, confirmed_prefix};
use super::throttle::{ReplicaThrottle, ReplicationSide};
use super::tier_exit::refetch_if_evicted;
use super::tiered_start::{TierCheckWait, fetch_tiered_end, restore_tiered_producers};
use super::unavailable_replicas::ReplicaCheck;

/// The highest Fetch version that the fetcher sends. Later versions add nothing that it uses.
const MAX_FETCH_VERSION: i16 = 17;
/// The initial backoff after a fetch error. It is short because an error usually means only that the follower and the
/// leader learned of a leader change at slightly different times.
const INITIAL_BACKOFF: Duration = Duration::from_millis(5);
/// The fetch's `max_wait_ms` while consumers on this follower are waiting for the high watermark. It is short because a
/// high watermark advance alone does not make the leader respond.
const CONSUMERS_WAITING_MAX_WAIT_MS: i32 = 5;
/// The maximum number of fetches in flight.
const IN_FLIGHT_MAX: usize = 2;

/// The fetch state of one followed partition.
struct FollowedPartition {
    partition: Arc<Partition>,
    /// The fetch position last sent to the leader and the sequence number of that request; `None` if the position must
    /// be sent again.
    last_sent: Option<(FetchPosition, u64)>,
    errors: FetchFailures,
}

/// A partition's failures since its last successful fetch.
#[derive(Default)]
struct FetchFailures {
    failures: u32,
    /// Whether fetched records could not be appended.
    has_append_failed: bool,
    /// The fetch offset at which `salvage` last looked for records in this replica's old, damaged logs.
    salvaged_offset: Option<i64>,
    /// How often `salvage` has looked. Each time, it may copy twice as many batches.
    salvage_count: u32,
    gap_comparison: GapComparison,
    leader_check: LeaderCheck,
    replica_check: ReplicaCheck,
    tier_check: TierCheckWait,
}

impl FetchFailures {
    /// Records a failed append. Returns true only for the first failed append, even after other fetch errors, so that
    /// the caller logs the failure once.
    fn record_append_failure(&mut self) -> bool {
        !std::mem::replace(&mut self.has_append_failed, true)
    }
}

/// The fetch session id and epoch for the next request.
#[derive(Default)]
struct FetchSession {
    /// 0 until the leader assigns an id.
    id: i32,
    next_epoch: i32,
}

/// A pending fetch response.
type ResponseFuture<'a> = Pin<Box<dyn Future<Output = Result<FetchResponse, ClientError>> + Send + 'a>>;

/// Replicates from one source broker.
pub(super) struct ReplicaFetcher {
    cluster: Arc<Cluster>,
    source: i32,
    followed: HashMap<PartitionKey, FollowedPartition>,
    /// Partitions to include in the next request.
    to_send: HashSet<PartitionKey>,
    /// Partitions to remove from the session with the next request.
    forgotten: Vec<PartitionKey>,
    /// Partitions whose local consumers are waiting for the high watermark to advance.
    with_waiting_consumers: HashSet<PartitionKey>,
    /// Partitions in backoff, with their retry times.
    backing_off: Vec<(Instant, PartitionKey)>,
    resignations: Resignations,
    traffic: Arc<FetcherTraffic>,
}

impl ReplicaFetcher {
    pub(super) fn new(cluster: Arc<Cluster>, source: i32) -> ReplicaFetcher {
        ReplicaFetcher {
            cluster,
            source,
            followed: HashMap::new(),
            to_send: HashSet::new(),
            forgotten: Vec::new(),
            with_waiting_consumers: HashSet::new(),
            backing_off: Vec::new(),
            resignations: Resignations::default(),
            traffic: FetcherTraffic::for_source(source),
        }
    }

    /// Fetches from the leader until `stop` changes. Holds no connection while there is nothing to follow.
    pub(super) async fn run(mut self, mut stop: watch::Receiver<bool>) {
        let mut leader_changes = self.cluster.partitions().replication_queues().subscribe_leader_changes();
        let mut failures = 0;
        loop {
            self.refresh_partitions();
            if self.followed.is_empty() {
                failures = 0;
                tokio::select! {
                    _ = leader_changes.changed() => continue,
                    _ = stop.changed() => return,
                }
            }
            let result = tokio::select! {
                result = self.fetch(&mut leader_changes, &mut failures) => result,
                _ = stop.changed() => return,
            };
            let Err(error) = result else { continue };
            if failures == 0 {
                let partitions = self.followed.len();
                warn!(
                    broker = self.source, partitions, %error,
                    "replica fetch failed; retrying until the leader recovers or a new leader is elected"
                );
            }
            failures += 1;
            tokio::select! {
                () = sleep(self.backoff(failures)) => {}
                _ = leader_changes.changed() => {}
                _ = stop.changed() => return,
            }
        }
    }

    /// The exponential backoff after `failures` consecutive failures.
    fn backoff(&self, failures: u32) -> Duration {
        let max = Duration::from_millis(self.cluster.config().replica_fetch_backoff_ms);
        (INITIAL_BACKOFF * 2u32.saturating_pow(failures.saturating_sub(1).min(16))).min(max)
    }

    fn incarnation(&self) -> BrokerIncarnation {
        BrokerIncarnation { broker_id: self.cluster.node_id(), broker_epoch: self.cluster.partitions().broker_epoch() }
    }

    /// Adds the partitions that now follow this fetcher's source broker, and drops those that no longer do.
    fn refresh_partitions(&mut self) {
        for partition in self.cluster.partitions().replication_queues().take_new_followers(self.source) {
            self.to_send.insert(partition.key());
            self.followed.insert(
                partition.key(),
                FollowedPartition { partition, last_sent: None, errors: FetchFailures::default() },
            );
        }
        let (source, incarnation) = (self.source, self.incarnation());
        let has_stopped_following =
            |followed: &FollowedPartition| followed.partition.next_fetch(source, incarnation).is_none();
        self.forgotten
            .extend(self.followed.extract_if(|_, followed| has_stopped_following(followed)).map(|(key, _)| key));
    }

    /// Fetches over one connection until it fails or no partitions remain.
    async fn fetch(&mut self, leader_changes: &mut watch::Receiver<()>, failures: &mut u32) -> Result<(), ClientError> {
        let (cluster, image) = (Arc::clone(&self.cluster), self.cluster.image());
        let connection = tokio::select! {
            connection = cluster.peers().connect(&image, self.source) => connection?,
            // Abandon the connection attempt if leaders change. The new metadata may have another address for the
            // leader, or leave no partitions to fetch.
            _ = leader_changes.changed() => return Ok(()),
        };
        let version = connection.version_up_to::<FetchRequest>(MAX_FETCH_VERSION)?;
        self.backing_off.clear();
        let mut in_flight: VecDeque<(u64, ResponseFuture<'_>)> = VecDeque::new();
        let (mut session, mut number) = (FetchSession::default(), 0);
        loop {
            let is_urgent = session.id != 0 && !self.to_send.is_empty() && in_flight.len() < IN_FLIGHT_MAX;
            if in_flight.is_empty() || is_urgent {
                number += 1;
                self.restore_lost_producers(&connection).await?;
                let request = self.build_request(&mut session, number).await;
                let max_wait = Duration::from_millis(u64::try_from(request.max_wait_ms).unwrap_or(0));
                in_flight.push_back((number, Box::pin(connection.send_pipelined(&request, version, max_wait).await?)));
            }
            let Some((request_number, pending)) = in_flight.front_mut() else { continue };
            let retry_due = self.backing_off.iter().map(|(end, _)| *end).min();
            tokio::select! {
                response = pending => {
                    let (response, request_number) = (response?, *request_number);
                    in_flight.pop_front();
                    ClientError::check("fetching as a replica", response.error_code, None)?;
                    if std::mem::take(failures) > 0 {
                        info!(broker = self.source, "replica fetch recovered");
                    }
                    session.id = response.session_id;
                    self.process_response(response, request_number, &connection).await?;
                }
                _ = leader_changes.changed() => {
                    self.refresh_partitions();
                    if self.followed.is_empty() {
                        return Ok(());
                    }
                }
                () = sleep_until_some(retry_due) => self.end_backoffs(),
            }
        }
    }

    /// Comes before a fetch, with which a replica may join the ISR and then lead.
    async fn restore_lost_producers(&self, connection: &Connection) -> Result<(), ClientError> {
        for FollowedPartition { partition, .. } in self.to_send.iter().filter_map(|key| self.followed.get(key)) {
            if partition.log().lacks_tiered_producers()
                && partition.tier().is_some()
                && let Some(position) = partition.next_fetch(self.source, self.incarnation())
            {
                restore_tiered_producers(connection, Arc::clone(partition), position).await?;
            }
        }
        Ok(())
    }

    fn end_backoffs(&mut self) {
        let now = Instant::now();
        let retry_due: Vec<_> = self.backing_off.extract_if(.., |(end, _)| *end <= now).map(|(_, key)| key).collect();
        retry_due.into_iter().for_each(|key| self.schedule_fetch(key));
    }

    /// Builds an incremental fetch request, or a full request if there is no session. A connection's first request does not
    /// long-poll, because no further fetch can be sent until its response provides the session id. The others must, because a
    /// broker that has been removed gets no session.
    async fn build_request(&mut self, session: &mut FetchSession, number: u64) -> FetchRequest {
        let is_full = session.id == 0;
        if is_full {
            session.next_epoch = 0;
            self.forgotten.clear();
            let backing_off: HashSet<PartitionKey> = self.backing_off.iter().map(|(_, key)| *key).collect();
            self.to_send.extend(self.followed.keys().filter(|key| !backing_off.contains(*key)));
        }
        self.flush_before_fetch().await;
        let (incarnation, source, config) = (self.incarnation(), self.source, self.cluster.config());
        let mut topics: BTreeMap<Uuid, Vec<FetchPartition>> = BTreeMap::new();
        for (topic, partition) in self.to_send.drain() {
            let Some(followed) = self.followed.get_mut(&(topic, partition)) else { continue };
            let Some(next) = followed.partition.next_fetch(source, incarnation) else { continue };
            followed.last_sent = Some((next, number));
            topics.entry(topic).or_default().push(FetchPartition {
                partition,
                current_leader_epoch: next.fetch.leader_epoch,
                fetch_offset: next.fetch.offset,
                last_fetched_epoch: next.fetch.last_epoch,
                log_start_offset: next.log_start,
                partition_max_bytes: config.replica_fetch_max_bytes,
                ..Default::default()
            });
        }
        let mut forgotten: BTreeMap<Uuid, Vec<i32>> = BTreeMap::new();
        let is_in_session =
            |key: &PartitionKey| self.followed.get(key).is_some_and(|followed| followed.last_sent.is_some());
        for (topic, partition) in self.forgotten.drain(..).filter(|key| !is_in_session(key)) {
            forgotten.entry(topic).or_default().push(partition);
        }
        let topics =
            topics.into_iter().map(|(topic_id, partitions)| FetchTopic { topic_id, partitions, ..Default::default() });
        let forgotten = forgotten.into_iter().map(|(topic_id, partitions)| ForgottenTopic {
            topic_id,
            partitions,
            ..Default::default()
        });
        self.with_waiting_consumers
            .retain(|key| self.followed.get(key).is_some_and(|followed| followed.partition.has_waiting_consumers()));
        let max_wait_ms = match config.replica_fetch_wait_max_ms {
            _ if number == 1 => 0,
            max if self.with_waiting_consumers.is_empty() => max,
            max => max.min(CONSUMERS_WAITING_MAX_WAIT_MS),
        };
        let session_epoch = session.next_epoch;
        session.next_epoch = session_epoch.checked_add(1).unwrap_or(1);
        FetchRequest {
            replica_state: ReplicaState { replica_id: incarnation.broker_id, replica_epoch: incarnation.broker_epoch },
            max_wait_ms,
            min_bytes: config.replica_fetch_min_bytes,
            max_bytes: config.replica_fetch_response_max_bytes,
            session_id: session.id,
            session_epoch,
            topics: topics.collect(),
            forgotten_topics_data: forgotten.collect(),
            ..Default::default()
        }
    }

    /// Flushes the logs of topics that require fsync, because the leader treats all records below the next fetch offset
    /// as safely replicated.
    async fn flush_before_fetch(&mut self) {
        let followed = self.to_send.iter().filter_map(|key| self.followed.get(key));
        let unflushed = followed.filter(|followed| !followed.partition.meets_durability());
        let partitions: Vec<_> = unflushed.map(|followed| Arc::clone(&followed.partition)).collect();
        if partitions.is_empty() {
            return;
        }
        for (partition, flushed) in partitions.iter().zip(flush_all(&partitions).await) {
            if flushed.is_err() {
                self.to_send.remove(&partition.key());
                self.back_off(partition.key());
            }
        }
    }

    async fn process_response(
        &mut self,
        response: FetchResponse,
        request_number: u64,
        connection: &Connection,
    ) -> Result<(), ClientError> {
        let (mut received, mut out_of_range, mut unreadable) = (Vec::new(), Vec::new(), Vec::new());
        let record_bytes = |data: &PartitionData| data.records.as_ref().map_or(0, Records::len);
        let total_bytes: usize = response.responses.iter().flat_map(|topic| &topic.partitions).map(record_bytes).sum();
        self.traffic.requests.add(1);
        self.traffic.bytes.add(total_bytes as u64);
        for topic in response.responses {
            for data in topic.partitions {
                let key = (topic.topic_id, data.partition_index);
                let Some(followed) = self.followed.get_mut(&key) else { continue };
                // Ignore the response if a later request has sent a new position.
                let Some((position, _)) = followed.last_sent.filter(|(_, since)| *since <= request_number) else {
                    continue;
                };
                let partition = Arc::clone(&followed.partition);
                if let Some(throttle) =
                    ReplicaThrottle::find(&self.cluster, ReplicationSide::Follower, key, self.cluster.node_id())
                {
                    throttle.record(record_bytes(&data));
                }
                match data.error_code {
                    ErrorCode::NONE => {
                        let mut fetched = to_fetched_partition(partition, position, data, total_bytes);
                        refetch_if_evicted(&self.cluster, &fetched);
                        match self.keep_confirmed(&mut fetched).await
                            && fetch_gap_epochs(connection, self.cluster.node_id(), &mut fetched).await?
                        {
                            true => received.push(fetched),
                            false => self.back_off(key),
                        }
                    }
                    ErrorCode::OFFSET_OUT_OF_RANGE => out_of_range.push((partition, position)),
                    ErrorCode::OFFSET_MOVED_TO_TIERED_STORAGE if followed.errors.tier_check.is_over(&partition) => {
                        received.push(fetch_tiered_end(&self.cluster, connection, partition, position).await?);
                    }
                    // Replication throttling does not count as a failure.
                    ErrorCode::THROTTLING_QUOTA_EXCEEDED => {
                        let wait = Duration::from_millis(self.cluster.config().replica_fetch_backoff_ms);
                        self.retry_after(key, wait);
                    }
                    ErrorCode::KAFKA_STORAGE_ERROR | ErrorCode::CORRUPT_MESSAGE => {
                        unreadable.push((partition, position))
                    }
                    code => {
                        debug!(%partition, %code, "the leader rejected a replica fetch");
                        self.back_off(key);
                    }
                }
            }
        }
        if !out_of_range.is_empty() {
            received.extend(fetch_log_ranges(connection, self.cluster.node_id(), out_of_range).await?);
        }
        for (partition, position) in unreadable {
            if !self.salvage(&partition, position).await {
                self.back_off(partition.key());
            }
        }
        self.apply_to_logs(received).await;
        Ok(())
    }

    /// Drops the batches whose offsets or leader epochs this response does not confirm. Returns false if that is all.
    async fn keep_confirmed(
        &mut self,
        FetchedPartition { partition, position, response, batches, .. }: &mut FetchedPartition,
    ) -> bool {
        // The append would stop at such a batch, and the next fetch would return it at once.
        let first = protocol::records::batches(batches).next().and_then(Result::ok);
        if first.is_some_and(|first| first.partition_leader_epoch() > position.fetch.leader_epoch) {
            return false;
        }
        let mut is_gap_confirmed = false;
        loop {
            let expects_gaps = || is_gap_confirmed || partition.log().expects_gaps();
            let gap = match confirmed_prefix(batches, position.fetch.offset, expects_gaps) {
                Confirmed::Bytes(confirmed_bytes) => {
                    batches.truncate(confirmed_bytes);
                    // Earlier metadata versions have no repairs.
                    let may_miss_tombstones =
                        partition.may_miss_tombstones(self.source, batches, position.fetch.offset)
                            && self.cluster.image().metadata_version() >= MetadataVersion::V2;
                    if may_miss_tombstones && let LeaderResponse::Records { log_start, .. } = *response {
                        self.replace_or_keep_log(partition, position, log_start).await;
                    }
                    return !may_miss_tombstones;
                }
                Confirmed::NotBeforeGap(gap) => gap,
            };
            let Some(followed) = self.followed.get_mut(&partition.key()) else { return false };
            is_gap_confirmed =
                followed.errors.gap_comparison.is_confirmed(&self.cluster, partition, self.source, gap).await;
            if !is_gap_confirmed {
                return false;
            }
        }
    }

    /// Has a log that may lack tombstones fetched again, unless that would mix it with the leader's.
    async fn replace_or_keep_log(&mut self, partition: &Arc<Partition>, position: &FetchPosition, log_start: i64) {
        let Some(followed) = self.followed.get_mut(&partition.key()) else { return };
        let (leader, fetch) = (self.source, position.fetch);
        match followed.errors.leader_check.can_serve(&self.cluster, partition, leader, log_start..fetch.offset).await {
            Some(true) => {
                self.cluster.partitions().request_refetch(partition, "may lack tombstones that the leader has removed")
            }
            Some(false) if partition.may_mix_logs(fetch.leader_epoch) => {
                warn!(
                    %partition, leader,
                    "replica keeps its log, because the only in-sync replica is damaged; if this log is an older copy, \
                     deleted keys may return"
                );
                partition.mix_logs(leader);
            }
            _ => {}
        }
    }

    /// Applies the leader's responses to the logs.
    async fn apply_to_logs(&mut self, received: Vec<FetchedPartition>) {
        let mut failed_appends = Vec::new();
        for FetchedPartition { partition, position, response, result, .. } in apply_responses(received).await {
            let is_corrupt = matches!(
                result,
                Some(Err(AppendError::Corrupt(_)
                    | AppendError::InvalidRecord { .. }
                    | AppendError::UnsupportedCompression(_)))
            );
            if is_corrupt && self.salvage(&partition, position).await {
                continue;
            }
            match result {
                Some(Ok(())) => self.on_applied(&partition, position, response),
                // The leader sent a corrupt batch. That is not this replica's fault, so it does not ask to leave the
                // ISR and can still take over as leader. Fetching the same offset again makes the leader verify its
                // log.
                Some(Err(error)) if is_corrupt => {
                    if self.followed.get(&partition.key()).is_some_and(|followed| followed.errors.failures == 0) {
                        let offset = position.fetch.offset;
                        warn!(%partition, offset, leader = self.source, %error, "rejected a corrupt batch from the leader; retrying");
                    }
                    self.back_off(partition.key());
                }
                Some(Err(error)) => {
                    let followed = self.followed.get_mut(&partition.key());
                    if followed.is_some_and(|followed| followed.errors.record_append_failure()) {
                        error!(%partition, %error, "failed to append records from the leader; retrying");
                    } else {
                        debug!(%partition, %error, "appending records from the leader failed again");
                    }
                    // No retry gets past damage in this replica's own log, and the scrubber may take a day to find it.
                    if let AppendError::Storage(damage @ StorageError::Corrupt { .. }) = &error {
                        let (topic_id, index) = partition.key();
                        self.cluster.partitions().report_corruption(topic_id, index, &damage.to_string());
                    }
                    failed_appends.push(FailedAppend::new(partition.key(), &error));
                    self.back_off(partition.key());
                }
                None => {}
            }
        }
        self.resignations.propose(&self.cluster, &failed_appends);
    }

    /// When the leader's log is damaged at `position`, tries to read the records from this replica's old log, which was
    /// moved aside during a repair. Returns whether any were appended.
    async fn salvage(&mut self, partition: &Arc<Partition>, position: FetchPosition) -> bool {
        let Some(followed) = self.followed.get_mut(&partition.key()) else { return false };
        // An old batch of a compacted log can bring back a deleted key, which an intact replica would not.
        if partition.log().expects_gaps()
            && partition.dir().may_have_damaged_copies()
            && followed.errors.replica_check.has_found_one(&self.cluster, partition, self.source).await
        {
            partition.postpone_mixing();
        }
        if !partition.may_mix_logs(position.fetch.leader_epoch)
            || followed.errors.salvaged_offset.replace(position.fetch.offset) == Some(position.fetch.offset)
        {
            return false;
        }
        // Each batch of another compacted log may be one whose tombstone the leader has removed, so start with one.
        let (replica, batch_count) = (Arc::clone(partition), 2usize.saturating_pow(followed.errors.salvage_count));
        followed.errors.salvage_count += 1;
        match disk_pool::run(WriterClass::Followers, move || replica.salvage(&position, batch_count)).await {
            Ok(Ok(true)) => {
                self.to_send.insert(partition.key());
                true
            }
            Ok(Err(error)) => {
                warn!(%partition, %error, "cannot read the damaged log that was set aside");
                false
            }
            Ok(Ok(false)) | Err(_) => false,
        }
    }

    /// Schedules the partition for the next request if its position has changed.
    fn on_applied(&mut self, partition: &Partition, position: FetchPosition, response: LeaderResponse) {
        let is_position_unchanged = partition.next_fetch(self.source, self.incarnation()) == Some(position);
        let has_records_response = matches!(response, LeaderResponse::Records { .. });
        let key = partition.key();
        let Some(followed) = self.followed.get_mut(&key) else { return };
        if partition.has_waiting_consumers() {
            self.with_waiting_consumers.insert(key);
        }
        match (has_records_response, is_position_unchanged) {
            // Only another response makes the follower try again to save its log start offset.
            (_, true) if partition.has_unsaved_log_start() => self.back_off(key),
            (true, true) => followed.errors = FetchFailures::default(),
            (true, false) => {
                followed.errors = FetchFailures::default();
                self.schedule_fetch(key);
            }
            // The leader dropped the partition from the session, so it must be sent again.
            (false, false) => drop(self.to_send.insert(key)),
            (false, true) => self.back_off(key),
        }
    }

    /// Includes the partition in the next request. If replication throttling applies, removes it from the session
    /// until the delay has passed.
    fn schedule_fetch(&mut self, key: PartitionKey) {
        let wait = ReplicaThrottle::find(&self.cluster, ReplicationSide::Follower, key, self.cluster.node_id())
            .and_then(|throttle| throttle.delay());
        match wait {
            Some(wait) => self.retry_after(key, wait),
            None => drop(self.to_send.insert(key)),
        }
    }

    fn back_off(&mut self, key: PartitionKey) {
        let Some(followed) = self.followed.get_mut(&key) else { return };
        followed.errors.failures += 1;
        let failures = followed.errors.failures;
        self.retry_after(key, self.backoff(failures));
    }

    /// Removes a partition from the session for `wait`. The leader would otherwise answer every fetch at once, with the same
    /// batches.
    fn retry_after(&mut self, key: PartitionKey, wait: Duration) {
        let Some(followed) = self.followed.get_mut(&key) else { return };
        if followed.last_sent.take().is_some() {
            self.forgotten.push(key);
        }
        self.backing_off.push((Instant::now() + wait, key));
    }
}

fn to_fetched_partition(
    partition: Arc<Partition>,
    position: FetchPosition,
    data: PartitionData,
    total_bytes: usize,
) -> FetchedPartition {
    let batches = data.records.map(Records::into_bytes).unwrap_or_default();
    let response = if data.diverging_epoch.epoch >= 0 {
        LeaderResponse::Diverging(EpochEnd { epoch: data.diverging_epoch.epoch, end: data.diverging_epoch.end_offset })
    } else {
        LeaderResponse::Records { log_start: data.log_start_offset, high_watermark: data.high_watermark }
    };
    // Copy the batches unless they make up most of the response. The log caches them for a while, and a slice would
    // keep the whole response buffer in memory.
    let batches = if batches.len() > total_bytes / 2 { batches } else { Bytes::copy_from_slice(&batches) };
    FetchedPartition::new(partition, position, response, batches)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn append_failure_is_reported_once_despite_earlier_fetch_errors() {
        let mut errors = FetchFailures { failures: 3, ..FetchFailures::default() };
        assert_eq!([errors.record_append_failure(), errors.record_append_failure()], [true, false]);
    }
}
