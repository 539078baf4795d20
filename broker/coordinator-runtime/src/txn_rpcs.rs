//! Inter-broker transaction requests: WriteTxnMarkers and AddPartitionsToTxn.

use std::sync::Arc;

use cluster::{Cluster, LatencyClass};
use coordinators::transaction::{AddPartitionsRequest, Partitions};
use ordered::CollectOrdered;
use protocol::ErrorCode;
use protocol::messages::add_partitions_to_txn::{AddPartitionsToTxnTopic, AddPartitionsToTxnTransaction};
use protocol::messages::write_txn_markers::{WritableTxnMarker, WritableTxnMarkerTopic};
use protocol::messages::{AddPartitionsToTxnRequest, WriteTxnMarkersRequest};
use state::cluster::{Image, TRANSACTIONS_TOPIC};
use storage::TxnMarker;

use super::partition_errors::{PartitionCodes, each_partition, same_code_for_all};
use super::routing::leader_for_id;

/// Sends a transaction's commit or abort marker to the leader of `partitions`. Returns each partition's error code, or
/// an empty list if the outcome is unknown.
pub(super) async fn send_markers(
    cluster: Arc<Cluster>,
    broker_id: i32,
    marker: TxnMarker,
    partitions: Partitions,
) -> Vec<(String, i32, ErrorCode)> {
    let topic = |(name, indexes): (String, std::collections::BTreeSet<i32>)| WritableTxnMarkerTopic {
        name,
        partition_indexes: indexes.into_iter().collect(),
    };
    let topic_partitions: Vec<_> =
        each_partition(&partitions).map(|(topic, index)| (topic.to_owned(), index)).collect();
    let leads_any = move |image: &Image| {
        let leader = |(topic, index): &(String, i32)| Some(image.topic(topic)?.partition(*index)?.leader);
        topic_partitions.iter().any(|topic_partition| leader(topic_partition) == Some(broker_id))
    };
    let marker = WritableTxnMarker {
        producer_id: marker.producer_id,
        producer_epoch: marker.producer_epoch,
        transaction_result: marker.committed,
        topics: partitions.into_iter().map(topic).collect(),
        coordinator_epoch: marker.coordinator_epoch,
        transaction_version: marker.transaction_version,
    };
    let request = WriteTxnMarkersRequest { markers: vec![marker] };
    let Ok(response) = cluster.send_to_peer(broker_id, LatencyClass::AwaitsCommit, &request, leads_any).await else {
        return Vec::new();
    };
    let topics = response.markers.into_iter().flat_map(|marker| marker.topics);
    let topic_codes = |topic: protocol::messages::write_txn_markers::WritableTxnMarkerTopicResult| {
        let name = topic.name;
        topic.partitions.into_iter().map(move |result| (name.clone(), result.partition_index, result.error_code))
    };
    topics.flat_map(topic_codes).collect()
}

/// Asks the transaction coordinator on another broker to add partitions to a transaction or, with `only_verify`, to
/// confirm that they were added. [`super::TransactionCoordinators::add_or_verify`] is the local equivalent.
pub(super) async fn add_or_verify(
    cluster: &Cluster,
    broker_id: i32,
    request: AddPartitionsRequest,
    only_verify: bool,
) -> PartitionCodes {
    let topic = |(name, indexes): (&String, &std::collections::BTreeSet<i32>)| AddPartitionsToTxnTopic {
        name: name.clone(),
        partitions: indexes.iter().copied().collect(),
    };
    let transaction = AddPartitionsToTxnTransaction {
        transactional_id: request.transactional_id,
        producer_id: request.producer_id,
        producer_epoch: request.producer_epoch,
        verify_only: only_verify,
        topics: request.partitions.iter().map(topic).collect(),
    };
    let wire_request = AddPartitionsToTxnRequest { transactions: vec![transaction], ..Default::default() };
    let id = wire_request.transactions[0].transactional_id.clone();
    let is_coordinator = move |image: &Image| {
        image.topic(TRANSACTIONS_TOPIC).and_then(|topic| leader_for_id(topic, &id)) == Some(broker_id)
    };
    let response = match cluster.send_to_peer(broker_id, LatencyClass::Immediate, &wire_request, is_coordinator).await {
        Ok(response) if response.error_code == ErrorCode::NONE => response,
        Ok(response) => return same_code_for_all(&request.partitions, response.error_code),
        Err(_) => return same_code_for_all(&request.partitions, ErrorCode::COORDINATOR_NOT_AVAILABLE),
    };
    let topics = response.results_by_transaction.into_iter().flat_map(|result| result.topic_results);
    let topic_codes = |topic: protocol::messages::add_partitions_to_txn::AddPartitionsToTxnTopicResult| {
        let results = topic.results_by_partition.into_iter();
        results.map(move |result| ((topic.name.clone(), result.partition_index), result.partition_error_code))
    };
    topics.flat_map(topic_codes).collect_map()
}
