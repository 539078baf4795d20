//! A partition's log and its directory, which change when the replica moves to another directory.
//!
//! Requests borrow the log without a lock or a reference count. A move therefore appends the new log to a list, and
//! keeps the old one, closed, for as long as the partition is open.

use std::sync::{Arc, OnceLock, PoisonError, RwLock, RwLockReadGuard, RwLockWriteGuard};

use storage::PartitionLog;

use crate::LocalDir;

/// The logs that a partition has had since it was opened.
pub(crate) struct LogLocations {
    first: LogLocation,
    /// Held shared by writes and exclusively by a move, so that a write waits for the new log instead of failing on
    /// the old one. Lock order: before the partition's role.
    switch: RwLock<()>,
}

pub(crate) struct LogLocation {
    pub log: PartitionLog,
    pub dir: Arc<LocalDir>,
    next: OnceLock<Box<LogLocation>>,
}

impl LogLocations {
    pub(crate) fn new(log: PartitionLog, dir: Arc<LocalDir>) -> LogLocations {
        LogLocations { first: LogLocation { log, dir, next: OnceLock::new() }, switch: RwLock::new(()) }
    }

    pub(crate) fn current(&self) -> &LogLocation {
        let mut location = &self.first;
        while let Some(next) = location.next.get() {
            location = next;
        }
        location
    }

    /// The current log, if it is in `dir`.
    pub(crate) fn log_in(&self, dir: &LocalDir) -> Option<&PartitionLog> {
        let current = self.current();
        (current.dir.position == dir.position).then_some(&current.log)
    }

    /// Keeps the current log current until the guard is dropped.
    pub(crate) fn pin(&self) -> RwLockReadGuard<'_, ()> {
        self.switch.read().unwrap_or_else(PoisonError::into_inner)
    }

    /// Holds off writes until the guard is dropped.
    pub(super) fn block_writes(&self) -> RwLockWriteGuard<'_, ()> {
        self.switch.write().unwrap_or_else(PoisonError::into_inner)
    }

    /// Makes `log` the current log. The caller must hold the guard of [`LogLocations::block_writes`].
    pub(crate) fn push(&self, log: PartitionLog, dir: Arc<LocalDir>) {
        self.current().next.get_or_init(|| Box::new(LogLocation { log, dir, next: OnceLock::new() }));
    }
}
