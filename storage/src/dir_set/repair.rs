//! Rewrites the files that describe the directories from memory, if they are missing or damaged: `meta.properties`,
//! `ottla-format`, `ottla-dir-label` and `ottla-replica-dirs`.

use std::collections::BTreeMap;
use std::path::Path;
use std::sync::Arc;
use std::sync::atomic::Ordering;

use protocol::Uuid;
use tracing::{debug, warn};

use super::identity::{DirIdentity, DirLabel, IDENTITY_FILE, check_present};
use super::replica_table::{DirRecord, ReplicaTable};
use super::{DirSet, StoredTable};
use crate::disk::Disk;
use crate::disk::fail_stop::FailStopDisk;
use crate::error::StorageError;
use crate::format_version::{self, V4};
use crate::mutex::lock;

/// What the labels of all directories of a node have in common.
#[derive(Debug)]
pub(super) struct NodeLabels {
    pub(super) cluster_id: String,
    pub(super) node_id: i32,
    pub(super) metadata_dir: (Uuid, DirRecord),
}

impl NodeLabels {
    pub(super) fn identity(&self, id: Uuid) -> DirIdentity {
        DirIdentity { cluster_id: self.cluster_id.clone(), node_id: self.node_id, id }
    }

    fn label(&self, id: Uuid, dirs: BTreeMap<Uuid, DirRecord>) -> DirLabel {
        DirLabel { identity: self.identity(id), format: V4, metadata_dir: self.metadata_dir.clone(), dirs }
    }

    /// Brings the files of a locked log directory other than the metadata directory up to date.
    pub(super) fn write_to_log_dir(&self, disk: &dyn Disk, dir: &Path, id: Uuid) -> Result<(), StorageError> {
        format_version::restore(disk, dir, V4).map_err(StorageError::io("write to", dir))?;
        let identity = self.identity(id);
        if !identity.is_stored(disk, dir) {
            identity.write(disk, dir)?;
            warn!(dir = %dir.display(), "{IDENTITY_FILE} was missing or damaged; restored it; check the disk");
        }
        self.label(id, BTreeMap::new()).store(disk, dir)
    }

    /// Brings the label of the metadata directory up to date. The metadata quorum maintains its identity and format.
    pub(super) fn write_to_metadata_dir(
        &self,
        disk: &dyn Disk,
        dir: &Path,
        table: &ReplicaTable,
    ) -> Result<(), StorageError> {
        self.label(self.metadata_dir.0, table.dirs.clone()).store(disk, dir)
    }
}

impl DirSet {
    /// Rewrites the missing and damaged files of the directories that are online. Blocks on the disk.
    pub fn repair_files(&self) {
        let Some(stored) = &self.table else { return };
        // Nothing may be written to the mount point of a disk that was unmounted, or to a disk that took its place.
        let is_in_place = |dir: &Path, id: Uuid| {
            check_present(&*stored.disk, dir).is_ok()
                && DirIdentity::find(&*stored.disk, dir).ok().flatten() == Some(stored.labels.identity(id))
        };
        let report = |dir: &Path, result: Result<(), StorageError>| {
            if let Err(error) = result {
                debug!(dir = %dir.display(), %error, "failed to check the files of a log directory; retrying");
            }
        };
        for dir in self.dirs.iter().filter(|dir| dir.path != stored.metadata_dir && dir.is_online()) {
            if let Some(log_dir) = dir.log_dir().filter(|_| is_in_place(&dir.path, dir.id)) {
                let disk = FailStopDisk::new(Arc::clone(&stored.disk), log_dir.shared_state());
                report(&dir.path, stored.labels.write_to_log_dir(&disk, &dir.path, dir.id));
            }
        }
        if !self.is_read_only() && is_in_place(&stored.metadata_dir, stored.labels.metadata_dir.0) {
            report(&stored.metadata_dir, self.repair_metadata_dir(stored));
        }
    }

    fn repair_metadata_dir(&self, stored: &StoredTable) -> Result<(), StorageError> {
        let _writing = lock(&stored.writing);
        let (dir, table) = (&stored.metadata_dir, self.snapshot());
        if stored.exists.load(Ordering::Acquire) && !ReplicaTable::is_intact(&*stored.disk, dir)? {
            stored.write(&table)?;
            warn!(dir = %dir.display(), "ottla-replica-dirs was missing or damaged; restored it; check the disk");
        }
        stored.labels.write_to_metadata_dir(&stored.fail_stop_disk(), dir, &table)
    }
}
