//! Moves a replica to another log directory of the same node (KIP-113).
//!
//! The request is recorded in the replica table, so it survives a restart. `log/future_log.rs` copies the files. The
//! table's update commits the move: a crash before it leaves the source current, and a crash after it the destination.
//! The next start deletes the other copy.

use tracing::warn;

use super::replica_table::ReplicaEntry;
use super::{DirSet, ReplicaKey};
use crate::error::StorageError;
use crate::log::PartitionLog;
use crate::log::future_log::FutureLog;

impl DirSet {
    /// Durably requests that each replica moves to the given directory. Naming its current directory cancels a move.
    /// Blocks on the disk.
    ///
    /// # Errors
    /// An I/O error in the metadata directory.
    pub fn request_moves(&self, moves: &[(ReplicaKey, usize)]) -> Result<(), StorageError> {
        self.update(|table| {
            for (key, position) in moves {
                let Some(entry) = table.replicas.get_mut(key) else { continue };
                let target = Some(self.dirs[*position].id).filter(|target| *target != entry.dir);
                if entry.target != target {
                    entry.outdated = std::mem::replace(&mut entry.target, target).or(entry.outdated);
                }
            }
        })?;
        Ok(())
    }

    /// The directory that a replica is being moved to.
    pub fn move_target(&self, key: ReplicaKey) -> Option<usize> {
        self.position_of(self.entry(key)?.target?)
    }

    /// The replicas that are to be moved, with their destinations.
    pub fn requested_moves(&self) -> Vec<(ReplicaKey, usize)> {
        let requested = |(key, entry): (&ReplicaKey, &ReplicaEntry)| Some((*key, self.position_of(entry.target?)?));
        self.snapshot().replicas.iter().filter_map(requested).collect()
    }

    /// Completes the copy of `log` and makes it the replica's log. `publish` gets the new log just before `log` is
    /// closed. Appends to `log` wait meanwhile. The caller must prevent the log's deletion and changes to its role, and
    /// to its requested move. Blocks on the disk.
    ///
    /// If the copy lacks more than `max_bytes`, as after a compaction, nothing changes and it is returned to catch up.
    ///
    /// # Errors
    /// The replica then stays in its directory.
    pub fn finish_move(
        &self,
        log: &PartitionLog,
        mut future: FutureLog,
        max_bytes: u64,
        publish: impl FnOnce(PartitionLog),
    ) -> Result<Option<FutureLog>, StorageError> {
        let (key, partition) = ((log.topic_id(), log.partition().index), log.partition());
        let dir = |position: Option<usize>| Some((self.dirs[position?].id, self.dirs[position?].log_dir()?));
        let (Some((source_id, source)), Some((target_id, target))) =
            (dir(self.dir_of(key)), dir(self.move_target(key)))
        else {
            return Err(StorageError::Closed);
        };
        let mut frozen = log.freeze()?;
        if frozen.missing_bytes(&future) > max_bytes {
            return Ok(Some(future));
        }
        let has_files = frozen.copy_remainder(&mut future)?;
        let moved = target.adopt_future_log(log, has_files.then_some(&future));
        let is_assigned_to = |id| self.entry(key).is_some_and(|entry| entry.dir == id);
        let discard_copy = || {
            if let Err(error) = target.delete_partition_dir(partition, is_assigned_to(target_id)) {
                warn!(%partition, %error, "failed to delete the copy of a replica; it is deleted at the next start");
            }
        };
        let moved = moved.inspect_err(|_| discard_copy())?;
        let entry = ReplicaEntry { dir: target_id, target: None, outdated: Some(source_id) };
        if let Err(failure) = self.update(|table| table.replicas.extend([(key, entry)])) {
            if failure.may_be_stored && self.rewrite().is_err() {
                // The next start may choose either copy, so they must stay identical.
                log.poison();
            } else {
                discard_copy();
            }
            return Err(failure.error);
        }
        frozen.hand_over(moved, publish);
        if let Err(error) = source.delete_partition_dir(partition, is_assigned_to(source_id)) {
            warn!(%partition, %error, "failed to delete the old copy of a moved replica; it is deleted at the next start");
        }
        Ok(None)
    }
}
