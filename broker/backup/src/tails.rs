//! Uploads what a restore point needs beyond the slices.
//!
//! A partition with enough new stable records gets a slice. The rest, its *tail*, shares an object with the tails of the
//! broker's other partitions, so the number of requests follows the bytes and not the partitions. Only restore points
//! refer to tails, and a new leader uploads them again.

use std::collections::HashMap;
use std::sync::Arc;
use std::time::Duration;

use archive::{Coverage, Extent, ObjectWriter, PartitionPoint, shared_key};
use cluster::new_id;
use foundation::clock::stamp_ms;
use foundation::memory::blocking;
use futures_util::{StreamExt, TryStreamExt, stream};
use ordered::OrderBy;
use partition::remote::BLOCK_BYTES;
use partition::{CompactionPause, Partition, PartitionKey};
use state::cluster::PartitionBackup;
use storage::ReadError;
use tokio::sync::OwnedSemaphorePermit;
use tokio::task::spawn_blocking;
use tokio::time::Instant;

use super::error::BackupError;
use super::log_reader::{read_block, read_failure, size_bytes};
use super::slices::{UploadGoal, Uploader, committed, invalidations, reconcile};
use super::upload_loop::CONCURRENT_PARTITIONS;

/// An older tail is uploaded again, because its objects also keep the deleted records of other partitions in the bucket.
const TAIL_AGE_MAX: Duration = Duration::from_secs(6 * 60 * 60);
/// This many small blocks are uploaded again as one, which keeps restore points small and restores fast.
const MERGED_BLOCKS: usize = 6;
/// A smaller block is uploaded again with the next records, because its entry would cost about as much as its content.
const TINY_BLOCK_BYTES: u32 = 4 << 10;
/// About what a partition allocates for a restore point, apart from its records.
pub(super) const ROW_BYTES: usize = 2 << 10;
/// An old tail of this size becomes a slice.
const OLD_SLICE_MIN_BYTES: usize = 256 << 10;
/// If more partitions than this have a block's worth of new records, they all wait until they have half a slice.
const SMALL_SLICES_MAX: usize = 16;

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

    /// Returns a row without the records that no slice has.
    fn without_tail(&self, uploader: &Uploader, coverage: Coverage) -> PartitionPoint {
        let backup = PartitionBackup::clone(&committed(&uploader.cluster.image(), &self.partition));
        let row =
            PartitionPoint { coverage, ..PartitionPoint::of_slices(self.partition.id(), self.leader_epoch, backup) };
        let end_offset = self.end_offset;
        match coverage {
            Coverage::Excluded => {
                PartitionPoint { start_offset: end_offset, stable_offset: end_offset, end_offset, ..row }
            }
            Coverage::Complete | Coverage::Incomplete => row,
        }
    }
}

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
    /// Uploads the partitions up to their ends. Those of topics that were deleted meanwhile are left out. If the point
    /// `may_be_partial`, a log that cannot be read is reported as incomplete.
    pub(super) async fn upload(
        &mut self,
        uploader: &Uploader,
        mut ends: Vec<PartitionEnd>,
        point_number: u64,
        may_be_partial: bool,
    ) -> Result<Vec<PartitionPoint>, BackupError> {
        let generation = uploader.bucket_check.generation().await?;
        let invalidations = invalidations(&uploader.cluster.image());
        if self.generation != generation || self.invalidations != invalidations {
            *self = Tails { generation, invalidations, partitions: HashMap::new() };
        }
        // A restore reads the partitions in this order.
        ends.order_by_key(|end| end.partition.id());
        let age_max =
            TAIL_AGE_MAX.min(Duration::from_millis(uploader.cluster.config().backup.retention_ms.unsigned_abs()));
        let min_bytes = slice_min_bytes(uploader, &ends);
        let slices =
            stream::iter(0..ends.len()).map(|index| self.upload_slices(uploader, &ends[index], min_bytes, age_max));
        let slices = slices.buffer_unordered(CONCURRENT_PARTITIONS).map(|uploaded| match uploaded {
            // The tail fails in the same way.
            Err(BackupError::Unreadable(_)) if may_be_partial => Ok(()),
            uploaded => uploaded,
        });
        slices.try_collect::<()>().await?;

        // Taken, so that memory never holds the old and the new tails. After a failure, all are uploaded again.
        let (mut previous, generation) = (std::mem::take(&mut self.partitions), &self.generation);
        let mut writer = TailWriter { uploader, generation, point_number, object: None, object_sizes: HashMap::new() };
        let (mut points, mut tails) = (Vec::with_capacity(ends.len()), HashMap::new());
        for end in ends {
            uploader.cluster.memory().will_allocate(ROW_BYTES);
            if end.partition.is_excluded_from_backup() {
                points.push(end.without_tail(uploader, Coverage::Excluded));
                continue;
            }
            match writer.add(&end, previous.remove(&end.partition.key()).as_ref(), age_max).await {
                Ok((point, tail)) => {
                    points.extend(
                        Some(point).filter(|point| point.end_offset > 0 || point.backup != PartitionBackup::default()),
                    );
                    tails.extend((!tail.blocks.is_empty()).then(|| (end.partition.key(), tail)));
                }
                Err(BackupError::Interrupted(_)) if is_deleted(uploader, &end) => {}
                Err(BackupError::Unreadable(_)) if may_be_partial => {
                    // Retention must keep waiting for these records.
                    end.partition.on_restore_point_started(false);
                    points.push(end.without_tail(uploader, Coverage::Incomplete));
                }
                Err(error) => return Err(error),
            }
        }
        writer.flush().await?;
        let kept = tails.values_mut().flat_map(|tail| &mut tail.blocks).map(|block| &mut block.extent);
        for extent in points.iter_mut().flat_map(|point| &mut point.tail).chain(kept) {
            extent.object_bytes = extent.object_bytes.or_else(|| writer.object_sizes.get(&extent.block.key).copied());
        }
        self.partitions = tails;
        Ok(points)
    }

    async fn upload_slices(
        &self,
        uploader: &Uploader,
        end: &PartitionEnd,
        min_bytes: usize,
        age_max: Duration,
    ) -> Result<(), BackupError> {
        let (partition, tail) = (&end.partition, self.partitions.get(&end.partition.key()));
        let is_old = tail.is_some_and(|tail| tail.blocks.iter().any(|block| block.uploaded_at.elapsed() >= age_max));
        let goal = UploadGoal {
            end_offset: end.stable_offset,
            min_bytes: if is_old { OLD_SLICE_MIN_BYTES } else { min_bytes },
        };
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

/// How many new bytes a partition needs for a slice. A slice costs a request, but a tail is uploaded again later.
fn slice_min_bytes(uploader: &Uploader, ends: &[PartitionEnd]) -> usize {
    let image = uploader.cluster.image();
    let large: Vec<_> = ends.iter().filter(|end| end.partition.log().size_bytes() >= BLOCK_BYTES as u64).collect();
    let has_block = |PartitionEnd { partition, stable_offset, .. }: &PartitionEnd| {
        let offsets = committed(&image, partition).end_offset..*stable_offset;
        !offsets.is_empty() && !partition.is_excluded_from_backup() && size_bytes(partition, &offsets) >= BLOCK_BYTES
    };
    let has_many = large.len() > SMALL_SLICES_MAX
        && blocking(|| large.iter().filter(|end| has_block(end)).nth(SMALL_SLICES_MAX).is_some());
    if has_many { BLOCK_BYTES.max(uploader.slice_bytes / 2) } else { BLOCK_BYTES }
}

fn is_deleted(uploader: &Uploader, end: &PartitionEnd) -> bool {
    uploader.cluster.quorum().image().topic_by_id(end.partition.key().0).is_none()
}

/// Packs tails into shared objects.
struct TailWriter<'a> {
    uploader: &'a Uploader,
    generation: &'a str,
    point_number: u64,
    object: Option<(ObjectWriter, OwnedSemaphorePermit)>,
    /// The sizes of the objects that have been uploaded.
    object_sizes: HashMap<String, u64>,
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
            blocks.shrink_to_fit();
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
                    coverage: Coverage::Complete,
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
            blocks.pop_if(|block| block.extent.block.size_bytes < TINY_BLOCK_BYTES);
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
            let (object, _) = match &mut self.object {
                Some(object) => object,
                None => {
                    let key = shared_key(self.generation, self.point_number, new_id()?);
                    self.object.insert((self.uploader.remote.archive.writer(key), self.uploader.acquire_slot().await))
                }
            };
            blocks.push(TailBlock { extent: block.write(object, 0, stamp_ms()), merges, uploaded_at: Instant::now() });
            if object.size_bytes() + BLOCK_BYTES / 2 >= self.uploader.slice_bytes {
                self.flush().await?;
            }
        }
        Ok(true)
    }

    async fn flush(&mut self) -> Result<(), BackupError> {
        let Some((object, _slot)) = self.object.take() else { return Ok(()) };
        let key = object.key().to_owned();
        self.object_sizes.insert(key.clone(), object.size_bytes() as u64);
        self.uploader.remote.upload_limit.acquire(object.size_bytes()).await;
        self.uploader.remote.archive.put(object).await?;
        self.uploader.bucket_check.confirm_directory(self.generation, &[key]).await
    }
}
