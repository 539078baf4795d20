//! Reads batches from a segment, using an index lookup followed by a scan.

use std::ops::Range;

use bytes::Bytes;
use protocol::records::{BatchError, batches};

use super::Segment;
use super::header::OffsetOrder;
use super::mmap_budget::MapBudget;
use crate::StorageError;
use crate::disk::{Disk, DiskFile};

/// Extra bytes to read after an index entry, because the requested batch may start some way after it.
const LOOK_AHEAD_BYTES: u64 = 64 * 1024;

impl Segment {
    /// Reads whole batches below `upper_bound`, starting with the batch that contains `offset`. Returns at most
    /// `max_bytes`, except that `at_least_one` always allows the first batch. Stops before known damage, a CRC mismatch
    /// or an impossible base offset.
    pub(crate) fn read(
        &self,
        disk: &dyn Disk,
        budget: &MapBudget,
        request: ReadParams,
    ) -> Result<SegmentRead, StorageError> {
        let _truncation_guard = self.block_truncation();
        let intact = self.intact_around(request.offset)?;
        self.note_damage(self.read_within(disk, budget, intact, request))
    }

    fn read_within(
        &self,
        disk: &dyn Disk,
        budget: &MapBudget,
        intact: Range<u64>,
        request: ReadParams,
    ) -> Result<SegmentRead, StorageError> {
        let (file, mut order) = (self.file(disk)?, self.offset_order());
        let indexed = Some(self.position_before(disk, request.offset)?).filter(|position| intact.contains(position));
        let scanned = indexed.unwrap_or(intact.start)..intact.end;
        let (position, SegmentRead { bytes, held_bytes }) =
            self.read_from(&*file, budget, scanned, &mut order, request)?;
        // The size of the valid batches, and where the last of them starts.
        let (mut valid_bytes, mut last_start, mut problem) = (0, 0, None);
        for batch in batches(&bytes).map_while(Result::ok) {
            problem = match batch.is_crc_valid() {
                true => order.advance(batch.base_offset(), batch.last_offset()).err(),
                false => Some("CRC mismatch".to_owned()),
            };
            if problem.is_some() {
                break;
            }
            (last_start, valid_bytes) = (valid_bytes, valid_bytes + batch.size_bytes());
        }
        // A last batch that follows a gap needs the next one's confirmation. So does an empty result, because the caller
        // concludes from it that there are no records below the upper bound.
        let headers_max = if valid_bytes == 0 { 2 } else { usize::from(order.follows_gap()) };
        let following = position + valid_bytes as u64..intact.end;
        if let Some(reason) = self.check_following(&*file, following, order, headers_max)? {
            (valid_bytes, problem) = (last_start, Some(reason));
        }
        match problem.filter(|_| valid_bytes == 0) {
            Some(reason) => Err(StorageError::Corrupt { path: self.path.clone(), position, reason }),
            None => Ok(SegmentRead { bytes: bytes.slice(..valid_bytes), held_bytes }),
        }
    }

    /// Checks the offsets of up to `headers_max` batches in `range`, until one follows no gap. Returns what is wrong.
    fn check_following(
        &self,
        file: &dyn DiskFile,
        mut range: Range<u64>,
        mut order: OffsetOrder,
        headers_max: usize,
    ) -> Result<Option<String>, StorageError> {
        for _ in 0..headers_max {
            let Some(header) = self.header_at(file, range.start)?.filter(|_| !range.is_empty()) else { break };
            if let Err(reason) = order.advance(header.base_offset, header.last_offset) {
                return Ok(Some(reason));
            }
            if !order.follows_gap() {
                break;
            }
            range.start = header.end_position();
        }
        Ok(None)
    }

    /// Returns the position of the first batch that ends after `offset`, or the segment's size if there is none.
    pub(crate) fn position_of(&self, disk: &dyn Disk, offset: i64) -> Result<u64, StorageError> {
        let _truncation_guard = self.block_truncation();
        Ok(self.header_of(disk, offset)?.map_or(self.size(), |header| header.position))
    }

    /// Scans the undamaged byte range `intact`. Returns the position of the requested batches and their bytes. `order`
    /// checks the batches before them.
    fn read_from(
        &self,
        file: &dyn DiskFile,
        budget: &MapBudget,
        intact: Range<u64>,
        order: &mut OffsetOrder,
        request: ReadParams,
    ) -> Result<(u64, SegmentRead), StorageError> {
        let size = intact.end;
        let default_length = LOOK_AHEAD_BYTES.saturating_add(request.max_bytes as u64);
        let (mut start, mut length, mut needed) = (intact.start, default_length, 0);
        while start < size {
            let longest = (size - start).min(length) as usize;
            let (window, is_mapped) =
                budget.window(file, start, longest, needed).map_err(StorageError::io("read", &self.path))?;
            let damaged = |reason| StorageError::Corrupt { path: self.path.clone(), position: start, reason };
            let at_end = start + window.len() as u64 == size;
            match select_batches(&window, order, request) {
                BatchSelection::Range(range) => {
                    if is_mapped {
                        self.record_mapped(start + range.end as u64);
                    }
                    let held_bytes = if is_mapped { 0 } else { window.len() };
                    return Ok((start + range.start as u64, SegmentRead { bytes: window.slice(range), held_bytes }));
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
        Ok((size, SegmentRead::default()))
    }
}

/// Whole batches of one segment.
#[derive(Default)]
pub(crate) struct SegmentRead {
    pub(crate) bytes: Bytes,
    /// The size of the heap buffer that `bytes` keeps allocated; 0 if they are memory-mapped.
    pub(crate) held_bytes: usize,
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

fn select_batches(window: &[u8], order: &mut OffsetOrder, request: ReadParams) -> BatchSelection {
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
            if let Err(reason) = order.advance(batch.base_offset(), batch.last_offset()) {
                return BatchSelection::Damaged(reason);
            }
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
