//! Offset lookup by timestamp in tiered storage.

use std::ops::Range;

use archive::{Archive, ArchiveError, Extent, ExtentCursor};
use foundation::memory::blocking;
use protocol::records::batches;
use state::cluster::PartitionBackup;
use storage::{first_in_batch, max_timestamp_in_batch};

/// Returns the offset and timestamp of the first record in `offsets` whose timestamp is at least `timestamp`.
pub(crate) async fn find_timestamp(
    archive: &Archive,
    backup: &PartitionBackup,
    offsets: &Range<i64>,
    timestamp: i64,
) -> Result<Option<(i64, i64)>, ArchiveError> {
    let mut cursor = ExtentCursor::new(archive, backup, offsets);
    while let Some(extent) = cursor.find(|extent| extent.max_timestamp >= timestamp).await? {
        let block = archive.records(&extent).await?;
        let mut candidates = batches(&block.batches).flatten().filter(|batch| batch.max_timestamp() >= timestamp);
        if let Some(found) = blocking(|| candidates.find_map(|batch| first_in_batch(&batch, offsets.start, timestamp)))
        {
            return Ok(Some(found));
        }
    }
    Ok(None)
}

/// Returns the largest timestamp in `offsets`, or `floor` if none is larger.
pub(crate) async fn find_max_timestamp(
    archive: &Archive,
    backup: &PartitionBackup,
    offsets: &Range<i64>,
    floor: i64,
) -> Result<i64, ArchiveError> {
    let (mut cursor, mut max) = (ExtentCursor::new(archive, backup, offsets), floor);
    loop {
        // Only the extents at either end are read, because their maximum may belong to a record outside `offsets`.
        let must_read = |extent: &Extent| {
            if offsets.start < extent.offsets.start && extent.offsets.end < offsets.end {
                max = max.max(extent.max_timestamp);
            }
            extent.max_timestamp > max
        };
        let Some(extent) = cursor.find(must_read).await? else { return Ok(max) };
        let block = archive.records(&extent).await?;
        let newest =
            batches(&block.batches).flatten().filter_map(|batch| max_timestamp_in_batch(&batch, offsets.start));
        max = blocking(|| newest.map(|(_, timestamp)| timestamp).fold(max, i64::max));
    }
}
