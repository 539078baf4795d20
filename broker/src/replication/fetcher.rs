//! The replica fetcher, which replicates all partitions that this broker follows from one leader.
//!
//! It uses one connection with an incremental fetch session, and normally has a single long-polling fetch in flight.
//! When a partition is added, it sends the next fetch early, which makes the leader answer the previous one.

use std::collections::{BTreeMap, HashMap, HashSet, VecDeque};
use std::pin::Pin;
use std::sync::Arc;
use std::time::Duration;

use bytes::Bytes;
use client::{ClientError, Connection};
use protocol::messages::fetch::{FetchPartition, FetchTopic, ForgottenTopic, PartitionData, ReplicaState};
use protocol::messages::{FetchRequest, FetchResponse};
use protocol::wire::Records;
use protocol::{ErrorCode, Uuid};
use state::cluster::{BrokerIncarnation, PartitionId};
use state::replica::{EpochEnd, LeaderResponse};
use storage::AppendError;
use tokio::sync::watch;
use tokio::time::{Instant, sleep, sleep_until};
use tracing::{debug, error, info, warn};

use super::failed::leave_to_others;
use super::log_ends::find_ends;
use super::throttle::{End, Throttled};
use crate::cluster::Cluster;
use crate::disk_work::{self, Writers};
use crate::instruments::FetcherTraffic;
use crate::partition::{Asked, Partition, PartitionKey, Received, flush_all, take_answers};

/// Later versions add nothing that the fetcher uses.
const NEWEST_VERSION: i16 = 17;
/// The initial backoff. It is short because an error usually means that one broker learned of a new leader just before
/// the other.
const FIRST_REST: Duration = Duration::from_millis(5);
/// The fetch wait while local consumers are waiting for the high watermark. A high watermark advance alone does not
/// make the leader respond.
const AWAITED_WAIT_MS: i32 = 5;
/// The maximum number of fetches in flight.
const IN_FLIGHT_MAX: usize = 2;

/// The fetch state of one followed partition.
struct Followed {
    partition: Arc<Partition>,
    /// The position last sent to the leader and the number of that request; `None` if it must be sent again.
    asked: Option<(Asked, u64)>,
    troubles: Troubles,
}

/// A partition's failures since its last successful fetch.
#[derive(Default)]
struct Troubles {
    failures: u32,
    /// Whether fetched records could not be appended.
    is_unwritten: bool,
    /// The offset at which the replica's damaged copies were last searched.
    salvaged_offset: Option<i64>,
}

impl Troubles {
    /// Records a failed append. Returns true only for the first one, regardless of earlier fetch errors, so that it is
    /// reported once.
    fn are_unwritten(&mut self) -> bool {
        !std::mem::replace(&mut self.is_unwritten, true)
    }
}

/// The fetch session id and epoch for the next request.
#[derive(Default)]
struct Session {
    /// 0 until the leader assigns an id.
    id: i32,
    next_epoch: i32,
}

/// A pending fetch response.
type Coming<'a> = Pin<Box<dyn Future<Output = Result<FetchResponse, ClientError>> + Send + 'a>>;

/// Replicates from one source broker.
pub(super) struct Fetcher {
    cluster: Arc<Cluster>,
    source: i32,
    followed: HashMap<PartitionKey, Followed>,
    /// Partitions to include in the next request.
    news: HashSet<PartitionKey>,
    /// Partitions to remove from the session with the next request.
    forgotten: Vec<PartitionKey>,
    /// Partitions whose local consumers are waiting for the high watermark to advance.
    awaited: HashSet<PartitionKey>,
    /// Partitions in backoff, with their retry times.
    resting: Vec<(Instant, PartitionKey)>,
    traffic: Arc<FetcherTraffic>,
}

impl Fetcher {
    pub(super) fn new(cluster: Arc<Cluster>, source: i32) -> Fetcher {
        Fetcher {
            cluster,
            source,
            followed: HashMap::new(),
            news: HashSet::new(),
            forgotten: Vec::new(),
            awaited: HashSet::new(),
            resting: Vec::new(),
            traffic: FetcherTraffic::of(source),
        }
    }

    /// Runs until `stop` changes. Holds no connection while there is nothing to follow.
    pub(super) async fn run(mut self, mut stop: watch::Receiver<bool>) {
        let mut moves = self.cluster.partitions().replicas().moves();
        let mut failures = 0;
        loop {
            self.look_around();
            if self.followed.is_empty() {
                failures = 0;
                tokio::select! {
                    _ = moves.changed() => continue,
                    _ = stop.changed() => return,
                }
            }
            let ended = tokio::select! {
                ended = self.fetch(&mut moves, &mut failures) => ended,
                _ = stop.changed() => return,
            };
            let Err(error) = ended else { continue };
            if failures == 0 {
                let partitions = self.followed.len();
                warn!(
                    broker = self.source, partitions, %error,
                    "replica fetch failed; retrying until the leader recovers or a new leader is elected"
                );
            }
            failures += 1;
            tokio::select! {
                () = sleep(self.rest(failures)) => {}
                _ = moves.changed() => {}
                _ = stop.changed() => return,
            }
        }
    }

    /// The exponential backoff after `failures` consecutive failures.
    fn rest(&self, failures: u32) -> Duration {
        let longest = Duration::from_millis(self.cluster.config().replica_fetch_backoff_ms);
        (FIRST_REST * 2u32.saturating_pow(failures.saturating_sub(1).min(16))).min(longest)
    }

    fn run_of_this(&self) -> BrokerIncarnation {
        BrokerIncarnation { broker_id: self.cluster.node_id(), broker_epoch: self.cluster.partitions().broker_epoch() }
    }

    /// Adds partitions that have started following this source and drops those that have stopped.
    fn look_around(&mut self) {
        for partition in self.cluster.partitions().replicas().take_arrivals(self.source) {
            self.news.insert(partition.key());
            self.followed.insert(partition.key(), Followed { partition, asked: None, troubles: Troubles::default() });
        }
        let (source, run) = (self.source, self.run_of_this());
        let is_gone = |followed: &Followed| followed.partition.next_fetch(source, run).is_none();
        self.forgotten.extend(self.followed.extract_if(|_, followed| is_gone(followed)).map(|(key, _)| key));
    }

    /// Fetches over one connection until it fails or no partitions remain.
    async fn fetch(&mut self, moves: &mut watch::Receiver<()>, failures: &mut u32) -> Result<(), ClientError> {
        let (cluster, image) = (Arc::clone(&self.cluster), self.cluster.image());
        let connection = tokio::select! {
            connection = cluster.peers().connect(&image, self.source) => connection?,
            // The new image may have another address for the leader, or no partitions to fetch.
            _ = moves.changed() => return Ok(()),
        };
        let version = connection.version_up_to::<FetchRequest>(NEWEST_VERSION)?;
        self.resting.clear();
        let mut waiting: VecDeque<(u64, Coming<'_>)> = VecDeque::new();
        let (mut session, mut number) = (Session::default(), 0);
        loop {
            let is_urgent = session.id != 0 && !self.news.is_empty() && waiting.len() < IN_FLIGHT_MAX;
            if waiting.is_empty() || is_urgent {
                number += 1;
                let request = self.request(&mut session, number).await;
                let parked = Duration::from_millis(u64::try_from(request.max_wait_ms).unwrap_or(0));
                waiting.push_back((number, Box::pin(connection.send_pipelined(&request, version, parked).await?)));
            }
            let Some((asked_in, coming)) = waiting.front_mut() else { continue };
            let rested = self.resting.iter().map(|(end, _)| *end).min();
            tokio::select! {
                answer = coming => {
                    let (answer, asked_in) = (answer?, *asked_in);
                    waiting.pop_front();
                    ClientError::check("fetching as a replica", answer.error_code, None)?;
                    if std::mem::take(failures) > 0 {
                        info!(broker = self.source, "replica fetch recovered");
                    }
                    session.id = answer.session_id;
                    self.take(answer, asked_in, &connection).await?;
                }
                _ = moves.changed() => {
                    self.look_around();
                    if self.followed.is_empty() {
                        return Ok(());
                    }
                }
                () = until(rested) => self.end_rests(),
            }
        }
    }

    fn end_rests(&mut self) {
        let now = Instant::now();
        let rested: Vec<_> = self.resting.extract_if(.., |(end, _)| *end <= now).map(|(_, key)| key).collect();
        rested.into_iter().for_each(|key| self.ask_for(key));
    }

    /// Builds an incremental request, or a full one if there is no session yet. A full request does not wait, because
    /// no further fetch can be sent until the session id is known.
    async fn request(&mut self, session: &mut Session, number: u64) -> FetchRequest {
        let is_full = session.id == 0;
        if is_full {
            session.next_epoch = 0;
            self.forgotten.clear();
            let is_resting = |key: &&PartitionKey| self.resting.iter().any(|(_, resting)| resting == *key);
            self.news.extend(self.followed.keys().filter(|key| !is_resting(key)));
        }
        self.make_durable().await;
        let (run, source, config) = (self.run_of_this(), self.source, self.cluster.config());
        let mut topics: BTreeMap<Uuid, Vec<FetchPartition>> = BTreeMap::new();
        for (topic, partition) in self.news.drain() {
            let Some(followed) = self.followed.get_mut(&(topic, partition)) else { continue };
            let Some(next) = followed.partition.next_fetch(source, run) else { continue };
            followed.asked = Some((next, number));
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
        let is_asked = |key: &PartitionKey| self.followed.get(key).is_some_and(|followed| followed.asked.is_some());
        for (topic, partition) in self.forgotten.drain(..).filter(|key| !is_asked(key)) {
            forgotten.entry(topic).or_default().push(partition);
        }
        let topics =
            topics.into_iter().map(|(topic_id, partitions)| FetchTopic { topic_id, partitions, ..Default::default() });
        let forgotten = forgotten.into_iter().map(|(topic_id, partitions)| ForgottenTopic {
            topic_id,
            partitions,
            ..Default::default()
        });
        self.awaited.retain(|key| self.followed.get(key).is_some_and(|followed| followed.partition.is_awaited()));
        let max_wait_ms = match config.replica_fetch_wait_max_ms {
            _ if is_full => 0,
            longest if self.awaited.is_empty() => longest,
            longest => longest.min(AWAITED_WAIT_MS),
        };
        let session_epoch = session.next_epoch;
        session.next_epoch = session_epoch.checked_add(1).unwrap_or(1);
        FetchRequest {
            replica_state: ReplicaState { replica_id: run.broker_id, replica_epoch: run.broker_epoch },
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

    /// Flushes logs where the topic requires it, because the next fetch offset tells the leader that the records are
    /// replicated.
    async fn make_durable(&mut self) {
        let followed = self.news.iter().filter_map(|key| self.followed.get(key));
        let unsafe_ones = followed.filter(|followed| !followed.partition.is_kept());
        let partitions: Vec<_> = unsafe_ones.map(|followed| Arc::clone(&followed.partition)).collect();
        if partitions.is_empty() {
            return;
        }
        for (partition, flushed) in partitions.iter().zip(flush_all(&partitions).await) {
            if flushed.is_err() {
                self.news.remove(&partition.key());
                self.let_rest(partition.key());
            }
        }
    }

    /// Processes a fetch response.
    async fn take(&mut self, answer: FetchResponse, asked_in: u64, connection: &Connection) -> Result<(), ClientError> {
        let (mut received, mut lost, mut unreadable) = (Vec::new(), Vec::new(), Vec::new());
        let records_of = |data: &PartitionData| data.records.as_ref().map_or(0, Records::len);
        let total_bytes: usize = answer.responses.iter().flat_map(|topic| &topic.partitions).map(records_of).sum();
        self.traffic.requests.add(1);
        self.traffic.bytes.add(total_bytes as u64);
        for topic in answer.responses {
            for data in topic.partitions {
                let key = (topic.topic_id, data.partition_index);
                let Some(followed) = self.followed.get(&key) else { continue };
                // Ignore the response if a later request has sent a new position.
                let Some((asked, _)) = followed.asked.filter(|(_, since)| *since <= asked_in) else { continue };
                let partition = Arc::clone(&followed.partition);
                if let Some(throttled) = Throttled::find(&self.cluster, End::Follower, key, self.cluster.node_id()) {
                    throttled.copied(records_of(&data));
                }
                match data.error_code {
                    ErrorCode::NONE => received.push(received_of(partition, asked, data, total_bytes)),
                    ErrorCode::OFFSET_OUT_OF_RANGE => lost.push((partition, asked)),
                    // Replication throttling does not count as a failure.
                    ErrorCode::THROTTLING_QUOTA_EXCEEDED => {
                        let wait = Duration::from_millis(self.cluster.config().replica_fetch_backoff_ms);
                        self.rest_for(key, wait);
                    }
                    ErrorCode::KAFKA_STORAGE_ERROR | ErrorCode::CORRUPT_MESSAGE => unreadable.push((partition, asked)),
                    code => {
                        debug!(%partition, %code, "the leader rejected a replica fetch");
                        self.let_rest(key);
                    }
                }
            }
        }
        if !lost.is_empty() {
            received.extend(find_ends(connection, self.cluster.node_id(), lost).await?);
        }
        for (partition, asked) in unreadable {
            if !self.salvage(&partition, asked).await {
                self.let_rest(partition.key());
            }
        }
        self.write(received).await;
        Ok(())
    }

    /// Applies the leader's responses to the logs.
    async fn write(&mut self, received: Vec<Received>) {
        let mut unwritten = Vec::new();
        for Received { partition, asked, answer, result, .. } in take_answers(received).await {
            let is_corrupt = matches!(
                result,
                Some(Err(AppendError::Corrupt(_)
                    | AppendError::InvalidRecord { .. }
                    | AppendError::UnsupportedCompression(_)))
            );
            if is_corrupt && self.salvage(&partition, asked).await {
                continue;
            }
            match result {
                Some(Ok(())) => self.go_on(&partition, asked, answer),
                // The fault is the leader's, so this replica stays in the ISR and can take over. The repeated fetch makes
                // the leader verify its log.
                Some(Err(error)) if is_corrupt => {
                    if self.followed.get(&partition.key()).is_some_and(|followed| followed.troubles.failures == 0) {
                        let offset = asked.fetch.offset;
                        warn!(%partition, offset, leader = self.source, %error, "rejected a corrupt batch from the leader; retrying");
                    }
                    self.let_rest(partition.key());
                }
                Some(Err(error)) => {
                    let followed = self.followed.get_mut(&partition.key());
                    if followed.is_some_and(|followed| followed.troubles.are_unwritten()) {
                        error!(%partition, %error, "failed to append records from the leader; retrying");
                        let (topic_id, partition) = partition.key();
                        unwritten.push(PartitionId { topic_id, partition });
                    } else {
                        debug!(%partition, %error, "appending records from the leader failed again");
                    }
                    self.let_rest(partition.key());
                }
                None => {}
            }
        }
        if !unwritten.is_empty() {
            // Leave the ISR, because producers wait for every member. If this proposal fails, the leader detects the
            // lag itself.
            let cluster = Arc::clone(&self.cluster);
            tokio::spawn(async move { leave_to_others(&cluster, &unwritten).await });
        }
    }

    /// The leader's log is damaged at the fetch offset. Returns whether the replica has passed it with its own damaged copy.
    async fn salvage(&mut self, partition: &Arc<Partition>, asked: Asked) -> bool {
        let Some(followed) = self.followed.get_mut(&partition.key()) else { return false };
        if followed.troubles.salvaged_offset.replace(asked.fetch.offset) == Some(asked.fetch.offset) {
            return false;
        }
        let replica = Arc::clone(partition);
        match disk_work::run(Writers::Followers, move || replica.salvage(&asked)).await {
            Ok(Ok(true)) => {
                self.news.insert(partition.key());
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
    fn go_on(&mut self, partition: &Partition, asked: Asked, answer: LeaderResponse) {
        let is_same = partition.next_fetch(self.source, self.run_of_this()) == Some(asked);
        let is_known = matches!(answer, LeaderResponse::Records { .. });
        let key = partition.key();
        let Some(followed) = self.followed.get_mut(&key) else { return };
        if partition.is_awaited() {
            self.awaited.insert(key);
        }
        match (is_known, is_same) {
            (true, true) => followed.troubles = Troubles::default(),
            (true, false) => {
                followed.troubles = Troubles::default();
                self.ask_for(key);
            }
            // The leader dropped the partition from the session, so it must be sent again.
            (false, false) => drop(self.news.insert(key)),
            (false, true) => self.let_rest(key),
        }
    }

    /// Includes the partition in the next request. If replication throttling applies, removes it from the session
    /// until the delay has passed.
    fn ask_for(&mut self, key: PartitionKey) {
        let wait = Throttled::find(&self.cluster, End::Follower, key, self.cluster.node_id())
            .and_then(|throttled| throttled.wait());
        let Some(wait) = wait else {
            self.news.insert(key);
            return;
        };
        let Some(followed) = self.followed.get_mut(&key) else { return };
        if followed.asked.take().is_some() {
            self.forgotten.push(key);
        }
        self.resting.push((Instant::now() + wait, key));
    }

    fn let_rest(&mut self, key: PartitionKey) {
        let Some(followed) = self.followed.get_mut(&key) else { return };
        followed.troubles.failures += 1;
        let failures = followed.troubles.failures;
        self.rest_for(key, self.rest(failures));
    }

    /// Retries a rejected partition after `wait`.
    fn rest_for(&mut self, key: PartitionKey, wait: Duration) {
        let Some(followed) = self.followed.get_mut(&key) else { return };
        followed.asked = None;
        self.resting.push((Instant::now() + wait, key));
    }
}

fn received_of(partition: Arc<Partition>, asked: Asked, data: PartitionData, total_bytes: usize) -> Received {
    let batches = data.records.map(Records::into_bytes).unwrap_or_default();
    let answer = if data.diverging_epoch.epoch >= 0 {
        LeaderResponse::Diverging(EpochEnd { epoch: data.diverging_epoch.epoch, end: data.diverging_epoch.end_offset })
    } else {
        LeaderResponse::Records { log_start: data.log_start_offset, high_watermark: data.high_watermark }
    };
    // The log caches these bytes for a while. Copy them unless they make up most of the response buffer.
    let batches = if batches.len() > total_bytes / 2 { batches } else { Bytes::copy_from_slice(&batches) };
    Received { partition, asked, answer, batches, result: None }
}

async fn until(moment: Option<Instant>) {
    match moment {
        Some(moment) => sleep_until(moment).await,
        None => std::future::pending().await,
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn what_a_leader_refused_hides_no_disk_that_fails() {
        let mut troubles = Troubles { failures: 3, ..Troubles::default() };
        assert_eq!([troubles.are_unwritten(), troubles.are_unwritten()], [true, false]);
    }
}
