//! Mutex locking that ignores poisoning.
//!
//! A panic must not leave guarded data inconsistent. A log writer publishes as its last step, and the other guarded
//! data in this crate changes in single steps or has no invariant that a panic could break.

use std::sync::{Mutex, MutexGuard, PoisonError};

/// Locks a mutex, even if a thread panicked while holding it.
pub(crate) fn lock<T>(mutex: &Mutex<T>) -> MutexGuard<'_, T> {
    mutex.lock().unwrap_or_else(PoisonError::into_inner)
}
