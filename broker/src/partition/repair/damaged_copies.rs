//! Decides when the damaged logs that repairs have set aside are deleted. Until a repair has finished, such a copy may have the
//! only intact batch at an offset.

use std::cmp::Reverse;
use std::collections::{BTreeMap, BTreeSet};
use std::sync::Mutex;
use std::sync::atomic::{AtomicBool, Ordering};

use protocol::Uuid;
use state::cluster::PartitionState;
use storage::{DamagedCopy, Deletion};
use tracing::warn;

use crate::mutex::lock;
use crate::partition::{LocalDir, Partition, PartitionKey, Partitions};

/// How many copies a repaired replica keeps for the operator.
const KEPT_COPIES: usize = 2;

/// What is known about the damaged copies in one directory.
#[derive(Default)]
pub(in crate::partition) struct DamagedCopies {
    /// Saves listing the directory at each check.
    are_absent: AtomicBool,
    /// The topics that were deleted since the last check. That a topic is unknown is no proof, because metadata can be restored.
    deleted_topics: Mutex<BTreeSet<Uuid>>,
    has_warned_of_space: AtomicBool,
}

impl DamagedCopies {
    pub(super) fn on_set_aside(&self) {
        self.are_absent.store(false, Ordering::Release);
    }
}

impl Partitions {
    /// Has the next check delete the damaged copies of a deleted topic.
    pub(in crate::partition) fn release_damaged_copies(&self, topic_id: Uuid) {
        for dir in self.dirs().iter().filter(|dir| dir.is_online()) {
            lock(&dir.damaged_copies.deleted_topics).insert(topic_id);
        }
    }

    /// Deletes the copies of deleted topics, the oldest ones of repaired replicas, and more if space is low. Blocks on the disk.
    pub(in crate::partition) fn reclaim_damaged_copies(&self, dir: &LocalDir) {
        let deleted_topics = std::mem::take(&mut *lock(&dir.damaged_copies.deleted_topics));
        let copies = dir.list_damaged_copies();
        // Without a quorum, or just after the whole cluster has restarted, an ISR still lists replicas that are gone.
        let is_isr_current = self.has_lease() && self.are_leaders_current();
        let (image, mut counts, mut remains) = (self.image(), BTreeMap::new(), Vec::new());
        for copy in copies.iter().rev() {
            let topic_id = dir.log_dir.damaged_copy_topic_id(copy);
            if topic_id.is_some_and(|id| deleted_topics.contains(&id)) {
                dir.remove_damaged_copy(
                    copy,
                    Deletion::Unassigned { is_assigned_here: false },
                    "its topic was deleted",
                );
                continue;
            }
            let topic = topic_id.and_then(|id| image.topic_by_id(id)).or_else(|| image.topic(&copy.partition.topic));
            let (Some(topic), index) = (topic, copy.partition.index) else { continue };
            let Some(state) = topic.partition(index).filter(|state| state.replicas.len() > 1) else { continue };
            self.get_open(topic.id, index).inspect(|partition| partition.trim_damaged_copies());
            let repaired = Deletion::Repaired { in_sync_replicas: state.isr.len(), is_isr_current };
            let is_whole = self.is_whole((topic.id, index), state);
            let count = counts.entry((topic.id, index)).and_modify(|count| *count += 1).or_insert(1);
            match repaired.is_safe() {
                true if is_whole && *count > KEPT_COPIES => {
                    dir.remove_damaged_copy(copy, repaired, "newer ones are kept")
                }
                true => remains.push((copy, is_whole, repaired)),
                false => dir.warn_of_needed_copy(copy),
            }
        }
        if remains.is_empty() || !dir.space.is_scarce() {
            return;
        }
        // Of two copies, the shorter one is from an interrupted repair, and so came from the leader.
        remains.sort_by_cached_key(|(copy, is_whole, _)| (Reverse(*is_whole), dir.log_dir.damaged_copy_reach(copy)));
        for (copy, is_whole, repaired) in remains {
            if is_whole || dir.is_full() {
                dir.remove_damaged_copy(copy, repaired, "the disk is nearly full, and other replicas are in sync");
            }
        }
    }

    /// Whether this broker's replica is in sync and has no known damage.
    fn is_whole(&self, key: PartitionKey, state: &PartitionState) -> bool {
        state.isr.contains(&self.node_id)
            && self.get_open(key.0, key.1).is_some_and(|partition| partition.log().damage().is_empty())
    }
}

impl LocalDir {
    fn list_damaged_copies(&self) -> Vec<DamagedCopy> {
        // Set before the listing, so that a log that is set aside meanwhile clears it.
        if self.damaged_copies.are_absent.swap(true, Ordering::AcqRel) {
            return Vec::new();
        }
        let copies = self.log_dir.damaged_copies();
        if !copies.as_ref().is_ok_and(Vec::is_empty) {
            self.damaged_copies.on_set_aside();
        }
        copies.unwrap_or_default()
    }

    fn is_full(&self) -> bool {
        self.space.is_rejecting_writes() || self.space.is_near_reserve(1)
    }

    fn remove_damaged_copy(&self, copy: &DamagedCopy, deletion: Deletion<'_>, reason: &str) {
        let dir = copy.path.display();
        match self.log_dir.remove_damaged_copy(copy, deletion) {
            Ok(()) => warn!(%dir, "removed a damaged copy: {reason}"),
            Err(error) => warn!(%dir, %error, "cannot remove a damaged copy; remove it to free space"),
        }
    }

    fn warn_of_needed_copy(&self, copy: &DamagedCopy) {
        let is_full = self.is_full();
        if !self.damaged_copies.has_warned_of_space.swap(is_full, Ordering::AcqRel) && is_full {
            warn!(
                dir = %copy.path.display(),
                "the disk is full, but a damaged copy is kept, because it may have records that no other replica has; \
                 start the other replicas, or free space so that the repair can finish"
            );
        }
    }
}

impl Partition {
    /// When disk space is low, removes what this replica has fetched again from its damaged copies. Blocks on the disk.
    pub(in crate::partition) fn trim_damaged_copies(&self) {
        if self.dir().space.is_scarce()
            && self.log().damage().is_empty()
            && let Err(error) = self.log().trim_damaged_copies(self.high_watermark())
        {
            warn!(partition = %self, %error, "cannot remove the repaired part of a damaged copy; check the disk");
        }
    }
}
