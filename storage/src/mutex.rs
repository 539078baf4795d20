//! Mutex locking that ignores poisoning.
//!
//! This is safe only because a panic cannot leave this crate's guarded data inconsistent: a write to a log makes its
//! changes visible as its last step, and all other guarded data changes in a single step or has no invariant to break.

use std::sync::{Mutex, MutexGuard, PoisonError};

/// Locks a mutex, even if a thread panicked while holding it.
pub(crate) fn lock<T>(mutex: &Mutex<T>) -> MutexGuard<'_, T> {
    mutex.lock().unwrap_or_else(PoisonError::into_inner)
}
