//! Runs logs through repeated power failures, and captures the disk after each recovery and each clean shutdown.

use std::error::Error;
use std::path::{Path, PathBuf};
use std::sync::Arc;

use fastrand::Rng;
use protocol::records::{BatchBuilder, Codec};
use simdisk::SimDisk;
use storage::{AppendOrigin, Disk, LogConfig, LogDir, PartitionLog, SharedLimits, StorageError};
use test_support::compaction_model::{NoThrottle, chunks};
use test_support::log_fixture::{self, partition, topic_id};

const FAILURES: usize = 5;
const STEPS: usize = 80;
const DATA: &str = "/data";

/// A captured disk state, as real files.
pub(crate) struct CapturedState {
    pub(crate) path: PathBuf,
    /// The log start offset.
    pub(crate) start: i64,
    /// The log's batches from that offset on.
    pub(crate) content: Vec<u8>,
}

struct Scenario {
    rng: Rng,
    disk: SimDisk,
    config: LogConfig,
    now_ms: i64,
    epoch: i32,
}

/// Runs one seed and writes the captured states under `to`.
pub(crate) fn capture_states(seed: u64, to: &Path) -> Vec<CapturedState> {
    let mut rng = Rng::with_seed(seed);
    let config = LogConfig {
        segment_bytes: [1_500, 4_000][rng.usize(..2)],
        index_interval_bytes: [0, 300][rng.usize(..2)],
        compact: !seed.is_multiple_of(3),
        min_cleanable_dirty_ppm: 0,
        delete_retention_ms: 500,
        ..log_fixture::config()
    };
    let mut scenario = Scenario { rng, disk: SimDisk::default(), config, now_ms: 1_700_000_000_000, epoch: 0 };
    let mut states = Vec::new();
    for failure in 0..FAILURES {
        scenario.disk.fail_power_after(scenario.rng.u64(..800));
        // Any error here is caused by the simulated power failure.
        let _ = scenario.run_workload();
        scenario.disk.restart(&mut scenario.rng);
        let (dir, log) = scenario.open().unwrap_or_else(|error| panic!("seed {seed}: failed to open the log: {error}"));
        let path = to.join(format!("{seed}-{failure}"));
        let (start, content) = (log.log_start_offset(), chunks(&log).concat());
        copy_to_real_files(&scenario.disk, Path::new(DATA), &path);
        log.close().unwrap();
        dir.close_clean(std::iter::once(&log)).unwrap();
        let stopped = path.with_extension("stopped");
        copy_to_real_files(&scenario.disk, Path::new(DATA), &stopped);
        states.push(CapturedState { path, start, content: content.clone() });
        states.push(CapturedState { path: stopped, start, content });
    }
    // A log that was never written has no directory.
    states.retain(|state| state.path.join("orders-0").exists());
    states
}

/// Copies the simulated directory `from` into real files.
fn copy_to_real_files(disk: &SimDisk, from: &Path, to: &Path) {
    std::fs::create_dir_all(to).unwrap();
    for (name, is_dir) in disk.list(from).unwrap() {
        let (from, to) = (from.join(&name), to.join(&name));
        if is_dir {
            copy_to_real_files(disk, &from, &to);
            continue;
        }
        let file = disk.open(&from, false).unwrap();
        let mut bytes = vec![0; file.len().unwrap() as usize];
        assert_eq!(file.read_at(&mut bytes, 0).unwrap(), bytes.len());
        std::fs::write(to, bytes).unwrap();
    }
}

impl Scenario {
    fn open(&self) -> Result<(LogDir, PartitionLog), StorageError> {
        let limits = SharedLimits { tail_cache_bytes: 0, ..SharedLimits::default() };
        let dir = LogDir::open(Arc::new(self.disk.clone()), Path::new(DATA), limits)?;
        let log = dir.open_replica(&partition(0), topic_id(1), self.config.clone(), true)?;
        Ok((dir, log))
    }

    fn run_workload(&mut self) -> Result<(), Box<dyn Error>> {
        let (dir, log) = self.open()?;
        // Use a new producer ID after each power failure, because the test does not track which of the previous
        // producer's sequence numbers survived.
        let (producer, mut sequence) = (self.now_ms, 0);
        for _ in 0..STEPS {
            self.now_ms += self.rng.i64(0..100);
            match self.rng.u32(..20) {
                0..14 => sequence += self.append(&log, producer, sequence)?,
                14 => drop(log.flush()?),
                15 => dir.checkpoint(std::iter::once(&log))?,
                16..18 => drop(log.compact(self.now_ms, 1 << 20, &NoThrottle)?),
                18 if self.rng.bool() => {
                    let offset = self.rng.i64(log.log_start_offset()..=log.log_end_offset());
                    log.advance_log_start_offset(offset, self.now_ms)?;
                }
                _ => self.epoch += 1,
            }
        }
        Ok(())
    }

    /// Appends a random batch. Returns how far the producer's sequence advanced.
    fn append(&mut self, log: &PartitionLog, producer: i64, sequence: i32) -> Result<i32, Box<dyn Error>> {
        let mut builder = BatchBuilder::new(0).codec(Codec::ALL[self.rng.usize(..Codec::ALL.len())], None);
        let (is_idempotent, count) = (self.rng.bool(), self.rng.i32(1..8));
        if is_idempotent {
            builder = builder.producer(producer, 0, sequence);
        }
        for _ in 0..count {
            let key = format!("key {}", self.rng.u32(..30));
            let value = (self.rng.u32(..5) > 0).then(|| "value ".repeat(self.rng.usize(1..20)));
            let timestamp = self.now_ms + self.rng.i64(-50..50);
            builder.append(timestamp, Some(key.as_bytes()), value.as_deref().map(str::as_bytes), &[]);
        }
        log.append_as_leader(builder.build().freeze(), self.epoch, AppendOrigin::Client, self.now_ms)?;
        Ok(if is_idempotent { count } else { 0 })
    }
}
