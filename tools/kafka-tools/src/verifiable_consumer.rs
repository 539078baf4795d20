//! `kafka-verifiable-consumer`: a group consumer that prints every event as a line of JSON.

use std::collections::BTreeMap;
use std::time::Duration;

use client::{Assignor, FetchedRecord, GroupConfig, GroupConsumer, GroupEvent, StartOffset, TopicPartition};
use record_io::consume::leave;
use serde::Serialize;
use toolkit::error::{Failure, Outcome};
use toolkit::interrupts::Interrupts;
use toolkit::properties::Properties;

use super::console_consumer::group_protocol;
use super::flags::{Flag, ParsedArgs, switch, value};
use super::verifiable_events::{EmptyEvent, argument_error, number, print_event};
use super::{BOOTSTRAP_SERVER, connect_with};

pub(crate) const FLAGS: &[Flag] = &[
    BOOTSTRAP_SERVER,
    value("topic", "name", "Topic to consume from"),
    value("group-id", "name", "Consumer group to join"),
    value("group-instance-id", "name", "Group instance ID, for static membership"),
    value("group-protocol", "name", "Group protocol: classic (default) or consumer (server-side assignment)"),
    value("group-remote-assignor", "name", "No effect: the coordinator chooses the assignor"),
    value("max-messages", "n", "Exit after this number of records; -1 (default) for unlimited"),
    value("session-timeout", "ms", "Session timeout, after which the coordinator removes an unresponsive member"),
    switch("verbose", "Print every record"),
    switch("enable-autocommit", "Commit offsets periodically instead of after each poll"),
    value("reset-policy", "policy", "Offset reset policy: earliest (default), latest or none"),
    value("assignment-strategy", "class", "Assignment strategy: RangeAssignor (default) or RoundRobinAssignor"),
    value("command-config", "file", "Consumer properties file").with_aliases(&["consumer.config"]),
];

const TOOL: &str = "verifiable-consumer";
/// The default `max.poll.records` of Kafka's consumer.
const POLL_RECORDS: usize = 500;
/// The timeout of one poll.
const POLL_TIMEOUT: Duration = Duration::from_secs(60);

#[derive(Serialize)]
struct RebalanceEvent<'a> {
    partitions: &'a [PartitionId],
}

#[derive(Serialize)]
struct PartitionId {
    topic: String,
    partition: i32,
}

#[derive(Serialize)]
struct RecordData<'a> {
    key: Option<String>,
    value: Option<String>,
    topic: &'a str,
    partition: i32,
    offset: i64,
}

#[derive(Serialize)]
struct RecordsConsumed {
    count: usize,
    partitions: Vec<RecordSetSummary>,
}

#[derive(Serialize)]
#[serde(rename_all = "camelCase")]
struct RecordSetSummary {
    topic: String,
    partition: i32,
    count: usize,
    min_offset: i64,
    max_offset: i64,
}

#[derive(Serialize)]
struct OffsetsCommitted {
    offsets: Vec<CommittedOffset>,
    #[serde(skip_serializing_if = "Option::is_none")]
    error: Option<String>,
    success: bool,
}

#[derive(Serialize)]
struct CommittedOffset {
    topic: String,
    partition: i32,
    offset: i64,
}

/// The consumer's options and progress.
struct ConsumeLoop {
    auto_commits: bool,
    is_verbose: bool,
    /// The number of records left to consume; `None` for unlimited.
    remaining: Option<usize>,
}

pub(crate) async fn run(parsed: &ParsedArgs) -> Outcome {
    let required = |flag: &'static str| {
        let missing = move || argument_error(TOOL, &format!("argument --{flag} is required"));
        parsed.value(flag).and_then(|found| found.ok_or_else(missing))
    };
    let (topic, group_id, bootstrap) = (required("topic")?, required("group-id")?, required("bootstrap-server")?);
    let config = config(parsed, group_id, topic)?;
    let max_messages: i32 = number(parsed, TOOL, "max-messages")?.unwrap_or(-1);
    let mut consume_loop = ConsumeLoop {
        auto_commits: config.commit_interval.is_some(),
        is_verbose: parsed.has("verbose"),
        remaining: usize::try_from(max_messages).ok(),
    };
    let mut settings = Properties::load_client(parsed.value("command-config")?)?;
    let cluster = connect_with(bootstrap, &mut settings).await?;
    settings.warn_unused("kafka-verifiable-consumer");
    let mut interrupts = Interrupts::new()?;
    print_event("startup_complete", EmptyEvent {})?;
    let mut consumer = GroupConsumer::new(&cluster, config);
    let consume_result = tokio::select! {
        consume_result = consume_loop.read(&mut consumer) => Some(consume_result),
        () = interrupts.next() => None,
    };
    if consume_result.is_none() {
        print_event("shutdown_requested", EmptyEvent {})?;
    }
    let assigned = partition_ids(consumer.assignment());
    if !assigned.is_empty() {
        print_event("partitions_revoked", RebalanceEvent { partitions: &assigned })?;
    }
    let leave_result = leave(consumer).await;
    print_event("shutdown_complete", EmptyEvent {})?;
    let Some(consume_result) = consume_result else { return Ok(()) };
    print_event("shutdown_requested", EmptyEvent {})?;
    match (consume_result, leave_result) {
        // Like Kafka's tool, report the error on standard error and exit normally.
        (Err(Failure::Client(failure)), _) => {
            eprintln!("Error during processing, terminating consumer process: {}", failure.kafka_message());
            Ok(())
        }
        (Err(failure), _) => Err(failure),
        (Ok(()), leave_result) => leave_result,
    }
}

fn config(parsed: &ParsedArgs, group_id: &str, topic: &str) -> Result<GroupConfig, Failure> {
    let mut config = GroupConfig::new(group_id, &[topic]);
    config.protocol = group_protocol(parsed.value("group-protocol")?)?;
    match parsed.value("reset-policy")?.unwrap_or("earliest").to_ascii_lowercase().as_str() {
        "earliest" => config.start = StartOffset::Earliest,
        "latest" => config.start = StartOffset::Latest,
        "none" => config.needs_position = true,
        other => {
            return Err(Failure::Input(format!(
                "Invalid value {other} for configuration auto.offset.reset: expected earliest, latest or none"
            )));
        }
    }
    let strategy = parsed.value("assignment-strategy")?.unwrap_or("RangeAssignor");
    config.assignor = match strategy.rsplit('.').next() {
        Some("RangeAssignor") => Assignor::Range,
        Some("RoundRobinAssignor") => Assignor::RoundRobin,
        _ => {
            return Err(Failure::Input(format!(
                "{strategy} is a Java class, which cannot be loaded; use RangeAssignor or RoundRobinAssignor"
            )));
        }
    };
    if let Some(session_ms) = number::<u32>(parsed, TOOL, "session-timeout")? {
        config.session_timeout = Duration::from_millis(session_ms.into());
        config.heartbeat_interval = config.heartbeat_interval.min(config.session_timeout / 3);
    }
    if !parsed.has("enable-autocommit") {
        config.commit_interval = None;
    }
    config.group_instance_id = parsed.value("group-instance-id")?.map(str::to_owned);
    Ok(config)
}

impl ConsumeLoop {
    async fn read(&mut self, consumer: &mut GroupConsumer) -> Outcome {
        while self.remaining != Some(0) {
            let (records, rebalance) = poll(consumer).await?;
            if !records.is_empty() {
                let offsets = self.print_records(&records)?;
                if !self.auto_commits {
                    commit(consumer, offsets).await?;
                }
            }
            match rebalance {
                Some(GroupEvent::Revoked(revoked)) => {
                    print_event("partitions_revoked", RebalanceEvent { partitions: &partition_ids(revoked.iter()) })?;
                }
                Some(GroupEvent::Assigned(assigned)) => {
                    print_event("partitions_assigned", RebalanceEvent { partitions: &partition_ids(assigned.iter()) })?;
                }
                Some(GroupEvent::Record(_)) | None => {}
            }
        }
        Ok(())
    }

    /// Prints a `records_consumed` event and returns the offsets to commit. Records beyond `--max-messages` are
    /// included in the total count, but not in the per-partition summaries or the offsets.
    fn print_records(&mut self, records: &[FetchedRecord]) -> Result<BTreeMap<TopicPartition, i64>, Failure> {
        let mut by_partition: BTreeMap<TopicPartition, Vec<&FetchedRecord>> = BTreeMap::new();
        for record in records {
            by_partition.entry(TopicPartition::new(record.topic.clone(), record.partition)).or_default().push(record);
        }
        let mut summaries = Vec::with_capacity(by_partition.len());
        let mut offsets = BTreeMap::new();
        for (topic_partition, mut records) in by_partition {
            records.truncate(self.remaining.unwrap_or(usize::MAX));
            self.remaining = self.remaining.map(|remaining| remaining - records.len());
            let (Some(first), Some(last)) = (records.first(), records.last()) else { continue };
            summaries.push(RecordSetSummary {
                topic: topic_partition.topic.to_string(),
                partition: topic_partition.partition,
                count: records.len(),
                min_offset: first.offset,
                max_offset: last.offset,
            });
            offsets.insert(topic_partition, last.offset + 1);
            if self.is_verbose {
                records.iter().try_for_each(|record| print_event("record_data", RecordData::new(record)))?;
            }
        }
        print_event("records_consumed", RecordsConsumed { count: records.len(), partitions: summaries })?;
        Ok(offsets)
    }
}

/// Waits for the first event, then returns the buffered records and any rebalance event that follows them.
async fn poll(consumer: &mut GroupConsumer) -> Result<(Vec<FetchedRecord>, Option<GroupEvent>), Failure> {
    let (mut records, mut wait) = (Vec::new(), POLL_TIMEOUT);
    while records.len() < POLL_RECORDS {
        match consumer.next_event(wait).await? {
            Some(GroupEvent::Record(record)) => records.push(record),
            Some(rebalance) => return Ok((records, Some(rebalance))),
            None => break,
        }
        wait = Duration::ZERO;
    }
    Ok((records, None))
}

impl RecordData<'_> {
    fn new(record: &FetchedRecord) -> RecordData<'_> {
        let text = |bytes: &Option<bytes::Bytes>| bytes.as_deref().map(|b| String::from_utf8_lossy(b).into_owned());
        RecordData {
            key: text(&record.key),
            value: text(&record.value),
            topic: &record.topic,
            partition: record.partition,
            offset: record.offset,
        }
    }
}

async fn commit(consumer: &mut GroupConsumer, offsets: BTreeMap<TopicPartition, i64>) -> Outcome {
    let committed = offsets.iter().map(|(topic_partition, offset)| CommittedOffset {
        topic: topic_partition.topic.to_string(),
        partition: topic_partition.partition,
        offset: *offset,
    });
    let committed = committed.collect();
    let error = consumer.commit_at(offsets).await.err().map(|failure| failure.kafka_message());
    print_event("offsets_committed", OffsetsCommitted { offsets: committed, success: error.is_none(), error })
}

fn partition_ids<'a>(partitions: impl Iterator<Item = &'a TopicPartition>) -> Vec<PartitionId> {
    partitions
        .map(|topic_partition| PartitionId {
            topic: topic_partition.topic.to_string(),
            partition: topic_partition.partition,
        })
        .collect()
}
