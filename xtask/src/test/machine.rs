//! Fits a test run to the machine: its memory, its temporary directory and what it has already compiled.

use std::ffi::OsString;
use std::path::{Path, PathBuf};
use std::process::Command;
use std::{env, fs, io};

use crate::{paths, process};

/// The peak of one compiler process, with a margin.
const MEMORY_PER_CORE_BYTES: u64 = 1_400 << 20;
/// A broker treats a disk with less than 4 GiB free as nearly full.
const TEMP_BYTES_MIN: u64 = 5 << 30;
/// Programs that only `--full` may use.
const FULL_TOOLS: [&str; 15] = [
    "curl", "go", "ip", "java", "kill", "mvn", "node", "nsenter", "openssl", "podman", "promtool", "ps", "python3",
    "strace", "unshare",
];

/// The number of cores that the memory suffices for. WSL2 gets all of a computer's cores, but only half of its memory.
pub(super) fn usable_cores() -> usize {
    let cores = std::thread::available_parallelism().map_or(1, usize::from);
    let meminfo = fs::read_to_string("/proc/meminfo").unwrap_or_default();
    let total_kib = meminfo.strip_prefix("MemTotal:").and_then(|rest| rest.split_whitespace().next()?.parse().ok());
    total_kib.map_or(cores, |kib: u64| cores.min(((kib << 10) / MEMORY_PER_CORE_BYTES).max(1) as usize))
}

/// The environment variables of every check. Those that the user has set are left alone.
pub(super) fn variables() -> Result<Vec<(String, String)>, String> {
    let mut variables = Vec::new();
    if env::var_os("CARGO_BUILD_JOBS").is_none() {
        variables.push(("CARGO_BUILD_JOBS".to_owned(), usable_cores().to_string()));
    }
    if env::var_os("TMPDIR").is_none() {
        variables.push(("TMPDIR".to_owned(), temp_dir()?.display().to_string()));
    }
    Ok(variables)
}

/// Finds a directory on a disk with enough room. Files on a tmpfs would count against the memory.
fn temp_dir() -> Result<PathBuf, String> {
    let in_target = paths::target().join("tmp");
    fs::create_dir_all(&in_target).map_err(|error| format!("{}: {error}", in_target.display()))?;
    let is_suitable = |directory: &PathBuf| {
        let output = Command::new("stat").args(["--file-system", "--format=%T %a %S"]).arg(directory).output();
        output.is_ok_and(|output| is_disk_with_room(&String::from_utf8_lossy(&output.stdout)))
    };
    ["/tmp".into(), "/var/tmp".into(), in_target].into_iter().find(is_suitable).ok_or_else(|| {
        "test: none of /tmp, /var/tmp and target/tmp is on a disk with 5 GiB free; free some space, or set TMPDIR"
            .into()
    })
}

/// `description` is a file system's type, its free blocks and their size.
fn is_disk_with_room(description: &str) -> bool {
    let Some((kind, sizes)) = description.split_once(' ') else { return false };
    let free_bytes: u64 = sizes.split_whitespace().map(|number| number.parse::<u64>().unwrap_or(0)).product();
    !["tmpfs", "ramfs"].contains(&kind) && free_bytes >= TEMP_BYTES_MIN
}

/// Whether no crate of the workspace other than xtask has been compiled or checked in the development profile.
pub(super) fn is_first_build() -> Result<bool, String> {
    let members = process::cargo_tree(&["--workspace", "--depth", "0"])?;
    let mut names = members.iter().filter_map(|member| member.split(' ').next()).filter(|name| *name != "xtask");
    let build = paths::target().join("debug/build");
    // Without xtask's own directory, Cargo keeps its files elsewhere, and the absence of the others proves nothing.
    Ok(build.join("xtask").exists() && !names.any(|name| build.join(name).exists()))
}

/// Returns a `PATH` on which `FULL_TOOLS` fail, through links in `directory`. A test of the default run that needs one of
/// them then fails in CI too, and not only on a user's machine.
pub(super) fn search_path_without_full_tools(directory: &Path) -> io::Result<OsString> {
    let failing = paths::root().join("xtask/only-with-full");
    for tool in FULL_TOOLS {
        std::os::unix::fs::symlink(&failing, directory.join(tool))?;
    }
    let mut search_path = OsString::from(directory);
    search_path.extend([":".into(), env::var_os("PATH").unwrap_or_default()]);
    Ok(search_path)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn temporary_directory_must_be_on_a_disk_with_room() {
        assert!(is_disk_with_room("ext2/ext3 1310720 4096\n"));
        assert!(!is_disk_with_room("ext2/ext3 1310719 4096\n"));
        assert!(!is_disk_with_room("tmpfs 9999999 4096\n"));
        assert!(!is_disk_with_room(""));
    }
}
