//! Finds and downloads a partition's blocks in offset order.

use std::collections::VecDeque;
use std::ops::Range;

use state::cluster::PartitionBackup;
use tokio::task::JoinHandle;

use crate::error::ArchiveError;
use crate::extent::Extent;
use crate::point::PartitionPoint;
use crate::record_block::RecordBlock;
use crate::store::Archive;

/// Ends the descent through manifests that refer to each other in a cycle. Each repair around a lost manifest adds two levels.
const DEPTH_MAX: u16 = 4096;
/// The most requests that one [`BlockStream`] has in flight.
const REQUESTS_MAX: usize = 16;

/// Walks a partition's manifests.
pub struct ExtentCursor {
    archive: Archive,
    /// The unvisited extents with their depths, the next one last.
    stack: Vec<(Extent, u16)>,
    salvages: bool,
}

impl ExtentCursor {
    /// Visits the part of `backup` within `offsets`.
    pub fn new(archive: &Archive, backup: &PartitionBackup, offsets: &Range<i64>) -> ExtentCursor {
        let root = Extent::root(backup).and_then(|root| root.clamp(offsets));
        let stack = root.map(|root| (root, 0)).into_iter().collect();
        ExtentCursor { archive: archive.clone(), stack, salvages: true }
    }

    /// Treats all offsets of a damaged manifest as lost. An earlier manifest may come from an upload that was never committed,
    /// so its objects can be intact while those that the damaged one names are lost.
    #[must_use]
    pub fn without_salvage(self) -> ExtentCursor {
        ExtentCursor { salvages: false, ..self }
    }

    /// Returns the next extent of records that `matches`. Manifests that do not match are skipped without being read.
    ///
    /// # Errors
    /// If a manifest cannot be downloaded. The cursor then continues after that manifest's offsets. A damaged manifest is
    /// no error here: only the extents of its own object are then unreadable.
    pub async fn find(&mut self, mut matches: impl FnMut(&Extent) -> bool) -> Result<Option<Extent>, ArchiveError> {
        while let Some((extent, depth)) = self.stack.pop() {
            if !matches(&extent) {
                continue;
            } else if extent.level == 0 {
                return Ok(Some(extent));
            } else if depth == DEPTH_MAX {
                return Err(ArchiveError::corrupt(&extent.block.key, "its manifests are nested too deeply"));
            }
            let children = self.archive.children(&extent, self.salvages).await?;
            self.stack.extend(children.into_iter().rev().map(|child| (child, depth + 1)));
        }
        Ok(None)
    }
}

/// A block that is being downloaded, or a manifest that could not be read.
struct Download {
    offsets: Range<i64>,
    size_bytes: usize,
    task: JoinHandle<Result<RecordBlock, ArchiveError>>,
}

impl Drop for Download {
    fn drop(&mut self) {
        self.task.abort();
    }
}

/// Downloads one partition of a restore point, with read-ahead.
pub struct BlockStream {
    cursor: ExtentCursor,
    downloads: VecDeque<Download>,
    read_ahead_bytes: usize,
}

impl BlockStream {
    /// Reads the records from `start_offset` on.
    pub fn new(archive: &Archive, point: &PartitionPoint, start_offset: i64, read_ahead_bytes: usize) -> BlockStream {
        let mut cursor = ExtentCursor::new(archive, &point.backup, &(start_offset..point.end_offset));
        let tail_offsets = start_offset.max(point.backup.end_offset)..point.end_offset;
        let tail = point.tail.iter().rev().filter_map(|extent| extent.clamp(&tail_offsets));
        cursor.stack.splice(..0, tail.map(|extent| (extent, 0)));
        BlockStream { cursor, downloads: VecDeque::new(), read_ahead_bytes }
    }

    /// Returns the next range of offsets, with its batches or the reason that they cannot be read.
    pub async fn next(&mut self) -> Option<(Range<i64>, Result<RecordBlock, ArchiveError>)> {
        while self.downloads.len() < REQUESTS_MAX
            && self.downloads.iter().map(|download| download.size_bytes).sum::<usize>() < self.read_ahead_bytes.max(1)
        {
            let mut offsets = 0..0;
            let visit = |extent: &Extent| {
                offsets.clone_from(&extent.offsets);
                true
            };
            let Some(extent) = self.cursor.find(visit).await.transpose() else { break };
            // A failure ends the read-ahead, because each further request might wait for its timeout too.
            let size_bytes = extent.as_ref().map_or(self.read_ahead_bytes, |extent| extent.block.size_bytes as usize);
            let archive = self.cursor.archive.clone();
            let task = tokio::spawn(async move { archive.records(&extent?).await });
            self.downloads.push_back(Download { offsets, size_bytes, task });
        }
        let mut download = self.downloads.pop_front()?;
        let result = match (&mut download.task).await {
            Ok(result) => result,
            Err(error) if error.is_panic() => std::panic::resume_unwind(error.into_panic()),
            // The runtime is shutting down. Returning `None` would make the download look complete.
            Err(_) => std::future::pending().await,
        };
        Some((download.offsets.clone(), result))
    }
}
