//! Decides whether the invalid bytes at the end of the active segment can be an incomplete write, and keeps a copy of
//! what is truncated.
//!
//! The recovery point lags behind the flushes, so records beyond it may have been acknowledged. A killed process leaves
//! only a prefix of its last write. A power loss can also leave holes, because sectors reach the disk in any order. A
//! lost sector reads as zeros, or on some file systems as another file's old data.

use ordered::OrderBy;
use std::io::{self, Read};
use std::ops::{ControlFlow, Range};
use std::path::{Path, PathBuf};
use std::sync::Arc;

use protocol::records::{CRC_START, HEADER_LEN, LOG_OVERHEAD};

use crate::disk::{Disk, DiskFile};
use crate::error::StorageError;
use crate::file_io::{self, FileReader, read_exact};
use crate::segment::file_name;
use crate::segment::intact_batches::visit_intact_from;
use crate::{Deletion, removal};

/// The smallest unit that a disk writes or loses.
const SECTOR_BYTES: u64 = 512;
/// The bits of a batch's attributes that name its compression.
const CODEC_MASK: u8 = 0b111;
const READ_BYTES: u64 = 64 << 10;
const COPY_SUFFIX: &str = ".truncated";
/// The most copies that a partition keeps. Those of the lowest offsets are removed first.
const COPIES_MAX: usize = 4;

/// The end of a segment, from its first invalid batch.
pub(crate) struct InvalidTail<'a> {
    disk: &'a dyn Disk,
    dir: &'a Path,
    base: i64,
    path: PathBuf,
    file: Arc<dyn DiskFile>,
    bytes: Range<u64>,
    /// The offset after the last valid batch.
    end_offset: i64,
}

impl<'a> InvalidTail<'a> {
    pub(crate) fn open(
        disk: &'a dyn Disk,
        dir: &'a Path,
        base: i64,
        position: u64,
        end_offset: i64,
    ) -> Result<InvalidTail<'a>, StorageError> {
        let path = dir.join(file_name(base, ".log"));
        let file = disk.open(&path, false).map_err(StorageError::io("open", &path))?;
        let bytes = position..file.len().map_err(StorageError::io("read", &path))?;
        Ok(InvalidTail { disk, dir, base, path, file, bytes, end_offset })
    }

    /// Whether the first invalid batch was written completely and damaged afterwards.
    pub(super) fn is_damage(&self, has_rebooted: bool) -> Result<bool, StorageError> {
        if self.bytes.end - self.bytes.start < HEADER_LEN as u64 {
            return Ok(false);
        }
        let mut next_intact = None;
        visit_intact_from(self.disk, self.dir, self.base, self.bytes.start + 1, |_, position| {
            next_intact = Some(position);
            ControlFlow::Break(())
        })?;
        self.classify(next_intact, has_rebooted).map_err(StorageError::io("read", &self.path))
    }

    /// `next_intact` is the position of the first batch with a valid checksum after the invalid one.
    fn classify(&self, next_intact: Option<u64>, has_rebooted: bool) -> io::Result<bool> {
        let (start, end) = (self.bytes.start, next_intact.unwrap_or(self.bytes.end));
        let mut header = [0; CRC_START + size_of::<i16>()];
        read_exact(&*self.file, &mut header, start)?;
        let number = |bytes: Range<usize>| header[bytes].iter().fold(0, |number, byte| number << 8 | u64::from(*byte));
        let (offset, magic, crc) =
            (number(0..8).cast_signed(), header[CRC_START - 5], number(CRC_START - 4..CRC_START));
        let declared_end =
            (magic == 2 && offset >= self.end_offset).then(|| start + LOG_OVERHEAD as u64 + number(8..12));
        // The checksum does not cover the first fields, so it still matches if only they are damaged.
        let are_records_intact =
            end - start >= HEADER_LEN as u64 && self.checksum(start + CRC_START as u64..end)? == crc;
        let is_whole = are_records_intact || declared_end == Some(end);
        if !is_whole && declared_end.is_some_and(|declared_end| declared_end > self.bytes.end) {
            // The file ends inside the batch. An intact batch within it is only a record's value.
            return Ok(false);
        }
        if !has_rebooted {
            // A batch ends with at most one zero byte unless its last value is empty or ends with zeros. The trailers of
            // LZ4 and gzip add up to four.
            let zero_bytes = if header[CRC_START + 1] & CODEC_MASK == 0 { 2 } else { 6 };
            return Ok(next_intact.is_some()
                || are_records_intact
                || is_whole && !self.is_zero(end - zero_bytes..end)?);
        }
        let may_be_stale = start.next_multiple_of(SECTOR_BYTES) < end && !is_whole
            || start.is_multiple_of(SECTOR_BYTES) && declared_end.is_none();
        let hole_end = declared_end.unwrap_or(end).clamp(end, self.bytes.end);
        // No torn write leaves a whole batch that overlaps the one before it. One of the two has a wrong base offset.
        let is_overlap = are_records_intact && offset < self.end_offset;
        Ok((next_intact.is_some() || is_overlap) && !may_be_stale && !self.has_hole(hole_end)?)
    }

    fn checksum(&self, range: Range<u64>) -> io::Result<u64> {
        let mut checksum = crc32c::Crc32cWriter::new(io::sink());
        io::copy(
            &mut FileReader::at(Arc::clone(&self.file), range.start).take(range.end - range.start),
            &mut checksum,
        )?;
        Ok(checksum.crc32c().into())
    }

    /// Whether a sector with invalid bytes below `end` was never written.
    fn has_hole(&self, end: u64) -> io::Result<bool> {
        // A sector that ends within the leading zeros of the base offset looks the same whether it was lost or not.
        let first_significant = self.bytes.start + u64::from(self.end_offset.leading_zeros() / 8);
        for sector in (first_significant / SECTOR_BYTES..end.div_ceil(SECTOR_BYTES)).map(|index| index * SECTOR_BYTES) {
            if self.is_zero(sector.max(self.bytes.start)..(sector + SECTOR_BYTES).min(self.bytes.end))? {
                return Ok(true);
            }
        }
        Ok(false)
    }

    fn is_zero(&self, range: Range<u64>) -> io::Result<bool> {
        let mut buffer = Vec::new();
        for position in range.clone().step_by(READ_BYTES as usize) {
            buffer.resize((range.end - position).min(READ_BYTES) as usize, 0);
            read_exact(&*self.file, &mut buffer, position)?;
            if buffer.iter().any(|byte| *byte != 0) {
                return Ok(false);
            }
        }
        Ok(true)
    }

    /// Copies the bytes into a file in the partition's directory, and returns a description of the outcome for the log.
    /// A failure is no error, because a full disk must not keep the partition offline.
    pub(crate) fn keep_copy(&self, now_ms: i64) -> String {
        let path = self.dir.join(file_name(self.end_offset, &format!(".{now_ms}{COPY_SUFFIX}")));
        let copy = || -> io::Result<String> {
            if self.is_zero(self.bytes.clone())? {
                return Ok("none: the bytes are all zero".to_owned());
            }
            let mut older: Vec<String> = self.disk.list(self.dir)?.into_iter().map(|(name, _)| name).collect();
            older.retain(|name| name.ends_with(COPY_SUFFIX));
            older.order();
            for (newer_count, name) in older.iter().rev().enumerate().skip(COPIES_MAX - 1) {
                removal::remove_file(self.disk, &self.dir.join(name), Deletion::Superseded { newer_count })?;
            }
            let mut tail = FileReader::at(Arc::clone(&self.file), self.bytes.start);
            file_io::replace_file(self.disk, &path, |out| io::copy(&mut tail, out).map(drop))?;
            Ok(path.display().to_string())
        };
        copy().unwrap_or_else(|error| {
            // Free the space of the partial copy. The next recovery removes it if this fails too.
            let _ = file_io::remove_if_exists(
                self.disk,
                &path.with_extension(format!("{}{}", &COPY_SUFFIX[1..], file_io::TEMP_SUFFIX)),
            );
            format!("none: {error}")
        })
    }
}
