//! `ottla replay`: sends the records of a dead-letter queue back to their topics.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::{Duration, Instant};

use clap::Args;
use client::dead_letter::{DeadLetter, Original};
use client::{
    ClientError, Cluster, Consumer, FetchedRecord, Isolation, OutgoingRecord, Producer, StartOffset, TopicPartition,
    list_offsets,
};
use futures_util::future::LocalBoxFuture;
use protocol::ErrorCode;
use protocol::records::Codec;
use record_view::Filter;
use schemas::LogicalScope;
use serde::Serialize;
use toolkit::admin::configs;
use toolkit::clock::now_ms;
use toolkit::error::{Failure, Outcome};
use toolkit::terminal_output::{OutputArgs, print_as};
use toolkit::value_parsers::{codec, timestamp_ms};

use crate::consume::filter_input;
use crate::schema::{Decoder, RegistryArgs};

const POLL_INTERVAL: Duration = Duration::from_millis(20);
const STALL_TIMEOUT: Duration = Duration::from_secs(15);
/// Reading on to a record that is at most this far ahead is cheaper than a new fetch.
const READ_AHEAD_OFFSETS: i64 = 1000;
const BATCH_BYTES: usize = 512 << 10;
/// A record of this size is sent alone, so that it can be named if the topic refuses it.
const LARGE_RECORD_BYTES: usize = 64 << 10;
/// What a record takes in memory besides its contents.
const RECORD_OVERHEAD_BYTES: usize = 256;
/// The most skipped records that are named.
const WARNINGS_MAX: usize = 10;

#[derive(Debug, Args)]
pub struct ReplayArgs {
    /// The dead-letter topic
    topic: String,
    /// Replay only the records that match an expression, as for `ottla consume`; it sees the __dlq.* headers too
    #[arg(long, value_name = "EXPRESSION", value_parser = Filter::parse)]
    filter: Option<Filter>,
    /// Start at this time: epoch milliseconds, 2026-01-31T12:00Z, or a duration ago such as 2h
    #[arg(long, visible_alias = "since", value_name = "TIME", value_parser = timestamp_ms)]
    since_ms: Option<i64>,
    /// Also replay to compacted topics, where a record replaces any newer one with its key
    #[arg(long)]
    overwrite_keys: bool,
    /// Compression codec: none, gzip, snappy, lz4 or zstd
    #[arg(short = 'z', long, value_name = "CODEC", default_value = "none", value_parser = codec)]
    compression: Codec,
    /// Only count the records
    #[arg(long)]
    dry_run: bool,
    #[command(flatten)]
    pub registry: RegistryArgs,
    #[command(flatten)]
    output: OutputArgs,
}

#[derive(Default, Serialize)]
struct Report {
    dry_run: bool,
    /// The acknowledged records, by topic.
    replayed: BTreeMap<String, usize>,
    skipped: usize,
    /// False if an error has ended the replay early.
    complete: bool,
}

pub fn run<'a>(cluster: &'a Cluster, args: &'a ReplayArgs, decoder: Decoder) -> LocalBoxFuture<'a, Outcome> {
    Box::pin(async move {
        let mut replay = Replay {
            cluster,
            args,
            decoder,
            producer: if args.dry_run { None } else { Some(Producer::idempotent(cluster, args.compression).await?) },
            committed: Cursor::new(cluster, Isolation::ReadCommitted),
            uncommitted: Cursor::new(cluster, Isolation::ReadUncommitted),
            may_be_compacted: BTreeMap::new(),
            pending: BTreeMap::new(),
            pending_bytes: 0,
            report: Report { dry_run: args.dry_run, ..Report::default() },
        };
        let outcome = replay.read_queue().await;
        let report = Report { complete: outcome.is_ok(), ..replay.report };
        if report.complete || !report.replayed.is_empty() {
            let verb = if args.dry_run { "would replay" } else { "replayed" };
            let line = |(topic, count): (&String, &usize)| {
                format!("{verb} {count} record{} to {topic}\n", if *count == 1 { "" } else { "s" })
            };
            print_as(args.output, &report, |report| match report.replayed.is_empty() {
                true => format!("{verb} no records\n"),
                false => report.replayed.iter().map(line).collect(),
            })?;
        }
        outcome?;
        match report.skipped {
            0 => Ok(()),
            count => Err(Failure::Input(format!("skipped {count} of the dead-letter records"))),
        }
    })
}

struct Replay<'a> {
    cluster: &'a Cluster,
    args: &'a ReplayArgs,
    decoder: Decoder,
    /// `None` in a dry run.
    producer: Option<Producer>,
    /// These read the originals.
    committed: Cursor,
    uncommitted: Cursor,
    may_be_compacted: BTreeMap<Arc<str>, bool>,
    pending: BTreeMap<TopicPartition, Vec<OutgoingRecord>>,
    pending_bytes: usize,
    report: Report,
}

impl Replay<'_> {
    /// Stops at the queue's present end, because replayed records may fail again and return to it.
    async fn read_queue(&mut self) -> Outcome {
        let Replay { cluster, args, .. } = *self;
        let count = cluster.topic(&args.topic).await?.partition_count();
        let partitions: Vec<_> = (0..count).map(|index| TopicPartition::new(args.topic.as_str(), index)).collect();
        let ends = list_offsets(cluster, &partitions, StartOffset::Latest).await?;
        let starts = list_offsets(cluster, &partitions, args.since_ms.map_or(StartOffset::Earliest, StartOffset::Time));
        let mut letters = Cursor::new(cluster, Isolation::ReadUncommitted);
        for (partition, mut offset) in starts.await? {
            let end = ends.get(&partition).copied().unwrap_or(offset);
            while offset < end
                && let Some(letter) = letters.read_from(&partition, offset).await?.filter(|letter| letter.offset < end)
            {
                offset = letter.offset + 1;
                if let Some(reason) = self.replay(&letter).await? {
                    self.skip(1, &format!("offset {} of {partition}: {reason}", letter.offset));
                }
            }
        }
        self.flush().await
    }

    /// Returns the reason if the record is skipped.
    async fn replay(&mut self, letter: &FetchedRecord) -> Result<Option<String>, Failure> {
        let dead_letter = match DeadLetter::parse(letter) {
            Ok(dead_letter) => dead_letter,
            Err(reason) => return Ok(self.is_selected(letter)?.then(|| reason.to_owned())),
        };
        let replayable = match dead_letter.resolve(self.original(&dead_letter).await?) {
            Ok(replayable) => replayable,
            Err(reason) => return Ok(Some(reason)),
        };
        let partition = dead_letter.partition;
        if !self.is_selected(&replayable.record)? {
            return Ok(None);
        } else if let Some(problem) = replayable.problem {
            return Ok(Some(problem.to_owned()));
        } else if !self.args.overwrite_keys && self.may_be_compacted(&partition.topic).await? {
            return Ok(Some(format!(
                "it could replace a newer record, because {} is compacted or may not be described; to allow that, pass \
                 --overwrite-keys",
                partition.topic
            )));
        }
        self.add(partition, replayable.into_outgoing(now_ms())).await
    }

    async fn original(&mut self, letter: &DeadLetter<'_>) -> Result<Original, Failure> {
        let (partition, offset) = (&letter.partition, letter.offset);
        let is_original = |found: &FetchedRecord| letter.stands_for(found);
        match self.committed.read_from(partition, offset).await {
            Ok(Some(found)) if is_original(&found) => return Ok(Original::Committed(found)),
            Err(Failure::Client(error)) if error.code() == Some(ErrorCode::UNKNOWN_TOPIC_OR_PARTITION) => {
                return Ok(Original::NoPartition);
            }
            other => drop(other?),
        }
        let found = self.uncommitted.read_from(partition, offset).await?;
        Ok(found.filter(is_original).map_or(Original::Gone, Original::Uncommitted))
    }

    fn is_selected(&mut self, record: &FetchedRecord) -> Result<bool, Failure> {
        let Some(filter) = &self.args.filter else { return Ok(true) };
        Ok(filter.matches(&filter_input(self.decoder.decoded(record, LogicalScope::All)?.as_ref().unwrap_or(record))))
    }

    async fn may_be_compacted(&mut self, topic: &Arc<str>) -> Result<bool, ClientError> {
        if !self.may_be_compacted.contains_key(topic) {
            let policy = configs::of_topic(self.cluster, topic).await?.and_then(|mut all| all.remove("cleanup.policy"));
            self.may_be_compacted.insert(Arc::clone(topic), policy.is_none_or(|policy| policy.contains("compact")));
        }
        Ok(self.may_be_compacted[topic])
    }

    /// Returns the reason if the topic refuses a large record.
    async fn add(&mut self, partition: TopicPartition, record: OutgoingRecord) -> Result<Option<String>, Failure> {
        let parts = [&record.key, &record.value].into_iter().chain(record.headers.iter().map(|(_, value)| value));
        let size_bytes = RECORD_OVERHEAD_BYTES + parts.flatten().map(|bytes| bytes.len()).sum::<usize>();
        if size_bytes >= LARGE_RECORD_BYTES {
            self.flush().await?;
            return Ok((self.send(&partition, &[record]).await? > 0).then(|| too_large(&partition)));
        }
        self.pending_bytes += size_bytes;
        self.pending.entry(partition).or_default().push(record);
        if self.pending_bytes >= BATCH_BYTES {
            self.flush().await?;
        }
        Ok(None)
    }

    async fn flush(&mut self) -> Outcome {
        self.pending_bytes = 0;
        for (partition, records) in std::mem::take(&mut self.pending) {
            let refused = self.send(&partition, &records).await?;
            if refused > 0 {
                self.skip(refused, &format!("{refused} of the records: {}", too_large(&partition)));
            }
        }
        Ok(())
    }

    /// Returns the number of records that were too large.
    async fn send(&mut self, partition: &TopicPartition, records: &[OutgoingRecord]) -> Result<usize, ClientError> {
        let mut refused = 0;
        if let Some(producer) = &mut self.producer {
            match producer.send(&partition.topic, partition.partition, records).await {
                Err(error) if error.code() == Some(ErrorCode::MESSAGE_TOO_LARGE) => {
                    refused = 1 + producer.drain_rejections().count();
                }
                sent => drop(sent?),
            }
        }
        *self.report.replayed.entry(partition.topic.to_string()).or_default() += records.len() - refused;
        Ok(refused)
    }

    fn skip(&mut self, count: usize, description: &str) {
        if self.report.skipped < WARNINGS_MAX {
            eprintln!("skipped {description}");
        }
        self.report.skipped += count;
    }
}

fn too_large(partition: &TopicPartition) -> String {
    format!("too large for the max.message.bytes of {}; raise that, or pass --compression", partition.topic)
}

/// Reads records by offset, without fetching again while they are asked for in order.
struct Cursor {
    cluster: Cluster,
    consumer: Consumer,
    /// The offset after the last record that was read.
    position: Option<(TopicPartition, i64)>,
}

impl Cursor {
    fn new(cluster: &Cluster, isolation: Isolation) -> Cursor {
        Cursor { cluster: cluster.clone(), consumer: Consumer::new(cluster).isolation(isolation), position: None }
    }

    /// Returns the first record at or after `offset`, if there is one.
    async fn read_from(&mut self, partition: &TopicPartition, offset: i64) -> Result<Option<FetchedRecord>, Failure> {
        let is_near = |(current, next): (TopicPartition, i64)| {
            current == *partition && (0..=READ_AHEAD_OFFSETS).contains(&(offset - next))
        };
        if !self.position.take().is_some_and(is_near) {
            // Unlike a fetch, this does not wait for a missing partition to appear.
            if !(0..self.cluster.topic(&partition.topic).await?.partition_count()).contains(&partition.partition) {
                ClientError::check(partition.to_string(), ErrorCode::UNKNOWN_TOPIC_OR_PARTITION, None)?;
            }
            let partitions = std::slice::from_ref(partition);
            let start = list_offsets(&self.cluster, partitions, StartOffset::Earliest).await?;
            let end = list_offsets(&self.cluster, partitions, StartOffset::Latest).await?;
            let offset = start.into_values().fold(offset, i64::max);
            if end.into_values().any(|end| end <= offset) {
                return Ok(None);
            }
            self.consumer.assign_at(ordered::map([(partition.clone(), offset)]), Some(StartOffset::Earliest));
        }
        let mut last_progress = Instant::now();
        while last_progress.elapsed() < STALL_TIMEOUT {
            match self.consumer.next(POLL_INTERVAL).await? {
                Some(record) if record.offset < offset => last_progress = Instant::now(),
                Some(record) => {
                    self.position = Some((partition.clone(), record.offset + 1));
                    return Ok(Some(record));
                }
                None if self.consumer.is_caught_up() => return Ok(None),
                None => {}
            }
        }
        Err(Failure::incomplete(format!("timed out reading {partition}")))
    }
}
