//! Group commit: one round of fdatasyncs at a time per log directory, for everybody who waits.
//!
//! While one round is on its way to the disk, the appends of the next gather; so the slower the disk, the larger the
//! groups. The files of a round are flushed at the same time: a journal then commits once for all of them, where one
//! after the other each waits for a commit of its own (16 files on ext4: 5 ms instead of 60).
//!
//! Appends that nobody waits for (acks=1 and 0) are flushed within [`LAZY_INTERVAL`], or at once when they are many: by
//! other threads, a few megabytes at a time, and after those who wait. In one round with them, commits took as long as all that
//! bulk producers had written, which a slow disk needs seconds for.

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

/// How long data that nobody waits for may stay in the page cache.
pub(super) const LAZY_INTERVAL: Duration = Duration::from_secs(1);
/// How much of it one partition may have there, bytes.
pub(super) const LAZY_MAX_BYTES: u64 = 16 << 20;

/// Flushes of a round that are under way at once. More threads gain little: the journal is busy with the first ones.
/// Without a journal the disk is the limit. Threads that take what is next without rounds get a tenth more of large batches to it,
/// but their groups are smaller: many small records go a tenth slower, and the slowest wait twice as long.
const CONCURRENT_FLUSHES: usize = 16;
/// More of one partition, bytes, is written out before it is flushed, where nobody waits.
const MUCH_BYTES: u64 = 2 << 20;
/// So long what nobody waits for lets others pass, after each piece.
const PAUSE_MAX: Duration = Duration::from_millis(20);
/// Flushing needs next to none.
const STACK_BYTES: usize = 256 * 1024;

/// What flushing costs.
pub(crate) struct FlushStats {
    /// Of one partition's files.
    pub(crate) latency: Histogram,
    /// Partitions in a round.
    pub(crate) batch: Histogram,
    pub(crate) failures: Counter,
}

pub(crate) static FLUSHES: FlushStats =
    FlushStats { latency: Histogram::new(), batch: Histogram::new(), failures: Counter::new() };

/// Why a partition is to be flushed. For each reason it is queued once at most.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Reason {
    /// Somebody waits for it.
    Awaited,
    /// Nobody does, but there is much of it.
    Much,
    /// What there is should not stay in memory for long.
    Late,
}

/// The reasons for which a partition is queued.
#[derive(Debug, Default)]
pub(super) struct Queued([AtomicBool; 3]);

impl Queued {
    /// Answers whether it was not queued for this.
    pub(super) fn begin(&self, reason: Reason) -> bool {
        !self.0[reason as usize].swap(true, Ordering::AcqRel)
    }

    fn end(&self, reason: Reason) {
        self.0[reason as usize].store(false, Ordering::Release);
    }
}

/// The door to the flushing threads.
#[derive(Clone)]
pub(crate) struct Flusher {
    awaited: Arc<Lane>,
    /// What nobody waits for is flushed apart: it may be much, and who waits would wait for that too.
    unawaited: Arc<Lane>,
}

#[derive(Default)]
struct Lane {
    queue: Mutex<Queue>,
    changed: Condvar,
    /// A round is over.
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
    /// Starts the threads; the one that is answered ends last.
    ///
    /// # Errors
    /// When the operating system gives no thread.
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

    /// Partitions that were not queued for this reason, and are now.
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
        // A round that is under way takes the new ones when it is done.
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

/// Partitions of a topic follow one another, and topics begin anywhere.
fn turn_number(partition: &Partition) -> u32 {
    let (topic_id, index) = partition.key();
    index.unsigned_abs() + u32::from(topic_id.0[15])
}

fn thread(run: impl FnOnce() + Send + 'static) -> std::io::Result<JoinHandle<()>> {
    std::thread::Builder::new().name("flusher".into()).stack_size(STACK_BYTES).spawn(run)
}

impl Lane {
    /// Runs until it is stopped. What is much is written out before, with a pause for those in front after each piece.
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

    /// What there is to do now, with all that is due by then, and whether it is the last.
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

    /// Waits while it has something to do, but not for long.
    fn let_pass(&self) {
        let is_busy = |queue: &mut Queue| queue.is_busy || !queue.now.is_empty();
        drop(self.rested.wait_timeout_while(lock(&self.queue), PAUSE_MAX, is_busy));
    }
}

/// The threads that share a round. They are hired when a round first has work for them.
struct Crew {
    work: Arc<Work>,
    hands: Vec<JoinHandle<()>>,
}

#[derive(Default)]
struct Work {
    /// Those who come first.
    in_front: Option<Arc<Lane>>,
    /// Held by who writes out much: the disk is to have a short queue.
    writing_out: Mutex<()>,
    round: Mutex<Round>,
    /// There is something to flush, or the crew is dismissed.
    begun: Condvar,
    /// Nothing is left and nobody is busy.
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

    /// Flushes all of them. This thread helps, and so a round of one wakes nobody.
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

    /// Whether there was a thread to be had; without one the others have more to do.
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

    /// Flushes one after the other until none is left.
    fn lend_a_hand<'a>(&'a self, mut round: MutexGuard<'a, Round>) {
        while let Some((partition, reason)) = round.left.pop() {
            round.busy += 1;
            drop(round);
            // Before flushing: what is appended from here on asks for a flush of its own.
            partition.queued.end(reason);
            if let Some(in_front) = &self.in_front
                && partition.log.unflushed_bytes() > MUCH_BYTES
            {
                let _one_at_a_time = lock(&self.writing_out);
                // What is wrong with the disk, the flush finds, too.
                let _ = partition.log.write_out(|| in_front.let_pass());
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
        // The first flush that failed was told of, and none is tried again.
        Ok(()) | Err(StorageError::Offline { .. } | StorageError::Poisoned) => {}
        Err(_) if partition.is_offline() => {}
        // The file could not be opened: nothing is lost yet.
        Err(error) => {
            error!(%partition, %error, "log flush failed; retrying within a second");
            partition.flush_later();
        }
    }
}
