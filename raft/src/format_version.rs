//! Checks the format version of a data directory, and raises it together with the metadata version.
//! [`storage::format_version`] describes the versions.

use std::io;
use std::path::Path;

use state::cluster::MetadataVersion;
use storage::format_version::{self, FILE_NAME, NEWEST, parse};
pub(crate) use storage::format_version::{V1, V2};
use storage::{Disk, file_io};

use crate::error::RaftError;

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

/// Durably raises `ottla-format` to at least `version`. The caller must have synced the directory since it was opened.
///
/// # Errors
/// See [`check`].
pub(crate) fn raise(disk: &dyn Disk, dir: &Path, version: u32) -> Result<(), RaftError> {
    if check(disk, dir)? >= Some(version) {
        return Ok(());
    }
    format_version::raise(disk, dir, version).map_err(RaftError::io("write", &dir.join(FILE_NAME)))
}

/// The format of a running node's directory, whose metadata has this version.
pub(crate) fn required_for(version: MetadataVersion) -> u32 {
    match version {
        MetadataVersion(..=2) => V2,
        MetadataVersion::V3 => format_version::V4,
        _ => format_version::V5,
    }
}

/// Raises the format of the data directory around `metadata_dir`. Must complete before the metadata log or a snapshot
/// holds anything of `version`, so that an earlier release rejects the directory instead of misreading it. The
/// version was checked when the directory was locked, so an unknown one is damage, and must not stop the node.
pub(crate) fn prepare_for(disk: &dyn Disk, metadata_dir: &Path, version: MetadataVersion) -> io::Result<()> {
    match metadata_dir.parent().filter(|_| version > MetadataVersion::V1) {
        Some(data_dir) => format_version::restore(disk, data_dir, required_for(version)),
        None => Ok(()),
    }
}

#[cfg(test)]
mod tests {
    use std::fs;

    use storage::OsDisk;

    use super::*;
    use crate::config::METADATA_DIR;

    #[test]
    fn format_follows_the_metadata_version_and_is_never_lowered() {
        let dir = tempfile::tempdir().unwrap();
        assert_eq!(check(&OsDisk, dir.path()).unwrap(), None);
        assert_eq!(check(&OsDisk, &dir.path().join("none")).unwrap(), None);
        raise(&OsDisk, dir.path(), V1).unwrap();
        for (metadata_version, format) in [(1, 1), (2, 2), (3, 4), (2, 4), (MetadataVersion::LATEST.0, NEWEST)] {
            prepare_for(&OsDisk, &dir.path().join(METADATA_DIR), MetadataVersion(metadata_version)).unwrap();
            assert_eq!(fs::read_to_string(dir.path().join(FILE_NAME)).unwrap(), format!("version={format}\n"));
        }
        assert_eq!(fs::read_dir(dir.path()).unwrap().count(), 1, "no temporary file remains");
    }

    #[test]
    fn unknown_version_is_rejected_and_left_unchanged() {
        let dir = tempfile::tempdir().unwrap();
        let path = dir.path().join(FILE_NAME);
        for (text, expected) in [
            ("version=6\n", "is in format 6, but this release supports formats up to 5."),
            ("version=0\n", "is in format 0"),
            ("", "no valid format version"),
            ("version=two\n", "no valid format version"),
        ] {
            fs::write(&path, text).unwrap();
            for result in [check(&OsDisk, dir.path()).map(drop), raise(&OsDisk, dir.path(), V2)] {
                let error = result.unwrap_err().to_string();
                assert!(error.contains(expected) && error.lines().count() == 1, "{text:?}: {error}");
            }
            assert_eq!(fs::read_to_string(&path).unwrap(), text);
        }
    }
}
