//! Enforces an HTTP listener's connection limit and timeouts, and chooses which connection to evict (close) when a
//! resource runs out.
//!
//! No client can keep a resource by being slow. When the listener is full, a new connection evicts the connection that
//! has made no progress for the longest time. A request that waits for a [`Resource`] evicts stalled connections that
//! hold it.

use std::future::poll_fn;
use std::pin::pin;
use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::{Arc, Mutex, Weak};
use std::task::{Poll, Waker};
use std::time::Duration;

use foundation::mutex::lock;
use tokio::sync::{OwnedSemaphorePermit, Semaphore, oneshot};
use tokio::time::{Instant, sleep, timeout};

use super::concurrency_limits::Pool;

/// The timeout for the TLS handshake and a connection's first byte. It applies again to the request line and headers,
/// from their first byte.
const HEAD_TIMEOUT: Duration = Duration::from_secs(5);
/// The timeout between requests. It is longer than the interval of most scrapers.
const IDLE_TIMEOUT: Duration = Duration::from_secs(75);
/// The timeout for the client to read any part of a response.
const WRITE_TIMEOUT: Duration = Duration::from_secs(10);
/// The timeout for the client to close its side after the last response.
const CLOSE_TIMEOUT: Duration = Duration::from_secs(2);
/// How long a request may wait for a `Resource` before it is rejected.
const QUEUE_TIMEOUT: Duration = Duration::from_secs(10);
/// A connection must have stalled this long before it is closed to admit a new connection, so that clients that connect
/// in a burst do not displace each other.
const CONNECTION_GRACE: Duration = Duration::from_millis(20);
const CONNECTION_RETRY: Duration = Duration::from_millis(5);
/// A connection must have stalled this long before it is closed to free a `Resource` that another request waits for.
const HOLDER_GRACE: Duration = Duration::from_secs(2);
const HOLDER_RETRY: Duration = Duration::from_millis(250);
/// A request body counts as making progress only when this many more bytes have arrived.
const PROGRESS_BYTES: usize = 16 << 10;

/// What a connection is doing.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Phase {
    /// Accepted, or in the TLS handshake.
    New,
    /// Between two requests.
    Idle,
    Head,
    Body,
    /// Waiting for a `Resource`: a memory budget or a concurrency permit.
    Queued,
    /// Waiting for the broker. A connection is never closed in this phase, so that routes need not be cancel-safe.
    Working,
    Responding,
    /// hyper has taken the whole response, and has not yet written all of it.
    Flushing,
    /// Discarding input after the last response.
    Closing,
}

/// A limited resource of the listener that a request may have to wait for: a memory budget or a concurrency permit.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Resource {
    Pool(Pool),
    RequestBytes,
    ResponseBytes,
}

/// All connections of a listener.
pub(super) struct Slots {
    free: Arc<Semaphore>,
    open: Mutex<Vec<Weak<Slot>>>,
    /// Whether a new connection is waiting for a slot, and no open connection can be closed to free one.
    is_contended: AtomicBool,
}

/// One connection's entry under the listener's connection limit. The connection's transport, current request and
/// timeouts share this state.
pub(super) struct Slot {
    state: Mutex<SlotState>,
    _permit: Option<OwnedSemaphorePermit>,
}

struct SlotState {
    phase: Phase,
    /// When the current phase began or, while a request body is being received, when the body last made progress.
    since: Instant,
    received_bytes: usize,
    write_blocked_since: Option<Instant>,
    peer_closed_at: Option<Instant>,
    /// Where the current request awaits the result of a search for the EOF.
    eof_queries: Vec<oneshot::Sender<bool>>,
    /// The resources and permits of the current request. Both are released once its response has been written.
    held: Vec<Resource>,
    permits: Vec<Box<dyn Send>>,
    /// Whether the connection has been chosen for eviction. Any progress clears the flag.
    is_evicted: bool,
    /// Whether the request was evicted while it waited for a resource. The connection then gets one attempt to write
    /// its 503.
    is_shed: bool,
    waker: Option<Waker>,
}

impl Slots {
    pub(super) fn new(count: usize) -> Slots {
        Slots { free: Arc::new(Semaphore::new(count)), open: Mutex::default(), is_contended: AtomicBool::new(false) }
    }

    /// Returns a slot for a new connection. At the connection limit, closes the connection that has stalled the
    /// longest, or waits if none is stalled.
    pub(super) async fn admit(&self) -> Arc<Slot> {
        let mut permit = Arc::clone(&self.free).try_acquire_owned().ok();
        while permit.is_none() {
            let has_evicted = self.evict(CONNECTION_GRACE, |_| true);
            self.is_contended.store(!has_evicted, Ordering::Relaxed);
            permit = timeout(CONNECTION_RETRY, Arc::clone(&self.free).acquire_owned()).await.ok().and_then(Result::ok);
        }
        self.is_contended.store(false, Ordering::Relaxed);
        let slot = Arc::new(Slot { state: Mutex::new(SlotState::new()), _permit: permit });
        let mut open = lock(&self.open);
        open.retain(|slot| slot.strong_count() > 0);
        open.push(Arc::downgrade(&slot));
        slot
    }

    /// Whether the caller should close its connection after the current response, to admit a waiting connection.
    /// Otherwise, clients that are never idle would keep new clients out.
    pub(super) fn should_release_slot(&self) -> bool {
        self.is_contended.swap(false, Ordering::Relaxed)
    }

    /// Awaits `share`, the future that acquires a part of `resource`, and meanwhile evicts stalled connections that
    /// hold the resource. Returns `None` after [`QUEUE_TIMEOUT`], or if this connection is evicted to admit a new one.
    pub(super) async fn queue<T>(&self, slot: &Slot, resource: Resource, share: impl Future<Output = T>) -> Option<T> {
        let mut share = pin!(share);
        let granted = match now_or_never(share.as_mut()).await {
            Some(granted) => granted,
            None => {
                let previous = slot.enter(Phase::Queued);
                let evict_holders = async {
                    loop {
                        self.evict(HOLDER_GRACE, |state| {
                            state.phase != Phase::Queued && state.held.contains(&resource)
                        });
                        sleep(HOLDER_RETRY).await;
                    }
                };
                // Eviction wakes this task through the waker that `supervise` has stored.
                let evicted = poll_fn(|_| if lock(&slot.state).is_evicted { Poll::Ready(()) } else { Poll::Pending });
                let granted = tokio::select! {
                    biased;
                    granted = share => Some(granted),
                    () = evicted => None,
                    _ = timeout(QUEUE_TIMEOUT, evict_holders) => None,
                };
                let mut state = lock(&slot.state);
                state.is_shed = state.is_evicted && granted.is_none();
                state.enter(previous);
                granted?
            }
        };
        slot.mark_held(resource);
        Some(granted)
    }

    /// Closes the connection that has stalled the longest among those matching `is_candidate`, if it has stalled for at
    /// least `grace`.
    fn evict(&self, grace: Duration, is_candidate: impl Fn(&SlotState) -> bool) -> bool {
        let stalled = |slot: Arc<Slot>| {
            let state = lock(&slot.state);
            let since = state.stalled_since().filter(|_| !state.is_evicted && is_candidate(&state))?;
            drop(state);
            Some((since, slot))
        };
        let oldest = lock(&self.open).iter().filter_map(Weak::upgrade).filter_map(stalled).min_by_key(|found| found.0);
        let Some((since, slot)) = oldest.filter(|(since, _)| since.elapsed() >= grace) else { return false };
        let mut state = lock(&slot.state);
        // Evict the connection only if it has made no progress since the search above.
        state.is_evicted |= state.stalled_since() == Some(since);
        state.wake();
        state.is_evicted
    }
}

impl Slot {
    /// Runs `work`, the future that serves this connection. Returns `None` if the connection times out or is evicted.
    pub(super) async fn supervise<T>(&self, work: impl Future<Output = T>) -> Option<T> {
        let (mut work, mut timer) = (pin!(work), pin!(sleep(HEAD_TIMEOUT)));
        poll_fn(|context| {
            lock(&self.state).waker = Some(context.waker().clone());
            // Poll `work` before checking for eviction: progress cancels an eviction, and an evicted request that was
            // waiting for a resource must get to respond with 503.
            if let Poll::Ready(done) = work.as_mut().poll(context) {
                return Poll::Ready(Some(done));
            }
            let state = lock(&self.state);
            if state.is_evicted || state.is_shed {
                return Poll::Ready(None);
            }
            let Some(deadline) = state.deadline() else { return Poll::Pending };
            drop(state);
            if timer.deadline() != deadline {
                timer.as_mut().reset(deadline);
            }
            timer.as_mut().poll(context).map(|()| None)
        })
        .await
    }

    /// Moves the connection to `phase`, and returns the previous phase.
    pub(super) fn enter(&self, phase: Phase) -> Phase {
        lock(&self.state).enter(phase)
    }

    /// Restarts the client's timeout, which was paused while the broker computed the TLS handshake signature. Called
    /// from outside the connection's task, so it wakes that task.
    pub(super) fn resume_handshake(&self) {
        let mut state = lock(&self.state);
        state.enter(Phase::New);
        state.wake();
    }

    /// Notes that the current request holds a share of `resource`.
    pub(super) fn mark_held(&self, resource: Resource) {
        let held = &mut lock(&self.state).held;
        if !held.contains(&resource) {
            held.push(resource);
        }
    }

    /// Keeps `permit` until the current response has been written.
    pub(super) fn hold_until_written(&self, permit: impl Send + 'static) {
        lock(&self.state).permits.push(Box::new(permit));
    }

    pub(super) fn on_read(&self, bytes: usize) {
        let mut state = lock(&self.state);
        state.received_bytes += bytes;
        match state.phase {
            Phase::New | Phase::Idle => state.enter(Phase::Head),
            Phase::Body if state.received_bytes >= PROGRESS_BYTES => state.enter(Phase::Body),
            unchanged => unchanged,
        };
    }

    /// Records that the client has half-closed the connection, and returns whether the EOF may be passed on to hyper
    /// now. The EOF is withheld while a request is in progress: hyper would drop the request, but some clients
    /// half-close after sending and still wait for the response.
    pub(super) fn on_end_of_input(&self) -> bool {
        let mut state = lock(&self.state);
        state.peer_closed_at.get_or_insert_with(Instant::now);
        !matches!(state.phase, Phase::Queued | Phase::Working | Phase::Responding | Phase::Flushing)
    }

    /// Whether the client has closed its side of the connection, or has sent too much further input to tell.
    pub(super) async fn may_have_closed(&self) -> bool {
        // After a short read, tokio reads again only once it has polled for events, which it does before it fires a timer.
        sleep(Duration::from_millis(10)).await;
        let (query, result) = oneshot::channel();
        lock(&self.state).eof_queries.push(query);
        lock(&self.state).wake();
        result.await.unwrap_or(true)
    }

    pub(super) fn take_eof_queries(&self) -> Vec<oneshot::Sender<bool>> {
        std::mem::take(&mut lock(&self.state).eof_queries)
    }

    pub(super) fn on_write(&self, is_blocked: bool) {
        let mut state = lock(&self.state);
        if is_blocked {
            state.write_blocked_since.get_or_insert_with(Instant::now);
        } else if state.write_blocked_since.take().is_some() {
            state.is_evicted = false;
        }
    }

    pub(super) fn on_response_end(&self) {
        let mut state = lock(&self.state);
        if state.phase == Phase::Responding {
            state.enter(Phase::Flushing);
        }
    }

    pub(super) fn on_flush(&self) {
        let mut state = lock(&self.state);
        state.write_blocked_since = None;
        if state.phase == Phase::Flushing {
            state.held.clear();
            state.permits.clear();
            state.enter(Phase::Idle);
        }
    }
}

impl SlotState {
    fn new() -> SlotState {
        SlotState {
            phase: Phase::New,
            since: Instant::now(),
            received_bytes: 0,
            write_blocked_since: None,
            peer_closed_at: None,
            eof_queries: Vec::new(),
            held: Vec::new(),
            permits: Vec::new(),
            is_evicted: false,
            is_shed: false,
            waker: None,
        }
    }

    fn enter(&mut self, phase: Phase) -> Phase {
        (self.since, self.received_bytes, self.is_evicted) = (Instant::now(), 0, false);
        if self.peer_closed_at.is_some() {
            // Wake the task, because in the new phase hyper may see the EOF that `on_end_of_input` withheld.
            self.wake();
        }
        std::mem::replace(&mut self.phase, phase)
    }

    fn wake(&self) {
        self.waker.iter().for_each(Waker::wake_by_ref);
    }

    /// Since when the connection has made no progress; `None` while it waits for the broker.
    fn stalled_since(&self) -> Option<Instant> {
        match self.phase {
            Phase::New | Phase::Idle | Phase::Head | Phase::Body | Phase::Queued | Phase::Closing => Some(self.since),
            Phase::Working => None,
            Phase::Responding | Phase::Flushing => self.write_blocked_since,
        }
    }

    fn deadline(&self) -> Option<Instant> {
        match self.phase {
            Phase::New | Phase::Head => Some(self.since + HEAD_TIMEOUT),
            Phase::Idle => Some(self.since + IDLE_TIMEOUT),
            Phase::Closing => Some(self.since + CLOSE_TIMEOUT),
            // In these phases the request applies its own timeouts, so that the client still gets a response.
            Phase::Body | Phase::Queued | Phase::Working => None,
            // A console stream that follows a topic (`Pool::Tails`) never ends by itself, so time out at once if the
            // client has closed its side of the connection.
            Phase::Responding if self.peer_closed_at.is_some() && self.held.contains(&Resource::Pool(Pool::Tails)) => {
                Some(self.since)
            }
            Phase::Responding | Phase::Flushing => {
                let closed_at = self.peer_closed_at.map(|closed_at| closed_at.max(self.since));
                Some(self.write_blocked_since.into_iter().chain(closed_at).min()? + WRITE_TIMEOUT)
            }
        }
    }
}

/// Polls `future` once. Unlike `now_or_never` in `server`, first yields if the task has used up tokio's cooperative
/// budget, so that `None` always means that the future has to wait.
pub(super) async fn now_or_never<F: Future>(future: F) -> Option<F::Output> {
    tokio::select! {
        biased;
        output = future => Some(output),
        () = std::future::ready(()) => None,
    }
}

#[cfg(test)]
mod tests {
    use std::future::pending;

    use super::*;

    /// A connection that does nothing until it is evicted.
    async fn open(slots: &Slots, phase: Phase) -> Weak<Slot> {
        let slot = slots.admit().await;
        slot.enter(phase);
        let handle = Arc::downgrade(&slot);
        tokio::spawn(async move { slot.supervise(pending::<()>()).await });
        handle
    }

    #[tokio::test]
    async fn new_connection_evicts_longest_stalled_and_never_a_working_one() {
        let slots = Slots::new(3);
        let before =
            [open(&slots, Phase::Working).await, open(&slots, Phase::Body).await, open(&slots, Phase::Idle).await];
        let _new = slots.admit().await;
        assert_eq!(before.map(|slot| slot.strong_count()), [1, 0, 1]);
    }

    #[tokio::test]
    async fn busy_connection_closes_after_its_response_when_listener_is_full() {
        let slots = Slots::new(1);
        let busy = slots.admit().await;
        busy.enter(Phase::Working);
        assert!(!slots.should_release_slot());
        let mut next = pin!(slots.admit());
        assert!(now_or_never(next.as_mut()).await.is_none() && slots.should_release_slot());
        drop(busy);
        next.await;
        assert!(!slots.should_release_slot());
    }

    #[tokio::test]
    async fn queued_request_evicts_stalled_holder_of_its_resource() {
        let (slots, pool) = (Slots::new(3), Arc::new(Semaphore::new(1)));
        let (idle, holder) = (open(&slots, Phase::Idle).await, open(&slots, Phase::Responding).await);
        if let Some(holder) = holder.upgrade() {
            holder.mark_held(Resource::ResponseBytes);
            holder.hold_until_written(Arc::clone(&pool).try_acquire_owned().unwrap());
            holder.on_write(true);
        }
        let waiting = slots.admit().await;
        assert!(slots.queue(&waiting, Resource::ResponseBytes, pool.acquire()).await.is_some());
        assert_eq!([idle, holder].map(|slot| slot.strong_count()), [1, 0]);
    }
}
