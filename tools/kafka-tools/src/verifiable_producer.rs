//! `kafka-verifiable-producer`: produces increasing integers and prints the result of each as a line of JSON.

use std::collections::BTreeMap;
use std::time::Duration;

use bytes::Bytes;
use client::{Acks, ClientError, Cluster, ProduceAck, Producer, partition_for_key};
use protocol::records::{BatchBuilder, Codec};
use serde::Serialize;
use tokio::time::{Instant, sleep_until};
use toolkit::clock::now_ms;
use toolkit::error::{Failure, Outcome};
use toolkit::interrupts::Interrupts;
use toolkit::properties::Properties;

use super::flags::{Flag, ParsedArgs, value};
use super::verifiable_events::{EmptyEvent, argument_error, number, print_event};
use super::{BOOTSTRAP_SERVER, connect_with, errors};

pub(crate) const FLAGS: &[Flag] = &[
    BOOTSTRAP_SERVER,
    value("topic", "name", "Topic to produce to"),
    value("max-messages", "n", "Exit after this number of records; -1 (default) for unlimited"),
    value("throughput", "n", "Approximate maximum records per second; -1 (default) for unlimited"),
    value("acks", "n", "Required acknowledgements: -1 (default), 0 or 1"),
    value(
        "message-create-time",
        "ms",
        "Timestamp of the first record; later timestamps increase with the elapsed time",
    ),
    value("value-prefix", "n", "Prefix for each value, followed by a dot"),
    value("repeating-keys", "n", "Use keys that cycle from 0 up to, but not including, this number"),
    value("command-config", "file", "Producer properties file").with_aliases(&["producer.config"]),
];

const TOOL: &str = "verifiable-producer";
/// The maximum number of records per batch, so that results are printed while producing continues.
const BATCH_RECORDS: u64 = 500;
/// With a throughput limit, a batch holds the records that are due in this interval.
const THROTTLED_BATCH_INTERVAL: Duration = Duration::from_millis(20);

#[derive(Serialize)]
struct SuccessfulSend<'a> {
    key: Option<&'a str>,
    value: &'a str,
    offset: i64,
    topic: &'a str,
    partition: i32,
}

#[derive(Serialize)]
struct FailedSend<'a> {
    topic: &'a str,
    key: Option<&'a str>,
    value: &'a str,
    exception: String,
    message: String,
}

#[derive(Serialize)]
struct ToolData {
    sent: u64,
    acked: u64,
    target_throughput: i64,
    avg_throughput: f64,
}

/// A record before it is sent.
struct PendingRecord {
    key: Option<String>,
    value: String,
    timestamp_ms: i64,
}

pub(crate) async fn run(parsed: &ParsedArgs) -> Outcome {
    let mut workload = Workload::read(parsed)?;
    let mut settings = Properties::load_client(parsed.value("command-config")?)?;
    let acks = match number(parsed, TOOL, "acks")?.unwrap_or(-1) {
        -1 => Acks::All,
        0 => Acks::None,
        1 => Acks::Leader,
        other => {
            let text = format!("argument --acks: invalid choice: '{other}' (choose from {{0,1,-1}})");
            return Err(argument_error(TOOL, &text));
        }
    };
    let codec = settings.take("compression.type").unwrap_or_else(|| "none".into());
    let codec = Codec::from_name(&codec).ok_or_else(|| {
        Failure::Input(format!("invalid compression.type={codec}: expected none, gzip, snappy, lz4 or zstd"))
    })?;
    let Some(bootstrap) = parsed.value("bootstrap-server")? else {
        return Err(argument_error(TOOL, "one of the arguments --bootstrap-server is required"));
    };
    let cluster = connect_with(bootstrap, &mut settings).await?;
    settings.warn_unused("kafka-verifiable-producer");
    let mut interrupts = Interrupts::new()?;
    let started = Instant::now();
    let mut writer = VerifiableProducer { producer: Producer::new(&cluster, acks, codec), cluster, codec, acked: 0 };
    print_event("startup_complete", EmptyEvent {})?;
    let outcome = tokio::select! {
        outcome = writer.write_all(&mut workload) => outcome,
        () = interrupts.next() => Ok(()),
    };
    print_event("shutdown_complete", EmptyEvent {})?;
    let data = ToolData {
        sent: workload.next_number,
        acked: writer.acked,
        target_throughput: workload.throughput,
        avg_throughput: writer.acked as f64 / started.elapsed().as_secs_f64().max(0.001),
    };
    print_event("tool_data", data)?;
    outcome
}

/// The workload and its progress.
struct Workload {
    topic: String,
    /// The total number of records; `None` for unlimited.
    records: Option<u64>,
    /// Records per second; negative for unlimited.
    throughput: i64,
    prefix: Option<i32>,
    keys: Option<i32>,
    next_key: i32,
    /// The next record's timestamp; `None` to use the current time.
    create_time_ms: Option<i64>,
    started_ms: i64,
    /// The sequence number of the next record, which is written into its value.
    next_number: u64,
}

impl Workload {
    fn read(parsed: &ParsedArgs) -> Result<Workload, Failure> {
        let missing = || argument_error(TOOL, "argument --topic is required");
        let records: i32 = number(parsed, TOOL, "max-messages")?.unwrap_or(-1);
        let create_time_ms: i64 = number(parsed, TOOL, "message-create-time")?.unwrap_or(-1);
        Ok(Workload {
            topic: parsed.value("topic")?.ok_or_else(missing)?.into(),
            records: u64::try_from(records).ok(),
            throughput: number::<i32>(parsed, TOOL, "throughput")?.unwrap_or(-1).into(),
            prefix: number(parsed, TOOL, "value-prefix")?,
            keys: number(parsed, TOOL, "repeating-keys")?,
            next_key: 0,
            create_time_ms: (create_time_ms != -1).then_some(create_time_ms),
            started_ms: now_ms(),
            next_number: 0,
        })
    }

    /// Returns the size of the next batch, or `None` when all records have been produced.
    fn next_batch_size(&self) -> Option<u64> {
        let batch_size = match u64::try_from(self.throughput) {
            Err(_) => BATCH_RECORDS,
            Ok(per_second) => (per_second * THROTTLED_BATCH_INTERVAL.as_millis() as u64 / 1000).clamp(1, BATCH_RECORDS),
        };
        let size = self.records.map_or(batch_size, |records| batch_size.min(records.saturating_sub(self.next_number)));
        (size > 0).then_some(size)
    }

    fn next_record(&mut self) -> PendingRecord {
        let now_ms = now_ms();
        let key = self.keys.map(|keys| {
            let key = self.next_key;
            self.next_key = if key.wrapping_add(1) == keys { 0 } else { key.wrapping_add(1) };
            key.to_string()
        });
        let value = match self.prefix {
            Some(prefix) => format!("{prefix}.{}", self.next_number),
            None => self.next_number.to_string(),
        };
        let timestamp_ms = self.create_time_ms.unwrap_or(now_ms);
        // Add the total time since the start, not the time since the previous record, because Kafka's tool does the
        // same.
        self.create_time_ms = self.create_time_ms.map(|time_ms| time_ms.saturating_add(now_ms - self.started_ms));
        self.next_number += 1;
        PendingRecord { key, value, timestamp_ms }
    }
}

struct VerifiableProducer {
    cluster: Cluster,
    producer: Producer,
    codec: Codec,
    acked: u64,
}

impl VerifiableProducer {
    async fn write_all(&mut self, workload: &mut Workload) -> Outcome {
        let started = Instant::now();
        while let Some(count) = workload.next_batch_size() {
            if workload.throughput == 0 && workload.next_number > 0 {
                // With a throughput of 0, block until interrupted.
                std::future::pending::<()>().await;
            }
            if workload.throughput > 0 {
                sleep_until(
                    started + Duration::from_secs_f64(workload.next_number as f64 / workload.throughput as f64),
                )
                .await;
            }
            let records = (0..count).map(|_| workload.next_record()).collect();
            self.write(&workload.topic, records).await?;
        }
        Ok(())
    }

    /// Sends each record once, as Kafka's tool does, and reports unacknowledged records as errors.
    async fn write(&mut self, topic: &str, records: Vec<PendingRecord>) -> Outcome {
        let partitions = match self.cluster.topic_or_create(topic).await {
            Ok(found) => found.partition_count().max(1),
            Err(failure) => return records.iter().try_for_each(|record| print_send_error(topic, record, &failure)),
        };
        // Records without a key share one partition, which varies between batches (KIP-480).
        let sticky = (now_ms() % i64::from(partitions)) as i32;
        let mut by_partition: BTreeMap<i32, Vec<PendingRecord>> = BTreeMap::new();
        for record in records {
            let partition = record.key.as_ref().map_or(sticky, |key| partition_for_key(key.as_bytes(), partitions));
            by_partition.entry(partition).or_default().push(record);
        }
        for (partition, records) in by_partition {
            match self.producer.send_batch(topic, partition, self.build(&records)).await {
                Ok(ProduceAck { base_offset, .. }) => {
                    self.acked += records.len() as u64;
                    for (index, record) in (0..).zip(&records) {
                        let offset = if base_offset < 0 { -1 } else { base_offset + index };
                        let (key, value) = (record.key.as_deref(), record.value.as_str());
                        print_event("producer_send_success", SuccessfulSend { key, value, offset, topic, partition })?;
                    }
                }
                Err(failure) => records.iter().try_for_each(|record| print_send_error(topic, record, &failure))?,
            }
        }
        Ok(())
    }

    fn build(&self, records: &[PendingRecord]) -> Bytes {
        let mut builder = BatchBuilder::new(0).codec(self.codec, None);
        for record in records {
            builder.append(
                record.timestamp_ms,
                record.key.as_deref().map(str::as_bytes),
                Some(record.value.as_bytes()),
                &[],
            );
        }
        builder.build().freeze()
    }
}

fn print_send_error(topic: &str, record: &PendingRecord, failure: &ClientError) -> Outcome {
    let exception = format!("class {}", errors::send_exception(failure));
    let message = failure.kafka_message();
    let (key, value) = (record.key.as_deref(), record.value.as_str());
    print_event("producer_send_error", FailedSend { topic, key, value, exception, message })
}

#[cfg(test)]
mod tests {
    use super::*;

    fn workload(args: &str) -> Workload {
        let args: Vec<String> = args.split_whitespace().map(str::to_owned).collect();
        let flags: Vec<&Flag> = FLAGS.iter().collect();
        Workload::read(&ParsedArgs::parse(&flags, &args).unwrap()).unwrap()
    }

    #[test]
    fn values_increase_and_keys_cycle() {
        let mut workload =
            workload("--topic t --max-messages 3 --value-prefix 9 --repeating-keys 2 --message-create-time 5");
        assert_eq!(workload.next_batch_size(), Some(3));
        let taken: Vec<(Option<String>, String)> =
            (0..3).map(|_| workload.next_record()).map(|r| (r.key, r.value)).collect();
        let expected = [("0", "9.0"), ("1", "9.1"), ("0", "9.2")];
        assert_eq!(taken, expected.map(|(key, value)| (Some(key.to_string()), value.to_string())));
        assert_eq!(workload.next_batch_size(), None);
    }

    #[test]
    fn low_throughput_uses_small_batches() {
        assert_eq!(workload("--topic t").next_batch_size(), Some(BATCH_RECORDS));
        assert_eq!(workload("--topic t --throughput 10").next_batch_size(), Some(1));
        assert_eq!(workload("--topic t --throughput 1000").next_batch_size(), Some(20));
        assert_eq!(workload("--topic t --throughput 0").next_batch_size(), Some(1));
        assert_eq!(workload("--topic t --max-messages 0").next_batch_size(), None);
    }
}
