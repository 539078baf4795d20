//! Reads Kafka's metadata log: its newest snapshot, and the records after it.

use std::path::Path;

use bytes::Bytes;
use protocol::kraft::{MetadataRecord, RecordError};
use protocol::records::Batch;

use crate::batch_reader::{BatchReader, header};
use crate::error::{Result, damaged, unsupported};
use crate::layout::{self, METADATA_LOG, file_bytes, file_name};

/// Kafka's limit for a batch of the metadata log.
const BATCH_MAX_BYTES: usize = 8 << 20;
/// The key of the control record that ends a snapshot: version 0, type 4.
const SNAPSHOT_FOOTER_KEY: [u8; 4] = [0, 0, 0, 4];

/// Identifies the end of the metadata log, which moves whenever Kafka runs. `None` if there is no log.
pub(crate) fn position(kafka_dir: &Path) -> Result<Option<String>> {
    let dir = kafka_dir.join(METADATA_LOG);
    let Some(names) = layout::list(&dir)? else { return Ok(None) };
    let Some(last) = layout::offsets(&names, ".log").last().map(|base| file_name(*base, ".log")) else {
        return Ok(Some(String::new()));
    };
    Ok(Some(format!("{last}:{}", file_bytes(&dir.join(&last))?)))
}

/// The nodes that the file `quorum-state` names. Only that shows a separate controller before Kafka 3.7.
pub(crate) fn voters(kafka_dir: &Path) -> Result<Vec<i32>> {
    let text = layout::read_text(&kafka_dir.join(METADATA_LOG).join("quorum-state"))?.unwrap_or_default();
    let state: serde_json::Value = serde_json::from_str(&text).unwrap_or_default();
    let listed = state["currentVoters"].as_array().into_iter().flatten().map(|voter| &voter["voterId"]);
    let ids = listed.chain([&state["leaderId"]]).filter_map(|id| i32::try_from(id.as_i64()?).ok());
    Ok(ids.filter(|id| *id >= 0).collect())
}

/// Passes every record to `apply`, in order. The only voter commits whatever its log has.
pub(crate) fn replay(kafka_dir: &Path, apply: &mut dyn FnMut(MetadataRecord) -> Result<()>) -> Result<()> {
    let dir = kafka_dir.join(METADATA_LOG);
    let names = layout::list(&dir)?.unwrap_or_default();
    // A snapshot is named after its end offset and epoch.
    let snapshots = names
        .iter()
        .filter_map(|name| Some((name.strip_suffix(".checkpoint")?.split_once('-')?.0.parse().ok()?, name)));
    let mut next_offset = 0;
    // One at offset 0 has only what `kafka-storage format` was given, which the first controller copies to the log.
    if let Some((end_offset, name)) = snapshots.max().filter(|(end_offset, _)| *end_offset > 0) {
        replay_snapshot(&dir.join(name), apply)?;
        next_offset = end_offset;
    }
    let bases = layout::offsets(&names, ".log");
    let first = bases.partition_point(|base| *base <= next_offset).saturating_sub(1);
    for base in &bases[first..] {
        let path = dir.join(file_name(*base, ".log"));
        if *base > next_offset {
            return damaged(&path, format!("the metadata from offset {next_offset} up to it is missing"));
        }
        let mut reader = BatchReader::open(&path, 0)?;
        while let Some(batch) = reader.next(BATCH_MAX_BYTES)? {
            let offsets = header(batch).base_offset()..header(batch).next_offset();
            if offsets.start == next_offset {
                apply_batch(&path, batch, apply)?;
                next_offset = offsets.end;
            } else if offsets.end > next_offset {
                return damaged(&path, format!("offset {} follows offset {next_offset}", offsets.start));
            }
        }
        // Kafka flushes this log before it acts on it, and so only a kill leaves half a batch.
        if reader.position < reader.length && kafka_dir.join(layout::CLEAN_SHUTDOWN_FILE).exists() {
            return damaged(&path, format!("the batch at byte {} is incomplete", reader.position));
        }
    }
    Ok(())
}

fn replay_snapshot(path: &Path, apply: &mut dyn FnMut(MetadataRecord) -> Result<()>) -> Result<()> {
    let (mut reader, mut is_complete) = (BatchReader::open(path, 0)?, false);
    while let Some(batch) = reader.next(BATCH_MAX_BYTES)? {
        is_complete = apply_batch(path, batch, apply)?;
    }
    if is_complete { Ok(()) } else { damaged(path, "the snapshot has no footer") }
}

/// Returns whether the batch ends a snapshot.
fn apply_batch(path: &Path, bytes: &[u8], apply: &mut dyn FnMut(MetadataRecord) -> Result<()>) -> Result<bool> {
    let records =
        Batch::parse(bytes).and_then(|batch| batch.records(BATCH_MAX_BYTES)).or_else(|error| damaged(path, error))?;
    if header(bytes).is_control() {
        return Ok(records.iter().flatten().any(|record| record.key == Some(&SNAPSHOT_FOOTER_KEY)));
    }
    for record in records.iter() {
        let record = record.or_else(|error| damaged(path, error))?;
        match MetadataRecord::decode(Bytes::copy_from_slice(record.value.unwrap_or_default())) {
            Ok(decoded) => apply(decoded)?,
            Err(RecordError::Malformed(error)) => {
                return damaged(path, format!("at offset {}, {error}", record.offset));
            }
            Err(RecordError::Unknown { kind, version }) => {
                return unsupported(format!(
                    "the metadata is from a later Kafka than 4.4: record type {kind} has the unknown version {version}"
                ));
            }
        }
    }
    Ok(false)
}
