//! Uploads a leader's stable records as slices, and commits them to the metadata.
//!
//! Slices are cut by offset instead of by segment, so any replica can continue after a failover. A slice whose commit is
//! rejected is never referenced, and is deleted when its offsets expire.

use std::collections::HashMap;
use std::ops::Range;
use std::sync::{Arc, Mutex, Weak};

use archive::{ArchiveError, Document, Manifest, NewBlock, ObjectWriter, SliceKey};
use cluster::{Cluster, new_id};
use foundation::clock::{stamp_ms, wall_ms};
use foundation::memory::blocking;
use foundation::mutex::lock;
use partition::remote::{BLOCK_BYTES, RemoteCounter, RemoteStorage};
use partition::{Partition, PartitionKey, flush_all};
use state::cluster::{BackupChange, BackupCommit, BlockRef, Image, PartitionBackup};
use tokio::sync::{OwnedMutexGuard, OwnedSemaphorePermit, Semaphore};
use tokio::task::{JoinSet, spawn_blocking};
use tracing::{error, info, warn};

use super::bucket_check::BucketCheck;
use super::error::BackupError;
use super::log_reader::{read_block, read_failure, size_bytes};

const SLICE_MAX_BYTES: usize = 8 << 20;
pub(super) const SLICES_PER_COMMIT: usize = 8;

/// How much of a log to upload.
#[derive(Clone, Copy)]
pub(super) struct UploadGoal {
    /// Must not exceed the last stable offset.
    pub(super) end_offset: i64,
    /// A remainder below this size is left for later.
    pub(super) min_bytes: usize,
}

pub(super) struct Uploader {
    pub(super) cluster: Arc<Cluster>,
    pub(super) remote: Arc<RemoteStorage>,
    pub(super) slice_bytes: usize,
    /// One permit for each slice in memory.
    slots: Arc<Semaphore>,
    /// Serializes the uploads of each partition.
    locks: Mutex<HashMap<PartitionKey, Weak<tokio::sync::Mutex<()>>>>,
    pub(super) bucket_check: BucketCheck,
    /// How many checks of all tiered partitions have been requested, and how many of them have ended.
    pub(super) full_checks: Mutex<(u64, u64)>,
}

/// The metadata on which an upload is based.
struct Basis {
    partition: Arc<Partition>,
    leader_epoch: i32,
    generation: String,
    point_number: u64,
    committed: PartitionBackup,
}

/// What has been uploaded of a partition, according to `image`.
pub(super) fn committed(image: &Image, partition: &Partition) -> Arc<PartitionBackup> {
    image.partition_backup(partition.id()).cloned().unwrap_or_default()
}

/// See [`state::cluster::ClusterBackup::invalidations`].
pub(super) fn invalidations(image: &Image) -> u32 {
    image.backup().map_or(0, |backup| backup.invalidations)
}

/// Returns `committed` adjusted to the leader's log and the topic's settings.
pub(super) fn reconcile(partition: &Partition, committed: &PartitionBackup) -> PartitionBackup {
    // `committed` may already show that the partition has left tiered storage.
    let is_tiered = partition.is_tiering_enabled() && (committed.is_tiered || !partition.is_leaving_tier());
    let log = partition.log();
    let local_start = log.log_start_offset();
    if committed.is_tiered {
        return if is_tiered {
            committed.clone()
        } else {
            committed.next_revision(local_start.max(committed.start_offset))
        };
    }
    if partition.is_excluded_from_backup() {
        return if committed.manifest.is_some() { committed.next_revision(0) } else { committed.clone() };
    }
    // After an unclean election, the log may lack uploaded records or have others at their offsets.
    let epochs = committed.last_epoch.zip(log.epoch_for_offset(committed.end_offset - 1));
    let has_diverged =
        log.log_end_offset() < committed.end_offset || epochs.is_some_and(|(uploaded, local)| uploaded != local);
    // A backup without records has no epoch to compare, and the log may have used its deleted offsets again.
    let skips_records = committed.last_epoch.is_none() && committed.start_offset > local_start;
    // Consumers are about to read the slices, which may have values that compaction has since erased. A replica that
    // copied a compacted log has no cleaned offset, but is smaller.
    let has_erased_values = is_tiered
        && (log.cleaned_offset() > committed.start_offset
            || committed.start_offset == 0 && committed.size_bytes() > log.size_bytes());
    let starts_again = has_diverged || skips_records || has_erased_values;
    let mut backup = if starts_again { committed.next_revision(local_start) } else { committed.clone() };
    backup.advance_start(local_start, 0);
    PartitionBackup { is_tiered, ..backup }
}

impl Uploader {
    pub(super) fn new(cluster: &Arc<Cluster>, remote: &Arc<RemoteStorage>) -> Uploader {
        let budget_bytes = cluster.config().limits.bucket_transfer_bytes();
        let slice_bytes = (budget_bytes / 2).min(SLICE_MAX_BYTES);
        Uploader {
            cluster: Arc::clone(cluster),
            remote: Arc::clone(remote),
            slice_bytes,
            slots: Arc::new(Semaphore::new(budget_bytes / slice_bytes)),
            locks: Mutex::default(),
            bucket_check: BucketCheck::new(cluster, remote),
            full_checks: Mutex::default(),
        }
    }

    /// The partitions that this broker uploads.
    pub(super) fn led_partitions(&self) -> Vec<Arc<Partition>> {
        let partitions = self.cluster.partitions();
        let mut led =
            if partitions.has_lease() && partitions.image().backup().is_some() { partitions.all() } else { Vec::new() };
        led.retain(|partition| partition.is_leader() && partition.is_backed_up());
        led
    }

    /// Uploads a few slices towards `goal` and commits them. Returns whether anything changed.
    pub(super) async fn advance(&self, partition: &Arc<Partition>, goal: UploadGoal) -> Result<bool, BackupError> {
        let _lock = self.lock(partition).await;
        let basis = self.basis(partition).await?;
        let log_start = partition.lock_log_start().await;
        let mut backup = reconcile(partition, &basis.committed);
        // A change of the topic's settings takes effect by itself, even if the bucket is failing.
        if backup.is_tiered == basis.committed.is_tiered && !partition.is_excluded_from_backup() {
            drop(log_start);
            if backup.revision != basis.committed.revision {
                warn!(%partition, "the log has diverged from its backup; uploading it again; earlier restore points keep the old records");
            }
            self.upload(&basis, &mut backup, goal).await?;
        }
        let is_changed = backup != basis.committed;
        if is_changed {
            self.commit(basis, backup).await?;
        }
        Ok(is_changed)
    }

    /// Uploads a compacted log as a new revision. The old revision keeps growing meanwhile, so restore points continue.
    pub(super) async fn rewrite(&self, partition: &Arc<Partition>) -> Result<(), BackupError> {
        // Compaction could otherwise remove a tombstone after the value that it deletes has been uploaded.
        let pause = partition.pause_compaction();
        if pause.was_compacting {
            return Ok(());
        }
        let first = self.basis(partition).await?;
        let mut backup = first.committed.next_revision(partition.log().log_start_offset());
        let goal = |basis: &Basis| UploadGoal { end_offset: basis.committed.end_offset, min_bytes: 0 };
        while self.upload(&first, &mut backup, goal(&first)).await? {}
        let _lock = self.lock(partition).await;
        let last = self.basis(partition).await?;
        let identity = |basis: &Basis| (basis.generation.clone(), basis.leader_epoch, basis.committed.revision);
        if identity(&last) != identity(&first) || last.committed.is_tiered {
            return Ok(());
        }
        while self.upload(&last, &mut backup, goal(&last)).await? {}
        let (before_bytes, after_bytes) = (last.committed.size_bytes(), backup.size_bytes());
        self.commit(last, backup).await?;
        info!(%partition, before_bytes, after_bytes, "compacted log uploaded again");
        Ok(())
    }

    pub(super) async fn lock(&self, partition: &Partition) -> OwnedMutexGuard<()> {
        let mutex = {
            let mut locks = lock(&self.locks);
            locks.retain(|_, mutex| mutex.strong_count() > 0);
            let mutex = locks.get(&partition.key()).and_then(Weak::upgrade).unwrap_or_default();
            locks.insert(partition.key(), Arc::downgrade(&mutex));
            mutex
        };
        mutex.lock_owned().await
    }

    async fn basis(&self, partition: &Arc<Partition>) -> Result<Basis, BackupError> {
        let generation = self.bucket_check.generation().await?;
        let (image, (topic_id, index), leader_epoch) =
            (self.cluster.image(), partition.key(), partition.leader_epoch());
        let state = image.topic_by_id(topic_id).and_then(|topic| topic.partition(index));
        if !partition.is_leader()
            || state.is_none_or(|state| (state.leader, state.leader_epoch) != (self.cluster.node_id(), leader_epoch))
        {
            return Err(BackupError::Interrupted(format!("{partition} has a new leader")));
        }
        let point_number = image.backup().map_or(0, |backup| backup.last_point_number);
        let committed = PartitionBackup::clone(&committed(&image, partition));
        Ok(Basis { partition: Arc::clone(partition), leader_epoch, generation, point_number, committed })
    }

    /// Uploads the slices that follow `backup` concurrently, and adds them to it. Returns whether there were any.
    async fn upload(&self, basis: &Basis, backup: &mut PartitionBackup, goal: UploadGoal) -> Result<bool, BackupError> {
        let (partition, mut manifest, mut uploads, mut keys) = (&basis.partition, None, JoinSet::new(), Vec::new());
        // The goal may stem from an earlier leadership, since which the log may have been truncated.
        let end_offset = goal.end_offset.min(partition.last_stable_offset().max(basis.committed.end_offset));
        while uploads.len() < SLICES_PER_COMMIT && backup.end_offset < end_offset {
            let slot = self.acquire_slot().await;
            let (reader, offsets) = (Arc::clone(partition), backup.end_offset..end_offset);
            let (sizes, is_tiered) = (goal.min_bytes..self.slice_bytes, backup.is_tiered);
            let blocks = spawn_blocking(move || read_slice(&reader, offsets, sizes, is_tiered)).await??;
            let Some(last) = blocks.last() else { break };
            let key = SliceKey {
                generation: &basis.generation,
                partition: partition.id(),
                revision: backup.revision,
                offsets: backup.end_offset..last.offsets.end,
                point_number: basis.point_number,
                random: new_id()?,
            };
            let manifest = match &mut manifest {
                Some(manifest) => manifest,
                None => match self.load_manifest(backup).await {
                    Err(error) if error.is_damage() && backup.is_tiered => {
                        error!(%partition, %error, "tiered storage is damaged; new records are still uploaded; run `ottla backup verify`");
                        manifest.insert(Manifest::replacing_damaged(backup, stamp_ms()))
                    }
                    Err(error) if error.is_damage() && backup.revision == basis.committed.revision => {
                        error!(%partition, %error, "the backup is damaged; uploading the log again");
                        *backup = backup.next_revision(partition.log().log_start_offset());
                        break;
                    }
                    loaded => manifest.insert(loaded?),
                },
            };
            let newest = backup.manifest.as_ref().and_then(|block| Some((block, SliceKey::parse(&block.key)?)));
            if let Some((block, _)) = newest.filter(|(_, newest)| newest.generation != basis.generation) {
                // If the generation's first slice were lost, no other there would lead to the inherited ones.
                let mut spare = manifest.clone();
                spare.note_stored(block);
                self.put_manifest(&SliceKey { offsets: backup.end_offset..backup.end_offset, ..key }, &spare).await?;
            }
            let object = self.remote.archive.writer(key.to_string());
            let object = self.encode(|| manifest.append_slice(backup, object, blocks, stamp_ms()));
            backup.last_epoch = partition.log().epoch_for_offset(backup.end_offset - 1);
            keys.push(key.to_string());
            uploads.spawn(put_slice(Arc::clone(&self.remote), partition.key(), object, slot));
        }
        while let Some(uploaded) = uploads.join_next().await {
            uploaded??;
        }
        let (Some(manifest), Some(block)) = (manifest, &backup.manifest) else { return Ok(false) };
        self.bucket_check.confirm_directory(&basis.generation, &keys).await?;
        self.remote.archive.cache_manifest(block, Arc::new(manifest));
        Ok(true)
    }

    /// Waits until another object of `slice_bytes` may be held in memory.
    pub(super) async fn acquire_slot(&self) -> OwnedSemaphorePermit {
        let slot = Arc::clone(&self.slots).acquire_owned().await.expect("the semaphore is never closed");
        self.cluster.memory().will_allocate(self.slice_bytes);
        slot
    }

    /// Runs `work`, which adds a slice's blocks to an object. That takes milliseconds if they are encrypted.
    pub(super) fn encode<T>(&self, work: impl FnOnce() -> T) -> T {
        if self.remote.archive.keys().writing_key().is_some() { blocking(work) } else { work() }
    }

    /// Stores a manifest in an object of its own, under `key` with another random part.
    pub(super) async fn put_manifest(&self, key: &SliceKey<'_>, manifest: &Manifest) -> Result<BlockRef, BackupError> {
        // Of several at the same offset, a reader that lacks a manifest takes the newest.
        let mut random = new_id()?;
        random.0[..size_of::<i64>()].copy_from_slice(&wall_ms().to_be_bytes());
        let mut object = self.remote.archive.writer(SliceKey { random, ..key.clone() }.to_string());
        let block = object.push_document(&Document::new(manifest));
        self.remote.archive.put(object).await?;
        Ok(block)
    }

    pub(super) async fn load_manifest(&self, backup: &PartitionBackup) -> Result<Manifest, ArchiveError> {
        let Some(block) = &backup.manifest else { return Ok(Manifest::default()) };
        self.remote.archive.manifest(block).await.map(Arc::unwrap_or_clone)
    }

    async fn commit(&self, basis: Basis, backup: PartitionBackup) -> Result<(), BackupError> {
        let Basis { partition, leader_epoch, generation, committed, .. } = basis;
        if !committed.may_advance_to(&backup) {
            error!(%partition, ?committed, ?backup, "invariant violated; the upload is not committed; report it as a bug");
            return Err(BackupError::Failed(format!("the upload of {partition} does not continue its backup")));
        }
        // If a power loss left the log shorter than its backup, all of it would have to be uploaded again.
        if partition.log().durable_offset() < backup.end_offset {
            flush_all(std::slice::from_ref(&partition)).await.into_iter().collect::<Result<(), _>>()?;
        }
        let (previous_revision, previous_manifest) = (committed.revision, committed.manifest);
        let commit = BackupCommit {
            partition: partition.id(),
            leader_epoch,
            generation,
            previous_revision,
            previous_manifest,
            backup,
        };
        Ok(self.cluster.change_backup(BackupChange::Commit(Box::new(commit))).await?)
    }
}

/// Reads the blocks of one slice, whose size is roughly within `sizes`. Blocks on the disk.
pub(super) fn read_slice(
    partition: &Partition,
    mut offsets: Range<i64>,
    sizes: Range<usize>,
    is_tiered: bool,
) -> Result<Vec<NewBlock>, BackupError> {
    let (mut blocks, mut slice_bytes, start_offset) = (Vec::<NewBlock>::new(), 0, offsets.start);
    if size_bytes(partition, &offsets) < sizes.start {
        return Ok(blocks);
    }
    if is_tiered {
        // This replica may have removed records by retention before tiering was enabled, which leaves a gap.
        offsets.start = start_offset.max(partition.log().log_start_offset());
    }
    while slice_bytes + BLOCK_BYTES / 2 < sizes.end {
        let block = match read_block(partition, &offsets, true) {
            Ok(Some(block)) => block,
            Err(error) if blocks.is_empty() => return Err(read_failure(partition, offsets.start, &error)),
            Ok(None) | Err(_) => break,
        };
        (offsets.start, slice_bytes) = (block.offsets.end, slice_bytes + block.size_bytes);
        blocks.push(block);
    }
    if let Some(first) = blocks.first_mut().filter(|first| first.offsets.start > start_offset) {
        warn!(%partition, from = start_offset, to = first.offsets.start, "offsets were deleted before they reached tiered storage");
        first.offsets.start = start_offset;
    }
    Ok(blocks)
}

pub(super) async fn put_slice(
    remote: Arc<RemoteStorage>,
    key: PartitionKey,
    object: ObjectWriter,
    _slot: OwnedSemaphorePermit,
) -> Result<(), ArchiveError> {
    let (topic_id, size_bytes) = (Some(key.0), object.size_bytes());
    remote.upload_limit.acquire(size_bytes).await;
    remote.stats.add(topic_id, RemoteCounter::CopyRequests, 1);
    remote.archive.put(object).await.inspect_err(|_| remote.stats.add(topic_id, RemoteCounter::CopyErrors, 1))?;
    remote.stats.add(topic_id, RemoteCounter::CopyBytes, size_bytes as u64);
    Ok(())
}
