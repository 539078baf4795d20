//! The memory allocator on Linux. Elsewhere jemalloc has no background thread, so the system's allocator is used.

use std::ptr::null_mut;

/// jemalloc is the allocator because it returns memory to the OS after a load peak. The C library's allocator,
/// especially musl's, either keeps the memory or needs a lock.
#[global_allocator]
static ALLOCATOR: tikv_jemallocator::Jemalloc = tikv_jemallocator::Jemalloc;

/// The jemalloc configuration. Two arenas are enough for the broker's threads and waste little memory. Thread caches
/// hold only allocations up to 4 KB: a record batch is allocated by one thread and freed by another, so each thread
/// would otherwise cache dozens of batches per size class. A background thread releases unused pages after one second;
/// by default, jemalloc waits ten seconds and releases pages only while allocating. A small allocation may split a large
/// free range; by default it takes new pages instead, so that alternating sizes hold four times their live memory.
/// `thp:never` covers what jemalloc maps before `main` turns huge pages off.
///
/// Settings that save more memory cost CPU. With one arena, threads contend for it and single records cost twice as
/// much. `dirty_decay_ms:0` doubles the cost of producing, and a separate arena for large buffers
/// (`oversize_threshold:16384`) triples it.
// jemalloc reads this symbol as a C string at startup. Exporting it is sound as long as nothing else defines the name
// and the text is NUL-terminated.
#[allow(unsafe_code)]
#[unsafe(export_name = "_rjem_malloc_conf")]
static MALLOC_CONF: &[u8; 124] =
    b"narenas:2,tcache_max:4096,background_thread:true,dirty_decay_ms:1000,muzzy_decay_ms:0,\
    lg_extent_max_active_fit:16,thp:never\0";

/// Returns the unused pages of all arenas to the kernel. 4096 is jemalloc's `MALLCTL_ARENAS_ALL`.
pub(crate) fn purge() {
    // SAFETY: the name is a C string, and this control neither reads nor writes a value.
    #[allow(unsafe_code)]
    unsafe {
        tikv_jemalloc_sys::mallctl(c"arena.4096.purge".as_ptr(), null_mut(), null_mut(), null_mut(), 0);
    }
}
