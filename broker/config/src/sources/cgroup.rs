//! Reads the cgroup memory limit (v1 or v2).

use std::path::Path;

/// An unlimited v1 cgroup reports a value close to `i64::MAX`.
const UNLIMITED_THRESHOLD_BYTES: u64 = 1 << 60;

/// Returns the lowest memory limit of this process's cgroup and its ancestors. `root` is the filesystem root.
pub(crate) fn memory_limit(root: &Path) -> Option<u64> {
    let membership = std::fs::read_to_string(root.join("proc/self/cgroup")).ok()?;
    let mount = root.join("sys/fs/cgroup");
    let limits = membership.lines().filter_map(|line| {
        let (_, controllers_and_path) = line.split_once(':')?;
        let (controllers, path) = controllers_and_path.split_once(':')?;
        if controllers.is_empty() {
            lowest_limit(&mount, path, "memory.max")
        } else if controllers.split(',').any(|name| name == "memory") {
            lowest_limit(&mount.join("memory"), path, "memory.limit_in_bytes")
        } else {
            None
        }
    });
    limits.min()
}

/// Returns the lowest limit from the cgroup at `path` up to the mount point. In a container `path` may not be visible,
/// and the mount point itself is then the container's cgroup.
fn lowest_limit(mount: &Path, path: &str, file: &str) -> Option<u64> {
    let leaf = mount.join(path.trim_start_matches('/'));
    let ancestors = leaf.ancestors().take_while(|directory| directory.starts_with(mount));
    let read = |directory: &Path| std::fs::read_to_string(directory.join(file)).ok()?.trim().parse::<u64>().ok();
    ancestors.filter_map(read).filter(|limit| *limit < UNLIMITED_THRESHOLD_BYTES).min()
}

#[cfg(test)]
mod tests {
    use super::*;

    fn limit(files: &[(&str, &str)]) -> Option<u64> {
        let root = tempfile::tempdir().unwrap();
        for (path, text) in files {
            let path = root.path().join(path);
            std::fs::create_dir_all(path.parent().unwrap()).unwrap();
            std::fs::write(path, text).unwrap();
        }
        memory_limit(root.path())
    }

    #[test]
    fn lowest_limit_among_ancestor_cgroups_applies() {
        let v2 = [
            ("proc/self/cgroup", "0::/pods/one\n"),
            ("sys/fs/cgroup/pods/memory.max", "67108864\n"),
            ("sys/fs/cgroup/pods/one/memory.max", "max\n"),
        ];
        assert_eq!(limit(&v2), Some(64 << 20));
        let hidden = [("proc/self/cgroup", "0::/../elsewhere\n"), ("sys/fs/cgroup/memory.max", "1048576\n")];
        assert_eq!(limit(&hidden), Some(1 << 20));
        let v1 = [
            ("proc/self/cgroup", "5:cpu,cpuacct:/a\n4:memory:/docker/x\n0::/\n"),
            ("sys/fs/cgroup/memory/memory.limit_in_bytes", "9223372036854771712\n"),
            ("sys/fs/cgroup/memory/docker/x/memory.limit_in_bytes", "134217728\n"),
        ];
        assert_eq!(limit(&v1), Some(128 << 20));
        assert_eq!(limit(&v2[..1]), None);
        assert_eq!(limit(&[]), None);
    }
}
