//! Test requests for topic APIs.

use protocol::ErrorCode;
use protocol::messages::*;
use protocol::records::BatchBuilder;
use protocol::wire::Records;

use super::api_case::{ApiCase, RequestParams, api_case};

const TOPIC_DENIED: &[ErrorCode] = &[ErrorCode::TOPIC_AUTHORIZATION_FAILED];
const TRANSACTION_DENIED: &[ErrorCode] = &[ErrorCode::TRANSACTIONAL_ID_AUTHORIZATION_FAILED];
const CLUSTER_DENIED: &[ErrorCode] = &[ErrorCode::CLUSTER_AUTHORIZATION_FAILED];

pub(super) fn cases() -> Vec<ApiCase> {
    vec![
        api_case(TOPIC_DENIED, produce).by_id_since(13),
        api_case(TRANSACTION_DENIED, produce_in_transaction).in_versions(3..=13),
        api_case(TOPIC_DENIED, fetch).by_id_since(13),
        api_case(TOPIC_DENIED, fetch_as_replica),
        api_case(TOPIC_DENIED, list_offsets),
        api_case(TOPIC_DENIED, metadata),
        api_case(TOPIC_DENIED, metadata_by_id).in_versions(12..=i16::MAX).by_id_since(12),
        // All topics: an empty list in v0 and a null list from v1.
        api_case(&[], |_| MetadataRequest::default()).in_versions(0..=0),
        api_case(&[], |_| MetadataRequest { topics: None, ..Default::default() }).in_versions(1..=i16::MAX),
        api_case(TOPIC_DENIED, create_topics),
        api_case(TOPIC_DENIED, delete_topics),
        api_case(TOPIC_DENIED, delete_topics_by_id).in_versions(6..=i16::MAX).by_id_since(6),
        api_case(TOPIC_DENIED, delete_records),
        api_case(TOPIC_DENIED, create_partitions),
        api_case(TOPIC_DENIED, offset_for_leader_epoch),
        api_case(TOPIC_DENIED, describe_producers),
        api_case(TOPIC_DENIED, describe_topic_partitions),
        api_case(&[], |_| DescribeTopicPartitionsRequest::default()),
        api_case(TRANSACTION_DENIED, init_producer_id),
        api_case(CLUSTER_DENIED, |_| InitProducerIdRequest { transaction_timeout_ms: 60_000, ..Default::default() }),
        api_case(TRANSACTION_DENIED, add_partitions_to_txn).in_versions(0..=3),
        api_case(CLUSTER_DENIED, add_partitions_to_txn).in_versions(4..=i16::MAX),
        api_case(TRANSACTION_DENIED, add_offsets_to_txn),
        api_case(TRANSACTION_DENIED, txn_offset_commit),
        api_case(TRANSACTION_DENIED, end_txn),
        api_case(CLUSTER_DENIED, write_txn_markers),
        api_case(TRANSACTION_DENIED, describe_transactions),
        api_case(&[], |_| ListTransactionsRequest::default()),
    ]
}

fn produce_batch(params: &RequestParams, mut batch: BatchBuilder) -> ProduceRequest {
    batch.append(foundation::clock::wall_ms(), None, Some(b"value"), &[]);
    let partition = produce::PartitionProduceData { index: 0, records: Some(Records::from(batch.build().freeze())) };
    let (name, topic_id) = (params.name.to_owned(), params.topic_id);
    let topic = produce::TopicProduceData { name, topic_id, partition_data: vec![partition] };
    ProduceRequest { acks: 1, timeout_ms: 10_000, topic_data: vec![topic], ..Default::default() }
}

pub(super) fn produce(params: &RequestParams) -> ProduceRequest {
    produce_batch(params, BatchBuilder::new(0))
}

pub(super) fn produce_in_transaction(params: &RequestParams) -> ProduceRequest {
    let (id, epoch) = params.producer;
    let request = produce_batch(params, BatchBuilder::new(0).producer(id, epoch, 0).transactional());
    ProduceRequest { transactional_id: Some(params.name.to_owned()), ..request }
}

/// A Produce request with transactional batches but no transactional id.
pub(super) fn produce_without_transactional_id(params: &RequestParams) -> ProduceRequest {
    ProduceRequest { transactional_id: None, ..produce_in_transaction(params) }
}

pub(super) fn fetch(params: &RequestParams) -> FetchRequest {
    let partition = fetch::FetchPartition { partition_max_bytes: 1 << 20, ..Default::default() };
    let topic = fetch::FetchTopic { topic: params.name.into(), topic_id: params.topic_id, partitions: vec![partition] };
    FetchRequest { max_bytes: 1 << 20, topics: vec![topic], ..Default::default() }
}

/// Builds a follower's Fetch request, with the replica id in both the old and the new versions' field.
pub(super) fn fetch_as_replica(params: &RequestParams) -> FetchRequest {
    let replica_state = fetch::ReplicaState { replica_id: 1, replica_epoch: -1 };
    FetchRequest { replica_id: 1, replica_state, ..fetch(params) }
}

pub(super) fn list_offsets(params: &RequestParams) -> ListOffsetsRequest {
    let partition = list_offsets::ListOffsetsPartition { timestamp: -1, ..Default::default() };
    let topic = list_offsets::ListOffsetsTopic { name: params.name.to_owned(), partitions: vec![partition] };
    ListOffsetsRequest { replica_id: -1, topics: vec![topic], ..Default::default() }
}

pub(super) fn metadata(params: &RequestParams) -> MetadataRequest {
    let topic = metadata::MetadataRequestTopic { name: Some(params.name.to_owned()), ..Default::default() };
    MetadataRequest { topics: Some(vec![topic]), ..Default::default() }
}

fn metadata_by_id(params: &RequestParams) -> MetadataRequest {
    let topic = metadata::MetadataRequestTopic { topic_id: params.topic_id, name: None };
    MetadataRequest { topics: Some(vec![topic]), ..Default::default() }
}

pub(super) fn create_topics(params: &RequestParams) -> CreateTopicsRequest {
    let topic = create_topics::CreatableTopic {
        name: params.name.to_owned(),
        num_partitions: 1,
        replication_factor: 1,
        ..Default::default()
    };
    CreateTopicsRequest { topics: vec![topic], timeout_ms: 10_000, ..Default::default() }
}

pub(super) fn delete_topics(params: &RequestParams) -> DeleteTopicsRequest {
    let topic = delete_topics::DeleteTopicState { name: Some(params.name.to_owned()), ..Default::default() };
    DeleteTopicsRequest { topics: vec![topic], topic_names: vec![params.name.to_owned()], timeout_ms: 10_000 }
}

fn delete_topics_by_id(params: &RequestParams) -> DeleteTopicsRequest {
    let topic = delete_topics::DeleteTopicState { name: None, topic_id: params.topic_id };
    DeleteTopicsRequest { topics: vec![topic], timeout_ms: 10_000, ..Default::default() }
}

pub(super) fn delete_records(params: &RequestParams) -> DeleteRecordsRequest {
    let partition = delete_records::DeleteRecordsPartition { partition_index: 0, offset: 0 };
    let topic = delete_records::DeleteRecordsTopic { name: params.name.to_owned(), partitions: vec![partition] };
    DeleteRecordsRequest { topics: vec![topic], timeout_ms: 10_000 }
}

pub(super) fn create_partitions(params: &RequestParams) -> CreatePartitionsRequest {
    let topic = create_partitions::CreatePartitionsTopic { name: params.name.to_owned(), count: 2, assignments: None };
    CreatePartitionsRequest { topics: vec![topic], timeout_ms: 10_000, validate_only: true }
}

pub(super) fn offset_for_leader_epoch(params: &RequestParams) -> OffsetForLeaderEpochRequest {
    let partition = offset_for_leader_epoch::OffsetForLeaderPartition::default();
    let topic =
        offset_for_leader_epoch::OffsetForLeaderTopic { topic: params.name.to_owned(), partitions: vec![partition] };
    OffsetForLeaderEpochRequest { topics: vec![topic], ..Default::default() }
}

pub(super) fn describe_producers(params: &RequestParams) -> DescribeProducersRequest {
    let topic = describe_producers::TopicRequest { name: params.name.to_owned(), partition_indexes: vec![0] };
    DescribeProducersRequest { topics: vec![topic] }
}

pub(super) fn describe_topic_partitions(params: &RequestParams) -> DescribeTopicPartitionsRequest {
    let topic = describe_topic_partitions::TopicRequest { name: params.name.to_owned() };
    DescribeTopicPartitionsRequest { topics: vec![topic], ..Default::default() }
}

pub(super) fn init_producer_id(params: &RequestParams) -> InitProducerIdRequest {
    let transactional_id = Some(params.name.to_owned());
    InitProducerIdRequest { transactional_id, transaction_timeout_ms: 60_000, ..Default::default() }
}

pub(super) fn add_partitions_to_txn(params: &RequestParams) -> AddPartitionsToTxnRequest {
    let (producer_id, producer_epoch) = params.producer;
    let topics =
        vec![add_partitions_to_txn::AddPartitionsToTxnTopic { name: params.name.to_owned(), partitions: vec![0] }];
    AddPartitionsToTxnRequest {
        transactions: vec![add_partitions_to_txn::AddPartitionsToTxnTransaction {
            transactional_id: params.name.to_owned(),
            producer_id,
            producer_epoch,
            verify_only: false,
            topics: topics.clone(),
        }],
        v3_and_below_transactional_id: params.name.to_owned(),
        v3_and_below_producer_id: producer_id,
        v3_and_below_producer_epoch: producer_epoch,
        v3_and_below_topics: topics,
    }
}

pub(super) fn add_offsets_to_txn(params: &RequestParams) -> AddOffsetsToTxnRequest {
    let (producer_id, producer_epoch) = params.producer;
    let (transactional_id, group_id) = (params.name.to_owned(), params.name.to_owned());
    AddOffsetsToTxnRequest { transactional_id, producer_id, producer_epoch, group_id }
}

pub(super) fn txn_offset_commit(params: &RequestParams) -> TxnOffsetCommitRequest {
    let (producer_id, producer_epoch) = params.producer;
    let partition = txn_offset_commit::TxnOffsetCommitRequestPartition::default();
    let topic = txn_offset_commit::TxnOffsetCommitRequestTopic {
        name: params.name.to_owned(),
        topic_id: params.topic_id,
        partitions: vec![partition],
    };
    TxnOffsetCommitRequest {
        transactional_id: params.name.to_owned(),
        group_id: params.name.to_owned(),
        producer_id,
        producer_epoch,
        topics: vec![topic],
        ..Default::default()
    }
}

pub(super) fn end_txn(params: &RequestParams) -> EndTxnRequest {
    let (producer_id, producer_epoch) = params.producer;
    EndTxnRequest { transactional_id: params.name.to_owned(), producer_id, producer_epoch, committed: true }
}

pub(super) fn write_txn_markers(params: &RequestParams) -> WriteTxnMarkersRequest {
    let (producer_id, producer_epoch) = params.producer;
    let topic = write_txn_markers::WritableTxnMarkerTopic { name: params.name.to_owned(), partition_indexes: vec![0] };
    let marker =
        write_txn_markers::WritableTxnMarker { producer_id, producer_epoch, topics: vec![topic], ..Default::default() };
    WriteTxnMarkersRequest { markers: vec![marker] }
}

fn describe_transactions(params: &RequestParams) -> DescribeTransactionsRequest {
    DescribeTransactionsRequest { transactional_ids: vec![params.name.to_owned()] }
}
