//! Seeds the mutants' target directory with compiled dependencies, to avoid a full rebuild.

use std::fs::{self, File};
use std::io;
use std::path::Path;

/// Extensions of library artifacts in `deps`. Executables are not copied.
const LIBRARY_EXTENSIONS: [&str; 4] = ["rlib", "rmeta", "so", "d"];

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
    let is_library = |file: &Path| {
        file.extension().is_some_and(|extension| LIBRARY_EXTENSIONS.iter().any(|known| extension == *known))
    };
    for (name, should_copy) in
        [("deps", &is_library as &dyn Fn(&Path) -> bool), ("build", &|_| true), (".fingerprint", &|_| true)]
    {
        let (from, to) = (from.join(name), to.join(name));
        copy_dir(&from, &to, should_copy).map_err(|e| format!("{} to {}: {e}", from.display(), to.display()))?;
    }
    Ok(())
}

/// Copies a directory, preserving modification times, which Cargo uses to detect stale artifacts.
fn copy_dir(from: &Path, to: &Path, should_copy: &dyn Fn(&Path) -> bool) -> io::Result<()> {
    fs::create_dir_all(to)?;
    for entry in fs::read_dir(from)? {
        let source = entry?.path();
        let Some(name) = source.file_name() else { continue };
        let copy = to.join(name);
        if source.is_dir() {
            copy_dir(&source, &copy, should_copy)?;
        } else if should_copy(&source) {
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
        for dir in ["deps", "build/x", ".fingerprint/x"] {
            fs::create_dir_all(from.join("debug").join(dir)).expect("a temporary directory");
        }
        for file in ["deps/libx.rlib", "deps/program", ".fingerprint/x/hash"] {
            fs::write(from.join("debug").join(file), "x").expect("the file is written");
        }
        let long_ago = std::time::SystemTime::UNIX_EPOCH + std::time::Duration::from_secs(1_000_000);
        let library = from.join("debug/deps/libx.rlib");
        File::options()
            .append(true)
            .open(&library)
            .and_then(|file| file.set_modified(long_ago))
            .expect("the mtime is set");
        copy(&from, &to).expect("the copy succeeds");
        let time = fs::metadata(to.join("debug/deps/libx.rlib"))
            .and_then(|file| file.modified())
            .expect("the copy has an mtime");
        assert_eq!(time, long_ago);
        assert!(to.join("debug/.fingerprint/x/hash").exists() && !to.join("debug/deps/program").exists());
        fs::remove_dir_all(&root).expect("the directory is removed");
    }
}
