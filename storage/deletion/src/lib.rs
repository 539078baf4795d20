//! Every reason for which Ottla destroys data, and the condition under which that is safe.
//!
//! Code that truncates or deletes builds a [`Deletion`] from the current state, and goes ahead only if it
//! [is safe](Deletion::is_safe). `cargo xtask tidy` rejects a deletion that bypasses the gates, which are
//! `broker/partition/src/deletion.rs` for logs, `storage/src/removal.rs` for files and `storage/backup/archive/src/removal.rs` for
//! objects.

#![allow(missing_docs, reason = "the variants' comments and their rules explain the fields")]

use std::path::Path;

/// A reason to destroy data, with the facts that decide whether it holds. Records go `below` or `from` an offset.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Deletion<'a> {
    /// A client has sent DeleteRecords.
    Requested { below: i64, high_watermark: i64, is_internal: bool },
    /// The records exceed the topic's retention. Those from `kept_from` on wait for a restore point.
    Expired { below: i64, high_watermark: i64, is_leader: bool, has_delete_policy: bool, kept_from: i64 },
    /// The source of a mirrored partition has the same history, and has deleted the records below `source_start`.
    Mirrored { below: i64, high_watermark: i64, source_start: i64, is_mirrored: bool, is_protected: bool },
    /// The directory exceeds its total size limit.
    OverTotalSize { below: i64, high_watermark: i64, has_delete_policy: bool, is_internal: bool },
    /// The records stay in tiered storage, where they have been found up to `uploaded_below`.
    Evicted { below: i64, high_watermark: i64, uploaded_below: i64 },
    /// The leader, an earlier leader, the metadata or another rule has already deleted the records below `deleted_below`.
    Repeated { below: i64, deleted_below: i64 },
    /// Compaction has rewritten the segments, or a damaged replica has fetched them again.
    Rewritten { below: i64, high_watermark: i64 },
    /// The leader lacks the records. Only an unclean election, or a cluster too old to record one, gives up committed ones.
    Diverged { from: i64, high_watermark: i64, is_follower: bool, may_be_unclean: bool, is_empty: bool },
    /// The whole log lies before the first offset that its leader or its restore point has.
    Overtaken { source_start: i64, log_end: i64 },
    /// A new leader's log lacks records that are in tiered storage, or has others in their place. `epoch` is that of its record
    /// before the tiered end.
    BehindTier { log_end: i64, tiered_end: i64, epoch: Option<i32>, tiered_epoch: Option<i32> },
    /// The topic was deleted, or the replica has moved to another broker or directory.
    Unassigned { is_assigned_here: bool },
    /// A partition directory belongs to no topic. A name is reused only after its topic was deleted.
    Stray { may_have_records: bool, is_name_reused: bool },
    /// The metadata leader has other entries from this index on.
    MetadataConflict { from: u64, committed: Option<u64> },
    /// The operator removes Kafka's files after their import. They have changed if Kafka has run since.
    Imported { has_changed: bool, accepts_loss: bool },

    /// An index, a checkpoint, a marker, a temporary file, or a segment that another rule has renamed for deletion.
    NoRecords { path: &'a Path },
    /// A directory that another rule has renamed for deletion.
    Renamed { path: &'a Path },
    /// A copy that was never put to use, and whose original is still there.
    UnfinishedCopy { path: &'a Path },
    /// Bytes or offsets that no reader can have seen: they are unwritten, torn or unreadable.
    BeyondEnd { from: u64, end: u64 },
    /// The segment at `base` is part of a compacted one whose replacement was interrupted.
    Swapped { base: i64, new_base: i64, new_end: i64 },
    /// The journal's entries are durable in their segments up to the position `tail`.
    EmptyJournal { tail: u64, head: u64 },
    /// A metadata file, a restore point or a copy for the operator that has successors.
    Superseded { newer_count: usize },
    /// The damaged log of a replica that is in sync again, or has moved away. The ISR is current if the controller has just
    /// confirmed the metadata.
    Repaired { is_replaced: bool, in_sync_replicas: usize, is_isr_current: bool },
    /// The tail of a damaged log's segment is durable in a new segment.
    Split { removed_bytes: u64, copied_bytes: u64 },

    /// A slice whose revision and end offset the oldest restore point has left behind.
    ExpiredSlice { end: (u32, i64), oldest_start: (u32, i64), is_inherited: bool },
    /// An object that was written for the restore point `point`. Restore points or descendants may still use it.
    ExpiredObject { point: u64, oldest_point: u64, is_used: bool },
    /// What its writer has given up or only wrote as a test, or an object of a generation that the operator has deleted.
    Abandoned { is_used: bool },
}

impl Deletion<'_> {
    /// Whether no acknowledged data is lost that the user still wants.
    pub fn is_safe(&self) -> bool {
        use Deletion::*;
        match *self {
            Requested { below, high_watermark, is_internal } => below <= high_watermark && !is_internal,
            Expired { below, high_watermark, is_leader, has_delete_policy, kept_from } => {
                below <= high_watermark && below <= kept_from && is_leader && has_delete_policy
            }
            Mirrored { below, high_watermark, source_start, is_mirrored, is_protected } => {
                below <= high_watermark && below <= source_start && is_mirrored && !is_protected
            }
            OverTotalSize { below, high_watermark, has_delete_policy, is_internal } => {
                below <= high_watermark && has_delete_policy && !is_internal
            }
            Evicted { below, high_watermark, uploaded_below } => below <= high_watermark && below <= uploaded_below,
            Repeated { below, deleted_below } => below <= deleted_below,
            Rewritten { below, high_watermark } => below <= high_watermark,
            Diverged { from, high_watermark, is_follower, may_be_unclean, is_empty } => {
                is_follower && (from >= high_watermark || may_be_unclean || is_empty)
            }
            Overtaken { source_start, log_end } => log_end <= source_start,
            BehindTier { log_end, tiered_end, epoch, tiered_epoch } => {
                log_end < tiered_end || tiered_epoch.is_some() && epoch != tiered_epoch
            }
            Unassigned { is_assigned_here } => !is_assigned_here,
            Stray { may_have_records, is_name_reused } => !may_have_records || is_name_reused,
            MetadataConflict { from, committed } => Some(from) > committed,
            Imported { has_changed, accepts_loss } => !has_changed || accepts_loss,

            NoRecords { path } => !holds_records(name(path)),
            Renamed { path } => name(path).ends_with("-delete"),
            UnfinishedCopy { path } => {
                let is_future = |path: &Path| name(path).ends_with("-future");
                is_future(path) || path.parent().is_some_and(is_future) || name(path).ends_with(".log.swap")
            }
            BeyondEnd { from, end } => from >= end,
            Swapped { base, new_base, new_end } => base == new_base || (new_base..new_end).contains(&base),
            EmptyJournal { tail, head } => tail >= head,
            Superseded { newer_count } => newer_count > 0,
            Repaired { is_replaced, in_sync_replicas, is_isr_current } => {
                is_replaced && in_sync_replicas >= 2 && is_isr_current
            }
            Split { removed_bytes, copied_bytes } => removed_bytes <= copied_bytes,

            ExpiredSlice { end, oldest_start, is_inherited } => end <= oldest_start && !is_inherited,
            ExpiredObject { point, oldest_point, is_used } => point < oldest_point && !is_used,
            Abandoned { is_used } => !is_used,
        }
    }
}

/// Whether a file of this name is a segment, or a file of the metadata log or one of its snapshots.
fn holds_records(name: &str) -> bool {
    let stem = name.strip_suffix(".log").or_else(|| name.strip_suffix(".log.swap"));
    let is_numbered = |stem: &str| stem.trim_start_matches("wal-").parse::<u64>().is_ok();
    stem.is_some_and(is_numbered) || name.starts_with("snapshot-") && name.ends_with(".snapshot")
}

fn name(path: &Path) -> &str {
    path.file_name().and_then(|name| name.to_str()).unwrap_or_default()
}

#[cfg(test)]
mod tests;
