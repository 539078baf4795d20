//! An in-memory disk that simulates power failures, for testing code that stores data on a [`storage::Disk`].
//!
//! Fsynced data survives a power failure. Every other change is recorded until it is synced, and a power failure keeps
//! a random subset:
//!
//! - Directory entries (`dir_tree.rs`): each directory independently keeps a prefix of its changes, as a journal does. A
//!   rename may survive while the renamed file's contents do not.
//! - Contents (`content.rs`): each sector reverts to its state after any one of the writes to it. A file's length
//!   reverts to any length that it had, or to a value between two of them. A file may therefore be too short, or
//!   longer than the written data with zeros or stale data of other files in the gaps.
//!
//! An fsync can also fail ([`SimDisk::fail_sync_after`]). Its writes then stay readable until the power fails, and
//! never become durable unless they are written again. A flush of the whole file system counts as one fsync of all
//! files and directories, and its failure affects every file.
//!
//! `seeds.rs` runs a test with many random seeds.

mod content;
mod dir_tree;
mod seeds;

use std::collections::BTreeSet;
use std::io;
use std::path::{Path, PathBuf};
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};

use bytes::Bytes;
use fastrand::Rng;
use storage::{Disk, DiskFile, FileSystem};

use content::{Content, CrashBehavior, StaleData};
use dir_tree::{DirTree, Inode};
pub use seeds::{env_number, run_seeds};

/// A simulated disk. Clones share the same state.
#[derive(Clone, Debug, Default)]
pub struct SimDisk(Arc<Mutex<DiskState>>);

#[derive(Debug, Default)]
struct DiskState {
    tree: DirTree,
    /// File contents by inode. Empty for directories.
    contents: Vec<Content>,
    /// Old file contents left in unallocated space, which a power failure can expose in another file.
    stale_data: StaleData,
    /// Whether unwritten space always reads as zeros instead of as `stale_data`.
    hides_stale_data: bool,
    /// The number of changes until the power fails; `None` means never.
    changes_left: Option<u64>,
    /// The number of successful file fsyncs before one fails; `None` means never.
    syncs_left: Option<u64>,
    /// Incremented when the process ends. Files opened in an earlier generation must not be used.
    generation: u64,
    /// The number of power failures.
    power_failures: u64,
    locked: BTreeSet<Inode>,
}

/// A file or directory.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Entry {
    /// Identifies it independently of its name.
    pub inode: usize,
    /// Whether it is a directory.
    pub is_dir: bool,
    /// The length of a file in bytes.
    pub length: u64,
}

#[derive(Debug)]
struct SimFile {
    disk: SimDisk,
    inode: Inode,
    generation: u64,
}

struct Lock(SimFile);

#[derive(Debug)]
struct SimFileSystem(SimDisk);

impl DiskState {
    /// Counts one change against `changes_left`, and fails if the simulated power failure has occurred.
    fn count_change(&mut self) -> io::Result<()> {
        match &mut self.changes_left {
            Some(0) => Err(io::Error::other("no power")),
            Some(changes_left) => {
                *changes_left -= 1;
                Ok(())
            }
            None => Ok(()),
        }
    }

    /// Counts one fsync against `syncs_left`, and returns whether this fsync must fail.
    fn count_sync(&mut self) -> bool {
        let syncs_left = self.syncs_left;
        self.syncs_left = syncs_left.and_then(|left| left.checked_sub(1));
        syncs_left == Some(0)
    }

    fn content(&mut self, inode: Inode) -> &mut Content {
        if self.contents.len() <= inode {
            self.contents.resize_with(inode + 1, Content::default);
        }
        &mut self.contents[inode]
    }
}

impl SimDisk {
    /// Locks the disk's state. Ignores lock poisoning, because a panic ends the test anyway.
    fn state(&self) -> MutexGuard<'_, DiskState> {
        self.0.lock().unwrap_or_else(PoisonError::into_inner)
    }

    /// Creates a disk on which unwritten space always reads as zeros, never as stale data of other files.
    pub fn without_stale_data() -> SimDisk {
        let disk = SimDisk::default();
        disk.state().hides_stale_data = true;
        disk
    }

    /// Makes the power fail after `changes` more changes, including syncs. Every later modifying operation fails.
    pub fn fail_power_after(&self, changes: u64) {
        self.state().changes_left = Some(changes);
    }

    /// Makes one file fsync fail after `syncs` more have succeeded.
    pub fn fail_sync_after(&self, syncs: u64) {
        self.state().syncs_left = Some(syncs);
    }

    /// Whether the failure of [`SimDisk::fail_sync_after`] is still to come.
    pub fn is_sync_failure_pending(&self) -> bool {
        self.state().syncs_left.is_some()
    }

    /// Reboots the machine into one of the states that the power failure could have left.
    pub fn restart(&self, rng: &mut Rng) {
        let state = &mut *self.state();
        (state.changes_left, state.generation) = (None, state.generation + 1);
        state.power_failures += 1;
        state.locked.clear();
        let unlinked = state.tree.lose_power(rng);
        let behavior = CrashBehavior::random(rng, !state.hides_stale_data);
        for content in &mut state.contents {
            content.lose_power(rng, &behavior, &state.stale_data);
        }
        for inode in unlinked {
            if let Some(content) = state.contents.get_mut(inode) {
                state.stale_data.add(&std::mem::take(content).into_bytes());
            }
        }
    }

    /// Simulates a process restart without a reboot: no data is lost, and unsynced data stays unsynced.
    pub fn end_process(&self) {
        let state = &mut *self.state();
        (state.changes_left, state.generation) = (None, state.generation + 1);
        state.locked.clear();
    }

    /// Describes the file or directory at `path`.
    pub fn lookup(&self, path: &Path) -> io::Result<Entry> {
        let mut state = self.state();
        let inode = state.tree.lookup(path)?;
        Ok(Entry { inode, is_dir: state.tree.is_dir(inode), length: state.content(inode).bytes().len() as u64 })
    }

    /// Lists all files and directories.
    pub fn walk(&self) -> Vec<(PathBuf, Entry)> {
        let (mut found, mut pending) = (Vec::new(), vec![PathBuf::new()]);
        while let Some(path) = pending.pop() {
            pending.extend(self.list(&path).into_iter().flatten().map(|(name, _)| path.join(name)));
            found.extend(self.lookup(&path).map(|entry| (path, entry)));
        }
        found
    }

    /// Flushes the whole file system.
    pub fn sync_all(&self) -> io::Result<()> {
        SimFileSystem(self.clone()).sync()
    }

    fn file(&self, inode: Inode, generation: u64) -> SimFile {
        SimFile { disk: self.clone(), inode, generation }
    }
}

impl Disk for SimDisk {
    fn create_dir(&self, path: &Path) -> io::Result<()> {
        let mut state = self.state();
        while let Some((parent, name)) = state.tree.first_missing(path)? {
            state.count_change()?;
            state.tree.create(parent, name, true);
        }
        Ok(())
    }

    fn list(&self, path: &Path) -> io::Result<Vec<(String, bool)>> {
        self.state().tree.list(path)
    }

    fn open(&self, path: &Path, create: bool) -> io::Result<Arc<dyn DiskFile>> {
        let mut state = self.state();
        let (parent, name) = state.tree.parent_and_name(path)?;
        let inode = match state.tree.child(parent, &name) {
            Some(inode) if state.tree.is_dir(inode) => return Err(io::ErrorKind::IsADirectory.into()),
            Some(inode) => inode,
            None if create => {
                state.count_change()?;
                state.tree.create(parent, name, false)
            }
            None => return Err(io::ErrorKind::NotFound.into()),
        };
        state.content(inode);
        Ok(Arc::new(self.file(inode, state.generation)))
    }

    fn rename(&self, from: &Path, to: &Path) -> io::Result<()> {
        let mut state = self.state();
        state.count_change()?;
        state.tree.rename(from, to)
    }

    fn remove_file(&self, path: &Path) -> io::Result<()> {
        let mut state = self.state();
        state.count_change()?;
        state.tree.remove_file(path)
    }

    fn remove_dir(&self, path: &Path) -> io::Result<()> {
        let mut state = self.state();
        state.count_change()?;
        state.tree.remove_dir(path)
    }

    fn sync_dir(&self, path: &Path) -> io::Result<()> {
        let mut state = self.state();
        state.count_change()?;
        state.tree.sync(path)
    }

    fn open_file_system(&self, _path: &Path) -> Option<Box<dyn FileSystem>> {
        Some(Box::new(SimFileSystem(self.clone())))
    }

    fn boot_id(&self) -> Option<String> {
        Some(self.state().power_failures.to_string())
    }

    fn lock(&self, path: &Path) -> io::Result<Box<dyn Send + Sync>> {
        self.open(path, true)?;
        let mut state = self.state();
        let (parent, name) = state.tree.parent_and_name(path)?;
        let inode = state.tree.child(parent, &name).ok_or(io::ErrorKind::NotFound)?;
        if !state.locked.insert(inode) {
            return Err(io::ErrorKind::WouldBlock.into());
        }
        Ok(Box::new(Lock(self.file(inode, state.generation))))
    }
}

impl FileSystem for SimFileSystem {
    fn contains(&self, _dir: &Path) -> bool {
        true
    }

    fn sync(&self) -> io::Result<()> {
        let mut state = self.0.state();
        state.count_change()?;
        if state.count_sync() {
            state.contents.iter_mut().for_each(Content::fail_sync);
            return Err(io::Error::other("the flush failed"));
        }
        state.contents.iter_mut().for_each(Content::sync);
        state.tree.sync_all();
        Ok(())
    }
}

impl Drop for Lock {
    fn drop(&mut self) {
        let mut state = self.0.disk.state();
        if state.generation == self.0.generation {
            state.locked.remove(&self.0.inode);
        }
    }
}

impl SimFile {
    fn read<T>(&self, action: impl FnOnce(&Content) -> T) -> T {
        let mut state = self.disk.state();
        assert_eq!(state.generation, self.generation, "a file was used after its process ended");
        action(state.content(self.inode))
    }

    fn change(&self, action: impl FnOnce(&mut Content, &mut StaleData)) -> io::Result<()> {
        let state = &mut *self.disk.state();
        assert_eq!(state.generation, self.generation, "a file was used after its process ended");
        state.count_change()?;
        action(&mut state.contents[self.inode], &mut state.stale_data);
        Ok(())
    }
}

impl DiskFile for SimFile {
    fn len(&self) -> io::Result<u64> {
        Ok(self.read(|content| content.bytes().len() as u64))
    }

    fn modified_ms(&self) -> io::Result<i64> {
        Ok(0)
    }

    fn write_at(&self, bytes: &[u8], position: u64) -> io::Result<()> {
        self.change(|content, _| content.write(position as usize, bytes))
    }

    fn read_at(&self, buffer: &mut [u8], position: u64) -> io::Result<usize> {
        Ok(self.read(|content| {
            let rest = content.bytes().get(position as usize..).unwrap_or_default();
            let count = rest.len().min(buffer.len());
            buffer[..count].copy_from_slice(&rest[..count]);
            count
        }))
    }

    fn map(&self, position: u64, length: usize) -> io::Result<Bytes> {
        let start = position as usize;
        self.read(|content| content.bytes().get(start..start + length).map(Bytes::copy_from_slice))
            .ok_or_else(|| io::ErrorKind::UnexpectedEof.into())
    }

    fn sync(&self) -> io::Result<()> {
        let is_failing = self.disk.state().count_sync();
        if is_failing {
            self.change(|content, _| content.fail_sync())?;
            return Err(io::Error::other("the flush failed"));
        }
        self.change(|content, _| content.sync())
    }

    fn reserve(&self, position: u64, length: u64) -> io::Result<()> {
        self.change(|content, _| content.reserve((position + length) as usize))
    }

    fn set_len(&self, length: u64) -> io::Result<()> {
        self.change(|content, stale_data| {
            stale_data.add(content.bytes().get(length as usize..).unwrap_or_default());
            content.truncate(length as usize);
        })
    }
}
