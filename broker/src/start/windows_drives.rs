//! Warns about a data directory on a Windows drive, such as `/mnt/c` in WSL2.

use std::path::Path;

use tracing::warn;

/// `dir` must be absolute and have no symbolic links.
pub(super) fn warn_if_on_windows_drive(dir: &Path) {
    if platform::read_proc("self/mounts").is_some_and(|mounts| is_on_windows_drive(&mounts, dir)) {
        warn!(
            dir = %dir.display(),
            "the data directory is on a Windows drive, which is slow, and where other programs can lock its files; set \
             log.dirs to a directory of the Linux file system, such as ~/ottla-data"
        );
    }
}

fn is_on_windows_drive(mounts: &str, dir: &Path) -> bool {
    let holds_dir = |line: &str| {
        let [_, point, kind, options, ..] = line.split(' ').collect::<Vec<_>>()[..] else { return None };
        // WSL1 has a type for these drives. WSL2 names them in an option of a 9p mount.
        let is_windows = kind == "drvfs" || options.split([',', ';']).any(|option| option == "aname=drvfs");
        dir.starts_with(point.replace("\\040", " ")).then_some((point.len(), is_windows))
    };
    mounts.lines().filter_map(holds_dir).max_by_key(|(length, _)| *length).is_some_and(|(_, is_windows)| is_windows)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn innermost_mount_decides() {
        let mounts = "/dev/sdc / ext4 rw,relatime 0 0\n\
                      C:\\134 /mnt/c 9p rw,noatime,dirsync,aname=drvfs;path=C:\\;uid=1000,trans=fd 0 0\n\
                      D: /mnt/my\\040disk drvfs rw,noatime 0 0\n\
                      /dev/sdd /mnt/c/linux ext4 rw 0 0\n";
        let dirs = ["/mnt/c/Users/a/ottla-data", "/mnt/my disk/data", "/mnt/c/linux/data", "/mnt/cache", "/srv/data"];
        assert_eq!(dirs.map(|dir| is_on_windows_drive(mounts, Path::new(dir))), [true, true, false, false, false]);
    }
}
