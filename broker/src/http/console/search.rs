//! Searches the records of a topic in rounds of bounded size.

use std::collections::{BTreeMap, BTreeSet};
use std::io;
use std::ops::Range;
use std::sync::Arc;
use std::time::Duration;

use bytes::Bytes;
use protocol::ErrorCode;
use serde_json::{Value, json};
use state::cluster::Topic;
use tokio::sync::mpsc;
use tokio::time::{Instant, sleep};

use super::Problem;
use super::asker::{Asker, LATEST, unavailable};
use super::messages::SORTED_MAX_BYTES;
use super::record::{Form, Wanted, line};
use crate::health::Phase;
use crate::memory::{Memory, SpillBuffer};

/// The number of offsets scanned per partition in a round. It starts at `WINDOW`, and grows to `WINDOW_MAX` while
/// matches are rare.
const WINDOW: i64 = 500;
const WINDOW_MAX: i64 = 100_000;
/// The bytes of matches buffered before they are sent, if the order allows sending early. One record may exceed it.
const ROUND_MAX_BYTES: usize = 4 << 20;
/// Lines are charged to the response budget in groups of this size.
const UNCHARGED_MAX_BYTES: usize = 32 << 10;
/// The interval between progress updates.
const PROGRESS: Duration = Duration::from_millis(200);
/// The polling interval when following a topic.
const PAUSE: Duration = Duration::from_millis(250);
/// The maximum time to follow a topic, so that a user whose password was changed or deleted cannot read indefinitely.
const FOLLOWED_MAX: Duration = Duration::from_secs(3600);

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Direction {
    Forward,
    /// Newest first, by timestamp.
    Back,
    /// Forward, then waiting for new records.
    Follow,
}

pub(super) struct Search {
    pub(super) asker: Asker,
    pub(super) topic: Arc<Topic>,
    pub(super) direction: Direction,
    pub(super) limit: usize,
    pub(super) wanted: Wanted,
    /// Kafka's isolation level. Uncommitted records are either omitted or labeled with their transaction state.
    pub(super) isolation_level: i8,
    /// The requested partitions that were unavailable when the search started.
    pub(super) skipped: Vec<i32>,
}

/// The sort key of a match: timestamp, offset and partition.
pub(super) type Place = (i64, i64, i32);

/// The matches of one round, limited to the number that can still be sent.
pub(super) struct Round {
    found: BTreeMap<Place, Bytes>,
    bytes: usize,
    max: usize,
    direction: Direction,
    /// Whether a match was dropped because of the limit.
    is_cut: bool,
    /// The lines that have not been charged yet.
    uncharged: Vec<Place>,
    uncharged_bytes: usize,
}

impl Round {
    fn new(max: usize, direction: Direction) -> Round {
        Round {
            found: BTreeMap::new(),
            bytes: 0,
            max,
            direction,
            is_cut: false,
            uncharged: Vec::new(),
            uncharged_bytes: 0,
        }
    }

    /// Returns whether a match with this sort key would be kept. If not, marks the round as truncated.
    pub(super) fn takes(&mut self, place: Place) -> bool {
        let worst = match self.direction {
            Direction::Back => self.found.first_key_value().map(|(worst, _)| place > *worst),
            _ => self.found.last_key_value().map(|(worst, _)| place < *worst),
        };
        let is_taken = self.found.len() < self.max || worst == Some(true);
        self.is_cut |= !is_taken;
        is_taken
    }

    /// Adds a line, and charges or spills the lines that have accumulated. Blocks.
    pub(super) fn add_charged(&mut self, place: Place, line: SpillBuffer<'_>, memory: &Memory) -> io::Result<()> {
        let is_spilled = line.is_spilled();
        let line = line.finish()?;
        if !is_spilled {
            self.uncharged.push(place);
            self.uncharged_bytes += line.len();
        }
        self.add(place, line);
        if self.uncharged_bytes < UNCHARGED_MAX_BYTES {
            return Ok(());
        }
        let mut together = Vec::with_capacity(std::mem::take(&mut self.uncharged_bytes));
        let places = std::mem::take(&mut self.uncharged);
        places.iter().filter_map(|place| self.found.get(place)).for_each(|line| together.extend_from_slice(line));
        let mut held = memory.hold_buffer(together)?;
        for place in places {
            self.found.entry(place).and_modify(|line| *line = held.split_to(line.len()));
        }
        Ok(())
    }

    fn add(&mut self, place: Place, line: Bytes) {
        self.bytes += line.len();
        self.found.insert(place, line);
        if self.found.len() > self.max {
            let left_out =
                if self.direction == Direction::Back { self.found.pop_first() } else { self.found.pop_last() };
            self.bytes -= left_out.map_or(0, |(_, line)| line.len());
            self.is_cut = true;
        }
    }

    /// Whether the round must stop early. A forward search then sends its matches. A backward search cannot send
    /// before the round is complete, so it reports that the results are too large.
    pub(super) fn is_full(&self) -> bool {
        self.bytes > if self.direction == Direction::Back { SORTED_MAX_BYTES } else { ROUND_MAX_BYTES }
    }
}

/// The output channel and counters of a running search.
struct Progress<'a> {
    lines: &'a mpsc::Sender<Bytes>,
    is_page: bool,
    scanned: u64,
    /// The number of records that may still be sent.
    left: usize,
    told: Instant,
    /// Partitions whose records may be missing from the result.
    unavailable: Vec<i32>,
}

impl Progress<'_> {
    async fn send(&self, line: Bytes) -> Result<(), Problem> {
        // The client is gone, so it never sees this error.
        self.lines
            .send(line)
            .await
            .map_err(|_| Problem::new(499, "CLIENT_CLOSED_REQUEST", "the client closed the connection"))
    }

    /// Sends the round's matches and empties it.
    async fn send_all(&mut self, round: &mut Round) -> Result<(), Problem> {
        let mut found = std::mem::take(&mut round.found).into_values();
        self.left -= found.len();
        (round.bytes, round.max) = (0, self.left);
        let is_back = round.direction == Direction::Back;
        while let Some(line) = if is_back { found.next_back() } else { found.next() } {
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
    async fn tell(&mut self, ahead: i64) -> Result<(), Problem> {
        self.told = Instant::now();
        let told = self.with_unavailable(json!({ "scanned": self.scanned, "ahead": ahead }));
        if self.is_page { self.send(line(&told)).await } else { Ok(()) }
    }
}

impl Search {
    /// Searches the given offset range of each partition, sending matches and progress updates to `lines`. Returns a
    /// summary with the number of records scanned.
    pub(super) async fn run(
        &self,
        mut spans: BTreeMap<i32, Range<i64>>,
        lines: &mpsc::Sender<Bytes>,
    ) -> Result<Value, Problem> {
        let begun = Instant::now();
        let is_page = self.wanted.form == Form::Page;
        let unavailable = self.skipped.clone();
        let mut progress = Progress { lines, is_page, scanned: 0, left: self.limit, told: begun, unavailable };
        // Results from several partitions are ordered by timestamp, and those from one by offset.
        let is_one = spans.len() == 1;
        let mut width = WINDOW.min(i64::try_from(self.limit).unwrap_or(WINDOW));
        if !is_page && self.direction == Direction::Back {
            // Whole records are buffered until the round ends, so divide the window among the partitions.
            width = (width / i64::try_from(spans.len()).unwrap_or(width).max(1)).max(1);
        }
        loop {
            let left = progress.left;
            let is_cut = self.round(&mut spans, width, is_one, &mut progress).await?;
            // Widen the window when matches are rare, or when compaction has left long gaps.
            let is_rare = left - progress.left <= progress.left / 4;
            width = if is_rare { width.saturating_mul(4).min(WINDOW_MAX) } else { width };
            let is_done = spans.values().all(Range::is_empty);
            if progress.left == 0 || is_done && self.direction != Direction::Follow {
                return self.summary(&progress, is_done && !is_cut);
            }
            progress.tell(ahead(&spans)).await?;
            if is_done {
                sleep(PAUSE).await;
                if begun.elapsed() > FOLLOWED_MAX || self.asker.health().phase() != Phase::Running {
                    return self.summary(&progress, false);
                }
                let ends = self.asker.offsets_as(&*self.topic_now()?, LATEST, self.isolation_level).await?;
                // A skipped partition is followed once it returns, but stays listed: its first new records may be missed.
                for (partition, end) in self.skipped.iter().filter_map(|index| Some((*index, *ends.get(index)?))) {
                    spans.entry(partition).or_insert(end..end);
                }
                for (partition, span) in &mut spans {
                    span.end = ends.get(partition).copied().unwrap_or(span.end).max(span.start);
                }
                let lost = spans.keys().filter(|partition| !ends.contains_key(partition));
                progress.unavailable = BTreeSet::from_iter(lost.chain(&self.skipped).copied()).into_iter().collect();
            }
        }
    }

    /// Returns the last line of a page. `is_exhausted` means that every match in the available partitions was sent.
    fn summary(&self, progress: &Progress<'_>, is_exhausted: bool) -> Result<Value, Problem> {
        self.check_export(&progress.unavailable)?;
        let is_stale = self.asker.is_stale();
        let is_complete = is_exhausted && progress.unavailable.is_empty() && !is_stale;
        let mut summary = progress.with_unavailable(json!({ "scanned": progress.scanned, "complete": is_complete }));
        if is_stale {
            summary["stale"] = json!(true);
        }
        Ok(summary)
    }

    /// Fails an export that may lack records, because a file has no way to say that it is partial.
    pub(super) fn check_export(&self, unavailable_partitions: &[i32]) -> Result<(), Problem> {
        if self.wanted.form == Form::Page {
            return Ok(());
        }
        if !unavailable_partitions.is_empty() {
            return Err(unavailable(&self.topic.name, unavailable_partitions));
        }
        if self.asker.is_stale() {
            let message = "this broker has no contact with an active controller, so the export could miss records; check \
                           the cluster's health, then retry";
            return Err(Problem::new(503, "BROKER_NOT_AVAILABLE", message));
        }
        Ok(())
    }

    /// Scans up to `width` offsets of each partition. Returns whether the limit cut off any matches.
    async fn round(
        &self,
        spans: &mut BTreeMap<i32, Range<i64>>,
        width: i64,
        is_one: bool,
        progress: &mut Progress<'_>,
    ) -> Result<bool, Problem> {
        let mut round = Round::new(progress.left, self.direction);
        let partitions: Vec<i32> = spans.keys().copied().collect();
        for partition in partitions {
            let Some(span) = spans.get_mut(&partition) else { continue };
            let (mut offset, end) = match self.direction {
                Direction::Back => (span.end.saturating_sub(width).max(span.start), span.end),
                _ => (span.start, span.end.min(span.start.saturating_add(width))),
            };
            match self.direction {
                Direction::Back => span.end = offset,
                _ => span.start = end,
            }
            let ahead = ahead(spans);
            while offset < end {
                let read = self.look(partition, offset..end, is_one, &mut round).await?;
                if self.direction == Direction::Back && round.bytes > SORTED_MAX_BYTES {
                    let why = "the newest records are too large to sort in memory; lower limit, or use from=oldest";
                    return Err(Problem::new(413, "RECORD_LIST_TOO_LARGE", why));
                }
                progress.scanned += read.scanned;
                offset = read.next;
                if round.is_full() {
                    progress.send_all(&mut round).await?;
                    if progress.left == 0 {
                        return Ok(true);
                    }
                }
                if progress.told.elapsed() > PROGRESS {
                    progress.tell(ahead + (end - offset).max(0)).await?;
                }
            }
        }
        progress.send_all(&mut round).await?;
        Ok(round.is_cut)
    }

    /// Returns the topic's current metadata, including its partition leaders.
    pub(super) fn topic_now(&self) -> Result<Arc<Topic>, Problem> {
        let topic = self.asker.image().topic_by_id(self.topic.id).map(Arc::clone);
        topic.ok_or_else(|| Problem::of(ErrorCode::UNKNOWN_TOPIC_OR_PARTITION, None))
    }
}

/// Returns the number of offsets left to scan.
fn ahead(spans: &BTreeMap<i32, Range<i64>>) -> i64 {
    spans.values().map(|span| span.end - span.start).sum()
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Returns the offsets that a round keeps, and whether any were dropped.
    fn kept(direction: Direction, offsets: &[i64]) -> (Vec<i64>, bool) {
        let mut round = Round::new(2, direction);
        for offset in offsets {
            let place = (0, *offset, 0);
            if round.takes(place) {
                round.add(place, Bytes::from_static(b"12345"));
            }
        }
        assert_eq!(round.bytes, 5 * round.found.len());
        (round.found.keys().map(|(_, offset, _)| *offset).collect(), round.is_cut)
    }

    #[test]
    fn a_round_keeps_what_is_told_first() {
        assert_eq!(kept(Direction::Back, &[3, 1, 4, 2]), (vec![3, 4], true));
        assert_eq!(kept(Direction::Forward, &[3, 1, 4, 2]), (vec![1, 2], true));
        assert_eq!(kept(Direction::Forward, &[2, 1]), (vec![1, 2], false));
    }
}
