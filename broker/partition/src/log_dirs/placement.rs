//! Finds the replicas in the log directories at startup, and assigns directories to new replicas.

use std::sync::Arc;

use ordered::CollectOrdered;
use state::cluster::{Image, Topic};
use storage::dir_set::Replica;
use storage::{LogDir, StorageError, TopicPartition};
use tracing::{info, warn};

use crate::{LocalDir, PartitionKey, Partitions, RepairStage};

/// A partition of a topic in the image.
type PartitionRef<'a> = (&'a Arc<Topic>, i32);

fn replica((topic, index): PartitionRef<'_>) -> Replica {
    Replica { partition: TopicPartition { topic: Arc::clone(&topic.name), index }, topic_id: topic.id }
}

impl Partitions {
    /// Returns the logs to open at startup: those that have files, and those that should have. Sets aside the
    /// directories of deleted topics, and marks the replicas of offline directories. Blocks on the disk.
    pub(crate) fn find_existing_logs<'a>(&self, image: &'a Image) -> Result<Vec<PartitionRef<'a>>, StorageError> {
        let mut found = Vec::new();
        for dir in self.opened_dirs() {
            match self.resolve_journal_damage(dir).and_then(|()| scan(&dir.log_dir, image, self.node_id)) {
                Ok(in_dir) => found.push((dir, in_dir)),
                Err(error) => self.dir_set.fail_at_startup(dir.position, error)?,
            }
        }
        if self.dir_set.tracks_replicas() {
            let scanned = found.iter().flat_map(|(_, in_dir)| in_dir).copied();
            let replicas = self.local_replicas(image).chain(scanned).map(replica);
            let replicas: Vec<Replica> = replicas.collect_set().into_iter().collect();
            self.dir_set.reconcile(&replicas, &|path| self.config().log_dirs.is_cordoned(path))?;
            self.remove_deleted();
        }
        let mut existing = Vec::new();
        for (dir, mut found) in found.into_iter().filter(|(dir, _)| self.dir_at(dir.position).is_some()) {
            found.retain(|(topic, index)| self.dir_set.dir_of((topic.id, *index)) == Some(dir.position));
            match self.missing_logs(dir, image, &found) {
                // Open the missing logs anyway, because the failure to open them reports the loss.
                Ok(missing) => existing.extend(missing.into_iter().chain(found)),
                Err(error) => self.dir_set.fail_at_startup(dir.position, error)?,
            }
        }
        let keys = self.local_replicas(image).map(|(topic, index)| (topic.id, index));
        for key in keys.filter(|key| self.dir_of(*key).is_none()) {
            self.offline.insert(key, RepairStage::DirOffline);
        }
        Ok(existing)
    }

    /// Returns the replicas that `dir` should have and that are not among `found`.
    fn missing_logs<'a>(
        &self,
        dir: &LocalDir,
        image: &'a Image,
        found: &[PartitionRef<'_>],
    ) -> Result<Vec<PartitionRef<'a>>, StorageError> {
        let present = found.iter().map(|found| replica(*found).partition).collect_set();
        let mut logs = Vec::new();
        for missing in dir.log_dir.missing_partitions(&present) {
            let index = missing.partition.index;
            let belongs_here = |topic: &&Arc<Topic>| {
                missing.topic_id.is_none_or(|id| id == topic.id)
                    && topic.partition(index).is_some_and(|state| state.replicas.contains(&self.node_id))
                    && self.dir_set.dir_of((topic.id, index)) == Some(dir.position)
            };
            match image.topic(&missing.partition.topic).filter(belongs_here) {
                Some(topic) => logs.push((topic, index)),
                None => dir.log_dir.remove_missing_entries(&missing.partition),
            }
        }
        dir.log_dir.apply_consent_for_missing(logs.iter().map(|log| replica(*log).partition))?;
        Ok(logs)
    }

    fn local_replicas<'a>(&self, image: &'a Image) -> impl Iterator<Item = PartitionRef<'a>> {
        let node_id = self.node_id;
        image.topics().flat_map(move |topic| {
            let local = (0..).zip(&topic.partitions).filter(move |(_, state)| state.replicas.contains(&node_id));
            local.map(move |(index, _)| (topic, index))
        })
    }

    /// Durably assigns a directory to each new replica of this broker, and forgets the replicas that are gone. Blocks
    /// on the disk.
    pub(crate) fn place_replicas(&self, image: &Image) -> Result<(), StorageError> {
        if !self.dir_set.tracks_replicas() {
            return Ok(());
        }
        let is_new = |(topic, index): &PartitionRef<'_>| self.dir_set.dir_of((topic.id, *index)).is_none();
        let new: Vec<Replica> = self.local_replicas(image).filter(is_new).map(replica).collect();
        let is_hosted = |(id, index): PartitionKey| {
            let state = image.topic_by_id(id).and_then(|topic| topic.partition(index));
            state.is_some_and(|state| state.replicas.contains(&self.node_id))
        };
        self.dir_set.place(&new, &is_hosted, &|path| self.config().log_dirs.is_cordoned(path))
    }

    /// Returns the directory in which to open a log, assigning one if necessary.
    pub(crate) fn dir_for_opening(&self, topic: &Arc<Topic>, index: i32) -> Result<&Arc<LocalDir>, StorageError> {
        let key = (topic.id, index);
        if self.dir_set.dir_of(key).is_none() {
            let is_cordoned = |path: &_| self.config().log_dirs.is_cordoned(path);
            self.dir_set.place(&[replica((topic, index))], &|_| true, &is_cordoned)?;
        }
        self.dir_of(key).ok_or(StorageError::Closed)
    }

    /// Whether the directory of a replica rejects writes.
    pub fn is_dir_offline(&self, key: PartitionKey) -> bool {
        self.dir_set.dir_of(key).is_some_and(|position| !self.dir_set.dirs()[position].is_online())
    }
}

/// Returns the partitions in `log_dir` that belong to a topic of the image, and sets the others aside.
fn scan<'a>(log_dir: &LogDir, image: &'a Image, node_id: i32) -> Result<Vec<PartitionRef<'a>>, StorageError> {
    let mut known = Vec::new();
    for found in log_dir.partitions()? {
        let partition = &found.partition;
        let topic = found.topic_id.and_then(|id| image.topic_by_id(id));
        // A replica that is out of sync may have missed the deletion of an earlier topic, whose records must not get this ID.
        if topic.is_none()
            && let Some(namesake) = image.topic(&partition.topic)
            && namesake.partition(partition.index).is_some_and(|state| state.may_have_only_copy(node_id))
            && let Some((dir, log_start)) = log_dir.set_aside_unidentified(&found, namesake.id)?
        {
            warn!(
                %partition, dir = %dir.display(), log_start,
                "partition directory set aside: its topic ID is damaged; if it is this topic's and no other replica has its \
                 records, stop the broker and rename it back; if the partition then starts before log_start, purge it again"
            );
            continue;
        }
        match topic.filter(|topic| *topic.name == *partition.topic && topic.partition(partition.index).is_some()) {
            Some(topic) => known.push((topic, partition.index)),
            None => match log_dir.set_aside(partition)? {
                Some(dir) => warn!(
                    %partition, dir = %dir.display(),
                    "stray partition directory set aside: it belongs to no topic; remove it if you do not need its \
                     records"
                ),
                None => info!(%partition, "deleting an empty stray partition directory: it belongs to no topic"),
            },
        }
    }
    Ok(known)
}
