//! A consumer with manual partition assignment.

use ordered::CollectOrdered;
use std::collections::{BTreeMap, BTreeSet, VecDeque};
use std::time::Duration;

use protocol::ErrorCode;
use tokio::sync::mpsc;
use tokio::task::JoinSet;
use tokio::time::{Instant, timeout_at};

use crate::fetch::{Fetch, FetchChunk, FetchTarget, Isolation, response_max_bytes};
use crate::retry::Retries;
use crate::{ClientError, Cluster, FetchedRecord, StartOffset, TopicPartition, list_offsets};

/// The maximum time that a broker may hold a fetch while it has no records.
const FETCH_WAIT: Duration = Duration::from_millis(500);

/// Reads each assigned partition in order from its leader.
///
/// At most one fetch per broker is in flight, and no fetch is sent while records are buffered. A response is decoded a
/// chunk at a time, so memory does not grow with the number of its records.
pub struct Consumer {
    cluster: Cluster,
    positions: BTreeMap<TopicPartition, Position>,
    isolation: Isolation,
    /// The reset policy for out-of-range offsets.
    reset: Option<StartOffset>,
    buffered: VecDeque<FetchedRecord>,
    fetches: JoinSet<()>,
    chunks: (mpsc::Sender<FetchChunk>, mpsc::Receiver<FetchChunk>),
    /// By leader, the partition that filled its last response. The next fetch begins after it, so that none starves.
    last_served: BTreeMap<i32, TopicPartition>,
    /// The leaders with a fetch in flight.
    in_flight: BTreeSet<i32>,
    retries: Retries,
}

#[derive(Clone, Copy)]
struct Position {
    /// The offset of the next fetch.
    fetch_offset: i64,
    /// The end offset from the last fetch response: the high watermark, or the last stable offset with read_committed.
    end_offset: Option<i64>,
}

impl Consumer {
    /// Creates a consumer with no assigned partitions.
    pub fn new(cluster: &Cluster) -> Consumer {
        Consumer {
            cluster: cluster.clone(),
            positions: BTreeMap::new(),
            isolation: Isolation::ReadUncommitted,
            reset: None,
            buffered: VecDeque::new(),
            fetches: JoinSet::new(),
            chunks: mpsc::channel(1),
            last_served: BTreeMap::new(),
            in_flight: BTreeSet::new(),
            retries: Retries::default(),
        }
    }

    /// Sets the isolation level.
    pub fn isolation(mut self, isolation: Isolation) -> Consumer {
        self.isolation = isolation;
        self
    }

    /// Replaces the assignment with these partitions, positioned at `start`.
    ///
    /// [`StartOffset::Earliest`] and [`StartOffset::Latest`] also serve as the reset policy. With any other start, an
    /// out-of-range offset is an error.
    pub async fn assign(&mut self, partitions: &[TopicPartition], start: StartOffset) -> Result<(), ClientError> {
        let offsets = list_offsets(&self.cluster, partitions, start).await?;
        let reset = matches!(start, StartOffset::Earliest | StartOffset::Latest).then_some(start);
        self.assign_at(offsets, reset);
        Ok(())
    }

    /// Adds partitions to the assignment, positioned at `start`. Partitions that are already assigned keep their
    /// positions.
    pub async fn add(&mut self, partitions: &[TopicPartition], start: StartOffset) -> Result<(), ClientError> {
        let new: Vec<_> = partitions
            .iter()
            .filter(|topic_partition| !self.positions.contains_key(*topic_partition))
            .cloned()
            .collect();
        let offsets = list_offsets(&self.cluster, &new, start).await?;
        let position_at =
            |(topic_partition, fetch_offset)| (topic_partition, Position { fetch_offset, end_offset: None });
        self.positions.extend(offsets.into_iter().map(position_at));
        Ok(())
    }

    /// Replaces the assignment with these partitions and offsets. An out-of-range offset is reset to `reset`, or is an
    /// error if `reset` is `None`.
    pub fn assign_at(&mut self, offsets: BTreeMap<TopicPartition, i64>, reset: Option<StartOffset>) {
        let position_at = |fetch_offset| Position { fetch_offset, end_offset: None };
        self.positions =
            offsets.into_iter().map(|(topic_partition, offset)| (topic_partition, position_at(offset))).collect_map();
        self.reset = reset;
        self.buffered.clear();
        (self.fetches, self.chunks) = (JoinSet::new(), mpsc::channel(1));
        self.in_flight.clear();
        self.retries.reset();
    }

    /// The assigned partitions.
    pub fn assignment(&self) -> impl Iterator<Item = &TopicPartition> {
        self.positions.keys()
    }

    /// Returns, per partition, the offset of the next record that [`Consumer::next`] will return. This is the offset
    /// to commit.
    pub fn positions(&self) -> BTreeMap<TopicPartition, i64> {
        let fetched =
            self.positions.iter().map(|(topic_partition, position)| (topic_partition.clone(), position.fetch_offset));
        let mut positions = fetched.collect_map();
        for record in self.buffered.iter().rev() {
            positions.insert(TopicPartition::new(record.topic.clone(), record.partition), record.offset);
        }
        positions
    }

    /// Whether all records up to each partition's last known end offset have been returned.
    pub fn is_caught_up(&self) -> bool {
        let at_end = |position: &Position| position.end_offset.is_some_and(|end| position.fetch_offset >= end);
        self.buffered.is_empty() && self.positions.values().all(at_end)
    }

    /// Returns the next record, or `None` if none arrives within `wait`. Retriable errors are retried with fresh
    /// metadata. Cancel safe: no record is lost.
    pub async fn next(&mut self, wait: Duration) -> Result<Option<FetchedRecord>, ClientError> {
        let deadline = Instant::now() + wait;
        while self.buffered.is_empty() {
            if let Err(failure) = self.send_fetches().await {
                self.recover(failure).await?;
                continue;
            }
            match timeout_at(deadline, self.next_chunk()).await {
                Ok(Some(chunk)) => self.handle_chunk(chunk).await?,
                // The next iteration sends a new fetch.
                Ok(None) => self.in_flight.clear(),
                Err(_) => return Ok(None),
            }
        }
        Ok(self.buffered.pop_front())
    }

    /// Makes the last record returned the next one again.
    pub(crate) fn put_back(&mut self, record: FetchedRecord) {
        self.buffered.push_front(record);
    }

    /// Returns `None` if a fetch task has panicked.
    async fn next_chunk(&mut self) -> Option<FetchChunk> {
        loop {
            tokio::select! {
                biased;
                Some(joined) = self.fetches.join_next() => joined.ok()?,
                chunk = self.chunks.1.recv() => return chunk,
            }
        }
    }

    /// Sends a fetch to every leader that has none in flight.
    async fn send_fetches(&mut self) -> Result<(), ClientError> {
        let mut by_leader: BTreeMap<i32, Vec<FetchTarget>> = BTreeMap::new();
        for (topic_partition, position) in &self.positions {
            let topic = self.cluster.cached_topic(&topic_partition.topic).await?;
            let leader = topic.leader(topic_partition.partition)?;
            let target = FetchTarget { topic, partition: topic_partition.partition, offset: position.fetch_offset };
            by_leader.entry(leader).or_default().push(target);
        }
        let (isolation, max_bytes) = (self.isolation, response_max_bytes(by_leader.len()));
        for (leader, mut targets) in by_leader {
            if self.in_flight.insert(leader) {
                let last_served = self.last_served.remove(&leader);
                let served = targets.partition_point(|target| Some(target.topic_partition()) <= last_served);
                targets.rotate_left(served);
                let fetch = Fetch { leader, targets, isolation, wait: FETCH_WAIT, max_bytes };
                self.fetches.spawn(fetch.run(self.cluster.clone(), self.chunks.0.clone()));
            }
        }
        Ok(())
    }

    async fn handle_chunk(&mut self, FetchChunk { leader, partitions, end }: FetchChunk) -> Result<(), ClientError> {
        if let Some(end) = end {
            self.in_flight.remove(&leader);
            match end {
                Ok(last_served) => self.last_served.extend(last_served.map(|partition| (leader, partition))),
                Err(failure) => return self.recover(failure).await,
            }
        }
        let mut failures = Vec::new();
        for (topic_partition, result) in partitions {
            match (self.positions.get_mut(&topic_partition), result) {
                (Some(position), Ok(fetched)) if position.fetch_offset == fetched.offsets.start => {
                    position.fetch_offset = fetched.offsets.end;
                    position.end_offset = Some(fetched.end_offset);
                    self.buffered.extend(fetched.records);
                }
                (Some(_), Err(failure)) => failures.push((topic_partition, failure)),
                // The partition was unassigned or repositioned after the fetch was sent.
                _ => {}
            }
        }
        if failures.is_empty() {
            self.retries.reset();
        }
        let mut retriable = None;
        for (topic_partition, failure) in failures {
            match self.reset {
                Some(start) if failure.code() == Some(ErrorCode::OFFSET_OUT_OF_RANGE) => {
                    self.reset_position(topic_partition, start).await?;
                }
                _ if failure.is_retriable() => retriable = Some(failure),
                _ => self.recover(failure).await?,
            }
        }
        // One response counts as one attempt, however many of its partitions have moved.
        if let Some(failure) = retriable {
            self.recover(failure).await?;
        }
        Ok(())
    }

    async fn reset_position(&mut self, topic_partition: TopicPartition, start: StartOffset) -> Result<(), ClientError> {
        let found = list_offsets(&self.cluster, std::slice::from_ref(&topic_partition), start).await?;
        if let (Some(position), Some(offset)) = (self.positions.get_mut(&topic_partition), found.get(&topic_partition))
        {
            tracing::warn!(place = %topic_partition, from = position.fetch_offset, to = offset, "offset out of range; resetting position");
            *position = Position { fetch_offset: *offset, end_offset: None };
        }
        Ok(())
    }

    /// Invalidates the cached metadata and backs off. Returns the error if it is not retriable.
    async fn recover(&mut self, failure: ClientError) -> Result<(), ClientError> {
        // Invalidate the metadata before the backoff, because this future may be dropped during the backoff sleep.
        self.positions.keys().for_each(|topic_partition| self.cluster.invalidate_topic(&topic_partition.topic));
        self.retries.after(failure).await
    }
}
