//! `cargo xtask image twice`: checks that the image is reproducible by building the same commit in two directories.

use super::Target;
use crate::{paths, process};
use std::fs;
use std::path::{Path, PathBuf};
use std::process::Command;

/// Rebuilds the last commit's image in a clone with its own target directory. Returns an error describing the
/// difference if it does not match `first`.
pub(super) fn compare(first: &Path, target: Target, profile: &str) -> Result<(), String> {
    let clone = paths::target().join("image").join("again");
    remove(&clone)?;
    let (tree, build) = (clone.join("sources"), clone.join("build"));
    fs::create_dir_all(build.join("image")).map_err(|e| format!("{}: {e}", clone.display()))?;
    run(Command::new("git").args(["clone", "--quiet", "--shared"]).arg(paths::root()).arg(&tree))?;
    // Copy the downloaded Debian packages instead of downloading them again. They are inputs of the build, not outputs.
    let package = Path::new("image").join(target.debian_arch());
    run(Command::new("cp").arg("-a").arg(paths::target().join(&package)).arg(build.join(&package)))?;
    let mut rebuild = process::cargo();
    rebuild.args(["xtask", "image", "--profile", profile, "--target", target.name()]).current_dir(&tree);
    run(rebuild.env("CARGO_TARGET_DIR", &build))?;
    let name = first.file_name().ok_or("the image has no name")?;
    let second = build.join("image").join(name);
    let result = require_identical(first, &second);
    if result.is_ok() {
        remove(&clone)?;
    }
    result
}

/// Fails if the work tree has uncommitted changes, because the clone would lack them.
pub(super) fn require_clean() -> Result<(), String> {
    let status = Command::new("git").args(["status", "--porcelain"]).current_dir(paths::root()).output();
    let status = status.map_err(|e| format!("git: {e}"))?;
    if status.status.success() && status.stdout.is_empty() {
        Ok(())
    } else {
        Err("image: commit your changes first; the second build uses the last commit".into())
    }
}

fn require_identical(first: &Path, second: &Path) -> Result<(), String> {
    let read = |path: &Path| fs::read(path).map_err(|e| format!("{}: {e}", path.display()));
    let (one, two) = (read(first)?, read(second)?);
    if one == two {
        println!("built twice, {} bytes, identical", one.len());
        return Ok(());
    }
    let at = one.iter().zip(&two).position(|(a, b)| a != b).unwrap_or(one.len().min(two.len()));
    let files: [PathBuf; 2] = [first.into(), second.into()];
    Err(format!("image: the two builds differ at byte {at}: {} and {}", files[0].display(), files[1].display()))
}

fn remove(directory: &Path) -> Result<(), String> {
    match fs::remove_dir_all(directory) {
        Err(e) if e.kind() != std::io::ErrorKind::NotFound => Err(format!("{}: {e}", directory.display())),
        _ => Ok(()),
    }
}

fn run(command: &mut Command) -> Result<(), String> {
    let status = command.status().map_err(|e| format!("{command:?}: {e}"))?;
    if status.success() { Ok(()) } else { Err(format!("{command:?}: {status}")) }
}
