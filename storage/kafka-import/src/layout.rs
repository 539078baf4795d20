//! Where an import puts Ottla's files, and how to read those of Kafka.

use ordered::OrderBy;
use std::io::{self, ErrorKind};
use std::path::{Path, PathBuf};

use crate::error::{Result, io_error};

/// Kafka's metadata log.
pub(crate) const METADATA_LOG: &str = "__cluster_metadata-0";
/// Kafka refuses to start beside a directory that is not a partition, and deletes partitions that it does not know. It skips
/// only those of its metadata topic, of which it uses the first.
pub(crate) const IGNORED_BY_KAFKA: &str = "__cluster_metadata-1";
const DATA_DIR: &str = "ottla";
const STAGING_DIR: &str = "ottla-future";
pub(crate) const IDENTITY_FILE: &str = "meta.properties";
pub(crate) const LOCK_FILE: &str = ".lock";
/// Tells an operator who cleans up the volume what the directory is.
pub(crate) const NOTICE_FILE: &str = "OTTLA-DATA-IS-IN-__cluster_metadata-1.txt";
pub(crate) const CLEAN_SHUTDOWN_FILE: &str = ".kafka_cleanshutdown";
pub(crate) const LOG_STARTS_FILE: &str = "log-start-offset-checkpoint";
pub(crate) const RECOVERY_POINTS_FILE: &str = "recovery-point-offset-checkpoint";
pub(crate) const HIGH_WATERMARKS_FILE: &str = "replication-offset-checkpoint";
pub(crate) const CLEANER_OFFSETS_FILE: &str = "cleaner-offset-checkpoint";

/// Whose data a directory has.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Contents {
    /// It is missing, or has no partitions and no metadata.
    Nothing,
    /// Ottla's, in itself or from an import.
    Ottla,
    /// Anything else, or it cannot be read.
    Other,
}

/// Tells whose data `dir` has.
pub fn contents(dir: &Path) -> Contents {
    if dir.join(raft::METADATA_DIR).exists() || imported_data_dir(dir).is_some() {
        return Contents::Ottla;
    }
    match storage::LogDir::any_partition(&storage::OsDisk, dir) {
        Ok(None) => Contents::Nothing,
        Ok(Some(_)) | Err(_) => Contents::Other,
    }
}

/// Returns Ottla's data directory within `dir`, if that has been imported. One that cannot be checked counts as present if its
/// parent is, so that the broker reports the error.
pub fn imported_data_dir(dir: &Path) -> Option<PathBuf> {
    Some(data_dir(dir)).filter(|path| path.try_exists().unwrap_or_else(|_| dir.join(IGNORED_BY_KAFKA).exists()))
}

/// Returns the directory that an entry of `log.dirs` stands for.
pub fn real_dir(dir: impl AsRef<Path>) -> PathBuf {
    imported_data_dir(dir.as_ref()).unwrap_or_else(|| dir.as_ref().to_owned())
}

pub(crate) fn data_dir(kafka_dir: &Path) -> PathBuf {
    kafka_dir.join(IGNORED_BY_KAFKA).join(DATA_DIR)
}

pub(crate) fn staging_dir(kafka_dir: &Path) -> PathBuf {
    kafka_dir.join(IGNORED_BY_KAFKA).join(STAGING_DIR)
}

/// The reverse of [`data_dir`].
pub(crate) fn kafka_dir(data_dir: &Path) -> Option<&Path> {
    data_dir.ancestors().nth(2).filter(|kafka_dir| self::data_dir(kafka_dir) == data_dir)
}

pub(crate) fn file_name(offset: i64, suffix: &str) -> String {
    format!("{offset:020}{suffix}")
}

/// The offsets of the files that [`file_name`] would name with `suffix`, in order.
pub(crate) fn offsets(names: &[String], suffix: &str) -> Vec<i64> {
    let offset = |name: &String| {
        name.strip_suffix(suffix)?.parse().ok().filter(|offset| *offset >= 0 && file_name(*offset, suffix) == *name)
    };
    names.iter().filter_map(offset).collect()
}

/// The sorted names in a directory, or `None` if it does not exist.
pub(crate) fn list(dir: &Path) -> Result<Option<Vec<String>>> {
    let names = std::fs::read_dir(dir).and_then(|entries| {
        entries.map(|entry| Ok(entry?.file_name().to_string_lossy().into_owned())).collect::<io::Result<Vec<_>>>()
    });
    let mut names = if_exists(names).map_err(io_error("list", dir))?;
    names.iter_mut().for_each(|names| names.order());
    Ok(names)
}

/// Reads a small file, or returns `None` if it does not exist.
pub(crate) fn read_text(path: &Path) -> Result<Option<String>> {
    let content = if_exists(std::fs::read(path)).map_err(io_error("read", path))?;
    Ok(content.map(|content| String::from_utf8_lossy(&content).into_owned()))
}

pub(crate) fn file_bytes(path: &Path) -> Result<u64> {
    Ok(std::fs::metadata(path).map_err(io_error("read", path))?.len())
}

pub(crate) fn if_exists<T>(result: io::Result<T>) -> io::Result<Option<T>> {
    match result {
        Err(error) if error.kind() == ErrorKind::NotFound => Ok(None),
        result => result.map(Some),
    }
}
