//! Opens the producer and consumer connections before a run starts.

use std::collections::BTreeMap;
use std::sync::Arc;

use client::{
    ClientError, Cluster, GroupConfig, GroupConsumer, StartOffset, Target, TopicMetadata, TopicPartition, list_offsets,
};
use protocol::messages::fetch::FetchRequest;
use protocol::messages::produce::ProduceRequest;
use tokio::sync::watch;

use crate::CLIENT_ID;
use crate::clock::{Clock, nanos};
use crate::connection::RawConnection;
use crate::consumer::Reader;
use crate::error::LoadError;
use crate::fetch_session::{FetchPosition, FetchSession};
use crate::group_member::GroupMember;
use crate::leader_routing::Routes;
use crate::payload::{Keys, ValuePool};
use crate::produce_encoder::{ProduceEncoder, ProduceSettings};
use crate::producer::Sender;
use crate::rate_search::TargetRate;
use crate::schedule::{Schedule, SchedulePlan};
use crate::stats::StatsCollector;
use crate::topics::by_leader;
use crate::workload::{ConsumerSettings, ProducerSettings, RunLength, StartPosition, Workload};

/// The last Produce and Fetch version that identifies topics by name instead of ID (KIP-516).
const LAST_NAME_VERSION: i16 = 12;
/// The size of a batch header, and below it the size of each record's fields other than its key and value.
const BATCH_OVERHEAD: usize = 61;
const RECORD_OVERHEAD: usize = 12;
/// The size of every key.
const KEY_BYTES: usize = 12;

/// The state shared by all connections of a run.
pub(crate) struct RunContext<'a> {
    pub(crate) target: &'a Target,
    pub(crate) cluster: Cluster,
    pub(crate) topics: Vec<Arc<TopicMetadata>>,
    pub(crate) clock: Arc<Clock>,
    pub(crate) produced: Arc<StatsCollector>,
    pub(crate) consumed: Arc<StatsCollector>,
    /// The prefix that identifies this run's records, if end-to-end latency is measured.
    pub(crate) run_marker: Option<[u8; 8]>,
}

/// A producer connection and its share of the load, from 0 to 1.
pub(crate) struct WeightedSender {
    pub(crate) sender: Sender,
    share: f64,
}

impl RunContext<'_> {
    /// Opens the producers' connections.
    pub(crate) async fn senders(&self, produce: &ProducerSettings) -> Result<Vec<WeightedSender>, LoadError> {
        let mut senders = Vec::new();
        for topic in &self.topics {
            for _ in 0..produce.connections {
                for (leader, partitions) in by_leader(topic) {
                    let topic_share = partitions.len() as f64 / topic.partitions.len() as f64;
                    let share = topic_share / (produce.connections * self.topics.len()) as f64;
                    let sender = self.sender(produce, topic, leader, partitions, senders.len()).await?;
                    senders.push(WeightedSender { sender, share });
                }
            }
        }
        Ok(senders)
    }

    async fn sender(
        &self,
        produce: &ProducerSettings,
        topic: &Arc<TopicMetadata>,
        leader: i32,
        mut partitions: Vec<i32>,
        number: usize,
    ) -> Result<Sender, LoadError> {
        let keys = Keys::distribute(produce, &mut partitions, topic.partition_count())?;
        // Stagger the connections so that they start with different partitions.
        let first = number % partitions.len();
        let keys = keys.map(|keys| keys.rotated_to(first));
        partitions.rotate_left(first);
        let max_version = version_limit(topic, produce.max_version);
        let settings = ProduceSettings {
            topic: Arc::clone(topic),
            version: self.cluster.broker(leader).await?.version_up_to::<ProduceRequest>(max_version)?,
            acks: produce.acks.on_wire(),
            codec: produce.codec,
            is_pre_encoded: produce.pre_encoded,
        };
        let address = self.address(leader)?;
        let value_pool = ValuePool::new(&produce.values, number as u64, self.run_marker);
        let connection = RawConnection::connect(&address, self.cluster.security()).await?;
        let mut sender = Sender {
            routes: Routes::single(address, connection, partitions.len()),
            encoder: ProduceEncoder::new(settings, partitions, value_pool, keys),
            in_flight_max: produce.in_flight,
            cluster: Some(self.cluster.clone()),
            is_idempotent: produce.idempotent,
            record_bytes: record_bytes(produce) as u64,
            clock: Arc::clone(&self.clock),
            meter: self.produced.meter(number),
        };
        sender.init_producer_id().await?;
        Ok(sender)
    }

    /// Opens the connections of consumers with manually assigned partitions.
    pub(crate) async fn readers(
        &self,
        consume: &ConsumerSettings,
        has_producer: bool,
        stops_at_end: bool,
    ) -> Result<Vec<Reader>, LoadError> {
        let mut readers = Vec::new();
        for topic in &self.topics {
            let partitions_to_read: Vec<TopicPartition> = topic.all_partitions().collect();
            let end_offsets = list_offsets(&self.cluster, &partitions_to_read, StartOffset::Latest).await?;
            let start_offsets = match consume.start {
                StartPosition::Earliest if !has_producer => {
                    list_offsets(&self.cluster, &partitions_to_read, StartOffset::Earliest).await?
                }
                StartPosition::Earliest | StartPosition::Latest => end_offsets.clone(),
            };
            let position = |partition: i32| {
                let topic_partition = TopicPartition::new(Arc::clone(&topic.name), partition);
                let until = end_offsets.get(&topic_partition).copied().filter(|_| stops_at_end || consume.repeats);
                FetchPosition {
                    partition,
                    offset: start_offsets.get(&topic_partition).copied().unwrap_or(0),
                    end_offset: until,
                }
            };
            for number in 0..consume.groups * consume.consumers {
                for (leader, partitions) in by_leader(topic) {
                    let consumer_index = number % consume.consumers;
                    let is_assigned = |partition: &i32| *partition as usize % consume.consumers == consumer_index;
                    let positions: Vec<FetchPosition> =
                        partitions.into_iter().filter(is_assigned).map(position).collect();
                    if !positions.is_empty() {
                        readers.push(self.reader(consume, topic, leader, positions, readers.len()).await?);
                    }
                }
            }
        }
        Ok(readers)
    }

    async fn reader(
        &self,
        consume: &ConsumerSettings,
        topic: &Arc<TopicMetadata>,
        leader: i32,
        positions: Vec<FetchPosition>,
        number: usize,
    ) -> Result<Reader, LoadError> {
        let max_version = version_limit(topic, consume.fetch_settings.max_version);
        let version = self.cluster.broker(leader).await?.version_up_to::<FetchRequest>(max_version)?;
        let address = self.address(leader)?;
        let restart_positions = if consume.repeats { positions.clone() } else { Vec::new() };
        Ok(Reader {
            cluster: Some(self.cluster.clone()),
            connection: RawConnection::connect(&address, self.cluster.security()).await?,
            address,
            topic: Arc::clone(topic),
            version,
            positions,
            restart_positions,
            session: FetchSession::default(),
            fetch_settings: consume.fetch_settings,
            run_marker: self.run_marker,
            clock: Arc::clone(&self.clock),
            meter: self.consumed.meter(number),
        })
    }

    /// Creates the group members, each with its own connections as in a real application. Also returns a receiver for
    /// each member's number of assigned partitions.
    pub(crate) async fn members(
        &self,
        consume: &ConsumerSettings,
        has_producer: bool,
    ) -> Result<(Vec<GroupMember>, Vec<watch::Receiver<usize>>), LoadError> {
        let (mut members, mut assigned) = (Vec::new(), Vec::new());
        let start = match consume.start {
            StartPosition::Earliest if !has_producer => StartOffset::Earliest,
            StartPosition::Earliest | StartPosition::Latest => StartOffset::Latest,
        };
        for topic in &self.topics {
            for group in 0..consume.groups {
                let group_id = format!("{CLIENT_ID}-{}-{group}-{:08x}", topic.name, random_u64()? as u32);
                for _ in 0..consume.consumers {
                    let cluster = self.target.connect(CLIENT_ID).await?;
                    let config = GroupConfig { start, ..GroupConfig::new(&group_id, &[&topic.name]) };
                    let (sender, receiver) = watch::channel(0);
                    assigned.push(receiver);
                    members.push(GroupMember {
                        consumer: GroupConsumer::new(&cluster, config),
                        assigned: sender,
                        run_marker: self.run_marker,
                        clock: Arc::clone(&self.clock),
                        meter: self.consumed.meter(members.len()),
                    });
                }
            }
        }
        Ok((members, assigned))
    }

    /// Returns the number of records currently in the topics.
    pub(crate) async fn existing_records(&self) -> Result<u64, LoadError> {
        let mut count = 0;
        for topic in &self.topics {
            let partitions_to_read: Vec<TopicPartition> = topic.all_partitions().collect();
            let first = list_offsets(&self.cluster, &partitions_to_read, StartOffset::Earliest).await?;
            let next: BTreeMap<_, _> = list_offsets(&self.cluster, &partitions_to_read, StartOffset::Latest).await?;
            let record_count =
                |partition| next.get(partition).copied().unwrap_or(0) - first.get(partition).copied().unwrap_or(0);
            count += partitions_to_read.iter().map(|partition| record_count(partition).max(0) as u64).sum::<u64>();
        }
        Ok(count)
    }

    fn address(&self, broker: i32) -> Result<String, ClientError> {
        self.cluster.address(broker).ok_or_else(|| ClientError::NoBroker {
            reason: format!("broker {broker} is a partition leader but is missing from the metadata"),
        })
    }
}

/// Returns the highest Produce or Fetch version to use for `topic`, given the workload's own limit.
fn version_limit(topic: &TopicMetadata, configured: Option<i16>) -> i16 {
    let limit = configured.unwrap_or(i16::MAX);
    if topic.id.is_zero() { limit.min(LAST_NAME_VERSION) } else { limit }
}

/// Builds each connection's send schedule, with the first record due at `start`. The schedules follow `target_rate`, if
/// given.
pub(crate) fn schedules(
    workload: &Workload,
    produce: &ProducerSettings,
    senders: &[WeightedSender],
    start: u64,
    target_rate: Option<&Arc<TargetRate>>,
) -> Vec<Schedule> {
    let measure_from = start + nanos(workload.warmup);
    let mut share_before = 0.0;
    let schedule = |weighted: &WeightedSender| {
        let interval_ns = produce.rate.map(|rate| 1e9 / (rate * weighted.share));
        // Stagger the connections so that their records are not due at the same time.
        let offset_ns = interval_ns.map_or(0.0, |interval_ns| interval_ns * share_before);
        let share_after = share_before + weighted.share;
        let record_limit = match workload.length {
            RunLength::Records(count) => Some(share_of(count, share_after) - share_of(count, share_before)),
            RunLength::Time(_) | RunLength::Everything => None,
        };
        let end = match workload.length {
            RunLength::Time(duration) => Some(measure_from + nanos(duration)),
            RunLength::Records(_) | RunLength::Everything => None,
        };
        share_before = share_after;
        let schedule = Schedule::new(SchedulePlan {
            interval_ns,
            start: start + offset_ns as u64,
            measure_from,
            end,
            record_limit,
            linger_ns: nanos(produce.linger),
            batch_records: records_per_batch(produce),
        });
        match target_rate {
            Some(target_rate) => schedule.with_target_rate(Arc::clone(target_rate), weighted.share),
            None => schedule,
        }
    };
    senders.iter().map(schedule).collect()
}

/// Returns the fraction `share` of `count`. Rounds to the nearest integer, so that no record is lost when
/// floating-point shares add up to slightly less than 1.
fn share_of(count: u64, share: f64) -> u64 {
    (count as f64 * share).round() as u64
}

/// Returns the number of records in a full batch.
fn records_per_batch(produce: &ProducerSettings) -> u32 {
    let records = produce.batch_bytes.saturating_sub(BATCH_OVERHEAD) / (record_bytes(produce) + RECORD_OVERHEAD);
    u32::try_from(records).unwrap_or(u32::MAX).max(1)
}

fn record_bytes(produce: &ProducerSettings) -> usize {
    produce.values.bytes() + if produce.keys > 0 { KEY_BYTES } else { 0 }
}

pub(crate) fn random_u64() -> Result<u64, LoadError> {
    getrandom::u64().map_err(|error| LoadError::System {
        operation: "failed to get random bytes",
        source: std::io::Error::other(error.to_string()),
    })
}
