//! Runs disk operations concurrently, so that a journaling file system commits many of them at once.

use std::panic::resume_unwind;
use std::sync::atomic::{AtomicUsize, Ordering};

use crate::error::StorageError;

const THREADS_MAX: usize = 16;
const STACK_BYTES: usize = 256 << 10;

/// Calls `operation` for each item, on one thread per `items_per_thread` items. Returns an error if any call failed.
pub(crate) fn try_for_each<T: Sync>(
    items: &[T],
    items_per_thread: usize,
    operation: impl Fn(&T) -> Result<(), StorageError> + Sync,
) -> Result<(), StorageError> {
    let next = AtomicUsize::new(0);
    let work = || std::iter::from_fn(|| items.get(next.fetch_add(1, Ordering::Relaxed))).try_for_each(&operation);
    std::thread::scope(|scope| {
        // If a thread cannot be spawned, the other threads process its share of the items.
        let spawn = |_| std::thread::Builder::new().stack_size(STACK_BYTES).spawn_scoped(scope, work).ok();
        let others: Vec<_> = (1..(items.len() / items_per_thread).min(THREADS_MAX)).filter_map(spawn).collect();
        let own_result = work();
        let results = others.into_iter().map(|other| other.join().unwrap_or_else(|panic| resume_unwind(panic)));
        results.fold(own_result, Result::and)
    })
}
