//! A file system: a `SimDisk`, with the free space and the file times that it does not keep.

use std::collections::BTreeMap;
use std::path::{Path, PathBuf};

use fastrand::Rng;
use simdisk::SimDisk;
use storage::Disk;

use crate::cpu::{Address, zeroed};
use crate::kernel::{Kernel, SECOND};
use crate::syscalls::{Outcome, Stop};

const BLOCK_BYTES: u64 = 4096;

pub(crate) struct Volume {
    pub(crate) disk: SimDisk,
    pub(crate) mount_point: PathBuf,
    pub(crate) is_mounted: bool,
    pub(crate) fails_next_sync: bool,
    /// The space that other programs have taken.
    pub(crate) foreign_bytes: u64,
    pub(crate) inodes: BTreeMap<usize, Inode>,
    capacity_bytes: u64,
    used_bytes: u64,
}

#[derive(Clone, Copy, Default)]
pub(crate) struct Inode {
    pub(crate) born_ns: i64,
    pub(crate) modified_ns: i64,
    pub(crate) last_write_position: u64,
    allocated_bytes: u64,
}

impl Kernel {
    pub(crate) fn add_volume(&mut self, machine: usize, mount_point: PathBuf, capacity_bytes: u64) {
        if let Some(root) = self.machines[machine].volumes.first().map(|root| &self.volumes[*root].disk) {
            root.create_dir(&mount_point).and_then(|()| root.sync_all()).expect("cannot create a mount point");
        }
        self.machines[machine].volumes.push(self.volumes.len());
        self.volumes.push(Volume {
            disk: SimDisk::without_stale_data(),
            mount_point,
            is_mounted: true,
            fails_next_sync: false,
            foreign_bytes: 0,
            inodes: BTreeMap::new(),
            capacity_bytes,
            used_bytes: 0,
        });
    }
}

impl Volume {
    /// Writes a file that the operating system provides.
    pub(crate) fn install(&self, path: &str, content: &str) {
        let path = Path::new(path);
        let created = self.disk.create_dir(path.parent().unwrap_or(path)).and_then(|()| self.disk.open(path, true));
        created.and_then(|file| file.write_at(content.as_bytes(), 0)).expect("cannot write a system file");
    }

    pub(crate) fn free_bytes(&self) -> u64 {
        self.capacity_bytes.saturating_sub(self.used_bytes + self.foreign_bytes)
    }

    /// Makes room for a file to reach `end`.
    pub(crate) fn allocate(&mut self, inode: usize, end: u64) -> Outcome<()> {
        let free_bytes = self.free_bytes();
        let inode = self.inodes.entry(inode).or_default();
        let added_bytes = end.next_multiple_of(BLOCK_BYTES).saturating_sub(inode.allocated_bytes);
        if added_bytes > free_bytes {
            return Err(Stop::Error(libc::ENOSPC));
        }
        inode.allocated_bytes += added_bytes;
        self.used_bytes += added_bytes;
        Ok(())
    }

    /// Frees a file's space beyond `end`.
    pub(crate) fn deallocate(&mut self, inode: usize, end: u64) {
        let inode = self.inodes.entry(inode).or_default();
        let freed_bytes = inode.allocated_bytes.saturating_sub(end.next_multiple_of(BLOCK_BYTES));
        inode.allocated_bytes -= freed_bytes;
        self.used_bytes -= freed_bytes;
    }

    pub(crate) fn lose_power(&mut self, random: &mut Rng) {
        self.disk.restart(random);
        self.inodes.values_mut().for_each(|inode| inode.allocated_bytes = 0);
        self.used_bytes = 0;
        for (_, entry) in self.disk.walk() {
            let allocated_bytes = entry.length.next_multiple_of(BLOCK_BYTES);
            self.inodes.entry(entry.inode).or_default().allocated_bytes = allocated_bytes;
            self.used_bytes += allocated_bytes;
        }
    }

    pub(crate) fn write_statfs(&self, to: Address) {
        let mut status: libc::statfs = zeroed();
        (status.f_type, status.f_bsize, status.f_frsize) = (libc::EXT4_SUPER_MAGIC, BLOCK_BYTES as _, BLOCK_BYTES as _);
        status.f_blocks = self.capacity_bytes / BLOCK_BYTES;
        (status.f_bfree, status.f_bavail) = (self.free_bytes() / BLOCK_BYTES, self.free_bytes() / BLOCK_BYTES);
        to.write(status);
    }
}

/// What `stat` reports.
pub(crate) struct Status {
    pub(crate) volume: usize,
    pub(crate) entry: simdisk::Entry,
    pub(crate) inode: Inode,
}

impl Status {
    fn mode(&self) -> u32 {
        if self.entry.is_dir { libc::S_IFDIR | 0o750 } else { libc::S_IFREG | 0o640 }
    }

    pub(crate) fn write_stat(&self, to: Address) -> usize {
        let mut status: libc::stat = zeroed();
        (status.st_dev, status.st_ino) = (libc::makedev(0, self.volume as u32), self.entry.inode as u64 + 1);
        (status.st_mode, status.st_nlink, status.st_size) = (self.mode(), 1, self.entry.length as i64);
        (status.st_blksize, status.st_blocks) = (BLOCK_BYTES as i64, self.inode.allocated_bytes as i64 / 512);
        (status.st_mtime, status.st_mtime_nsec) = split_time(self.inode.modified_ns);
        to.write(status);
        0
    }

    pub(crate) fn write_statx(&self, to: Address) -> usize {
        let mut status: libc::statx = zeroed();
        status.stx_mask = libc::STATX_BASIC_STATS | libc::STATX_BTIME;
        (status.stx_dev_minor, status.stx_ino) = (self.volume as u32, self.entry.inode as u64 + 1);
        (status.stx_mode, status.stx_nlink, status.stx_size) = (self.mode() as u16, 1, self.entry.length);
        (status.stx_blksize, status.stx_blocks) = (BLOCK_BYTES as u32, self.inode.allocated_bytes / 512);
        for (time, time_ns) in
            [(&mut status.stx_btime, self.inode.born_ns), (&mut status.stx_mtime, self.inode.modified_ns)]
        {
            let (seconds, nanoseconds) = split_time(time_ns);
            (time.tv_sec, time.tv_nsec) = (seconds, nanoseconds as u32);
        }
        to.write(status);
        0
    }
}

fn split_time(time_ns: i64) -> (i64, i64) {
    (time_ns / SECOND as i64, time_ns % SECOND as i64)
}
