//! `cargo xtask upgrade`: the upgrade and rollback tests, between the previous release and this tree.

use std::fs;
use std::path::PathBuf;
use std::process::Command;

use crate::{paths, process};

/// The commit of the previous release, from which a rolling upgrade must work.
const PREVIOUS_RELEASE: &str = "ae9c71973b19d286105baf29e404c6860499309c";
/// Environment variable through which the tests get the release's binary.
const PREVIOUS_BIN: &str = "OTTLA_PREVIOUS_BIN";

pub(crate) fn run(args: &[String]) -> Result<(), String> {
    if !args.is_empty() {
        return Err(format!("usage: [{PREVIOUS_BIN}=path/to/ottla] cargo xtask upgrade"));
    }
    let previous = match std::env::var_os(PREVIOUS_BIN) {
        Some(path) => fs::canonicalize(path).map_err(|e| format!("{PREVIOUS_BIN}: {e}"))?,
        None => build_release(PREVIOUS_RELEASE)?,
    };
    let mut cargo = process::cargo();
    // Select the whole workspace, as every other check does, so that nothing is compiled again.
    cargo.args(["test", "--locked", "--workspace", "--test", "cluster", "--test", "released"]);
    cargo.args(["--", "--ignored", "upgrade::", "rollback::"]);
    run_checked(cargo.env(PREVIOUS_BIN, previous).current_dir(paths::root()))
}

/// Builds a release from the git history, once, and returns its program.
fn build_release(commit: &str) -> Result<PathBuf, String> {
    let directory = paths::target().join("previous").join(commit);
    let (sources, build) = (directory.join("sources"), directory.join("build"));
    let program = build.join("debug/ottla");
    if program.is_file() {
        return Ok(program);
    }
    fs::create_dir_all(&sources).map_err(|e| format!("{}: {e}", sources.display()))?;
    let archive = directory.join("sources.tar");
    run_checked(Command::new("git").args(["archive", commit, "--output"]).arg(&archive).current_dir(paths::root()))
        .map_err(|e| format!("{e}; in a shallow clone, run `git fetch --unshallow` or set {PREVIOUS_BIN}"))?;
    run_checked(Command::new("tar").arg("--extract").arg("--file").arg(&archive).arg("--directory").arg(&sources))?;
    let mut cargo = process::cargo();
    cargo.args(["build", "--locked", "--bin", "ottla"]).current_dir(&sources);
    run_checked(cargo.env("CARGO_TARGET_DIR", &build).env("CARGO_PROFILE_DEV_DEBUG", "0"))?;
    Ok(program)
}

fn run_checked(command: &mut Command) -> Result<(), String> {
    let status = command.status().map_err(|e| format!("{command:?}: {e}"))?;
    if status.success() { Ok(()) } else { Err(format!("{command:?}: {status}")) }
}
