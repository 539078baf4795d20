//! `ottla-format`: in which format everything in a data directory is, partitions and metadata alike.
//!
//! A release opens the version that it writes and all before it; a newer one it refuses before it touches anything. A
//! directory without the file is in version 1, because the first release wrote none. That release and Apache Kafka pass
//! over the file, which is why it is one of its own: `meta.properties` would have to be written again with each new
//! version, and it is what says whose the directory is.
//!
//! Version 2 adds metadata version 2 to the log, and `node.state`, `wal.checkpoint` and `peer-positions` beside it. A directory in
//! version 1 is upgraded when it is first opened.
//!
//! A release that writes what the one before it would misread raises [`VERSION`]; one that writes what the first release
//! would misread also writes another `version` into `meta.properties`, which that release refuses.

use std::path::Path;

use storage::{Disk, files};

use crate::error::RaftError;

/// The file in the data directory that names its format.
pub const FILE_NAME: &str = "ottla-format";
const KEY: &str = "version=";
/// What this release writes, and the newest that it reads.
pub(crate) const VERSION: u32 = 2;

/// The version that a directory says it is in, if it says so.
///
/// # Errors
/// When this release does not know the version; the disk's.
pub(crate) fn check(disk: &dyn Disk, dir: &Path) -> Result<Option<u32>, RaftError> {
    let path = dir.join(FILE_NAME);
    let Some(content) = files::read_file(disk, &path).map_err(RaftError::io("read", &path))? else { return Ok(None) };
    let reason = match parse(&content) {
        Some(version @ 1..=VERSION) => return Ok(Some(version)),
        Some(version) => format!(
            "the data directory is in format {version}, but this release supports formats up to {VERSION}. The \
             directory is unchanged. Start the release that wrote it or a later one, or restore a backup from before \
             the upgrade"
        ),
        None => format!(
            "the file has no valid format version; this release supports formats up to {VERSION}. The directory is \
             unchanged. Restore the file from a backup"
        ),
    };
    Err(RaftError::Mismatch { path, reason })
}

fn parse(content: &[u8]) -> Option<u32> {
    String::from_utf8_lossy(content).lines().find_map(|line| line.strip_prefix(KEY)?.trim().parse().ok())
}

/// Rewrites a file that names no possible version. The caller knows from another file that the directory is in this version.
pub(crate) fn repair(disk: &dyn Disk, dir: &Path) -> Result<(), RaftError> {
    let path = dir.join(FILE_NAME);
    let content = files::read_file(disk, &path).map_err(RaftError::io("read", &path))?;
    if content.is_none_or(|content| parse(&content).is_some_and(|version| version > 0)) {
        return Ok(());
    }
    tracing::warn!(path = %path.display(), "rewriting a damaged file");
    write(disk, dir)
}

/// Makes the directory say that it is in the version of this release. When it returns, that is durable: nothing that an
/// earlier release would misread may be written before. Whoever calls it has the directory's lock, and has flushed the
/// names in it.
///
/// # Errors
/// As [`check`].
pub(crate) fn keep(disk: &dyn Disk, dir: &Path) -> Result<(), RaftError> {
    if check(disk, dir)? == Some(VERSION) {
        return Ok(());
    }
    write(disk, dir)
}

fn write(disk: &dyn Disk, dir: &Path) -> Result<(), RaftError> {
    let path = dir.join(FILE_NAME);
    files::write_file(disk, &path, format!("{KEY}{VERSION}\n").as_bytes()).map_err(RaftError::io("write", &path))
}

#[cfg(test)]
mod tests {
    use std::fs;

    use storage::OsDisk;

    use super::*;

    #[test]
    fn a_directory_says_its_version_once_it_was_opened() {
        let dir = tempfile::tempdir().unwrap();
        assert_eq!(check(&OsDisk, dir.path()).unwrap(), None);
        assert_eq!(check(&OsDisk, &dir.path().join("none")).unwrap(), None);
        for _ in 0..2 {
            keep(&OsDisk, dir.path()).unwrap();
            assert_eq!(check(&OsDisk, dir.path()).unwrap(), Some(VERSION));
        }
        assert_eq!(fs::read_to_string(dir.path().join(FILE_NAME)).unwrap(), "version=2\n");
        assert_eq!(fs::read_dir(dir.path()).unwrap().count(), 1, "nothing is left beside it");
    }

    #[test]
    fn a_version_that_is_not_known_is_refused_and_stays() {
        let dir = tempfile::tempdir().unwrap();
        let path = dir.path().join(FILE_NAME);
        for (text, said) in [
            ("version=3\n", "is in format 3, but this release supports formats up to 2."),
            ("version=0\n", "is in format 0"),
            ("", "no valid format version"),
            ("version=two\n", "no valid format version"),
        ] {
            fs::write(&path, text).unwrap();
            for refused in [check(&OsDisk, dir.path()).map(drop), keep(&OsDisk, dir.path())] {
                let error = refused.unwrap_err().to_string();
                assert!(error.contains(said) && error.lines().count() == 1, "{text:?}: {error}");
            }
            assert_eq!(fs::read_to_string(&path).unwrap(), text);
        }
    }
}
