//! Group commit: each log directory runs one round of flushes at a time for all waiting appends.
//!
//! Appends accumulate while a round runs, so a slower disk gets larger groups. If the directory has a write-ahead
//! journal, all partitions with little to write share one journal commit. Otherwise they flush their segments
//! concurrently, so that the file system commits its own metadata once instead of once per file (16 files on ext4: 5 ms
//! instead of 60 ms).
//!
//! A round starts large flushes but does not wait for them. They gain nothing from larger groups, and would delay small
//! ones. The exception is a partition whose small flush cannot use the journal: that flush waits for the partition's
//! running large one.
//!
//! A flush is "awaited" if a request waits for it. Other appends (acks=0 and acks=1) are flushed within
//! [`BACKGROUND_INTERVAL`], or sooner if they are large. Separate threads write them a few megabytes at a time and
//! yield to awaited flushes. If both kinds shared a round, awaited flushes would wait for all bulk data, which takes
//! seconds on a slow disk.

use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::{Arc, Condvar, Mutex, PoisonError};
use std::thread::JoinHandle;
use std::time::{Duration, Instant};

use storage::{Journal, PartitionLog, StorageError};
use tracing::error;

use super::flush_pool::{FlushPool, spawn_flush_thread};
use super::flush_schedule::FlushSchedule;
use crate::instruments::{Counter, Histogram};
use crate::mutex::lock;
use crate::partition::Partition;

/// How long data may remain unflushed when no request waits for its flush.
pub(in crate::partition) const BACKGROUND_INTERVAL: Duration = Duration::from_secs(1);
/// How much data one partition may leave unflushed when no request waits for its flush.
pub(in crate::partition) const BACKGROUND_MAX_BYTES: u64 = 16 << 20;

/// Larger batches bypass the write-ahead journal, because writing them twice would cost more than the shared flush
/// saves.
///
/// The limit applies to one batch, not to a partition's unflushed total. The total grows whenever flushing is slow, and
/// bypassing the journal would then keep flushing slow.
const SMALL_BATCH_MAX_BYTES: u64 = 32 << 10;
/// A background flush of more than this many bytes first writes the data out in pieces.
const INCREMENTAL_WRITE_BYTES: u64 = 2 << 20;
/// The longest that a background flush pauses after each piece, to give way to flushes that requests wait for.
const PAUSE_MAX: Duration = Duration::from_millis(20);

/// Flush metrics.
pub(crate) struct FlushStats {
    /// The time to flush one partition, or to commit to the journal.
    pub(crate) latency: Histogram,
    /// The number of partitions flushed together in each group commit.
    pub(crate) batch: Histogram,
    pub(crate) failures: Counter,
}

pub(crate) static FLUSH_STATS: FlushStats =
    FlushStats { latency: Histogram::new(), batch: Histogram::new(), failures: Counter::new() };

/// Why a partition needs a flush. A partition is queued at most once per reason.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(in crate::partition) enum FlushReason {
    /// A request is waiting for the flush.
    Awaited,
    /// No request is waiting, but much data is unflushed.
    Backlog,
    /// The periodic background flush.
    Periodic,
}

/// Tracks for which reasons (`FlushReason`) a partition is currently queued for a flush.
#[derive(Debug, Default)]
pub(in crate::partition) struct QueuedFlushes {
    is_queued: [AtomicBool; 3],
    /// Held during a flush that a request waits for. The partition's next such flush blocks on this lock while still
    /// marked as queued, so no third is queued and the partition occupies at most two threads.
    awaited_flush: Mutex<()>,
}

impl QueuedFlushes {
    /// Marks the partition as queued. Returns false if it already was queued for this reason.
    pub(in crate::partition) fn mark(&self, reason: FlushReason) -> bool {
        !self.is_queued[reason as usize].swap(true, Ordering::AcqRel)
    }

    fn clear(&self, reason: FlushReason) {
        self.is_queued[reason as usize].store(false, Ordering::Release);
    }
}

/// A handle to the flush threads.
#[derive(Clone)]
pub(crate) struct Flusher {
    awaited: Arc<Lane>,
    /// Background flushes have their own queue and threads, because they can be large and would delay flushes that
    /// requests wait for.
    background: Arc<Lane>,
}

#[derive(Default)]
struct Lane {
    queue: Mutex<Queue>,
    changed: Condvar,
    /// Signaled when a round of flushes (one group commit) ends, and when the last large flush does.
    round_finished: Condvar,
}

struct Queue {
    immediate: Vec<Task>,
    scheduled: FlushSchedule<Task>,
    /// Whether a round of flushes (one group commit) is running.
    is_busy: bool,
    /// The large flushes that have been started and have not finished. They can outlast their round.
    large_flushes: usize,
    stopping: bool,
}

impl Default for Queue {
    fn default() -> Queue {
        Queue {
            immediate: Vec::new(),
            scheduled: FlushSchedule::new(BACKGROUND_INTERVAL, Instant::now()),
            is_busy: false,
            large_flushes: 0,
            stopping: false,
        }
    }
}

type Task = (Arc<Partition>, FlushReason);

impl Flusher {
    /// Starts the flush threads. Joining the returned thread waits for all of them to exit.
    ///
    /// # Errors
    /// Fails if a thread cannot be spawned.
    pub(crate) fn start() -> std::io::Result<(Flusher, JoinHandle<()>)> {
        let flusher = Flusher { awaited: Arc::default(), background: Arc::default() };
        let (awaited, background) = (Arc::clone(&flusher.awaited), Arc::clone(&flusher.background));
        let background_thread = spawn_flush_thread({
            let awaited = Arc::clone(&awaited);
            move || background.run(Some(awaited))
        })?;
        let main_thread = spawn_flush_thread(move || {
            awaited.run(None);
            if background_thread.join().is_err() {
                error!("the background flush thread panicked; some records may not have been flushed");
            }
        })?;
        Ok((flusher, main_thread))
    }

    /// Queues partitions that the caller has just marked as queued for `reason`.
    pub(in crate::partition) fn enqueue<'a>(
        &self,
        reason: FlushReason,
        partitions: impl IntoIterator<Item = &'a Arc<Partition>>,
    ) {
        let lane = if reason == FlushReason::Awaited { &self.awaited } else { &self.background };
        let tasks = partitions.into_iter().map(|partition| (Arc::clone(partition), reason));
        let mut queue = lock(&lane.queue);
        let mut should_wake = false;
        if reason == FlushReason::Periodic {
            let now = Instant::now();
            for task in tasks {
                should_wake |= queue.scheduled.push(slot_number(&task.0), task, now);
            }
        } else {
            should_wake = queue.immediate.is_empty();
            queue.immediate.extend(tasks);
        }
        // Wake the flush thread only if the queue was empty. Otherwise it has already been woken, or takes the tasks
        // after its current group commit.
        if should_wake {
            lane.changed.notify_one();
        }
    }

    /// Flushes what is queued and ends the threads.
    pub(crate) fn stop(&self) {
        for lane in [&self.awaited, &self.background] {
            lock(&lane.queue).stopping = true;
            lane.changed.notify_one();
        }
    }
}

/// Selects the partition's time slot in the `FlushSchedule`. A topic's partitions get consecutive slots, starting at a
/// slot derived from the topic id.
fn slot_number(partition: &Partition) -> u32 {
    let (topic_id, index) = partition.key();
    index.unsigned_abs() + u32::from(topic_id.0[15])
}

impl Lane {
    /// Flushes the queued partitions, one group at a time, until stopped. These flushes give way to those of
    /// `priority_lane`.
    fn run(self: &Arc<Self>, priority_lane: Option<Arc<Lane>>) {
        let mut pools = LanePools::new(Arc::clone(self), priority_lane);
        loop {
            let (round, stopping) = self.next_round();
            if !round.is_empty() {
                FLUSH_STATS.batch.record(round.len() as u64);
            }
            pools.run_round(round);
            if stopping {
                pools.small.shut_down();
                pools.large.shut_down();
                return;
            }
        }
    }

    /// Waits for the next group of partitions to flush. Also returns whether it is the last group before shutdown.
    fn next_round(&self) -> (Vec<Task>, bool) {
        let mut queue = lock(&self.queue);
        queue.is_busy = false;
        self.round_finished.notify_all();
        loop {
            let now = Instant::now();
            let mut round = std::mem::take(&mut queue.immediate);
            if queue.stopping {
                round.extend(queue.scheduled.take_all());
            } else {
                round.extend(queue.scheduled.take_due(now));
            }
            if queue.stopping || !round.is_empty() {
                queue.is_busy = true;
                return (round, queue.stopping);
            }
            queue = match queue.scheduled.next_due() {
                None => self.changed.wait(queue).unwrap_or_else(PoisonError::into_inner),
                Some(due) => self.changed.wait_timeout(queue, due - now).unwrap_or_else(PoisonError::into_inner).0,
            };
        }
    }

    /// Waits until this queue has no flushes pending or running, for at most `PAUSE_MAX`.
    fn wait_until_idle(&self) {
        let is_busy = |queue: &mut Queue| queue.is_busy || queue.large_flushes > 0 || !queue.immediate.is_empty();
        drop(self.round_finished.wait_timeout_while(lock(&self.queue), PAUSE_MAX, is_busy));
    }
}

/// The threads of one flush queue. Large and small flushes have separate pools, so that a group commit can wait for
/// only the small ones.
struct LanePools {
    lane: Arc<Lane>,
    small: FlushPool<Task>,
    large: FlushPool<Task>,
}

impl LanePools {
    /// Creates the flush thread pools of one lane (a flush queue). If `priority_lane` is given, a partition with much
    /// unflushed data is written in pieces, with a pause after each piece while that lane is busy.
    fn new(lane: Arc<Lane>, priority_lane: Option<Arc<Lane>>) -> LanePools {
        // Only one partition at a time writes a large amount of unflushed data, to keep the disk queue short.
        let backlog_lock = Mutex::new(());
        let small = FlushPool::new(move |task: Task| {
            let log = task.0.log();
            if let Some(priority_lane) = &priority_lane
                && log.unflushed_bytes() > INCREMENTAL_WRITE_BYTES
            {
                let _guard = lock(&backlog_lock);
                // Ignore a disk error here, because the flush in `run_task` reports it.
                let _ = log.write_back(|| priority_lane.wait_until_idle());
            }
            run_task(task);
        });
        let own_lane = Arc::clone(&lane);
        let large = FlushPool::new(move |task: Task| {
            run_task(task);
            let mut queue = lock(&own_lane.queue);
            queue.large_flushes -= 1;
            if queue.large_flushes == 0 {
                own_lane.round_finished.notify_all();
            }
        });
        LanePools { lane, small, large }
    }

    /// Runs one group commit. Large flushes that a request waits for are only started; all other tasks are complete
    /// when this returns.
    fn run_round(&mut self, tasks: Vec<Task>) {
        let (large, small): (Vec<_>, Vec<_>) = tasks.into_iter().partition(is_large_and_awaited);
        if !large.is_empty() {
            lock(&self.lane.queue).large_flushes += large.len();
            self.large.start(large);
        }
        let (journaled, mut remaining): (Vec<_>, Vec<_>) = small.into_iter().partition(route_to_journal);
        if !journaled.is_empty() {
            remaining.extend(commit_to_journal(journaled));
        }
        self.small.run(remaining);
    }
}

fn run_task((partition, reason): Task) {
    let _awaited_flush = (reason == FlushReason::Awaited).then(|| lock(&partition.queued_flushes.awaited_flush));
    // Clear the flag before flushing, so that later appends request another flush.
    partition.queued_flushes.clear(reason);
    flush(&partition);
}

fn is_large_and_awaited((partition, reason): &Task) -> bool {
    let log = partition.log();
    *reason == FlushReason::Awaited
        && (log.last_batch_bytes() > SMALL_BATCH_MAX_BYTES || log.undurable_bytes() > Journal::ENTRY_MAX_BYTES)
}

/// Whether this small flush should go through the write-ahead journal. If no journal exists yet, counts the flush
/// towards the threshold for creating a journal.
fn route_to_journal((partition, reason): &Task) -> bool {
    // A journal commit leaves the segment unflushed, so its file could not be closed.
    if *reason != FlushReason::Awaited || partition.log().has_too_many_open_files() {
        return false;
    }
    let is_active = partition.log().journal().is_active();
    if !is_active {
        partition.dir().journal_signals.record_small_flush();
    }
    is_active
}

/// Makes the partitions durable with one journal commit, and returns those that must flush their segments instead.
fn commit_to_journal(mut tasks: Vec<Task>) -> Vec<Task> {
    // Clear the flags before the commit, so that later appends request another one.
    tasks.iter().for_each(|(partition, reason)| partition.queued_flushes.clear(*reason));
    let started = Instant::now();
    let logs: Vec<&PartitionLog> = tasks.iter().map(|(partition, _)| partition.log()).collect();
    let mut durable_offsets = PartitionLog::commit_to_journal(&logs).into_iter();
    FLUSH_STATS.latency.record_time(started.elapsed());
    if let Some((partition, _)) = tasks.first() {
        partition.dir().journal_signals.record_commit(partition.dir().log_dir.journal());
    }
    tasks.retain(|(partition, _)| {
        let Some(durable_offset) = durable_offsets.next().flatten() else { return true };
        partition.on_durable(durable_offset);
        partition.request_periodic_flush();
        false
    });
    tasks
}

fn flush(partition: &Arc<Partition>) {
    let started = Instant::now();
    let flushed = partition.flush();
    FLUSH_STATS.latency.record_time(started.elapsed());
    if flushed.is_err() {
        FLUSH_STATS.failures.add(1);
    }
    match flushed {
        // A log or partition that has already failed is not flushed again, and its first failure was already logged.
        Ok(()) | Err(StorageError::Offline { .. } | StorageError::Poisoned) => {}
        Err(_) if partition.is_offline() => {}
        // Any other error means that a file could not be opened. No data is lost yet, so retry.
        Err(error) => {
            error!(%partition, %error, "log flush failed; retrying within a second");
            partition.request_periodic_flush();
        }
    }
}
