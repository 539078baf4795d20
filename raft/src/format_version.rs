//! Checks and upgrades the format version of a data directory. [`storage::format_version`] describes the versions.

use std::path::Path;

use storage::format_version::{self, FILE_NAME, NEWEST, parse};
use storage::{Disk, file_io};

use crate::error::RaftError;

/// The data directory format version that this crate's files need. Version 3 adds only the storage crate's journal.
pub(crate) const VERSION: u32 = format_version::V2;

/// Returns the directory's format version, or `None` if there is no `ottla-format` file.
///
/// # Errors
/// If the version is invalid or unsupported, or I/O fails.
pub(crate) fn check(disk: &dyn Disk, dir: &Path) -> Result<Option<u32>, RaftError> {
    let path = dir.join(FILE_NAME);
    let Some(content) = file_io::read_file(disk, &path).map_err(RaftError::io("read", &path))? else { return Ok(None) };
    let reason = match parse(&content) {
        Some(version @ 1..=NEWEST) => return Ok(Some(version)),
        Some(version) => format!(
            "the data directory is in format {version}, but this release supports formats up to {NEWEST}. The \
             directory is unchanged. Start the release that wrote it or a later one, or restore a backup from before \
             the upgrade"
        ),
        None => format!(
            "the file has no valid format version; this release supports formats up to {NEWEST}. The directory is \
             unchanged. Restore the file from a backup"
        ),
    };
    Err(RaftError::Mismatch { path, reason })
}

/// Rewrites `ottla-format` if it holds no valid version. The caller must know from another file that the directory is
/// in the current version.
pub(crate) fn repair(disk: &dyn Disk, dir: &Path) -> Result<(), RaftError> {
    let path = dir.join(FILE_NAME);
    let content = file_io::read_file(disk, &path).map_err(RaftError::io("read", &path))?;
    if content.is_none_or(|content| parse(&content).is_some_and(|version| version > 0)) {
        return Ok(());
    }
    tracing::warn!(path = %path.display(), "rewriting a damaged file");
    write(disk, dir)
}

/// Durably upgrades `ottla-format` to the current version. Must complete before writing anything that an earlier
/// release would misread. The caller must hold the directory lock and have synced the directory.
///
/// # Errors
/// See [`check`].
pub(crate) fn upgrade(disk: &dyn Disk, dir: &Path) -> Result<(), RaftError> {
    if check(disk, dir)? >= Some(VERSION) {
        return Ok(());
    }
    write(disk, dir)
}

fn write(disk: &dyn Disk, dir: &Path) -> Result<(), RaftError> {
    format_version::raise(disk, dir, VERSION).map_err(RaftError::io("write", &dir.join(FILE_NAME)))
}

#[cfg(test)]
mod tests {
    use std::fs;

    use storage::OsDisk;

    use super::*;

    #[test]
    fn opening_a_directory_writes_its_format_version() {
        let dir = tempfile::tempdir().unwrap();
        assert_eq!(check(&OsDisk, dir.path()).unwrap(), None);
        assert_eq!(check(&OsDisk, &dir.path().join("none")).unwrap(), None);
        for _ in 0..2 {
            upgrade(&OsDisk, dir.path()).unwrap();
            assert_eq!(check(&OsDisk, dir.path()).unwrap(), Some(VERSION));
        }
        assert_eq!(fs::read_to_string(dir.path().join(FILE_NAME)).unwrap(), "version=2\n");
        assert_eq!(fs::read_dir(dir.path()).unwrap().count(), 1, "no temporary file remains");
    }

    #[test]
    fn directory_with_a_journal_keeps_its_format_version() {
        let dir = tempfile::tempdir().unwrap();
        format_version::raise(&OsDisk, dir.path(), NEWEST).unwrap();
        upgrade(&OsDisk, dir.path()).unwrap();
        assert_eq!(check(&OsDisk, dir.path()).unwrap(), Some(NEWEST));
    }

    #[test]
    fn unknown_version_is_rejected_and_left_unchanged() {
        let dir = tempfile::tempdir().unwrap();
        let path = dir.path().join(FILE_NAME);
        for (text, expected) in [
            ("version=5\n", "is in format 5, but this release supports formats up to 4."),
            ("version=0\n", "is in format 0"),
            ("", "no valid format version"),
            ("version=two\n", "no valid format version"),
        ] {
            fs::write(&path, text).unwrap();
            for result in [check(&OsDisk, dir.path()).map(drop), upgrade(&OsDisk, dir.path())] {
                let error = result.unwrap_err().to_string();
                assert!(error.contains(expected) && error.lines().count() == 1, "{text:?}: {error}");
            }
            assert_eq!(fs::read_to_string(&path).unwrap(), text);
        }
    }
}
