//! A consumer connection that fetches manually assigned partitions. When a partition's leader changes, a new connection
//! takes over that partition.
//!
//! Records are counted from batch headers and decoded only to read their scheduled send times, so that a client on the
//! broker's machine uses little CPU.

use std::collections::BTreeMap;
use std::pin::Pin;
use std::sync::Arc;
use std::time::Duration;

use bytes::Bytes;
use client::{Cluster, TopicMetadata};
use protocol::ErrorCode;
use protocol::api::Request;
use protocol::frame::encode_request;
use protocol::messages::fetch::{
    FetchPartition, FetchRequest, FetchResponse, FetchTopic, ForgottenTopic, PartitionData,
};
use protocol::records::batches;
use tokio::task::JoinSet;

use crate::CLIENT_ID;
use crate::clock::Clock;
use crate::connection::{CLOSED, ConnectionError, RawConnection, decode};
use crate::error::{LoadError, flatten_join_result};
use crate::fetch_session::{FetchPosition, FetchSession, SessionRequest};
use crate::leader_routing::is_leader_change;
use crate::payload::parse_due_time;
use crate::stats::{FetchSample, Meter};
use crate::workload::FetchSettings;

/// The response timeout, in addition to the fetch's maximum wait.
const RESPONSE_TIMEOUT: Duration = Duration::from_secs(30);
/// The retry backoff, and the number of consecutive errors after which the reader fails.
const RETRY_BACKOFF: Duration = Duration::from_millis(100);
const ERRORS_MAX: u32 = 300;
/// The reason under which undecodable records are counted as fetch errors.
const UNREADABLE: &str = "records cannot be read";
/// The maximum decompressed size of a batch.
const BATCH_MAX_BYTES: usize = 256 << 20;

/// The settings and state of a consumer connection.
pub(crate) struct Reader {
    /// Used to look up the current partition leaders.
    pub(crate) cluster: Option<Cluster>,
    pub(crate) address: String,
    pub(crate) connection: RawConnection,
    pub(crate) topic: Arc<TopicMetadata>,
    pub(crate) version: i16,
    pub(crate) positions: Vec<FetchPosition>,
    /// The positions at which finished partitions restart; empty unless the workload repeats.
    pub(crate) restart_positions: Vec<FetchPosition>,
    pub(crate) session: FetchSession,
    pub(crate) fetch_settings: FetchSettings,
    /// A value prefix that identifies this run's records. If it is set, each value also carries its scheduled send
    /// time.
    pub(crate) run_marker: Option<[u8; 8]>,
    pub(crate) clock: Arc<Clock>,
    pub(crate) meter: Meter,
}

/// The totals of one fetch response.
#[derive(Default)]
struct FetchTotals {
    records: u64,
    bytes: u64,
    /// The scheduled send times of the fetched records.
    due_times: Vec<u64>,
    has_failed: bool,
    has_leader_change: bool,
}

/// The outcome of a fetch.
enum FetchOutcome {
    Success,
    /// The response had a top-level or partition error.
    Failed,
    /// A partition's leader has changed, and there was no other error.
    LeaderChanged,
}

impl Reader {
    /// Fetches until every partition reaches its end offset. Without end offsets, runs until the task is aborted.
    ///
    /// # Errors
    /// Fails after too many consecutive errors.
    pub(crate) async fn run(mut self) -> Result<(), LoadError> {
        let (mut errors, mut correlation_id) = (0, 0);
        // Holds the additional readers that are spawned for partitions whose leader has changed.
        let mut spawned = JoinSet::new();
        self.drop_finished();
        while !self.positions.is_empty() {
            while let Some(join_result) = spawned.try_join_next() {
                flatten_join_result(join_result)?;
            }
            let sent_at = self.clock.now();
            let result = self.fetch(correlation_id, sent_at).await;
            correlation_id = i32::wrapping_add(correlation_id, 1);
            let failure = match result {
                Ok(FetchOutcome::Success) => {
                    errors = 0;
                    continue;
                }
                Ok(FetchOutcome::Failed) => "every fetch request failed",
                Ok(FetchOutcome::LeaderChanged) => "the partition has no leader",
                Err(error) => {
                    self.meter.record_fetch_error(error.0, self.clock.now());
                    self.session.reset();
                    error.0
                }
            };
            errors += 1;
            if errors == ERRORS_MAX {
                return Err(LoadError::Workload(format!("{} at {}: {failure}", self.topic.name, self.address)));
            }
            tokio::time::sleep(RETRY_BACKOFF).await;
            match result {
                Ok(FetchOutcome::LeaderChanged) => self.follow_leader_changes(&mut spawned).await,
                Err(_) => match self.connection.connect_to(&self.address).await {
                    Ok(connection) => self.connection = connection,
                    Err(_) => self.follow_leader_changes(&mut spawned).await,
                },
                Ok(_) => {}
            }
        }
        while let Some(join_result) = spawned.join_next().await {
            flatten_join_result(join_result)?;
        }
        Ok(())
    }

    /// Spawns readers for the partitions whose leader has changed. A partition without a reachable leader stays with
    /// this reader and is retried.
    async fn follow_leader_changes(&mut self, spawned: &mut JoinSet<Result<(), LoadError>>) {
        let Some(cluster) = self.cluster.clone() else { return };
        let Ok(topic) = cluster.topic(&self.topic.name).await else { return };
        let leader = |position: &FetchPosition| {
            let partition_metadata =
                topic.partitions.iter().find(|partition_metadata| partition_metadata.index == position.partition);
            partition_metadata
                .and_then(|partition_metadata| cluster.address(partition_metadata.leader?))
                .unwrap_or_else(|| self.address.clone())
        };
        let mut by_leader: BTreeMap<String, Vec<FetchPosition>> = BTreeMap::new();
        for position in &self.positions {
            by_leader.entry(leader(position)).or_default().push(*position);
        }
        let mut remaining = by_leader.remove(&self.address).unwrap_or_default();
        for (address, positions) in by_leader {
            let Ok(connection) = self.connection.connect_to(&address).await else {
                remaining.extend(positions);
                continue;
            };
            spawned.spawn(self.reader_for(address, connection, positions).boxed());
        }
        self.positions = remaining;
    }

    /// Creates a reader with the same settings for the given partitions.
    fn reader_for(&self, address: String, connection: RawConnection, positions: Vec<FetchPosition>) -> Reader {
        Reader {
            cluster: self.cluster.clone(),
            address,
            connection,
            topic: Arc::clone(&self.topic),
            positions,
            restart_positions: self.restart_positions.clone(),
            session: FetchSession::default(),
            clock: Arc::clone(&self.clock),
            meter: self.meter.clone(),
            ..*self
        }
    }

    fn boxed(self) -> Pin<Box<dyn Future<Output = Result<(), LoadError>> + Send>> {
        Box::pin(self.run())
    }

    /// Sends one Fetch request and processes the response.
    async fn fetch(&mut self, correlation_id: i32, sent_at: u64) -> Result<FetchOutcome, ConnectionError> {
        if self.connection.is_session_expiring() {
            self.connection = self.connection.connect_to(&self.address).await.map_err(|_| CLOSED)?;
        }
        let request = encode_request(&self.request(), self.version, correlation_id, Some(CLIENT_ID));
        let frame = self.connection.exchange(&request, self.fetch_settings.max_wait + RESPONSE_TIMEOUT).await?;
        let (_, response) = decode::<FetchResponse>(FetchRequest::KEY, self.version, frame)?;
        let now = self.clock.now();
        let mut totals = FetchTotals::default();
        if is_session_error(response.error_code) && self.session.reset() {
            // The broker has evicted the session. The next request creates a new one.
            return Ok(FetchOutcome::Success);
        } else if response.error_code.is_error() {
            self.fail(&mut totals, &response.error_code.to_string());
            self.session.reset();
        } else {
            self.session.on_response(response.session_id);
        }
        for data in response.responses.into_iter().flat_map(|topic| topic.partitions) {
            self.process_partition(data, &mut totals);
        }
        if !totals.has_failed || totals.records > 0 {
            let FetchTotals { records, bytes, due_times, .. } = &totals;
            self.meter.record_fetch(
                &FetchSample { sent_at: Some(sent_at), records: *records, bytes: *bytes, due_times },
                now,
            );
        }
        self.drop_finished();
        // Rotate the partitions so that none is starved: the broker fills a response in request order, and rotates the
        // order itself only within a fetch session.
        if self.positions.len() > 1 {
            self.positions.rotate_left(1);
        }
        Ok(match totals {
            FetchTotals { has_failed: true, .. } => FetchOutcome::Failed,
            FetchTotals { has_leader_change: true, .. } => FetchOutcome::LeaderChanged,
            _ => FetchOutcome::Success,
        })
    }

    fn request(&mut self) -> FetchRequest {
        let session_request = match self.fetch_settings.uses_session {
            true => self.session.next_request(&self.positions),
            false => SessionRequest::sessionless(&self.positions),
        };
        let SessionRequest { session_id, session_epoch, positions, forgotten } = session_request;
        let partition = |position: &FetchPosition| FetchPartition {
            partition: position.partition,
            fetch_offset: position.offset,
            partition_max_bytes: self.fetch_settings.partition_max_bytes,
            ..Default::default()
        };
        let (name, id) = (self.topic.name.clone(), self.topic.id);
        let topic =
            FetchTopic { topic: name.clone(), topic_id: id, partitions: positions.iter().map(partition).collect() };
        let forgotten_topic = ForgottenTopic { topic: name, topic_id: id, partitions: forgotten };
        FetchRequest {
            max_wait_ms: i32::try_from(self.fetch_settings.max_wait.as_millis()).unwrap_or(i32::MAX),
            min_bytes: self.fetch_settings.min_bytes,
            max_bytes: self.fetch_settings.max_bytes,
            session_id,
            session_epoch,
            topics: if topic.partitions.is_empty() { Vec::new() } else { vec![topic] },
            forgotten_topics_data: if forgotten_topic.partitions.is_empty() {
                Vec::new()
            } else {
                vec![forgotten_topic]
            },
            ..Default::default()
        }
    }

    fn process_partition(&mut self, data: PartitionData, totals: &mut FetchTotals) {
        if is_leader_change(data.error_code) && self.cluster.is_some() {
            totals.has_leader_change = true;
        } else if data.error_code.is_error() {
            self.fail(totals, &data.error_code.to_string());
        }
        let found = self.positions.iter_mut().find(|position| position.partition == data.partition_index);
        let Some(position) = found else { return };
        if data.error_code == ErrorCode::OFFSET_OUT_OF_RANGE {
            // Skip the records that retention has deleted.
            position.offset = position.offset.max(data.log_start_offset);
        }
        let (from, mut is_unreadable) = (position.offset, false);
        let records: Bytes = data.records.map(|records| records.into_bytes()).unwrap_or_default();
        for batch in batches(&records) {
            let Ok(batch) = batch else {
                // A truncated last batch is normal and is fetched again. An unreadable first batch would be fetched
                // forever, so it is an error.
                is_unreadable = position.offset == from;
                break;
            };
            // The broker returns whole batches, even if the fetch offset is in the middle of one.
            let skipped_records = (position.offset - batch.base_offset()).max(0) as u64;
            let count = u64::from(batch.record_count().max(0) as u32);
            if !batch.is_control() {
                totals.records += count.saturating_sub(skipped_records);
                totals.bytes += batch.size_bytes() as u64;
            }
            if let (Some(run_marker), false) = (self.run_marker, batch.is_control())
                && let Ok(set) = batch.records(BATCH_MAX_BYTES)
            {
                let values = set.iter().map_while(Result::ok).filter(|record| record.offset >= position.offset);
                totals.due_times.extend(values.filter_map(|record| parse_due_time(record.value?, run_marker)));
            }
            position.offset = position.offset.max(batch.next_offset());
        }
        if is_unreadable {
            self.fail(totals, UNREADABLE);
        }
    }

    fn fail(&self, totals: &mut FetchTotals, reason: &str) {
        totals.has_failed = true;
        self.meter.record_fetch_error(reason, self.clock.now());
    }

    fn drop_finished(&mut self) {
        let is_finished =
            |position: &FetchPosition| position.end_offset.is_some_and(|end_offset| position.offset >= end_offset);
        for position in self.positions.iter_mut().filter(|position| is_finished(position)) {
            if let Some(restart) = self.restart_positions.iter().find(|restart| restart.partition == position.partition)
            {
                *position = *restart;
            }
        }
        self.positions.retain(|position| !is_finished(position));
    }
}

fn is_session_error(code: ErrorCode) -> bool {
    matches!(code, ErrorCode::FETCH_SESSION_ID_NOT_FOUND | ErrorCode::INVALID_FETCH_SESSION_EPOCH)
}

#[cfg(test)]
mod tests {
    use protocol::Uuid;
    use protocol::records::BatchBuilder;
    use protocol::wire::Records;
    use security::ClientSecurity;
    use tokio::net::TcpListener;

    use super::*;
    use crate::stats::StatsCollector;

    fn batch(base: i64) -> Vec<u8> {
        let mut builder = BatchBuilder::new(base);
        builder.append(7, None, Some(b"value"), &[]);
        builder.build().to_vec()
    }

    async fn reader(
        positions: Vec<FetchPosition>,
        restart_positions: Vec<FetchPosition>,
    ) -> (Reader, Arc<StatsCollector>) {
        let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
        let address = listener.local_addr().unwrap().to_string();
        let clock = Arc::new(Clock::new());
        let stats = StatsCollector::new(&clock);
        let reader = Reader {
            cluster: None,
            connection: RawConnection::connect(&address, &ClientSecurity::plaintext()).await.unwrap(),
            address,
            topic: Arc::new(TopicMetadata {
                name: "t".into(),
                id: Uuid::ZERO,
                is_internal: false,
                partitions: Vec::new(),
            }),
            version: 12,
            positions,
            restart_positions,
            session: FetchSession::default(),
            fetch_settings: FetchSettings::default(),
            run_marker: None,
            meter: stats.meter(0),
            clock,
        };
        (reader, stats)
    }

    #[tokio::test]
    async fn repeating_reader_restarts_finished_partitions() {
        let position = |partition, offset| FetchPosition { partition, offset, end_offset: Some(10) };
        let read = || vec![position(0, 10), position(1, 4), position(2, 12)];
        let (mut once, _) = reader(read(), Vec::new()).await;
        once.drop_finished();
        assert_eq!(once.positions, [position(1, 4)]);
        // Partition 2 is empty, so the reader drops it instead of restarting it.
        let (mut again, _) = reader(read(), vec![position(0, 3), position(1, 0), position(2, 10)]).await;
        again.drop_finished();
        assert_eq!(again.positions, [position(0, 3), position(1, 4)]);
    }

    #[tokio::test]
    async fn unreadable_batch_is_an_error_unless_it_is_a_truncated_tail() {
        let (mut reader, stats) =
            reader(vec![FetchPosition { partition: 0, offset: 0, end_offset: None }], Vec::new()).await;
        let mut truncated = batch(1);
        truncated.pop();
        let mut process = |bytes: Vec<u8>| {
            let mut totals = FetchTotals::default();
            let records = Some(Records::from(Bytes::from(bytes)));
            reader.process_partition(PartitionData { records, ..Default::default() }, &mut totals);
            (totals.records, totals.has_failed, reader.positions[0].offset, stats.drain().0.errors)
        };
        let (records, has_failed, offset, errors) = process([batch(0), truncated.clone()].concat());
        assert_eq!((records, has_failed, offset, errors.len()), (1, false, 1, 0));
        let (records, has_failed, offset, errors) = process(truncated);
        assert_eq!((records, has_failed, offset, errors[UNREADABLE]), (0, true, 1, 1));
    }

    #[tokio::test]
    async fn reader_without_a_session_lists_every_partition_in_every_request() {
        let position = |partition| FetchPosition { partition, offset: 0, end_offset: None };
        let (mut reader, _) = reader(vec![position(0), position(1)], Vec::new()).await;
        assert_eq!(reader.request().session_epoch, 0, "a session is requested by default");
        reader.fetch_settings.uses_session = false;
        for _ in 0..2 {
            let request = reader.request();
            assert_eq!((request.session_id, request.session_epoch, request.topics[0].partitions.len()), (0, -1, 2));
        }
    }
}
