//! A test partition on a disk whose flushes can be blocked or made to fail.
//!
//! The tests of higher crates use it too. A Cargo feature would make each of them compile this crate again, and the
//! linker drops it from the binary anyway.

#![allow(clippy::unwrap_used)]

use std::io;
use std::path::{Path, PathBuf};
use std::sync::{Arc, Condvar, Mutex};
use std::time::{Duration, Instant};

use bytes::Bytes;
use protocol::Uuid;
use protocol::records::BatchBuilder;
use state::cluster::{Command, Image, RegisterBroker};
use storage::{Disk, DiskFile, LogConfig, LogDir, OsDisk, SharedLimits, TopicPartition};

use super::{LocalDir, Partition, ReplicationQueues, SharedState};

/// A generous timeout for every wait in these tests.
pub const DEADLINE: Duration = Duration::from_secs(30);

/// Registers an unfenced broker, and returns its broker epoch.
pub fn register_broker(image: &mut Image, broker_id: i32) -> i64 {
    let registration = RegisterBroker {
        broker_id,
        incarnation_id: Uuid::from_random([broker_id as u8; 16]).unwrap(),
        directory_id: Uuid::from_random([100 + broker_id as u8; 16]).unwrap(),
        listeners: Vec::new(),
        rack: None,
        fenced: false,
        replaces_epoch: -1,
        lost_records: false,
    };
    image.apply(&Command::RegisterBroker(registration)).into_broker_epoch().unwrap()
}

/// The behavior of segment flushes.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub enum FlushMode {
    #[default]
    Succeed,
    Block,
    Fail,
}

#[derive(Debug, Default)]
struct Gate {
    /// The current behavior and the number of blocked flushes.
    state: Mutex<(FlushMode, usize)>,
    changed: Condvar,
}

/// The real file system, except that each segment flush can be blocked or made to fail.
#[derive(Clone, Debug, Default)]
pub struct GatedDisk(Arc<Gate>);

#[derive(Debug)]
struct GatedFile {
    file: Arc<dyn DiskFile>,
    gate: Option<Arc<Gate>>,
}

impl GatedDisk {
    /// Sets the behavior of future and currently blocked flushes.
    pub fn set_flush_mode(&self, mode: FlushMode) {
        self.0.state.lock().unwrap().0 = mode;
        self.0.changed.notify_all();
    }

    /// Waits until a flush is blocked.
    pub fn wait_for_blocked_flush(&self) {
        self.wait_for_blocked_flushes(1);
    }

    pub fn wait_for_blocked_flushes(&self, count: usize) {
        let deadline = Instant::now() + DEADLINE;
        let mut state = self.0.state.lock().unwrap();
        while state.1 < count {
            let left = deadline.checked_duration_since(Instant::now()).expect("no flush started");
            state = self.0.changed.wait_timeout(state, left).unwrap().0;
        }
    }
}

impl Disk for GatedDisk {
    fn create_dir(&self, path: &Path) -> io::Result<()> {
        OsDisk.create_dir(path)
    }
    fn list(&self, path: &Path) -> io::Result<Vec<(String, bool)>> {
        OsDisk.list(path)
    }
    fn open(&self, path: &Path, create: bool) -> io::Result<Arc<dyn DiskFile>> {
        let has_records = path.extension().is_some_and(|extension| extension == "log");
        let gate = has_records.then(|| Arc::clone(&self.0));
        Ok(Arc::new(GatedFile { file: OsDisk.open(path, create)?, gate }))
    }
    fn rename(&self, from: &Path, to: &Path) -> io::Result<()> {
        OsDisk.rename(from, to)
    }
    fn remove_file(&self, path: &Path) -> io::Result<()> {
        OsDisk.remove_file(path)
    }
    fn remove_dir(&self, path: &Path) -> io::Result<()> {
        OsDisk.remove_dir(path)
    }
    fn sync_dir(&self, _path: &Path) -> io::Result<()> {
        Ok(())
    }
    fn lock(&self, path: &Path) -> io::Result<Box<dyn Send + Sync>> {
        OsDisk.lock(path)
    }
}

impl DiskFile for GatedFile {
    fn len(&self) -> io::Result<u64> {
        self.file.len()
    }
    fn modified_ms(&self) -> io::Result<i64> {
        self.file.modified_ms()
    }
    fn write_at(&self, bytes: &[u8], position: u64) -> io::Result<()> {
        self.file.write_at(bytes, position)
    }
    fn read_at(&self, buffer: &mut [u8], position: u64) -> io::Result<usize> {
        self.file.read_at(buffer, position)
    }
    fn map(&self, position: u64, length: usize) -> io::Result<Bytes> {
        self.file.map(position, length)
    }
    fn sync(&self) -> io::Result<()> {
        let Some(gate) = &self.gate else { return Ok(()) };
        let mut state = gate.state.lock().unwrap();
        state.1 += 1;
        gate.changed.notify_all();
        let mut state = gate.changed.wait_while(state, |state| state.0 == FlushMode::Block).unwrap();
        state.1 -= 1;
        if state.0 == FlushMode::Fail { Err(io::ErrorKind::Other.into()) } else { Ok(()) }
    }
    fn reserve(&self, position: u64, length: u64) -> io::Result<()> {
        self.file.reserve(position, length)
    }
    fn set_len(&self, length: u64) -> io::Result<()> {
        self.file.set_len(length)
    }
}

/// A standalone partition with its own directory and flusher.
pub struct Fixture {
    pub disk: GatedDisk,
    pub partition: Arc<Partition>,
    path: tempfile::TempDir,
}

impl Fixture {
    /// Creates a partition that rejects appends when less than `reserve_bytes` of disk space would remain.
    pub fn new(reserve_bytes: u64) -> Fixture {
        // Disable the tail cache so that reads come from the file.
        Fixture::with_limits(reserve_bytes, SharedLimits { tail_cache_bytes: 0, ..SharedLimits::default() })
    }

    pub fn with_limits(reserve_bytes: u64, limits: SharedLimits) -> Fixture {
        let (disk, path) = (GatedDisk::default(), tempfile::tempdir().unwrap());
        let log_dir = LogDir::open(Arc::new(disk.clone()), path.path(), limits).unwrap();
        let dir = LocalDir::start(0, Arc::new(log_dir), Some(reserve_bytes), 0).unwrap();
        let partition = open(&dir, 0, Arc::new(SharedState::new(ReplicationQueues::new(0, 0))));
        Fixture { disk, partition, path }
    }

    /// Opens another partition on the same disk.
    pub fn open_partition(&self, index: i32) -> Arc<Partition> {
        open(self.partition.dir(), index, Arc::clone(&self.partition.shared))
    }

    /// Simulates deleting the topic.
    pub fn delete(&self) {
        self.partition.on_removed(protocol::ErrorCode::UNKNOWN_TOPIC_OR_PARTITION);
        self.partition.dir().log_dir.delete_log(self.partition.log()).unwrap();
    }

    /// The path of the first segment.
    pub fn log_file(&self) -> PathBuf {
        self.path.path().join("orders-0/00000000000000000000.log")
    }
}

fn open(dir: &Arc<LocalDir>, index: i32, shared: Arc<SharedState>) -> Arc<Partition> {
    let (name, id) = (TopicPartition { topic: Arc::from("orders"), index }, Uuid::from_random([7; 16]).unwrap());
    let log = dir.log_dir.open_log(&name, id, LogConfig::default()).unwrap();
    let partition = Arc::new(Partition::new(log, Arc::clone(dir), shared));
    partition.become_sole_leader(0).unwrap();
    partition
}

impl Drop for Fixture {
    fn drop(&mut self) {
        self.disk.set_flush_mode(FlushMode::Succeed);
        self.partition.dir().flusher.stop();
    }
}

/// A batch with one record and the current timestamp.
pub fn record() -> Bytes {
    let mut builder = BatchBuilder::new(0);
    builder.append(foundation::clock::wall_ms(), Some(b"key"), Some(b"value"), &[]);
    builder.build().into()
}

/// A batch with one record from an idempotent producer.
pub fn idempotent_record(sequence: i32) -> Bytes {
    let mut builder = BatchBuilder::new(0).producer(5, 0, sequence);
    builder.append(foundation::clock::wall_ms(), Some(b"key"), Some(b"value"), &[]);
    builder.build().into()
}
