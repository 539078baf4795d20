//! Remembers which logs recovery may have shortened, until the cluster knows.
//!
//! A torn write cannot always be told from damage to acknowledged records, so such a replica must not be trusted in an
//! election. A marker file outlives a crash before the report, and then stands for all logs of the directory. The marker
//! also exists while the recovery points cannot be saved, because after a crash nothing would show that a log was cut.

use std::collections::BTreeSet;
use std::path::Path;

use tracing::debug;

use super::LogDir;
use crate::disk::Disk;
use crate::error::StorageError;
use crate::file_io::{create_file, read_file, remove_file, remove_if_exists};
use crate::mutex::lock;
use crate::topic_partition::TopicPartition;

const MARKER_FILE: &str = ".unreported-truncation";

/// The logs that recovery may have shortened.
#[derive(Debug, Default)]
pub(super) struct Truncations {
    affects_all: bool,
    logs: BTreeSet<TopicPartition>,
    is_checkpoint_overdue: bool,
}

impl Truncations {
    pub(super) fn open(disk: &dyn Disk, dir: &Path) -> Result<Truncations, StorageError> {
        let marker = dir.join(MARKER_FILE);
        let affects_all = read_file(disk, &marker).map_err(StorageError::io("read", &marker))?.is_some();
        Ok(Truncations { affects_all, ..Truncations::default() })
    }

    /// Records that the log of `partition`, or any log, is about to lose its end.
    pub(super) fn add(&mut self, disk: &dyn Disk, dir: &Path, partition: Option<&TopicPartition>) {
        if self.is_empty()
            && let Err(error) = create_file(disk, &dir.join(MARKER_FILE))
        {
            debug!(%error, "cannot create {MARKER_FILE}; only this process knows of the truncation");
        }
        self.affects_all |= partition.is_none();
        self.logs.extend(partition.cloned());
    }

    /// Notes whether the last attempt to save the recovery points failed. An empty file fits on most full disks.
    pub(super) fn set_checkpoint_overdue(&mut self, disk: &dyn Disk, dir: &Path, is_overdue: bool) {
        let marker = dir.join(MARKER_FILE);
        let updated = match (std::mem::replace(&mut self.is_checkpoint_overdue, is_overdue), is_overdue) {
            (_, true) => create_file(disk, &marker).map(drop),
            (true, false) if self.is_empty() => remove_if_exists(disk, &marker),
            _ => Ok(()),
        };
        if let Err(error) = updated {
            debug!(%error, "cannot update {MARKER_FILE}");
        }
    }

    fn is_empty(&self) -> bool {
        !self.affects_all && self.logs.is_empty()
    }
}

impl LogDir {
    /// Whether recovery removed bytes from the partition's log, or could not replay all of the journal. Stays true, across
    /// restarts too, until [`LogDir::forget_truncations`] is called.
    pub fn was_truncated(&self, partition: &TopicPartition) -> bool {
        let truncations = lock(&self.truncations);
        truncations.affects_all || truncations.logs.contains(partition)
    }

    /// Call this once the cluster knows of all logs for which [`LogDir::was_truncated`] is true.
    pub fn forget_truncations(&self) -> Result<(), StorageError> {
        let mut truncations = lock(&self.truncations);
        let had_none = truncations.is_empty();
        (truncations.affects_all, truncations.logs) = (false, BTreeSet::new());
        if had_none || truncations.is_checkpoint_overdue {
            return Ok(());
        }
        remove_file(&*self.shared.disk, &self.path.join(MARKER_FILE))
    }
}
