//! Tracks the disk operations that have started and not returned. A hung disk reports no error, so the age of these
//! operations is the only sign of a hang.
//!
//! [`crate::OsDisk`] registers every operation that changes the disk, for the partition logs and the metadata log
//! alike. Removals are left out, because deleting a large partition takes long even on a healthy disk.

use std::path::Path;
use std::sync::{Arc, Mutex};
use std::time::{Duration, Instant};

use crate::mutex::lock;

/// The assumed throughput of a slow disk. On top of any timeout, an operation is allowed the time that writing its data
/// takes at this rate.
const SLOW_DISK_BYTES_PER_SECOND: f64 = 16.0 * 1024.0 * 1024.0;
/// The maximum extra time that an operation is allowed for the size of its data.
const ALLOWANCE_MAX: Duration = Duration::from_secs(60);

/// The in-flight disk operations of this process.
pub(crate) static IN_FLIGHT: InFlight = InFlight(Mutex::new(Vec::new()));

/// A disk operation that has not returned.
#[derive(Clone, Debug)]
pub struct PendingOperation {
    /// The operation's name, such as "flushing".
    pub action: &'static str,
    /// The file or directory.
    pub path: Arc<Path>,
    /// When the operation should have returned on a slow disk, given its size.
    due: Instant,
}

impl PendingOperation {
    /// Returns how long the operation has been running, minus the time that a slow disk needs for its data.
    pub fn delay(&self) -> Duration {
        self.due.elapsed()
    }
}

/// Returns the running disk operation with the largest [`PendingOperation::delay`] in the whole process, if any.
pub fn slowest_disk_operation() -> Option<PendingOperation> {
    IN_FLIGHT.slowest()
}

/// The running disk operations. Each occupies one slot of the vector, and free slots are reused, so the vector never
/// has more slots than there are threads.
#[derive(Debug)]
pub(crate) struct InFlight(Mutex<Vec<Option<PendingOperation>>>);

/// Keeps an operation registered as running until the guard is dropped.
pub(crate) struct InFlightGuard<'a> {
    registry: &'a InFlight,
    slot: usize,
}

impl InFlight {
    pub(crate) fn track(&self, action: &'static str, path: Arc<Path>, bytes: u64) -> InFlightGuard<'_> {
        let allowance = Duration::from_secs_f64(bytes as f64 / SLOW_DISK_BYTES_PER_SECOND).min(ALLOWANCE_MAX);
        let operation = PendingOperation { action, path, due: Instant::now() + allowance };
        let mut slots = lock(&self.0);
        let slot = slots.iter().position(Option::is_none).unwrap_or_else(|| {
            slots.push(None);
            slots.len() - 1
        });
        slots[slot] = Some(operation);
        InFlightGuard { registry: self, slot }
    }

    fn slowest(&self) -> Option<PendingOperation> {
        lock(&self.0).iter().flatten().min_by_key(|operation| operation.due).cloned()
    }
}

impl Drop for InFlightGuard<'_> {
    fn drop(&mut self) {
        lock(&self.registry.0)[self.slot] = None;
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn slowest_operation_accounts_for_its_size() {
        let registry = InFlight(Mutex::default());
        let slowest = || registry.slowest().map(|operation| operation.action);
        let large = registry.track("large", Path::new("a").into(), 1 << 30);
        let small = registry.track("small", Path::new("b").into(), 0);
        assert_eq!(slowest(), Some("small"));
        drop(small);
        assert_eq!(slowest(), Some("large"));
        assert_eq!(registry.slowest().unwrap().delay(), Duration::ZERO);
        drop(large);
        assert_eq!(slowest(), None);
    }
}
