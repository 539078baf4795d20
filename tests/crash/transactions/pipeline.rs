//! Consume-transform-produce: input offsets are committed in the transaction that writes the output.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Duration;

use client::{Consumer, Isolation, OutgoingRecord, TopicPartition};
use protocol::ErrorCode;
use protocol::messages::offset_fetch::{OffsetFetchRequest, OffsetFetchRequestGroup, OffsetFetchRequestTopics};
use protocol::records::Codec;
use test_support::topics::now_ms;
use test_support::transactional_producer::TransactionProtocol;

use super::context::{ClientContext, Outage, backoff, poll_with_retries};
use super::history::PartitionKey;
use super::observers::latest_offset;
use super::producer::{LONG_TIMEOUT_MS, Producer, ProducerConfig, StopReason};

pub(crate) const INPUT_TOPIC: &str = "input";
pub(crate) const OUTPUT_TOPIC: &str = "output";
pub(crate) const OUTPUT_PARTITIONS: i32 = 2;
pub(crate) const GROUP: &str = "pipeline";
/// Maximum input records per transaction.
const RECORDS_PER_TRANSACTION_MAX: u32 = 6;
const FEED_BATCH_MAX: u32 = 4;

/// Writes numbers to the input topic until stopped. Returns the count.
pub(crate) async fn feed(context: ClientContext, mut random: fastrand::Rng) -> u64 {
    let outage = Outage::new();
    let mut producer = loop {
        match client::Producer::idempotent(&context.cluster, Codec::None).await {
            Ok(producer) => break producer,
            Err(error) => outage.tolerate(error).await,
        }
    };
    let mut next = 0;
    while !context.is_stopped() {
        let count = random.u64(1..=FEED_BATCH_MAX.into());
        let record = |number: u64| OutgoingRecord {
            value: Some(number.to_string().into()),
            timestamp_ms: now_ms(),
            ..Default::default()
        };
        let records: Vec<OutgoingRecord> = (next..next + count).map(record).collect();
        // The batch keeps its sequence number until it is acknowledged, so sending it again writes no duplicate.
        let outage = Outage::new();
        while let Err(error) = producer.send(INPUT_TOPIC, 0, &records).await {
            outage.tolerate(error).await;
        }
        next += count;
        for _ in 0..random.u32(1..6) {
            backoff().await;
        }
    }
    next
}

/// Copies input to output until `input_finished` is set and all input is consumed.
pub(crate) async fn copy(context: ClientContext, input_finished: Arc<AtomicBool>, mut random: fastrand::Rng) {
    let protocol = if random.bool() { TransactionProtocol::V2 } else { TransactionProtocol::V1 };
    let config = ProducerConfig { transactional_id: "copier".into(), protocol, timeout_ms: LONG_TIMEOUT_MS };
    let mut committed = 0;
    loop {
        let mut producer = Producer::init(context.with_own_connections().await, &config).await;
        let mut position = stable_offset(&context).await;
        assert!(position >= committed, "{committed} was committed, but the group is at {position}");
        let mut consumer = Consumer::new(&context.cluster).isolation(Isolation::ReadCommitted);
        consumer.assign_at(BTreeMap::from([(TopicPartition::new(INPUT_TOPIC, 0), position)]), None);
        loop {
            let was_input_finished = input_finished.load(Ordering::Acquire);
            let inputs = poll_numbers(&mut consumer, random.u32(1..=RECORDS_PER_TRANSACTION_MAX)).await;
            let Some(&(last, _)) = inputs.last() else {
                if was_input_finished
                    && latest_offset(&context, (INPUT_TOPIC, 0), Isolation::ReadCommitted).await == Some(position)
                {
                    return;
                }
                continue;
            };
            producer.retries = random.u32(..4) > 0;
            match transact(&mut producer, &inputs, last + 1, &mut random).await {
                Ok(true) => (position, committed) = (last + 1, last + 1),
                // The transaction did not commit, or its outcome is unknown. Start over with a new producer, which
                // resumes from the group's committed offset.
                Ok(false) | Err(StopReason::GaveUp) => break,
                Err(StopReason::Rejected(api, code)) => panic!("the copier was not fenced, but {api} returned {code}"),
            }
        }
    }
}

async fn poll_numbers(consumer: &mut Consumer, count_max: u32) -> Vec<(i64, u64)> {
    let mut inputs = Vec::new();
    for _ in 0..count_max {
        let Some(record) = poll_with_retries(consumer, Duration::from_millis(15)).await else { break };
        inputs.push((record.offset, number(record.value.as_deref())));
    }
    inputs
}

fn number(value: Option<&[u8]>) -> u64 {
    let text = value.and_then(|value| std::str::from_utf8(value).ok());
    text.and_then(|text| text.parse().ok()).unwrap_or_else(|| panic!("not a number: {text:?}"))
}

/// Runs one transaction and returns whether it committed.
async fn transact(
    producer: &mut Producer,
    inputs: &[(i64, u64)],
    next_offset: i64,
    random: &mut fastrand::Rng,
) -> Result<bool, StopReason> {
    let mut outputs: BTreeMap<PartitionKey, Vec<String>> = BTreeMap::new();
    for (_, number) in inputs {
        let partition = (*number % OUTPUT_PARTITIONS as u64) as i32;
        outputs.entry((OUTPUT_TOPIC, partition)).or_default().push(number.to_string());
    }
    let (offsets_first, ending) = (random.bool(), random.u32(..8));
    if offsets_first {
        producer.send_offset(GROUP, (INPUT_TOPIC, 0), next_offset).await?;
    }
    producer.write(&outputs).await?;
    if !offsets_first {
        producer.send_offset(GROUP, (INPUT_TOPIC, 0), next_offset).await?;
    }
    match ending {
        // Leave the transaction open, without committing or aborting it.
        0 => return Ok(false),
        ending => producer.end(ending > 1).await?,
    }
    Ok(ending > 1)
}

/// Returns the group's committed offset, waiting for pending transactions to complete.
async fn stable_offset(context: &ClientContext) -> i64 {
    let topics =
        vec![OffsetFetchRequestTopics { name: INPUT_TOPIC.into(), partition_indexes: vec![0], ..Default::default() }];
    let groups = vec![OffsetFetchRequestGroup { group_id: GROUP.into(), topics: Some(topics), ..Default::default() }];
    let request = OffsetFetchRequest { groups, require_stable: true, ..Default::default() };
    loop {
        let response = context.send_until_response(&request, 8).await;
        let group = &response.groups[0];
        match (group.error_code, group.topics.first().and_then(|topic| topic.partitions.first())) {
            (ErrorCode::NONE, Some(found)) if !found.error_code.is_error() => return found.committed_offset.max(0),
            (ErrorCode::NONE, Some(found)) if found.error_code == ErrorCode::UNSTABLE_OFFSET_COMMIT => {}
            (ErrorCode::COORDINATOR_NOT_AVAILABLE | ErrorCode::COORDINATOR_LOAD_IN_PROGRESS, _) => {}
            _ => panic!("{response:?}"),
        }
        backoff().await;
    }
}

/// Checks that every input number is in its output partition exactly once and in order.
pub(crate) fn check(count: u64, outputs: &[Vec<u64>]) -> Result<(), String> {
    let expected =
        |partition: usize| (0..count).filter(move |number| number % outputs.len() as u64 == partition as u64);
    for (partition, found) in outputs.iter().enumerate() {
        let expected: Vec<u64> = expected(partition).collect();
        if *found != expected {
            let at = found.iter().zip(&expected).position(|(found, expected)| found != expected);
            let at = at.unwrap_or(found.len().min(expected.len()));
            let around = |numbers: &[u64]| numbers[at.saturating_sub(3)..numbers.len().min(at + 3)].to_vec();
            let (actual, wanted) = (around(found), around(&expected));
            return Err(format!("output {partition}, at its record {at}: {actual:?} instead of {wanted:?}"));
        }
    }
    Ok(())
}

#[cfg(test)]
mod tests {
    use super::check;

    #[test]
    fn check_accepts_only_exactly_once_ordered_output() {
        assert_eq!(check(5, &[vec![0, 2, 4], vec![1, 3]]), Ok(()));
        for bad in [
            [vec![0, 2], vec![1, 3]],
            [vec![0, 2, 2, 4], vec![1, 3]],
            [vec![0, 2, 4], vec![3, 1]],
            [vec![0, 2, 4, 6], vec![1, 3]],
            [vec![0, 2, 4], vec![]],
        ] {
            assert!(check(5, &bad).is_err(), "{bad:?}");
        }
    }
}
