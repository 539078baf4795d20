//! `kafka-dump-log`: dumps the files of an Ottla or Apache Kafka partition.

mod decoder;
mod indexes;
mod segment;
mod state_files;

use std::io::Write;
use std::path::Path;

use toolkit::error::{Failure, Outcome};

use self::decoder::Decoder;
use self::indexes::IndexCheck;
use self::segment::DumpOptions;
use super::flags::{Flag, ParsedArgs, switch, value};

pub(crate) const FLAGS: &[Flag] = &[
    value("files", "a.log,b.index", "Partition files to dump: .log, .index, .timeindex, .txnindex or .snapshot"),
    switch("print-data-log", "Also print keys and values"),
    switch("deep-iteration", "Print individual records as well as batches"),
    switch("skip-record-metadata", "Print only the key and value of each record"),
    value("max-bytes", "n", "Maximum number of bytes to read from each segment"),
    value("max-message-size", "bytes", "Size of the largest batch that an index can point to (default: 5242880)"),
    switch("verify-index-only", "Verify indexes against their segments without printing them"),
    switch("index-sanity-check", "Only check whether indexes would be rebuilt at startup"),
    switch("offsets-decoder", "Decode records as __consumer_offsets entries"),
    switch("transaction-log-decoder", "Decode records as __transaction_state entries"),
    switch("cluster-metadata-decoder", "Not supported: Ottla's metadata log is not in Kafka's format"),
    switch("share-group-state-decoder", "Decode records as __share_group_state entries"),
    switch("remote-log-metadata-decoder", "Not supported: Ottla has no remote storage"),
    value("key-decoder-class", "class", "Decoder for keys: StringDecoder (default), IntegerDecoder or LongDecoder")
        .optional(),
    value("value-decoder-class", "class", "Decoder for values: StringDecoder (default), IntegerDecoder or LongDecoder")
        .optional(),
];

const DEFAULT_MESSAGE_BYTES: u64 = 5 << 20;
/// The default of `--max-bytes`, which is a Java `int` in Kafka's tool.
const NO_LIMIT: u64 = i32::MAX as u64;

/// Problems found while dumping. As in Kafka's tool, they are printed to standard error at the end.
type Problems = Vec<String>;

pub(crate) fn run(parsed: &ParsedArgs) -> Outcome {
    let decoder = Decoder::new(parsed)?;
    let data_requested =
        ["print-data-log", "key-decoder-class", "value-decoder-class"].iter().any(|flag| parsed.has(flag));
    let data = data_requested || !decoder.is_plain();
    let options = DumpOptions {
        print_records: data || parsed.has("deep-iteration"),
        print_data: data,
        print_metadata: !parsed.has("skip-record-metadata"),
        max_bytes: parsed.number("max-bytes")?.unwrap_or(NO_LIMIT),
        decoder,
    };
    let check = IndexCheck {
        sanity_only: parsed.has("index-sanity-check"),
        verify_only: parsed.has("verify-index-only"),
        max_message_bytes: parsed.number("max-message-size")?.unwrap_or(DEFAULT_MESSAGE_BYTES),
    };
    let mut out = toolkit::terminal_output::data_writer();
    let mut problems = Problems::new();
    let outcome =
        parsed.required("files")?.split(',').try_for_each(|file| dump(&mut out, file, &options, &check, &mut problems));
    out.flush()?;
    problems.iter().for_each(|problem| eprint!("{problem}"));
    outcome
}

fn dump(
    out: &mut impl Write,
    file: &str,
    options: &DumpOptions,
    check: &IndexCheck,
    problems: &mut Problems,
) -> Outcome {
    writeln!(out, "Dumping {file}")?;
    let path = Path::new(file);
    let name = path.file_name().map(|name| name.to_string_lossy().into_owned()).unwrap_or_default();
    match name.rsplit_once('.').map(|(_, suffix)| suffix) {
        Some("log" | "checkpoint") => segment::dump(out, path, &name, options, problems),
        Some("index") => indexes::dump_offset_index(out, path, check, problems),
        Some("timeindex") => indexes::dump_time_index(out, path, check, problems),
        Some("txnindex") => state_files::dump_aborted_transactions(out, path),
        Some("snapshot") => state_files::dump_producers(out, path, problems),
        // Dumping this file is an extension; Kafka's tool ignores it.
        None if name == "leader-epoch-checkpoint" => state_files::dump_epochs(out, path),
        _ => {
            problems.push(format!("Ignoring unknown file {file}\n"));
            Ok(())
        }
    }
}

/// Parses the base offset from a file name.
fn base_offset_from_name(path: &Path) -> Result<i64, Failure> {
    let name = path.file_name().and_then(|name| name.to_str()).unwrap_or_default();
    let digits = name.split('.').next().unwrap_or_default();
    let invalid = || Failure::Input(format!("{}: the file name does not start with an offset", path.display()));
    digits.parse().map_err(|_| invalid())
}
