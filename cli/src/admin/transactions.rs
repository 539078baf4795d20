//! Queries transaction state from coordinators and partition leaders, and aborts hanging transactions (KIP-664).

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use client::{ClientError, Cluster, Connection, Retries, TopicPartition, TransactionalProducer};
use protocol::ErrorCode;
use protocol::messages::describe_producers::{DescribeProducersRequest, TopicRequest};
use protocol::messages::describe_transactions::DescribeTransactionsRequest;
use protocol::messages::list_transactions::{ListTransactionsRequest, ListTransactionsResponse};
use protocol::messages::write_txn_markers::{WritableTxnMarker, WritableTxnMarkerTopic, WriteTxnMarkersRequest};
use protocol::records::Codec;

use super::nodes;

pub(crate) use protocol::messages::describe_producers::ProducerState;
pub(crate) use protocol::messages::describe_transactions::TransactionState as Described;
pub(crate) use protocol::messages::list_transactions::TransactionState as Listed;

/// The duration filter that matches all transactions.
pub(crate) const ANY_DURATION: i64 = -1;
/// The first ListTransactions versions that support the duration filter and the ID pattern filter.
const FIRST_DURATION_VERSION: i16 = 1;
const FIRST_PATTERN_VERSION: i16 = 2;
/// The transaction timeout used when fencing a producer. Equal to the request timeout of Kafka's tools.
const TERMINATED_TIMEOUT: Duration = Duration::from_secs(30);

/// The producer states or the error of each partition.
pub(crate) type Producers = BTreeMap<TopicPartition, Result<Vec<ProducerState>, ClientError>>;

/// Identifies an open transaction in a partition.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct Open {
    pub(crate) producer_id: i64,
    pub(crate) producer_epoch: i16,
    pub(crate) coordinator_epoch: i32,
}

/// Lists the matching transactions with their coordinator IDs, sorted by coordinator and then by transactional ID.
///
/// # Errors
/// Fails on the first broker error, or with [`ClientError::Unsupported`] if a broker does not support the filter.
pub(crate) async fn list(
    cluster: &Cluster,
    filter: &ListTransactionsRequest,
) -> Result<Vec<(i32, Listed)>, ClientError> {
    let mut found = Vec::new();
    // Each broker lists only the transactions that it coordinates.
    for broker in nodes::describe(cluster).await?.brokers {
        let mut listed = list_at(cluster, broker.broker_id, filter).await?.transaction_states;
        listed.sort_by(|a, b| a.transactional_id.cmp(&b.transactional_id));
        found.extend(listed.into_iter().map(|transaction| (broker.broker_id, transaction)));
    }
    Ok(found)
}

async fn list_at(
    cluster: &Cluster,
    broker: i32,
    filter: &ListTransactionsRequest,
) -> Result<ListTransactionsResponse, ClientError> {
    let mut retries = Retries::default();
    loop {
        let connection = cluster.broker(broker).await?;
        let version = connection.version_up_to::<ListTransactionsRequest>(i16::MAX)?;
        check_filter(&connection, filter, version)?;
        let answer = connection.send_version(filter, version).await?;
        match ClientError::check(format!("the transactions of broker {broker}"), answer.error_code, None) {
            Err(loading) if answer.error_code == ErrorCode::COORDINATOR_LOAD_IN_PROGRESS => {
                retries.after(loading).await?
            }
            checked => return checked.map(|()| answer),
        }
    }
}

/// Rejects a filter that `version` cannot encode. It would be dropped silently and the response would be unfiltered.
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
pub(crate) async fn describe(cluster: &Cluster, id: &str) -> Result<(i32, Described), ClientError> {
    let request = DescribeTransactionsRequest { transactional_ids: vec![id.to_owned()] };
    let mut retries = Retries::default();
    loop {
        let coordinator = cluster.transaction_coordinator_id(id).await?;
        let answer = cluster.broker(coordinator).await?.send(&request).await?;
        let silent = || silent(format!("the response for transactional id {id}"));
        let described = answer.transaction_states.into_iter().next().ok_or_else(silent)?;
        match ClientError::check(format!("transactional id {id}"), described.error_code, None) {
            Ok(()) => return Ok((coordinator, described)),
            // Retry if the coordinator is loading or has moved.
            Err(failure) => retries.after(failure).await?,
        }
    }
}

/// Returns the active producers or the error of each partition, as reported by `broker`, or by the leaders if `None`.
///
/// # Errors
/// Fails if a request to a broker fails.
pub(crate) async fn producers(
    cluster: &Cluster,
    places: &[TopicPartition],
    broker: Option<i32>,
) -> Result<Producers, ClientError> {
    let mut found = Producers::new();
    let mut by_broker: BTreeMap<i32, BTreeMap<&str, Vec<i32>>> = BTreeMap::new();
    let mut topics: BTreeMap<Arc<str>, _> = BTreeMap::new();
    for place in places {
        let asked = match broker {
            Some(broker) => broker,
            None => {
                if !topics.contains_key(&place.topic) {
                    topics.insert(place.topic.clone(), cluster.topic(&place.topic).await?);
                }
                match topics[&place.topic].leader(place.partition) {
                    Ok(leader) => leader,
                    Err(error) => {
                        found.insert(place.clone(), Err(error));
                        continue;
                    }
                }
            }
        };
        by_broker.entry(asked).or_default().entry(&place.topic).or_default().push(place.partition);
    }
    for (asked, topics) in by_broker {
        let topic = |(name, partition_indexes): (&str, _)| TopicRequest { name: name.to_owned(), partition_indexes };
        let request = DescribeProducersRequest { topics: topics.into_iter().map(topic).collect() };
        for topic in cluster.broker(asked).await?.send(&request).await?.topics {
            for partition in topic.partitions {
                let place = TopicPartition::new(topic.name.as_str(), partition.partition_index);
                let what = format!("the producers of {place}");
                let checked = ClientError::check(what, partition.error_code, partition.error_message);
                found.insert(place, checked.map(|()| partition.active_producers));
            }
        }
    }
    Ok(found)
}

/// Like [`producers`], but for one partition, whose error fails the call.
pub(crate) async fn producers_of(
    cluster: &Cluster,
    place: &TopicPartition,
    broker: Option<i32>,
) -> Result<Vec<ProducerState>, ClientError> {
    let mut found = producers(cluster, std::slice::from_ref(place), broker).await?;
    found.remove(place).unwrap_or_else(|| Err(silent(format!("the response for {place}"))))
}

/// Aborts a producer's open transaction in one partition by having the leader write the marker, bypassing the
/// coordinator.
///
/// # Errors
/// `INVALID_PRODUCER_EPOCH` or `TRANSACTION_COORDINATOR_FENCED` if the partition has seen a newer epoch.
pub(crate) async fn abort(cluster: &Cluster, place: &TopicPartition, open: Open) -> Result<(), ClientError> {
    let topic = WritableTxnMarkerTopic { name: place.topic.to_string(), partition_indexes: vec![place.partition] };
    let marker = WritableTxnMarker {
        producer_id: open.producer_id,
        producer_epoch: open.producer_epoch,
        transaction_result: false,
        topics: vec![topic],
        coordinator_epoch: open.coordinator_epoch,
        ..Default::default()
    };
    let leader = cluster.topic(&place.topic).await?.leader(place.partition)?;
    let answer = cluster.broker(leader).await?.send(&WriteTxnMarkersRequest { markers: vec![marker] }).await?;
    let topics = answer.markers.into_iter().flat_map(|marker| marker.topics);
    let partition = topics.flat_map(|topic| topic.partitions).next();
    let partition = partition.ok_or_else(|| silent(format!("the response for {place}")))?;
    ClientError::check(format!("the marker in {place}"), partition.error_code, None)
}

/// Aborts the open transaction of a transactional ID and fences its producer, by initializing a new producer with that
/// ID.
pub(crate) async fn terminate(cluster: &Cluster, id: &str) -> Result<(), ClientError> {
    TransactionalProducer::new(cluster, Codec::None, id, TERMINATED_TIMEOUT).await.map(drop)
}

/// Builds the error for a response that omits the requested entry.
fn silent(what: String) -> ClientError {
    ClientError::Corrupt { what, reason: "the requested entry is missing".into() }
}
