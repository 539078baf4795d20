//! Reads the records of a damaged log file, skipping the damaged ones.
//!
//! Each record's checksum covers the checksum stored in the record before it. After damage, reading resumes at the first
//! pair of adjacent records that are chained in this way.

use std::collections::BTreeMap;
use std::path::Path;

use storage::{Disk, file_io};

use super::record::{self, Record};
use crate::disk_frame::{self, HEADER_BYTES};
use crate::error::RaftError;
use crate::types::{Entry, LogId};

/// The readable part of a log.
#[derive(Default)]
pub(crate) struct SalvagedLog {
    /// The readable entries, by index. Damage leaves gaps.
    pub(crate) entries: BTreeMap<u64, Entry>,
    /// The highest term of any vote.
    pub(crate) term: u64,
    pub(crate) committed: Option<LogId>,
}

impl SalvagedLog {
    /// Reads all log files of `dir` without changing them.
    pub(crate) fn read(disk: &dyn Disk, dir: &Path) -> Result<SalvagedLog, RaftError> {
        let mut log = SalvagedLog::default();
        for path in crate::dir_listing::list(disk, dir, ".log")? {
            let bytes = file_io::read_file(disk, &path).map_err(RaftError::io("read", &path))?.unwrap_or_default();
            chained_records(&bytes).for_each(|(kind, payload)| log.add(kind, payload));
        }
        Ok(log)
    }

    fn add(&mut self, kind: u8, payload: &[u8]) {
        match record::decode(kind, payload) {
            Ok(Record::Vote(vote)) => self.term = self.term.max(vote.leader_id.term),
            Ok(Record::Committed(log_id)) => self.committed = self.committed.max(Some(log_id)),
            Ok(Record::TruncateFrom(index)) => drop(self.entries.split_off(&index)),
            Ok(Record::Entry(log_id)) => {
                // Drop the entries from this index on. If the index was written twice, the log was truncated in
                // between, and the truncation record may be among the damaged ones.
                self.entries.split_off(&log_id.index);
                self.entries.extend(record::decode_entry(payload).ok().map(|entry| (log_id.index, entry)));
            }
            Ok(Record::FileHeader { .. } | Record::PurgeUpTo(_)) | Err(_) => {}
        }
    }
}

/// Whether `bytes`, which start at a bad record, contain a record that commits entry `index` or a later entry. An entry
/// is flushed before it is committed, so such a commit proves that the bad record is corruption rather than a torn
/// write.
pub(super) fn commits_entry(bytes: &[u8], index: u64) -> bool {
    chained_records(bytes).any(|(kind, payload)| {
        matches!(record::decode(kind, payload), Ok(Record::Committed(log_id)) if log_id.index >= index)
    })
}

/// Returns the kind and payload of every record in `bytes` whose checksum is valid, given the checksum stored in the
/// record before it.
fn chained_records(bytes: &[u8]) -> impl Iterator<Item = (u8, &[u8])> {
    let mut start = 0;
    std::iter::from_fn(move || {
        while start < bytes.len() {
            let next = record_at(bytes, start).and_then(|previous| {
                let next = record_at(bytes, start + previous.len())?;
                Some((previous.len(), disk_frame::decode(next, disk_frame::checksum_of(previous)).ok()?))
            });
            start += next.map_or(1, |(size, _)| size);
            if let Some((_, record)) = next {
                return Some(record);
            }
        }
        None
    })
}

/// Returns the record at `start`, using the length in its header. The checksum is not verified.
fn record_at(bytes: &[u8], start: usize) -> Option<&[u8]> {
    let rest = bytes.get(start..)?;
    let (length, _) = disk_frame::split_header(*rest.first_chunk()?);
    rest.get(..HEADER_BYTES + length as usize).filter(|_| length > 0)
}
