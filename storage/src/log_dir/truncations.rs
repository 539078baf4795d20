//! Remembers which logs recovery may have shortened, until the cluster knows.
//!
//! A torn write cannot always be told from damage to acknowledged records, so such a replica must not be trusted in an
//! election. A marker file outlives a crash before the report, and then stands for all logs of the directory. The marker
//! also exists while the recovery points cannot be saved, because after a crash nothing would show that a log was cut.

use std::collections::BTreeSet;
use std::path::Path;

use tracing::{debug, warn};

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
    /// Whether the report at startup is done. Later, only a repair or a retry opens a shortened log, and no election trusts that
    /// one. A marker would make the next start distrust all the others.
    is_reported: bool,
}

impl Truncations {
    pub(super) fn open(disk: &dyn Disk, dir: &Path) -> Result<Truncations, StorageError> {
        let marker = dir.join(MARKER_FILE);
        let affects_all = read_file(disk, &marker).map_err(StorageError::io("read", &marker))?.is_some();
        Ok(Truncations { affects_all, ..Truncations::default() })
    }

    /// Records that the log of `partition`, or any log, is about to lose its end.
    pub(super) fn add(&mut self, disk: &dyn Disk, dir: &Path, partition: Option<&TopicPartition>) {
        if self.is_reported {
            return;
        }
        if self.is_empty() {
            create_marker(disk, dir);
        }
        self.affects_all |= partition.is_none();
        self.logs.extend(partition.cloned());
    }

    /// Notes whether the last attempt to save the recovery points failed. An empty file fits on most full disks.
    pub(super) fn set_checkpoint_overdue(&mut self, disk: &dyn Disk, dir: &Path, is_overdue: bool) {
        let was_overdue = std::mem::replace(&mut self.is_checkpoint_overdue, is_overdue);
        if is_overdue {
            create_marker(disk, dir);
        } else if was_overdue
            && self.is_empty()
            && let Err(error) = remove_if_exists(disk, &dir.join(MARKER_FILE))
        {
            debug!(%error, "cannot remove {MARKER_FILE}");
        }
    }

    fn is_empty(&self) -> bool {
        !self.affects_all && self.logs.is_empty()
    }
}

fn create_marker(disk: &dyn Disk, dir: &Path) {
    if let Err(error) = create_file(disk, &dir.join(MARKER_FILE)) {
        warn!(dir = %dir.display(), %error, "cannot create {MARKER_FILE}; free space or inodes before this broker restarts");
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
        (truncations.affects_all, truncations.logs, truncations.is_reported) = (false, BTreeSet::new(), true);
        if had_none || truncations.is_checkpoint_overdue {
            return Ok(());
        }
        remove_file(&*self.shared.disk, &self.path.join(MARKER_FILE))
    }
}
