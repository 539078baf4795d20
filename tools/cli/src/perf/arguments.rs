//! The command-line arguments of `ottla perf`.

use std::path::PathBuf;
use std::time::Duration;

use bytes::Bytes;
use clap::{Args, Subcommand};
use client::Acks;
use loadgen::{ConsumerSettings, FetchSettings, NewTopic, ProducerSettings, RunLength, StartPosition, Topics, Values};
use protocol::records::Codec;
use toolkit::terminal_output::OutputArgs;
use toolkit::value_parsers::{acks, codec, key_value};

use super::quantity::{bytes, duration};

/// The default measurement and warm-up durations.
const DEFAULT_DURATION: Duration = Duration::from_secs(10);
const DEFAULT_WARMUP: Duration = Duration::from_secs(2);

#[derive(Debug, Subcommand)]
pub(crate) enum PerfCommand {
    /// Measure produce throughput and latency
    ///
    /// With --rate, each record has a scheduled send time and its latency is measured from that time, so a broker
    /// stall shows in the percentiles (no coordinated omission). Without --rate, records are sent as fast as possible
    /// and latency is measured from the start of each request.
    #[command(after_help = "\
Examples:
  # Measure maximum throughput on a temporary topic
  ottla perf produce

  # Measure latency at 50,000 records per second for one minute
  ottla perf produce --rate 50000 --record-size 100 --duration 1m")]
    Produce(PerfProduceArgs),
    /// Measure consume throughput
    ///
    /// Without --topic, the command creates and fills a temporary topic, reads it from start to end, and deletes it.
    #[command(after_help = "\
Examples:
  # Fill a temporary topic with 1 GiB and read it back
  ottla perf consume --fill 1GiB

  # Read an existing topic with four consumers
  ottla perf consume --topic orders --consumers 4")]
    Consume(PerfConsumeArgs),
    /// Measure end-to-end latency, from each record's scheduled send time until a consumer receives it
    #[command(after_help = "\
Examples:
  # Measure latency at 10,000 records per second
  ottla perf end-to-end --rate 10000

  # Use three consumer groups that join and commit offsets
  ottla perf end-to-end --rate 10000 --groups 3 --join")]
    EndToEnd(PerfEndToEndArgs),
    /// Run an OpenMessaging Benchmark workload file
    ///
    /// The file sets the number of topics, clients and records. The flags of this command configure the clients.
    #[command(after_help = "\
Examples:
  # Run a workload for one minute after a 10-second warm-up
  ottla perf run --file workload.yaml --duration 1m --warmup 10s")]
    Run(PerfRunArgs),
    /// Measure consumer group rebalance time when all members join, one member joins, and one member leaves
    #[command(after_help = "\
Examples:
  # Measure a group of 50 members on 100 partitions
  ottla perf rebalance --members 50 --partitions 100")]
    Rebalance(PerfRebalanceArgs),
    /// Measure transaction throughput and latency from begin to commit
    #[command(after_help = "\
Examples:
  # Commit every 1,000 records, with eight producers
  ottla perf transactions --producers 8 --transaction-records 1000

  # Commit every 100 ms
  ottla perf transactions --transaction-duration 100ms")]
    Transactions(PerfTransactionsArgs),
}

#[derive(Debug, Args)]
pub(crate) struct PerfProduceArgs {
    #[command(flatten)]
    pub(crate) topic: TopicArgs,
    #[command(flatten)]
    pub(crate) records: RecordArgs,
    #[command(flatten)]
    pub(crate) batches: BatchArgs,
    #[command(flatten)]
    pub(crate) length: LengthArgs,
    #[command(flatten)]
    pub(crate) common: CommonArgs,
}

#[derive(Debug, Args)]
pub(crate) struct PerfConsumeArgs {
    #[command(flatten)]
    pub(crate) topic: TopicArgs,
    /// Amount of data to write to the temporary topic
    #[arg(long, value_name = "BYTES", default_value = "256MiB", value_parser = bytes, conflicts_with = "topic")]
    pub(crate) fill: usize,
    /// Size of each record in the temporary topic
    #[arg(long, value_name = "BYTES", default_value = "1KiB", value_parser = bytes, conflicts_with = "topic")]
    pub(crate) record_size: usize,
    /// Consume only new records; requires --topic, and --duration or --records
    #[arg(long, requires = "topic")]
    pub(crate) tail: bool,
    #[command(flatten)]
    pub(crate) readers: ConsumerArgs,
    /// Stop after this duration [default: when all existing records are consumed]
    #[arg(short, long, value_name = "TIME", value_parser = duration, conflicts_with = "records")]
    pub(crate) duration: Option<Duration>,
    /// Stop after consuming this number of records
    #[arg(short = 'n', long, value_name = "N", value_parser = clap::value_parser!(u64).range(1..))]
    pub(crate) records: Option<u64>,
    /// Warm-up period to exclude from the results
    #[arg(long, value_name = "TIME", default_value = "0s", value_parser = duration)]
    pub(crate) warmup: Duration,
    #[command(flatten)]
    pub(crate) common: CommonArgs,
}

#[derive(Debug, Args)]
pub(crate) struct PerfEndToEndArgs {
    #[command(flatten)]
    pub(crate) write: PerfProduceArgs,
    #[command(flatten)]
    pub(crate) readers: ConsumerArgs,
    /// Start the consumers once this much data has been produced
    #[arg(long, value_name = "BYTES", default_value = "0", value_parser = bytes, conflicts_with = "join")]
    pub(crate) backlog: usize,
}

#[derive(Debug, Args)]
pub(crate) struct PerfRunArgs {
    /// Path to the workload file
    #[arg(short, long, value_name = "FILE")]
    pub(crate) file: PathBuf,
    #[command(flatten)]
    pub(crate) batches: BatchArgs,
    /// Override the file's testDurationMinutes
    #[arg(short, long, value_name = "TIME", value_parser = duration)]
    pub(crate) duration: Option<Duration>,
    /// Override the file's warmupDurationMinutes
    #[arg(long, value_name = "TIME", value_parser = duration)]
    pub(crate) warmup: Option<Duration>,
    /// Keep the topics after the test
    #[arg(long)]
    pub(crate) keep: bool,
    #[command(flatten)]
    pub(crate) common: CommonArgs,
}

#[derive(Debug, Args)]
pub(crate) struct PerfRebalanceArgs {
    #[command(flatten)]
    pub(crate) topic: TopicArgs,
    /// Initial number of group members; they use the classic protocol and the range assignor
    #[arg(short, long, value_name = "N", default_value_t = 10, value_parser = clap::value_parser!(u32).range(1..))]
    pub(crate) members: u32,
    /// Number of rounds; each round uses a new group
    #[arg(long, value_name = "N", default_value_t = 5, value_parser = clap::value_parser!(u32).range(1..=1000))]
    pub(crate) rounds: u32,
    /// Heartbeat interval; members detect a rebalance on their next heartbeat
    #[arg(long, value_name = "TIME", default_value = "3s", value_parser = duration)]
    pub(crate) heartbeat: Duration,
    #[command(flatten)]
    pub(crate) common: CommonArgs,
}

#[derive(Debug, Args)]
pub(crate) struct PerfTransactionsArgs {
    #[command(flatten)]
    pub(crate) topic: TopicArgs,
    /// Transactional ID prefix; each producer appends its number [default: the topic name]
    #[arg(long, value_name = "ID")]
    pub(crate) transactional_id: Option<String>,
    /// Number of records per transaction
    #[arg(long, value_name = "N", default_value_t = 100, value_parser = clap::value_parser!(u32).range(1..))]
    pub(crate) transaction_records: u32,
    /// Commit each transaction after this duration
    #[arg(long, value_name = "TIME", value_parser = duration, conflicts_with = "transaction_records")]
    pub(crate) transaction_duration: Option<Duration>,
    /// Number of records per request; each producer has one request in flight
    #[arg(long, value_name = "N", default_value_t = 100, value_parser = clap::value_parser!(u32).range(1..))]
    pub(crate) batch_records: u32,
    /// Target records per second across all producers; a request is sent at the scheduled time of its last record
    /// [default: unlimited]
    #[arg(long, value_name = "N", value_parser = rate)]
    pub(crate) rate: Option<f64>,
    /// Size of each record's value
    #[arg(short = 's', long, value_name = "BYTES", default_value = "1KiB", value_parser = bytes)]
    pub(crate) record_size: usize,
    /// Compression codec: none, gzip, snappy, lz4 or zstd
    #[arg(short = 'z', long, value_name = "CODEC", default_value = "none", value_parser = codec)]
    pub(crate) compression: Codec,
    /// Number of concurrent producers, each with its own connection and transactional ID
    #[arg(long, value_name = "N", default_value_t = 4, value_parser = clap::value_parser!(u32).range(1..))]
    pub(crate) producers: u32,
    /// Duration of the measurement
    #[arg(short, long, value_name = "TIME", default_value = "10s", value_parser = duration)]
    pub(crate) duration: Duration,
    /// Warm-up period to exclude from the results
    #[arg(long, value_name = "TIME", default_value = "2s", value_parser = duration)]
    pub(crate) warmup: Duration,
    #[command(flatten)]
    pub(crate) common: CommonArgs,
}

/// Topic options.
#[derive(Clone, Debug, Args)]
pub(crate) struct TopicArgs {
    /// Topic to use; an existing topic is kept, along with any records produced to it [default: a temporary topic]
    #[arg(short, long, value_name = "NAME")]
    pub(crate) topic: Option<String>,
    /// Number of partitions, if the topic is created
    #[arg(short, long, value_name = "N", default_value_t = 12, value_parser = clap::value_parser!(i32).range(1..))]
    pub(crate) partitions: i32,
    /// Replication factor, if the topic is created [default: the broker's default.replication.factor]
    #[arg(short, long, value_name = "N", value_parser = clap::value_parser!(i16).range(1..))]
    pub(crate) replication_factor: Option<i16>,
    /// Topic setting such as flush.messages=1, if the topic is created; can be repeated
    #[arg(long, value_name = "KEY=VALUE", value_parser = key_value)]
    pub(crate) config: Vec<String>,
    /// Keep the created topic after the test
    #[arg(long)]
    pub(crate) keep: bool,
}

/// Record and rate options.
#[derive(Clone, Debug, Args)]
pub(crate) struct RecordArgs {
    /// Size of each record's value
    #[arg(short = 's', long, value_name = "BYTES", default_value = "1KiB", value_parser = bytes)]
    pub(crate) record_size: usize,
    /// Use the contents of this file as each record's value
    #[arg(long, value_name = "FILE", conflicts_with_all = ["record_size", "random_share"])]
    pub(crate) payload_file: Option<PathBuf>,
    /// Fraction of each value that is random, from 0 to 1; the rest is highly compressible
    #[arg(long, value_name = "SHARE", default_value_t = 1.0, value_parser = share)]
    pub(crate) random_share: f64,
    /// Number of distinct record keys; records are partitioned by key (0 for no keys)
    #[arg(short, long, value_name = "N", default_value_t = 0)]
    pub(crate) keys: u32,
    /// Target records per second across all connections [default: unlimited]
    #[arg(long, value_name = "N", value_parser = rate)]
    pub(crate) rate: Option<f64>,
    /// Number of producer connections; they share the rate, and each writes to all partitions round-robin
    #[arg(short, long, value_name = "N", default_value_t = 4, value_parser = clap::value_parser!(u32).range(1..))]
    pub(crate) connections: u32,
}

/// Producer options.
#[derive(Clone, Debug, Args)]
pub(crate) struct BatchArgs {
    /// Batch size; 1 sends each record in its own request
    #[arg(long, value_name = "BYTES", default_value = "64KiB", value_parser = bytes)]
    pub(crate) batch_size: usize,
    /// Maximum time to wait for a batch to fill; without --rate, batches are always full
    #[arg(long, value_name = "TIME", default_value = "0ms", value_parser = duration)]
    pub(crate) linger: Duration,
    /// Required acknowledgements: all, 1 (leader only) or 0 (none)
    #[arg(short, long, value_name = "ACKS", default_value = "all", value_parser = acks)]
    pub(crate) acks: Acks,
    /// Compression codec: none, gzip, snappy, lz4 or zstd
    #[arg(short = 'z', long, value_name = "CODEC", default_value = "none", value_parser = codec)]
    pub(crate) compression: Codec,
    /// Enable idempotence, so that the broker discards duplicates; requires --acks all
    #[arg(long)]
    pub(crate) idempotent: bool,
    /// Maximum number of in-flight requests per connection
    #[arg(long, value_name = "N", default_value_t = 5, value_parser = clap::value_parser!(u32).range(1..))]
    pub(crate) in_flight: u32,
    /// Encode one batch and resend it repeatedly, to minimize client CPU usage
    #[arg(long)]
    pub(crate) pre_encoded: bool,
}

/// Consumer options.
#[derive(Clone, Debug, Args)]
pub(crate) struct ConsumerArgs {
    /// Number of consumer groups; each group reads all records
    #[arg(short, long, value_name = "N", default_value_t = 1, value_parser = clap::value_parser!(u32).range(1..))]
    pub(crate) groups: u32,
    /// Number of consumers per group; they share the partitions
    #[arg(long, value_name = "N", default_value_t = 1, value_parser = clap::value_parser!(u32).range(1..))]
    pub(crate) consumers: u32,
    /// Join the groups, send heartbeats, commit offsets and decode every record; this uses more client CPU and the
    /// fetch settings of Ottla's own client
    #[arg(long, conflicts_with_all = ["fetch_max_size", "fetch_partition_size", "fetch_min_size", "fetch_wait"])]
    pub(crate) join: bool,
    /// Maximum size of a fetch response (fetch.max.bytes)
    #[arg(long, value_name = "BYTES", default_value = "8MiB", value_parser = bytes)]
    pub(crate) fetch_max_size: usize,
    /// Maximum data per partition in a fetch response (max.partition.fetch.bytes)
    #[arg(long, value_name = "BYTES", default_value = "1MiB", value_parser = bytes)]
    pub(crate) fetch_partition_size: usize,
    /// Minimum data that the broker waits for before responding to a fetch (fetch.min.bytes)
    #[arg(long, value_name = "BYTES", default_value = "1", value_parser = bytes)]
    pub(crate) fetch_min_size: usize,
    /// Maximum time that the broker waits for --fetch-min-size (fetch.max.wait.ms)
    #[arg(long, value_name = "TIME", default_value = "500ms", value_parser = duration)]
    pub(crate) fetch_wait: Duration,
}

/// Test duration options.
#[derive(Clone, Debug, Args)]
pub(crate) struct LengthArgs {
    /// Duration of the measurement [default: 10s]
    #[arg(short, long, value_name = "TIME", value_parser = duration, conflicts_with = "records")]
    pub(crate) duration: Option<Duration>,
    /// Number of records to measure
    #[arg(short = 'n', long, value_name = "N", value_parser = clap::value_parser!(u64).range(1..))]
    pub(crate) records: Option<u64>,
    /// Warm-up period to exclude from the results [default: 2s, or none with --records]
    #[arg(long, value_name = "TIME", value_parser = duration)]
    pub(crate) warmup: Option<Duration>,
}

#[derive(Clone, Debug, Args)]
pub(crate) struct CommonArgs {
    /// Number of client threads [default: the number of CPUs]
    #[arg(long, value_name = "N", value_parser = clap::value_parser!(u16).range(1..=256))]
    pub(crate) threads: Option<u16>,
    /// Do not print progress
    #[arg(short, long)]
    pub(crate) quiet: bool,
    #[command(flatten)]
    pub(crate) output: OutputArgs,
}

impl PerfCommand {
    pub(crate) fn common(&self) -> &CommonArgs {
        match self {
            PerfCommand::Produce(args) => &args.common,
            PerfCommand::Consume(args) => &args.common,
            PerfCommand::EndToEnd(args) => &args.write.common,
            PerfCommand::Run(args) => &args.common,
            PerfCommand::Rebalance(args) => &args.common,
            PerfCommand::Transactions(args) => &args.common,
        }
    }
}

impl TopicArgs {
    /// Describes the topic `name`. If `may_create` is set, the topic is created when it does not exist.
    pub(crate) fn topics(&self, name: &str, may_create: bool) -> Topics {
        let setting = |text: &String| {
            let (key, value) = text.split_once('=').unwrap_or((text, ""));
            (key.to_owned(), value.to_owned())
        };
        let create = NewTopic {
            partitions: self.partitions,
            replication_factor: self.replication_factor.unwrap_or(-1),
            settings: self.config.iter().map(setting).collect(),
        };
        Topics { names: vec![name.into()], create: may_create.then_some(create), keep: self.keep }
    }
}

impl BatchArgs {
    /// Returns the settings for one producer connection that writes `values`.
    pub(crate) fn producer_settings(&self, values: Values) -> ProducerSettings {
        ProducerSettings {
            connections: 1,
            values,
            keys: 0,
            batch_bytes: self.batch_size,
            linger: self.linger,
            acks: self.acks,
            codec: self.compression,
            idempotent: self.idempotent,
            rate: None,
            searches_rate: false,
            in_flight: self.in_flight as usize,
            pre_encoded: self.pre_encoded,
            max_version: None,
        }
    }
}

impl RecordArgs {
    /// Returns the producer settings. Fails if the payload file cannot be read.
    pub(crate) fn producer_settings(&self, batches: &BatchArgs) -> Result<ProducerSettings, std::io::Error> {
        let values = match &self.payload_file {
            Some(path) => Values::Fixed(Bytes::from(std::fs::read(path)?)),
            None => Values::random(self.record_size, self.random_share),
        };
        Ok(ProducerSettings {
            connections: self.connections as usize,
            keys: self.keys,
            rate: self.rate,
            ..batches.producer_settings(values)
        })
    }
}

impl ConsumerArgs {
    pub(crate) fn consumer_settings(&self, start: StartPosition, backlog: usize) -> ConsumerSettings {
        let clamp = |bytes: usize| i32::try_from(bytes).unwrap_or(i32::MAX);
        ConsumerSettings {
            groups: self.groups as usize,
            consumers: self.consumers as usize,
            start,
            joins_group: self.join,
            fetch_settings: FetchSettings {
                max_bytes: clamp(self.fetch_max_size),
                partition_max_bytes: clamp(self.fetch_partition_size),
                min_bytes: clamp(self.fetch_min_size),
                max_wait: self.fetch_wait,
                ..FetchSettings::default()
            },
            backlog_bytes: backlog as u64,
            repeats: false,
        }
    }
}

impl LengthArgs {
    pub(crate) fn length(&self) -> RunLength {
        self.records.map_or(RunLength::Time(self.duration.unwrap_or(DEFAULT_DURATION)), RunLength::Records)
    }

    pub(crate) fn warmup(&self) -> Duration {
        self.warmup.unwrap_or(if self.records.is_some() { Duration::ZERO } else { DEFAULT_WARMUP })
    }
}

fn share(text: &str) -> Result<f64, String> {
    text.parse()
        .ok()
        .filter(|share| (0.0..=1.0).contains(share))
        .ok_or_else(|| "expected a fraction from 0 to 1".into())
}

fn rate(text: &str) -> Result<f64, String> {
    let rate = text.parse().ok().filter(|rate: &f64| rate.is_finite() && *rate > 0.0);
    rate.ok_or_else(|| {
        "expected a number of records per second greater than 0; omit --rate for maximum throughput".into()
    })
}
