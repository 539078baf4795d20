//! A copy of the work tree in which one file at a time is mutated.

use std::collections::BTreeSet;
use std::fs;
use std::path::{Path, PathBuf};

use crate::paths;

pub(super) struct WorkTreeCopy {
    root: PathBuf,
}

/// Restores the original file on drop.
pub(super) struct Mutation {
    path: PathBuf,
    original: String,
}

impl WorkTreeCopy {
    /// Copies the tracked and non-ignored files of `from` to `to`. Unchanged files are not touched, so that Cargo
    /// rebuilds only what changed.
    pub(super) fn copy(from: &Path, to: &Path) -> Result<WorkTreeCopy, String> {
        WorkTreeCopy::copy_with(from, to, |_, content| content)
    }

    /// Like [`WorkTreeCopy::copy`], but passes each file's name and content through `edit`.
    pub(super) fn copy_with(
        from: &Path,
        to: &Path,
        edit: impl Fn(&str, Vec<u8>) -> Vec<u8>,
    ) -> Result<WorkTreeCopy, String> {
        let files: BTreeSet<String> =
            paths::source_files(from)?.into_iter().filter(|file| from.join(file).is_file()).collect();
        remove_stale_files(to, Path::new(""), &files)?;
        for file in &files {
            let (source, copy) = (from.join(file), to.join(file));
            let content = edit(file, fs::read(&source).map_err(|e| format!("{}: {e}", source.display()))?);
            if fs::read(&copy).is_ok_and(|copied| copied == content) {
                continue;
            }
            if let Some(parent) = copy.parent() {
                fs::create_dir_all(parent).map_err(|e| format!("{}: {e}", parent.display()))?;
            }
            // The copy sets the permissions.
            fs::copy(&source, &copy)
                .and_then(|_| fs::write(&copy, content))
                .map_err(|e| format!("{}: {e}", copy.display()))?;
        }
        Ok(WorkTreeCopy { root: to.to_owned() })
    }

    pub(super) fn root(&self) -> &Path {
        &self.root
    }

    /// Replaces the single occurrence of `find` in `file`.
    pub(super) fn mutate(&self, file: &str, find: &str, replace: &str) -> Result<Mutation, String> {
        let path = self.root.join(file);
        let original = fs::read_to_string(&path).map_err(|e| format!("{}: {e}", path.display()))?;
        write(&path, &original.replacen(find, replace, 1))?;
        Ok(Mutation { path, original })
    }
}

impl Drop for Mutation {
    fn drop(&mut self) {
        // A failure to restore the file can be ignored: the next run copies it from the work tree again.
        let _ = write(&self.path, &self.original);
    }
}

fn write(path: &Path, text: &str) -> Result<(), String> {
    fs::write(path, text).map_err(|e| format!("{}: {e}", path.display()))
}

/// Removes files that are not in the work tree any more.
fn remove_stale_files(root: &Path, subdirectory: &Path, files: &BTreeSet<String>) -> Result<(), String> {
    let Ok(found) = fs::read_dir(root.join(subdirectory)) else { return Ok(()) };
    for entry in found.flatten() {
        let name = subdirectory.join(entry.file_name());
        if entry.path().is_dir() {
            remove_stale_files(root, &name, files)?;
        } else if !files.contains(&*name.to_string_lossy()) {
            fs::remove_file(entry.path()).map_err(|e| format!("{}: {e}", entry.path().display()))?;
        }
    }
    Ok(())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn mutated_file_is_restored_on_drop() {
        let root = std::env::temp_dir().join(format!("xtask-tree-{}", std::process::id()));
        fs::create_dir_all(&root).expect("a temporary directory");
        fs::write(root.join("a.rs"), "one two").expect("the file is written");
        let tree = WorkTreeCopy { root: root.clone() };
        let mutation = tree.mutate("a.rs", "two", "three").expect("the file exists");
        let text = || fs::read_to_string(root.join("a.rs")).expect("the file exists");
        assert_eq!(text(), "one three");
        drop(mutation);
        assert_eq!(text(), "one two");
        fs::remove_dir_all(&root).expect("the directory is removed");
    }
}
