//! Flame graphs of a broker under load, rendered from `perf` stack samples.

mod call_tree;
mod draw;

use std::io::Read as _;
use std::path::{Path, PathBuf};
use std::process::{Child, Command, Stdio};

use rustix::process::{Pid, Signal, kill_process};

use call_tree::CallTree;

/// Sampling frequency per thread, chosen to avoid lockstep with periodic timers.
const SAMPLES_PER_SECOND: &str = "499";

/// A rendered flame graph.
pub(crate) struct FlameGraph {
    pub(crate) svg: String,
}

/// Checks that `perf` is installed. The error names the package to install.
pub(crate) fn check_perf_installed() -> Result<(), String> {
    let mut perf = Command::new("perf");
    let exit_status = perf.arg("--version").stdin(Stdio::null()).stdout(Stdio::null()).stderr(Stdio::null()).status();
    match exit_status {
        Ok(status) if status.success() => Ok(()),
        _ => Err("--flame requires perf; on Debian, install the package linux-perf".into()),
    }
}

/// A running `perf record`, stopped on drop.
pub(crate) struct Recording {
    perf: Child,
    data_path: PathBuf,
}

impl Recording {
    /// Starts sampling a process. The samples are stored in `directory` until they are rendered.
    pub(crate) fn start(pid: u32, directory: &Path) -> Result<Recording, String> {
        let data_path = directory.join("perf.data");
        let mut perf = Command::new("perf");
        perf.args(["record", "--quiet", "--call-graph", "fp", "--freq", SAMPLES_PER_SECOND, "--pid", &pid.to_string()]);
        perf.arg("--output").arg(&data_path);
        perf.stdin(Stdio::null()).stdout(Stdio::null()).stderr(Stdio::piped());
        let perf = perf.spawn().map_err(|error| format!("perf: {error}"))?;
        Ok(Recording { perf, data_path })
    }

    /// Stops sampling and renders the graph.
    ///
    /// # Errors
    /// `perf` failed (for example, for lack of permission) or recorded no samples.
    pub(crate) fn finish(mut self) -> Result<FlameGraph, String> {
        self.interrupt();
        // `perf` flushes its data and then exits by the signal, so its status is ignored.
        self.perf.wait().map_err(|error| format!("perf: {error}"))?;
        let mut stderr_text = String::new();
        if let Some(stderr) = &mut self.perf.stderr {
            // Best effort: stderr is only used in error messages.
            let _ = stderr.read_to_string(&mut stderr_text);
        }
        if !self.data_path.exists() {
            return Err(format!("perf record: {}", stderr_text.trim()));
        }
        let mut script = Command::new("perf");
        // Pass `--no-inline`, because resolving inlined functions takes minutes.
        script.args(["script", "--no-inline", "--fields", "comm,ip,sym", "--input"]).arg(&self.data_path);
        let output = script.stdin(Stdio::null()).stderr(Stdio::null()).output();
        let output = output.map_err(|error| format!("perf script: {error}"))?;
        // Best effort: the next recording overwrites a leftover file.
        let _ = std::fs::remove_file(&self.data_path);
        let call_tree = CallTree::from_perf_script(&String::from_utf8_lossy(&output.stdout));
        match call_tree.samples() {
            0 => Err(format!("perf recorded no samples: {}", stderr_text.trim())),
            _ => Ok(FlameGraph { svg: draw::svg(&call_tree) }),
        }
    }

    fn interrupt(&mut self) {
        if let Some(pid) = i32::try_from(self.perf.id()).ok().and_then(Pid::from_raw) {
            // If `perf` has already exited, the following `wait` handles it.
            let _ = kill_process(pid, Signal::INT);
        }
    }
}

impl Drop for Recording {
    fn drop(&mut self) {
        if let Ok(None) = self.perf.try_wait() {
            self.interrupt();
            let _ = self.perf.wait();
        }
    }
}

#[cfg(test)]
mod tests {
    use std::time::{Duration, Instant};

    use super::*;

    /// A process that spins until dropped.
    struct BusyProcess(Child);

    impl Drop for BusyProcess {
        fn drop(&mut self) {
            let _ = self.0.kill();
            let _ = self.0.wait();
        }
    }

    #[test]
    fn busy_process_appears_in_flame_graph() {
        if let Err(missing) = check_perf_installed() {
            eprintln!("not tested: {missing}");
            return;
        }
        let directory = tempfile::tempdir().unwrap();
        let busy = BusyProcess(Command::new("sh").args(["-c", "while :; do :; done"]).spawn().unwrap());
        let deadline = Instant::now() + Duration::from_secs(30);
        let mut length = Duration::from_millis(200);
        loop {
            let recording = Recording::start(busy.0.id(), directory.path()).unwrap();
            std::thread::sleep(length);
            match recording.finish() {
                Ok(flame) => {
                    assert!(flame.svg.contains("<title>sh: "), "{}", flame.svg);
                    return;
                }
                Err(error) if error.contains("perf_event_paranoid") => {
                    eprintln!("not tested: {error}");
                    return;
                }
                // Retry until the deadline, because `perf` starts slowly on a busy machine.
                Err(error) => assert!(Instant::now() < deadline, "{error}"),
            }
            length *= 2;
        }
    }
}
