//! The catalog of named workloads.

mod builders;
mod clusters;
mod defaults;
mod durable;
mod openmessaging;
mod scaling;
mod tls;

use std::time::Duration;

use client::Acks;
use loadgen::{ProducerSettings, RunLength, StartPosition, Workload};
use protocol::records::Codec;

use crate::clusters::ClusterBench;
use crate::contender::Contender;
use crate::drivers::{DriverJob, Task, Tool};
use crate::load_builders::{KIB, consumers_from, producers};
use crate::share_groups::ShareBench;
use crate::tls::TlsBench;
use builders::{benchmark, catch_up, cold_catch_up, core, end_to_end, produce, scenario, share_group};

pub(crate) use openmessaging::from_file;

pub(crate) const START: &str = "start to first acknowledged produce";
pub(crate) const LARGE_BATCHES: &str = "produce 64 KB batches, acks=1";
pub(crate) const LARGEST_BATCHES: &str = "produce 1 MB batches, acks=1";
pub(crate) const DURABLE_1_PRODUCER: &str = "produce 64 KB batches, acks=all, 1 producer";
pub(crate) const DURABLE_4_PRODUCERS: &str = "produce 64 KB batches, acks=all, 4 producers";
pub(crate) const DURABLE_16_PRODUCERS: &str = "produce 64 KB batches, acks=all, 16 producers";
pub(crate) const DURABLE_DEFAULT_BATCHES: &str = "produce 16 KB batches, acks=all, 12 partitions";
pub(crate) const SMALL_REQUESTS: &str = "produce single 1 KB records, acks=1";
pub(crate) const SMALLEST_REQUESTS: &str = "produce single 100 B records, acks=1";
pub(crate) const BATCHED: &str = "produce 100 B records in 16 KB batches, acks=1";
pub(crate) const CATCH_UP: &str = "catch-up read, 1 consumer, 1 partition";
pub(crate) const CATCH_UP_WIDE: &str = "catch-up read, 1 consumer, 100 partitions";
pub(crate) const CATCH_UP_MANY: &str = "catch-up read, 16 consumers, 1 partition";
pub(crate) const CATCH_UP_MANY_WIDE: &str = "catch-up read, 16 consumers, 100 partitions";
pub(crate) const CATCH_UP_COLD: &str = "catch-up read, 1 consumer, 1 partition, from disk";
pub(crate) const SHARE_GROUP: &str = "share group, 1 member, 500 records per fetch";
pub(crate) const SHARE_GROUP_MANY: &str = "share group, 16 members, 500 records per fetch";
pub(crate) const TAIL: &str = "tail read, 1 producer at 50 MB/s, 3 consumer groups";
pub(crate) const PACED: &str = "end to end, 10,000 records/s of 1 KB, acks=all";
pub(crate) const MILLION_RECORDS_PER_SECOND: &str = "end to end, 1,000,000 records/s of 100 B, acks=1";
pub(crate) const THOUSAND_PARTITIONS: &str = "create 1,000 partitions and produce one record to each";
pub(crate) const TRANSACTIONS: &str = "transactions of 100 records on 4 partitions, 16 producers";
pub(crate) const TRANSACTIONS_ONE_PRODUCER: &str = "transactions of 100 records on 4 partitions, 1 producer";
pub(crate) const TRANSACTIONAL_IDS: &str = "100,000 transactional IDs";
pub(crate) const TLS_LARGE: &str = "TLS, produce 64 KB batches, acks=1";
pub(crate) const TLS_CONSUME: &str = "TLS, consume 64 KB batches";
pub(crate) const TLS_SMALL: &str = "TLS, produce single 1 KB records, acks=1";
pub(crate) const TLS_NEW: &str = "TLS, new connections with a full handshake";
pub(crate) const TLS_RESUMED: &str = "TLS, new connections with session resumption";
pub(crate) const TLS_IDLE: &str = "TLS, idle connections";
pub(crate) const CLUSTER_LARGE: &str = "three brokers, produce 64 KB batches";
pub(crate) const JAVA_PRODUCE: &str = "Kafka's perf tools: produce 1 KB, acks=all";
pub(crate) const JAVA_PRODUCE_WIDE: &str = "Kafka's perf tools: produce 1 KB to 200 partitions, acks=all";
pub(crate) const JAVA_PACED: &str = "Kafka's perf tools: produce 10,000 records/s of 1 KB, acks=all";
pub(crate) const LIBRDKAFKA_CONSUME: &str = "librdkafka: consume 1 KB";
pub(crate) const DAPR_CATCH_UP: &str = "catch-up read, Fetch v8 (Dapr), 2 consumers";
pub(crate) const FETCH_V11_CATCH_UP: &str = "catch-up read, Fetch v11, 2 consumers";
pub(crate) const DAPR_PRODUCE: &str = "synchronous produce, Produce v6 (Dapr), 1 KB, acks=all";
pub(crate) const DAPR_PRODUCE_MANY: &str = "synchronous produce, 16 publishers, 1 KB, acks=all";
pub(crate) const PACED_PRODUCE: &str = "produce 1 KB on a schedule, 10,000 per second, acks=all";
pub(crate) const SLOW_DISK: &str = "synchronous produce, 2 ms flush delay, one broker";
pub(crate) const SLOW_DISK_CLUSTER: &str = "synchronous produce, 2 ms flush delay, three brokers";
pub(crate) const SMALL_RECORDS: &str = "produce 100 B records in 64 KB batches, acks=1";
pub(crate) const CLUSTER_SNAPPY: &str = "three brokers, produce 100 B records, snappy, 24 partitions";
pub(crate) const IN_CGROUP: &str = "cgroup with 64 MiB and 0.1 CPU, produce 16 KB batches, acks=all";
/// The workload that uses the most memory.
pub(crate) const MOST_MEMORY_INTENSIVE: &str = MILLION_RECORDS_PER_SECOND;

const MB: usize = 1_000_000;
/// How many bytes a third-party client reads in its consume workload.
const BACKLOG_BYTES: u64 = 1 << 30;

/// A named workload.
#[derive(Clone)]
pub(crate) struct Benchmark {
    pub(crate) name: String,
    pub(crate) group: Group,
    pub(crate) kind: Kind,
    /// Whether the workload runs by default.
    pub(crate) is_core: bool,
    /// Whether the system under test must be restarted before this workload.
    pub(crate) needs_restart: bool,
}

/// A category of workloads.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Group {
    /// Produce and consume.
    Records,
    /// Workloads other than plain produce and consume, such as startup, transactions and rebalances.
    Scenarios,
    /// A single broker with TLS.
    Tls,
    /// A three-broker cluster.
    Clusters,
    /// Scaling with partitions, connections and data.
    Scaling,
    /// Third-party clients.
    Drivers,
    /// Workloads read from OpenMessaging Benchmark files.
    Files,
    /// Workloads that run common clients with their default settings. The workloads in `defaults::SHARED` belong to
    /// this group in addition to their own.
    Defaults,
    /// Durable writes, beside servers that flush too. It shares the workloads in `durable::SHARED` in the same way.
    Durable,
}

/// How a workload is measured.
#[derive(Clone)]
pub(crate) enum Kind {
    /// Produce and consume.
    Load(Box<Workload>),
    /// Like `Load`, on a separate broker in a cgroup with little memory and CPU.
    InCgroup(Box<Workload>),
    /// Like `Load`, on separate processes whose flushes are delayed.
    SlowDisk(Box<Workload>),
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
    /// Consumes a backlog with a share group.
    ShareGroup(ShareBench),
    /// A task that is run by a third-party client.
    Driver(DriverJob),
    ThousandPartitions,
    TopicChurn,
    WideMetadata,
    Rebalance,
    IdleConnections,
    Transactions {
        producers: usize,
        seconds: f64,
    },
    TransactionalIds,
    /// Runs on a separate broker with TLS.
    Tls(TlsBench),
    /// Runs on a separate three-broker cluster.
    Cluster(ClusterBench),
}

impl Group {
    pub(crate) fn name(self) -> &'static str {
        match self {
            Group::Records => "records",
            Group::Scenarios => "scenarios",
            Group::Tls => "tls",
            Group::Clusters => "clusters",
            Group::Scaling => "scaling",
            Group::Drivers => "drivers",
            Group::Files => "files",
            Group::Defaults => "defaults",
            Group::Durable => "durable",
        }
    }

    /// Whether `word` is the group's name or a former name that scripts may still use.
    fn is_named(self, word: &str) -> bool {
        word == self.name() || matches!((self, word), (Group::Scenarios, "scenes") | (Group::Scaling, "growth"))
    }
}

impl Benchmark {
    /// The groups that include this workload.
    pub(crate) fn groups(&self) -> Vec<Group> {
        let sharing = [(Group::Defaults, &defaults::SHARED[..]), (Group::Durable, &durable::SHARED[..])];
        let others = sharing.into_iter().filter(|(_, names)| names.contains(&self.name.as_str()));
        std::iter::once(self.group).chain(others.map(|(group, _)| group)).collect()
    }

    /// Whether `filter` is one of this workload's groups or a substring of its name, with hyphens read as spaces.
    pub(crate) fn matches(&self, filter: &str) -> bool {
        self.groups().into_iter().any(|group| group.is_named(filter))
            || self.name.replace('-', " ").contains(&filter.replace('-', " "))
    }

    /// Whether this workload can run against `contender`.
    ///
    /// The baseline server has no consumer groups, producer IDs or realistic topics, uses a thread per client and
    /// supports only Ottla's client. Nisshi runs only the startup and plain record workloads.
    pub(crate) fn applies_to(&self, contender: Contender) -> bool {
        let is_plain = match &self.kind {
            Kind::Load(workload) => {
                let is_idempotent = workload.produce.as_ref().is_some_and(|produce| produce.idempotent);
                !is_idempotent && workload.consume.is_none_or(|consume| !consume.joins_group)
            }
            Kind::CatchUp { .. } => true,
            Kind::Tls(bench) => !matches!(bench, TlsBench::Idle),
            _ => false,
        };
        match (contender, &self.kind) {
            // This benchmark writes Ottla's data files directly.
            (_, Kind::Restart { .. }) => contender == Contender::Ottla,
            // Only Ottla runs in the cgroup, because Kafka's heap alone exceeds the cgroup's memory limit.
            (_, Kind::InCgroup(_)) => contender == Contender::Ottla,
            (_, Kind::SlowDisk(_)) => matches!(contender, Contender::Ottla | Contender::Sink),
            (Contender::KafkaFlush | Contender::Sink, _) => {
                self.groups().contains(&Group::Durable) && self.waits_for_disk()
            }
            (Contender::OttlaKafkaMode, _) => self.waits_for_disk(),
            (Contender::Nisshi, Kind::Start) => true,
            (Contender::Nisshi, _) => is_plain && self.group == Group::Records,
            (Contender::Baseline, _) => is_plain,
            (Contender::Ottla | Contender::Kafka | Contender::Kafka512m, _) => true,
        }
    }

    /// Whether this workload's responses can wait for a flush to disk. If not, running Ottla again with
    /// `ottla.durability=kafka` would measure the same thing.
    fn waits_for_disk(&self) -> bool {
        match &self.kind {
            Kind::Load(workload) => workload.produce.as_ref().is_some_and(|produce| produce.acks == Acks::All),
            Kind::Driver(DriverJob { task, .. }) => matches!(task, Task::Produce { acks: "all", .. }),
            Kind::Transactions { .. } | Kind::Cluster(_) => true,
            _ => false,
        }
    }

    /// Estimated duration, including setup.
    pub(crate) fn estimate(&self) -> Duration {
        let seconds = match &self.kind {
            Kind::Load(workload) | Kind::InCgroup(workload) | Kind::SlowDisk(workload) => match workload.length {
                RunLength::Time(length) => (workload.warmup + length).as_secs_f64() + 0.5,
                RunLength::Records(_) | RunLength::Everything => 5.0,
            },
            Kind::CatchUp { read, .. } => match read.length {
                RunLength::Time(length) => (read.warmup + length).as_secs_f64() + 2.0,
                RunLength::Records(_) | RunLength::Everything => 4.0,
            },
            Kind::Driver(DriverJob { task: Task::Produce { seconds, .. }, .. }) => 1.5 * seconds + 4.0,
            Kind::ShareGroup(bench) => 2.0 * bench.seconds + 3.0,
            Kind::Driver(_) => 12.0,
            Kind::Transactions { seconds, .. } => 1.5 * seconds + 1.0,
            Kind::TransactionalIds => 30.0,
            Kind::Tls(bench) => bench.estimate().as_secs_f64(),
            Kind::Cluster(bench) => bench.estimate().as_secs_f64(),
            Kind::Start => 0.1,
            Kind::Restart { .. } => 1.0,
            Kind::ThousandPartitions | Kind::IdleConnections => 3.0,
            Kind::TopicChurn | Kind::WideMetadata | Kind::Rebalance => 8.0,
        };
        Duration::from_secs_f64(seconds)
    }

    /// Minimum number of file descriptors that the client and the broker each need.
    pub(crate) fn required_fds(&self) -> u64 {
        const BASE_FDS: u64 = 500;
        match &self.kind {
            Kind::Load(workload) => {
                let partitions = workload.topics.create.as_ref().map_or(1, |create| create.partitions.unsigned_abs());
                let writers = workload.produce.as_ref().map_or(0, |produce| produce.connections);
                // Allow one descriptor per partition and one per producer connection for each topic.
                let topics = workload.topics.names.len() as u64;
                BASE_FDS + topics * (u64::from(partitions) + writers as u64)
            }
            Kind::Driver(job) => BASE_FDS + u64::from(job.partitions.unsigned_abs()),
            Kind::IdleConnections => BASE_FDS + crate::scale_benchmarks::IDLE_CONNECTIONS as u64,
            Kind::Tls(TlsBench::Idle) => BASE_FDS + crate::tls::CONNECTIONS as u64,
            Kind::WideMetadata | Kind::ThousandPartitions => BASE_FDS + 5000,
            _ => BASE_FDS,
        }
    }
}

/// Returns all workloads in execution order. `seconds` is the measurement time of each.
pub(crate) fn benchmarks(seconds: f64) -> Vec<Benchmark> {
    let mut benchmarks = streams(seconds);
    benchmarks.extend(scenarios(seconds));
    benchmarks.extend(tls::benchmarks(seconds));
    benchmarks.extend(clusters::benchmarks(seconds));
    benchmarks.extend(scaling::benchmarks(seconds));
    benchmarks.extend(drivers(seconds));
    benchmarks.extend(defaults::benchmarks(seconds));
    benchmarks.extend(durable::benchmarks(seconds));
    benchmarks.extend(openmessaging::example(seconds));
    benchmarks
}

fn streams(seconds: f64) -> Vec<Benchmark> {
    let large = |acks| producers(4, KIB, 64 * KIB, acks);
    let medium = |acks| producers(4, KIB, 16 * KIB, acks);
    let paced = ProducerSettings { rate: Some(10_000.0), pre_encoded: false, ..producers(1, KIB, 16 * KIB, Acks::All) };
    let tail = ProducerSettings { rate: Some(50_000.0), ..producers(1, KIB, 64 * KIB, Acks::Leader) };
    let million = ProducerSettings {
        rate: Some(1e6),
        linger: Duration::from_millis(5),
        ..producers(4, 100, 64 * KIB, Acks::Leader)
    };
    let tailing =
        |name: &str, groups| end_to_end(name, 12, tail.clone(), consumers_from(groups, StartPosition::Latest), seconds);
    let mut benchmarks = vec![
        core(produce(LARGE_BATCHES, 12, large(Acks::Leader), seconds)),
        core(produce(LARGEST_BATCHES, 12, producers(4, KIB, MB, Acks::Leader), seconds)),
        core(produce(DURABLE_1_PRODUCER, 12, producers(1, KIB, 64 * KIB, Acks::All), seconds)),
        core(produce(DURABLE_4_PRODUCERS, 12, large(Acks::All), seconds)),
        core(produce(DURABLE_16_PRODUCERS, 12, producers(16, KIB, 64 * KIB, Acks::All), seconds)),
        core(produce(SMALL_REQUESTS, 16, producers(16, KIB, 1, Acks::Leader), seconds)),
        core(produce(SMALLEST_REQUESTS, 16, producers(16, 100, 1, Acks::Leader), seconds)),
        core(produce(BATCHED, 12, producers(4, 100, 16 * KIB, Acks::Leader), seconds)),
        core(catch_up(CATCH_UP, 1, 1, seconds)),
        core(catch_up(CATCH_UP_WIDE, 1, 100, seconds)),
        core(catch_up(CATCH_UP_MANY, 16, 1, seconds)),
        core(catch_up(CATCH_UP_MANY_WIDE, 16, 100, seconds)),
        core(cold_catch_up(CATCH_UP_COLD, 1, 1)),
        cold_catch_up("catch-up read, 1 consumer, 100 partitions, from disk", 1, 100),
        cold_catch_up("catch-up read, 16 consumers, 1 partition, from disk", 16, 1),
        cold_catch_up("catch-up read, 16 consumers, 100 partitions, from disk", 16, 100),
        share_group(SHARE_GROUP, 1, 500, seconds),
        share_group(SHARE_GROUP_MANY, 16, 500, seconds),
        share_group("share group, 1 member, 2,000 records per fetch", 1, 2000, seconds),
        core(tailing(TAIL, 3)),
        core(end_to_end(PACED, 12, paced, consumers_from(1, StartPosition::Latest), 2.0 * seconds)),
        core(end_to_end(
            MILLION_RECORDS_PER_SECOND,
            12,
            million,
            consumers_from(1, StartPosition::Latest),
            2.0 * seconds,
        )),
        core(scenario(THOUSAND_PARTITIONS, Kind::ThousandPartitions)),
        tailing("tail read, 1 producer at 50 MB/s, 1 consumer group", 1),
        tailing("tail read, 1 producer at 50 MB/s, 10 consumer groups", 10),
        produce("produce 64 KB batches, acks=0, 12 partitions", 12, large(Acks::None), seconds),
        produce("produce 16 KB batches, acks=0, 12 partitions", 12, medium(Acks::None), seconds),
        produce("produce 16 KB batches, acks=1, 12 partitions", 12, medium(Acks::Leader), seconds),
        produce(DURABLE_DEFAULT_BATCHES, 12, medium(Acks::All), seconds),
        produce(SMALL_RECORDS, 12, producers(4, 100, 64 * KIB, Acks::Leader), seconds),
        produce("produce single 1 KB records, acks=0", 16, producers(16, KIB, 1, Acks::None), seconds),
        produce("produce single 1 KB records, acks=all", 16, producers(16, KIB, 1, Acks::All), seconds),
    ];
    for (name, codec) in [("gzip", Codec::Gzip), ("snappy", Codec::Snappy), ("lz4", Codec::Lz4), ("zstd", Codec::Zstd)]
    {
        let compressed = ProducerSettings { codec, ..large(Acks::Leader) };
        benchmarks.push(produce(&format!("produce 64 KB batches, {name}, acks=1"), 12, compressed, seconds));
    }
    benchmarks
}

fn scenarios(seconds: f64) -> [Benchmark; 8] {
    let transactions = |name, producers| scenario(name, Kind::Transactions { producers, seconds });
    [
        Benchmark { needs_restart: true, ..core(scenario(START, Kind::Start)) },
        transactions(TRANSACTIONS, 16),
        transactions(TRANSACTIONS_ONE_PRODUCER, 1),
        Benchmark { needs_restart: true, ..scenario(TRANSACTIONAL_IDS, Kind::TransactionalIds) },
        scenario("create and delete 200 topics", Kind::TopicChurn),
        scenario("metadata of 5,000 partitions", Kind::WideMetadata),
        scenario("rebalance of 50 members, 500 partitions", Kind::Rebalance),
        scenario("1,000 idle connections", Kind::IdleConnections),
    ]
}

fn drivers(seconds: f64) -> Vec<Benchmark> {
    let driver_benchmark = |name: &str, tool, task| {
        let name = match tool {
            Tool::Librdkafka => format!("librdkafka: {name}"),
            Tool::JavaTools => format!("Kafka's perf tools: {name}"),
        };
        Benchmark { group: Group::Drivers, ..benchmark(&name, Kind::Driver(DriverJob { tool, task, partitions: 12 })) }
    };
    let mut benchmarks = Vec::new();
    for tool in [Tool::Librdkafka, Tool::JavaTools] {
        let produce = |value_bytes, acks, rate| Task::Produce { value_bytes, acks, seconds, rate };
        benchmarks.extend([
            driver_benchmark("produce 1 KB, acks=all", tool, produce(1024, "all", None)),
            driver_benchmark("produce 100 B, acks=1", tool, produce(100, "1", None)),
            driver_benchmark("produce 10,000 records/s of 1 KB, acks=all", tool, produce(1024, "all", Some(10_000))),
            driver_benchmark("consume 1 KB", tool, Task::Consume { bytes: BACKLOG_BYTES }),
        ]);
    }
    benchmarks
}

#[cfg(test)]
mod tests {
    use std::collections::BTreeSet;

    use super::*;

    #[test]
    fn workloads_have_unique_names_and_are_valid() {
        let benchmarks = benchmarks(1.0);
        let names: BTreeSet<&str> = benchmarks.iter().map(|benchmark| benchmark.name.as_str()).collect();
        assert_eq!(names.len(), benchmarks.len());
        for benchmark in &benchmarks {
            assert!(benchmark.applies_to(Contender::Ottla) && benchmark.estimate() > Duration::ZERO);
            match &benchmark.kind {
                Kind::Load(workload) | Kind::InCgroup(workload) | Kind::SlowDisk(workload) => {
                    workload.check().unwrap_or_else(|error| panic!("{}: {error}", benchmark.name))
                }
                Kind::CatchUp { backlog, read, .. } => {
                    backlog.check().unwrap();
                    read.check().unwrap();
                }
                Kind::Cluster(ClusterBench::Load(workload)) | Kind::Tls(TlsBench::Load(workload)) => {
                    workload.check().unwrap()
                }
                _ => {}
            }
        }
    }

    #[test]
    fn filter_matches_group_or_name_substring() {
        let benchmarks = benchmarks(1.0);
        let count_matching = |filter| benchmarks.iter().filter(|benchmark| benchmark.matches(filter)).count();
        assert_eq!(
            (
                count_matching("scaling"),
                count_matching("scenarios"),
                count_matching("drivers"),
                count_matching("librdkafka")
            ),
            (15, 9, 8, 4)
        );
        assert_eq!((count_matching("tls"), count_matching(PACED), count_matching("no such thing")), (6, 1, 0));
    }

    #[test]
    fn former_and_documented_words_still_select_workloads() {
        let selected = |filter: &str| -> Vec<String> {
            let matching = benchmarks(1.0).into_iter().filter(|benchmark| benchmark.matches(filter));
            matching.map(|benchmark| benchmark.name).collect()
        };
        for (former, current) in [("scenes", "scenarios"), ("growth", "scaling"), ("catch up", "catch-up")] {
            assert_eq!(selected(former), selected(current));
        }
        for word in ["scenes", "growth", "catch up", "64 KB", "GB of logs", "transaction", "records", "clusters"] {
            assert!(!selected(word).is_empty(), "{word}");
        }
    }

    #[test]
    fn baseline_skips_unsupported_workloads() {
        let benchmarks = benchmarks(1.0);
        let runs_on_baseline = |filter: &str| {
            benchmarks
                .iter()
                .filter(|benchmark| benchmark.matches(filter))
                .any(|benchmark| benchmark.applies_to(Contender::Baseline))
        };
        assert!(
            runs_on_baseline("scaling")
                && runs_on_baseline(CATCH_UP)
                && runs_on_baseline(MILLION_RECORDS_PER_SECOND)
                && runs_on_baseline(TLS_NEW)
        );
        assert!(
            !runs_on_baseline(TLS_IDLE)
                && !runs_on_baseline("scenarios")
                && !runs_on_baseline("drivers")
                && !runs_on_baseline("files")
        );
    }
}
