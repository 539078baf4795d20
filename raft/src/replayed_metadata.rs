//! Reads whatever is readable in `ottla-metadata`, without changing it.

use std::path::Path;

use openraft::EntryPayload;
use state::cluster::Image;
use storage::Disk;

use crate::dir_listing::list;
use crate::error::RaftError;
use crate::snapshot;
use crate::types::{LogId, Membership, SnapshotMeta};
use crate::wal::{Checkpoint, SalvagedLog};

/// The newest readable snapshot, with the readable entries after it applied.
pub(crate) struct ReplayedMetadata {
    pub(crate) image: Image,
    pub(crate) membership: Membership,
    /// `None` if nothing is readable.
    pub(crate) last: Option<LogId>,
    /// The highest term of any vote or entry.
    pub(crate) term: u64,
    /// The number of entries that are known to have existed but cannot be read.
    pub(crate) unreadable_entries: u64,
}

impl ReplayedMetadata {
    pub(crate) fn read(disk: &dyn Disk, dir: &Path) -> Result<ReplayedMetadata, RaftError> {
        let snapshots = list(disk, dir, ".snapshot")?;
        let newest = snapshots.iter().rev().find_map(|path| snapshot::read(disk, path).ok());
        let (mut image, SnapshotMeta { last_log_id: mut last, last_membership: mut membership, .. }) =
            newest.map(|loaded| (loaded.image, loaded.meta)).unwrap_or_default();
        let mut log = SalvagedLog::read(disk, dir)?;
        let mut unreadable_entries = 0;
        let next_index = |last: Option<LogId>| last.map_or(0, |last| last.index + 1);
        // Entries that are not known to be committed are kept too: the lost voters may have committed them.
        for (index, entry) in log.entries.split_off(&next_index(last)) {
            unreadable_entries += index - next_index(last);
            last = Some(entry.log_id);
            match entry.payload {
                EntryPayload::Blank => {}
                EntryPayload::Normal(proposal) => proposal.0.iter().for_each(|command| drop(image.apply(command))),
                EntryPayload::Membership(members) => membership = Membership::new(last, members),
            }
        }
        let committed = Checkpoint::read(disk, dir)?.and_then(|checkpoint| checkpoint.committed).max(log.committed);
        unreadable_entries += next_index(committed).saturating_sub(next_index(last));
        let term = log.term.max(last.map_or(0, |last| last.leader_id.term));
        Ok(ReplayedMetadata { image, membership, last, term, unreadable_entries })
    }
}
