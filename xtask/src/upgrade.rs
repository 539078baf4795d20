//! `cargo xtask upgrade`: the upgrade and rollback tests, between each earlier release and this tree.

use std::fs;
use std::path::PathBuf;
use std::process::Command;

use crate::{paths, process};

/// The commits of the releases from which a rolling upgrade must work, oldest first.
const RELEASES: [&str; 2] = ["f23ee41ebe1c768980eb072c47a48383d96b35b0", "d704c5d80ca254187ac4b77bc9fa71cdeb130e54"];
/// Needs a release with an older metadata version than this tree's, which only the oldest has.
const FINALIZATION_TEST: &str = "an_upgrade_can_be_rolled_back_until_it_is_finalized";
/// Needs a release with share groups, which the oldest lacks.
const SHARE_GROUPS_TEST: &str = "an_upgraded_leader_serves_the_share_groups_of_an_old_coordinator";
/// Environment variable through which the tests get the release's binary.
const PREVIOUS_BIN: &str = "OTTLA_PREVIOUS_BIN";

pub(crate) fn run(args: &[String]) -> Result<(), String> {
    let prebuilt = std::env::var_os(PREVIOUS_BIN);
    let releases: Vec<&str> = match args {
        [] if prebuilt.is_some() => vec![RELEASES[0]],
        [] => RELEASES.to_vec(),
        [commit] => RELEASES.into_iter().filter(|release| release.starts_with(commit.as_str())).take(1).collect(),
        _ => Vec::new(),
    };
    if releases.is_empty() {
        let commits = RELEASES.map(|release| &release[..8]).join("|");
        return Err(format!("usage: [{PREVIOUS_BIN}=path/to/ottla] cargo xtask upgrade [{commits}]"));
    }
    for release in releases {
        let previous = match &prebuilt {
            Some(path) => fs::canonicalize(path).map_err(|e| format!("{PREVIOUS_BIN}: {e}"))?,
            None => build_release(release)?,
        };
        let mut cargo = process::cargo();
        // Select the whole workspace, as every other check does, so that nothing is compiled again.
        cargo.args(["test", "--locked", "--workspace", "--test", "cluster", "--test", "released"]);
        cargo.args(["--", "--ignored", "upgrade::", "rollback::"]);
        cargo.args(["--skip", if release == RELEASES[0] { SHARE_GROUPS_TEST } else { FINALIZATION_TEST }]);
        run_checked(cargo.envs(process::clippy_env()).env(PREVIOUS_BIN, previous).current_dir(paths::root()))?;
    }
    Ok(())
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
