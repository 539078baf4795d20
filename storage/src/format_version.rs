//! The `ottla-format` file: the on-disk format version of a data directory, covering both partitions and metadata.
//!
//! An Ottla release opens its own format version and all earlier ones, and rejects a newer version before modifying
//! anything. A directory without the file is in version 1, because Ottla's first release did not write the file. That
//! release and Apache Kafka ignore the file. The version is not kept in `meta.properties`, so that upgrades need not
//! rewrite the file that identifies the directory.
//!
//! Version 2 adds metadata version 2 to the metadata log, and the files `node.state`, `wal.checkpoint` and
//! `peer-positions`. A version 1 directory is upgraded when it is first opened.
//!
//! Version 3 adds the write-ahead journal. A directory is in version 3 only while it has a journal, so an earlier
//! release can open the directory after a clean shutdown.
//!
//! A release must add a version if the previous release would misread its data. If the first release would misread the
//! data, the `version` in `meta.properties` must change too, because that is the only version the first release checks.

use std::io;
use std::path::Path;

use crate::disk::Disk;
use crate::file_io::write_file;

/// The name of the format version file in the data directory.
pub const FILE_NAME: &str = "ottla-format";
/// The version of a directory without a journal.
pub const WITHOUT_JOURNAL: u32 = 2;
/// The version of a directory with a journal, and the newest that this release reads.
pub const WITH_JOURNAL: u32 = 3;

const KEY: &str = "version=";

/// Returns the version in the file's contents, or `None` if they are invalid.
pub fn parse(content: &[u8]) -> Option<u32> {
    String::from_utf8_lossy(content).lines().find_map(|line| line.strip_prefix(KEY)?.trim().parse().ok())
}

/// Durably sets the version of the data directory `dir`.
pub fn write(disk: &dyn Disk, dir: &Path, version: u32) -> io::Result<()> {
    write_file(disk, &dir.join(FILE_NAME), format!("{KEY}{version}\n").as_bytes())
}
