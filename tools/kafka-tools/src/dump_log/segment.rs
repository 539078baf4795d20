//! Dumps the batches and records of a segment.

use std::fmt::Write as _;
use std::io::{self, Write};
use std::path::Path;

use protocol::records::{Batch, ControlType, Record, TimestampType};
use toolkit::error::{Failure, Outcome, io_error_at};
use toolkit::segment_reader::{BATCH_MAX_BYTES, BatchReader};

use super::decoder::Decoder;
use super::{NO_LIMIT, Problems, base_offset_from_name};

/// The options for dumping a segment.
pub(super) struct DumpOptions {
    pub(super) print_records: bool,
    pub(super) print_data: bool,
    pub(super) print_metadata: bool,
    pub(super) max_bytes: u64,
    pub(super) decoder: Decoder,
}

/// Dumps a segment, or a KRaft metadata snapshot, which has the same format.
pub(super) fn dump(
    out: &mut impl Write,
    path: &Path,
    name: &str,
    options: &DumpOptions,
    problems: &mut Problems,
) -> Outcome {
    write_heading(out, path, name)?;
    let mut batches = BatchReader::open(path, 0, options.max_bytes)?;
    let (mut position, mut last_offset, mut gaps) = (0, None, Vec::new());
    while let Some(bytes) = batches.next_batch().map_err(io_error_at(path))? {
        let Ok(batch) = Batch::parse(&bytes) else { break };
        write_batch(out, &batch, position)?;
        if options.print_records {
            let invalid = |error: protocol::records::BatchError| {
                Failure::Input(format!("{} at position {position}: {error}", path.display()))
            };
            for piece in batch.record_pieces(BATCH_MAX_BYTES) {
                for record in &piece.map_err(invalid)? {
                    let record = record.map_err(invalid)?;
                    let is_gap = |last: &i64| last.checked_add(1) != Some(record.offset);
                    gaps.extend(last_offset.filter(is_gap).map(|last| (last, record.offset)));
                    last_offset = Some(record.offset);
                    write_record(out, &batch, &record, options)?;
                }
            }
        }
        position += batch.size_bytes() as u64;
    }
    if !gaps.is_empty() {
        let mut text = format!("Non-consecutive offsets in {}\n", absolute_path(path));
        let _ = gaps.iter().rev().try_for_each(|(last, next)| writeln!(text, "  {last} is followed by {next}"));
        problems.push(text);
    }
    let file_len = std::fs::metadata(path).map_err(io_error_at(path))?.len();
    if position < file_len && options.max_bytes == NO_LIMIT {
        writeln!(out, "Found {} invalid bytes at the end of {name}", file_len - position)?;
    }
    Ok(())
}

fn write_heading(out: &mut impl Write, path: &Path, name: &str) -> Outcome {
    let Some(snapshot) = name.strip_suffix(".checkpoint") else {
        return Ok(writeln!(out, "Log starting offset: {}", base_offset_from_name(path)?)?);
    };
    if snapshot == "bootstrap" {
        return Ok(writeln!(out, "KRaft bootstrap snapshot")?);
    }
    let parts = snapshot.split_once('-').and_then(|(offset, epoch)| Some((offset.parse::<i64>().ok()?, epoch)));
    let parts = parts.and_then(|(offset, epoch)| Some((offset, epoch.parse::<i32>().ok()?)));
    let invalid =
        || Failure::Input(format!("{}: the file name does not contain an offset and an epoch", path.display()));
    let (offset, epoch) = parts.ok_or_else(invalid)?;
    Ok(writeln!(out, "Snapshot end offset: {offset}, epoch: {epoch}")?)
}

/// The equivalent of Java's `getAbsolutePath`.
pub(super) fn absolute_path(path: &Path) -> String {
    std::path::absolute(path).unwrap_or_else(|_| path.into()).display().to_string()
}

fn write_batch(out: &mut impl Write, batch: &Batch<'_>, position: u64) -> io::Result<()> {
    let horizon = match batch.delete_horizon_ms() {
        Some(timestamp_ms) => format!("OptionalLong[{timestamp_ms}]"),
        None => "OptionalLong.empty".into(),
    };
    writeln!(
        out,
        "baseOffset: {} lastOffset: {} count: {} baseSequence: {} lastSequence: {} producerId: {} producerEpoch: {} \
         partitionLeaderEpoch: {} isTransactional: {} isControl: {} deleteHorizonMs: {horizon} position: {position} \
         {}: {} size: {} magic: {} compresscodec: {} crc: {} isvalid: {}",
        batch.base_offset(),
        batch.last_offset(),
        batch.record_count(),
        batch.base_sequence(),
        batch.last_sequence(),
        batch.producer_id(),
        batch.producer_epoch(),
        batch.partition_leader_epoch(),
        batch.is_transactional(),
        batch.is_control(),
        timestamp_type_name(batch),
        batch.max_timestamp(),
        batch.size_bytes(),
        batch.magic(),
        batch.codec().name(),
        batch.crc(),
        batch.is_crc_valid()
    )
}

fn timestamp_type_name(batch: &Batch<'_>) -> &'static str {
    match batch.timestamp_type() {
        TimestampType::CreateTime => "CreateTime",
        TimestampType::LogAppendTime => "LogAppendTime",
    }
}

fn write_record(out: &mut impl Write, batch: &Batch<'_>, record: &Record<'_>, options: &DumpOptions) -> Outcome {
    let mut line = String::new();
    if options.print_metadata {
        let size = |bytes: Option<&[u8]>| bytes.map_or(-1, |bytes| bytes.len() as i64);
        let keys: Vec<_> = record.headers.iter().map(|header| String::from_utf8_lossy(header.key)).collect();
        let sequence = match batch.base_sequence() {
            base if base < 0 => -1,
            base => (i64::from(base) + record.offset - batch.base_offset()) % (i64::from(i32::MAX) + 1),
        };
        // Writing to a string cannot fail.
        let _ = write!(
            line,
            "| offset: {} {}: {} keySize: {} valueSize: {} sequence: {sequence} headerKeys: [{}]",
            record.offset,
            timestamp_type_name(batch),
            record.timestamp,
            size(record.key),
            size(record.value),
            keys.join(",")
        );
        if batch.is_control() {
            line.push_str(&format_control_record(batch));
        }
    }
    if options.print_data && !batch.is_control() {
        let (key, payload) = match options.decoder.decode(record) {
            Ok(shown) => shown,
            Err(failure) => {
                // Print the record's metadata first, to show which record failed.
                out.write_all(line.as_bytes())?;
                return Err(failure);
            }
        };
        for (label, text) in [("key", key), ("payload", payload)] {
            if let Some(text) = text {
                let prefix = if line.is_empty() { "| " } else { " " };
                let _ = write!(line, "{prefix}{label}: {text}");
            }
        }
    }
    Ok(writeln!(out, "{line}")?)
}

fn format_control_record(batch: &Batch<'_>) -> String {
    if let Some(marker) = batch.end_txn_marker() {
        let label = if marker.committed { "COMMIT" } else { "ABORT" };
        return format!(" endTxnMarker: {label} coordinatorEpoch: {}", marker.coordinator_epoch);
    }
    let control_type = batch.control_type().unwrap_or(ControlType::Unknown(-1));
    let name = match control_type {
        ControlType::Abort => "ABORT",
        ControlType::Commit => "COMMIT",
        ControlType::LeaderChange => "LEADER_CHANGE",
        ControlType::SnapshotHeader => "SNAPSHOT_HEADER",
        ControlType::SnapshotFooter => "SNAPSHOT_FOOTER",
        ControlType::KRaftVersion => "KRAFT_VERSION",
        ControlType::KRaftVoters => "KRAFT_VOTERS",
        ControlType::Unknown(_) => "UNKNOWN",
    };
    format!(" controlType: {name}({})", control_type.id())
}
