//! Compares the replica table with the directories at startup, so that each replica has one directory and at most one
//! copy.

use std::collections::BTreeMap;
use std::path::Path;
use std::sync::atomic::Ordering;

use tracing::{info, warn};

use super::replica_table::{ReplicaEntry, ReplicaTable, absolute};
use super::{DirSet, Placer, Replica};
use crate::error::StorageError;
use crate::log_dir::LogDir;

/// The changes to the directories that go with the new table, by directory.
#[derive(Default)]
struct Changes<'a> {
    /// Replicas whose directory is gone. Their new directory must report them as missing.
    lost: BTreeMap<usize, Vec<&'a Replica>>,
    /// Copies that a move left behind.
    outdated: Vec<(usize, &'a Replica)>,
    /// Other surplus copies, which are kept for the operator.
    stray: Vec<(usize, &'a Replica)>,
}

impl Changes<'_> {
    /// Makes the changes that concern `dir`, which is at `position` in `log.dirs`.
    fn apply(
        &self,
        position: usize,
        dir: &LogDir,
        is_assigned_here: impl Fn(&Replica) -> bool,
    ) -> Result<(), StorageError> {
        dir.remove_future_logs()?;
        for (_, replica) in self.outdated.iter().filter(|(at, _)| *at == position) {
            let partition = &replica.partition;
            info!(%partition, dir = %dir.path().display(), "deleting the copy that an interrupted move left behind");
            dir.delete_partition_dir(partition, is_assigned_here(replica))?;
        }
        for (_, Replica { partition, .. }) in self.stray.iter().filter(|(at, _)| *at == position) {
            if let Some(aside) = dir.set_aside(partition)? {
                warn!(
                    %partition, dir = %aside.display(),
                    "stray partition directory set aside: the replica belongs to another log directory; remove it \
                     if you do not need its records"
                );
            }
        }
        if let Some(lost) = self.lost.get(&position) {
            warn!(
                replicas = lost.len(), new_dir = %dir.path().display(),
                "replicas lost: their log directory was replaced or removed from log.dirs"
            );
            dir.record_missing(lost.iter().map(|replica| (&replica.partition, replica.topic_id)))?;
        }
        Ok(())
    }
}

impl DirSet {
    /// Gives each of `replicas` one directory and removes its other copies. A replica whose directory was replaced or
    /// is no longer listed gets another one, in which [`crate::LogDir::is_missing`] reports it. A directory that fails
    /// goes offline. Call this before opening any log. Blocks on the disk.
    ///
    /// # Errors
    /// An I/O error in a directory that the node cannot start without, or a partition that is in two directories of
    /// which the table names neither.
    pub fn reconcile(&self, replicas: &[Replica], is_cordoned: &dyn Fn(&Path) -> bool) -> Result<(), StorageError> {
        let Some(stored) = &self.table else { return Ok(()) };
        let (mut table, mut changes) = ((*self.snapshot()).clone(), Changes::default());
        let mut homeless = Vec::new();
        for replica in replicas {
            match self.locate(replica, &mut changes)? {
                Some(entry) => table.replicas.extend([(replica.key(), entry)]),
                None => homeless.push(replica),
            }
        }
        // If the table was lost, any replica may have been in a directory that is gone too.
        let may_have_lost_any =
            !stored.exists.load(Ordering::Acquire) && table.dirs.keys().any(|id| self.position_of(*id).is_none());
        let mut placer = Placer::new(self, &table, is_cordoned);
        for replica in homeless {
            let old = self.entry(replica.key());
            let old_path = old.and_then(|old| table.dirs.get(&old.dir)).map(|record| &record.path);
            let chosen = placer.choose(self.dirs.iter().position(|dir| Some(&absolute(&dir.path)) == old_path));
            if old.is_some() || may_have_lost_any {
                changes.lost.entry(chosen).or_default().push(replica);
            }
            let outdated = old.and_then(|old| old.target.or(old.outdated));
            table.replicas.insert(replica.key(), ReplicaEntry { outdated, ..ReplicaEntry::new(self.dirs[chosen].id) });
        }
        // The table forgets the losses and the outdated copies, so the directories must change first.
        let opened_count = self.opened().count();
        let home = |replica: &Replica| self.position_of(table.replicas.get(&replica.key())?.dir);
        self.prepare_each(|position, dir| changes.apply(position, dir, |replica| home(replica) == Some(position)))?;
        if self.opened().count() < opened_count {
            // The new table may rely on changes that failed, so start over without their directory.
            return self.reconcile(replicas, is_cordoned);
        }
        self.remove_stale_references(&mut table);
        self.update(|stored| *stored = table)?;
        stored.labels.write_to_metadata_dir(&stored.fail_stop_disk(), &stored.metadata_dir, &self.snapshot())
    }

    /// Whether [`DirSet::reconcile`] may take the replica from one of the directories at `positions`, or cannot tell
    /// where it was. Blocks on the disk.
    pub fn may_be_in(&self, replica: &Replica, positions: &[usize]) -> bool {
        let holds = |position: &usize| {
            self.dirs[*position].log_dir().is_some_and(|dir| dir.holds(&replica.partition, replica.topic_id))
        };
        positions.iter().any(holds)
            || match self.dir_of(replica.key()) {
                Some(home) => positions.contains(&home),
                None => !self.opened().any(|(position, _)| holds(&position)),
            }
    }

    /// Returns the replica's new entry, or `None` if no listed directory has ever held it.
    fn locate<'a>(
        &self,
        replica: &'a Replica,
        changes: &mut Changes<'a>,
    ) -> Result<Option<ReplicaEntry>, StorageError> {
        let (entry, Replica { partition, topic_id }) = (self.entry(replica.key()), replica);
        let home = entry.and_then(|entry| self.position_of(entry.dir));
        let holders = self.opened().filter(|(_, dir)| dir.holds(partition, *topic_id)).map(|(position, _)| position);
        let is_outdated = |position: &usize| {
            let id = self.dirs[*position].id;
            entry.is_some_and(|entry| entry.dir != id && [entry.target, entry.outdated].contains(&Some(id)))
        };
        let (outdated, copies): (Vec<usize>, Vec<usize>) = holders.partition(is_outdated);
        let chosen = match (home, &copies[..]) {
            (Some(home), _) if copies.contains(&home) || self.dirs[home].log_dir().is_none() => Some(home),
            (_, []) => home.or_else(|| {
                self.opened().find(|(_, dir)| dir.is_missing(partition, *topic_id)).map(|(position, _)| position)
            }),
            (_, [only]) => {
                if let Some(dir) = self.dirs[*only].log_dir().filter(|_| entry.is_some()) {
                    warn!(%partition, dir = %dir.path().display(), "replica found in another log directory; using it");
                    dir.require_recovery(partition);
                }
                Some(*only)
            }
            (_, [first, second, ..]) => {
                let first = self.dirs[*first].path.display();
                let reason =
                    format!("partition {partition} is also in {first}; move the outdated copy out of log.dirs");
                return Err(StorageError::UnusableDir { path: self.dirs[*second].path.clone(), reason });
            }
        };
        let has_current_copy = chosen.is_some_and(|chosen| copies.contains(&chosen));
        let removed = if has_current_copy { &mut changes.outdated } else { &mut changes.stray };
        removed.extend(outdated.into_iter().map(|position| (position, replica)));
        changes.stray.extend(copies.into_iter().filter(|copy| Some(*copy) != chosen).map(|copy| (copy, replica)));
        Ok(chosen.map(|chosen| match entry.filter(|_| Some(chosen) == home) {
            Some(entry) => entry,
            None => ReplicaEntry::new(self.dirs[chosen].id),
        }))
    }

    /// Drops the directories that are no longer listed, the moves to them, and the outdated copies that are gone now.
    fn remove_stale_references(&self, table: &mut ReplicaTable) {
        table.dirs.retain(|id, _| self.position_of(*id).is_some());
        for entry in table.replicas.values_mut() {
            entry
                .outdated
                .take_if(|id| self.position_of(*id).is_some_and(|position| self.dirs[position].log_dir().is_some()));
            if entry.target.is_some_and(|target| self.position_of(target).is_none()) {
                entry.outdated = entry.target.take();
            }
        }
    }
}
