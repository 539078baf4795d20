//! Flame graphs of a broker under load. `perf` samples the stacks, and inferno folds and draws them.

use std::io::{Read as _, Seek as _, Write as _};
use std::path::{Path, PathBuf};
use std::process::{Child, Command, Stdio};

use rustix::process::{Pid, Signal, kill_process};

/// Sampling frequency per thread, chosen to avoid lockstep with periodic timers.
const SAMPLES_PER_SECOND: &str = "499";

/// A rendered flame graph.
pub(crate) struct FlameGraph {
    pub(crate) svg: String,
}

/// Checks that `perf` and inferno are installed. The error says how to install what is missing.
pub(crate) fn check_tools_installed() -> Result<(), String> {
    const INSTALL_INFERNO: &str = "run `cargo install inferno`";
    for (program, option, remedy) in [
        ("perf", "--version", "on Debian, install the package linux-perf"),
        ("inferno-collapse-perf", "--help", INSTALL_INFERNO),
        ("inferno-flamegraph", "--help", INSTALL_INFERNO),
    ] {
        run(Command::new(program).arg(option), &[]).map_err(|_| format!("--flame requires {program}; {remedy}"))?;
    }
    Ok(())
}

/// Runs a command on `input` and returns its standard output.
fn run(command: &mut Command, input: &[u8]) -> Result<Vec<u8>, String> {
    let program = command.get_program().display().to_string();
    // Pass the input as a file: with a pipe, this process would have to write and read at the same time.
    let output = tempfile::tempfile().and_then(|mut file| {
        file.write_all(input)?;
        file.rewind()?;
        command.stdin(file).output()
    });
    let output = output.map_err(|error| format!("{program}: {error}"))?;
    match output.status.success() {
        true => Ok(output.stdout),
        false => Err(format!("{program}: {}", String::from_utf8_lossy(&output.stderr).trim())),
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
        script.args(["script", "--no-inline", "--input"]).arg(&self.data_path);
        let samples = run(&mut script, &[]);
        // Best effort: the next recording overwrites a leftover file.
        let _ = std::fs::remove_file(&self.data_path);
        let samples = samples.map_err(|error| format!("{error} {}", stderr_text.trim()))?;
        let stacks = run(Command::new("inferno-collapse-perf").arg("--kernel"), &samples)?;
        if stacks.is_empty() {
            return Err(format!("perf recorded no samples: {}", stderr_text.trim()));
        }
        let svg = run(&mut Command::new("inferno-flamegraph"), &stacks)?;
        Ok(FlameGraph { svg: String::from_utf8_lossy(&svg).into_owned() })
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
        if let Err(missing) = check_tools_installed() {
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
                    assert!(flame.svg.contains("<title>sh ("), "{}", flame.svg);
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
