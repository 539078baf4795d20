//! Decides when the damaged logs that repairs have set aside are deleted. Until a repair has finished, such a copy may have the
//! only intact batch at an offset.

use std::collections::BTreeMap;
use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::{Arc, Mutex};

use foundation::memory::blocking;
use foundation::mutex::lock;
use protocol::Uuid;
use state::cluster::PartitionState;
use storage::{DamagedCopy, Deletion, StorageError};
use tracing::warn;

use crate::{LocalDir, Partition, PartitionKey, Partitions};

/// How many copies a repaired replica keeps for the operator.
const KEPT_COPIES: usize = 2;
const NEEDED: &str =
    "it may have records that no other replica has; free other space, and start any replica that is down";

/// What is known about the damaged copies in one directory.
#[derive(Default)]
pub(crate) struct DamagedCopies {
    /// Saves listing the directory.
    are_absent: AtomicBool,
    /// Held while `are_absent` is being determined.
    listing: Mutex<()>,
    is_splitting: AtomicBool,
    has_warned_of_space: AtomicBool,
}

impl DamagedCopies {
    /// A repair step may have set a log aside.
    pub(super) fn on_repair(&self) {
        let _listing = lock(&self.listing);
        self.are_absent.store(false, Ordering::Release);
    }
}

impl Partitions {
    /// Marks the damaged copies of a deleted topic for removal, and returns whether there were any. Blocks on the disk.
    pub(crate) fn delete_damaged_copies(&self, topic_id: Uuid) -> bool {
        let mut any_deleted = false;
        for dir in self.dirs().iter().filter(|dir| dir.is_online()) {
            for copy in dir.list_damaged_copies() {
                if dir.log_dir.damaged_copy_topic_id(&copy) == Some(topic_id) {
                    let renamed =
                        dir.log_dir.retire_damaged_copy(&copy, Deletion::Unassigned { is_assigned_here: false });
                    log_removal(&copy, renamed, "its topic was deleted");
                    any_deleted = true;
                }
            }
        }
        any_deleted
    }

    /// Deletes the oldest copies of repaired replicas, and more if space is low. Blocks on the disk.
    pub(crate) fn reclaim_damaged_copies(&self, dir: &Arc<LocalDir>) {
        let copies = dir.list_damaged_copies();
        let (image, mut counts, mut needed) = (self.image(), BTreeMap::new(), Vec::new());
        for copy in copies.into_iter().rev() {
            let topic = dir.log_dir.damaged_copy_topic_id(&copy).and_then(|id| image.topic_by_id(id));
            let (topic, index) = (topic.or_else(|| image.topic(&copy.partition.topic)), copy.partition.index);
            let state = topic.and_then(|topic| topic.partition(index)).filter(|state| state.replicas.len() > 1);
            let Some((topic, state)) = topic.zip(state) else {
                // An unknown topic may not have been deleted, because metadata can be restored.
                dir.warn_of_kept_copy(&copy, "no other replica is known; remove it if you do not need its records");
                continue;
            };
            let key = (topic.id, index);
            let open = self.get_open(topic.id, index).inspect(|partition| partition.trim_damaged_copies());
            let count = *counts.entry(key).and_modify(|count| *count += 1).or_insert(1);
            // Without a quorum, or just after the whole cluster has restarted, an ISR still lists replicas that are gone.
            let is_isr_current = self.has_lease() && self.are_leaders_current();
            let (is_replaced, in_sync_replicas) = (self.is_replaced(key, state), state.isr.len());
            let repaired = Deletion::Repaired { is_replaced, in_sync_replicas, is_isr_current };
            if !repaired.is_safe() {
                needed.push((copy, open.filter(|_| !is_replaced)));
            } else if count > KEPT_COPIES {
                dir.remove_damaged_copy(&copy, repaired, "newer ones are kept");
            } else if dir.space.is_scarce() {
                dir.remove_damaged_copy(&copy, repaired, "the disk is nearly full, and other replicas are in sync");
            }
        }
        if !dir.may_have_damaged_copies() || !dir.is_full() {
            dir.damaged_copies.has_warned_of_space.store(false, Ordering::Release);
        } else if !needed.is_empty() && !dir.damaged_copies.is_splitting.swap(true, Ordering::AcqRel) {
            // That may take as long as copying a segment, for which the checkpoints must not wait.
            let dir = Arc::clone(dir);
            tokio::task::spawn_blocking(move || {
                dir.unblock_repairs(&needed);
                dir.damaged_copies.is_splitting.store(false, Ordering::Release);
            });
        }
    }

    /// Whether this broker's replica has moved away, or is in sync and has no known damage.
    fn is_replaced(&self, key: PartitionKey, state: &PartitionState) -> bool {
        let is_intact = || self.get_open(key.0, key.1).is_some_and(|partition| partition.log().damage().is_empty());
        !state.replicas.contains(&self.node_id) || state.isr.contains(&self.node_id) && is_intact()
    }
}

impl LocalDir {
    /// Whether the directory had damaged copies when it was last listed, or may have some since.
    pub fn may_have_damaged_copies(&self) -> bool {
        !self.damaged_copies.are_absent.load(Ordering::Acquire)
    }

    fn list_damaged_copies(&self) -> Vec<DamagedCopy> {
        if !self.may_have_damaged_copies() {
            return Vec::new();
        }
        let _listing = lock(&self.damaged_copies.listing);
        let copies = self.log_dir.damaged_copies();
        self.damaged_copies.are_absent.store(copies.as_ref().is_ok_and(Vec::is_empty), Ordering::Release);
        copies.unwrap_or_default()
    }

    fn is_full(&self) -> bool {
        self.space.is_rejecting_writes() || self.space.is_near_reserve(1)
    }

    fn remove_damaged_copy(&self, copy: &DamagedCopy, deletion: Deletion<'_>, reason: &str) {
        log_removal(copy, self.log_dir.remove_damaged_copy(copy, deletion), reason);
    }

    /// Frees what has been fetched again of the segments at which repairs have filled the disk. Blocks on the disk.
    fn unblock_repairs(&self, copies: &[(DamagedCopy, Option<Arc<Partition>>)]) {
        for (copy, partition) in copies {
            let partition = partition.as_ref().filter(|partition| partition.log().damage().is_empty());
            let split = partition.map(|partition| partition.log().split_damaged_copies(partition.high_watermark()));
            partition.inspect(|partition| partition.trim_damaged_copies());
            match split {
                Some(Ok(true)) => {}
                Some(Err(error)) => self.warn_of_kept_copy(copy, &format!("{error}; {NEEDED}")),
                Some(Ok(false)) | None => self.warn_of_kept_copy(copy, NEEDED),
            }
        }
    }

    fn warn_of_kept_copy(&self, copy: &DamagedCopy, reason: &str) {
        if self.is_full() && !self.damaged_copies.has_warned_of_space.swap(true, Ordering::AcqRel) {
            warn!(dir = %copy.path.display(), "the disk is full, but a damaged copy is kept: {reason}");
        }
    }
}

fn log_removal(copy: &DamagedCopy, result: Result<(), StorageError>, reason: &str) {
    let dir = copy.path.display();
    match result {
        Ok(()) => warn!(%dir, "removed a damaged copy: {reason}"),
        Err(error) => warn!(%dir, %error, "cannot remove a damaged copy; remove it to free space"),
    }
}

impl Partition {
    /// When disk space is low, removes what this replica has fetched again from its damaged copies. Blocks on the disk.
    pub(crate) fn trim_damaged_copies(&self) {
        if self.dir().may_have_damaged_copies()
            && self.dir().space.is_scarce()
            && self.log().damage().is_empty()
            // A follower may append on a runtime worker.
            && let Err(error) = blocking(|| self.log().trim_damaged_copies(self.high_watermark()))
        {
            warn!(partition = %self, %error, "cannot remove the repaired part of a damaged copy; check the disk");
        }
    }
}
