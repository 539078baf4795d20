//! `ottla replay`: sends the records of a dead-letter queue back to their topics.
//!
//! A dead-letter record lacks the original's headers, and often its key and value, so the original is preferred for as long
//! as it exists.

use std::collections::BTreeMap;
use std::time::{Duration, Instant};

use clap::Args;
use client::{
    ClientError, Cluster, Consumer, FetchedRecord, OutgoingRecord, Producer, StartOffset, TopicPartition, list_offsets,
};
use protocol::ErrorCode;
use protocol::records::Codec;
use record_view::Filter;
use schemas::LogicalScope;
use serde::Serialize;

use crate::clock::now_ms;
use crate::consume::filter_input;
use crate::error::{Failure, Outcome};
use crate::schema::{Decoder, RegistryArgs};
use crate::terminal_output::{OutputArgs, print_as};
use crate::value_parsers::timestamp_ms;

const HEADER_PREFIX: &str = "__dlq.";
const POLL_INTERVAL: Duration = Duration::from_millis(20);
const STALL_TIMEOUT: Duration = Duration::from_secs(15);
/// Reading on to a record that is at most this far ahead is cheaper than a new fetch.
const READ_AHEAD_OFFSETS: i64 = 1000;
const BATCH_BYTES: usize = 512 << 10;
/// What a record takes in memory besides its contents.
const RECORD_OVERHEAD_BYTES: usize = 256;
/// The most skipped records that are named.
const WARNINGS_MAX: u64 = 10;

#[derive(Debug, Args)]
pub(crate) struct ReplayArgs {
    /// The dead-letter topic
    topic: String,
    /// Replay only the dead-letter records that match an expression, as for `ottla consume`
    #[arg(long, value_name = "EXPRESSION", value_parser = Filter::parse)]
    filter: Option<Filter>,
    /// Start at this time: epoch milliseconds, 2026-01-31T12:00Z, or a duration ago such as 2h
    #[arg(long, visible_alias = "since", value_name = "TIME", value_parser = timestamp_ms)]
    since_ms: Option<i64>,
    /// Only count the records
    #[arg(long)]
    dry_run: bool,
    #[command(flatten)]
    pub(crate) registry: RegistryArgs,
    #[command(flatten)]
    output: OutputArgs,
}

#[derive(Default, Serialize)]
struct Report {
    dry_run: bool,
    /// The acknowledged records, by topic.
    replayed: BTreeMap<String, u64>,
    skipped: u64,
    /// False if an error has ended the replay early.
    complete: bool,
}

pub(crate) async fn run(cluster: &Cluster, args: &ReplayArgs, mut decoder: Decoder) -> Outcome {
    let mut replay = Replay {
        producer: if args.dry_run { None } else { Some(Producer::idempotent(cluster, Codec::None).await?) },
        originals: Cursor::new(cluster),
        pending: BTreeMap::new(),
        pending_bytes: 0,
        report: Report { dry_run: args.dry_run, ..Report::default() },
    };
    let outcome = replay.read_queue(cluster, args, &mut decoder).await;
    let report = Report { complete: outcome.is_ok(), ..replay.report };
    if report.complete || !report.replayed.is_empty() {
        let verb = if args.dry_run { "would replay" } else { "replayed" };
        let line = |(topic, count): (&String, &u64)| {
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
}

struct Replay {
    /// `None` in a dry run.
    producer: Option<Producer>,
    originals: Cursor,
    pending: BTreeMap<TopicPartition, Vec<OutgoingRecord>>,
    pending_bytes: usize,
    report: Report,
}

impl Replay {
    /// Stops at the queue's present end, because replayed records may fail again and return to it.
    async fn read_queue(&mut self, cluster: &Cluster, args: &ReplayArgs, decoder: &mut Decoder) -> Outcome {
        let count = cluster.topic(&args.topic).await?.partition_count();
        let partitions: Vec<_> = (0..count).map(|index| TopicPartition::new(args.topic.as_str(), index)).collect();
        let ends = list_offsets(cluster, &partitions, StartOffset::Latest).await?;
        let starts = list_offsets(cluster, &partitions, args.since_ms.map_or(StartOffset::Earliest, StartOffset::Time));
        let mut letters = Cursor::new(cluster);
        for (partition, mut offset) in starts.await? {
            let end = ends.get(&partition).copied().unwrap_or(offset);
            while offset < end
                && let Some(letter) = letters.read_from(&partition, offset).await?.filter(|letter| letter.offset < end)
            {
                offset = letter.offset + 1;
                if let Some(filter) = &args.filter
                    && !filter.matches(&filter_input(
                        decoder.decoded(&letter, LogicalScope::All)?.as_ref().unwrap_or(&letter),
                    ))
                {
                    continue;
                }
                self.add(letter).await?;
            }
        }
        self.send().await
    }

    async fn add(&mut self, letter: FetchedRecord) -> Outcome {
        let Some((partition, offset)) = origin(&letter) else {
            return self.skip(&letter, "its headers name no topic, partition and offset");
        };
        let found = match self.originals.read_from(&partition, offset).await {
            Err(Failure::Client(error)) if error.code() == Some(ErrorCode::UNKNOWN_TOPIC_OR_PARTITION) => {
                return self.skip(&letter, &format!("partition {partition} does not exist"));
            }
            found => found?,
        };
        let has_copy = letter.key.is_some() || letter.value.is_some();
        // The topic may have been created again, with other records at the same offsets.
        let is_original = |found: &FetchedRecord| match has_copy {
            true => (&found.key, &found.value) == (&letter.key, &letter.value),
            false => found.timestamp_ms <= letter.timestamp_ms,
        };
        let FetchedRecord { key, value, mut headers, .. } = match found.filter(|found| found.offset == offset) {
            Some(found) if is_original(&found) => found,
            _ if has_copy => letter,
            // Its null value would delete a key.
            _ => return self.skip(&letter, &format!("it has no copy, and offset {offset} of {partition} is gone")),
        };
        headers.retain(|(name, _)| !name.starts_with(HEADER_PREFIX));
        let parts = [&key, &value].into_iter().chain(headers.iter().map(|(_, value)| value));
        self.pending_bytes += RECORD_OVERHEAD_BYTES + parts.flatten().map(|bytes| bytes.len()).sum::<usize>();
        // With its old timestamp, the record could expire before anyone reads it.
        self.pending.entry(partition).or_default().push(OutgoingRecord { key, value, headers, timestamp_ms: now_ms() });
        if self.pending_bytes >= BATCH_BYTES { self.send().await } else { Ok(()) }
    }

    fn skip(&mut self, letter: &FetchedRecord, reason: &str) -> Outcome {
        self.report.skipped += 1;
        if self.report.skipped <= WARNINGS_MAX {
            eprintln!("skipped offset {} of {}-{}: {reason}", letter.offset, letter.topic, letter.partition);
        }
        Ok(())
    }

    async fn send(&mut self) -> Outcome {
        self.pending_bytes = 0;
        for (partition, records) in std::mem::take(&mut self.pending) {
            if let Some(producer) = &mut self.producer {
                producer.send(&partition.topic, partition.partition, &records).await?;
            }
            *self.report.replayed.entry(partition.topic.to_string()).or_default() += records.len() as u64;
        }
        Ok(())
    }
}

/// The partition and offset that a dead-letter record came from.
fn origin(letter: &FetchedRecord) -> Option<(TopicPartition, i64)> {
    let header = |field: &str| {
        let (_, value) = letter.headers.iter().rfind(|(name, _)| *name == format!("{HEADER_PREFIX}errors.{field}"))?;
        std::str::from_utf8(value.as_deref()?).ok()
    };
    let offset = header("offset")?.parse().ok().filter(|offset| *offset >= 0)?;
    Some((TopicPartition::new(header("topic")?, header("partition")?.parse().ok()?), offset))
}

/// Reads records by offset, without fetching again while they are asked for in order.
struct Cursor {
    cluster: Cluster,
    consumer: Consumer,
    /// The offset after the last record that was read.
    position: Option<(TopicPartition, i64)>,
}

impl Cursor {
    fn new(cluster: &Cluster) -> Cursor {
        Cursor { cluster: cluster.clone(), consumer: Consumer::new(cluster), position: None }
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
            self.consumer.assign_at(BTreeMap::from([(partition.clone(), offset)]), Some(StartOffset::Earliest));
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
