//! Paces a directory's background writes by the delay that they cause to the flushes that requests wait for.
//!
//! Such a flush queues behind whatever the disk is writing, so the size of one background write sets its worst case. Pieces
//! therefore shrink while they delay awaited flushes, and grow while they do not. With no such flushes, nothing is paced.

use std::sync::Mutex;
use std::time::{Duration, Instant};

use foundation::mutex::lock;

/// Smaller pieces cost more disk requests, and take little less time.
pub(super) const PIECE_MIN_BYTES: u64 = 256 << 10;
pub(super) const PIECE_MAX_BYTES: u64 = 2 << 20;
/// An awaited flush counts as delayed if it takes this many times the typical time.
const DELAY_FACTOR: u32 = 2;
/// The pause after a piece, as a multiple of the time that it took.
const PAUSE_FACTOR: u32 = 2;
const PAUSE_MAX: Duration = Duration::from_millis(20);
/// Background writes are paced for this long after an awaited flush.
const ACTIVE_TIME: Duration = Duration::from_secs(1);
/// The weight of the previous flushes against the latest in the typical time.
const HISTORY_WEIGHT: u32 = 15;

#[derive(Default)]
pub(crate) struct Pacer(Mutex<Feedback>);

/// What the awaited flushes have shown.
struct Feedback {
    last_end: Option<Instant>,
    /// A moving average that ignores outliers.
    typical: Duration,
    /// The longest flush since the last piece began.
    longest: Duration,
    piece_bytes: u64,
}

impl Default for Feedback {
    fn default() -> Feedback {
        Feedback { last_end: None, typical: Duration::ZERO, longest: Duration::ZERO, piece_bytes: PIECE_MIN_BYTES }
    }
}

impl Feedback {
    fn record(&mut self, started: Instant, ended: Instant) {
        let latency = ended - started;
        self.typical = match self.typical.is_zero() {
            true => latency,
            false => (self.typical * HISTORY_WEIGHT + latency.min(self.typical * DELAY_FACTOR)) / (HISTORY_WEIGHT + 1),
        };
        (self.last_end, self.longest) = (Some(ended), self.longest.max(latency));
    }

    fn is_active(&self, now: Instant) -> bool {
        self.last_end.is_some_and(|ended| now.saturating_duration_since(ended) < ACTIVE_TIME)
    }

    /// Adjusts the size of a piece to the effect of the last one. A piece that met no flush shows nothing.
    fn adjust(&mut self) {
        let piece_bytes = match self.longest {
            Duration::ZERO => self.piece_bytes,
            longest if longest > self.typical * DELAY_FACTOR => self.piece_bytes / 2,
            _ => self.piece_bytes + PIECE_MIN_BYTES / 4,
        };
        self.piece_bytes = piece_bytes.clamp(PIECE_MIN_BYTES, PIECE_MAX_BYTES);
    }
}

impl Pacer {
    /// Records a flush that a request has waited for.
    pub(super) fn record_awaited(&self, started: Instant, ended: Instant) {
        lock(&self.0).record(started, ended);
    }

    /// How long an awaited flush usually takes.
    pub(crate) fn typical_latency(&self) -> Duration {
        lock(&self.0).typical
    }

    /// The most that the background may write at once now.
    pub(super) fn piece_bytes(&self) -> u64 {
        let feedback = lock(&self.0);
        if feedback.is_active(Instant::now()) { feedback.piece_bytes } else { PIECE_MAX_BYTES }
    }

    /// Returns the function to call before each piece of one job. It pauses after the previous piece, and returns the size of
    /// the next. Once the job `is_late`, the pieces are large, so that pacing cannot build up a backlog.
    pub(super) fn pieces(&self, is_late: impl Fn() -> bool) -> impl FnMut() -> u64 {
        let mut last_start: Option<Instant> = None;
        move || {
            let is_active = lock(&self.0).is_active(Instant::now());
            if let Some(started) = last_start.filter(|_| is_active) {
                std::thread::sleep((started.elapsed() * PAUSE_FACTOR).min(PAUSE_MAX));
                lock(&self.0).adjust();
            }
            (lock(&self.0).longest, last_start) = (Duration::ZERO, Some(Instant::now()));
            if is_late() { PIECE_MAX_BYTES } else { self.piece_bytes() }
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Returns the average piece on a disk where an awaited flush takes `flush`, and also waits for the running piece.
    fn settled_piece_bytes(flush: Duration, bytes_per_second: f64) -> u64 {
        let (mut feedback, now, mut total_bytes) = (Feedback::default(), Instant::now(), 0);
        for _ in 0..1_000 {
            (0..20).for_each(|_| feedback.record(now, now + flush));
            feedback.longest = Duration::ZERO;
            feedback.record(now, now + flush + Duration::from_secs_f64(feedback.piece_bytes as f64 / bytes_per_second));
            feedback.adjust();
            total_bytes += feedback.piece_bytes;
        }
        total_bytes / 1_000
    }

    #[test]
    fn piece_takes_about_as_long_as_a_flush() {
        assert_eq!(settled_piece_bytes(Duration::from_micros(100), 500e6), PIECE_MIN_BYTES);
        assert!((700_000..1_100_000).contains(&settled_piece_bytes(Duration::from_millis(2), 500e6)));
        assert!(settled_piece_bytes(Duration::from_millis(10), 500e6) > PIECE_MAX_BYTES * 9 / 10);
    }

    #[test]
    fn typical_time_ignores_a_stall_and_follows_a_lasting_change() {
        let (mut feedback, now, ms) = (Feedback::default(), Instant::now(), Duration::from_millis);
        [1, 1, 5_000].into_iter().for_each(|latency| feedback.record(now, now + ms(latency)));
        assert!(feedback.typical < ms(2));
        (0..100).for_each(|_| feedback.record(now, now + ms(10)));
        assert!(feedback.typical > ms(9));
    }

    #[test]
    fn pieces_are_large_if_no_request_waits_or_the_job_is_late() {
        let pacer = Pacer::default();
        assert_eq!(pacer.pieces(|| false)(), PIECE_MAX_BYTES);
        let started = Instant::now() + Duration::from_secs(3_600);
        pacer.record_awaited(started, started + Duration::from_micros(100));
        assert_eq!((pacer.pieces(|| false)(), pacer.pieces(|| true)()), (PIECE_MIN_BYTES, PIECE_MAX_BYTES));
    }
}
