//! `ottla cluster recover`: restarts a cluster from one data directory, offline.
//!
//! The readable metadata becomes a new snapshot in which this node is the only voter. The directory gets a new
//! `RecoveryId`, which fences the other members. Nothing is deleted, and an interrupted recovery can be run again.

use ordered::{CollectOrdered, OrderBy};
use std::collections::{BTreeMap, BTreeSet};
use std::path::{Path, PathBuf};

use openraft::CommittedLeaderId;
use state::cluster::{Image, RecoveryOutcome};
use storage::dir_set::StoppedNode;
use storage::salvage::{self, PartitionPlan};
use storage::{Disk, StorageError, file_io};

use crate::clock::wall_ms;
use crate::config::{JOINED_FILE, METADATA_DIR};
use crate::data_dir::{self, DirectoryLock};
use crate::data_dir_state::NodeState;
use crate::error::RaftError;
use crate::meta_properties::{MetaProperties, RecoveryId, random_uuid};
use crate::quarantine::set_aside;
use crate::replayed_metadata::ReplayedMetadata;
use crate::transport::peer_positions;
use crate::types::{LogId, Member, Membership, Vote, is_dynamic, node_id};
use crate::{format_1, format_version, snapshot, wal};

/// What a recovery from one data directory keeps and may lose.
#[derive(Clone, Debug)]
pub struct RecoveryPlan {
    /// The cluster id, which does not change.
    pub cluster_id: String,
    /// The node that becomes the only voter.
    pub node_id: i32,
    /// The node ids of the other quorum members, which the recovery fences.
    pub fenced: Vec<i32>,
    /// The index of the last metadata entry that is kept.
    pub last_entry: u64,
    /// The number of metadata entries that are known to have existed but cannot be read.
    pub unreadable_entries: u64,
    /// Every partition of the cluster.
    pub partitions: Vec<RecoveredPartition>,
    /// Partition directories whose topic is not in the recovered metadata. The broker moves them aside.
    pub orphaned_dirs: Vec<String>,
    /// The new location of the old metadata log, once the recovery has been executed.
    pub old_metadata: Option<PathBuf>,
}

/// One partition in a [`RecoveryPlan`].
#[derive(Clone, Debug)]
pub struct RecoveredPartition {
    /// The topic's name.
    pub topic: String,
    /// The partition's index.
    pub partition: i32,
    /// The broker ids of the replicas.
    pub replicas: Vec<i32>,
    /// Whether this node becomes the partition's leader.
    pub outcome: RecoveryOutcome,
    /// The first offset that this directory keeps.
    pub start_offset: i64,
    /// The offset after the last record that this directory keeps.
    pub end_offset: i64,
    /// The offset that the log is known to have reached before the failure. If it is above `end_offset`, the records in
    /// between are missing from this directory.
    pub known_end_offset: i64,
    /// Bytes that are damaged or out of sequence, and are moved out of the log.
    pub set_aside_bytes: u64,
}

/// Reports what [`recover`] would do, and changes nothing.
///
/// # Errors
/// If a directory is in use, missing or another node's, or `data_dir` has no readable metadata.
pub fn plan_recovery(disk: &dyn Disk, data_dir: &Path, other_dirs: &[PathBuf]) -> Result<RecoveryPlan, RaftError> {
    let metadata = SalvagedMetadata::read(disk, data_dir, other_dirs)?;
    Ok(metadata.plan(metadata.in_each_dir(disk, salvage::plan)?))
}

/// Makes the node whose metadata is in `data_dir` the only voter of its cluster. `other_dirs` are the node's other log
/// directories. They may be omitted if all directories are where the node last used them.
///
/// # Errors
/// See [`plan_recovery`]. Also fails on I/O errors.
pub fn recover(disk: &dyn Disk, data_dir: &Path, other_dirs: &[PathBuf]) -> Result<RecoveryPlan, RaftError> {
    let metadata = SalvagedMetadata::read(disk, data_dir, other_dirs)?;
    if format_version::check(disk, data_dir)? == Some(format_version::V1) {
        format_1::discard_outdated_files(disk, data_dir)?;
    }
    crate::BrokerEpochMarker::of(disk, data_dir).remove()?;
    let plan = metadata.plan(metadata.in_each_dir(disk, salvage::apply)?);
    Ok(RecoveryPlan { old_metadata: Some(metadata.rewrite(disk, data_dir)?), ..plan })
}

/// Everything that is readable in `ottla-metadata`, and the node's directories, all of which are locked.
struct SalvagedMetadata {
    meta: MetaProperties,
    image: Image,
    membership: Membership,
    last: LogId,
    term: u64,
    unreadable_entries: u64,
    dirs: Vec<PathBuf>,
    _locks: Vec<DirectoryLock>,
}

impl SalvagedMetadata {
    fn read(disk: &dyn Disk, data_dir: &Path, other_dirs: &[PathBuf]) -> Result<SalvagedMetadata, RaftError> {
        let dir = data_dir.join(METADATA_DIR);
        let mismatch = |reason: &str| RaftError::Mismatch { path: data_dir.to_owned(), reason: reason.to_owned() };
        if disk.list(&dir).is_err() {
            return Err(mismatch(&format!("{METADATA_DIR} not found: specify the directory of log.dirs that has it")));
        }
        let lock = data_dir::lock(disk, &dir)?;
        format_version::check(disk, data_dir)?;
        let (file, copy) = (MetaProperties::read_any(disk, data_dir)?, NodeState::read(disk, data_dir)?);
        // Ignore the identity in `node.state` if it names another node than `meta.properties` does: the metadata
        // directory may have been copied from that node.
        let copy =
            copy.map(|state| state.meta).filter(|copy| file.as_ref().is_none_or(|file| file.node_id == copy.node_id));
        let meta =
            copy.or(file).ok_or_else(|| mismatch("meta.properties is missing or damaged: restore it from a backup"))?;

        let ReplayedMetadata { image, membership, last, term, unreadable_entries } =
            ReplayedMetadata::read(disk, &dir)?;
        let last = last
            .ok_or_else(|| mismatch("the directory has no readable metadata: recover from another node's directory"))?;
        let node = StoppedNode {
            metadata_dir: data_dir,
            other_dirs,
            cluster_id: &meta.cluster_id,
            node_id: meta.node_id,
            directory_id: meta.directory_id,
        };
        let mut dirs = node.other_log_dirs(disk)?;
        dirs.push(data_dir.to_owned());
        let locks = dirs.iter().map(|dir| data_dir::lock(disk, dir)).chain([Ok(lock)]).collect::<Result<_, _>>()?;
        Ok(SalvagedMetadata { meta, image, membership, last, term, unreadable_entries, dirs, _locks: locks })
    }

    /// Runs a salvage step in each of the node's directories.
    fn in_each_dir(
        &self,
        disk: &dyn Disk,
        step: fn(&dyn Disk, &Path) -> Result<Vec<PartitionPlan>, StorageError>,
    ) -> Result<Vec<PartitionPlan>, StorageError> {
        let mut logs = Vec::new();
        for dir in &self.dirs {
            logs.extend(step(disk, dir)?);
        }
        // A directory can still list a partition that has moved. Put the longest log last, so that the plan shows it.
        logs.order_by_key(|log| log.end_offset);
        Ok(logs)
    }

    fn voters(&self) -> BTreeSet<i32> {
        self.membership.voter_ids().map(node_id).collect_set()
    }

    fn plan(&self, logs: Vec<PartitionPlan>) -> RecoveryPlan {
        let (own_id, voters) = (self.meta.node_id, self.voters());
        let mut logs: BTreeMap<String, PartitionPlan> =
            logs.into_iter().map(|log| (log.partition.to_string(), log)).collect_map();
        let mut partitions = Vec::new();
        for topic in self.image.topics() {
            for (partition, state) in (0..).zip(&topic.partitions) {
                let name = format!("{}-{partition}", topic.name);
                // Use the log on disk only if it has this topic's id or is empty. A log with another topic id belongs
                // to an earlier or later topic of the same name.
                let is_same_topic =
                    logs.get(&name).is_some_and(|log| log.topic_id == Some(topic.id) || log.end_offset == 0);
                let log = if is_same_topic { logs.remove(&name) } else { None };
                let set_aside = log.iter().flat_map(|log| &log.set_aside).filter(|part| part.is_part_of_log());
                partitions.push(RecoveredPartition {
                    topic: topic.name.to_string(),
                    partition,
                    replicas: state.replicas.clone(),
                    outcome: state.recovery_outcome(own_id, &voters),
                    start_offset: log.as_ref().map_or(0, |log| log.first_offset),
                    end_offset: log.as_ref().map_or(0, |log| log.end_offset),
                    known_end_offset: log.as_ref().map_or(0, |log| log.claimed_offset.max(log.end_offset)),
                    set_aside_bytes: set_aside.map(|part| part.bytes).sum(),
                });
            }
        }
        let members: BTreeSet<i32> = self.membership.nodes().map(|(_, member)| member.node_id).collect_set();
        RecoveryPlan {
            cluster_id: self.meta.cluster_id.clone(),
            node_id: own_id,
            fenced: members.into_iter().filter(|id| *id != own_id).collect(),
            last_entry: self.last.index,
            unreadable_entries: self.unreadable_entries,
            partitions,
            orphaned_dirs: logs.into_iter().filter(|(_, log)| log.end_offset > 0).map(|(name, _)| name).collect(),
            old_metadata: None,
        }
    }

    /// Replaces the log with a recovery snapshot. Returns the directory that the old log was moved to.
    fn rewrite(mut self, disk: &dyn Disk, data_dir: &Path) -> Result<PathBuf, RaftError> {
        let (dir, id, voters) = (data_dir.join(METADATA_DIR), self.meta.raft_id(), self.voters());
        // Write the new recovery id first, so that the rewritten log never appears under the old id.
        self.meta.recovery = RecoveryId { count: self.meta.recovery.count + 1, id: random_uuid()?.to_string() };
        NodeState::restored(self.meta.clone()).write(disk, data_dir)?;
        data_dir::write_identity_locked(disk, data_dir, &self.meta)?;

        self.image.recover(self.meta.node_id, &voters, wall_ms());
        let own_member = self.membership.nodes().find(|(_, member)| member.node_id == self.meta.node_id);
        let member = Member {
            node_id: self.meta.node_id,
            directory_id: self.meta.member_id().to_string(),
            address: own_member.and_then(|(_, member)| member.address.clone()),
            is_dynamic: is_dynamic(&self.membership),
            is_demoted: false,
        };
        let last = LogId::new(CommittedLeaderId::new(self.term + 1, id), self.last.index + 1);
        let meta = snapshot::of_only_voter(id, member, last);
        // Write the snapshot before moving the old log, so that one of the two is always in place.
        let snapshot = snapshot::write_without_cleanup(disk, &dir, &meta, &self.image)
            .map_err(RaftError::io("write a snapshot to", &dir))?;
        let old_log_dir = set_aside(disk, &dir, Some(&snapshot))?;
        wal::create_after(disk, &dir, Vote::new(self.term + 1, id), last)?;
        for path in [dir.join(peer_positions::FILE_NAME), data_dir.join(JOINED_FILE)] {
            file_io::remove_if_exists(disk, &path).map_err(RaftError::io("remove", &path))?;
        }
        NodeState::intact(self.meta).write(disk, data_dir)?;
        Ok(old_log_dir)
    }
}
