//! The catalog of named workloads.

mod clusters;
mod files;
mod growth;
mod shapes;
mod tls;

use std::time::Duration;

use client::Acks;
use load::{ProducerSettings, RunLength, StartPosition, Workload};
use protocol::records::Codec;

use crate::clusters::Part;
use crate::contender::Contender;
use crate::drivers::{Drive, Task, Tool};
use crate::tls::OverTls;
use shapes::{catch_up, cold, core, end_to_end, produce, readers, row, scene, writers};

pub(crate) use files::from_file;
pub(crate) use shapes::{NAME, backlog};

pub(crate) const START: &str = "start to first acknowledged produce";
pub(crate) const LARGE: &str = "produce 64 KB batches, acks=1";
pub(crate) const LARGEST: &str = "produce 1 MB batches, acks=1";
pub(crate) const DURABLE_1: &str = "produce 64 KB batches, acks=all, 1 producer";
pub(crate) const DURABLE_4: &str = "produce 64 KB batches, acks=all, 4 producers";
pub(crate) const DURABLE_16: &str = "produce 64 KB batches, acks=all, 16 producers";
pub(crate) const SMALL: &str = "produce single 1 KB records, acks=1";
pub(crate) const SMALLEST: &str = "produce single 100 B records, acks=1";
pub(crate) const BATCHED: &str = "produce 100 B records in 16 KB batches, acks=1";
pub(crate) const CATCH_UP: &str = "catch up, 1 consumer, 1 partition";
pub(crate) const CATCH_UP_WIDE: &str = "catch up, 1 consumer, 100 partitions";
pub(crate) const CATCH_UP_MANY: &str = "catch up, 16 consumers, 1 partition";
pub(crate) const CATCH_UP_MANY_WIDE: &str = "catch up, 16 consumers, 100 partitions";
pub(crate) const CATCH_UP_COLD: &str = "catch up, 1 consumer, 1 partition, from the disk";
pub(crate) const TAIL: &str = "1 producer at 50 MB/s, 3 groups at its heels";
pub(crate) const PACED: &str = "10,000 records of 1 KB a second, acks=all, end to end";
pub(crate) const MILLION: &str = "1,000,000 records of 100 B a second, produced and consumed";
pub(crate) const THOUSAND_PARTITIONS: &str = "1,000 partitions, a record each";
pub(crate) const TRANSACTIONS: &str = "transactions of 100 records on 4 partitions, 16 producers";
pub(crate) const TRANSACTIONS_ALONE: &str = "transactions of 100 records on 4 partitions, 1 producer";
pub(crate) const TRANSACTIONAL_IDS: &str = "100,000 transactional ids";
pub(crate) const TLS_LARGE: &str = "over TLS, 64 KB batches, acks=1";
pub(crate) const TLS_CONSUME: &str = "over TLS, consume 64 KB batches";
pub(crate) const TLS_SMALL: &str = "over TLS, single 1 KB records, acks=1";
pub(crate) const TLS_NEW: &str = "over TLS, connect, ApiVersions, close";
pub(crate) const TLS_RESUMED: &str = "over TLS, the same with the session before";
pub(crate) const TLS_IDLE: &str = "over TLS, clients that do nothing";
pub(crate) const THREE_LARGE: &str = "three brokers, 64 KB batches";
/// The workload that uses the most memory.
pub(crate) const HEAVIEST: &str = MILLION;

const KIB: usize = 1024;
const MB: usize = 1_000_000;
/// Bytes that third-party consumers read.
const BACKLOG: u64 = 1 << 30;

/// A named workload.
#[derive(Clone)]
pub(crate) struct Row {
    pub(crate) name: String,
    pub(crate) group: Group,
    pub(crate) kind: Kind,
    /// Whether the workload runs by default.
    pub(crate) is_core: bool,
    /// Whether the workload needs a newly started contender.
    pub(crate) is_fresh: bool,
}

/// A category of workloads.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Group {
    /// Produce and consume.
    Records,
    /// Non-streaming scenarios.
    Scenes,
    /// A single broker with TLS.
    Tls,
    /// A three-broker cluster.
    Clusters,
    /// Scaling with partitions, connections and data.
    Growth,
    /// Third-party clients.
    Drivers,
    /// Workload files.
    Files,
}

/// How a workload is measured.
#[derive(Clone)]
pub(crate) enum Kind {
    /// Produce and consume.
    Load(Box<Workload>),
    /// Time from broker start to the first acknowledged record.
    Start,
    /// Time from restart after a kill until all partitions accept records.
    Restart {
        gigabytes: u32,
    },
    /// Consumes the records that `backlog` produced: once from disk if `cold`, otherwise repeatedly.
    CatchUp {
        backlog: Box<Workload>,
        read: Box<Workload>,
        cold: bool,
    },
    /// A third-party client.
    Drive(Drive),
    ThousandPartitions,
    TopicStorm,
    WideMetadata,
    Rebalance,
    IdleConnections,
    Transactions {
        producers: usize,
        seconds: f64,
    },
    TransactionalIds,
    /// Runs on a separate broker with TLS.
    Tls(OverTls),
    /// Runs on a separate three-broker cluster.
    Three(Part),
}

impl Group {
    pub(crate) fn name(self) -> &'static str {
        match self {
            Group::Records => "records",
            Group::Scenes => "scenes",
            Group::Tls => "tls",
            Group::Clusters => "clusters",
            Group::Growth => "growth",
            Group::Drivers => "drivers",
            Group::Files => "files",
        }
    }
}

impl Row {
    /// Whether `word` is this workload's group or a substring of its name.
    pub(crate) fn is_meant(&self, word: &str) -> bool {
        self.group.name() == word || self.name.contains(word)
    }

    /// Whether the workload applies to the contender.
    ///
    /// The baseline server has no groups, producer IDs or realistic topics, uses a thread per client and supports only
    /// Ottla's client. Nisshi runs only the startup and plain record workloads.
    pub(crate) fn is_for(&self, contender: Contender) -> bool {
        let is_plain = match &self.kind {
            Kind::Load(workload) => {
                let is_numbered = workload.produce.as_ref().is_some_and(|produce| produce.idempotent);
                !is_numbered && workload.consume.is_none_or(|consume| !consume.joins_group)
            }
            Kind::CatchUp { .. } => true,
            Kind::Tls(what) => !matches!(what, OverTls::Idle),
            _ => false,
        };
        match (contender, &self.kind) {
            // This benchmark writes Ottla's data files directly.
            (_, Kind::Restart { .. }) => contender == Contender::Ottla,
            (Contender::OttlaKafkaMode, _) => self.waits_for_disk(),
            (Contender::Nisshi, Kind::Start) => true,
            (Contender::Nisshi, _) => is_plain && self.group == Group::Records,
            (Contender::Limit, _) => is_plain,
            (Contender::Ottla | Contender::Kafka | Contender::Kafka512m, _) => true,
        }
    }

    /// Whether flushing can delay responses. If not, Ottla's two durability modes behave identically.
    fn waits_for_disk(&self) -> bool {
        match &self.kind {
            Kind::Load(workload) => workload.produce.as_ref().is_some_and(|produce| produce.acks == Acks::All),
            Kind::Drive(Drive { task, .. }) => matches!(task, Task::Produce { acks: "all", .. }),
            Kind::Transactions { .. } | Kind::Three(_) => true,
            _ => false,
        }
    }

    /// Estimated duration, including setup.
    pub(crate) fn estimate(&self) -> Duration {
        let seconds = match &self.kind {
            Kind::Load(workload) => match workload.length {
                RunLength::Time(length) => (workload.warmup + length).as_secs_f64() + 0.5,
                RunLength::Records(_) | RunLength::Everything => 5.0,
            },
            Kind::CatchUp { read, .. } => match read.length {
                RunLength::Time(length) => (read.warmup + length).as_secs_f64() + 2.0,
                RunLength::Records(_) | RunLength::Everything => 4.0,
            },
            Kind::Drive(Drive { task: Task::Produce { seconds, .. }, .. }) => 1.5 * seconds + 4.0,
            Kind::Drive(_) => 12.0,
            Kind::Transactions { seconds, .. } => 1.5 * seconds + 1.0,
            Kind::TransactionalIds => 30.0,
            Kind::Tls(what) => what.estimate().as_secs_f64(),
            Kind::Three(part) => part.estimate().as_secs_f64(),
            Kind::Start => 0.1,
            Kind::Restart { .. } => 1.0,
            Kind::ThousandPartitions | Kind::IdleConnections => 3.0,
            Kind::TopicStorm | Kind::WideMetadata | Kind::Rebalance => 8.0,
        };
        Duration::from_secs_f64(seconds)
    }

    /// Minimum number of file descriptors that the client and the broker each need.
    pub(crate) fn descriptors(&self) -> u64 {
        const OTHERS: u64 = 500;
        match &self.kind {
            Kind::Load(workload) => {
                let partitions = workload.topics.create.as_ref().map_or(1, |create| create.partitions.unsigned_abs());
                let writers = workload.produce.as_ref().map_or(0, |produce| produce.connections);
                // Some brokers keep a separate file open for a log and for each index.
                let topics = workload.topics.names.len() as u64;
                OTHERS + topics * (u64::from(partitions) + writers as u64)
            }
            Kind::IdleConnections => OTHERS + crate::scenes::IDLE_CONNECTIONS as u64,
            Kind::Tls(OverTls::Idle) => OTHERS + crate::tls::CONNECTIONS as u64,
            Kind::WideMetadata | Kind::ThousandPartitions => OTHERS + 5000,
            _ => OTHERS,
        }
    }
}

/// Returns all workloads in execution order. `seconds` is the measurement time of each.
pub(crate) fn rows(seconds: f64) -> Vec<Row> {
    let mut rows = streams(seconds);
    rows.extend(scenes(seconds));
    rows.extend(tls::rows(seconds));
    rows.extend(clusters::rows(seconds));
    rows.extend(growth::rows(seconds));
    rows.extend(drivers(seconds));
    rows.extend(files::example(seconds));
    rows
}

fn streams(seconds: f64) -> Vec<Row> {
    let large = |acks| writers(4, KIB, 64 * KIB, acks);
    let medium = |acks| writers(4, KIB, 16 * KIB, acks);
    let paced = ProducerSettings { rate: Some(10_000.0), pre_encoded: false, ..writers(1, KIB, 16 * KIB, Acks::All) };
    let tail = ProducerSettings { rate: Some(50_000.0), ..writers(1, KIB, 64 * KIB, Acks::Leader) };
    let million = ProducerSettings {
        rate: Some(1e6),
        linger: Duration::from_millis(5),
        ..writers(4, 100, 64 * KIB, Acks::Leader)
    };
    let at_heels =
        |name: &str, groups| end_to_end(name, 12, tail.clone(), readers(groups, StartPosition::Latest), seconds);
    let mut rows = vec![
        core(produce(LARGE, 12, large(Acks::Leader), seconds)),
        core(produce(LARGEST, 12, writers(4, KIB, MB, Acks::Leader), seconds)),
        core(produce(DURABLE_1, 12, writers(1, KIB, 64 * KIB, Acks::All), seconds)),
        core(produce(DURABLE_4, 12, large(Acks::All), seconds)),
        core(produce(DURABLE_16, 12, writers(16, KIB, 64 * KIB, Acks::All), seconds)),
        core(produce(SMALL, 16, writers(16, KIB, 1, Acks::Leader), seconds)),
        core(produce(SMALLEST, 16, writers(16, 100, 1, Acks::Leader), seconds)),
        core(produce(BATCHED, 12, writers(4, 100, 16 * KIB, Acks::Leader), seconds)),
        core(catch_up(CATCH_UP, (1, 1), seconds)),
        core(catch_up(CATCH_UP_WIDE, (1, 100), seconds)),
        core(catch_up(CATCH_UP_MANY, (16, 1), seconds)),
        core(catch_up(CATCH_UP_MANY_WIDE, (16, 100), seconds)),
        core(cold(CATCH_UP_COLD, (1, 1))),
        cold("catch up, 1 consumer, 100 partitions, from the disk", (1, 100)),
        cold("catch up, 16 consumers, 1 partition, from the disk", (16, 1)),
        cold("catch up, 16 consumers, 100 partitions, from the disk", (16, 100)),
        core(at_heels(TAIL, 3)),
        core(end_to_end(PACED, 12, paced, readers(1, StartPosition::Latest), 2.0 * seconds)),
        core(end_to_end(MILLION, 12, million, readers(1, StartPosition::Latest), 2.0 * seconds)),
        core(scene(THOUSAND_PARTITIONS, Kind::ThousandPartitions)),
        at_heels("1 producer at 50 MB/s, 1 group at its heels", 1),
        at_heels("1 producer at 50 MB/s, 10 groups at its heels", 10),
        produce("produce 64 KB batches, acks=0, 12 partitions", 12, large(Acks::None), seconds),
        produce("produce 16 KB batches, acks=0, 12 partitions", 12, medium(Acks::None), seconds),
        produce("produce 16 KB batches, acks=1, 12 partitions", 12, medium(Acks::Leader), seconds),
        produce("produce 16 KB batches, acks=all, 12 partitions", 12, medium(Acks::All), seconds),
        produce("produce 100 B records in 64 KB batches, acks=1", 12, writers(4, 100, 64 * KIB, Acks::Leader), seconds),
        produce("produce single 1 KB records, acks=0", 16, writers(16, KIB, 1, Acks::None), seconds),
        produce("produce single 1 KB records, acks=all", 16, writers(16, KIB, 1, Acks::All), seconds),
    ];
    for (name, codec) in [("gzip", Codec::Gzip), ("snappy", Codec::Snappy), ("lz4", Codec::Lz4), ("zstd", Codec::Zstd)]
    {
        let compressed = ProducerSettings { codec, ..large(Acks::Leader) };
        rows.push(produce(&format!("produce 64 KB batches, {name}, acks=1"), 12, compressed, seconds));
    }
    rows
}

fn scenes(seconds: f64) -> [Row; 8] {
    let transactions = |name, producers| scene(name, Kind::Transactions { producers, seconds });
    [
        Row { is_fresh: true, ..core(scene(START, Kind::Start)) },
        transactions(TRANSACTIONS, 16),
        transactions(TRANSACTIONS_ALONE, 1),
        Row { is_fresh: true, ..scene(TRANSACTIONAL_IDS, Kind::TransactionalIds) },
        scene("200 topics created and deleted", Kind::TopicStorm),
        scene("metadata of 5,000 partitions", Kind::WideMetadata),
        scene("50 members join a group, 500 partitions", Kind::Rebalance),
        scene("1,000 idle connections", Kind::IdleConnections),
    ]
}

fn drivers(seconds: f64) -> Vec<Row> {
    let drive = |name: &str, tool, task| {
        let name = match tool {
            Tool::Librdkafka => format!("librdkafka: {name}"),
            Tool::JavaTools => format!("Kafka's perf tools: {name}"),
        };
        Row { group: Group::Drivers, ..row(&name, Kind::Drive(Drive { tool, task })) }
    };
    let mut rows = Vec::new();
    for tool in [Tool::Librdkafka, Tool::JavaTools] {
        let produce = |value_bytes, acks, rate| Task::Produce { value_bytes, acks, seconds, rate };
        rows.extend([
            drive("produce 1 KB, acks=all", tool, produce(1024, "all", None)),
            drive("produce 100 B, acks=1", tool, produce(100, "1", None)),
            drive("produce 10,000 of 1 KB a second, acks=all", tool, produce(1024, "all", Some(10_000))),
            drive("consume 1 KB", tool, Task::Consume { bytes: BACKLOG }),
        ]);
    }
    rows
}

#[cfg(test)]
mod tests {
    use std::collections::BTreeSet;

    use super::*;

    #[test]
    fn every_workload_has_a_name_of_its_own_and_can_be_done() {
        let rows = rows(1.0);
        let names: BTreeSet<&str> = rows.iter().map(|row| row.name.as_str()).collect();
        assert_eq!(names.len(), rows.len());
        for row in &rows {
            assert!(row.is_for(Contender::Ottla) && row.estimate() > Duration::ZERO);
            match &row.kind {
                Kind::Load(workload) => workload.check().unwrap_or_else(|error| panic!("{}: {error}", row.name)),
                Kind::CatchUp { backlog, read, .. } => {
                    backlog.check().unwrap();
                    read.check().unwrap();
                }
                Kind::Three(Part::Load(workload)) | Kind::Tls(OverTls::Load(workload)) => workload.check().unwrap(),
                _ => {}
            }
        }
    }

    #[test]
    fn words_are_groups_or_parts_of_names() {
        let rows = rows(1.0);
        let meant = |word| rows.iter().filter(|row| row.is_meant(word)).count();
        assert_eq!((meant("growth"), meant("scenes"), meant("drivers"), meant("librdkafka")), (15, 9, 8, 4));
        assert_eq!((meant("tls"), meant(PACED), meant("no such thing")), (6, 1, 0));
    }

    #[test]
    fn what_the_limit_cannot_do_is_not_asked_of_it() {
        let rows = rows(1.0);
        let is_for_it =
            |word: &str| rows.iter().filter(|row| row.is_meant(word)).any(|row| row.is_for(Contender::Limit));
        assert!(is_for_it("growth") && is_for_it(CATCH_UP) && is_for_it(MILLION) && is_for_it(TLS_NEW));
        assert!(!is_for_it(TLS_IDLE) && !is_for_it("scenes") && !is_for_it("drivers") && !is_for_it("files"));
    }
}
