//! The `ottla-format` file: the on-disk format version of a data directory, covering both partitions and metadata.
//!
//! An Ottla release opens its own format version and all earlier ones, and rejects a newer version before modifying
//! anything. A directory without the file is in version 1, because Ottla's first release did not write the file. That
//! release and Apache Kafka ignore the file. The version is not kept in `meta.properties`, so that upgrades need not
//! rewrite the file that identifies the directory.
//!
//! The format version follows the cluster's metadata version, so the previous release can open the directory until the
//! upgrade is finalized.
//!
//! | Format | Contents |
//! |---|---|
//! | 1 | Metadata version 1. It becomes format 2 once the node runs, because its releases do not maintain all files. |
//! | 2 | Metadata version 1 or 2 |
//! | 3 | Format 2 with a write-ahead journal. It is no longer written, and becomes format 2 once the journal is replayed. |
//! | 4 | Metadata version 3. The line `journal=true` is present while the directory has a journal. |
//! | 5 | Metadata version 4, with the same line. Other directories than the metadata log's stay in format 4. |
//!
//! A release must add a version if the previous release would misread its data. If the first release would misread the
//! data, the `version` in `meta.properties` must change too, because that is the only version the first release checks.

use std::collections::BTreeMap;
use std::io;
use std::path::{Path, PathBuf};
use std::sync::{Arc, Mutex};

use tracing::warn;

use crate::disk::Disk;
use crate::file_io::{read_file, write_file};
use crate::mutex::lock;

/// The name of the format version file in the data directory.
pub const FILE_NAME: &str = "ottla-format";
/// The oldest format.
pub const V1: u32 = 1;
/// The format for metadata versions 1 and 2.
pub const V2: u32 = 2;
const V2_WITH_JOURNAL: u32 = 3;
/// The format for metadata version 3.
pub const V4: u32 = 4;
/// The format for metadata version 4.
pub const V5: u32 = 5;
/// The newest format that this release reads.
pub const NEWEST: u32 = V5;

const VERSION_KEY: &str = "version=";
const JOURNAL_LINE: &str = "journal=true";

/// One lock per directory, because the metadata log and the journal update the file from different threads, and a hung
/// disk must not block the other directories.
static UPDATE_LOCKS: Mutex<BTreeMap<PathBuf, Arc<Mutex<()>>>> = Mutex::new(BTreeMap::new());

#[derive(Clone, Copy, PartialEq, Eq)]
struct Format {
    version: u32,
    has_journal: bool,
}

/// Returns the version in the file's contents, or `None` if they are invalid.
pub fn parse(content: &[u8]) -> Option<u32> {
    String::from_utf8_lossy(content).lines().find_map(|line| line.strip_prefix(VERSION_KEY)?.trim().parse().ok())
}

/// Durably raises the version of the data directory `dir` to at least `version`, replacing a missing or invalid file.
/// Must complete before writing anything that needs `version`. Thread-safe; blocks on disk I/O.
pub fn raise(disk: &dyn Disk, dir: &Path, version: u32) -> io::Result<()> {
    update(disk, dir, |format| Format { version: format.version.max(version), ..format })
}

/// Like [`raise`], but also replaces a version that this release does not know, and does not flush an intact file. The
/// caller must hold the directory's lock, and know that no newer release has used it.
pub fn restore(disk: &dyn Disk, dir: &Path, version: u32) -> io::Result<()> {
    // Format 3 ends with its journal, and writing it again would claim that the journal is lost.
    let version = if version == V2_WITH_JOURNAL { V2 } else { version };
    let found = read(disk, dir)?.map(|format| format.version).filter(|found| (V1..=NEWEST).contains(found));
    if found >= Some(version) {
        return Ok(());
    }
    // Another thread may have raised the version since it was read.
    let known = |found: u32| if found <= NEWEST { found } else { V1 };
    update(disk, dir, |format| Format { version: known(format.version).max(version), ..format })?;
    if found.is_none() {
        warn!(dir = %dir.display(), "{FILE_NAME} was missing or damaged; restored it; check the disk");
    }
    Ok(())
}

/// Whether one flipped bit in the file turns the version `expected` into `found`. The file has no checksum.
pub fn is_flipped(found: u32, expected: u32) -> bool {
    found < 10 && (found ^ expected).is_power_of_two()
}

/// The version of the data directory `dir`.
pub(crate) fn version(disk: &dyn Disk, dir: &Path) -> io::Result<u32> {
    Ok(read(disk, dir)?.map_or(V1, |format| format.version))
}

/// Whether the directory must have a journal, so that a missing journal file means lost records.
pub(crate) fn has_journal(disk: &dyn Disk, dir: &Path) -> io::Result<bool> {
    Ok(read(disk, dir)?.is_some_and(|format| format.has_journal))
}

/// Durably records that the directory has a journal, which needs format 4.
pub(crate) fn add_journal(disk: &dyn Disk, dir: &Path) -> io::Result<()> {
    update(disk, dir, |format| Format { version: format.version.max(V4), has_journal: true })
}

/// Durably records that the directory needs no journal.
pub(crate) fn remove_journal(disk: &dyn Disk, dir: &Path) -> io::Result<()> {
    update(disk, dir, |format| Format {
        version: if format.version == V2_WITH_JOURNAL { V2 } else { format.version },
        has_journal: false,
    })
}

fn read(disk: &dyn Disk, dir: &Path) -> io::Result<Option<Format>> {
    let content = read_file(disk, &dir.join(FILE_NAME))?.unwrap_or_default();
    let has_line = String::from_utf8_lossy(&content).lines().any(|line| line == JOURNAL_LINE);
    Ok(parse(&content).map(|version| Format { version, has_journal: has_line || version == V2_WITH_JOURNAL }))
}

fn update(disk: &dyn Disk, dir: &Path, change: impl FnOnce(Format) -> Format) -> io::Result<()> {
    let dir_lock = Arc::clone(lock(&UPDATE_LOCKS).entry(dir.to_owned()).or_default());
    let _guard = lock(&dir_lock);
    let current = read(disk, dir)?;
    let format = change(current.unwrap_or(Format { version: V1, has_journal: false }));
    if current == Some(format) {
        // The process that wrote the file may have been killed before it flushed the directory.
        return disk.sync_dir(dir);
    }
    let journal = if format.has_journal { format!("{JOURNAL_LINE}\n") } else { String::new() };
    write_file(disk, &dir.join(FILE_NAME), format!("{VERSION_KEY}{}\n{journal}", format.version).as_bytes())
}

#[cfg(test)]
mod tests {
    use std::fs;

    use super::*;
    use crate::OsDisk;

    #[test]
    fn version_is_never_lowered_and_raising_it_keeps_the_journal() {
        let dir = tempfile::tempdir().unwrap();
        let path = dir.path().join(FILE_NAME);
        for (before, version, after) in [
            ("", V1, "version=1\n"),
            ("version=1\n", V2, "version=2\n"),
            ("version=4\n", V2, "version=4\n"),
            ("version=3\n", V2, "version=3\n"),
            ("version=3\n", V4, "version=4\njournal=true\n"),
        ] {
            fs::write(&path, before).unwrap();
            raise(&OsDisk, dir.path(), version).unwrap();
            assert_eq!(fs::read_to_string(&path).unwrap(), after);
        }
    }
}
