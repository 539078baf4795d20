//! `kafka-transactions find-hanging`: finds transactions that are open in a partition but that no coordinator will
//! complete.

use std::collections::{BTreeMap, BTreeSet};

use client::{Cluster, TopicPartition};
use ordered::CollectOrdered;
use protocol::ErrorCode;
use protocol::messages::ListTransactionsRequest;
use toolkit::admin::transactions::{self, ANY_DURATION, ProducerState};
use toolkit::clock::now_ms;
use toolkit::error::{Failure, Outcome};
use toolkit::terminal_output::print_text;

use super::super::flags::ParsedArgs;
use super::super::table::tabbed;
use super::{connect, number, pending_partitions, with_context};

const MINUTE_MS: i64 = 60_000;
/// The default of `transaction.max.timeout.ms`, in minutes.
const DEFAULT_MAX_TIMEOUT_MINUTES: i32 = 15;
/// The maximum number of partitions per request, so that one request does not tie up a large broker.
const BATCH_PARTITIONS: usize = 500;

/// An open transaction as seen by one partition.
type Candidate = (TopicPartition, ProducerState);

/// Where to search for hanging transactions, and how long a transaction must be idle to count as one.
#[derive(Debug)]
struct Scope<'a> {
    broker: Option<i32>,
    topic: Option<&'a str>,
    partition: Option<i32>,
    max_timeout_ms: i64,
}

pub(super) async fn run(parsed: &ParsedArgs) -> Outcome {
    let scope = scope(parsed)?;
    let cluster = connect(parsed).await?;
    let partitions_in_scope = partitions_in_scope(&cluster, &scope).await?;
    let candidates = candidates(&cluster, &scope, &partitions_in_scope).await?;
    let partitions_by_producer = partitions_by_producer(&cluster, &candidates).await?;
    print_text(&format_table(&hanging(candidates, &partitions_by_producer), now_ms()))
}

fn scope(parsed: &ParsedArgs) -> Result<Scope<'_>, Failure> {
    let scope = Scope {
        broker: number(parsed, "broker-id")?,
        topic: parsed.value("topic")?,
        partition: number(parsed, "partition")?,
        max_timeout_ms: MINUTE_MS
            * i64::from(number(parsed, "max-transaction-timeout")?.unwrap_or(DEFAULT_MAX_TIMEOUT_MINUTES)),
    };
    match &scope {
        Scope { broker: None, topic: None, .. } => Err(Failure::Input(
            "The `find-hanging` command requires either --topic or --broker-id to limit the scope of the search".into(),
        )),
        Scope { topic: None, partition: Some(_), .. } => {
            Err(Failure::Input("The --partition argument requires --topic to be provided".into()))
        }
        _ => Ok(scope),
    }
}

/// Returns the partitions in the scope.
async fn partitions_in_scope(cluster: &Cluster, scope: &Scope<'_>) -> Result<Vec<TopicPartition>, Failure> {
    let topics = match (scope.topic, scope.partition) {
        (Some(topic), Some(partition)) => return Ok(vec![TopicPartition::new(topic, partition)]),
        (Some(topic), None) => {
            let topic = cluster.topic(topic).await;
            vec![topic.map_err(|error| with_context("Failed to describe 1 topics", error))?]
        }
        (None, _) => {
            let topics = cluster.topics(None).await.and_then(|topics| topics.into_iter().collect());
            topics.map_err(|error| with_context("Failed to list topics", error))?
        }
    };
    let mut partitions_in_scope = Vec::new();
    for topic in topics {
        for partition in &topic.partitions {
            if scope.broker.is_none_or(|broker| partition.replicas.contains(&broker)) {
                partitions_in_scope.push(TopicPartition::new(topic.name.clone(), partition.index));
            }
        }
    }
    Ok(partitions_in_scope)
}

/// Returns the open transactions whose last write is older than the maximum transaction timeout.
async fn candidates(
    cluster: &Cluster,
    scope: &Scope<'_>,
    partitions_in_scope: &[TopicPartition],
) -> Result<Vec<Candidate>, Failure> {
    let source = scope.broker.map_or_else(|| "their leaders".to_owned(), |id| format!("broker {id}"));
    let mut candidates = Vec::new();
    for batch in partitions_in_scope.chunks(BATCH_PARTITIONS) {
        let context = format!("Failed to describe producers for {} partitions on {source}", batch.len());
        let found = transactions::producers(cluster, batch, scope.broker).await;
        let found = found.map_err(|error| with_context(&context, error))?;
        let now_ms = now_ms();
        for (topic_partition, producers) in found {
            let producers = producers.map_err(|error| with_context(&context, error))?;
            let timed_out =
                producers.into_iter().filter(|producer| exceeds_timeout(producer, scope.max_timeout_ms, now_ms));
            candidates.extend(timed_out.map(|producer| (topic_partition.clone(), producer)));
        }
    }
    Ok(candidates)
}

fn exceeds_timeout(producer: &ProducerState, max_timeout_ms: i64, now_ms: i64) -> bool {
    producer.current_txn_start_offset >= 0 && now_ms.saturating_sub(producer.last_timestamp) > max_timeout_ms
}

/// Returns, by producer ID, the partitions to which the transaction coordinator has yet to write a marker. Omits the
/// producers that no coordinator knows.
async fn partitions_by_producer(
    cluster: &Cluster,
    candidates: &[Candidate],
) -> Result<BTreeMap<i64, BTreeSet<TopicPartition>>, Failure> {
    let producer_ids: BTreeSet<i64> = candidates.iter().map(|(_, producer)| producer.producer_id).collect_set();
    let mut partitions_by_producer = BTreeMap::new();
    // Return early, because ListTransactions with an empty producer ID filter would list all transactions.
    if producer_ids.is_empty() {
        return Ok(partitions_by_producer);
    }
    let filter = ListTransactionsRequest {
        producer_id_filters: producer_ids.iter().copied().collect(),
        duration_filter: ANY_DURATION,
        ..Default::default()
    };
    let listed = transactions::list(cluster, &filter).await;
    let context = format!("Failed to list transactions for {} producers", producer_ids.len());
    let listed = listed.map_err(|error| with_context(&context, error))?;
    let context = format!("Failed to describe {} transactions", listed.len());
    for (_, transaction) in listed {
        match transactions::describe(cluster, &transaction.transactional_id).await {
            Ok((_, described)) => {
                partitions_by_producer.insert(transaction.producer_id, pending_partitions(&described).collect_set());
            }
            // The transactional ID expired after it was listed.
            Err(error) if error.code() == Some(ErrorCode::TRANSACTIONAL_ID_NOT_FOUND) => {}
            Err(error) => return Err(with_context(&context, error)),
        }
    }
    Ok(partitions_by_producer)
}

/// Keeps the candidates whose producer is unknown to the coordinators, or whose transaction does not include the
/// partition.
fn hanging(
    mut candidates: Vec<Candidate>,
    partitions_by_producer: &BTreeMap<i64, BTreeSet<TopicPartition>>,
) -> Vec<Candidate> {
    candidates.retain(|(topic_partition, producer)| {
        !partitions_by_producer
            .get(&producer.producer_id)
            .is_some_and(|partitions| partitions.contains(topic_partition))
    });
    candidates
}

fn format_table(hanging: &[Candidate], now_ms: i64) -> String {
    let columns = [
        "Topic",
        "Partition",
        "ProducerId",
        "ProducerEpoch",
        "CoordinatorEpoch",
        "StartOffset",
        "LastTimestamp",
        "Duration(min)",
    ];
    let row = |(topic_partition, producer): &Candidate| {
        [
            topic_partition.topic.to_string(),
            topic_partition.partition.to_string(),
            producer.producer_id.to_string(),
            producer.producer_epoch.to_string(),
            producer.coordinator_epoch.max(-1).to_string(),
            producer.current_txn_start_offset.to_string(),
            producer.last_timestamp.to_string(),
            (now_ms.saturating_sub(producer.last_timestamp) / MINUTE_MS).to_string(),
        ]
    };
    let rows: Vec<_> = std::iter::once(columns.map(str::to_owned)).chain(hanging.iter().map(row)).collect();
    tabbed(&rows)
}

#[cfg(test)]
mod tests {
    use super::super::tests::parsed;
    use super::*;

    fn open(producer_id: i64, last_timestamp: i64) -> ProducerState {
        ProducerState { producer_id, last_timestamp, current_txn_start_offset: 9, ..Default::default() }
    }

    #[test]
    fn search_requires_a_topic_or_broker() {
        let error_for = |args: &str| scope(&parsed(args)).unwrap_err().to_string();
        assert!(error_for("find-hanging").contains("requires either --topic or --broker-id"));
        assert!(error_for("find-hanging --broker-id 1 --partition 0").contains("requires --topic"));
        assert_eq!(scope(&parsed("--topic t")).unwrap().max_timeout_ms, 15 * 60_000);
        let widest = parsed("--broker-id 1 --max-transaction-timeout 2147483647");
        assert_eq!(scope(&widest).unwrap().max_timeout_ms, i64::from(i32::MAX) * 60_000);
    }

    #[test]
    fn only_open_transactions_can_exceed_the_timeout() {
        assert!(exceeds_timeout(&open(1, 1_000), 500, 1_501));
        assert!(!exceeds_timeout(&open(1, 1_000), 500, 1_500));
        let ended = ProducerState { current_txn_start_offset: -1, ..open(1, 0) };
        assert!(!exceeds_timeout(&ended, 500, 1_000_000));
        assert!(exceeds_timeout(&open(1, i64::MIN), 500, i64::MAX), "extreme producer timestamps do not overflow");
    }

    #[test]
    fn transaction_known_to_its_coordinator_is_not_hanging() {
        let partitions: Vec<TopicPartition> = (0..3).map(|partition| TopicPartition::new("t", partition)).collect();
        let candidates = vec![
            (partitions[0].clone(), open(1, 0)),
            (partitions[1].clone(), open(1, 0)),
            (partitions[2].clone(), open(2, 0)),
        ];
        let partitions_by_producer =
            BTreeMap::from([(1, BTreeSet::from([partitions[0].clone(), partitions[2].clone()]))]);
        let left: Vec<_> = hanging(candidates, &partitions_by_producer)
            .into_iter()
            .map(|(topic_partition, open)| (topic_partition, open.producer_id))
            .collect();
        assert_eq!(left, [(partitions[1].clone(), 1), (partitions[2].clone(), 2)]);
    }

    #[test]
    fn hanging_transaction_is_shown_with_its_age_in_minutes() {
        let text = format_table(&[(TopicPartition::new("t", 1), open(5, 60_000))], 60_000 + 17 * MINUTE_MS + 59_999);
        let cells: Vec<&str> = text.lines().nth(1).unwrap().split('\t').map(str::trim).collect();
        assert_eq!(cells, ["t", "1", "5", "0", "0", "9", "60000", "17", ""]);
    }
}
