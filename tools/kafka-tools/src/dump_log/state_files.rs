//! Dumps producer snapshots, aborted transaction indexes and leader epoch checkpoints.

use std::io::Write;
use std::path::Path;

use toolkit::error::{Failure, Outcome, io_error_at};

use super::{Problems, base_offset_from_name};

/// The size of a `.txnindex` entry: the version, producer ID, first offset, last offset and last stable offset.
const ABORTED_ENTRY_BYTES: usize = 34;
/// The size of a producer snapshot's header: the version, CRC and producer count.
const SNAPSHOT_HEADER_BYTES: usize = 10;
const PRODUCER_ENTRY_BYTES: usize = 46;
/// The only producer snapshot version that exists.
const SNAPSHOT_VERSION: i16 = 1;
/// The maximum file size, enough for more than a million producers.
const FILE_MAX_BYTES: u64 = 64 << 20;

/// Dumps a `.txnindex` file.
pub(super) fn dump_aborted_transactions(out: &mut impl Write, path: &Path) -> Outcome {
    base_offset_from_name(path)?;
    let bytes = read(path)?;
    let (rows, rest) = bytes.as_chunks::<ABORTED_ENTRY_BYTES>();
    if let Some(version) = rows.iter().map(|row| i16::from_be_bytes([row[0], row[1]])).find(|version| *version != 0) {
        return Err(Failure::Input(format!(
            "Unexpected aborted transaction version {version} in transaction index {}, supported version range is 0 to 0",
            path.display()
        )));
    }
    for row in rows {
        let number = |from: usize| row[from..from + 8].iter().fold(0, |number, byte| number << 8 | i64::from(*byte));
        writeln!(
            out,
            "version: 0 producerId: {} firstOffset: {} lastOffset: {} lastStableOffset: {}",
            number(2),
            number(10),
            number(18),
            number(26)
        )?;
    }
    match rest {
        [] => Ok(()),
        _ => Err(Failure::Input(format!("{}: the file ends in the middle of an entry", path.display()))),
    }
}

/// Dumps a producer `.snapshot` file.
pub(super) fn dump_producers(out: &mut impl Write, path: &Path, problems: &mut Problems) -> Outcome {
    match format_producers(&read(path)?) {
        Ok(lines) => Ok(out.write_all(lines.as_bytes())?),
        Err(reason) => {
            problems.push(format!("{reason}\n"));
            Ok(())
        }
    }
}

/// Formats one line per producer. Like Kafka, ignores any data after the producer entries.
fn format_producers(file: &[u8]) -> Result<String, String> {
    let truncated = || "Snapshot failed schema validation: the file is truncated".to_string();
    let (header, rows) = file.split_first_chunk::<SNAPSHOT_HEADER_BYTES>().ok_or_else(truncated)?;
    let version = i16::from_be_bytes([header[0], header[1]]);
    if version != SNAPSHOT_VERSION {
        return Err(format!("Snapshot failed schema validation: Snapshot contained an unknown file version {version}"));
    }
    let stored = u32::from_be_bytes([header[2], header[3], header[4], header[5]]);
    let count = i32::from_be_bytes([header[6], header[7], header[8], header[9]]);
    let rows = rows.as_chunks::<PRODUCER_ENTRY_BYTES>().0;
    let count = usize::try_from(count).ok().filter(|count| *count <= rows.len()).ok_or_else(truncated)?;
    let computed = crc32c::crc32c(&file[6..]);
    if stored != computed {
        return Err(format!(
            "Snapshot is corrupt (CRC is no longer valid). Stored crc: {stored}. Computed crc: {computed}"
        ));
    }
    Ok(rows.iter().take(count).map(format_producer).collect())
}

fn format_producer(row: &[u8; PRODUCER_ENTRY_BYTES]) -> String {
    let number = |from: usize, bytes: usize| {
        let unsigned = row[from..from + bytes].iter().fold(0_u64, |number, byte| number << 8 | u64::from(*byte));
        // Sign-extend to 64 bits.
        ((unsigned << (64 - 8 * bytes)) as i64) >> (64 - 8 * bytes)
    };
    let (last_sequence, last_offset, delta, timestamp) = (number(10, 4), number(14, 8), number(22, 4), number(26, 8));
    let transaction = match number(38, 8) {
        first if first >= 0 => format!("OptionalLong[{first}]"),
        _ => "OptionalLong.empty".into(),
    };
    let mut line = format!(
        "producerId: {} producerEpoch: {} coordinatorEpoch: {} currentTxnFirstOffset: {transaction} lastTimestamp: \
         {timestamp} ",
        number(0, 8),
        number(8, 2),
        number(34, 4)
    );
    if last_offset >= 0 {
        // Sequence numbers wrap around after `i32::MAX`.
        let first_sequence = (last_sequence - delta).rem_euclid(1 << 31);
        line.push_str(&format!(
            "firstSequence: {first_sequence} lastSequence: {last_sequence} lastOffset: {last_offset} offsetDelta: \
             {delta} timestamp: {timestamp}"
        ));
    }
    line + "\n"
}

/// Dumps a `leader-epoch-checkpoint` file, which holds a version, an entry count and one line per epoch.
pub(super) fn dump_epochs(out: &mut impl Write, path: &Path) -> Outcome {
    let text = String::from_utf8_lossy(&read(path)?).into_owned();
    for row in text.lines().skip(2) {
        let Some((epoch, start)) = row.split_once(' ') else {
            return Err(Failure::Input(format!("{}: expected an epoch and an offset, found {row:?}", path.display())));
        };
        writeln!(out, "epoch: {epoch} startOffset: {start}")?;
    }
    Ok(())
}

fn read(path: &Path) -> Result<Vec<u8>, Failure> {
    let length = std::fs::metadata(path).map_err(io_error_at(path))?.len();
    if length > FILE_MAX_BYTES {
        return Err(Failure::Input(format!("{}: the file is too large for its type ({length} bytes)", path.display())));
    }
    std::fs::read(path).map_err(io_error_at(path))
}
