//! Produces each line of standard input as a record.

use std::collections::BTreeMap;

use bytes::Bytes;
use clap::{Args, ValueEnum};
use client::{Acks, ClientError, Cluster, OutgoingRecord, Producer, Retries, partition_for_key};
use futures_util::future::LocalBoxFuture;
use protocol::ErrorCode;
use protocol::records::Codec;
use toolkit::admin::configs;
use toolkit::clock::now_ms;
use toolkit::error::{Failure, Outcome};
use toolkit::terminal_output::{OutputArgs, print_result, print_text};
use toolkit::value_parsers::{acks, codec, key_value};

use crate::record_json;
use crate::schema::{Encoder, RegistryArgs, RegistryClient};
use crate::stdin;

#[derive(Debug, Args)]
pub struct ProduceArgs {
    /// Topic to produce to
    pub topic: String,
    /// Input format; json is what `ottla consume -o json` writes, with keys, headers, timestamps and tombstones
    #[arg(short, long, value_enum, value_name = "FORMAT", default_value = "text")]
    input: InputFormat,
    /// With --input json, produce each record to the partition that it names
    #[arg(long, conflicts_with = "partition")]
    keep_partition: bool,
    /// Add this header to every record (repeatable)
    #[arg(short = 'H', long = "header", value_name = "NAME=VALUE", value_parser = key_value)]
    pub headers: Vec<String>,
    /// Split each line into key and value at the first occurrence of this separator
    #[arg(short = 'k', long, value_name = "TEXT")]
    pub key_separator: Option<String>,
    /// Required acknowledgements: all, 1 (leader only) or 0 (none)
    #[arg(long, value_name = "ACKS", default_value = "all", value_parser = acks)]
    pub acks: Acks,
    /// Compression codec: none, gzip, snappy, lz4 or zstd
    #[arg(short = 'z', long, value_name = "CODEC", default_value = "none", value_parser = codec)]
    pub compression: Codec,
    /// Produce to this partition [default: hash the key as the Java producer does, and spread records without a key]
    #[arg(short, long, value_name = "N", value_parser = clap::value_parser!(i32).range(0..))]
    pub partition: Option<i32>,
    /// Enable idempotence, so that retries do not create duplicates; requires --acks all
    #[arg(long)]
    pub idempotent: bool,
    /// Parse each value as JSON and serialize it with this schema; a schema file is first registered as TOPIC-value
    #[arg(long, value_name = "SUBJECT[:VERSION]|FILE")]
    pub schema: Option<String>,
    #[command(flatten)]
    pub registry: RegistryArgs,
    #[command(flatten)]
    output: OutputArgs,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, ValueEnum)]
enum InputFormat {
    Text,
    #[value(alias = "jsonl")]
    Json,
}

/// The settings for producing lines.
pub struct ProduceSettings<'a> {
    pub topic: &'a str,
    pub acks: Acks,
    pub compression: Codec,
    /// A fixed partition. If `None`, keys are hashed as in the Java producer, and records without a key are spread.
    pub partition: Option<i32>,
    pub idempotent: bool,
    /// Whether to report and skip oversized records instead of failing.
    pub skips_oversized: bool,
    /// The prompt shown before each line on a terminal.
    pub prompt: Option<&'a str>,
}

/// A parsed input line.
#[derive(Debug, Default, PartialEq, Eq)]
pub struct Line {
    pub key: Option<Bytes>,
    pub value: Option<Bytes>,
    pub headers: Vec<(String, Option<Bytes>)>,
    /// `None` means now.
    pub timestamp_ms: Option<i64>,
    pub partition: Option<i32>,
}

/// A callback that parses a line, given its 1-based line number.
pub type LineParser<'a> = &'a dyn Fn(Bytes, usize) -> Result<Line, Failure>;

/// Runs `ottla produce`.
pub fn run<'a>(
    cluster: &'a Cluster,
    args: &'a ProduceArgs,
    registry: Option<RegistryClient>,
) -> LocalBoxFuture<'a, Outcome> {
    Box::pin(async move {
        let is_json = args.input == InputFormat::Json;
        if is_json && args.key_separator.is_some() || !is_json && args.keep_partition {
            return Err(Failure::Usage(
                "--key-separator needs --input text, and --keep-partition needs --input json".into(),
            ));
        }
        let encoder = match (&args.schema, registry) {
            (None, _) => None,
            (Some(schema), Some(registry)) => Some(Encoder::find(&registry.required(), &args.topic, schema)?),
            (Some(_), None) => {
                return Err(Failure::Input(
                    "--schema requires a Schema Registry, but the registry is set to none; set --registry URL".into(),
                ));
            }
        };
        let settings = ProduceSettings {
            topic: &args.topic,
            acks: args.acks,
            compression: args.compression,
            partition: args.partition,
            idempotent: args.idempotent,
            skips_oversized: false,
            prompt: None,
        };
        let header = |text: &String| {
            let (name, value) = text.split_once('=').unwrap_or((text, ""));
            (name.to_owned(), Some(Bytes::copy_from_slice(value.as_bytes())))
        };
        let headers: Vec<_> = args.headers.iter().map(header).collect();
        create_if_missing(cluster, &args.topic).await?;
        let expired_before_ms = if is_json { expired_before_ms(cluster, &args.topic).await? } else { None };
        let read = |line: Bytes, number| {
            let mut record = parse_line(args, encoder.as_ref(), line, number)?;
            if args.keep_partition && record.partition.is_none() {
                return Err(Failure::Input(format!("line {number} names no partition")));
            }
            if record.timestamp_ms.is_some_and(|ms| Some(ms) < expired_before_ms) {
                return Err(Failure::Input(format!(
                    "line {number} is older than the topic's retention.ms, and would expire at once; raise that, or remove \
                 timestamp_ms"
                )));
            }
            record.headers.extend_from_slice(&headers);
            Ok(Line { partition: record.partition.filter(|_| args.keep_partition), ..record })
        };
        let read = |line, number| {
            read(line, number).map_err(|failure| match number {
                1 => failure,
                _ => Failure::Input(format!("{failure}\n  the lines before it were produced")),
            })
        };
        let records = produce_stdin(cluster, &settings, &read).await?;
        print_result(args.output, &serde_json::json!({ "topic": args.topic, "records": records }), "")
    })
}

fn parse_line(args: &ProduceArgs, encoder: Option<&Encoder>, line: Bytes, number: usize) -> Result<Line, Failure> {
    let invalid = |reason: String| Failure::Input(format!("line {number}: {reason}"));
    let value = |text: Bytes| match encoder {
        None => Ok(Some(text)),
        Some(encoder) => encoder.encode(&text).map(Some).map_err(invalid),
    };
    match &args.key_separator {
        None if args.input == InputFormat::Json => record_json::parse(&line, encoder).map_err(invalid),
        None => Ok(Line { value: value(line)?, ..Line::default() }),
        Some(separator) => {
            let (key, rest) = split(&line, separator).ok_or_else(|| {
                Failure::Input(format!("line {number} does not contain the key separator {separator:?}"))
            })?;
            Ok(Line { key: Some(key), value: value(rest)?, ..Line::default() })
        }
    }
}

/// Says when it creates the topic, because a misspelt name would otherwise go unnoticed.
async fn create_if_missing(cluster: &Cluster, topic: &str) -> Outcome {
    if cluster.topic(topic).await.is_err_and(|error| error.code() == Some(ErrorCode::UNKNOWN_TOPIC_OR_PARTITION)) {
        let count = cluster.topic_or_create(topic).await?.partition_count();
        eprintln!("created topic {topic} with {count} partition{}", if count == 1 { "" } else { "s" });
    }
    Ok(())
}

/// The timestamp below which the topic's retention deletes a record, if there is one and the user may know it.
async fn expired_before_ms(cluster: &Cluster, topic: &str) -> Result<Option<i64>, ClientError> {
    // A new topic takes time to reach all brokers.
    let mut retries = Retries::default();
    let settings = loop {
        match configs::of_topic(cluster, topic).await {
            Ok(settings) => break settings.unwrap_or_default(),
            Err(error) => retries.after(error).await?,
        }
    };
    let has = |key: &str, word: &str| settings.get(key).is_some_and(|value| value.contains(word));
    let retention_ms = settings.get("retention.ms").and_then(|text| text.parse::<u64>().ok());
    let expires = has("cleanup.policy", "delete") && has("message.timestamp.type", "CreateTime");
    Ok(retention_ms.filter(|_| expires).map(|ms| now_ms().saturating_sub_unsigned(ms)))
}

/// Produces every line of standard input, and returns their number.
pub fn produce_stdin<'a>(
    cluster: &'a Cluster,
    settings: &'a ProduceSettings<'a>,
    read: LineParser<'a>,
) -> LocalBoxFuture<'a, Result<usize, Failure>> {
    Box::pin(async move {
        let topic = cluster.topic_or_create(settings.topic).await?;
        let mut producer = if settings.idempotent {
            Producer::idempotent(cluster, settings.compression).await?
        } else {
            Producer::new(cluster, settings.acks, settings.compression)
        };
        if let Some(partition) = settings.partition
            && !topic.partitions.iter().any(|known| known.index == partition)
        {
            let subject = format!("{}-{partition}", topic.name);
            ClientError::check(subject, ErrorCode::UNKNOWN_TOPIC_OR_PARTITION, None)?;
        }
        let mut partitioner = Partitioner::new(topic.partition_count());
        let mut lines_before = 0;
        let mut input = stdin::line_chunks();
        print_text(settings.prompt.unwrap_or_default())?;
        while let Some(chunk) = input.recv().await {
            let chunk = chunk?;
            let count = chunk.len();
            let (by_partition, outcome) = partitioner.assign(settings.partition, read, chunk, lines_before);
            let slices: Vec<_> =
                by_partition.iter().map(|(partition, records)| (*partition, records.as_slice())).collect();
            // The lines before an invalid line are still produced.
            match producer.send_all(settings.topic, &slices).await {
                Err(error) if settings.skips_oversized && error.code() == Some(ErrorCode::MESSAGE_TOO_LARGE) => {
                    for error in std::iter::once(error).chain(producer.drain_rejections()) {
                        eprintln!("Error when sending message to topic {}: {}", settings.topic, error.kafka_message());
                    }
                }
                sent => drop(sent?),
            }
            outcome?;
            lines_before += count;
            print_text(settings.prompt.unwrap_or_default())?;
        }
        Ok(lines_before)
    })
}

/// Assigns records to partitions by key hash, with a sticky partition for records without a key.
struct Partitioner {
    partitions: i32,
    /// The partition for the keyless records in the next chunk of input lines. They share a partition because one large
    /// batch is cheaper than many small ones (KIP-480).
    sticky_partition: i32,
}

impl Partitioner {
    fn new(partitions: i32) -> Partitioner {
        // Vary the first partition, so that producers that start together do not all pick the same one.
        let start = (now_ms() % i64::from(partitions.max(1))) as i32;
        Partitioner { partitions, sticky_partition: start }
    }

    /// Parses a chunk of lines and groups the records by partition, stopping at the first invalid line.
    fn assign(
        &mut self,
        fixed_partition: Option<i32>,
        read: LineParser<'_>,
        lines: Vec<Vec<u8>>,
        lines_before: usize,
    ) -> (BTreeMap<i32, Vec<OutgoingRecord>>, Outcome) {
        let now_ms = now_ms();
        let mut by_partition: BTreeMap<i32, Vec<OutgoingRecord>> = BTreeMap::new();
        for (index, line) in lines.into_iter().enumerate() {
            let number = lines_before + index + 1;
            let Line { key, value, headers, timestamp_ms, partition } = match read(Bytes::from(line), number) {
                Ok(line) => line,
                Err(failure) => return (by_partition, Err(failure)),
            };
            let partition = match (&key, fixed_partition.or(partition)) {
                (_, Some(partition)) if !(0..self.partitions).contains(&partition) => {
                    let reason =
                        format!("line {number} names partition {partition}, but the topic has {}", self.partitions);
                    return (by_partition, Err(Failure::Input(reason)));
                }
                (_, Some(partition)) => partition,
                (Some(key), None) => partition_for_key(key, self.partitions),
                (None, None) => self.sticky_partition,
            };
            let timestamp_ms = timestamp_ms.unwrap_or(now_ms);
            by_partition.entry(partition).or_default().push(OutgoingRecord { key, value, headers, timestamp_ms });
        }
        self.sticky_partition = (self.sticky_partition + 1) % self.partitions.max(1);
        (by_partition, Ok(()))
    }
}

/// Splits a line at the first occurrence of `separator`.
pub fn split(line: &Bytes, separator: &str) -> Option<(Bytes, Bytes)> {
    let separator = separator.as_bytes();
    let index = match separator {
        [] => 0,
        _ => line.windows(separator.len()).position(|window| window == separator)?,
    };
    Some((line.slice(..index), line.slice(index + separator.len()..)))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn keys_end_at_the_first_separator() {
        let parts = |line: &'static str, separator| split(&Bytes::from(line), separator);
        assert_eq!(parts("k:v:w", ":"), Some(("k".into(), "v:w".into())));
        assert_eq!(parts("k=>v", "=>"), Some(("k".into(), "v".into())));
        assert_eq!(parts(":", ":"), Some(("".into(), "".into())));
        assert_eq!(parts("no key", ":"), None);
    }
}
