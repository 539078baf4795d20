//! Inter-broker transaction requests: WriteTxnMarkers and AddPartitionsToTxn.

use std::sync::Arc;

use client::ClientError;
use protocol::ErrorCode;
use protocol::api::Request;
use protocol::messages::add_partitions_to_txn::{AddPartitionsToTxnTopic, AddPartitionsToTxnTransaction};
use protocol::messages::write_txn_markers::{WritableTxnMarker, WritableTxnMarkerTopic};
use protocol::messages::{AddPartitionsToTxnRequest, WriteTxnMarkersRequest};
use state::cluster::{Image, TRANSACTIONS_TOPIC};
use state::transaction::{AddPartitionsRequest, Partitions};
use storage::TxnMarker;
use tracing::debug;

use super::admission::{PartitionCodes, each_partition, for_each};
use super::coordinators::leader_of;
use crate::cluster::{Answers, Cluster};

/// Sends a marker to the leader of `partitions`. Returns each partition's error code, or an empty list if the outcome
/// is unknown.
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
    let places: Vec<_> = each_partition(&partitions).map(|(topic, index)| (topic.to_owned(), index)).collect();
    let leads_any = move |image: &Image| {
        let leader = |(topic, index): &(String, i32)| Some(image.topic(topic)?.partition(*index)?.leader);
        places.iter().any(|place| leader(place) == Some(broker_id))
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
    let Ok(answer) = send(&cluster, (broker_id, Answers::WhenCommitted), &request, leads_any).await else {
        return Vec::new();
    };
    let topics = answer.markers.into_iter().flat_map(|marker| marker.topics);
    let of_topic = |topic: protocol::messages::write_txn_markers::WritableTxnMarkerTopicResult| {
        let name = topic.name;
        topic.partitions.into_iter().map(move |result| (name.clone(), result.partition_index, result.error_code))
    };
    topics.flat_map(of_topic).collect()
}

/// The equivalent of [`super::Transactions::add_or_verify`] for a coordinator on another broker.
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
    let asked = AddPartitionsToTxnRequest { transactions: vec![transaction], ..Default::default() };
    let id = asked.transactions[0].transactional_id.clone();
    let coordinates =
        move |image: &Image| image.topic(TRANSACTIONS_TOPIC).and_then(|topic| leader_of(topic, &id)) == Some(broker_id);
    let answer = match send(cluster, (broker_id, Answers::Soon), &asked, coordinates).await {
        Ok(answer) if answer.error_code == ErrorCode::NONE => answer,
        Ok(answer) => return for_each(&request.partitions, answer.error_code),
        Err(_) => return for_each(&request.partitions, ErrorCode::COORDINATOR_NOT_AVAILABLE),
    };
    let topics = answer.results_by_transaction.into_iter().flat_map(|result| result.topic_results);
    let of_topic = |topic: protocol::messages::add_partitions_to_txn::AddPartitionsToTxnTopicResult| {
        let results = topic.results_by_partition.into_iter();
        results.map(move |result| ((topic.name.clone(), result.partition_index), result.partition_error_code))
    };
    topics.flat_map(of_topic).collect()
}

/// Sends a request and abandons it once `is_right` turns false, so that a partitioned broker cannot block the caller.
async fn send<R: Request>(
    cluster: &Cluster,
    (broker_id, answers): (i32, Answers),
    request: &R,
    is_right: impl Fn(&Image) -> bool,
) -> Result<R::Response, ClientError> {
    let mut images = cluster.followed();
    let answer = async {
        let connection = cluster.peers().shared(&cluster.image(), broker_id, answers).await?;
        connection.send(request).await
    };
    let answer = tokio::select! {
        answer = answer => answer,
        _ = images.wait_for(|image| !is_right(image)) => {
            Err(ClientError::NoBroker { reason: "leadership moved to another broker".to_owned() })
        }
    };
    // An unreachable broker is routine, so log at debug level.
    answer.inspect_err(|error| debug!(broker_id, api = R::NAME, %error, "inter-broker request failed"))
}
