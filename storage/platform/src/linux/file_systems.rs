//! What depends on the type of a file system.

use std::fs::File;
use std::io;
use std::path::Path;

use rustix::fs::{fstatfs, statfs, syncfs};
use rustix::system::uname;

/// The magic numbers of tmpfs and ramfs, where a flush is free, and of the copy-on-write Btrfs, ZFS and bcachefs.
const NO_CHEAP_OVERWRITE_TYPES: [u32; 5] = [0x0102_1994, 0x8584_58F6, 0x9123_683E, 0x2FC1_2FC1, 0xCA45_1A4E];
/// The magic numbers of ext4, XFS and Btrfs. FUSE and network file systems may not pass `syncfs` on to the server.
const SYNCFS_TYPES: [u32; 3] = [0xEF53, 0x5846_5342, 0x9123_683E];
/// The first kernel that reports writeback errors from `syncfs`.
const SYNCFS_KERNEL_MIN: (u32, u32) = (5, 8);

/// Whether overwriting a file in `dir` and flushing it is cheaper than appending and flushing, and needs no free space.
pub fn has_cheap_overwrites(dir: &Path) -> bool {
    statfs(dir).is_ok_and(|found| !NO_CHEAP_OVERWRITE_TYPES.contains(&(found.f_type as u32)))
}

/// Whether [`sync_file_system`] is known to be as reliable as an fsync of every file.
pub fn can_sync_file_system(dir: &File) -> bool {
    let version = uname().release().to_str().ok().and_then(kernel_version);
    fstatfs(dir).is_ok_and(|found| SYNCFS_TYPES.contains(&(found.f_type as u32))) && version >= Some(SYNCFS_KERNEL_MIN)
}

/// Flushes the whole file system that holds `dir`.
pub fn sync_file_system(dir: &File) -> io::Result<()> {
    Ok(syncfs(dir)?)
}

/// Parses the major and minor version of a kernel release.
fn kernel_version(release: &str) -> Option<(u32, u32)> {
    let mut numbers = release.split(['.', '-']);
    Some((numbers.next()?.parse().ok()?, numbers.next()?.parse().ok()?))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn kernel_releases_are_compared_numerically() {
        let qualifies = |release: &str| kernel_version(release) >= Some(SYNCFS_KERNEL_MIN);
        assert_eq!(["5.8.0", "5.15.0-91-generic", "6.1-rc1"].map(qualifies), [true; 3]);
        assert_eq!(["4.18.0-513.el8.x86_64", "5.4.0", "unknown"].map(qualifies), [false; 3]);
    }
}
