//! Seeds the mutants' target directory with compiled dependencies, to avoid a full rebuild.

use std::fs::{self, File};
use std::io;
use std::path::Path;

/// Copies compiled libraries from one target directory to another. This is only an optimization: Cargo rebuilds
/// missing or stale artifacts.
///
/// # Errors
/// An existing file could not be copied.
pub(super) fn copy(from: &Path, to: &Path) -> Result<(), String> {
    let (from, to) = (from.join("debug"), to.join("debug"));
    if !from.is_dir() || to.exists() {
        return Ok(());
    }
    let (from, to) = (from.join("build"), to.join("build"));
    copy_dir(&from, &to).map_err(|e| format!("{} to {}: {e}", from.display(), to.display()))
}

/// Programs and tests are large, and a mutant rebuilds them anyway. Build scripts are not rebuilt.
fn is_program(file: &Path) -> bool {
    let is_build_script = file.file_name().is_some_and(|name| name.to_string_lossy().starts_with("build_script_"));
    file.extension().is_none() && file.with_extension("d").exists() && !is_build_script
}

/// Copies a directory, preserving modification times, which Cargo uses to detect stale artifacts.
fn copy_dir(from: &Path, to: &Path) -> io::Result<()> {
    fs::create_dir_all(to)?;
    for entry in fs::read_dir(from)? {
        let source = entry?.path();
        let Some(name) = source.file_name() else { continue };
        let copy = to.join(name);
        if source.is_dir() {
            copy_dir(&source, &copy)?;
        } else if !is_program(&source) {
            fs::copy(&source, &copy)?;
            File::options().append(true).open(&copy)?.set_modified(fs::metadata(&source)?.modified()?)?;
        }
    }
    Ok(())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn libraries_are_copied_with_their_times_and_programs_are_not() {
        let root = std::env::temp_dir().join(format!("xtask-seed-{}", std::process::id()));
        let (from, to) = (root.join("from"), root.join("to"));
        for dir in ["out", "fingerprint"] {
            fs::create_dir_all(from.join("debug/build/x/1").join(dir)).expect("a temporary directory");
        }
        let kept = ["out/libx.rlib", "out/build_script_build", "out/build_script_build.d", "fingerprint/lib-x"];
        for file in kept.into_iter().chain(["out/program", "out/program.d"]) {
            fs::write(from.join("debug/build/x/1").join(file), "x").expect("the file is written");
        }
        let long_ago = std::time::SystemTime::UNIX_EPOCH + std::time::Duration::from_secs(1_000_000);
        let library = from.join("debug/build/x/1/out/libx.rlib");
        File::options()
            .append(true)
            .open(&library)
            .and_then(|file| file.set_modified(long_ago))
            .expect("the mtime is set");
        copy(&from, &to).expect("the copy succeeds");
        let time = fs::metadata(to.join("debug/build/x/1/out/libx.rlib"))
            .and_then(|file| file.modified())
            .expect("the copy has an mtime");
        assert_eq!(time, long_ago);
        let is_copied = |file| to.join("debug/build/x/1").join(file).exists();
        assert!(kept.into_iter().all(is_copied) && !is_copied("out/program"));
        fs::remove_dir_all(&root).expect("the directory is removed");
    }
}
