//! `kafka-e2e-latency`: measures producer-to-consumer latency, one record at a time.

use std::time::{Duration, Instant};

use bytes::Bytes;
use client::{Acks, Cluster, Consumer, OutgoingRecord, Producer, StartOffset, TopicPartition};
use protocol::ErrorCode;
use protocol::messages::create_topics::CreatableTopic;
use protocol::records::Codec;
use toolkit::admin::topics;
use toolkit::clock::now_ms;
use toolkit::error::{Failure, Outcome};
use toolkit::properties::Properties;
use toolkit::terminal_output::print_text;
use toolkit::value_parsers::acks;

use super::flags::{Flag, ParsedArgs, value};
use super::{BOOTSTRAP_SERVER, connect_with};

pub(crate) const FLAGS: &[Flag] = &[
    BOOTSTRAP_SERVER,
    value("topic", "name", "Topic to produce to and consume from; created if it does not exist"),
    value("num-records", "n", "Number of records to produce"),
    value("producer-acks", "who", "Required acknowledgements: 1 (leader only) or all"),
    value("record-size", "bytes", "Size of each value"),
    value("record-key-size", "bytes", "Size of each key (default: no key)"),
    value("num-headers", "n", "Number of headers per record"),
    value("record-header-key-size", "bytes", "Size of each header key"),
    value("record-header-size", "bytes", "Size of each header value; -1 for null"),
    value("command-config", "file", "Client properties file"),
];

/// The required options. Older scripts pass them as positional arguments in this order.
const REQUIRED_FLAGS: [&str; 5] = ["bootstrap-server", "topic", "num-records", "producer-acks", "record-size"];
/// A record that does not arrive within this time is considered lost.
const RECORD_TIMEOUT: Duration = Duration::from_secs(60);
/// The latency of every Nth record is printed immediately.
const PRINT_EVERY: usize = 1000;

/// The parsed options.
struct Options<'a> {
    bootstrap: &'a str,
    topic: &'a str,
    count: usize,
    acks: Acks,
    config_file: Option<&'a str>,
    shape: RecordShape,
}

/// The sizes of a record's parts in bytes, and its header count. A negative size means null.
struct RecordShape {
    key_bytes: i64,
    value_bytes: i64,
    header_count: i64,
    header_key_bytes: i64,
    header_value_bytes: i64,
}

impl Options<'_> {
    fn read(parsed: &ParsedArgs) -> Result<Options<'_>, Failure> {
        let positional = &parsed.positional;
        let is_positional = !positional.is_empty() && REQUIRED_FLAGS.iter().all(|flag| !parsed.has(flag));
        if is_positional && !(5..=6).contains(&positional.len()) {
            return Err(Failure::Input(format!(
                "Invalid number of arguments. Expected 5 or 6 positional arguments, but got {}. Usage: bootstrap-server \
                 topic num-records producer-acks record-size [optional] command-config",
                positional.len()
            )));
        }
        if is_positional {
            let flags = REQUIRED_FLAGS.map(|flag| format!("--{flag}")).join(", ");
            print_text(&format!(
                "WARNING: Positional argument usage is deprecated and will be removed in Apache Kafka 5.0. Please use \
                 named arguments instead: {flags}, --command-config\n"
            ))?;
        }
        let required = |index: usize| match is_positional {
            true => Ok(positional[index].as_str()),
            false => parsed.required(REQUIRED_FLAGS[index]),
        };
        let optional = |flag: &'static str, min| size(parsed.value(flag)?.unwrap_or("0"), flag, min);
        let acks_text = required(3)?;
        let acks = acks(acks_text).ok().filter(|_| ["1", "all"].contains(&acks_text));
        let invalid_acks_message = "Invalid value for --producer-acks. Latency testing requires synchronous acknowledgement. Please \
                          use '1' or 'all'.";
        Ok(Options {
            bootstrap: required(0)?,
            topic: required(1)?,
            count: usize::try_from(size(required(2)?, REQUIRED_FLAGS[2], 1)?).unwrap_or(usize::MAX),
            acks: acks.ok_or_else(|| Failure::Usage(invalid_acks_message.into()))?,
            config_file: if is_positional {
                positional.get(5).map(String::as_str)
            } else {
                parsed.value("command-config")?
            },
            shape: RecordShape {
                key_bytes: optional("record-key-size", 0)?,
                value_bytes: size(required(4)?, REQUIRED_FLAGS[4], 0)?,
                header_count: optional("num-headers", 0)?,
                header_key_bytes: optional("record-header-key-size", 0)?,
                header_value_bytes: optional("record-header-size", -1)?,
            },
        })
    }
}

impl RecordShape {
    /// Builds a record filled with a single letter, which differs between consecutive records.
    fn record(&self, number: usize) -> OutgoingRecord {
        let letters =
            |size: i64| usize::try_from(size).ok().map(|size| Bytes::from(vec![b'A' + (number % 26) as u8; size]));
        let name = String::from_utf8_lossy(&letters(self.header_key_bytes).unwrap_or_default()).into_owned();
        OutgoingRecord {
            key: letters(self.key_bytes).filter(|key| !key.is_empty()),
            value: letters(self.value_bytes),
            headers: (0..self.header_count).map(|_| (name.clone(), letters(self.header_value_bytes))).collect(),
            timestamp_ms: now_ms(),
        }
    }
}

pub(crate) async fn run(parsed: &ParsedArgs) -> Outcome {
    let Options { bootstrap, topic, count, acks, config_file, shape } = Options::read(parsed)?;
    let mut settings = Properties::load_client(config_file)?;
    let cluster = connect_with(bootstrap, &mut settings).await?;
    settings.warn_unused("kafka-e2e-latency");
    let partitions = ensure_topic(&cluster, topic).await?;
    let mut consumer = Consumer::new(&cluster);
    consumer.assign(&partitions, StartOffset::Latest).await?;
    let mut producer = Producer::new(&cluster, acks, Codec::None);
    let mut latencies = Vec::new();
    for number in 0..count {
        let record = shape.record(number);
        let started = Instant::now();
        producer.send(topic, partitions[number % partitions.len()].partition, std::slice::from_ref(&record)).await?;
        let read = consumer.next(RECORD_TIMEOUT).await?;
        let latency = started.elapsed();
        match read {
            None => {
                let text =
                    format!("poll() timed out before finding a result (timeout:[{}ms])", RECORD_TIMEOUT.as_millis());
                return Err(Failure::Input(text));
            }
            Some(read) if read.key != record.key || read.value != record.value => {
                let text = "The message read did not match the message sent: make sure that no other producer writes to \
                     the topic";
                return Err(Failure::Input(text.into()));
            }
            Some(_) => {}
        }
        if number % PRINT_EVERY == 0 {
            print_text(&format!("{number}\t{}\n", latency.as_secs_f64() * 1000.0))?;
        }
        latencies.push(latency);
    }
    print_text(&summary(latencies))
}

fn size(text: &str, flag: &str, min: i64) -> Result<i64, Failure> {
    let number: i32 =
        text.parse().map_err(|_| Failure::Usage(format!("Cannot parse argument '{text}' of option {flag}")))?;
    let number = i64::from(number);
    match min {
        _ if number >= min => Ok(number),
        1 => Err(Failure::Usage(format!("Value for --{flag} must be a positive integer."))),
        _ => Err(Failure::Usage(format!("Value for --{flag} must be a non-negative integer."))),
    }
}

/// Returns the topic's partitions, creating the topic if it does not exist.
async fn ensure_topic(cluster: &Cluster, topic: &str) -> Result<Vec<TopicPartition>, Failure> {
    match topics::partitions(cluster, topic).await {
        Err(error) if error.code() == Some(ErrorCode::UNKNOWN_TOPIC_OR_PARTITION) => {}
        found => return Ok(found?),
    }
    print_text(&format!(
        "Topic \"{topic}\" does not exist. Will create topic with 1 partition(s) and replication factor = 1\n"
    ))?;
    let new = CreatableTopic { name: topic.into(), num_partitions: 1, replication_factor: 1, ..Default::default() };
    topics::create(cluster, new, false).await?;
    Ok(topics::partitions(cluster, topic).await?)
}

/// Formats the mean latency, and the percentiles in whole milliseconds.
fn summary(mut latencies: Vec<Duration>) -> String {
    let mean = latencies.iter().sum::<Duration>().as_secs_f64() * 1000.0 / latencies.len() as f64;
    latencies.sort_unstable();
    let [p50, p99, p999] =
        [0.5, 0.99, 0.999].map(|quantile| latencies[(latencies.len() as f64 * quantile) as usize].as_millis());
    format!("Avg latency: {mean:.4} ms\nPercentiles: 50th = {p50}, 99th = {p99}, 99.9th = {p999}\n")
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn summary_matches_kafka_format() {
        let latencies = (1..=1000).rev().map(Duration::from_millis).collect();
        assert_eq!(
            summary(latencies),
            "Avg latency: 500.5000 ms\nPercentiles: 50th = 501, 99th = 991, 99.9th = 1000\n"
        );
        assert!(summary(vec![Duration::from_micros(1500)]).starts_with("Avg latency: 1.5000 ms\n"));
    }
}
