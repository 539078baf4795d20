//! Finds programs, waits for child processes with a timeout, and kills process trees.

use std::collections::BTreeSet;
use std::fs;
use std::path::PathBuf;
use std::process::{Child, Command, ExitStatus, Stdio};
use std::thread::sleep;
use std::time::{Duration, Instant};

use crate::paths;

const POLL_INTERVAL: Duration = Duration::from_millis(50);
/// How long processes get to exit after SIGTERM, and again after SIGKILL.
const KILL_GRACE_PERIOD: Duration = Duration::from_secs(10);

/// Returns a `cargo` command that does not inherit xtask's package variables.
pub(crate) fn cargo() -> Command {
    let mut cargo = Command::new("cargo");
    remove_package_variables(&mut cargo);
    cargo
}

/// Runs a program to its successful end, and returns its standard output.
pub(crate) fn output(command: &mut Command) -> Result<String, String> {
    let program = command.get_program().to_string_lossy().into_owned();
    let output = command.stderr(Stdio::inherit()).output().map_err(|error| format!("cannot run {program}: {error}"))?;
    if !output.status.success() {
        return Err(format!("{program} failed: {}", output.status));
    }
    Ok(String::from_utf8_lossy(&output.stdout).into_owned())
}

/// Returns the distinct packages that `cargo tree` prints.
pub(crate) fn cargo_tree(args: &[&str]) -> Result<BTreeSet<String>, String> {
    let mut tree = cargo();
    tree.args(["tree", "--locked", "--prefix", "none"]).args(args).current_dir(paths::root());
    let output = tree.output().map_err(|e| format!("cargo: {e}"))?;
    if !output.status.success() {
        return Err(format!("cargo tree: {}", String::from_utf8_lossy(&output.stderr).trim()));
    }
    let text = String::from_utf8_lossy(&output.stdout);
    Ok(text.lines().filter(|line| !line.is_empty()).map(|line| line.trim_end_matches(" (*)").to_owned()).collect())
}

/// Removes the variables in which `cargo run` describes the xtask package. The build script of `ring` depends on them, so
/// builds through xtask and builds from a shell would each recompile `ring` and everything that uses it.
pub(crate) fn remove_package_variables(command: &mut Command) {
    let names = std::env::vars_os().filter_map(|(name, _)| name.into_string().ok());
    for name in names.filter(|name| name.starts_with("CARGO_PKG_") || name.starts_with("CARGO_MANIFEST_")) {
        command.env_remove(name);
    }
}

/// Returns the exit status, or `None` if the child timed out and was killed.
pub(crate) fn wait(child: Child, timeout: Duration) -> Result<Option<ExitStatus>, String> {
    wait_with_cpu_time(child, timeout).map(|(status, _)| status)
}

/// Like [`wait`], and also returns the CPU time of the child and of the descendants that it has waited for.
pub(crate) fn wait_with_cpu_time(
    mut child: Child,
    timeout: Duration,
) -> Result<(Option<ExitStatus>, Duration), String> {
    let started = Instant::now();
    loop {
        // The figure disappears when the child is reaped.
        let cpu_time = cpu_time(child.id()).unwrap_or_default();
        match child.try_wait().map_err(|e| e.to_string())? {
            Some(status) => return Ok((Some(status), cpu_time)),
            // Most tests end within milliseconds.
            None if started.elapsed() < timeout => {
                sleep((started.elapsed() / 4).clamp(Duration::from_millis(1), POLL_INTERVAL));
            }
            None => {
                kill_tree(&mut child);
                return Ok((None, cpu_time));
            }
        }
    }
}

/// The sum of `utime`, `stime`, `cutime` and `cstime` in proc_pid_stat(5), which count hundredths of a second.
fn cpu_time(pid: u32) -> Option<Duration> {
    let stat = fs::read_to_string(format!("/proc/{pid}/stat")).ok()?;
    let fields = stat.rsplit_once(") ")?.1.split(' ').skip(11).take(4);
    Some(Duration::from_millis(10 * fields.filter_map(|ticks| ticks.parse::<u64>().ok()).sum::<u64>()))
}

/// Kills a process and its descendants, which are found through `/proc`, and waits until they have exited, so that their
/// ports and files are free. Signaling the process group is not an option: children stay in xtask's own group, so that
/// Ctrl-C reaches them.
fn kill_tree(child: &mut Child) {
    let mut process_tree = descendants(child.id());
    for name in ["TERM", "KILL"] {
        signal(&process_tree, name);
        let deadline = Instant::now() + KILL_GRACE_PERIOD;
        while !process_tree.is_empty() && Instant::now() < deadline {
            sleep(POLL_INTERVAL);
            process_tree.retain(is_running);
        }
    }
    let _ = child.wait();
}

fn descendants(root: u32) -> Vec<u32> {
    let mut process_tree = vec![root];
    let mut index = 0;
    while let Some(&parent) = process_tree.get(index) {
        // The kernel lists a child under the thread that started it.
        for thread in fs::read_dir(format!("/proc/{parent}/task")).into_iter().flatten().flatten() {
            let children = fs::read_to_string(thread.path().join("children")).unwrap_or_default();
            process_tree.extend(children.split_whitespace().filter_map(|pid| pid.parse::<u32>().ok()));
        }
        index += 1;
    }
    process_tree
}

/// A zombie has exited, and only waits for its parent.
fn is_running(pid: &u32) -> bool {
    fs::read_to_string(format!("/proc/{pid}/status")).is_ok_and(|status| !status.contains("State:\tZ"))
}

fn signal(pids: &[u32], name: &str) {
    // The shell's own command, because a minimal system has no program `kill`.
    let mut kill = Command::new("sh");
    kill.args(["-c", r#"kill -s "$0" "$@""#, name]).args(pids.iter().map(u32::to_string)).stderr(Stdio::null());
    let _ = kill.status();
}

pub(crate) fn is_installed(program: &str) -> bool {
    let path = std::env::var_os("PATH").unwrap_or_default();
    std::env::split_paths(&path).map(|dir: PathBuf| dir.join(program)).any(|file| file.is_file())
}

#[cfg(test)]
mod tests {
    use std::io::{BufRead, BufReader};

    use super::*;

    #[test]
    fn timed_out_process_is_killed_with_its_children() {
        // The child outlives the shell: it takes a moment to exit after SIGTERM.
        let slow_child = "trap 'sleep 0.3; exit' TERM; echo $$; for _ in $(seq 600); do sleep 0.1; done";
        let mut shell = Command::new("sh");
        let mut shell = shell.args(["-c", "sh -c \"$0\" & wait", slow_child]).stdout(Stdio::piped()).spawn().unwrap();
        let mut line = String::new();
        BufReader::new(shell.stdout.take().unwrap()).read_line(&mut line).unwrap();
        let pids = [shell.id(), line.trim().parse().unwrap()];
        assert!(pids.iter().all(is_running));
        assert_eq!(wait(shell, Duration::ZERO), Ok(None));
        assert!(!pids.iter().any(is_running));
    }
}
