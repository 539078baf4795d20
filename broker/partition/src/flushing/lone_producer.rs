//! Decides when a request runs its flush on its own thread, and notices if that flush takes long.
//!
//! Handing a flush to the flusher and its result back wakes two threads, which can take half as long as the flush. A producer
//! that waits for each response, while no other writes, gains nothing in return. Its async worker may be the one that polls
//! the sockets, though, and waking another to take over would cost as much as it saves. So only fast flushes run that way, and
//! the idle flusher wakes another worker if one is slow after all.

use std::time::Duration;

use tokio::runtime::Handle;

/// A producer counts as alone after this many requests in a row.
const REQUESTS_MIN: u32 = 16;
/// Beside a slower flush the handoffs cost little, and other requests would wait noticeably.
const LATENCY_MAX: Duration = Duration::from_millis(1);
/// A slow flush holds up other requests for at most twice this long.
const CHECK_INTERVAL: Duration = Duration::from_millis(5);

/// The connection that an acks=all request came from.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Sender {
    /// Differs between open connections.
    pub id: usize,
    /// Whether it sent the request before it had all earlier responses.
    pub is_pipelining: bool,
}

#[derive(Default)]
pub(super) struct LoneProducer {
    sender_id: usize,
    requests: u32,
    /// The runtime of the worker that has the next round of flushes to itself, while one does.
    flushing: Option<Handle>,
    /// Whether a worker has taken a round since the last check.
    has_started: bool,
    /// Whether the flusher will check again without being woken.
    is_watched: bool,
}

impl LoneProducer {
    /// Counts a request, and returns whether it should flush by itself, given the usual `latency` of a flush.
    pub(super) fn observe(&mut self, sender: Sender, latency: Duration) -> bool {
        let continues = std::mem::replace(&mut self.sender_id, sender.id) == sender.id && !sender.is_pipelining;
        self.requests = if continues { self.requests.saturating_add(1) } else { 0 };
        self.requests >= REQUESTS_MIN && latency <= LATENCY_MAX
    }

    pub(super) fn is_flushing(&self) -> bool {
        self.flushing.is_some()
    }

    /// Gives the next round to the calling worker. Returns whether the flusher must be woken to watch it.
    pub(super) fn start(&mut self) -> bool {
        (self.flushing, self.has_started) = (Some(Handle::current()), true);
        !std::mem::replace(&mut self.is_watched, true)
    }

    pub(super) fn finish(&mut self) {
        self.flushing = None;
    }

    /// Wakes another worker if a round has lasted since the previous check. Returns when to check again.
    pub(super) fn check(&mut self) -> Option<Duration> {
        self.is_watched = std::mem::take(&mut self.has_started);
        if let Some(runtime) = self.flushing.as_ref().filter(|_| !self.is_watched) {
            runtime.spawn(async {});
        }
        self.is_watched.then_some(CHECK_INTERVAL)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const FAST: Duration = Duration::from_micros(200);

    fn sender(id: usize) -> Sender {
        Sender { id, is_pipelining: false }
    }

    #[test]
    fn only_one_waiting_producer_on_a_fast_disk_flushes_by_itself() {
        let mut lone = LoneProducer::default();
        assert!((0..100).all(|request| !lone.observe(sender(1 + request % 2), FAST)));
        for interruption in [sender(2), Sender { id: 1, is_pipelining: true }] {
            assert!(!lone.observe(interruption, FAST) && !lone.observe(sender(1), FAST));
            assert!((0..REQUESTS_MIN).any(|_| lone.observe(sender(1), FAST)));
        }
        assert!(!lone.observe(sender(1), 2 * LATENCY_MAX) && lone.observe(sender(1), FAST));
    }

    #[tokio::test]
    async fn flusher_watches_only_while_rounds_are_taken_and_wakes_a_worker_for_a_slow_one() {
        let (mut lone, tasks) = (LoneProducer::default(), || Handle::current().metrics().num_alive_tasks());
        assert_eq!(lone.check(), None);
        for needs_wake in [true, false] {
            assert_eq!((lone.start(), lone.check()), (needs_wake, Some(CHECK_INTERVAL)));
            lone.finish();
        }
        assert_eq!((lone.check(), tasks()), (None, 0));
        assert_eq!((lone.start(), lone.check(), tasks()), (true, Some(CHECK_INTERVAL), 0));
        assert_eq!((lone.check(), tasks()), (None, 1));
    }
}
