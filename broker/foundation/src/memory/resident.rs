//! Tracks the actual resident memory of the process. The broker's memory budgets only estimate it.
//!
//! The allocator keeps freed pages for a second, separately for each arena, so a burst of large requests can leave
//! twice their size resident. Near the memory limit those pages are returned to the kernel at once.

use std::sync::OnceLock;
use std::sync::atomic::{AtomicUsize, Ordering};

static PURGE: OnceLock<fn()> = OnceLock::new();

/// Registers the function that makes the process's allocator return its unused pages to the kernel.
pub fn set_allocator_purge(purge: fn()) {
    let _ = PURGE.set(purge);
}

/// Samples the process's resident anonymous memory, and makes the allocator release unused pages when that memory nears
/// the limit.
pub(super) struct ResidentMemory {
    limit_bytes: usize,
    /// The bytes allocated since the resident size was last sampled.
    churn_bytes: AtomicUsize,
    sampled_bytes: AtomicUsize,
    /// The smallest resident size sampled since the allocator last returned its unused pages to the kernel. It
    /// approximates the memory that is in use, which a purge cannot free.
    live_bytes: AtomicUsize,
}

impl ResidentMemory {
    pub(super) fn new(limit_bytes: usize) -> ResidentMemory {
        let zero = || AtomicUsize::new(0);
        ResidentMemory { limit_bytes, churn_bytes: zero(), sampled_bytes: zero(), live_bytes: zero() }
    }

    /// Notes that `bytes` are about to be allocated. Samples the resident size each time such allocations add up to
    /// 1/32 of the limit.
    pub(super) fn will_allocate(&self, bytes: usize) {
        let bytes = bytes.min(self.limit_bytes);
        if self.churn_bytes.fetch_add(bytes, Ordering::Relaxed) + bytes < self.limit_bytes / 32 {
            return;
        }
        self.churn_bytes.store(0, Ordering::Relaxed);
        // Do nothing if no purge function is registered. The broker is then embedded in another process, whose memory
        // use is not the broker's.
        let Some(purge) = PURGE.get() else { return };
        let mut resident_bytes = anonymous_bytes().unwrap_or(0);
        let live_bytes = self.live_bytes.fetch_min(resident_bytes, Ordering::Relaxed);
        // Purge only near the limit, and only if memory has grown enough for a purge to free a significant amount,
        // because reusing purged pages causes page faults.
        if resident_bytes + bytes > self.limit_bytes / 8 * 5 && resident_bytes > live_bytes + self.limit_bytes / 16 {
            purge();
            resident_bytes = anonymous_bytes().unwrap_or(0);
            self.live_bytes.store(resident_bytes, Ordering::Relaxed);
        }
        self.sampled_bytes.store(resident_bytes, Ordering::Relaxed);
    }

    /// Whether `bytes` more fit into the memory limit now. If necessary, first makes the allocator return its unused
    /// pages to the kernel. An eighth is left for concurrent requests, and for the kernel's memory and the program's
    /// pages, which a cgroup counts too.
    pub(super) fn has_capacity(&self, bytes: usize) -> bool {
        let Some(purge) = PURGE.get() else { return true };
        let fits = || anonymous_bytes().unwrap_or(0) + bytes <= self.limit_bytes / 8 * 7;
        fits() || {
            purge();
            fits()
        }
    }

    /// Whether `bytes` more would leave less than a quarter of the limit for request handling and untracked memory.
    pub(super) fn is_near_limit(&self, bytes: usize) -> bool {
        self.sampled_bytes.load(Ordering::Relaxed) + bytes > self.limit_bytes / 4 * 3
    }
}

fn anonymous_bytes() -> Option<usize> {
    let statm = platform::read_proc("self/statm")?;
    let mut pages = statm.split(' ').skip(1).map(|field| field.parse::<usize>().ok());
    let (resident, file_backed) = (pages.next()??, pages.next()??);
    Some(resident.saturating_sub(file_backed) * rustix::param::page_size())
}
