//! Counts the changes of partitions for [`storage::dir_set::DirSet::record_progress`].

use std::sync::atomic::{AtomicBool, AtomicU64, Ordering};

use tracing::warn;

use super::local_dir::LocalDir;
use crate::Partitions;

/// The changes that one log directory has seen since the broker started.
#[derive(Default)]
pub(super) struct Progress {
    count: AtomicU64,
    recorded: AtomicU64,
    is_failing: AtomicBool,
}

impl Partitions {
    /// Counts a change of a leader, an ISR or an assignment. A follower's truncation precedes its return to the ISR, so that
    /// counts too.
    pub(crate) fn count_progress(&self) {
        self.dirs().iter().for_each(|dir| _ = dir.progress.count.fetch_add(1, Ordering::AcqRel));
    }

    /// Blocks on the disks if there has been a change since the last success. A standalone node has no elections.
    pub(crate) fn record_progress(&self, dir: &LocalDir) {
        let Progress { count, recorded, is_failing } = &dir.progress;
        let count = count.load(Ordering::Acquire);
        if count == recorded.load(Ordering::Acquire) || self.config().membership.is_none() {
            return;
        }
        let written = self.dir_set().record_progress(dir.position, self.broker_epoch(), count);
        let was_failing = is_failing.swap(written.is_err(), Ordering::AcqRel);
        match written {
            Ok(()) => recorded.store(count, Ordering::Release),
            Err(_) if was_failing => {}
            Err(error) => warn!(%error, "failed to record a log directory's progress; retrying; check the disks"),
        }
    }
}
