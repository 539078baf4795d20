//! Group commit: each log directory runs one round of fdatasync calls at a time for all waiting appends.
//!
//! Appends accumulate while a round runs, so a slower disk gets larger groups. A round flushes its files concurrently,
//! so the file system journal commits once instead of once per file (16 files on ext4: 5 ms instead of 60 ms).
//!
//! Unawaited appends (acks=0 and acks=1) are flushed within [`LAZY_INTERVAL`], or sooner if they are large. Separate
//! threads write them a few megabytes at a time and yield to awaited flushes. In a shared round, commits would wait
//! for all bulk data, which takes seconds on a slow disk.

use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::{Arc, Condvar, Mutex, MutexGuard, PoisonError};
use std::thread::JoinHandle;
use std::time::{Duration, Instant};

use storage::StorageError;
use tracing::{error, warn};

use super::Partition;
use super::flush_turns::Turns;
use crate::instruments::{Counter, Histogram};
use crate::mutex::lock;

/// How long unawaited data may remain unflushed.
pub(super) const LAZY_INTERVAL: Duration = Duration::from_secs(1);
/// How much unawaited data one partition may leave unflushed.
pub(super) const LAZY_MAX_BYTES: u64 = 16 << 20;

/// Concurrent flushes per round. More gain little, because the journal, or else the disk, is the bottleneck.
///
/// Flushing continuously instead of in rounds gives 10% more throughput for large batches, but forms smaller groups:
/// small records are 10% slower and tail latency doubles.
const CONCURRENT_FLUSHES: usize = 16;
/// Above this size, a partition's unawaited data is written out in pieces before the flush.
const MUCH_BYTES: u64 = 2 << 20;
/// The longest that a background write yields to awaited flushes after each piece.
const PAUSE_MAX: Duration = Duration::from_millis(20);
/// Flush threads need very little stack.
const STACK_BYTES: usize = 256 * 1024;

/// Flush metrics.
pub(crate) struct FlushStats {
    /// The time to flush one partition.
    pub(crate) latency: Histogram,
    /// Partitions per round.
    pub(crate) batch: Histogram,
    pub(crate) failures: Counter,
}

pub(crate) static FLUSHES: FlushStats =
    FlushStats { latency: Histogram::new(), batch: Histogram::new(), failures: Counter::new() };

/// Why a partition needs a flush. A partition is queued at most once per reason.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Reason {
    /// A request is waiting for the flush.
    Awaited,
    /// No request is waiting, but much data is unflushed.
    Much,
    /// The periodic background flush.
    Late,
}

/// The reasons for which a partition is queued.
#[derive(Debug, Default)]
pub(super) struct Queued([AtomicBool; 3]);

impl Queued {
    /// Marks the partition as queued. Returns false if it already was queued for this reason.
    pub(super) fn begin(&self, reason: Reason) -> bool {
        !self.0[reason as usize].swap(true, Ordering::AcqRel)
    }

    fn end(&self, reason: Reason) {
        self.0[reason as usize].store(false, Ordering::Release);
    }
}

/// A handle to the flush threads.
#[derive(Clone)]
pub(crate) struct Flusher {
    awaited: Arc<Lane>,
    /// Background flushes have their own lane, because they can be large and would delay awaited ones.
    unawaited: Arc<Lane>,
}

#[derive(Default)]
struct Lane {
    queue: Mutex<Queue>,
    changed: Condvar,
    /// Signaled when a round ends.
    rested: Condvar,
}

struct Queue {
    now: Vec<Task>,
    later: Turns<Task>,
    /// Whether a round is under way.
    is_busy: bool,
    stopping: bool,
}

impl Default for Queue {
    fn default() -> Queue {
        Queue { now: Vec::new(), later: Turns::new(LAZY_INTERVAL, Instant::now()), is_busy: false, stopping: false }
    }
}

type Task = (Arc<Partition>, Reason);

impl Flusher {
    /// Starts the flush threads. The returned thread exits last.
    ///
    /// # Errors
    /// Fails if a thread cannot be spawned.
    pub(crate) fn start() -> std::io::Result<(Flusher, JoinHandle<()>)> {
        let flusher = Flusher { awaited: Arc::default(), unawaited: Arc::default() };
        let (awaited, unawaited) = (Arc::clone(&flusher.awaited), Arc::clone(&flusher.unawaited));
        let apart = thread({
            let awaited = Arc::clone(&awaited);
            move || unawaited.run(Some(awaited))
        })?;
        let both = thread(move || {
            awaited.run(None);
            if apart.join().is_err() {
                error!("the background flush thread panicked; some records may not have been flushed");
            }
        })?;
        Ok((flusher, both))
    }

    /// Queues partitions that the caller has just marked as queued for `reason`.
    pub(super) fn ask<'a>(&self, reason: Reason, partitions: impl IntoIterator<Item = &'a Arc<Partition>>) {
        let lane = if reason == Reason::Awaited { &self.awaited } else { &self.unawaited };
        let tasks = partitions.into_iter().map(|partition| (Arc::clone(partition), reason));
        let mut queue = lock(&lane.queue);
        let mut is_news = false;
        if reason == Reason::Late {
            let now = Instant::now();
            for task in tasks {
                is_news |= queue.later.push(turn_number(&task.0), task, now);
            }
        } else {
            is_news = queue.now.is_empty();
            queue.now.extend(tasks);
        }
        // A running round picks up new tasks when it finishes.
        if is_news {
            lane.changed.notify_one();
        }
    }

    /// Flushes what is queued and ends the threads.
    pub(crate) fn stop(&self) {
        for lane in [&self.awaited, &self.unawaited] {
            lock(&lane.queue).stopping = true;
            lane.changed.notify_one();
        }
    }
}

/// A topic's partitions get consecutive slots, starting at a slot derived from the topic id.
fn turn_number(partition: &Partition) -> u32 {
    let (topic_id, index) = partition.key();
    index.unsigned_abs() + u32::from(topic_id.0[15])
}

fn thread(run: impl FnOnce() + Send + 'static) -> std::io::Result<JoinHandle<()>> {
    std::thread::Builder::new().name("flusher".into()).stack_size(STACK_BYTES).spawn(run)
}

impl Lane {
    /// Runs rounds until stopped. With `in_front`, large flushes are written in pieces and yield to that lane after
    /// each piece.
    fn run(&self, in_front: Option<Arc<Lane>>) {
        let mut crew = Crew::new(in_front);
        loop {
            let (round, stopping) = self.next_round();
            if !round.is_empty() {
                FLUSHES.batch.record(round.len() as u64);
            }
            crew.flush(round);
            if stopping {
                crew.dismiss();
                return;
            }
        }
    }

    /// Waits for the next round's tasks. Also returns whether it is the final round.
    fn next_round(&self) -> (Vec<Task>, bool) {
        let mut queue = lock(&self.queue);
        queue.is_busy = false;
        self.rested.notify_all();
        loop {
            let now = Instant::now();
            let mut round = std::mem::take(&mut queue.now);
            if queue.stopping {
                round.extend(queue.later.take_all());
            } else {
                round.extend(queue.later.take_due(now));
            }
            if queue.stopping || !round.is_empty() {
                queue.is_busy = true;
                return (round, queue.stopping);
            }
            queue = match queue.later.next() {
                None => self.changed.wait(queue).unwrap_or_else(PoisonError::into_inner),
                Some(due) => self.changed.wait_timeout(queue, due - now).unwrap_or_else(PoisonError::into_inner).0,
            };
        }
    }

    /// Waits until this lane is idle, for at most `PAUSE_MAX`.
    fn let_pass(&self) {
        let is_busy = |queue: &mut Queue| queue.is_busy || !queue.now.is_empty();
        drop(self.rested.wait_timeout_while(lock(&self.queue), PAUSE_MAX, is_busy));
    }
}

/// The thread pool that shares a round's flushes. Threads are spawned on demand.
struct Crew {
    work: Arc<Work>,
    hands: Vec<JoinHandle<()>>,
}

#[derive(Default)]
struct Work {
    /// The higher-priority lane, if any.
    in_front: Option<Arc<Lane>>,
    /// Serializes large writes to keep the disk queue short.
    writing_out: Mutex<()>,
    round: Mutex<Round>,
    /// Signaled when there is work or the pool shuts down.
    begun: Condvar,
    /// Signaled when all tasks of the round have finished.
    done: Condvar,
}

#[derive(Default)]
struct Round {
    left: Vec<Task>,
    busy: usize,
    dismissed: bool,
}

impl Crew {
    fn new(in_front: Option<Arc<Lane>>) -> Crew {
        Crew { work: Arc::new(Work { in_front, ..Work::default() }), hands: Vec::new() }
    }

    /// Flushes all tasks. The calling thread takes part, so a single task wakes no other thread.
    fn flush(&mut self, tasks: Vec<Task>) {
        let helpers = tasks.len().saturating_sub(1).min(CONCURRENT_FLUSHES - 1);
        while self.hands.len() < helpers && self.hire() {}
        lock(&self.work.round).left = tasks;
        for _ in 0..helpers {
            self.work.begun.notify_one();
        }
        self.work.lend_a_hand(lock(&self.work.round));
        let round = lock(&self.work.round);
        drop(self.work.done.wait_while(round, |round| round.busy > 0).unwrap_or_else(PoisonError::into_inner));
    }

    /// Spawns a helper thread. On failure returns false, and the existing threads share the work.
    fn hire(&mut self) -> bool {
        let work = Arc::clone(&self.work);
        match thread(move || work.run()) {
            Ok(hand) => self.hands.push(hand),
            Err(error) => {
                warn!(%error, "failed to start a thread for parallel flushing");
                return false;
            }
        }
        true
    }

    fn dismiss(self) {
        lock(&self.work.round).dismissed = true;
        self.work.begun.notify_all();
        for hand in self.hands {
            let _ = hand.join();
        }
    }
}

impl Work {
    fn run(&self) {
        loop {
            let idle = |round: &mut Round| round.left.is_empty() && !round.dismissed;
            let round = self.begun.wait_while(lock(&self.round), idle).unwrap_or_else(PoisonError::into_inner);
            if round.dismissed {
                return;
            }
            self.lend_a_hand(round);
        }
    }

    /// Takes and flushes tasks until none is left.
    fn lend_a_hand<'a>(&'a self, mut round: MutexGuard<'a, Round>) {
        while let Some((partition, reason)) = round.left.pop() {
            round.busy += 1;
            drop(round);
            // Clear the flag before flushing, so that later appends request another flush.
            partition.queued.end(reason);
            if let Some(in_front) = &self.in_front
                && partition.log.unflushed_bytes() > MUCH_BYTES
            {
                let _one_at_a_time = lock(&self.writing_out);
                // The flush below reports any disk error.
                let _ = partition.log.write_back(|| in_front.let_pass());
            }
            flush(&partition);
            round = lock(&self.round);
            round.busy -= 1;
        }
        if round.busy == 0 {
            self.done.notify_one();
        }
    }
}

fn flush(partition: &Arc<Partition>) {
    let begun = Instant::now();
    let flushed = partition.flush();
    FLUSHES.latency.record_time(begun.elapsed());
    if flushed.is_err() {
        FLUSHES.failures.add(1);
    }
    match flushed {
        // The first failed flush was already logged, and failed flushes are not retried.
        Ok(()) | Err(StorageError::Offline { .. } | StorageError::Poisoned) => {}
        Err(_) if partition.is_offline() => {}
        // The file could not be opened, so no data is lost yet.
        Err(error) => {
            error!(%partition, %error, "log flush failed; retrying within a second");
            partition.flush_later();
        }
    }
}
