//! Queries transaction state from coordinators and partition leaders, and aborts hanging transactions (KIP-664).

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use client::{ClientError, Cluster, Connection, Retries, TopicPartition, TransactionalProducer};
use ordered::OrderBy;
use protocol::ErrorCode;
pub use protocol::messages::describe_producers::ProducerState;
use protocol::messages::describe_producers::{DescribeProducersRequest, TopicRequest};
use protocol::messages::describe_transactions::DescribeTransactionsRequest;
pub use protocol::messages::describe_transactions::TransactionState as TransactionDescription;
pub(crate) use protocol::messages::list_transactions::TransactionState as TransactionListing;
use protocol::messages::list_transactions::{ListTransactionsRequest, ListTransactionsResponse};
use protocol::messages::write_txn_markers::{WritableTxnMarker, WritableTxnMarkerTopic, WriteTxnMarkersRequest};
use protocol::records::Codec;

use super::nodes;

/// The duration filter that matches all transactions.
pub const ANY_DURATION: i64 = -1;
/// The first ListTransactions versions that support the duration filter and the ID pattern filter.
const FIRST_DURATION_VERSION: i16 = 1;
const FIRST_PATTERN_VERSION: i16 = 2;
/// The transaction timeout used when fencing a producer. Equal to the request timeout of Kafka's tools.
const FENCING_TIMEOUT: Duration = Duration::from_secs(30);

/// The producer states or the error of each partition.
pub type Producers = BTreeMap<TopicPartition, Result<Vec<ProducerState>, ClientError>>;

/// Identifies an open transaction in a partition.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct OpenTransaction {
    pub producer_id: i64,
    pub producer_epoch: i16,
    pub coordinator_epoch: i32,
}

/// Lists the matching transactions with their coordinator IDs, sorted by coordinator and then by transactional ID.
///
/// # Errors
/// Fails on the first broker error, or with [`ClientError::Unsupported`] if a broker does not support the filter.
pub async fn list(
    cluster: &Cluster,
    filter: &ListTransactionsRequest,
) -> Result<Vec<(i32, TransactionListing)>, ClientError> {
    let mut found = Vec::new();
    // Each broker lists only the transactions that it coordinates.
    for broker in nodes::describe(cluster).await?.brokers {
        let mut listed = list_on_broker(cluster, broker.broker_id, filter).await?.transaction_states;
        listed.order_by(|a, b| a.transactional_id.cmp(&b.transactional_id));
        found.extend(listed.into_iter().map(|transaction| (broker.broker_id, transaction)));
    }
    Ok(found)
}

async fn list_on_broker(
    cluster: &Cluster,
    broker: i32,
    filter: &ListTransactionsRequest,
) -> Result<ListTransactionsResponse, ClientError> {
    let mut retries = Retries::default();
    loop {
        let connection = cluster.broker(broker).await?;
        let version = connection.version_up_to::<ListTransactionsRequest>(i16::MAX)?;
        check_filter(&connection, filter, version)?;
        let response = connection.send_version(filter, version).await?;
        match ClientError::check(format!("the transactions of broker {broker}"), response.error_code, None) {
            Err(loading) if response.error_code == ErrorCode::COORDINATOR_LOAD_IN_PROGRESS => {
                retries.after(loading).await?
            }
            checked => return checked.map(|()| response),
        }
    }
}

/// Rejects a filter that ListTransactions `version` cannot encode. The encoder would drop the filter silently, and the
/// response would be unfiltered.
fn check_filter(connection: &Connection, filter: &ListTransactionsRequest, version: i16) -> Result<(), ClientError> {
    let api = if filter.duration_filter >= 0 && version < FIRST_DURATION_VERSION {
        "ListTransactions by duration"
    } else if filter.transactional_id_pattern.is_some() && version < FIRST_PATTERN_VERSION {
        "ListTransactions by pattern"
    } else {
        return Ok(());
    };
    Err(ClientError::Unsupported { address: connection.address().to_owned(), api })
}

/// Describes a transactional ID and returns its coordinator's ID too.
///
/// # Errors
/// `TRANSACTIONAL_ID_NOT_FOUND` if the ID does not exist.
pub async fn describe(cluster: &Cluster, id: &str) -> Result<(i32, TransactionDescription), ClientError> {
    let request = DescribeTransactionsRequest { transactional_ids: vec![id.to_owned()] };
    let mut retries = Retries::default();
    loop {
        let coordinator = cluster.transaction_coordinator_id(id).await?;
        let response = cluster.broker(coordinator).await?.send(&request).await?;
        let missing_entry = || missing_entry_error(format!("the response for transactional id {id}"));
        let described = response.transaction_states.into_iter().next().ok_or_else(missing_entry)?;
        match ClientError::check(format!("transactional id {id}"), described.error_code, None) {
            Ok(()) => return Ok((coordinator, described)),
            // Retry if the coordinator is loading or has moved.
            Err(failure) => retries.after(failure).await?,
        }
    }
}

/// Returns, for each partition, its active producers or an error. Asks `broker`, or each partition's leader if `broker`
/// is `None`.
///
/// # Errors
/// Fails if a request to a broker fails.
pub async fn producers(
    cluster: &Cluster,
    partitions: &[TopicPartition],
    broker: Option<i32>,
) -> Result<Producers, ClientError> {
    let mut found = Producers::new();
    let mut by_broker: BTreeMap<i32, BTreeMap<&str, Vec<i32>>> = BTreeMap::new();
    let mut topics: BTreeMap<Arc<str>, _> = BTreeMap::new();
    for topic_partition in partitions {
        let broker_id = match broker {
            Some(broker) => broker,
            None => {
                if !topics.contains_key(&topic_partition.topic) {
                    topics.insert(topic_partition.topic.clone(), cluster.topic(&topic_partition.topic).await?);
                }
                match topics[&topic_partition.topic].leader(topic_partition.partition) {
                    Ok(leader) => leader,
                    Err(error) => {
                        found.insert(topic_partition.clone(), Err(error));
                        continue;
                    }
                }
            }
        };
        by_broker
            .entry(broker_id)
            .or_default()
            .entry(&topic_partition.topic)
            .or_default()
            .push(topic_partition.partition);
    }
    for (broker_id, topics) in by_broker {
        let topic = |(name, partition_indexes): (&str, _)| TopicRequest { name: name.to_owned(), partition_indexes };
        let request = DescribeProducersRequest { topics: topics.into_iter().map(topic).collect() };
        for topic in cluster.broker(broker_id).await?.send(&request).await?.topics {
            for partition in topic.partitions {
                let topic_partition = TopicPartition::new(topic.name.as_str(), partition.partition_index);
                let subject = format!("the producers of {topic_partition}");
                let checked = ClientError::check(subject, partition.error_code, partition.error_message);
                found.insert(topic_partition, checked.map(|()| partition.active_producers));
            }
        }
    }
    Ok(found)
}

/// Like [`producers`], but for one partition. An error for that partition is returned as the call's error.
pub async fn partition_producers(
    cluster: &Cluster,
    topic_partition: &TopicPartition,
    broker: Option<i32>,
) -> Result<Vec<ProducerState>, ClientError> {
    let mut found = producers(cluster, std::slice::from_ref(topic_partition), broker).await?;
    found
        .remove(topic_partition)
        .unwrap_or_else(|| Err(missing_entry_error(format!("the response for {topic_partition}"))))
}

/// Aborts a producer's open transaction in one partition by having the leader write the marker, bypassing the
/// coordinator.
///
/// # Errors
/// `INVALID_PRODUCER_EPOCH` or `TRANSACTION_COORDINATOR_FENCED` if the partition has seen a newer epoch.
pub async fn abort(
    cluster: &Cluster,
    topic_partition: &TopicPartition,
    open: OpenTransaction,
) -> Result<(), ClientError> {
    let topic = WritableTxnMarkerTopic {
        name: topic_partition.topic.to_string(),
        partition_indexes: vec![topic_partition.partition],
    };
    let marker = WritableTxnMarker {
        producer_id: open.producer_id,
        producer_epoch: open.producer_epoch,
        transaction_result: false,
        topics: vec![topic],
        coordinator_epoch: open.coordinator_epoch,
        ..Default::default()
    };
    let leader = cluster.topic(&topic_partition.topic).await?.leader(topic_partition.partition)?;
    let response = cluster.broker(leader).await?.send(&WriteTxnMarkersRequest { markers: vec![marker] }).await?;
    let topics = response.markers.into_iter().flat_map(|marker| marker.topics);
    let partition = topics.flat_map(|topic| topic.partitions).next();
    let partition = partition.ok_or_else(|| missing_entry_error(format!("the response for {topic_partition}")))?;
    ClientError::check(format!("the marker in {topic_partition}"), partition.error_code, None)
}

/// Aborts the open transaction of a transactional ID and fences its producer, by initializing a new producer with that
/// ID.
pub async fn terminate(cluster: &Cluster, id: &str) -> Result<(), ClientError> {
    TransactionalProducer::new(cluster, Codec::None, id, FENCING_TIMEOUT).await.map(drop)
}

/// Builds the error for a response that omits the requested entry.
fn missing_entry_error(subject: String) -> ClientError {
    ClientError::Corrupt { what: subject, reason: "the requested entry is missing".into() }
}
