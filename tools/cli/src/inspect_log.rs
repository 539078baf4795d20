//! `ottla log`: inspects a partition's segment files offline.

use std::io::{self, Write};
use std::path::{Path, PathBuf};

use clap::{Args, Subcommand};
use client::{TopicPartition, to_fetched};
use ordered::OrderBy;
use protocol::records::{Batch, BatchError, Record, RecordSet};
use serde_json::{Value, json};
use toolkit::error::{Failure, Outcome};
use toolkit::segment_reader::{BATCH_MAX_BYTES, BatchReader};
use toolkit::terminal_output::{Format, OutputArgs};

/// The maximum number of bytes printed of a key or a value.
const SHOWN_BYTES: usize = 120;

#[derive(Debug, Subcommand)]
pub(crate) enum LogCommand {
    /// Print the segments, record batches and records of a partition
    Dump(LogDumpArgs),
}

#[derive(Debug, Args)]
pub(crate) struct LogDumpArgs {
    /// A partition directory, such as DATA/TOPIC-0, or one of its .log files
    pub(crate) path: PathBuf,
    /// Also print the records in each batch
    #[arg(long)]
    pub(crate) records: bool,
    #[command(flatten)]
    pub(crate) output: OutputArgs,
}

/// Writes each segment, batch, record and problem as one line, of text or of JSON.
struct Printer<W> {
    out: W,
    format: Format,
}

impl<W: Write> Printer<W> {
    fn line(&mut self, text: impl FnOnce(&mut W) -> io::Result<()>, json: impl FnOnce() -> Value) -> io::Result<()> {
        match self.format {
            Format::Table => text(&mut self.out),
            Format::Json => writeln!(self.out, "{}", json()),
        }
    }

    fn corruption(&mut self, indent: &str, problem: &str) -> io::Result<()> {
        self.line(|out| writeln!(out, "{indent}CORRUPT: {problem}"), || json!({ "corrupt": problem }))
    }
}

/// Dumps one segment, or all the segments in a partition directory.
pub(crate) fn dump(args: &LogDumpArgs) -> Outcome {
    let segments = segments(&args.path)?;
    let mut out = Printer { out: toolkit::terminal_output::data_writer(), format: args.output.output };
    let mut is_intact = true;
    for segment in &segments {
        is_intact &= dump_segment(&mut out, segment, args.records)?;
    }
    out.out.flush()?;
    match is_intact {
        true => Ok(()),
        false => Err(Failure::Input(format!("{}: the log contains corrupt data", args.path.display()))),
    }
}

/// Returns the segment files at `path`, sorted by base offset.
fn segments(path: &Path) -> Result<Vec<PathBuf>, Failure> {
    let with_path = |error: io::Error| Failure::Input(format!("{}: {error}", path.display()));
    if !path.metadata().map_err(with_path)?.is_dir() {
        return Ok(vec![path.into()]);
    }
    let mut found = Vec::new();
    for entry in path.read_dir().map_err(with_path)? {
        let path = entry.map_err(with_path)?.path();
        if path.extension().is_some_and(|extension| extension == "log") {
            found.push(path);
        }
    }
    found.order();
    if found.is_empty() {
        let text = format!(
            "{}: no log segments found; specify a partition directory, such as DATA/TOPIC-0, or a .log file",
            path.display()
        );
        return Err(Failure::Input(text));
    }
    Ok(found)
}

/// Dumps one segment and returns whether it is free of corruption.
fn dump_segment(out: &mut Printer<impl Write>, path: &Path, with_records: bool) -> Result<bool, Failure> {
    let with_path = |error: io::Error| Failure::Input(format!("{}: {error}", path.display()));
    let size = path.metadata().map_err(with_path)?.len();
    let name = path.display().to_string();
    out.line(|out| writeln!(out, "{name}  {size} bytes"), || json!({ "segment": { "path": name, "bytes": size } }))?;
    let mut batches = BatchReader::open(path, 0, u64::MAX)?;
    let (mut position, mut count, mut is_intact) = (0, 0_u64, true);
    while let Some(bytes) = batches.next_batch().map_err(with_path)? {
        let Ok(batch) = Batch::parse(&bytes) else { break };
        is_intact &= batch.is_crc_valid();
        out.line(|out| write_batch(out, &batch, position), || batch_json(&batch, position))?;
        if with_records && let Err(error) = write_records(out, &batch)? {
            out.corruption("    ", &error.to_string())?;
            is_intact = false;
        }
        position += batch.size_bytes() as u64;
        count += u64::from(batch.record_count().max(0) as u32);
    }
    out.line(|out| writeln!(out, "  {count} records"), || json!({ "segment_end": { "records": count } }))?;
    if position < size {
        out.corruption(
            "  ",
            &format!("{} bytes at position {position} are not a valid record batch", size - position),
        )?;
        is_intact = false;
    }
    Ok(is_intact)
}

fn batch_json(batch: &Batch<'_>, position: u64) -> Value {
    json!({ "batch": {
        "base_offset": batch.base_offset(),
        "last_offset": batch.last_offset(),
        "records": batch.record_count(),
        "max_timestamp_ms": batch.max_timestamp(),
        "codec": batch.codec().name(),
        "bytes": batch.size_bytes(),
        "position": position,
        "leader_epoch": batch.partition_leader_epoch(),
        "producer_id": batch.producer_id(),
        "producer_epoch": batch.producer_epoch(),
        "base_sequence": batch.base_sequence(),
        "transactional": batch.is_transactional(),
        "control": batch.is_control(),
        "crc_valid": batch.is_crc_valid(),
    }})
}

fn write_batch(out: &mut impl Write, batch: &Batch<'_>, position: u64) -> io::Result<()> {
    write!(
        out,
        "  batch {}..{}  records {}  time {}  {}  {} bytes at {position}  epoch {}",
        batch.base_offset(),
        batch.last_offset(),
        batch.record_count(),
        batch.max_timestamp(),
        batch.codec().name(),
        batch.size_bytes(),
        batch.partition_leader_epoch(),
    )?;
    if batch.has_producer_id() {
        let (id, epoch) = (batch.producer_id(), batch.producer_epoch());
        write!(out, "  producer {id}/{epoch} from {}", batch.base_sequence())?;
    }
    for (applies, label) in [
        (batch.is_transactional(), "transactional"),
        (batch.is_control(), "control"),
        (!batch.is_crc_valid(), "CORRUPT: CRC mismatch"),
    ] {
        if applies {
            write!(out, "  {label}")?;
        }
    }
    writeln!(out)
}

/// Writes the records of a batch. The inner error reports a corrupt batch.
fn write_records(out: &mut Printer<impl Write>, batch: &Batch<'_>) -> io::Result<Result<(), BatchError>> {
    for piece in batch.record_pieces(BATCH_MAX_BYTES) {
        if let Err(error) = piece.map_or_else(|error| Ok(Err(error)), |piece| write_piece(out, batch, &piece))? {
            return Ok(Err(error));
        }
    }
    Ok(Ok(()))
}

fn write_piece(
    out: &mut Printer<impl Write>,
    batch: &Batch<'_>,
    piece: &RecordSet<'_>,
) -> io::Result<Result<(), BatchError>> {
    for record in piece {
        let record = match record {
            Ok(record) => record,
            Err(error) => return Ok(Err(error)),
        };
        let json = || {
            let fetched = to_fetched(&TopicPartition::new("", 0), batch, &record);
            let mut fields = json!(record_io::record_json::json(&fetched, None));
            // A segment does not say which partition it belongs to.
            fields
                .as_object_mut()
                .into_iter()
                .for_each(|fields| fields.retain(|name, _| name != "topic" && name != "partition"));
            json!({ "record": fields })
        };
        out.line(|out| write_record(out, &record), json)?;
    }
    Ok(Ok(()))
}

fn write_record(out: &mut impl Write, record: &Record<'_>) -> io::Result<()> {
    let (key, value) = (format_bytes(record.key), format_bytes(record.value));
    write!(out, "    {}  time {}  key {key}  value {value}", record.offset, record.timestamp)?;
    for header in record.headers.iter() {
        write!(out, "  {}={}", header.key.escape_ascii(), format_bytes(header.value))?;
    }
    writeln!(out)
}

/// Quotes text and escapes binary data. A long value is truncated and followed by its length.
fn format_bytes(bytes: Option<&[u8]>) -> String {
    let Some(bytes) = bytes else { return "null".into() };
    let head = &bytes[..bytes.len().min(SHOWN_BYTES)];
    let tail = if bytes.len() > SHOWN_BYTES { format!("… ({} bytes)", bytes.len()) } else { String::new() };
    match std::str::from_utf8(head) {
        Ok(text) => format!("{text:?}{tail}"),
        Err(_) => format!("\"{}\"{tail}", head.escape_ascii()),
    }
}

#[cfg(test)]
mod tests {
    use protocol::records::{BatchBuilder, Codec};

    use super::*;

    /// Dumps a segment with these bytes. Returns the output and whether the segment is intact.
    fn dump_bytes(bytes: &[u8], with_records: bool) -> (String, bool) {
        let directory = tempfile::tempdir().unwrap();
        let path = directory.path().join("00000000000000000000.log");
        std::fs::write(&path, bytes).unwrap();
        assert_eq!(segments(directory.path()).unwrap(), std::slice::from_ref(&path));
        let mut out = Printer { out: Vec::new(), format: Format::Table };
        let is_intact = dump_segment(&mut out, &path, with_records).unwrap();
        (String::from_utf8(out.out).unwrap(), is_intact)
    }

    fn segment() -> Vec<u8> {
        let mut first = BatchBuilder::new(0).producer(7, 1, 3);
        first.append(5, Some(b"key"), Some("größe".as_bytes()), &[]);
        first.append(6, None, Some(&[0xff, b'a']), &[]);
        let mut second = BatchBuilder::new(2).codec(Codec::Zstd, None);
        second.append(9, None, Some(&[b'x'; 200]), &[]);
        [first.build(), second.build()].concat()
    }

    #[test]
    fn dump_prints_batches_and_records() {
        let (text, is_intact) = dump_bytes(&segment(), true);
        let lines: Vec<&str> = text.lines().collect();
        assert!(is_intact && lines.len() == 7, "{text}");
        assert!(lines[1].starts_with("  batch 0..1  records 2  time 6  none  "), "{text}");
        assert!(lines[1].ends_with("  producer 7/1 from 3"), "{text}");
        assert_eq!(lines[2], "    0  time 5  key \"key\"  value \"größe\"");
        assert_eq!(lines[3], "    1  time 6  key null  value \"\\xffa\"");
        assert!(lines[4].contains("batch 2..2") && lines[4].contains("zstd"), "{text}");
        assert!(lines[5].ends_with("… (200 bytes)") && lines[6] == "  3 records", "{text}");
    }

    #[test]
    fn json_has_one_line_for_each_segment_batch_record_and_problem() {
        let file = tempfile::NamedTempFile::new().unwrap();
        std::fs::write(&file, [segment(), vec![1]].concat()).unwrap();
        let mut out = Printer { out: Vec::new(), format: Format::Json };
        assert!(!dump_segment(&mut out, file.path(), true).unwrap());
        let lines: Vec<Value> =
            serde_json::Deserializer::from_slice(&out.out).into_iter().map(Result::unwrap).collect();
        let kinds: Vec<&str> =
            lines.iter().flat_map(|line| line.as_object().unwrap().keys()).map(String::as_str).collect();
        assert_eq!(kinds.join(" "), "segment batch record record batch record segment_end corrupt");
        assert_eq!((&lines[1]["batch"]["producer_id"], &lines[2]["record"]["value"]), (&json!(7), &json!("größe")));
    }

    #[test]
    fn truncated_batch_and_crc_mismatch_are_reported_as_corrupt() {
        let whole = segment();
        let (text, is_intact) = dump_bytes(&whole[..whole.len() - 1], false);
        assert!(!is_intact && text.contains("CORRUPT") && text.contains("2 records"), "{text}");
        let mut flipped = whole;
        flipped[70] ^= 1;
        let (text, is_intact) = dump_bytes(&flipped, false);
        assert!(!is_intact && text.contains("CORRUPT: CRC mismatch"), "{text}");
    }

    #[test]
    fn path_without_segments_fails_with_a_hint() {
        let directory = tempfile::tempdir().unwrap();
        let error = segments(directory.path()).unwrap_err().to_string();
        assert!(error.contains("specify a partition directory"), "{error}");
        assert!(segments(&directory.path().join("gone")).is_err());
    }
}
