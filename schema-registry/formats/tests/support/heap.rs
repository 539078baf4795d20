//! An allocator that counts the bytes held by each thread.

#![allow(unsafe_code, reason = "counting allocations takes an allocator")]

use std::alloc::{GlobalAlloc, Layout, System};
use std::cell::Cell;

struct CountingAllocator;

thread_local! {
    static LIVE_BYTES: Cell<isize> = const { Cell::new(0) };
    static PEAK_BYTES: Cell<isize> = const { Cell::new(0) };
}

fn count(added: usize, removed: usize) {
    let [added, removed] = [added, removed].map(|bytes| schemas::allocation_bytes(bytes).cast_signed());
    LIVE_BYTES.set(LIVE_BYTES.get() + added - removed);
    PEAK_BYTES.set(PEAK_BYTES.get().max(LIVE_BYTES.get()));
}

// SAFETY: every call is passed to the system's allocator unchanged.
unsafe impl GlobalAlloc for CountingAllocator {
    unsafe fn alloc(&self, layout: Layout) -> *mut u8 {
        count(layout.size(), 0);
        unsafe { System.alloc(layout) }
    }

    unsafe fn realloc(&self, pointer: *mut u8, layout: Layout, size: usize) -> *mut u8 {
        count(size, layout.size());
        unsafe { System.realloc(pointer, layout, size) }
    }

    unsafe fn dealloc(&self, pointer: *mut u8, layout: Layout) {
        count(0, layout.size());
        unsafe { System.dealloc(pointer, layout) }
    }
}

#[global_allocator]
static ALLOCATOR: CountingAllocator = CountingAllocator;

/// Returns the peak heap use of `work`, in bytes. Reserved capacity counts, although it may not be resident.
pub(crate) fn peak_bytes<T>(work: impl FnOnce() -> T) -> (usize, T) {
    let before = LIVE_BYTES.get();
    PEAK_BYTES.set(before);
    let result = work();
    ((PEAK_BYTES.get() - before).cast_unsigned(), result)
}

/// The memory that dropping a value frees.
pub(crate) fn freed_bytes<T>(value: T) -> usize {
    let before = LIVE_BYTES.get();
    drop(value);
    (before - LIVE_BYTES.get()).cast_unsigned()
}
