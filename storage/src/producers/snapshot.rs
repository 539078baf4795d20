//! Producer snapshots: Kafka's file format with an extension.
//!
//! Kafka stores only each producer's last batch, so after a restart a producer with five batches in flight gets
//! out-of-order errors for its retries. Ottla stores all five. The four earlier batches are written after Kafka's
//! entries, where Kafka ignores them, and are covered by the same checksum. The file ends with a restart point, from
//! which recovery can resume (`segment/restart_point.rs`), or else with its own offset. Either shows that it belongs to its
//! name. Files of Kafka and of earlier releases may have neither.

use ordered::OrderBy;
use std::cmp::Reverse;
use std::collections::VecDeque;
use std::path::Path;

use super::{BATCHES_RETAINED, BatchMetadata, ProducerEntry, ProducerStates, snapshot_path};
use crate::StorageError;
use crate::disk::Disk;
use crate::file_io::{read_file, write_file};
use crate::segment::{RestartPoint, parse_file_offset};

/// Version of the snapshot file.
const SNAPSHOT_VERSION: i16 = 1;
const SNAPSHOT_HEADER_BYTES: usize = 10;
const SNAPSHOT_ENTRY_BYTES: usize = 46;
/// Marks the start of Ottla's additional data in a snapshot file, which follows the entries in Kafka's format.
const EXTENSION_MAGIC: &[u8; 4] = b"OTL1";
/// Marks the start of the restart point in a snapshot file. An earlier restart point format, which did not cover the
/// transaction index, used a different magic.
const RESTART_MAGIC: &[u8; 4] = b"OTLT";
/// Marks the offset of a snapshot without a restart point. Earlier releases ignore it.
const OFFSET_MAGIC: &[u8; 4] = b"OTLO";

impl ProducerStates {
    /// Writes a snapshot in Kafka's format. `offset` is the one that this state has reached.
    pub(crate) fn save(
        &self,
        disk: &dyn Disk,
        dir: &Path,
        offset: i64,
        restart: Option<&RestartPoint>,
    ) -> Result<(), StorageError> {
        let path = snapshot_path(dir, offset);
        write_file(disk, &path, &self.encode(offset, restart)).map_err(StorageError::io("write", &path))
    }

    /// Encodes a snapshot file.
    pub(crate) fn encode(&self, offset: i64, restart: Option<&RestartPoint>) -> Vec<u8> {
        let mut body = Vec::with_capacity(4 + self.producers.len() * SNAPSHOT_ENTRY_BYTES);
        let mut extension = EXTENSION_MAGIC.to_vec();
        body.extend_from_slice(&(self.producers.len() as i32).to_be_bytes());
        for (id, producer) in &self.producers {
            body.extend_from_slice(&id.to_be_bytes());
            body.extend_from_slice(&producer.epoch.to_be_bytes());
            let last = producer.batches.back().copied();
            last.unwrap_or(BatchMetadata::placeholder(producer.last_timestamp)).write(&mut body);
            body.extend_from_slice(&producer.coordinator_epoch.to_be_bytes());
            body.extend_from_slice(&producer.txn_first_offset.unwrap_or(-1).to_be_bytes());

            extension.extend_from_slice(&producer.last_seen_ms.to_be_bytes());
            extension.push(producer.batches.len().saturating_sub(1) as u8);
            producer.batches.iter().rev().skip(1).for_each(|batch| batch.write(&mut extension));
        }
        body.extend_from_slice(&extension);
        if let Some(point) = restart {
            body.extend_from_slice(RESTART_MAGIC);
            point.write(&mut body);
        } else {
            body.extend_from_slice(OFFSET_MAGIC);
            body.extend_from_slice(&offset.to_be_bytes());
        }
        let mut file = Vec::with_capacity(6 + body.len());
        file.extend_from_slice(&SNAPSHOT_VERSION.to_be_bytes());
        file.extend_from_slice(&crc32c::crc32c(&body).to_be_bytes());
        file.extend_from_slice(&body);
        file
    }

    /// Loads a snapshot. Returns false if it is missing or corrupt, in which case the caller must replay the log.
    pub(crate) fn load(&mut self, disk: &dyn Disk, path: &Path) -> Result<bool, StorageError> {
        Ok(self.load_snapshot(disk, path)?.is_some())
    }

    /// Loads a snapshot and returns its restart point. Returns `None` if the snapshot is missing, corrupt or has no
    /// restart point.
    pub(crate) fn load_with_restart_point(
        &mut self,
        disk: &dyn Disk,
        path: &Path,
    ) -> Result<Option<RestartPoint>, StorageError> {
        Ok(self.load_snapshot(disk, path)?.flatten())
    }

    fn load_snapshot(&mut self, disk: &dyn Disk, path: &Path) -> Result<Option<Option<RestartPoint>>, StorageError> {
        self.clear();
        let Some(file) = read_file(disk, path).map_err(StorageError::io("read", path))? else { return Ok(None) };
        let offset = path.file_name().and_then(|name| parse_file_offset(name.to_str()?, ".snapshot"));
        Ok(offset.and_then(|offset| self.decode(offset, &file)))
    }

    /// Adds the producers of a snapshot file to an empty state, and returns its restart point. `None` if it is corrupt,
    /// or was not taken at `offset`.
    pub(crate) fn decode(&mut self, offset: i64, file: &[u8]) -> Option<Option<RestartPoint>> {
        let (mut entries, point) = parse(offset, file)?;
        // Keep all producers with an open transaction, then the most recently seen up to the limit.
        entries.order_by_key(|(_, producer)| Reverse((producer.txn_first_offset.is_some(), producer.last_seen_ms)));
        let limit = self.limit;
        let is_retained = |(rank, (_, producer)): &(usize, (i64, ProducerEntry))| {
            *rank < limit || producer.txn_first_offset.is_some()
        };
        self.restore(entries.into_iter().enumerate().filter(is_retained).map(|(_, entry)| entry));
        self.is_from_snapshot = true;
        Some(point)
    }
}

impl BatchMetadata {
    const BYTES: usize = 24;

    /// The placeholder that Kafka writes for a producer with a marker but no data batch.
    fn placeholder(timestamp: i64) -> BatchMetadata {
        BatchMetadata { first_sequence: -1, last_sequence: -1, last_offset: -1, offset_delta: 0, timestamp }
    }

    fn write(&self, to: &mut Vec<u8>) {
        to.extend_from_slice(&self.last_sequence.to_be_bytes());
        to.extend_from_slice(&self.last_offset.to_be_bytes());
        to.extend_from_slice(&self.offset_delta.to_be_bytes());
        to.extend_from_slice(&self.timestamp.to_be_bytes());
    }

    fn read(from: &[u8]) -> Option<BatchMetadata> {
        let last_sequence = i32::from_be_bytes(from.get(..4)?.try_into().ok()?);
        let offset_delta = i32::from_be_bytes(from.get(12..16)?.try_into().ok()?);
        Some(BatchMetadata {
            first_sequence: decrement_sequence(last_sequence, offset_delta),
            last_sequence,
            last_offset: i64::from_be_bytes(from.get(4..12)?.try_into().ok()?),
            offset_delta,
            timestamp: i64::from_be_bytes(from.get(16..24)?.try_into().ok()?),
        })
    }
}

/// The parsed contents of a snapshot file.
type Snapshot = (Vec<(i64, ProducerEntry)>, Option<RestartPoint>);

fn parse(offset: i64, file: &[u8]) -> Option<Snapshot> {
    let header = file.get(..SNAPSHOT_HEADER_BYTES)?;
    let version = i16::from_be_bytes(header[..2].try_into().ok()?);
    let crc = u32::from_be_bytes(header[2..6].try_into().ok()?);
    let count = usize::try_from(i32::from_be_bytes(header[6..10].try_into().ok()?)).ok()?;
    if version != SNAPSHOT_VERSION || crc32c::crc32c(file.get(6..)?) != crc {
        return None;
    }
    let (rows, rest) = file[SNAPSHOT_HEADER_BYTES..].split_at_checked(count.checked_mul(SNAPSHOT_ENTRY_BYTES)?)?;
    let mut entries = rows.as_chunks().0.iter().map(parse_entry).collect::<Option<Vec<_>>>()?;
    let mut point = None;
    if let Some(rest) = rest.strip_prefix(EXTENSION_MAGIC) {
        let rest = parse_extension(rest, &mut entries)?;
        point = rest.strip_prefix(RESTART_MAGIC).and_then(RestartPoint::read);
        let own_offset = rest.strip_prefix(OFFSET_MAGIC).and_then(|rest| rest.first_chunk().copied());
        let taken_at = own_offset.map(i64::from_be_bytes).or(point.as_ref().map(|point| point.offset));
        if taken_at.is_some_and(|taken_at| taken_at != offset) {
            return None;
        }
    }
    Some((entries, point))
}

fn parse_entry(row: &[u8; SNAPSHOT_ENTRY_BYTES]) -> Option<(i64, ProducerEntry)> {
    let last = BatchMetadata::read(&row[10..34])?;
    let epoch = i16::from_be_bytes(row[8..10].try_into().ok()?);
    let txn_first_offset = i64::from_be_bytes(row[38..46].try_into().ok()?);
    let producer = ProducerEntry {
        epoch,
        batches: if last.last_offset >= 0 { VecDeque::from([last]) } else { VecDeque::new() },
        last_timestamp: last.timestamp,
        coordinator_epoch: i32::from_be_bytes(row[34..38].try_into().ok()?),
        txn_first_offset: (txn_first_offset >= 0).then_some(txn_first_offset),
        last_seen_ms: last.timestamp,
    };
    Some((i64::from_be_bytes(row[..8].try_into().ok()?), producer))
}

/// Parses each producer's last-seen time and earlier batches, newest first. Returns the remaining bytes.
fn parse_extension<'a>(mut rest: &'a [u8], entries: &mut [(i64, ProducerEntry)]) -> Option<&'a [u8]> {
    for (_, producer) in entries {
        let (head, rows) = rest.split_at_checked(9)?;
        producer.last_seen_ms = i64::from_be_bytes(head[..8].try_into().ok()?);
        let (rows, next) = rows.split_at_checked(usize::from(head[8]) * BatchMetadata::BYTES)?;
        for row in rows.as_chunks::<{ BatchMetadata::BYTES }>().0.iter().take(BATCHES_RETAINED - 1) {
            producer.batches.push_front(BatchMetadata::read(row)?);
        }
        rest = next;
    }
    Some(rest)
}

/// Subtracts `delta` from a sequence number, modulo 2^31.
fn decrement_sequence(sequence: i32, delta: i32) -> i32 {
    ((i64::from(sequence) - i64::from(delta)).rem_euclid(1 << 31)) as i32
}
