//! Tests this sequence: an fsync fails, the process restarts, and later the power fails. After the restart, the
//! unflushed bytes are still in the page cache, but the kernel has marked them clean. Everything that the reopened log
//! reports as durable must still survive the power failure.

use std::path::Path;
use std::sync::Arc;

use fastrand::Rng;
use simdisk::{SimDisk, run_seeds};
use storage::{Disk, LogConfig, LogDir, PartitionLog, SharedLimits, file_io};
use test_support::log_fixture::{append, config, partition, plain_batch, read_all, topic_id};

fn open(disk: &SimDisk) -> (LogDir, PartitionLog) {
    let limits = SharedLimits { restart_interval_bytes: 500, ..SharedLimits::default() };
    let dir = LogDir::open(Arc::new(disk.clone()), Path::new("/data"), limits).unwrap();
    let config = LogConfig { segment_bytes: 2_000, index_interval_bytes: 100, ..config() };
    let log = dir.open_log(&partition(0), topic_id(1), config).unwrap();
    (dir, log)
}

/// Appends and flushes a batch, and sometimes writes checkpoints. Returns false when the disk fails.
fn write(dir: &LogDir, log: &PartitionLog, rng: &mut Rng) -> bool {
    let batch = plain_batch(rng.usize(1..4), log.log_end_offset(), &vec![rng.u8(1..); rng.usize(1..150)]);
    append(log, batch).is_ok() && log.flush().is_ok() && (rng.u8(..4) > 0 || dir.checkpoint([log].into_iter()).is_ok())
}

#[test]
fn records_recovered_after_a_failed_fsync_survive_power_loss() {
    run_seeds("failed fsync", 300, 300, |seed| {
        let (disk, mut rng) = (SimDisk::default(), Rng::with_seed(seed));
        let (dir, log) = open(&disk);
        disk.fail_sync_after(seed % 40);
        while write(&dir, &log, &mut rng) {}
        assert!(!disk.is_sync_failure_pending());
        drop((log, dir));
        disk.end_process();

        let (dir, log) = open(&disk);
        for _ in 0..rng.usize(..20) {
            assert!(write(&dir, &log, &mut rng));
        }
        assert_eq!(log.flushed_offset(), log.log_end_offset());
        let by_time = |log: &PartitionLog| -> Vec<_> {
            (0..log.log_end_offset()).map(|timestamp| log.offset_for_timestamp(timestamp).unwrap()).collect()
        };
        let durable = (read_all(&log, 0), by_time(&log));
        drop((log, dir));
        disk.restart(&mut rng);

        let (_dir, log) = open(&disk);
        assert!((read_all(&log, 0), by_time(&log)) == durable, "the log differs from what was reported as durable");
        1
    });
}

#[test]
fn only_a_rewrite_makes_bytes_durable_after_a_failed_fsync() {
    for (is_rewritten, expected) in [(false, [0; 4]), (true, *b"data")] {
        let (disk, path) = (SimDisk::default(), Path::new("/data/file"));
        file_io::create_dir(&disk, Path::new("/data")).unwrap();
        file_io::create_file(&disk, path).unwrap().write_at(b"data", 0).unwrap();
        disk.fail_sync_after(0);
        assert!(disk.open(path, false).unwrap().sync().is_err());
        disk.end_process();
        let file = disk.open(path, false).unwrap();
        if is_rewritten { file_io::rewrite_and_sync(&*file, 0..4) } else { file.sync() }.unwrap();
        assert_eq!(file_io::read_file(&disk, path).unwrap().unwrap(), b"data");
        disk.restart(&mut Rng::with_seed(0));
        assert_eq!(file_io::read_file(&disk, path).unwrap().unwrap(), expected);
    }
}
