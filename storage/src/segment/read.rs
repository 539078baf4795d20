//! Reads batches from a segment, using an index lookup followed by a scan.

use std::ops::Range;
use std::sync::atomic::Ordering;

use bytes::Bytes;
use protocol::records::{Batch, BatchError, batches};
use tracing::warn;

use super::Segment;
use super::mmap_budget::MapBudget;
use crate::StorageError;
use crate::disk::{Disk, DiskFile};

/// Extra bytes to read after an index entry, because the requested batch may start some way after it.
const LOOK_AHEAD_BYTES: u64 = 64 * 1024;

impl Segment {
    /// Reads whole batches below `upper_bound`, starting with the batch that contains `offset`. Returns at most
    /// `max_bytes`, except that `at_least_one` always allows the first batch. Stops before known damage or a CRC
    /// mismatch.
    pub(crate) fn read(&self, disk: &dyn Disk, budget: &MapBudget, request: ReadParams) -> Result<Bytes, StorageError> {
        let _truncation_guard = self.block_truncation();
        let intact = self.intact_around(request.offset)?;
        let file = self.file(disk)?;
        let indexed = Some(self.position_before(disk, request.offset)?).filter(|position| intact.contains(position));
        let position = indexed.unwrap_or(intact.start);
        let (position, bytes) = match self.read_from(&*file, budget, intact.clone(), position, request) {
            Err(StorageError::Corrupt { reason, .. }) if position > intact.start => {
                // The index is only an optimization. If it is wrong, scan the batches instead.
                if !self.index_error_logged.swap(true, Ordering::AcqRel) {
                    warn!(
                        segment = %self.path.display(), position, reason,
                        "index lookup failed; scanning from the start of the segment"
                    );
                }
                self.read_from(&*file, budget, intact.clone(), intact.start, request)
            }
            other => other,
        }?;
        let valid = batches(&bytes).map_while(|batch| batch.ok().filter(Batch::is_crc_valid));
        let valid_bytes: usize = valid.map(|batch| batch.size_bytes()).sum();
        if valid_bytes == 0 && !bytes.is_empty() {
            let reason = "CRC mismatch".to_owned();
            return Err(StorageError::Corrupt { path: self.path.clone(), position, reason });
        }
        Ok(bytes.slice(..valid_bytes))
    }

    /// Returns the position of the first batch that ends after `offset`, or the segment's size if there is none.
    pub(crate) fn position_of(&self, disk: &dyn Disk, budget: &MapBudget, offset: i64) -> Result<u64, StorageError> {
        let _truncation_guard = self.block_truncation();
        let request = ReadParams { offset, max_bytes: 0, upper_bound: i64::MAX, at_least_one: true };
        let (file, indexed) = (self.file(disk)?, self.position_before(disk, offset)?);
        Ok(self.read_from(&*file, budget, 0..self.size(), indexed, request)?.0)
    }

    /// Scans the undamaged byte range `intact` from `position` on. Returns the position of the requested batches and
    /// their bytes.
    fn read_from(
        &self,
        file: &dyn DiskFile,
        budget: &MapBudget,
        intact: Range<u64>,
        position: u64,
        request: ReadParams,
    ) -> Result<(u64, Bytes), StorageError> {
        let size = intact.end;
        let default_length = LOOK_AHEAD_BYTES.saturating_add(request.max_bytes as u64);
        let (mut start, mut length, mut needed) = (position, default_length, 0);
        while start < size {
            let longest = (size - start).min(length) as usize;
            let (window, is_mapped) =
                budget.window(file, start, longest, needed).map_err(StorageError::io("read", &self.path))?;
            let damaged = |reason| StorageError::Corrupt { path: self.path.clone(), position: start, reason };
            if start == position && position > intact.start && !starts_at_or_before(&window, request.offset) {
                return Err(damaged("the index does not point to the start of a batch".to_owned()));
            }
            let at_end = start + window.len() as u64 == size;
            match select_batches(&window, request) {
                BatchSelection::Range(range) => {
                    if is_mapped {
                        self.record_mapped(start + range.end as u64);
                    }
                    return Ok((start + range.start as u64, window.slice(range)));
                }
                BatchSelection::BeyondWindow { skipped } if start + skipped as u64 == size => break,
                BatchSelection::BeyondWindow { .. } | BatchSelection::Partial { .. } if at_end => {
                    return Err(damaged("the last batch is incomplete".to_owned()));
                }
                BatchSelection::BeyondWindow { skipped: 0 } => {
                    needed = window.len() * 2;
                    length = length.max(needed as u64);
                }
                BatchSelection::BeyondWindow { skipped } => {
                    start += skipped as u64;
                    (length, needed) = (default_length, 0);
                }
                BatchSelection::Partial { skipped, needed: batch_bytes } => {
                    start += skipped as u64;
                    (length, needed) = (batch_bytes as u64, batch_bytes);
                }
                BatchSelection::Damaged(reason) => return Err(damaged(reason)),
            }
        }
        Ok((size, Bytes::new()))
    }
}

/// Whether `window`, the bytes read from the file, starts with a batch whose base offset is at most `offset`.
fn starts_at_or_before(window: &[u8], offset: i64) -> bool {
    match batches(window).next() {
        Some(Ok(batch)) => batch.base_offset() <= offset,
        // The batch was read only in part, but its base offset is still readable.
        Some(Err(BatchError::Truncated { .. })) => {
            window.first_chunk().is_some_and(|base| i64::from_be_bytes(*base) <= offset)
        }
        _ => false,
    }
}

/// The parameters of a read.
#[derive(Clone, Copy, Debug)]
pub(crate) struct ReadParams {
    pub(crate) offset: i64,
    pub(crate) max_bytes: usize,
    pub(crate) upper_bound: i64,
    pub(crate) at_least_one: bool,
}

enum BatchSelection {
    Range(std::ops::Range<usize>),
    /// The requested batch starts beyond the bytes that were read. The first `skipped` of those bytes are earlier
    /// batches.
    BeyondWindow {
        skipped: usize,
    },
    /// The first requested batch extends beyond the bytes that were read.
    Partial {
        skipped: usize,
        needed: usize,
    },
    Damaged(String),
}

fn select_batches(window: &[u8], request: ReadParams) -> BatchSelection {
    let (mut start, mut end) = (0, 0);
    let mut found = false;
    for batch in batches(window) {
        let batch = match batch {
            Ok(batch) => batch,
            Err(_) if found => break,
            Err(BatchError::Truncated { needed }) => {
                return if request.at_least_one && window.len() - start > protocol::records::HEADER_LEN {
                    BatchSelection::Partial { skipped: start, needed }
                } else {
                    BatchSelection::BeyondWindow { skipped: start }
                };
            }
            Err(error) => return BatchSelection::Damaged(error.to_string()),
        };
        if !found && batch.last_offset() < request.offset {
            start += batch.size_bytes();
            end = start;
            continue;
        }
        let fits = end - start + batch.size_bytes() <= request.max_bytes || (!found && request.at_least_one);
        if !fits || batch.base_offset() >= request.upper_bound {
            return BatchSelection::Range(start..end);
        }
        found = true;
        end += batch.size_bytes();
    }
    if found { BatchSelection::Range(start..end) } else { BatchSelection::BeyondWindow { skipped: start } }
}
