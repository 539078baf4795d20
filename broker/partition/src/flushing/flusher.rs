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
//! [`BACKGROUND_INTERVAL`], or sooner if they are large. Separate threads write them in pieces that
//! `pacer.rs` sizes. If both kinds shared a round, awaited flushes would wait for all bulk data, which takes
//! seconds on a slow disk.
//!
//! A lone producer runs the round on its own thread (`lone_producer.rs`).

use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::{Arc, Condvar, Mutex, OnceLock, PoisonError};
use std::thread::JoinHandle;
use std::time::{Duration, Instant};

use foundation::instruments::{Counter, Histogram};
use foundation::mutex::lock;
use storage::{Journal, PartitionLog, StorageError};
use tracing::error;

use super::flush_pool::{FlushPool, PoolHandle, spawn_flush_thread};
use super::flush_schedule::FlushSchedule;
use super::lone_producer::{LoneProducer, Sender};
use crate::Partition;

/// How long data may remain unflushed when no request waits for its flush.
pub(crate) const BACKGROUND_INTERVAL: Duration = Duration::from_secs(1);
/// How much data one partition may leave unflushed when no request waits for its flush.
pub(crate) const BACKGROUND_MAX_BYTES: u64 = 16 << 20;

/// Larger batches bypass the write-ahead journal, because writing them twice would cost more than the shared flush
/// saves.
///
/// The limit applies to one batch, not to a partition's unflushed total. The total grows whenever flushing is slow, and
/// bypassing the journal would then keep flushing slow.
const SMALL_BATCH_MAX_BYTES: u64 = 32 << 10;
/// After this long, a background flush writes large pieces, although they delay awaited flushes.
const PACING_TIME_MAX: Duration = Duration::from_millis(100);

/// Flush metrics.
pub struct FlushStats {
    /// The time to flush one partition, or to commit to the journal.
    pub latency: Histogram,
    /// The number of partitions flushed together in each group commit.
    pub batch: Histogram,
    pub failures: Counter,
}

pub static FLUSH_STATS: FlushStats =
    FlushStats { latency: Histogram::new(), batch: Histogram::new(), failures: Counter::new() };

/// Why a partition needs a flush. A partition is queued at most once per reason.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum FlushReason {
    /// A request is waiting for the flush.
    Awaited,
    /// No request is waiting, but much data is unflushed.
    Backlog,
    /// The periodic background flush.
    Periodic,
}

/// Tracks for which reasons (`FlushReason`) a partition is currently queued for a flush.
#[derive(Debug, Default)]
pub(crate) struct QueuedFlushes {
    is_queued: [AtomicBool; 3],
    /// Held during a flush that a request waits for. The partition's next such flush blocks on this lock while still
    /// marked as queued, so no third is queued and the partition occupies at most two threads.
    awaited_flush: Mutex<()>,
    /// Whether the last flush failed.
    has_failed: AtomicBool,
}

impl QueuedFlushes {
    /// Marks the partition as queued. Returns false if it already was queued for this reason.
    pub(crate) fn mark(&self, reason: FlushReason) -> bool {
        !self.is_queued[reason as usize].swap(true, Ordering::AcqRel)
    }

    fn clear(&self, reason: FlushReason) {
        self.is_queued[reason as usize].store(false, Ordering::Release);
    }
}

/// A handle to the flush threads.
#[derive(Clone)]
pub struct Flusher {
    awaited: Arc<Lane>,
    /// Background flushes have their own queue and threads, because they can be large and would delay flushes that
    /// requests wait for.
    background: Arc<Lane>,
}

#[derive(Default)]
struct Lane {
    queue: Mutex<Queue>,
    changed: Condvar,
    /// Where large flushes run, once the flush thread has started.
    large: OnceLock<PoolHandle<Task>>,
}

struct Queue {
    immediate: Vec<Task>,
    scheduled: FlushSchedule<Task>,
    /// Whether the flush thread is running a round. It then looks at the queue without being woken.
    is_busy: bool,
    lone_producer: LoneProducer,
    stopping: bool,
}

impl Default for Queue {
    fn default() -> Queue {
        Queue {
            immediate: Vec::new(),
            scheduled: FlushSchedule::new(BACKGROUND_INTERVAL, Instant::now()),
            is_busy: false,
            lone_producer: LoneProducer::default(),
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
    pub fn start() -> std::io::Result<(Flusher, JoinHandle<()>)> {
        let flusher = Flusher { awaited: Arc::default(), background: Arc::default() };
        let (awaited, background) = (Arc::clone(&flusher.awaited), Arc::clone(&flusher.background));
        let background_thread = spawn_flush_thread(move || background.run())?;
        let main_thread = spawn_flush_thread(move || {
            awaited.run();
            if background_thread.join().is_err() {
                error!("the background flush thread panicked; some records may not have been flushed");
            }
        })?;
        Ok((flusher, main_thread))
    }

    /// Queues partitions that the caller has just marked as queued for `reason`.
    pub fn enqueue<'a>(&self, reason: FlushReason, partitions: impl IntoIterator<Item = &'a Arc<Partition>>) {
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
            let was_empty = queue.immediate.is_empty();
            queue.immediate.extend(tasks.filter_map(|task| lane.try_start_large(task)));
            should_wake = was_empty && !queue.immediate.is_empty();
        }
        // Wake the flush thread only if the queue was empty. Otherwise it has already been woken. Unlock first, or it
        // would wake only to wait for the lock.
        should_wake &= !queue.is_busy && !queue.lone_producer.is_flushing();
        drop(queue);
        if should_wake {
            lane.changed.notify_one();
        }
    }

    /// Reserves the next round for a request that is about to append, if its producer is alone. `latency` is the usual time
    /// of a flush.
    pub(crate) fn reserve_round(&self, sender: Sender, latency: Duration) -> Option<ReservedRound> {
        let mut queue = lock(&self.awaited.queue);
        let is_idle = !queue.is_busy && !queue.lone_producer.is_flushing() && queue.immediate.is_empty();
        (queue.lone_producer.observe(sender, latency) && is_idle && !queue.stopping).then(|| {
            if queue.lone_producer.start() {
                self.awaited.changed.notify_one();
            }
            ReservedRound(Arc::clone(&self.awaited))
        })
    }

    /// Flushes what is queued and ends the threads.
    pub fn stop(&self) {
        for lane in [&self.awaited, &self.background] {
            lock(&lane.queue).stopping = true;
            lane.changed.notify_one();
        }
    }
}

/// Keeps the flush thread from starting a round. When this is dropped, the thread takes whatever is queued.
pub(crate) struct ReservedRound(Arc<Lane>);

impl ReservedRound {
    /// Runs the round on this thread if it is one small flush. Blocks on the disk.
    pub(crate) fn run(self) {
        let tasks = match &mut lock(&self.0.queue).immediate {
            tasks if tasks.len() == 1 && !is_large_and_awaited(&tasks[0]) => std::mem::take(tasks),
            _ => return,
        };
        FLUSH_STATS.batch.record(1);
        commit_small(tasks).into_iter().for_each(run_task);
    }
}

impl Drop for ReservedRound {
    fn drop(&mut self) {
        let mut queue = lock(&self.0.queue);
        queue.lone_producer.finish();
        if queue.stopping || !queue.immediate.is_empty() {
            self.0.changed.notify_one();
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
    /// Starts a large flush at once if a thread is idle, since a round would only pass it on. Otherwise returns the task.
    fn try_start_large(&self, task: Task) -> Option<Task> {
        let Some(pool) = self.large.get().filter(|_| is_large_and_awaited(&task)) else { return Some(task) };
        let refused = pool.try_start(task);
        if refused.is_none() {
            FLUSH_STATS.batch.record(1);
        }
        refused
    }

    /// Flushes the queued partitions, one group at a time, until stopped.
    fn run(&self) {
        let mut pools = LanePools::new();
        let _ = self.large.set(pools.large.handle());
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
        loop {
            let now = Instant::now();
            if !queue.lone_producer.is_flushing() {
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
            }
            // Only the background has a schedule, and only awaited flushes have a lone producer.
            queue = match queue.lone_producer.check().or(queue.scheduled.next_due().map(|due| due - now)) {
                None => self.changed.wait(queue).unwrap_or_else(PoisonError::into_inner),
                Some(timeout) => self.changed.wait_timeout(queue, timeout).unwrap_or_else(PoisonError::into_inner).0,
            };
        }
    }
}

/// The threads of one flush queue. Large and small flushes have separate pools, so that a group commit can wait for
/// only the small ones.
struct LanePools {
    small: FlushPool<Task>,
    large: FlushPool<Task>,
}

impl LanePools {
    fn new() -> LanePools {
        // Only one partition at a time writes a large amount of unflushed data, to keep the disk queue short.
        let backlog_lock = Mutex::new(());
        let small = FlushPool::new(move |task: Task| {
            let (log, pacer) = (task.0.log(), &task.0.dir().pacer);
            if task.1 != FlushReason::Awaited && log.unflushed_bytes() > pacer.piece_bytes() {
                let started = Instant::now();
                let _guard = lock(&backlog_lock);
                // Ignore a disk error here, because the flush in `run_task` reports it.
                let _ = log.write_back(pacer.pieces(|| started.elapsed() > PACING_TIME_MAX));
            }
            run_task(task);
        });
        LanePools { small, large: FlushPool::new(run_task) }
    }

    /// Runs one group commit. Large flushes that a request waits for are only started; all other tasks are complete
    /// when this returns.
    fn run_round(&mut self, tasks: Vec<Task>) {
        let (large, small): (Vec<_>, Vec<_>) = tasks.into_iter().partition(is_large_and_awaited);
        self.large.start(large);
        self.small.run(commit_small(small));
    }
}

/// Makes durable what the journal can take, and returns the other tasks.
fn commit_small(mut tasks: Vec<Task>) -> Vec<Task> {
    let mut remaining: Vec<_> = tasks.extract_if(.., |task| !route_to_journal(task)).collect();
    if !tasks.is_empty() {
        remaining.append(&mut commit_to_journal(tasks));
    }
    remaining
}

fn run_task((partition, reason): Task) {
    let _awaited_flush = (reason == FlushReason::Awaited).then(|| lock(&partition.queued_flushes.awaited_flush));
    // Clear the flag before flushing, so that later appends request another flush.
    partition.queued_flushes.clear(reason);
    let (is_small, started) = (!is_large(partition.log()), Instant::now());
    flush(&partition, reason);
    if reason == FlushReason::Awaited {
        let (dir, ended) = (partition.dir(), Instant::now());
        dir.pacer.record_awaited(started, ended);
        if is_small && !dir.log_dir.journal().is_active() {
            dir.journal_signals.record_small_flush(ended - started);
        }
    }
}

fn is_large_and_awaited((partition, reason): &Task) -> bool {
    *reason == FlushReason::Awaited && is_large(partition.log())
}

fn is_large(log: &PartitionLog) -> bool {
    log.last_batch_bytes() > SMALL_BATCH_MAX_BYTES || log.undurable_bytes() > Journal::ENTRY_MAX_BYTES
}

/// Whether this small flush should go through the write-ahead journal.
fn route_to_journal((partition, reason): &Task) -> bool {
    // A journal commit leaves the segment unflushed, so its file could not be closed.
    *reason == FlushReason::Awaited
        && !partition.log().has_too_many_open_files()
        && partition.log().journal().is_active()
}

/// Makes the partitions durable with one journal commit, and returns those that must flush their segments instead.
fn commit_to_journal(mut tasks: Vec<Task>) -> Vec<Task> {
    // Clear the flags before the commit, so that later appends request another one.
    tasks.iter().for_each(|(partition, reason)| partition.queued_flushes.clear(*reason));
    let started = Instant::now();
    let logs: Vec<&PartitionLog> = tasks.iter().map(|(partition, _)| partition.log()).collect();
    let mut durable_offsets = PartitionLog::commit_to_journal(&logs).into_iter();
    let ended = Instant::now();
    FLUSH_STATS.latency.record_time(ended - started);
    if let Some((partition, _)) = tasks.first() {
        partition.dir().pacer.record_awaited(started, ended);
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

fn flush(partition: &Arc<Partition>, reason: FlushReason) {
    let started = Instant::now();
    let flushed = partition.flush();
    FLUSH_STATS.latency.record_time(started.elapsed());
    if flushed.is_err() {
        FLUSH_STATS.failures.add(1);
    }
    let had_failed = partition.queued_flushes.has_failed.swap(flushed.is_err(), Ordering::Relaxed);
    match flushed {
        // A log or partition that has already failed is not flushed again, and its first failure was already logged.
        Ok(()) | Err(StorageError::Offline { .. } | StorageError::Poisoned) => {}
        Err(_) if partition.is_offline() => {}
        // Any other error means that a file could not be opened. No data is lost yet, so retry.
        Err(error) => {
            // Followers and producers ask again far more often than the periodic flush.
            if !had_failed || reason == FlushReason::Periodic {
                error!(%partition, %error, "log flush failed; retrying within a second");
            }
            partition.request_periodic_flush();
        }
    }
}
