//! An idle log holds no file descriptors, and a log with unflushed data keeps its segment open.

use std::fs;
use std::path::Path;
use std::sync::atomic::{AtomicBool, Ordering};
use std::thread;

use test_support::log_fixture::{
    FaultyDisk, append, config, files, open_first_partition, plain_batch, read_all, tempdir,
};

const IDLE_MS: u64 = 30_000;

/// Counts this process's descriptors of files in the first partition's directory.
fn open_files(path: &Path) -> usize {
    let dir = path.canonicalize().unwrap().join("orders-0");
    let targets = fs::read_dir("/proc/self/fd").unwrap().filter_map(|entry| fs::read_link(entry.ok()?.path()).ok());
    targets.filter(|target| target.starts_with(&dir)).count()
}

#[test]
fn flushed_log_closes_its_file_when_idle_and_reopens_it_for_an_append() {
    let (disk, path) = (FaultyDisk::default(), tempdir());
    let (dir, log) = open_first_partition(&disk, path.path(), config());
    for round in 0..3 {
        let start_ms = round * 10 * IDLE_MS;
        append(&log, plain_batch(1, 7, b"v")).unwrap();
        log.flush().unwrap();
        log.close_idle_files(start_ms, IDLE_MS);
        log.close_idle_files(start_ms + IDLE_MS - 1, IDLE_MS);
        assert_eq!((open_files(path.path()), log.can_append_without_blocking(1)), (1, true));
        log.close_idle_files(start_ms + IDLE_MS, IDLE_MS);
        assert_eq!((open_files(path.path()), log.can_append_without_blocking(1)), (0, false));
    }
    assert_eq!(files(path.path(), "index").len(), 2, "shutdown need not create them");
    let written = read_all(&log, 0);
    drop((dir, log));
    let (_dir, log) = open_first_partition(&disk, path.path(), config());
    assert!(read_all(&log, 0) == written);
    assert_eq!(log.offset_for_timestamp(7).unwrap(), Some((0, 7)));
}

#[test]
fn idle_log_releases_its_mapping_without_invalidating_a_send() {
    let (disk, path) = (FaultyDisk::default(), tempdir());
    let (dir, log) = open_first_partition(&disk, path.path(), config());
    append(&log, plain_batch(1, 0, &[7; 200_000])).unwrap();
    drop((dir, log));
    let (_dir, log) = open_first_partition(&disk, path.path(), config());
    let sending = log.read_zero_copy(0, 1 << 20, i64::MAX, true).unwrap();
    assert!(open_files(path.path()) > 0);
    log.close_idle_files(0, IDLE_MS);
    log.close_idle_files(IDLE_MS, IDLE_MS);
    assert!(sending.records.chunks().concat() == read_all(&log, 0));
    drop(sending);
    assert_eq!(open_files(path.path()), 0);
}

#[test]
fn segment_with_unflushed_data_is_never_closed() {
    let (disk, path) = (FaultyDisk::default(), tempdir());
    let (_dir, log) = open_first_partition(&disk, path.path(), config());
    let is_done = AtomicBool::new(false);
    let stays_open = || {
        let is_appended = append(&log, plain_batch(1, 0, b"v")).is_ok();
        (0..2).for_each(|_| log.close_idle_files(0, 0));
        is_appended && log.can_append_without_blocking(1) && log.flush().is_ok()
    };
    let has_stayed_open = thread::scope(|scope| {
        scope.spawn(|| {
            while !is_done.load(Ordering::Relaxed) {
                log.close_idle_files(0, 0);
                thread::yield_now();
            }
        });
        let has_stayed_open = (0..1_000).all(|_| stays_open());
        is_done.store(true, Ordering::Relaxed);
        has_stayed_open
    });
    assert!(has_stayed_open);
    assert_eq!(log.flushed_offset(), 1_000);
}
