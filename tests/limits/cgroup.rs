//! A cgroup (v1 or v2) with a memory limit, as a container has. The kernel kills a process in it that exceeds the limit.

use std::fs;
use std::path::{Path, PathBuf};
use std::process::Command;
use std::sync::atomic::{AtomicU32, Ordering};

use test_support::binary_under_test::{ottla, ottla_path};

/// Removed on drop, so its processes must be stopped first.
pub(crate) struct Cgroup(PathBuf);

impl Cgroup {
    /// Returns `None` if this user may not create one.
    pub(crate) fn create(limit_bytes: u64) -> Option<Cgroup> {
        static NEXT: AtomicU32 = AtomicU32::new(0);
        let (membership, mount) = (fs::read_to_string("/proc/self/cgroup").ok()?, Path::new("/sys/fs/cgroup"));
        let own = |marker: &str| membership.lines().find_map(|line| Some(Path::new(line.split_once(marker)?.1)));
        let (parent, limit_file) = match own(":memory:/") {
            Some(own) => (mount.join("memory").join(own), "memory.limit_in_bytes"),
            // In v2, a cgroup that has processes cannot have children with controllers.
            None => (mount.join(own("0::/").map(|own| own.parent().unwrap_or(own))?), "memory.max"),
        };
        let directory =
            parent.join(format!("ottla-limits-{}-{}", std::process::id(), NEXT.fetch_add(1, Ordering::Relaxed)));
        fs::create_dir(&directory).ok()?;
        let cgroup = Cgroup(directory);
        cgroup
            .0
            .join(limit_file)
            .exists()
            .then(|| fs::write(cgroup.0.join(limit_file), limit_bytes.to_string()))?
            .ok()?;
        cgroup.ottla().arg("--version").output().ok()?.status.success().then_some(cgroup)
    }

    /// A command for the binary that runs in this cgroup.
    pub(crate) fn ottla(&self) -> Command {
        let mut command = Command::new("sh");
        command.args(["-c", r#"echo $$ > "$0/cgroup.procs" && exec "$@""#]).arg(&self.0).arg(ottla_path());
        for (name, value) in ottla().get_envs() {
            _ = if let Some(value) = value { command.env(name, value) } else { command.env_remove(name) };
        }
        command
    }
}

impl Drop for Cgroup {
    fn drop(&mut self) {
        let _ = fs::remove_dir(&self.0);
    }
}
