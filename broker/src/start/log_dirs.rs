//! Checks and opens the log directories at startup.

use std::io;
use std::path::{Path, PathBuf};
use std::sync::Arc;

use cluster::new_id;
use config::{BrokerConfig, absolute_dir};
use raft::{METADATA_DIR, Quorum};
use state::cluster::MetadataVersion;
use storage::dir_set::{DirSet, DirSetConfig, check_new_metadata_dir, was_used};
use storage::{Disk, LogDir, OsDisk, StorageError};

use super::BrokerError;
use super::windows_drives::warn_if_on_windows_drive;

/// Rejects directories that cannot belong together, before any of them is modified.
pub(super) fn check(config: &BrokerConfig) -> Result<(), BrokerError> {
    let (paths, metadata_dir) = (&config.log_dirs.paths, config.data_dir());
    let all: Vec<&PathBuf> = paths.iter().chain(Some(metadata_dir).filter(|dir| !paths.contains(dir))).collect();
    for (position, first) in all.iter().enumerate() {
        all[position + 1..].iter().try_for_each(|second| check_pair(first, second, paths))?;
    }
    all.iter().for_each(|dir| warn_if_on_windows_drive(&real_path(dir)));
    if let Some(bucket) = config.backup.bucket.as_deref().and_then(bucket::directory_of) {
        all.iter().try_for_each(|dir| reject_nested_bucket(&bucket, dir))?;
    }
    if !metadata_dir.join(METADATA_DIR).exists() {
        check_new_metadata_dir(&OsDisk, paths, metadata_dir, config.membership.is_some())?;
    }
    paths.iter().try_for_each(|path| reject_foreign_data_dir(config, path))
}

/// A bucket in a data directory is lost with it, and a name such as `backup-1` would be deleted as a stray partition.
fn reject_nested_bucket(bucket: &Path, dir: &Path) -> Result<(), BrokerError> {
    if !real_path(bucket).starts_with(real_path(dir)) {
        return Ok(());
    }
    Err(BrokerError::Config(format!(
        "ottla.bucket is invalid: {} is inside the data directory {}; choose a directory on another disk",
        bucket.display(),
        dir.display()
    )))
}

fn check_pair(first: &PathBuf, second: &PathBuf, log_dirs: &[PathBuf]) -> Result<(), BrokerError> {
    let (real_first, real_second) = (real_path(first), real_path(second));
    // A separate metadata directory may be inside a log directory, or the reverse.
    let are_log_dirs = log_dirs.contains(first) && log_dirs.contains(second);
    let problem = if real_first == real_second {
        "are the same directory; list it only once"
    } else if are_log_dirs && (real_first.starts_with(&real_second) || real_second.starts_with(&real_first)) {
        "are nested; list directories that do not contain each other"
    } else if first.join(METADATA_DIR).exists() && second.join(METADATA_DIR).exists() {
        "both have a metadata log, so they belong to different nodes or one is outdated; remove one of them"
    } else {
        return Ok(());
    };
    Err(BrokerError::Config(format!("log.dirs is invalid: {} and {} {problem}", first.display(), second.display())))
}

/// Resolves the symbolic links in the part of `path` that exists.
fn real_path(path: &Path) -> PathBuf {
    let path = absolute_dir(path);
    let resolve = |ancestor: &Path| Some(ancestor.canonicalize().ok()?.join(path.strip_prefix(ancestor).ok()?));
    path.ancestors().find_map(resolve).unwrap_or_else(|| path.clone())
}

/// Rejects a directory with partitions if the node has no metadata log. The broker would otherwise move every partition
/// aside as belonging to no known topic, and the program that wrote the directory could no longer find its partitions.
fn reject_foreign_data_dir(config: &BrokerConfig, path: &Path) -> Result<(), BrokerError> {
    // A cluster member can fetch the metadata log from its peers, so for a member it is enough that the directory has
    // Ottla's own files, which Apache Kafka does not write.
    let has_metadata = config.membership.is_some() || has_log_files(&config.data_dir().join(METADATA_DIR));
    if path.join(METADATA_DIR).exists() || has_metadata && was_used(&OsDisk, path) {
        return Ok(());
    }
    match LogDir::any_partition(&OsDisk, path) {
        Ok(Some(partition)) => {
            Err(BrokerError::ForeignDataDir { path: path.to_owned(), partition: partition.to_string() })
        }
        Err(error) if path == config.data_dir() => Err(error.into()),
        // Any other directory that cannot be read goes offline when it is opened.
        Ok(None) | Err(_) => Ok(()),
    }
}

/// Whether `dir` has any part of a metadata log. The directory alone may be the mount point of an absent disk.
fn has_log_files(dir: &Path) -> bool {
    let is_log_file = |(name, _): &(String, bool)| name.starts_with("wal") || name.starts_with("snapshot-");
    OsDisk.list(dir).is_ok_and(|names| names.iter().any(is_log_file))
}

/// Opens the log directories of the node that `quorum` identifies. `is_new_dir` tells whether this start has created
/// the metadata log, so that no earlier release has used the directory.
pub(super) fn open(config: &BrokerConfig, quorum: &Quorum, is_new_dir: bool) -> Result<DirSet, StorageError> {
    let image = quorum.image();
    let dirs = DirSetConfig {
        paths: &config.log_dirs.paths,
        metadata_dir: config.data_dir(),
        cluster_id: quorum.cluster_id(),
        node_id: config.node_id,
        limits: config.shared_limits(),
        may_roll_back: !is_new_dir && image.cluster_id().is_some() && image.metadata_version() < MetadataVersion::V3,
        new_id: &|| new_id().map_err(|_| io::Error::other("failed to generate random bytes")),
    };
    DirSet::open(Arc::new(OsDisk), &dirs)
}
