//! The system calls on files and directories.

use std::collections::VecDeque;
use std::io::{self, ErrorKind};
use std::path::{Component, Path, PathBuf};
use std::sync::Arc;

use libc::{EAGAIN, EBADF, EEXIST, EIO, EISDIR, ENOENT, ENOTDIR, ENOTEMPTY, O_CREAT, O_DIRECTORY, c_int};
use simdisk::Entry;
use storage::{Disk, DiskFile};

use crate::cpu::{Address, real_syscall};
use crate::descriptors::Object;
use crate::kernel::{Kernel, MILLISECOND, SECOND, Time};
use crate::syscalls::{Call, Outcome, Stop};
use crate::volume::Status;

/// The bytes of a `linux_dirent64` before its name.
const DIR_ENTRY_HEADER_BYTES: usize = 19;
const HANG_CHECK_INTERVAL: Time = 100 * MILLISECOND;

#[derive(Clone)]
pub(crate) struct OpenFile {
    volume: usize,
    inode: usize,
    file: Arc<dyn DiskFile>,
    position: u64,
}

pub(crate) struct OpenDir {
    volume: usize,
    inode: usize,
    /// The path within the volume when it was opened.
    path: PathBuf,
    /// The entries that have not been listed yet, once listing has begun.
    unlisted: Option<VecDeque<(String, bool)>>,
}

/// A mapped range of a file. It is a copy, which every write to the file updates.
pub(crate) struct Mapping {
    pub(crate) process: usize,
    volume: usize,
    inode: usize,
    position: u64,
    length: usize,
}

impl From<io::Error> for Stop {
    fn from(error: io::Error) -> Stop {
        Stop::Error(match error.kind() {
            ErrorKind::NotFound => ENOENT,
            ErrorKind::NotADirectory => ENOTDIR,
            ErrorKind::IsADirectory => EISDIR,
            ErrorKind::DirectoryNotEmpty => ENOTEMPTY,
            ErrorKind::InvalidInput => libc::EINVAL,
            _ => EIO,
        })
    }
}

impl Kernel {
    /// Delays a change while the disk hangs. A flush also takes time, mostly after its effect, so that it does not cover
    /// the writes that are made meanwhile.
    pub(crate) fn wait_for_disk(&mut self, call: &mut Call) -> Outcome<()> {
        let (flush_time, hangs_until) = (self.machine().flush_time, self.machine().disk_hangs_until);
        if self.is_tampering {
            return Ok(());
        }
        if hangs_until > self.now {
            // The hang may be ended early.
            return self.block(Some(hangs_until.min(self.now + HANG_CHECK_INTERVAL)));
        }
        if matches!(call.number, libc::SYS_fsync | libc::SYS_fdatasync | libc::SYS_syncfs) {
            call.duration = self.random.u64(..=flush_time);
            if !call.is_resumed && self.random.u8(..4) == 0 {
                return self.block(Some(self.now + call.duration));
            }
        }
        Ok(())
    }

    /// Returns the volume of a path, and the path within it.
    fn resolve(&mut self, dir_fd: c_int, path: &Path) -> Outcome<(usize, PathBuf)> {
        if path.is_relative() && dir_fd != libc::AT_FDCWD {
            let (volume, dir) = self.dir_path(dir_fd)?;
            return Ok((volume, dir.ok_or(Stop::Error(ENOENT))?.join(path)));
        }
        let mut absolute = PathBuf::from("/");
        for component in path.components() {
            match component {
                Component::Normal(name) => absolute.push(name),
                Component::ParentDir => drop(absolute.pop()),
                _ => {}
            }
        }
        let mounted = self.machine().volumes.iter().rev().filter(|volume| self.volumes[**volume].is_mounted);
        let mut within = mounted.filter_map(|volume| {
            Some((*volume, absolute.strip_prefix(&self.volumes[*volume].mount_point).ok()?.to_owned()))
        });
        within.next().ok_or(Stop::Error(ENOENT))
    }

    /// Returns where an open directory is now. It has no path once it has been removed.
    fn dir_path(&mut self, fd: c_int) -> Outcome<(usize, Option<PathBuf>)> {
        let Object::Dir(dir) = &self.entry(fd)?.1.object else { return Err(Stop::Error(ENOTDIR)) };
        let (volume, inode, path) = (dir.volume, dir.inode, dir.path.clone());
        let disk = &self.volumes[volume].disk;
        if disk.lookup(&path).is_ok_and(|entry| entry.inode == inode) {
            return Ok((volume, Some(path)));
        }
        Ok((volume, disk.walk().into_iter().find(|(_, entry)| entry.inode == inode).map(|(path, _)| path)))
    }

    fn file(&mut self, fd: c_int) -> Outcome<&mut OpenFile> {
        match &mut self.entry(fd)?.1.object {
            Object::File(file) => Ok(file),
            Object::Dir(_) => Err(Stop::Error(EISDIR)),
            _ => Err(Stop::Error(EBADF)),
        }
    }

    fn touch(&mut self, volume: usize, inode: usize) {
        let now_ns = self.wall_clock_ns();
        let inode = self.volumes[volume].inodes.entry(inode).or_default();
        inode.modified_ns = now_ns;
        if inode.born_ns == 0 {
            inode.born_ns = now_ns;
        }
    }

    pub(crate) fn open(&mut self, dir_fd: c_int, path: &Path, flags: c_int) -> Outcome {
        let (volume, path) = self.resolve(dir_fd, path)?;
        let disk = self.volumes[volume].disk.clone();
        let inode = match disk.lookup(&path) {
            _ if flags & libc::O_TMPFILE == libc::O_TMPFILE => return Err(Stop::Error(libc::EOPNOTSUPP)),
            Ok(_) if flags & libc::O_EXCL != 0 => return Err(Stop::Error(EEXIST)),
            Ok(Entry { is_dir: true, inode, .. }) if flags & libc::O_ACCMODE == libc::O_RDONLY => {
                return Ok(self.install(Object::Dir(OpenDir { volume, inode, path, unlisted: None }), 0));
            }
            Ok(_) if flags & O_DIRECTORY != 0 => return Err(Stop::Error(ENOTDIR)),
            Ok(entry) => entry.inode,
            Err(_) if flags & O_CREAT != 0 => {
                disk.open(&path, true)?;
                let inode = disk.lookup(&path)?.inode;
                self.touch(volume, inode);
                inode
            }
            Err(error) => return Err(error.into()),
        };
        let file = disk.open(&path, false)?;
        let position = if flags & libc::O_APPEND == 0 { 0 } else { file.len()? };
        let fd = self.install(Object::File(OpenFile { volume, inode, file, position }), 0);
        if flags & libc::O_TRUNC != 0 {
            self.truncate(fd as c_int, 0)?;
        }
        Ok(fd)
    }

    pub(crate) fn read_file(&mut self, fd: c_int, buffer: &mut [u8], position: Option<u64>) -> Outcome {
        let open = self.file(fd)?;
        let count = open.file.read_at(buffer, position.unwrap_or(open.position))?;
        open.position += if position.is_none() { count as u64 } else { 0 };
        Ok(count)
    }

    /// A read that must not wait for the disk, and so fails now and then.
    pub(crate) fn read_cached(&mut self, call: &Call) -> Outcome {
        match call.address(1).buffers(call.arguments[2]).next() {
            Some((start, length)) if self.random.u8(..8) > 0 => {
                self.read_file(call.int(0), start.bytes_mut(length), Some(call.arguments[3] as u64))
            }
            _ => Err(Stop::Error(EAGAIN)),
        }
    }

    pub(crate) fn send_file(&mut self, call: &Call) -> Outcome {
        let (position, mut bytes) = (call.address(2).read::<u64>(), vec![0; call.arguments[3]]);
        let count = self.read_file(call.int(1), &mut bytes, Some(position))?;
        let sent = self.send(call.int(0), &bytes[..count])?;
        call.address(2).write(position + sent as u64);
        Ok(sent)
    }

    pub(crate) fn write_file(&mut self, fd: c_int, bytes: &[u8], position: Option<u64>) -> Outcome {
        let OpenFile { volume, inode, file, position: cursor } = self.file(fd)?.clone();
        let start = position.unwrap_or(cursor);
        // A full disk takes as much of a write as it can.
        let mut count = bytes.len();
        while let Err(full) = self.volumes[volume].allocate(inode, start + count as u64) {
            count = Some(count / 2).filter(|count| *count > 0).ok_or(full)?;
        }
        let end = start + count as u64;
        file.write_at(&bytes[..count], start)?;
        self.touch(volume, inode);
        self.volumes[volume].inodes.entry(inode).or_default().last_write_position = start;
        self.file(fd)?.position = position.map_or(end, |_| cursor);
        for (address, map) in self.mappings.iter().filter(|(_, map)| (map.volume, map.inode) == (volume, inode)) {
            let (from, to) = (start.max(map.position), end.min(map.position + map.length as u64));
            let mapped = Address(*address).offset((from - map.position) as usize);
            file.read_at(mapped.bytes_mut(to.saturating_sub(from) as usize), from)?;
        }
        Ok(count)
    }

    pub(crate) fn map_file(&mut self, call: &Call) -> isize {
        let Ok(OpenFile { volume, inode, file, .. }) = self.file(call.int(4)).cloned() else { return -EBADF as isize };
        let (length, position) = (call.arguments[1], call.arguments[5] as u64);
        let (access, flags) = (libc::PROT_READ | libc::PROT_WRITE, libc::MAP_PRIVATE | libc::MAP_ANONYMOUS);
        let result = real_syscall(libc::SYS_mmap, [0, length, access as usize, flags as usize, usize::MAX, 0]);
        if let Ok(address) = usize::try_from(result) {
            let _ = file.read_at(Address(address).bytes_mut(length), position);
            self.mappings.insert(address, Mapping { process: self.process_id(), volume, inode, position, length });
        }
        result
    }

    pub(crate) fn seek(&mut self, call: &Call) -> Outcome {
        let open = self.file(call.int(0))?;
        let origin = match call.int(2) {
            libc::SEEK_SET => 0,
            libc::SEEK_CUR => open.position,
            _ => open.file.len()?,
        };
        open.position = origin.wrapping_add(call.arguments[1] as u64);
        Ok(open.position as usize)
    }

    pub(crate) fn truncate(&mut self, fd: c_int, length: u64) -> Outcome {
        let OpenFile { volume, inode, file, .. } = self.file(fd)?.clone();
        file.set_len(length)?;
        self.volumes[volume].deallocate(inode, length);
        self.touch(volume, inode);
        Ok(0)
    }

    pub(crate) fn set_modified(&mut self, fd: c_int, [seconds, nanoseconds]: [i64; 2]) -> Outcome {
        let OpenFile { volume, inode, .. } = *self.file(fd)?;
        self.volumes[volume].inodes.entry(inode).or_default().modified_ns = seconds * SECOND as i64 + nanoseconds;
        Ok(0)
    }

    pub(crate) fn reserve(&mut self, fd: c_int, position: u64, length: u64) -> Outcome {
        let OpenFile { volume, inode, file, .. } = self.file(fd)?.clone();
        self.volumes[volume].allocate(inode, position + length)?;
        file.reserve(position, length)?;
        Ok(0)
    }

    fn is_sync_failing(&mut self, volume: usize) -> bool {
        !self.is_tampering && std::mem::take(&mut self.volumes[volume].fails_next_sync)
    }

    pub(crate) fn sync(&mut self, fd: c_int) -> Outcome {
        if let Ok(OpenFile { volume, file, .. }) = self.file(fd).cloned() {
            if self.is_sync_failing(volume) {
                self.volumes[volume].disk.fail_sync_after(0);
            }
            return Ok(file.sync().map(|()| 0)?);
        }
        let (volume, path) = self.dir_path(fd)?;
        if self.is_sync_failing(volume) {
            return Err(Stop::Error(EIO));
        }
        path.map_or(Ok(()), |path| self.volumes[volume].disk.sync_dir(&path))?;
        Ok(0)
    }

    pub(crate) fn sync_volume(&mut self, fd: c_int) -> Outcome {
        let volume = self.status(fd, Path::new(""))?.volume;
        if self.is_sync_failing(volume) {
            self.volumes[volume].disk.fail_sync_after(0);
        }
        Ok(self.volumes[volume].disk.sync_all().map(|()| 0)?)
    }

    pub(crate) fn list(&mut self, call: &Call) -> Outcome {
        let (volume, path) = self.dir_path(call.int(0))?;
        let disk = self.volumes[volume].disk.clone();
        let Object::Dir(dir) = &mut self.entry(call.int(0))?.1.object else { return Err(Stop::Error(ENOTDIR)) };
        let list = || path.and_then(|path| disk.list(&path).ok()).unwrap_or_default().into();
        let (unlisted, mut filled) = (dir.unlisted.get_or_insert_with(list), 0);
        let size = |name: &str| (DIR_ENTRY_HEADER_BYTES + name.len() + 1).next_multiple_of(8);
        while let Some((name, is_dir)) = unlisted.pop_front_if(|(name, _)| filled + size(name) <= call.arguments[2]) {
            let record = call.address(1).offset(filled).bytes_mut(size(&name));
            record.fill(0);
            // The C library skips an entry whose inode is 0.
            record[0] = 1;
            record[16..18].copy_from_slice(&(size(&name) as u16).to_ne_bytes());
            record[18] = if is_dir { libc::DT_DIR } else { libc::DT_REG };
            record[DIR_ENTRY_HEADER_BYTES..][..name.len()].copy_from_slice(name.as_bytes());
            filled += record.len();
        }
        Ok(filled)
    }

    pub(crate) fn create_dir(&mut self, path: &Path) -> Outcome {
        let (volume, path) = self.resolve(libc::AT_FDCWD, path)?;
        let disk = self.volumes[volume].disk.clone();
        if disk.lookup(&path).is_ok() {
            return Err(Stop::Error(EEXIST));
        }
        disk.lookup(path.parent().unwrap_or(&path))?;
        if self.volumes[volume].free_bytes() == 0 {
            return Err(Stop::Error(libc::ENOSPC));
        }
        disk.create_dir(&path)?;
        self.touch(volume, disk.lookup(&path)?.inode);
        Ok(0)
    }

    pub(crate) fn rename(&mut self, from: &Path, to: &Path) -> Outcome {
        let ((volume, from), (to_volume, to)) =
            (self.resolve(libc::AT_FDCWD, from)?, self.resolve(libc::AT_FDCWD, to)?);
        if volume != to_volume {
            return Err(Stop::Error(libc::EXDEV));
        }
        let volume = &mut self.volumes[volume];
        let replaced = volume.disk.lookup(&to);
        volume.disk.rename(&from, &to)?;
        replaced.into_iter().for_each(|replaced| volume.deallocate(replaced.inode, 0));
        Ok(0)
    }

    pub(crate) fn remove(&mut self, dir_fd: c_int, path: &Path, is_dir: bool) -> Outcome {
        let (volume, path) = self.resolve(dir_fd, path)?;
        let volume = &mut self.volumes[volume];
        let inode = volume.disk.lookup(&path)?.inode;
        match is_dir {
            false => volume.disk.remove_file(&path)?,
            true if volume.disk.list(&path)?.is_empty() => volume.disk.remove_dir(&path)?,
            true => return Err(Stop::Error(ENOTEMPTY)),
        }
        volume.deallocate(inode, 0);
        Ok(0)
    }

    /// Describes a path, or the descriptor itself if the path is empty.
    pub(crate) fn status(&mut self, fd: c_int, path: &Path) -> Outcome<Status> {
        let (volume, entry) = if path.as_os_str().is_empty() {
            match &self.entry(fd)?.1.object {
                Object::File(open) => {
                    (open.volume, Entry { inode: open.inode, is_dir: false, length: open.file.len()? })
                }
                Object::Dir(dir) => (dir.volume, Entry { inode: dir.inode, is_dir: true, length: 0 }),
                _ => return Err(Stop::Error(EBADF)),
            }
        } else {
            let (volume, path) = self.resolve(fd, path)?;
            (volume, self.volumes[volume].disk.lookup(&path)?)
        };
        Ok(Status { volume, entry, inode: self.volumes[volume].inodes.get(&entry.inode).copied().unwrap_or_default() })
    }

    pub(crate) fn volume_status(&mut self, fd: c_int, path: &Path, to: Address) -> Outcome {
        let volume = self.status(fd, path)?.volume;
        self.volumes[volume].write_statfs(to);
        Ok(0)
    }
}
