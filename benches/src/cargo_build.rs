//! Builds the binaries under test and runs the tools that they need.

use std::ffi::OsStr;
use std::path::PathBuf;
use std::process::{Command, Stdio};

/// The root directory of the Cargo workspace.
pub(crate) fn root() -> PathBuf {
    PathBuf::from(env!("CARGO_MANIFEST_DIR")).join("..")
}

/// Cargo's target directory.
pub(crate) fn target_dir() -> PathBuf {
    std::env::var_os("CARGO_TARGET_DIR").map_or_else(|| root().join("target"), PathBuf::from)
}

/// A command that runs the already built `xtask` binary.
pub(crate) fn xtask() -> Command {
    Command::new(target_dir().join("debug/xtask"))
}

/// A command that runs the Cargo that built this program, in the workspace root.
pub(crate) fn cargo() -> Command {
    let mut cargo = Command::new(std::env::var_os("CARGO").unwrap_or_else(|| "cargo".into()));
    cargo.current_dir(root());
    cargo
}

/// Builds the broker and returns its path. `symbols` adds symbols and frame pointers for profiling.
pub(crate) fn build(symbols: bool) -> Result<PathBuf, String> {
    let mut build = cargo();
    build.args(["build", "--quiet", "-p", "ottla", "--profile", if symbols { "profiling" } else { "dist" }]);
    if !symbols {
        output(build)?;
        return Ok(target_dir().join("dist/ottla"));
    }
    let flags = std::env::var("RUSTFLAGS").unwrap_or_default();
    build.env("RUSTFLAGS", format!("{flags} -C force-frame-pointers=yes"));
    output(build)?;
    Ok(target_dir().join("profiling/ottla"))
}

/// Builds the broker with this program's Cargo profile and returns its path.
pub(crate) fn build_with_same_profile() -> Result<PathBuf, String> {
    let program = std::env::current_exe().map_err(|error| error.to_string())?;
    let profile = match program.parent().and_then(|directory| directory.file_name()?.to_str()) {
        // `dev` is the only profile whose directory has a different name.
        Some("debug") | None => "dev",
        Some(name) => name,
    };
    let mut cargo = cargo();
    cargo.args(["build", "--quiet", "--profile", profile, "-p", "ottla", "--bin", "ottla"]);
    output(cargo)?;
    Ok(program.with_file_name("ottla"))
}

/// Builds `xtask` and downloads Apache Kafka if necessary.
pub(crate) fn fetch_kafka() -> Result<(), String> {
    let mut build = cargo();
    build.args(["build", "--quiet", "-p", "xtask"]);
    output(build)?;
    let mut fetch = xtask();
    fetch.args(["oracle", "fetch"]);
    output(fetch).map(|_| ())
}

/// Runs a command and returns its stdout. Stderr is inherited. A non-zero exit status is an error.
pub(crate) fn output(mut command: Command) -> Result<String, String> {
    let output = command.stdin(Stdio::null()).stderr(Stdio::inherit()).output();
    let output = output.map_err(|error| format!("{}: {error}", command.get_program().display()))?;
    if !output.status.success() {
        return Err(format!("{} failed: {}", display_command(&command), output.status));
    }
    Ok(String::from_utf8_lossy(&output.stdout).into_owned())
}

/// Formats a command on one line, eliding inline scripts.
fn display_command(command: &Command) -> String {
    let args = std::iter::once(command.get_program()).chain(command.get_args()).map(OsStr::to_string_lossy);
    args.map(|arg| if arg.contains('\n') { "…".into() } else { arg }).collect::<Vec<_>>().join(" ")
}
