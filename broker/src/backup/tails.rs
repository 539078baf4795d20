//! Uploads what a restore point needs beyond the slices.
//!
//! A partition with a block's worth of new stable records gets a slice. The rest, its *tail*, shares an object with the
//! tails of the broker's other partitions, so quiet partitions cost no requests of their own. Only restore points refer
//! to tails, and a new leader uploads them again.

use std::collections::HashMap;
use std::sync::Arc;
use std::time::Duration;

use archive::{Extent, ObjectWriter, PartitionPoint, shared_key};
use futures_util::{StreamExt, TryStreamExt, stream};
use state::cluster::PartitionBackup;
use storage::ReadError;
use tokio::task::spawn_blocking;
use tokio::time::Instant;

use super::error::BackupError;
use super::log_reader::{read_block, read_failure};
use super::slices::{UploadGoal, Uploader, committed, invalidations, reconcile};
use super::upload_loop::CONCURRENT_PARTITIONS;
use crate::clock::wall_ms;
use crate::cluster::new_id;
use crate::partition::{CompactionPause, Partition, PartitionKey};
use crate::remote::BLOCK_BYTES;

/// An older tail becomes a slice, because its objects also keep the deleted records of other partitions in the bucket.
const TAIL_AGE_MAX: Duration = Duration::from_secs(6 * 60 * 60);
/// This many small blocks are uploaded again as one, which keeps restore points small and restores fast.
const MERGED_BLOCKS: usize = 6;

/// A partition's offsets at a restore point.
pub(super) struct PartitionEnd {
    pub(super) partition: Arc<Partition>,
    pub(super) leader_epoch: i32,
    stable_offset: i64,
    end_offset: i64,
    /// Compaction could otherwise remove a record in favor of one that is not in the point.
    _pause: CompactionPause,
}

impl PartitionEnd {
    pub(super) fn note(partition: Arc<Partition>, leader_epoch: i32) -> PartitionEnd {
        let _pause = partition.pause_compaction();
        // In this order, no transaction that is open at `end_offset` starts below `stable_offset`.
        let stable_offset = partition.last_stable_offset();
        let end_offset = partition.high_watermark();
        PartitionEnd { partition, leader_epoch, stable_offset, end_offset, _pause }
    }
}

#[derive(Clone)]
struct Tail {
    leader_epoch: i32,
    revision: u32,
    blocks: Vec<TailBlock>,
}

#[derive(Clone)]
struct TailBlock {
    extent: Extent,
    /// How often its records have been merged.
    merges: u8,
    uploaded_at: Instant,
}

/// The tails that this broker uploaded for the last restore point.
#[derive(Default)]
pub(super) struct Tails {
    generation: String,
    invalidations: u32,
    partitions: HashMap<PartitionKey, Tail>,
}

impl Tails {
    /// Uploads the partitions up to their ends. Those of topics that were deleted meanwhile are left out.
    pub(super) async fn upload(
        &mut self,
        uploader: &Uploader,
        ends: Vec<PartitionEnd>,
        point_number: u64,
    ) -> Result<Vec<PartitionPoint>, BackupError> {
        let generation = uploader.generation().await?;
        let invalidations = invalidations(&uploader.cluster.image());
        if self.generation != generation || self.invalidations != invalidations {
            *self = Tails { generation, invalidations, partitions: HashMap::new() };
        }
        let age_max =
            TAIL_AGE_MAX.min(Duration::from_millis(uploader.cluster.config().backup.retention_ms.unsigned_abs()));
        let slices = stream::iter(0..ends.len()).map(|index| self.upload_slices(uploader, &ends[index], age_max));
        slices.buffer_unordered(CONCURRENT_PARTITIONS).try_collect::<()>().await?;

        let mut writer = TailWriter { uploader, generation: &self.generation, point_number, object: None };
        let (mut points, mut tails) = (Vec::new(), HashMap::new());
        for end in ends {
            let previous = self.partitions.get(&end.partition.key());
            match writer.add(&end, previous, age_max).await {
                Ok((point, tail)) => {
                    points.extend(
                        Some(point).filter(|point| point.end_offset > 0 || point.backup != PartitionBackup::default()),
                    );
                    tails.extend((!tail.blocks.is_empty()).then(|| (end.partition.key(), tail)));
                }
                Err(BackupError::Interrupted(_)) if is_deleted(uploader, &end) => {}
                Err(error) => return Err(error),
            }
        }
        writer.flush().await?;
        self.partitions = tails;
        Ok(points)
    }

    async fn upload_slices(
        &self,
        uploader: &Uploader,
        end: &PartitionEnd,
        age_max: Duration,
    ) -> Result<(), BackupError> {
        let (partition, tail) = (&end.partition, self.partitions.get(&end.partition.key()));
        let is_old = tail.is_some_and(|tail| tail.blocks.iter().any(|block| block.uploaded_at.elapsed() >= age_max));
        let goal = UploadGoal { end_offset: end.stable_offset, min_bytes: if is_old { 0 } else { BLOCK_BYTES } };
        loop {
            let backup = committed(&uploader.cluster.image(), partition);
            let last_block =
                tail.filter(|tail| !is_old && tail.revision == backup.revision).and_then(|tail| tail.blocks.last());
            let uploaded_offset = last_block.map_or(0, |block| block.extent.offsets.end).max(backup.end_offset);
            if uploaded_offset >= end.stable_offset && reconcile(partition, &backup) == *backup {
                return Ok(());
            }
            match uploader.advance(partition, goal).await {
                // A start offset that keeps moving must not keep this loop running.
                Ok(true) if backup.end_offset < end.stable_offset => {}
                Err(error) if !is_deleted(uploader, end) => return Err(error),
                Ok(_) | Err(_) => return Ok(()),
            }
        }
    }
}

fn is_deleted(uploader: &Uploader, end: &PartitionEnd) -> bool {
    uploader.cluster.quorum().image().topic_by_id(end.partition.key().0).is_none()
}

/// Packs tails into shared objects.
struct TailWriter<'a> {
    uploader: &'a Uploader,
    generation: &'a str,
    point_number: u64,
    object: Option<ObjectWriter>,
}

impl TailWriter<'_> {
    async fn add(
        &mut self,
        end: &PartitionEnd,
        previous: Option<&Tail>,
        age_max: Duration,
    ) -> Result<(PartitionPoint, Tail), BackupError> {
        let (partition, leader_epoch) = (&end.partition, end.leader_epoch);
        // This is repeated only if the log start has advanced, so it ends at the latest when that reaches the point.
        loop {
            let local_start = partition.log().log_start_offset();
            let backup = PartitionBackup::clone(&committed(&self.uploader.cluster.image(), partition));
            let start_offset =
                if backup.is_tiered { backup.start_offset } else { backup.start_offset.max(local_start) };
            let tail_start = backup.end_offset.max(local_start);
            let previous =
                previous.filter(|tail| (tail.leader_epoch, tail.revision) == (leader_epoch, backup.revision));
            let needed =
                previous.iter().flat_map(|tail| &tail.blocks).filter(|block| block.extent.offsets.end > tail_start);
            let mut blocks: Vec<TailBlock> =
                needed.take_while(|block| block.uploaded_at.elapsed() < age_max).cloned().collect();
            let is_complete = self.extend(end, tail_start, &mut blocks).await?;
            if partition.leader_epoch() != leader_epoch {
                return Err(BackupError::Interrupted(format!("{partition} has a new leader")));
            } else if !is_complete {
                continue;
            }
            let tail: Vec<Extent> = blocks.iter().map(|block| block.extent.clone()).collect();
            let uploaded_bytes = backup.size_bytes() + tail.iter().map(|extent| extent.positions.end).sum::<u64>();
            let size_bytes =
                if backup.is_tiered { uploaded_bytes } else { uploaded_bytes.min(partition.log().size_bytes()) };
            let (stable_offset, end_offset) = (end.stable_offset.max(start_offset), end.end_offset.max(start_offset));
            let new_tail = Tail { leader_epoch, revision: backup.revision, blocks };
            let partition = partition.id();
            return Ok((
                PartitionPoint {
                    partition,
                    leader_epoch,
                    start_offset,
                    stable_offset,
                    end_offset,
                    size_bytes,
                    backup,
                    tail,
                },
                new_tail,
            ));
        }
    }

    /// Extends `blocks` to the partition's end. Returns false if the records were deleted or evicted meanwhile.
    async fn extend(
        &mut self,
        end: &PartitionEnd,
        tail_start: i64,
        blocks: &mut Vec<TailBlock>,
    ) -> Result<bool, BackupError> {
        let next_offset = |blocks: &[TailBlock]| blocks.last().map_or(tail_start, |block| block.extent.offsets.end);
        let mut merges = 0;
        if next_offset(blocks) < end.end_offset {
            while let Some(kept) = blocks.len().checked_sub(MERGED_BLOCKS - 1)
                && blocks[kept..].iter().all(|block| block.merges == merges)
                && blocks[kept..].iter().map(|block| block.extent.block.size_bytes as usize).sum::<usize>()
                    < BLOCK_BYTES / 2
            {
                blocks.truncate(kept);
                merges += 1;
            }
        }
        while let offset = next_offset(blocks)
            && offset < end.end_offset
        {
            let (partition, offsets) = (Arc::clone(&end.partition), offset..end.end_offset);
            let block = match spawn_blocking(move || read_block(&partition, &offsets, false)).await? {
                Ok(Some(block)) => block,
                Ok(None) => break,
                Err(ReadError::OutOfRange { start, .. }) if offset < start => return Ok(false),
                Err(error) => return Err(read_failure(&end.partition, offset, &error)),
            };
            let random = new_id()?;
            let object = self
                .object
                .get_or_insert_with(|| ObjectWriter::new(shared_key(self.generation, self.point_number, random)));
            blocks.push(TailBlock { extent: block.write(object, 0, wall_ms()), merges, uploaded_at: Instant::now() });
            if object.size_bytes() >= self.uploader.slice_bytes / 2 {
                self.flush().await?;
            }
        }
        Ok(true)
    }

    async fn flush(&mut self) -> Result<(), BackupError> {
        let Some(object) = self.object.take() else { return Ok(()) };
        self.uploader.remote.upload_limit.acquire(object.size_bytes()).await;
        Ok(self.uploader.remote.archive.put(object).await?)
    }
}
