//! Locks a mutex without handling poisoning at every call site.

use std::sync::{Mutex, MutexGuard, PoisonError};

pub(crate) fn lock<T>(mutex: &Mutex<T>) -> MutexGuard<'_, T> {
    // Poisoning cannot occur, because panics abort the process.
    mutex.lock().unwrap_or_else(PoisonError::into_inner)
}
