//! Dumps offset and time indexes and verifies them against their segment.

use std::fmt::Write as _;
use std::io::Write;
use std::path::{Path, PathBuf};

use protocol::records::Batch;
use toolkit::error::{Failure, Outcome, io_error_at};
use toolkit::segment_reader::{BATCH_MAX_BYTES, BatchReader};

use super::segment::absolute_path;
use super::{Problems, base_offset_from_name};

/// The size of an offset index entry: a relative offset and a file position, 4 bytes each.
const OFFSET_ENTRY_BYTES: usize = 8;
/// The size of a time index entry: an 8-byte timestamp and a 4-byte relative offset.
const TIME_ENTRY_BYTES: usize = 12;
/// The maximum index size, equal to the upper bound of Kafka's `segment.index.bytes`.
const INDEX_MAX_BYTES: u64 = i32::MAX as u64;

/// The options for checking indexes.
pub(super) struct IndexCheck {
    pub(super) sanity_only: bool,
    pub(super) verify_only: bool,
    /// `--max-message-size`. An index entry that points to a larger batch is treated as pointing to no batch.
    pub(super) max_message_bytes: u64,
}

struct OffsetEntry {
    offset: i64,
    position: u64,
}

struct TimeEntry {
    timestamp: i64,
    offset: i64,
}

/// Dumps an offset index.
pub(super) fn dump_offset_index(
    out: &mut impl Write,
    path: &Path,
    check: &IndexCheck,
    problems: &mut Problems,
) -> Outcome {
    let base_offset = base_offset_from_name(path)?;
    let log = sibling(path, "log");
    let bytes = read(path)?;
    std::fs::metadata(&log).map_err(io_error_at(&log))?;
    let entries = offset_entries(&bytes, base_offset);
    let Some(last) = entries.last() else { return Ok(writeln!(out, "{} is empty.", path.display())?) };
    if check.sanity_only {
        sanity_check_offset_index(path, &bytes, base_offset, last.offset)?;
        return Ok(writeln!(out, "{} passed sanity check.", path.display())?);
    }
    let mut mismatches = Vec::new();
    let mut outcome = Ok(());
    for (entry_index, entry) in entries.iter().enumerate() {
        // Stop at the first zero entry: after a crash, an index file still ends in its preallocated zeros.
        if entry_index > 0 && entry.offset == base_offset {
            break;
        }
        let found = BatchReader::open(&log, entry.position, check.max_message_bytes)?
            .next_batch()
            .map_err(io_error_at(&log))?;
        let Some(batch) = found.as_deref().and_then(|bytes| Batch::parse(bytes).ok()) else {
            outcome = Err(Failure::Input(format!(
                "{}: no batch of at most {} bytes found at position {}, where the index has offset {}",
                log.display(),
                check.max_message_bytes,
                entry.position,
                entry.offset
            )));
            break;
        };
        if batch.last_offset() != entry.offset {
            mismatches.push((entry.offset, batch.last_offset()));
        }
        if !check.verify_only {
            writeln!(out, "offset: {} position: {}", entry.offset, entry.position)?;
        }
    }
    mismatches.reverse();
    add_problems(problems, &format!("Mismatches in :{}", absolute_path(path)), &mismatches, |(index, log)| {
        format!("  Index offset: {index}, log offset: {log}")
    });
    outcome
}

fn sanity_check_offset_index(path: &Path, bytes: &[u8], base_offset: i64, last: i64) -> Outcome {
    if last < base_offset {
        return Err(Failure::Input(format!(
            "Corrupt index found, index file {} has non-zero size but the last offset is {last} which is less than the \
             base offset {base_offset}",
            absolute_path(path)
        )));
    }
    check_length(path, bytes, OFFSET_ENTRY_BYTES, "Index file")
}

/// Dumps a time index.
pub(super) fn dump_time_index(
    out: &mut impl Write,
    path: &Path,
    check: &IndexCheck,
    problems: &mut Problems,
) -> Outcome {
    let base_offset = base_offset_from_name(path)?;
    let (log, index) = (sibling(path, "log"), sibling(path, "index"));
    let bytes = read(path)?;
    std::fs::metadata(&log).map_err(io_error_at(&log))?;
    let positions = offset_entries(&read(&index)?, base_offset);
    let entries = time_entries(&bytes, base_offset);
    if check.sanity_only {
        sanity_check_time_index(path, &bytes, base_offset, &entries)?;
        return Ok(writeln!(out, "{} passed sanity check.", path.display())?);
    }
    let (mut mismatches, mut unordered, mut absent) = (Vec::new(), Vec::new(), Vec::new());
    let mut previous_timestamp = -1;
    for (entry_index, entry) in entries.iter().enumerate() {
        if entry_index > 0 && entry.offset == base_offset {
            break;
        }
        let indexed = positions.partition_point(|found| found.offset <= entry.offset);
        let position =
            indexed.checked_sub(1).and_then(|entry_index| positions.get(entry_index)).map_or(0, |found| found.position);
        match find_batch(&log, position, entry.offset)? {
            Some((last, timestamp)) if last == entry.offset => {
                if timestamp != entry.timestamp {
                    mismatches.push((entry.timestamp, timestamp));
                }
                if previous_timestamp >= entry.timestamp {
                    unordered.push((entry.timestamp, previous_timestamp));
                }
            }
            found => absent.push((entry.offset, found.map_or(-1, |(last, _)| last))),
        }
        if !check.verify_only {
            writeln!(out, "timestamp: {} offset: {}", entry.timestamp, entry.offset)?;
        }
        previous_timestamp = entry.timestamp;
    }
    let name = absolute_path(path);
    add_problems(problems, &format!("Found timestamp mismatch in :{name}"), &mismatches, |(index, log)| {
        format!("  Index timestamp: {index}, log timestamp: {log}")
    });
    add_problems(
        problems,
        &format!("Found out of order timestamp in :{name}"),
        &unordered,
        |(index, previous_timestamp)| {
            format!("  Index timestamp: {index}, Previously indexed timestamp: {previous_timestamp}")
        },
    );
    add_problems(
        problems,
        &format!("The following indexed offsets are not found in :{name}"),
        &absent,
        |(index, log)| format!("Indexed offset: {index}, found log offset: {log}"),
    );
    Ok(())
}

fn sanity_check_time_index(path: &Path, bytes: &[u8], base_offset: i64, entries: &[TimeEntry]) -> Outcome {
    let prefix =
        format!("Corrupt time index found, time index file ({}) has non-zero size but the last", absolute_path(path));
    if let (Some(first), Some(last)) = (entries.first(), entries.last()) {
        let (from, to) = (first.timestamp, last.timestamp);
        if to < from {
            return Err(Failure::Input(format!(
                "{prefix} timestamp is {to} which is less than the first timestamp {from}"
            )));
        }
        if last.offset < base_offset {
            let offset = last.offset;
            return Err(Failure::Input(format!(
                "{prefix} offset is {offset} which is less than the first offset {base_offset}"
            )));
        }
    }
    check_length(path, bytes, TIME_ENTRY_BYTES, "Time index file")
}

fn check_length(path: &Path, bytes: &[u8], entry_bytes: usize, prefix: &str) -> Outcome {
    if bytes.len().is_multiple_of(entry_bytes) {
        return Ok(());
    }
    Err(Failure::Input(format!(
        "{prefix} {} is corrupt, found {} bytes which is neither positive nor a multiple of {entry_bytes}",
        absolute_path(path),
        bytes.len()
    )))
}

/// Scans from `position` for the first batch that ends at or after `offset`. Returns its last offset and maximum
/// timestamp.
fn find_batch(log: &Path, position: u64, offset: i64) -> Result<Option<(i64, i64)>, Failure> {
    let mut batches = BatchReader::open(log, position, u64::MAX)?;
    while let Some(bytes) = batches.next_batch().map_err(io_error_at(log))? {
        let Ok(batch) = Batch::parse(&bytes) else { break };
        if batch.last_offset() < offset {
            continue;
        }
        let invalid = |error: protocol::records::BatchError| Failure::Input(format!("{}: {error}", log.display()));
        let mut max_timestamp = -1;
        for piece in batch.record_pieces(BATCH_MAX_BYTES) {
            for record in &piece.map_err(invalid)? {
                max_timestamp = max_timestamp.max(record.map_err(invalid)?.timestamp);
            }
        }
        return Ok(Some((batch.last_offset(), max_timestamp)));
    }
    Ok(None)
}

fn add_problems<T>(problems: &mut Problems, heading: &str, found: &[T], line: impl Fn(&T) -> String) {
    if found.is_empty() {
        return;
    }
    let mut text = format!("{heading}\n");
    for row in found {
        // Writing to a string cannot fail.
        let _ = writeln!(text, "{}", line(row));
    }
    problems.push(text);
}

/// Returns the path of the same segment's file with another extension.
fn sibling(path: &Path, suffix: &str) -> PathBuf {
    path.with_extension(suffix)
}

fn read(path: &Path) -> Result<Vec<u8>, Failure> {
    let length = std::fs::metadata(path).map_err(io_error_at(path))?.len();
    if length > INDEX_MAX_BYTES {
        return Err(Failure::Input(format!("{}: the file is too large for an index ({length} bytes)", path.display())));
    }
    std::fs::read(path).map_err(io_error_at(path))
}

fn offset_entries(bytes: &[u8], base_offset: i64) -> Vec<OffsetEntry> {
    let entry = |row: &[u8; OFFSET_ENTRY_BYTES]| {
        let [offset, position] = [&row[..4], &row[4..]].map(number);
        OffsetEntry { offset: base_offset.saturating_add(offset), position: u64::try_from(position).unwrap_or(0) }
    };
    bytes.as_chunks().0.iter().map(entry).collect()
}

fn time_entries(bytes: &[u8], base_offset: i64) -> Vec<TimeEntry> {
    let entry = |row: &[u8; TIME_ENTRY_BYTES]| TimeEntry {
        timestamp: row[..8].iter().fold(0, |number, byte| number << 8 | i64::from(*byte)),
        offset: base_offset.saturating_add(number(&row[8..])),
    };
    bytes.as_chunks().0.iter().map(entry).collect()
}

/// Decodes a big-endian signed 32-bit integer.
fn number(bytes: &[u8]) -> i64 {
    bytes.iter().fold(0_i32, |number, byte| number << 8 | i32::from(*byte)).into()
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Decodes entries with extreme values. An entry's offset is the file name's base offset plus a relative offset
    /// from the untrusted file, so the sum could overflow.
    #[test]
    fn index_offsets_saturate_instead_of_overflowing() {
        let bytes = [0x7f; OFFSET_ENTRY_BYTES + TIME_ENTRY_BYTES];
        assert!(offset_entries(&bytes[..OFFSET_ENTRY_BYTES], i64::MAX).iter().all(|entry| entry.offset == i64::MAX));
        assert!(time_entries(&bytes[..TIME_ENTRY_BYTES], i64::MAX).iter().all(|entry| entry.offset == i64::MAX));
        let bytes = [0xff; OFFSET_ENTRY_BYTES];
        assert!(offset_entries(&bytes, i64::MIN).iter().all(|entry| entry.offset == i64::MIN && entry.position == 0));
    }
}
