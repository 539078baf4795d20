//! File system helpers.

use std::fs;
use std::path::{Path, PathBuf};

/// Copies a directory recursively.
pub(crate) fn copy_dir(from: &Path, to: &Path) {
    fs::create_dir_all(to).unwrap();
    for entry in fs::read_dir(from).unwrap().map(Result::unwrap) {
        let (from, to) = (entry.path(), to.join(entry.file_name()));
        if entry.file_type().unwrap().is_dir() { copy_dir(&from, &to) } else { fs::copy(from, to).map(drop).unwrap() }
    }
}

/// Returns all paths under a directory, sorted.
pub(crate) fn all_paths(dir: &Path) -> Vec<PathBuf> {
    let mut found = Vec::new();
    for path in fs::read_dir(dir).unwrap().map(|entry| entry.unwrap().path()) {
        if path.is_dir() {
            found.extend(all_paths(&path));
        }
        found.push(path);
    }
    found.sort();
    found
}

/// Returns the files under a directory that end in `suffix`, sorted.
pub(crate) fn files_with_suffix(dir: &Path, suffix: &str) -> Vec<PathBuf> {
    let has_suffix = |path: &PathBuf| path.is_file() && path.to_string_lossy().ends_with(suffix);
    all_paths(dir).into_iter().filter(has_suffix).collect()
}
