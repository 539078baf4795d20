//! Removes Kafka's files after an import. Until then, they keep the space of segments that Ottla has deleted.

use std::fs::File;
use std::os::unix::fs::FileExt;
use std::path::Path;

use serde::Serialize;
use storage::{Deletion, Disk, OsDisk, removal, salvage};

use crate::error::{Result, io_error, refuse};
use crate::kafka_dir;
use crate::layout::{self, IGNORED_BY_KAFKA, METADATA_LOG, file_name, if_exists};
use crate::receipt::{LastSegment, Receipt, kafka_has_run};

/// The identity comes first, because Kafka does not start without it.
const KAFKA_FILES: [&str; 7] = [
    layout::IDENTITY_FILE,
    "bootstrap.checkpoint",
    layout::CLEAN_SHUTDOWN_FILE,
    layout::LOG_STARTS_FILE,
    layout::RECOVERY_POINTS_FILE,
    layout::HIGH_WATERMARKS_FILE,
    layout::CLEANER_OFFSETS_FILE,
];

/// What [`remove_source`] has done, or would do.
#[derive(Debug, Serialize)]
pub struct Removal {
    /// False for a dry run.
    pub removed: bool,
    /// The number of Kafka's partition directories.
    pub partitions: usize,
    /// The directories that stay, because they were not imported.
    pub kept: Vec<String>,
}

/// Removes what was imported from `dir`, also while Ottla runs on it. If it is interrupted, it can be repeated.
///
/// # Errors
/// If `dir` has not been imported, or Kafka is running. Without `accepts_loss`, also if Kafka has run since, or Ottla lacks files.
pub fn remove_source(dir: &Path, is_dry_run: bool, accepts_loss: bool) -> Result<Removal> {
    let Some(data_dir) = layout::imported_data_dir(dir).filter(|found| found.join(raft::METADATA_DIR).exists()) else {
        return refuse("it has not been imported, so Kafka's files are the only copy");
    };
    kafka_dir::check_writable(dir)?;
    // A running Ottla has both locks.
    let needs_no_lock = kafka_dir::is_locked(&data_dir)? || is_dry_run && !kafka_dir::is_locked(dir)?;
    let _lock = if needs_no_lock { None } else { Some(kafka_dir::lock(dir)?) };
    let receipt = Receipt::read(&data_dir)?;
    let has_changed = receipt.has_kafka_run_since(dir)?;
    if has_changed && !accepts_loss {
        return kafka_has_run(dir);
    }
    let names = layout::list(dir)?.unwrap_or_default().into_iter();
    let dirs =
        names.filter(|name| ![METADATA_LOG, IGNORED_BY_KAFKA].contains(&name.as_str()) && dir.join(name).is_dir());
    let (imported, kept): (Vec<_>, Vec<_>) =
        dirs.partition(|name| receipt.partitions.contains_key(name) || name.ends_with("-delete"));
    if !accepts_loss {
        check_copies(&data_dir, &receipt, &imported)?;
    }
    if !is_dry_run {
        remove_all(dir, &receipt, &imported, Deletion::Imported { has_changed, accepts_loss })?;
    }
    Ok(Removal { removed: !is_dry_run, partitions: imported.len(), kept })
}

/// Kafka's files may be the only copy of a partition that Ottla has lost.
fn check_copies(data_dir: &Path, receipt: &Receipt, partitions: &[String]) -> Result<()> {
    for name in partitions.iter().filter(|name| receipt.partitions.get(*name).is_some_and(Option::is_some)) {
        if let Err(error) = salvage::check_segments(&OsDisk, &data_dir.join(name)) {
            return refuse(format!(
                "Ottla's copy of {name} is incomplete ({error}). If `ottla doctor` finds no problem, because the partition was \
                 deleted or moved, add --accept-loss"
            ));
        }
    }
    Ok(())
}

fn remove_all(dir: &Path, receipt: &Receipt, partitions: &[String], deletion: Deletion<'_>) -> Result<()> {
    let remove_dir = |path: &Path| {
        if_exists(removal::remove_dir(&OsDisk, path, deletion)).map(drop).map_err(io_error("remove", path))
    };
    let sync = || OsDisk.sync_dir(dir).map_err(io_error("flush", dir));
    for path in KAFKA_FILES.map(|name| dir.join(name)) {
        removal::remove_file(&OsDisk, &path, deletion).map_err(io_error("remove", &path))?;
    }
    sync()?;
    partitions.iter().try_for_each(|name| remove_dir(&dir.join(name)))?;
    for (name, last) in receipt.partitions.iter().filter_map(|(name, last)| Some((name, (*last)?))) {
        let partition_dir = layout::data_dir(dir).join(name);
        cut_appended(&partition_dir, last).map_err(io_error("truncate a segment in", &partition_dir))?;
    }
    // If Kafka has run, this log keeps Ottla from starting, and so it goes last. Half of it would look as if Kafka had run.
    let renamed = dir.join(IGNORED_BY_KAFKA).join("metadata-delete");
    remove_dir(&renamed)?;
    if_exists(OsDisk.rename(&dir.join(METADATA_LOG), &renamed)).map_err(io_error("rename", &dir.join(METADATA_LOG)))?;
    sync()?;
    remove_dir(&renamed)
}

/// Removes what Kafka has appended to a segment after the import.
fn cut_appended(dir: &Path, last: LastSegment) -> std::io::Result<()> {
    let path = dir.join(file_name(last.base_offset, ".log"));
    let Some(file) = if_exists(File::open(&path))? else { return Ok(()) };
    let mut appended = vec![0; file.metadata()?.len().saturating_sub(last.size_bytes).min(8) as usize];
    file.read_exact_at(&mut appended, last.size_bytes)?;
    // Compaction can make the file longer too. But while the next segment exists, it gives this one none of its offsets.
    let has_next = dir.join(file_name(last.end_offset, ".log")).exists();
    if appended.is_empty() || !has_next || !last.end_offset.to_be_bytes().starts_with(&appended) {
        return Ok(());
    }
    removal::truncate_segment(&OsDisk, &path, last.size_bytes)
}
