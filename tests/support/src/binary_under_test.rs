//! Locates the binary under test and runs it as a command-line tool.

use std::env;
use std::io::Write;
use std::process::{Child, Command, Output, Stdio};
use std::sync::OnceLock;

use rustix::process::{Pid, Signal, kill_process};

/// The path of the binary under test. Cargo builds it only for the root package's tests and benchmarks.
pub fn ottla_path() -> &'static str {
    static PATH: OnceLock<String> = OnceLock::new();
    PATH.get_or_init(|| env::var("CARGO_BIN_EXE_ottla").unwrap_or_else(|_| find_in_target_directory()))
}

/// Finds the binary if `CARGO_BIN_EXE_ottla` is unset, as it is when Cargo does not run the test. Test executables are
/// below `build/`, which is beside the binary.
fn find_in_target_directory() -> String {
    let test = env::current_exe().expect("the test's executable has a path");
    let build = test.ancestors().find(|directory| directory.ends_with("build"));
    let binary = build.expect("the test is in a target directory").with_file_name("ottla");
    assert!(binary.is_file(), "{} was not built", binary.display());
    binary.into_os_string().into_string().expect("the path is UTF-8")
}

/// A command for the binary that ignores the developer's client settings.
pub fn ottla() -> Command {
    let mut command = Command::new(ottla_path());
    for name in ["OTTLA_BOOTSTRAP_SERVER", "OTTLA_CLIENT_CONFIG", "SCHEMA_REGISTRY_URL"] {
        command.env_remove(name);
    }
    // Never contact a registry that the test did not start.
    command.env("OTTLA_REGISTRY_URL", "none").stdin(Stdio::null());
    command
}

/// Runs a command with `input` on stdin and captures its output.
pub fn run_to_completion(mut command: Command, input: impl AsRef<[u8]>) -> Output {
    let mut process = command.stdin(Stdio::piped()).stdout(Stdio::piped()).stderr(Stdio::piped()).spawn().unwrap();
    // A tool that fails early does not read its input.
    let _ = process.stdin.take().unwrap().write_all(input.as_ref());
    process.wait_with_output().unwrap()
}

/// Sends SIGINT.
pub fn interrupt(process: &Child) {
    kill_process(Pid::from_child(process), Signal::INT).unwrap();
}
