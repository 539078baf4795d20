//! A temporary cgroup (v1 or v2) with the resources that the Helm chart requests: 64 MiB of memory and 0.1 CPU.
//!
//! The CPU is limited by a hard quota, which simulates the worst case for such a pod: a busy node that gives it only
//! what it requested. Existing cgroups are never modified.

use std::fs;
use std::io::{self, Write as _};
use std::path::{Path, PathBuf};
use std::process::Command;
use std::time::{Duration, Instant};

use super::signals::POLL_INTERVAL;
use crate::cargo_build;

const MEMORY_BYTES: u64 = 64 << 20;
const CPU_QUOTA_US: u32 = 10_000;
const CPU_PERIOD_US: u32 = 100_000;
/// How long the kernel may take to release a cgroup after its last process has exited.
const REMOVE_TIMEOUT: Duration = Duration::from_secs(2);
/// Moves the shell into each cgroup listed before `--`, then executes the remaining arguments.
const JOIN_SCRIPT: &str =
    r#"while [ "$1" != -- ]; do echo $$ > "$1/cgroup.procs" || exit; shift; done; shift; exec "$@""#;

/// The cgroup's directories, one per hierarchy. They are removed on drop, so its processes must be stopped first.
pub(crate) struct Cgroup {
    directories: Vec<PathBuf>,
}

/// Where to create the cgroup in one hierarchy, and the control files to write there.
struct Hierarchy {
    parent: PathBuf,
    limits: Vec<(&'static str, String)>,
}

impl Cgroup {
    /// Creates the cgroup and checks that a process can join it.
    ///
    /// # Errors
    /// The reason why this machine or user cannot create or use the cgroup.
    pub(crate) fn create() -> Result<Cgroup, String> {
        let membership = fs::read_to_string("/proc/self/cgroup")
            .map_err(|error| format!("cannot read /proc/self/cgroup: {error}"))?;
        let cgroup = Cgroup::create_in(&hierarchies(Path::new("/sys/fs/cgroup"), &membership)?)?;
        cargo_build::output(cgroup.command(Path::new("true")))
            .map_err(|error| format!("cannot move a process into the new cgroup: {error}"))?;
        Ok(cgroup)
    }

    fn create_in(hierarchies: &[Hierarchy]) -> Result<Cgroup, String> {
        let mut cgroup = Cgroup { directories: Vec::new() };
        for Hierarchy { parent, limits } in hierarchies {
            let directory = parent.join(format!("ottla-benches-{}", std::process::id()));
            fs::create_dir(&directory)
                .map_err(|error| format!("cannot create the cgroup {}: {error}", directory.display()))?;
            cgroup.directories.push(directory.clone());
            for (file, value) in limits {
                let path = directory.join(file);
                // Do not create the control file. If it is missing, its cgroup controller is disabled or the directory
                // is not a cgroup.
                let opened = fs::File::options().write(true).open(&path);
                opened
                    .and_then(|mut control| control.write_all(value.as_bytes()))
                    .map_err(|error| format!("cannot set the cgroup limit {}: {error}", path.display()))?;
            }
        }
        Ok(cgroup)
    }

    /// Returns a command that joins the cgroup before it executes `program`, because the broker sizes its memory
    /// budgets and thread pools from the limits that it finds at startup.
    pub(crate) fn command(&self, program: &Path) -> Command {
        let mut command = Command::new("sh");
        command.args(["-c", JOIN_SCRIPT, "sh"]).args(&self.directories).arg("--").arg(program);
        command
    }
}

impl Drop for Cgroup {
    fn drop(&mut self) {
        for directory in &self.directories {
            if let Err(error) = remove(directory) {
                eprintln!("cannot remove the cgroup {}: {error}; remove it with rmdir", directory.display());
            }
        }
    }
}

fn remove(directory: &Path) -> io::Result<()> {
    let started = Instant::now();
    loop {
        match fs::remove_dir(directory) {
            Err(error) if error.kind() == io::ErrorKind::ResourceBusy && started.elapsed() < REMOVE_TIMEOUT => {
                std::thread::sleep(POLL_INTERVAL);
            }
            result => return result,
        }
    }
}

/// Chooses the hierarchies under `mount` from `membership`, the contents of `/proc/self/cgroup`.
fn hierarchies(mount: &Path, membership: &str) -> Result<Vec<Hierarchy>, String> {
    // The v2 hierarchy is the line with an empty controller list.
    let own_cgroup = |controller: &str| {
        membership.lines().find_map(|line| {
            let (controllers, path) = line.split_once(':')?.1.split_once(':')?;
            controllers.split(',').any(|name| name == controller).then(|| PathBuf::from(path.trim_start_matches('/')))
        })
    };
    if let (Some(memory), Some(cpu)) = (own_cgroup("memory"), own_cgroup("cpu")) {
        let memory_limits = vec![("memory.limit_in_bytes", MEMORY_BYTES.to_string())];
        let cpu_limits =
            vec![("cpu.cfs_period_us", CPU_PERIOD_US.to_string()), ("cpu.cfs_quota_us", CPU_QUOTA_US.to_string())];
        return Ok(vec![
            Hierarchy { parent: mount.join("memory").join(memory), limits: memory_limits },
            Hierarchy { parent: mount.join("cpu").join(cpu), limits: cpu_limits },
        ]);
    }
    let own = own_cgroup("").ok_or("the memory and cpu cgroup controllers are not available")?;
    // In cgroup v2, only the root may have both processes and children with controllers. The new cgroup is therefore a
    // sibling of this process's cgroup, not a child.
    let parent = mount.join(own.parent().unwrap_or(&own));
    let limits = vec![("memory.max", MEMORY_BYTES.to_string()), ("cpu.max", format!("{CPU_QUOTA_US} {CPU_PERIOD_US}"))];
    Ok(vec![Hierarchy { parent, limits }])
}

#[cfg(test)]
mod tests {
    use std::process::Stdio;

    use super::*;

    #[test]
    fn cgroup_is_a_child_in_v1_and_a_sibling_in_v2() {
        let parents = |membership: &str| -> Vec<PathBuf> {
            hierarchies(Path::new("/c"), membership).unwrap().into_iter().map(|hierarchy| hierarchy.parent).collect()
        };
        let v1 = "5:cpuset:/other\n4:memory:/a/b\n1:cpu,cpuacct:/\n0::/\n";
        assert_eq!(parents(v1), ["/c/memory/a/b", "/c/cpu"].map(PathBuf::from));
        assert_eq!(parents("0::/user.slice/shell.scope\n"), [PathBuf::from("/c/user.slice")]);
        assert_eq!(parents("0::/\n"), [PathBuf::from("/c")]);
        assert!(hierarchies(Path::new("/c"), "4:memory:/\n").is_err());
    }

    #[test]
    fn missing_controller_is_reported_and_leaves_no_directory() {
        let mount = tempfile::tempdir().unwrap();
        let error = Cgroup::create_in(&hierarchies(mount.path(), "0::/\n").unwrap()).err().unwrap();
        assert!(error.contains("memory.max"), "{error}");
        assert_eq!(fs::read_dir(mount.path()).unwrap().count(), 0);
    }

    #[test]
    fn program_runs_only_after_its_process_has_joined_every_hierarchy() {
        let mounts = [(); 2].map(|()| tempfile::tempdir().unwrap());
        let plain = mounts.each_ref().map(|mount| Hierarchy { parent: mount.path().to_owned(), limits: Vec::new() });
        let cgroup = Cgroup::create_in(&plain).unwrap();
        let files: Vec<PathBuf> = cgroup.directories.iter().map(|directory| directory.join("cgroup.procs")).collect();
        let child = cgroup.command(Path::new("cat")).args(&files).stdout(Stdio::piped()).spawn().unwrap();
        let expected = format!("{}\n", child.id()).repeat(2);
        assert_eq!(child.wait_with_output().unwrap().stdout, expected.as_bytes());

        files.iter().for_each(|file| fs::remove_file(file).unwrap());
        let mut command = cgroup.command(Path::new("true"));
        drop(cgroup);
        assert!(!command.output().unwrap().status.success(), "the cgroup no longer exists");
    }
}
