//! A global allocator that measures heap use. A test target installs it with `#[global_allocator]`.
//!
//! Reserved capacity counts, although it may not be resident. Memory that C libraries allocate does not count.

#![allow(unsafe_code, reason = "counting allocations takes an allocator")]

use std::alloc::{GlobalAlloc, Layout, System};
use std::convert::identity;
use std::sync::atomic::{AtomicIsize, AtomicU64, Ordering};

/// Which threads' allocations a measurement includes.
#[derive(Clone, Copy)]
pub enum Scope {
    /// Only the calling thread's allocations, so that tests can run concurrently.
    Thread,
    /// The allocations of all threads. The test binary must then have only one test.
    Process,
}

struct Counters {
    allocations: AtomicU64,
    /// The bytes currently allocated. The count is signed, because a thread may free memory that another thread
    /// allocated.
    live_bytes: AtomicIsize,
    peak_bytes: AtomicIsize,
}

impl Counters {
    const fn new() -> Counters {
        Counters { allocations: AtomicU64::new(0), live_bytes: AtomicIsize::new(0), peak_bytes: AtomicIsize::new(0) }
    }
}

static PROCESS_COUNTERS: Counters = Counters::new();

thread_local! {
    // This thread-local has no destructor, so it stays accessible while its thread exits.
    static THREAD_COUNTERS: Counters = const { Counters::new() };
}

/// Wraps the system allocator and counts allocations and bytes.
pub struct CountingAllocator {
    scope: Scope,
    block_bytes: fn(usize) -> usize,
    counts_realloc_as_copy: bool,
}

impl CountingAllocator {
    /// Counts each block at its requested size, and a reallocation as a resize in place.
    pub const fn new(scope: Scope) -> CountingAllocator {
        CountingAllocator { scope, block_bytes: identity, counts_realloc_as_copy: false }
    }

    /// Counts a request for `n` bytes as `block_bytes(n)`, to include an allocator's overhead.
    pub const fn with_block_bytes(self, block_bytes: fn(usize) -> usize) -> CountingAllocator {
        CountingAllocator { block_bytes, ..self }
    }

    /// Counts both the old and the new block of a reallocation towards the peak.
    pub const fn with_realloc_as_copy(self) -> CountingAllocator {
        CountingAllocator { counts_realloc_as_copy: true, ..self }
    }

    /// The number of allocations so far, including reallocations.
    pub fn allocations(&self) -> u64 {
        self.with_counters(|counters| counters.allocations.load(Ordering::Relaxed))
    }

    /// The bytes currently allocated. Only the difference between two readings is meaningful.
    pub fn live_bytes(&self) -> isize {
        self.with_counters(|counters| counters.live_bytes.load(Ordering::Relaxed))
    }

    /// Runs `work` and returns its peak additional memory with its result. Calls must not be nested.
    pub fn peak_bytes<T>(&self, work: impl FnOnce() -> T) -> (usize, T) {
        let before = self.live_bytes();
        self.with_counters(|counters| counters.peak_bytes.store(before, Ordering::Relaxed));
        let result = work();
        let peak = self.with_counters(|counters| counters.peak_bytes.load(Ordering::Relaxed));
        ((peak - before).cast_unsigned(), result)
    }

    /// The memory that dropping a value frees.
    pub fn freed_bytes<T>(&self, value: T) -> usize {
        let before = self.live_bytes();
        drop(value);
        (before - self.live_bytes()).cast_unsigned()
    }

    fn with_counters<T>(&self, access: impl FnOnce(&Counters) -> T) -> T {
        match self.scope {
            Scope::Thread => THREAD_COUNTERS.with(access),
            Scope::Process => access(&PROCESS_COUNTERS),
        }
    }

    fn count_alloc(&self, bytes: usize) {
        let bytes = (self.block_bytes)(bytes).cast_signed();
        self.with_counters(|counters| {
            counters.allocations.fetch_add(1, Ordering::Relaxed);
            let live = counters.live_bytes.fetch_add(bytes, Ordering::Relaxed).saturating_add(bytes);
            counters.peak_bytes.fetch_max(live, Ordering::Relaxed);
        });
    }

    fn count_dealloc(&self, bytes: usize) {
        let bytes = (self.block_bytes)(bytes).cast_signed();
        self.with_counters(|counters| counters.live_bytes.fetch_sub(bytes, Ordering::Relaxed));
    }
}

// SAFETY: every call is forwarded unchanged to the system allocator.
unsafe impl GlobalAlloc for CountingAllocator {
    unsafe fn alloc(&self, layout: Layout) -> *mut u8 {
        self.count_alloc(layout.size());
        unsafe { System.alloc(layout) }
    }

    unsafe fn alloc_zeroed(&self, layout: Layout) -> *mut u8 {
        self.count_alloc(layout.size());
        unsafe { System.alloc_zeroed(layout) }
    }

    unsafe fn realloc(&self, block: *mut u8, layout: Layout, size: usize) -> *mut u8 {
        if self.counts_realloc_as_copy {
            self.count_alloc(size);
            self.count_dealloc(layout.size());
        } else {
            self.count_dealloc(layout.size());
            self.count_alloc(size);
        }
        unsafe { System.realloc(block, layout, size) }
    }

    unsafe fn dealloc(&self, block: *mut u8, layout: Layout) {
        self.count_dealloc(layout.size());
        unsafe { System.dealloc(block, layout) }
    }
}
