//! `kafka-e2e-latency`: measures producer-to-consumer latency, one record at a time.

use std::time::{Duration, Instant};

use bytes::Bytes;
use client::{Acks, Cluster, Consumer, OutgoingRecord, Producer, StartOffset, TopicPartition};
use protocol::ErrorCode;
use protocol::messages::create_topics::CreatableTopic;
use protocol::records::Codec;

use super::flags::{Flag, Parsed, value};
use super::properties::Properties;
use super::{BOOTSTRAP_SERVER, connect_with};
use crate::admin::topics;
use crate::arguments::acks;
use crate::clock::now_ms;
use crate::failure::{Failure, Outcome};
use crate::output::say;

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
const REQUIRED: [&str; 5] = ["bootstrap-server", "topic", "num-records", "producer-acks", "record-size"];
/// A record that does not arrive within this time is considered lost.
const WAIT: Duration = Duration::from_secs(60);
/// The latency of every Nth record is printed immediately.
const SAID_EVERY: usize = 1000;

/// The parsed options.
struct Asked<'a> {
    bootstrap: &'a str,
    topic: &'a str,
    count: usize,
    acks: Acks,
    file: Option<&'a str>,
    shape: Shape,
}

/// The sizes of a record's parts in bytes, and its header count. A negative size means null.
struct Shape {
    key: i64,
    value: i64,
    headers: i64,
    header_name: i64,
    header: i64,
}

impl Asked<'_> {
    fn read(parsed: &Parsed) -> Result<Asked<'_>, Failure> {
        let words = &parsed.words;
        let is_old = !words.is_empty() && REQUIRED.iter().all(|flag| !parsed.has(flag));
        if is_old && !(5..=6).contains(&words.len()) {
            return Err(Failure::Input(format!(
                "Invalid number of arguments. Expected 5 or 6 positional arguments, but got {}. Usage: bootstrap-server \
                 topic num-records producer-acks record-size [optional] command-config",
                words.len()
            )));
        }
        if is_old {
            let flags = REQUIRED.map(|flag| format!("--{flag}")).join(", ");
            say(&format!(
                "WARNING: Positional argument usage is deprecated and will be removed in Apache Kafka 5.0. Please use \
                 named arguments instead: {flags}, --command-config\n"
            ))?;
        }
        let required = |place: usize| match is_old {
            true => Ok(words[place].as_str()),
            false => parsed.required(REQUIRED[place]),
        };
        let optional = |flag: &'static str, least| size(parsed.value(flag)?.unwrap_or("0"), flag, least);
        let who = required(3)?;
        let acks = acks(who).ok().filter(|_| ["1", "all"].contains(&who));
        let wrong_acks = "Invalid value for --producer-acks. Latency testing requires synchronous acknowledgement. Please \
                          use '1' or 'all'.";
        Ok(Asked {
            bootstrap: required(0)?,
            topic: required(1)?,
            count: usize::try_from(size(required(2)?, REQUIRED[2], 1)?).unwrap_or(usize::MAX),
            acks: acks.ok_or_else(|| Failure::Usage(wrong_acks.into()))?,
            file: if is_old { words.get(5).map(String::as_str) } else { parsed.value("command-config")? },
            shape: Shape {
                key: optional("record-key-size", 0)?,
                value: size(required(4)?, REQUIRED[4], 0)?,
                headers: optional("num-headers", 0)?,
                header_name: optional("record-header-key-size", 0)?,
                header: optional("record-header-size", -1)?,
            },
        })
    }
}

impl Shape {
    /// Builds a record filled with a single letter, which differs between consecutive records.
    fn record(&self, number: usize) -> OutgoingRecord {
        let letters =
            |size: i64| usize::try_from(size).ok().map(|size| Bytes::from(vec![b'A' + (number % 26) as u8; size]));
        let name = String::from_utf8_lossy(&letters(self.header_name).unwrap_or_default()).into_owned();
        OutgoingRecord {
            key: letters(self.key).filter(|key| !key.is_empty()),
            value: letters(self.value),
            headers: (0..self.headers).map(|_| (name.clone(), letters(self.header))).collect(),
            timestamp_ms: now_ms(),
        }
    }
}

pub(crate) async fn run(parsed: &Parsed) -> Outcome {
    let Asked { bootstrap, topic, count, acks, file, shape } = Asked::read(parsed)?;
    let mut settings = Properties::of_client(file)?;
    let cluster = connect_with(bootstrap, &mut settings).await?;
    settings.mention_unused("kafka-e2e-latency");
    let places = places(&cluster, topic).await?;
    let mut consumer = Consumer::new(&cluster);
    consumer.assign(&places, StartOffset::Latest).await?;
    let mut producer = Producer::new(&cluster, acks, Codec::None);
    let mut latencies = Vec::new();
    for number in 0..count {
        let record = shape.record(number);
        let begun = Instant::now();
        producer.send(topic, places[number % places.len()].partition, std::slice::from_ref(&record)).await?;
        let read = consumer.next(WAIT).await?;
        let latency = begun.elapsed();
        match read {
            None => {
                let text = format!("poll() timed out before finding a result (timeout:[{}ms])", WAIT.as_millis());
                return Err(Failure::Input(text));
            }
            Some(read) if read.key != record.key || read.value != record.value => {
                let text = "The message read did not match the message sent: make sure that no other producer writes to \
                     the topic";
                return Err(Failure::Input(text.into()));
            }
            Some(_) => {}
        }
        if number % SAID_EVERY == 0 {
            say(&format!("{number}\t{}\n", latency.as_secs_f64() * 1000.0))?;
        }
        latencies.push(latency);
    }
    say(&summary(latencies))
}

fn size(text: &str, flag: &str, least: i64) -> Result<i64, Failure> {
    let number: i32 =
        text.parse().map_err(|_| Failure::Usage(format!("Cannot parse argument '{text}' of option {flag}")))?;
    let number = i64::from(number);
    match least {
        _ if number >= least => Ok(number),
        1 => Err(Failure::Usage(format!("Value for --{flag} must be a positive integer."))),
        _ => Err(Failure::Usage(format!("Value for --{flag} must be a non-negative integer."))),
    }
}

/// Returns the topic's partitions, creating the topic if it does not exist.
async fn places(cluster: &Cluster, topic: &str) -> Result<Vec<TopicPartition>, Failure> {
    match topics::partitions(cluster, topic).await {
        Err(error) if error.code() == Some(ErrorCode::UNKNOWN_TOPIC_OR_PARTITION) => {}
        found => return Ok(found?),
    }
    say(&format!(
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
    let [half, most, nearly_all] =
        [0.5, 0.99, 0.999].map(|share| latencies[(latencies.len() as f64 * share) as usize].as_millis());
    format!("Avg latency: {mean:.4} ms\nPercentiles: 50th = {half}, 99th = {most}, 99.9th = {nearly_all}\n")
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_summary_is_kafkas() {
        let latencies = (1..=1000).rev().map(Duration::from_millis).collect();
        assert_eq!(
            summary(latencies),
            "Avg latency: 500.5000 ms\nPercentiles: 50th = 501, 99th = 991, 99.9th = 1000\n"
        );
        assert!(summary(vec![Duration::from_micros(1500)]).starts_with("Avg latency: 1.5000 ms\n"));
    }
}
