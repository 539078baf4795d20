//! Searches the records of a topic in rounds, each of which scans a bounded offset range of every partition.

use std::collections::BTreeMap;
use std::io;
use std::ops::Range;
use std::sync::Arc;
use std::time::Duration;

use bytes::Bytes;
use context::health::Phase;
use foundation::memory::{Memory, SpillBuffer};
use protocol::ErrorCode;
use serde_json::{Value, json};
use state::cluster::Topic;
use tokio::sync::mpsc;
use tokio::time::{Instant, sleep};

use super::ApiError;
use super::kafka_client::{ConsoleSession, LATEST, unavailable};
use super::record_match::{OutputFormat, SearchCriteria, json_line};

/// The number of offsets scanned per partition in a round. It starts at `INITIAL_WINDOW`, and grows to `MAX_WINDOW` while
/// matches are rare.
const INITIAL_WINDOW: i64 = 500;
const MAX_WINDOW: i64 = 100_000;
/// The bytes of matches that a forward search buffers before it sends them. One record may exceed this limit.
const ROUND_MAX_BYTES: usize = 4 << 20;
/// The maximum total size of the matches that a newest-first search holds in memory to sort them.
pub(super) const SORTED_MAX_BYTES: usize = 64 << 20;
/// Matches are charged to the broker's memory budget for responses in groups, not one by one: each time their output
/// lines add up to this many bytes.
const UNCHARGED_MAX_BYTES: usize = 32 << 10;
/// The interval between progress updates.
const PROGRESS_INTERVAL: Duration = Duration::from_millis(200);
/// How often to poll for new records when following (tailing) a topic.
const FOLLOW_POLL_INTERVAL: Duration = Duration::from_millis(250);
/// The maximum time to follow a topic, so that a user whose password was changed or deleted cannot read indefinitely.
const MAX_FOLLOW_TIME: Duration = Duration::from_secs(3600);

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Direction {
    Forward,
    /// Newest first, by timestamp.
    Backward,
    /// Forward, then waiting for new records.
    Follow,
}

pub(super) struct Search {
    pub(super) session: ConsoleSession,
    pub(super) topic: Arc<Topic>,
    pub(super) direction: Direction,
    pub(super) limit: usize,
    pub(super) criteria: SearchCriteria,
    /// Kafka's isolation level. Uncommitted records are either omitted or labeled with their transaction state.
    pub(super) isolation_level: i8,
    /// The requested partitions that were unavailable when the search started.
    pub(super) skipped: Vec<i32>,
}

/// The sort key of a match: timestamp, offset and partition.
pub(super) type SortKey = (i64, i64, i32);

/// The records that matched in one round, which scans a bounded offset range of every partition. Keeps at most `max`
/// matches: what remains of the search's record limit.
pub(super) struct Round {
    matches: BTreeMap<SortKey, Bytes>,
    bytes: usize,
    max: usize,
    direction: Direction,
    /// Whether a match was dropped to stay within `max`.
    is_truncated: bool,
    /// The keys of the `matches` that have not been charged to the broker's memory budget for responses yet.
    uncharged: Vec<SortKey>,
    uncharged_bytes: usize,
}

impl Round {
    fn new(max: usize, direction: Direction) -> Round {
        Round {
            matches: BTreeMap::new(),
            bytes: 0,
            max,
            direction,
            is_truncated: false,
            uncharged: Vec::new(),
            uncharged_bytes: 0,
        }
    }

    /// Returns whether a match with this sort key would be kept under the search's record limit. If not, sets
    /// `is_truncated`.
    pub(super) fn would_keep(&mut self, sort_key: SortKey) -> bool {
        let is_better_than_worst = match self.direction {
            Direction::Backward => self.matches.first_key_value().map(|(worst, _)| sort_key > *worst),
            _ => self.matches.last_key_value().map(|(worst, _)| sort_key < *worst),
        };
        let is_kept = self.matches.len() < self.max || is_better_than_worst == Some(true);
        self.is_truncated |= !is_kept;
        is_kept
    }

    /// Adds a match with its output line. Once the uncharged lines reach `UNCHARGED_MAX_BYTES`, charges them to the
    /// broker's memory budget for responses, or spills them to disk. May block.
    pub(super) fn add_charged(&mut self, sort_key: SortKey, line: SpillBuffer<'_>, memory: &Memory) -> io::Result<()> {
        let is_spilled = line.is_spilled();
        let line = line.finish()?;
        if !is_spilled {
            self.uncharged.push(sort_key);
            self.uncharged_bytes += line.len();
        }
        self.add(sort_key, line);
        if self.uncharged_bytes < UNCHARGED_MAX_BYTES {
            return Ok(());
        }
        let mut combined = Vec::with_capacity(std::mem::take(&mut self.uncharged_bytes));
        let sort_keys = std::mem::take(&mut self.uncharged);
        sort_keys
            .iter()
            .filter_map(|sort_key| self.matches.get(sort_key))
            .for_each(|line| combined.extend_from_slice(line));
        let mut held = memory.charge_or_spill_buffer(combined)?;
        for sort_key in sort_keys {
            self.matches.entry(sort_key).and_modify(|line| *line = held.split_to(line.len()));
        }
        Ok(())
    }

    fn add(&mut self, sort_key: SortKey, line: Bytes) {
        self.bytes += line.len();
        self.matches.insert(sort_key, line);
        if self.matches.len() > self.max {
            let dropped =
                if self.direction == Direction::Backward { self.matches.pop_first() } else { self.matches.pop_last() };
            self.bytes -= dropped.map_or(0, |(_, line)| line.len());
            self.is_truncated = true;
        }
    }

    /// Whether the buffered matches have reached their size limit. A forward search then sends them early. A backward
    /// search must sort all matches of the round before it sends any, so it fails with a "too large" error.
    pub(super) fn is_full(&self) -> bool {
        self.bytes > if self.direction == Direction::Backward { SORTED_MAX_BYTES } else { ROUND_MAX_BYTES }
    }
}

/// The output channel and counters of a running search.
struct Progress<'a> {
    lines: &'a mpsc::Sender<Bytes>,
    is_page: bool,
    scanned: u64,
    /// The number of records that may still be sent.
    remaining: usize,
    reported_at: Instant,
    /// Partitions whose records may be missing from the result.
    unavailable: Vec<i32>,
}

impl Progress<'_> {
    async fn send(&self, line: Bytes) -> Result<(), ApiError> {
        // Sending fails only if the client has disconnected, so the client never sees this error.
        self.lines
            .send(line)
            .await
            .map_err(|_| ApiError::new(499, "CLIENT_CLOSED_REQUEST", "the client closed the connection"))
    }

    /// Sends the round's matches and empties it.
    async fn send_all(&mut self, round: &mut Round) -> Result<(), ApiError> {
        let mut matches = std::mem::take(&mut round.matches).into_values();
        self.remaining -= matches.len();
        (round.bytes, round.max) = (0, self.remaining);
        let is_backward = round.direction == Direction::Backward;
        while let Some(line) = if is_backward { matches.next_back() } else { matches.next() } {
            self.send(line).await?;
        }
        Ok(())
    }

    fn with_unavailable(&self, mut status: Value) -> Value {
        if !self.unavailable.is_empty() {
            status["unavailable_partitions"] = json!(self.unavailable);
        }
        status
    }

    /// Sends a progress update with the number of offsets left to scan. This also detects a disconnected client.
    async fn report(&mut self, offsets_left: i64) -> Result<(), ApiError> {
        self.reported_at = Instant::now();
        let status = self.with_unavailable(json!({ "scanned": self.scanned, "ahead": offsets_left }));
        if self.is_page { self.send(json_line(&status)).await } else { Ok(()) }
    }
}

impl Search {
    /// Searches the given offset range of each partition, sending matches and progress updates to `lines`. Returns a
    /// summary with the number of records scanned.
    pub(super) async fn run(
        &self,
        mut spans: BTreeMap<i32, Range<i64>>,
        lines: &mpsc::Sender<Bytes>,
    ) -> Result<Value, ApiError> {
        let started = Instant::now();
        let is_page = self.criteria.format == OutputFormat::Page;
        let unavailable = self.skipped.clone();
        let mut progress =
            Progress { lines, is_page, scanned: 0, remaining: self.limit, reported_at: started, unavailable };
        // This selects the sort order of the results: by offset for a single partition, otherwise by timestamp.
        let is_single_partition = spans.len() == 1;
        let mut width = INITIAL_WINDOW.min(i64::try_from(self.limit).unwrap_or(INITIAL_WINDOW));
        if !is_page && self.direction == Direction::Backward {
            // A newest-first export to a file holds whole records in memory until the round has scanned every
            // partition. To limit that memory, split the round's offsets among the partitions.
            width = (width / i64::try_from(spans.len()).unwrap_or(width).max(1)).max(1);
        }
        loop {
            let remaining = progress.remaining;
            let is_truncated = self.run_round(&mut spans, width, is_single_partition, &mut progress).await?;
            // Scan more offsets per round when matches are rare, or when compaction has left long gaps.
            let is_rare = remaining - progress.remaining <= progress.remaining / 4;
            width = if is_rare { width.saturating_mul(4).min(MAX_WINDOW) } else { width };
            let is_done = spans.values().all(Range::is_empty);
            if progress.remaining == 0 || is_done && self.direction != Direction::Follow {
                return self.summary(&progress, is_done && !is_truncated);
            }
            progress.report(offsets_left(&spans)).await?;
            if is_done {
                sleep(FOLLOW_POLL_INTERVAL).await;
                if started.elapsed() > MAX_FOLLOW_TIME || self.session.health().phase() != Phase::Running {
                    return self.summary(&progress, false);
                }
                let ends =
                    self.session.offsets_with_isolation(&*self.current_topic()?, LATEST, self.isolation_level).await?;
                // Start following each partition that was unavailable when the search began, once it is available. The
                // partition is still reported as unavailable, because its first new records may be missed.
                for (partition, end) in self.skipped.iter().filter_map(|index| Some((*index, *ends.get(index)?))) {
                    spans.entry(partition).or_insert(end..end);
                }
                for (partition, span) in &mut spans {
                    span.end = ends.get(partition).copied().unwrap_or(span.end).max(span.start);
                }
                let lost = spans.keys().filter(|partition| !ends.contains_key(partition));
                progress.unavailable = ordered::set(lost.chain(&self.skipped).copied()).into_iter().collect();
            }
        }
    }

    /// Returns the summary that ends a search's output. `is_exhausted` means that every match in the available
    /// partitions was sent.
    fn summary(&self, progress: &Progress<'_>, is_exhausted: bool) -> Result<Value, ApiError> {
        self.check_export(&progress.unavailable)?;
        let is_stale = self.session.is_stale();
        let is_complete = is_exhausted && progress.unavailable.is_empty() && !is_stale;
        let mut summary = progress.with_unavailable(json!({ "scanned": progress.scanned, "complete": is_complete }));
        if is_stale {
            summary["stale"] = json!(true);
        }
        Ok(summary)
    }

    /// Returns an error if the search is an export to a file and may lack records, because a file has no way to say
    /// that it is partial.
    pub(super) fn check_export(&self, unavailable_partitions: &[i32]) -> Result<(), ApiError> {
        if self.criteria.format == OutputFormat::Page {
            return Ok(());
        }
        if !unavailable_partitions.is_empty() {
            return Err(unavailable(&self.topic.name, unavailable_partitions));
        }
        if self.session.is_stale() {
            let message = "this broker has no contact with an active controller, so the export could miss records; check \
                           the cluster's health, then retry";
            return Err(ApiError::new(503, "BROKER_NOT_AVAILABLE", message));
        }
        Ok(())
    }

    /// Scans up to `width` offsets of each partition. Returns whether the search's record limit excluded any matches.
    async fn run_round(
        &self,
        spans: &mut BTreeMap<i32, Range<i64>>,
        width: i64,
        is_single_partition: bool,
        progress: &mut Progress<'_>,
    ) -> Result<bool, ApiError> {
        let mut round = Round::new(progress.remaining, self.direction);
        let partitions: Vec<i32> = spans.keys().copied().collect();
        for partition in partitions {
            let Some(span) = spans.get_mut(&partition) else { continue };
            let (mut offset, end) = match self.direction {
                Direction::Backward => (span.end.saturating_sub(width).max(span.start), span.end),
                _ => (span.start, span.end.min(span.start.saturating_add(width))),
            };
            match self.direction {
                Direction::Backward => span.end = offset,
                _ => span.start = end,
            }
            let offsets_left = offsets_left(spans);
            while offset < end {
                let read = self.scan_partition(partition, offset..end, is_single_partition, &mut round).await?;
                if self.direction == Direction::Backward && round.bytes > SORTED_MAX_BYTES {
                    let reason = "the newest records are too large to sort in memory; lower limit, or use from=oldest";
                    return Err(ApiError::new(413, "RECORD_LIST_TOO_LARGE", reason));
                }
                progress.scanned += read.scanned;
                offset = read.next;
                if round.is_full() {
                    progress.send_all(&mut round).await?;
                    if progress.remaining == 0 {
                        return Ok(true);
                    }
                }
                if progress.reported_at.elapsed() > PROGRESS_INTERVAL {
                    progress.report(offsets_left + (end - offset).max(0)).await?;
                }
            }
        }
        progress.send_all(&mut round).await?;
        Ok(round.is_truncated)
    }

    /// Returns the topic's current metadata, including its partition leaders.
    pub(super) fn current_topic(&self) -> Result<Arc<Topic>, ApiError> {
        let topic = self.session.image().topic_by_id(self.topic.id).map(Arc::clone);
        topic.ok_or_else(|| ApiError::from_code(ErrorCode::UNKNOWN_TOPIC_OR_PARTITION, None))
    }
}

/// Returns the number of offsets left to scan.
fn offsets_left(spans: &BTreeMap<i32, Range<i64>>) -> i64 {
    spans.values().map(|span| span.end - span.start).sum()
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Adds `offsets` to a `Round` that holds two matches. Returns the offsets kept, and whether any were dropped.
    fn kept(direction: Direction, offsets: &[i64]) -> (Vec<i64>, bool) {
        let mut round = Round::new(2, direction);
        for offset in offsets {
            let sort_key = (0, *offset, 0);
            if round.would_keep(sort_key) {
                round.add(sort_key, Bytes::from_static(b"12345"));
            }
        }
        assert_eq!(round.bytes, 5 * round.matches.len());
        (round.matches.keys().map(|(_, offset, _)| *offset).collect(), round.is_truncated)
    }

    #[test]
    fn round_keeps_the_first_matches_in_search_order() {
        assert_eq!(kept(Direction::Backward, &[3, 1, 4, 2]), (vec![3, 4], true));
        assert_eq!(kept(Direction::Forward, &[3, 1, 4, 2]), (vec![1, 2], true));
        assert_eq!(kept(Direction::Forward, &[2, 1]), (vec![1, 2], false));
    }
}
