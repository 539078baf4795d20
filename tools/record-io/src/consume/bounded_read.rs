//! Reads a fixed range of each partition and exits: `--exit-at-end`, `--until-*` and `--newest`.
//!
//! With a record limit, reading proceeds in rounds: each round reads a bounded offset range from every partition and
//! sorts the records by timestamp. The web console's search does the same, so both select the same records.

use std::collections::{BTreeMap, BTreeSet};
use std::io::{self, Write};
use std::ops::Range;
use std::sync::Arc;
use std::time::{Duration, Instant};

use client::{ClientError, Cluster, Consumer, FetchedRecord, Isolation, StartOffset, TopicPartition, list_offsets};
use ordered::CollectOrdered;
use toolkit::admin::partial_queries;
use toolkit::error::{Failure, Outcome};

use super::WriteRecord;
use super::arguments::ConsumeArgs;
use super::subscription::Subscription;

/// The number of offsets read from each partition in the first pass over all partitions. The number grows while few
/// records match.
const INITIAL_WINDOW: i64 = 500;
const WINDOW_MAX: i64 = 100_000;
/// The largest record limit for which output is sorted by timestamp. Sorting holds the records from one pass over all
/// partitions in memory.
const SORTED_RECORDS_MAX: usize = 10_000;
/// The output that one pass may hold. A pass that needs more is repeated with fewer offsets.
const SORTED_BYTES_MAX: usize = 3 << 20;
const POLL_INTERVAL: Duration = Duration::from_millis(20);
/// A partition that makes no progress for this long before its end offset is treated as unavailable.
const STALL_TIMEOUT: Duration = Duration::from_secs(15);

/// Output lines, sorted by their key: (timestamp, offset, partition, topic).
type Lines = BTreeMap<(i64, i64, i32, Arc<str>), Vec<u8>>;

struct RangeReader {
    consumer: Consumer,
    isolation: Isolation,
    stall_timeout: Duration,
    /// The offsets that remain to be read.
    ranges: BTreeMap<TopicPartition, Range<i64>>,
    unavailable: BTreeSet<TopicPartition>,
}

/// Prints the records of the available partitions, and then fails if any partition was unavailable.
pub(super) async fn read(cluster: &Cluster, args: &ConsumeArgs, write: WriteRecord<'_>) -> Outcome {
    let (_, partitions) = Subscription::open(cluster, &args.read).await?;
    let ends = partial_queries::offsets(cluster, &partitions, StartOffset::Latest).await?;
    let isolation = args.isolation();
    let mut reader = RangeReader {
        consumer: Consumer::new(cluster).isolation(isolation),
        isolation,
        stall_timeout: args.read.timeout_ms.map_or(STALL_TIMEOUT, Duration::from_millis),
        ranges: ranges(cluster, args, ends.found).await?,
        unavailable: ends.unavailable,
    };
    let limit = args.read.max_messages.map_or(usize::MAX, |max| usize::try_from(max).unwrap_or(usize::MAX));
    match args.newest {
        Some(count) => reader.read_in_rounds(count.into(), Direction::Backward, write).await?,
        None if limit <= SORTED_RECORDS_MAX && partitions.len() > 1 => {
            reader.read_in_rounds(limit, Direction::Forward, write).await?
        }
        None => reader.read_in_sequence(limit, write).await?,
    }
    require_all_available(&reader.unavailable)
}

/// Fails unless every partition was available.
pub(super) fn require_all_available(unavailable: &BTreeSet<TopicPartition>) -> Outcome {
    match unavailable.is_empty() {
        true => Ok(()),
        false => Err(Failure::incomplete(format!(
            "records are missing: {}",
            partial_queries::unavailable_message(unavailable)
        ))),
    }
}

async fn ranges(
    cluster: &Cluster,
    args: &ConsumeArgs,
    ends: BTreeMap<TopicPartition, i64>,
) -> Result<BTreeMap<TopicPartition, Range<i64>>, ClientError> {
    let partitions: Vec<TopicPartition> = ends.keys().cloned().collect();
    let at_time = async |time_ms: Option<i64>| match time_ms {
        Some(time_ms) => list_offsets(cluster, &partitions, StartOffset::Time(time_ms)).await,
        None => Ok(BTreeMap::new()),
    };
    let earliest = list_offsets(cluster, &partitions, StartOffset::Earliest).await?;
    let (since, until) = (at_time(args.read.since_ms).await?, at_time(args.until_ms).await?);
    let range = |(partition, end): (TopicPartition, i64)| {
        let offset = args.read.offset.map(|offset| if offset < 0 { end.saturating_add(offset) } else { offset });
        let starts = [earliest.get(&partition).copied(), since.get(&partition).copied(), offset];
        let stops = [until.get(&partition).copied(), args.until_offset];
        (partition, starts.into_iter().flatten().fold(0, i64::max)..stops.into_iter().flatten().fold(end, i64::min))
    };
    Ok(ends.into_iter().map(range).collect_map())
}

#[derive(Clone, Copy, PartialEq, Eq)]
enum Direction {
    Forward,
    Backward,
}

impl Direction {
    /// Removes up to `width` offsets from the start of `range`, or from its end when reading backward, and returns
    /// them.
    fn window(self, range: &mut Range<i64>, width: i64) -> Range<i64> {
        let Range { start, end } = *range;
        match self {
            Direction::Forward => {
                range.start = end.min(start.saturating_add(width));
                start..range.start
            }
            Direction::Backward => {
                range.end = start.max(end - width);
                range.end..end
            }
        }
    }
}

impl RangeReader {
    /// Reads the partitions one after another, without sorting.
    async fn read_in_sequence(&mut self, mut remaining: usize, write: WriteRecord<'_>) -> Outcome {
        let mut out = toolkit::terminal_output::data_writer();
        for (partition, range) in std::mem::take(&mut self.ranges) {
            if remaining == 0 {
                break;
            }
            let mut on_record = |record: &FetchedRecord| {
                remaining -= usize::from(write(&mut out, record)?);
                Ok(remaining > 0)
            };
            self.scan(&partition, range, &mut on_record).await?;
            out.flush()?;
        }
        Ok(())
    }

    async fn read_in_rounds(&mut self, mut remaining: usize, direction: Direction, write: WriteRecord<'_>) -> Outcome {
        let mut ranges = std::mem::take(&mut self.ranges);
        // When only one partition is read, print its records in offset order instead of timestamp order.
        let is_single_partition = ranges.len() == 1;
        let mut width = INITIAL_WINDOW.min(i64::try_from(remaining).unwrap_or(INITIAL_WINDOW));
        let mut out = toolkit::terminal_output::data_writer();
        while remaining > 0 && !ranges.is_empty() {
            let (mut found, mut found_bytes, mut rest) = (Lines::new(), 0, ranges.clone());
            let is_too_large = |bytes: usize| bytes > SORTED_BYTES_MAX && width > 1;
            for (partition, range) in &mut rest {
                let mut on_record = |record: &FetchedRecord| {
                    let mut line = Vec::new();
                    if write(&mut line, record)? {
                        let time_ms = if is_single_partition { 0 } else { record.timestamp_ms };
                        line.shrink_to_fit();
                        found_bytes += line.len();
                        found.insert((time_ms, record.offset, record.partition, Arc::clone(&record.topic)), line);
                    }
                    if found.len() > remaining {
                        let dropped =
                            if direction == Direction::Forward { found.pop_last() } else { found.pop_first() };
                        found_bytes -= dropped.map_or(0, |(_, line)| line.len());
                    }
                    Ok(!is_too_large(found_bytes))
                };
                self.scan(partition, direction.window(range, width), &mut on_record).await?;
                if is_too_large(found_bytes) {
                    break;
                }
            }
            if is_too_large(found_bytes) {
                width = (width / 4).max(1);
                continue;
            }
            ranges = rest;
            remaining -= found.len();
            match direction {
                Direction::Forward => found.values().try_for_each(|line| out.write_all(line))?,
                Direction::Backward => found.values().rev().try_for_each(|line| out.write_all(line))?,
            }
            out.flush()?;
            ranges.retain(|partition, range| !range.is_empty() && !self.unavailable.contains(partition));
            if found.len() <= remaining / 4 && found_bytes <= SORTED_BYTES_MAX / 4 {
                width = (width * 4).min(WINDOW_MAX);
            }
        }
        Ok(())
    }

    /// Passes the records in `range` to `on_record` until it returns false. Marks the partition unavailable if it fails or
    /// stalls.
    async fn scan(
        &mut self,
        partition: &TopicPartition,
        range: Range<i64>,
        on_record: &mut impl FnMut(&FetchedRecord) -> io::Result<bool>,
    ) -> Outcome {
        self.consumer.assign_at(ordered::map([(partition.clone(), range.start)]), Some(StartOffset::Earliest));
        let (mut next, mut last_progress) = (range.start, Instant::now());
        while next < range.end {
            let position = match self.consumer.next(POLL_INTERVAL).await {
                Ok(Some(record)) if record.offset >= range.end || !on_record(&record)? => return Ok(()),
                Ok(Some(record)) => record.offset + 1,
                // With read_committed, nothing after the first record of an open transaction is readable, so stop here.
                Ok(None) if self.isolation == Isolation::ReadCommitted && self.consumer.is_caught_up() => return Ok(()),
                // Transaction markers advance the position without a record.
                Ok(None) => self.consumer.positions().get(partition).copied().unwrap_or(next),
                Err(error) if error.is_retriable() => break,
                Err(error) => return Err(error.into()),
            };
            if position > next {
                (next, last_progress) = (position, Instant::now());
            } else if last_progress.elapsed() > self.stall_timeout {
                break;
            }
        }
        if next < range.end {
            self.unavailable.insert(partition.clone());
        }
        Ok(())
    }
}
