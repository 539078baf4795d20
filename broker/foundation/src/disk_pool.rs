//! Limits the threads used by work that may wait for a flush.
//!
//! A stalled flush holds its thread. Each class of writer therefore has its own share of the blocking threads, and
//! reads, which never wait for a flush, use the rest. A stalled disk delays only the requests that need it.

use std::sync::atomic::{AtomicUsize, Ordering};

use tokio::runtime::Handle;
use tokio::sync::Semaphore;
use tokio::task::{JoinError, spawn_blocking};

/// The number of blocking threads for each `WriterClass`. More threads would only queue on the same disk.
const THREADS_PER_CLASS: usize = 8;
/// The maximum number of blocking threads, started on demand. It covers every writer class, plus reads, rare tasks, and
/// threads that stand in for async workers while those block to open a log.
pub const BLOCKING_THREADS: usize = 8 * THREADS_PER_CLASS;

static PRODUCERS: Semaphore = Semaphore::const_new(THREADS_PER_CLASS);
static COORDINATORS: Semaphore = Semaphore::const_new(THREADS_PER_CLASS);
static ADMINISTRATORS: Semaphore = Semaphore::const_new(THREADS_PER_CLASS);
static FOLLOWERS: Semaphore = Semaphore::const_new(THREADS_PER_CLASS);

/// The class of writer, each with its own thread limit.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum WriterClass {
    /// Produce requests.
    Producers,
    /// The coordinators' state records and transaction markers, for which clients such as group members wait.
    Coordinators,
    /// Changes to topics, configs and log start offsets.
    Administrators,
    /// Replication from other brokers.
    Followers,
}

/// The number of async workers that are currently writing to disk on their own thread.
static INLINE_WRITERS: AtomicUsize = AtomicUsize::new(0);

/// Permission for an async worker to write to disk on its own thread instead of a blocking thread, held until dropped.
pub struct InlineWritePermit(());

impl InlineWritePermit {
    /// Claims permission to write on the current async worker. Use it for a write that normally does not wait for a
    /// flush and costs less than a thread handoff.
    ///
    /// A stalled disk blocks the worker, so one worker is always kept free. Returns `None` if all other workers are
    /// writing; the caller then uses a blocking thread.
    pub fn try_acquire() -> Option<InlineWritePermit> {
        let max_inline_writers = Handle::current().metrics().num_workers().saturating_sub(1);
        let permit = InlineWritePermit(());
        // Dropping `permit` undoes the increment, including when the claim fails.
        (INLINE_WRITERS.fetch_add(1, Ordering::AcqRel) < max_inline_writers).then_some(permit)
    }
}

impl Drop for InlineWritePermit {
    fn drop(&mut self) {
        INLINE_WRITERS.fetch_sub(1, Ordering::AcqRel);
    }
}

/// Runs `work` on a blocking thread once its class has a free permit. Callers are served in FIFO order.
///
/// # Errors
/// Fails if `work` panics or the runtime shuts down.
pub async fn run<T: Send + 'static>(
    class: WriterClass,
    work: impl FnOnce() -> T + Send + 'static,
) -> Result<T, JoinError> {
    let semaphore = match class {
        WriterClass::Producers => &PRODUCERS,
        WriterClass::Coordinators => &COORDINATORS,
        WriterClass::Administrators => &ADMINISTRATORS,
        WriterClass::Followers => &FOLLOWERS,
    };
    let permit = semaphore.acquire().await.expect("the semaphore is never closed");
    spawn_blocking(move || {
        // The blocking thread owns the permit, because the caller may be cancelled before the work ends.
        let _permit = permit;
        work()
    })
    .await
}
