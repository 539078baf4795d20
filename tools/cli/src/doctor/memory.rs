//! Checks memory limits, which can stop an otherwise healthy broker.

use std::fs;
use std::path::{Path, PathBuf};

use client::health::size;

use super::report::Finding;

/// The threshold for treating a memory limit as unlimited. A v1 cgroup without a limit reports a value close to
/// `i64::MAX`.
const UNLIMITED: u64 = 1 << 60;

/// Reports the cgroup memory limit of this process and any OOM kills. `root` is the filesystem root.
pub(super) fn memory(root: &Path) -> Finding {
    const CHECK: &str = "memory";
    let groups = control_groups(root);
    let limit = groups.iter().filter_map(|group| read_number(&group.directory.join(group.limit_file))).min();
    let limit = limit.filter(|limit| *limit < UNLIMITED);
    let killed: u64 = groups.iter().filter_map(|group| oom_kills(&group.directory)).max().unwrap_or(0);
    let message = match limit {
        Some(limit) => format!("the cgroup memory limit is {}", size(limit)),
        None => "no cgroup memory limit is set".into(),
    };
    if killed == 0 {
        return Finding::ok(CHECK, message);
    }
    let remedy = "raise the container's memory limit (resources.limits.memory, docker run --memory), or reduce the memory \
         use of its other processes";
    Finding::warn(CHECK, format!("{message}, and the OOM killer has killed {killed} processes"), remedy)
}

struct ControlGroup {
    directory: PathBuf,
    limit_file: &'static str,
}

/// Returns the visible v1 and v2 cgroups of this process, including their ancestors.
fn control_groups(root: &Path) -> Vec<ControlGroup> {
    let membership = fs::read_to_string(root.join("proc/self/cgroup")).unwrap_or_default();
    let mount = root.join("sys/fs/cgroup");
    let mut groups = Vec::new();
    for line in membership.lines() {
        let mut parts = line.splitn(3, ':').skip(1);
        let (Some(controllers), Some(path)) = (parts.next(), parts.next()) else { continue };
        let (mount, limit_file) = match controllers {
            "" => (mount.clone(), "memory.max"),
            "memory" => (mount.join("memory"), "memory.limit_in_bytes"),
            _ => continue,
        };
        let leaf = mount.join(path.trim_start_matches('/'));
        let ancestors = leaf.ancestors().take_while(|directory| directory.starts_with(&mount));
        groups.extend(ancestors.map(|directory| ControlGroup { directory: directory.into(), limit_file }));
    }
    groups
}

fn read_number(path: &Path) -> Option<u64> {
    fs::read_to_string(path).ok()?.trim().parse().ok()
}

fn oom_kills(directory: &Path) -> Option<u64> {
    let events = fs::read_to_string(directory.join("memory.events.local")).ok()?;
    events.lines().find_map(|line| line.strip_prefix("oom_kill "))?.trim().parse().ok()
}

#[cfg(test)]
mod tests {
    use super::super::report::Level;
    use super::*;

    #[test]
    fn lowest_cgroup_limit_applies_and_oom_kills_cause_a_warning() {
        let root = tempfile::tempdir().unwrap();
        let file = |path: &str, text: &str| {
            let path = root.path().join(path);
            fs::create_dir_all(path.parent().unwrap()).unwrap();
            fs::write(path, text).unwrap();
        };
        assert_eq!(memory(root.path()).what, "no cgroup memory limit is set");
        file("proc/self/cgroup", "0::/pod/broker\n");
        file("sys/fs/cgroup/pod/memory.max", "67108864\n");
        file("sys/fs/cgroup/pod/broker/memory.max", "max\n");
        file("sys/fs/cgroup/pod/broker/memory.events.local", "oom 4\noom_kill 0\n");
        let healthy = memory(root.path());
        assert_eq!((healthy.level, healthy.what.as_str()), (Level::Ok, "the cgroup memory limit is 64.0 MiB"));
        file("sys/fs/cgroup/pod/broker/memory.events.local", "oom 4\noom_kill 3\n");
        let after_oom = memory(root.path());
        assert!(after_oom.level == Level::Warn && after_oom.what.contains("killed 3 processes"), "{after_oom:?}");
        file("proc/self/cgroup", "7:memory:/x\n");
        file("sys/fs/cgroup/memory/x/memory.limit_in_bytes", "9223372036854771712\n");
        assert_eq!(memory(root.path()).what, "no cgroup memory limit is set", "cgroup v1's value for no limit");
    }
}
