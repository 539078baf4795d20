//! Compares a replica's log with tiered storage, and uploads the records whose objects are lost.
//!
//! Every replica does this for itself, because each evicts for itself and so any of them may have the last copy. It
//! evicts nothing that a pending check has not reached (`broker/partition/src/tiering/backup_state.rs`).

use std::collections::BTreeMap;
use std::ops::Range;
use std::sync::Arc;
use std::time::Duration;

use archive::{Extent, ExtentCursor, Manifest, SliceKey};
use cluster::new_id;
use foundation::clock::stamp_ms;
use foundation::memory::blocking;
use foundation::mutex::lock;
use futures_util::{StreamExt, stream};
use partition::remote::{Activity, BLOCK_BYTES};
use partition::{Partition, PartitionKey, TierCheck};
use protocol::ErrorCode;
use state::cluster::{BackupChange, BackupCommit, PartitionBackup, PartitionId};
use tokio::task::spawn_blocking;
use tokio::time::{Instant, sleep};
use tracing::{debug, info};

use super::error::BackupError;
use super::log_reader::size_bytes;
use super::service::Backup;
use super::slices::{SLICES_PER_COMMIT, Uploader, committed, put_slice, read_slice};

const SCAN_INTERVAL: Duration = Duration::from_secs(1);
/// Each may hold a block in memory.
const CONCURRENT_CHECKS: usize = 4;
/// How long a follower leaves a repair to the leader.
const FOLLOWER_DELAY: Duration = Duration::from_secs(2);
/// A consumer that is stuck at damage keeps finding it, but starts a check of the partition only this often.
const READ_DAMAGE_INTERVAL: Duration = Duration::from_secs(60 * 60);
/// How often a repair is committed while the leader's own commits get ahead of it.
const COMMITS_MAX: usize = 10;

struct DamagedRecords {
    offsets: Range<i64>,
    /// The position after their last extent, which may end after them.
    end_position: u64,
}

pub(super) async fn run(backup: Arc<Backup>) {
    let (uploader, mut reported) = (&backup.uploader, BTreeMap::new());
    loop {
        sleep(SCAN_INTERVAL.min(backup.cluster.config().log_retention_check_interval)).await;
        report_read_damage(&backup, &mut reported).await;
        backup.remote.blocks.recheck_damaged_read(&backup.cluster.image()).await;
        let (requested, _) = *lock(&uploader.full_checks);
        let mut due = backup.cluster.partitions().all();
        due.retain(|partition| partition.tier().is_some() && partition.tier_check().is_some());
        let checks = stream::iter(0..due.len()).map(|index| check(uploader, &due[index]));
        let (mut results, mut problem) = (checks.buffer_unordered(CONCURRENT_CHECKS), None);
        while let Some(result) = results.next().await {
            match result {
                Ok(()) => {}
                Err(BackupError::Interrupted(reason)) => debug!(reason, "check of tiered storage interrupted"),
                Err(error) => problem = Some(format!("{error}; the unchecked records stay on disk")),
            }
        }
        backup.remote.problems.set(Activity::TierRepair, problem);
        lock(&uploader.full_checks).1 = requested;
    }
}

/// Has all replicas check the partitions in which this broker's consumers have found damage.
async fn report_read_damage(backup: &Backup, reported: &mut BTreeMap<PartitionKey, Instant>) {
    reported.retain(|_, at| at.elapsed() < READ_DAMAGE_INTERVAL);
    let mut keys = backup.remote.blocks.take_damaged();
    keys.retain(|key| !reported.contains_key(key));
    let partitions: Vec<_> = keys.iter().map(|&(topic_id, partition)| PartitionId { topic_id, partition }).collect();
    if !partitions.is_empty() && backup.check_tiers(Some(partitions), true).await.is_ok() {
        reported.extend(keys.into_iter().map(|key| (key, Instant::now())));
    }
}

impl Backup {
    /// Handles [`super::step::Request::CheckTiers`].
    pub(super) fn request_tier_checks(&self, wanted: Option<&[PartitionId]>, reads_records: bool) {
        let (image, partitions) = (self.cluster.image(), self.cluster.partitions());
        let tiered = image.partition_backups().filter(|(_, backup)| backup.is_tiered).map(|(id, _)| *id);
        for id in wanted.map_or_else(|| tiered.collect(), <[_]>::to_vec) {
            // This fails if the broker has no usable replica.
            if let Ok(replica) = partitions.replica_by_id(id.topic_id, id.partition) {
                replica.request_tier_check(reads_records);
            }
        }
        lock(&self.uploader.full_checks).0 += u64::from(wanted.is_none());
    }
}

impl Uploader {
    pub(super) fn has_pending_full_check(&self) -> bool {
        let (requested, ended) = *lock(&self.full_checks);
        ended < requested
    }
}

async fn check(uploader: &Uploader, partition: &Arc<Partition>) -> Result<(), BackupError> {
    let mut has_waited = false;
    while let (Some(check), Some(tier)) = (partition.tier_check(), partition.tier()) {
        let Some(damaged) = find_damage(uploader, partition, check, &tier).await? else { continue };
        partition.on_tier_damage_found();
        if !partition.is_leader() && !std::mem::replace(&mut has_waited, true) {
            sleep(FOLLOWER_DELAY).await;
            continue;
        }
        let next_offset = repair(uploader, partition, &tier, damaged).await?;
        partition.advance_tier_check(check, Some(next_offset));
        has_waited = false;
    }
    Ok(())
}

/// Advances the check to its end, or to the first damaged records that the log has. Returns as many of those as one repair
/// takes.
async fn find_damage(
    uploader: &Uploader,
    partition: &Partition,
    check: TierCheck,
    tier: &PartitionBackup,
) -> Result<Option<DamagedRecords>, BackupError> {
    let (archive, log) = (&uploader.remote.archive.with_empty_cache(), partition.log());
    let offsets = check.next_offset.max(log.log_start_offset())..tier.end_offset.min(log.log_end_offset());
    if !offsets.is_empty() {
        // With a wrong bucket or key, every object would look lost.
        uploader.bucket_check.generation().await?;
    }
    let blocks_max = SLICES_PER_COMMIT * uploader.slice_bytes / BLOCK_BYTES;
    let mut cursor = ExtentCursor::new(archive, tier, &offsets).without_salvage();
    let (mut damaged, mut intact) = (Vec::new(), None);
    while damaged.len() < blocks_max
        && let Some(extent) = cursor.find(|_| true).await?
    {
        let object = extent.object_bytes.filter(|_| !check.reads_records).map(|size| (extent.block.key.clone(), size));
        if !(object.is_some() && object == intact || archive.is_intact(&extent, check.reads_records).await?) {
            damaged.push(DamagedRecords { offsets: extent.offsets, end_position: extent.positions.end });
        } else if !damaged.is_empty() {
            break;
        } else if partition.advance_tier_check(check, Some(extent.offsets.end)) {
            intact = object;
        } else {
            return Ok(None);
        }
    }
    if damaged.is_empty() {
        partition.advance_tier_check(check, None);
    }
    Ok(damaged
        .into_iter()
        .reduce(|first, next| DamagedRecords { offsets: first.offsets.start..next.offsets.end, ..next }))
}

/// Uploads the first of the damaged `offsets` and commits them. Returns the offset at which the check continues.
async fn repair(
    uploader: &Uploader,
    partition: &Arc<Partition>,
    tier: &PartitionBackup,
    DamagedRecords { mut offsets, end_position }: DamagedRecords,
) -> Result<i64, BackupError> {
    let (generation, mut extents) = (uploader.bucket_check.generation().await?, Vec::<Extent>::new());
    // A damaged extent may start before the log does, so its position would make retention by size delete too early.
    // Counting back errs on the safe side, by what the log lacks.
    let count_back =
        |offset, position: u64| position.saturating_sub(size_bytes(partition, &(offsets.start..offset)) as u64);
    let start_position =
        blocking(|| count_back(tier.end_offset, tier.end_position).min(count_back(offsets.end, end_position)));
    // A replica that is out of sync learns of no further commits.
    offsets.end = offsets.end.min(partition.last_stable_offset().max(offsets.start + 1));
    let (_, point_number) = confirm_committed(uploader, partition, &offsets)?;
    let mut key = SliceKey {
        generation: &generation,
        partition: partition.id(),
        revision: tier.revision,
        offsets: offsets.clone(),
        point_number,
        random: new_id()?,
    };
    for _ in 0..SLICES_PER_COMMIT {
        let (slot, reader, range) = (uploader.acquire_slot().await, Arc::clone(partition), offsets.clone());
        let sizes = 0..uploader.slice_bytes;
        let blocks = spawn_blocking(move || read_slice(&reader, range, sizes, false)).await??;
        let Some(end_offset) = blocks.last().map(|last| last.offsets.end) else { break };
        (key.offsets, offsets.start) = (offsets.start..end_offset, end_offset);
        let (mut object, first_new) = (uploader.remote.archive.writer(key.to_string()), extents.len());
        uploader.encode(|| {
            for block in blocks {
                let position = extents.last().map_or(start_position, |last| last.positions.end);
                extents.push(block.write(&mut object, position, stamp_ms()));
            }
        });
        extents[first_new..].iter_mut().for_each(|extent| extent.object_bytes = Some(object.size_bytes() as u64));
        put_slice(Arc::clone(&uploader.remote), partition.key(), object, slot).await?;
    }
    let Some(first) = extents.first() else { return Ok(offsets.end) };
    for remaining in (0..COMMITS_MAX).rev() {
        match commit(uploader, partition, &key, &extents).await {
            Err(BackupError::Interrupted(_)) if remaining > 0 => {}
            committed => {
                committed?;
                break;
            }
        }
    }
    info!(%partition, first = first.offsets.start, last = offsets.start - 1, "uploaded records again that tiered storage had lost");
    Ok(offsets.start)
}

/// Returns the leader epoch and the last restore point number, if this replica is known to have the committed `offsets`.
fn confirm_committed(
    uploader: &Uploader,
    partition: &Partition,
    offsets: &Range<i64>,
) -> Result<(i32, u64), BackupError> {
    let (image, (topic_id, index)) = (uploader.cluster.image(), partition.key());
    let state = image.topic_by_id(topic_id).and_then(|topic| topic.partition(index));
    let last_epoch = partition.log().last_epoch();
    let state = state.filter(|state| {
        state.isr.contains(&uploader.cluster.node_id())
            || state.unclean_epoch.is_none_or(|epoch| (epoch..=state.leader_epoch).contains(&last_epoch))
    });
    let state =
        state.filter(|_| partition.last_stable_offset() >= offsets.end).ok_or(ErrorCode::REPLICA_NOT_AVAILABLE)?;
    Ok((state.leader_epoch, image.backup().map_or(0, |backup| backup.last_point_number)))
}

/// Replaces the partition's manifest with one that has `extents`. `slice` is the key of one of them.
async fn commit(
    uploader: &Uploader,
    partition: &Partition,
    slice: &SliceKey<'_>,
    extents: &[Extent],
) -> Result<(), BackupError> {
    let _lock = uploader.lock(partition).await;
    let (leader_epoch, point_number) = confirm_committed(uploader, partition, &slice.offsets)?;
    let current = committed(&uploader.cluster.image(), partition);
    let Some(stored) = current.manifest.clone().filter(|_| current.revision == slice.revision) else { return Ok(()) };
    let mut manifest = match uploader.load_manifest(&current).await {
        Err(error) if error.is_damage() => Manifest::replacing_damaged(&current, stamp_ms()),
        loaded => loaded?,
    };
    manifest.replace(stored.clone(), extents);
    // The first is a spare, because no slice leads to these extents.
    let key = SliceKey { offsets: current.end_offset..current.end_offset, point_number, ..slice.clone() };
    uploader.put_manifest(&key, &manifest).await?;
    let block = uploader.put_manifest(&key, &manifest).await?;
    let blocks = extents.iter().map(|extent| &extent.block).chain([&block]);
    let mut keys: Vec<String> = blocks.map(|block| block.key.to_string()).collect();
    keys.dedup();
    uploader.bucket_check.confirm_directory(slice.generation, &keys).await?;
    let backup = PartitionBackup { manifest: Some(block), ..(*current).clone() };
    let commit = BackupCommit {
        partition: partition.id(),
        leader_epoch,
        generation: slice.generation.to_owned(),
        previous_revision: current.revision,
        previous_manifest: Some(stored),
        backup,
    };
    Ok(uploader.cluster.change_backup(BackupChange::Commit(Box::new(commit))).await?)
}
