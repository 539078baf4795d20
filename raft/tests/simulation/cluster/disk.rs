//! A node's volume: a simulated disk whose flushes take simulated time, and which can be copied, restored and damaged.
//! It takes the place of the volumes of `simos`, which have no block-level snapshots and no stale data after a power cut.

use std::io;
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};
use std::time::Duration;

use bytes::Bytes;
use simdisk::SimDisk;
use storage::{Disk, DiskFile, file_io};

pub(super) const DATA_DIR: &str = "/data";

/// A simulated volume. Clones share the same data.
#[derive(Clone, Debug)]
pub(super) struct Volume {
    pub(super) disk: SimDisk,
    /// The file system identity of the volume's files. A block-level snapshot preserves it; a file copy does not.
    pub(super) identity: u64,
    flush_ms: Arc<AtomicU64>,
}

/// The files of a volume at one moment.
#[derive(Clone)]
pub(super) struct Backup {
    pub(super) identity: u64,
    pub(super) files: Vec<(PathBuf, Vec<u8>)>,
}

#[derive(Debug)]
struct VolumeFile(Arc<dyn DiskFile>, Volume);

impl Volume {
    pub(super) fn new(identity: u64) -> Volume {
        Volume { disk: SimDisk::default(), identity, flush_ms: Arc::new(AtomicU64::new(1)) }
    }

    pub(super) fn restored(backup: &Backup) -> Volume {
        let volume = Volume::new(backup.identity);
        for (path, content) in &backup.files {
            file_io::create_dir(&volume.disk, path.parent().unwrap()).unwrap();
            file_io::write_file(&volume.disk, path, content).unwrap();
        }
        volume
    }

    pub(super) fn backup(&self) -> Backup {
        let (mut found, mut dirs) = (Vec::new(), vec![PathBuf::from(DATA_DIR)]);
        while let Some(dir) = dirs.pop() {
            for (name, is_dir) in self.list(&dir).unwrap_or_default() {
                let path = dir.join(&name);
                if is_dir && !name.starts_with("set-aside") {
                    dirs.push(path);
                } else if !is_dir {
                    let content = file_io::read_file(&self.disk, &path).unwrap().unwrap();
                    found.push((path, content));
                }
            }
        }
        Backup { identity: self.identity, files: found }
    }

    pub(super) fn set_flush_ms(&self, flush_ms: u64) {
        self.flush_ms.store(flush_ms, Ordering::Relaxed);
    }

    fn spend_flush_time(&self) {
        std::thread::sleep(Duration::from_millis(self.flush_ms.load(Ordering::Relaxed)));
    }
}

impl Disk for Volume {
    fn create_dir(&self, path: &Path) -> io::Result<()> {
        self.disk.create_dir(path)
    }

    fn list(&self, path: &Path) -> io::Result<Vec<(String, bool)>> {
        self.disk.list(path)
    }

    fn open(&self, path: &Path, create: bool) -> io::Result<Arc<dyn DiskFile>> {
        Ok(Arc::new(VolumeFile(self.disk.open(path, create)?, self.clone())))
    }

    fn rename(&self, from: &Path, to: &Path) -> io::Result<()> {
        self.disk.rename(from, to)
    }

    fn remove_file(&self, path: &Path) -> io::Result<()> {
        self.disk.remove_file(path)
    }

    fn remove_dir(&self, path: &Path) -> io::Result<()> {
        self.disk.remove_dir(path)
    }

    fn sync_dir(&self, path: &Path) -> io::Result<()> {
        self.spend_flush_time();
        self.disk.sync_dir(path)
    }

    fn lock(&self, path: &Path) -> io::Result<Box<dyn Send + Sync>> {
        self.disk.lock(path)
    }
}

impl DiskFile for VolumeFile {
    fn len(&self) -> io::Result<u64> {
        self.0.len()
    }

    fn modified_ms(&self) -> io::Result<i64> {
        self.0.modified_ms()
    }

    fn identity(&self) -> Option<String> {
        Some(self.1.identity.to_string())
    }

    fn write_at(&self, bytes: &[u8], position: u64) -> io::Result<()> {
        self.0.write_at(bytes, position)
    }

    fn read_at(&self, buffer: &mut [u8], position: u64) -> io::Result<usize> {
        self.0.read_at(buffer, position)
    }

    fn map(&self, position: u64, length: usize) -> io::Result<Bytes> {
        self.0.map(position, length)
    }

    fn sync(&self) -> io::Result<()> {
        self.1.spend_flush_time();
        self.0.sync()
    }

    fn reserve(&self, position: u64, length: u64) -> io::Result<()> {
        self.0.reserve(position, length)
    }

    fn set_len(&self, length: u64) -> io::Result<()> {
        self.0.set_len(length)
    }
}
