//! WriteTxnMarkers: writes transaction markers. Sent by coordinators, and by operators to abort a hanging transaction
//! (`kafka-transactions abort`).
//!
//! v1 is flexible. v2 adds the transaction version (KIP-1228); with transaction version 2, a marker has a newer epoch
//! than the records.

use context::{Context, HandlerOutcome};
use coordinators::transaction::Partitions;
use protocol::ErrorCode;
use protocol::messages::WriteTxnMarkersRequest;
use protocol::messages::write_txn_markers::*;
use state::acl::{Operation, Resource};
use storage::TxnMarker;

/// Writes the markers and responds once they are committed. The sender needs one of two permissions on the cluster:
/// `ClusterAction` (a coordinator) or `Alter` (an operator aborting a transaction).
pub(crate) async fn handle(
    context: Context,
    request: WriteTxnMarkersRequest,
) -> HandlerOutcome<WriteTxnMarkersResponse> {
    if !context.authorize_quietly(Operation::Alter, Resource::CLUSTER)
        && let Err(code) = context.check(Operation::ClusterAction, Resource::CLUSTER)
    {
        return HandlerOutcome::Respond(error_response(request, code));
    }
    // Start now, without waiting for earlier responses on this connection: a coordinator sends all its markers over one
    // connection, and a stalled transaction must not block the others.
    HandlerOutcome::spawn(async move {
        let mut markers = Vec::with_capacity(request.markers.len());
        for marker in request.markers {
            markers.push(write(&context, marker).await);
        }
        WriteTxnMarkersResponse { markers }
    })
}

fn error_response(request: WriteTxnMarkersRequest, error_code: ErrorCode) -> WriteTxnMarkersResponse {
    let partition = |partition_index| WritableTxnMarkerPartitionResult { partition_index, error_code };
    let topic = |topic: WritableTxnMarkerTopic| WritableTxnMarkerTopicResult {
        name: topic.name,
        partitions: topic.partition_indexes.into_iter().map(partition).collect(),
    };
    let marker = |marker: WritableTxnMarker| WritableTxnMarkerResult {
        producer_id: marker.producer_id,
        topics: marker.topics.into_iter().map(topic).collect(),
    };
    WriteTxnMarkersResponse { markers: request.markers.into_iter().map(marker).collect() }
}

async fn write(context: &Context, requested: WritableTxnMarker) -> WritableTxnMarkerResult {
    let marker = TxnMarker {
        producer_id: requested.producer_id,
        producer_epoch: requested.producer_epoch,
        coordinator_epoch: requested.coordinator_epoch,
        committed: requested.transaction_result,
        transaction_version: requested.transaction_version,
    };
    let mut partitions = Partitions::new();
    for topic in requested.topics {
        partitions.entry(topic.name).or_default().extend(topic.partition_indexes);
    }
    let mut topics: Vec<WritableTxnMarkerTopicResult> = Vec::new();
    let transactions = context.broker.transactions();
    for (name, partition_index, error_code) in transactions.write_local_markers(marker, &partitions).await {
        let result = WritableTxnMarkerPartitionResult { partition_index, error_code: leader_error_code(error_code) };
        match topics.last_mut().filter(|last| last.name == name) {
            Some(last) => last.partitions.push(result),
            None => topics.push(WritableTxnMarkerTopicResult { name, partitions: vec![result] }),
        }
    }
    WritableTxnMarkerResult { producer_id: requested.producer_id, topics }
}

/// Maps coordinator errors to leader errors, because this request addresses a partition leader.
fn leader_error_code(code: ErrorCode) -> ErrorCode {
    match code {
        ErrorCode::NOT_COORDINATOR | ErrorCode::COORDINATOR_NOT_AVAILABLE => ErrorCode::NOT_LEADER_OR_FOLLOWER,
        code => code,
    }
}
