//! Test requests for topic APIs.

use protocol::ErrorCode;
use protocol::messages::*;
use protocol::records::BatchBuilder;
use protocol::wire::Records;

use super::row::{About, Row, row};

const TOPIC: &[ErrorCode] = &[ErrorCode::TOPIC_AUTHORIZATION_FAILED];
const TRANSACTION: &[ErrorCode] = &[ErrorCode::TRANSACTIONAL_ID_AUTHORIZATION_FAILED];
const CLUSTER: &[ErrorCode] = &[ErrorCode::CLUSTER_AUTHORIZATION_FAILED];

pub(super) fn rows() -> Vec<Row> {
    vec![
        row(TOPIC, produce).by_id_since(13),
        row(TRANSACTION, produce_in_transaction).in_versions(3..=13),
        row(TOPIC, fetch).by_id_since(13),
        row(TOPIC, fetch_as_replica),
        row(TOPIC, list_offsets),
        row(TOPIC, metadata),
        row(TOPIC, metadata_by_id).in_versions(12..=i16::MAX).by_id_since(12),
        // All topics: an empty list in v0 and a null list from v1.
        row(&[], |_| MetadataRequest::default()).in_versions(0..=0),
        row(&[], |_| MetadataRequest { topics: None, ..Default::default() }).in_versions(1..=i16::MAX),
        row(TOPIC, create_topics),
        row(TOPIC, delete_topics),
        row(TOPIC, delete_topics_by_id).in_versions(6..=i16::MAX).by_id_since(6),
        row(TOPIC, delete_records),
        row(TOPIC, create_partitions),
        row(TOPIC, offset_for_leader_epoch),
        row(TOPIC, describe_producers),
        row(TOPIC, describe_topic_partitions),
        row(&[], |_| DescribeTopicPartitionsRequest::default()),
        row(TRANSACTION, init_producer_id),
        row(CLUSTER, |_| InitProducerIdRequest { transaction_timeout_ms: 60_000, ..Default::default() }),
        row(TRANSACTION, add_partitions_to_txn).in_versions(0..=3),
        row(CLUSTER, add_partitions_to_txn).in_versions(4..=i16::MAX),
        row(TRANSACTION, add_offsets_to_txn),
        row(TRANSACTION, txn_offset_commit),
        row(TRANSACTION, end_txn),
        row(CLUSTER, write_txn_markers),
        row(TRANSACTION, describe_transactions),
        row(&[], |_| ListTransactionsRequest::default()),
    ]
}

fn produce_batch(about: &About, mut batch: BatchBuilder) -> ProduceRequest {
    batch.append(crate::clock::wall_ms(), None, Some(b"value"), &[]);
    let partition = produce::PartitionProduceData { index: 0, records: Some(Records::from(batch.build().freeze())) };
    let (name, topic_id) = (about.name.to_owned(), about.topic_id);
    let topic = produce::TopicProduceData { name, topic_id, partition_data: vec![partition] };
    ProduceRequest { acks: 1, timeout_ms: 10_000, topic_data: vec![topic], ..Default::default() }
}

pub(super) fn produce(about: &About) -> ProduceRequest {
    produce_batch(about, BatchBuilder::new(0))
}

pub(super) fn produce_in_transaction(about: &About) -> ProduceRequest {
    let (id, epoch) = about.producer;
    let request = produce_batch(about, BatchBuilder::new(0).producer(id, epoch, 0).transactional());
    ProduceRequest { transactional_id: Some(about.name.to_owned()), ..request }
}

/// A Produce request with transactional batches but no transactional id.
pub(super) fn produce_in_no_transaction(about: &About) -> ProduceRequest {
    ProduceRequest { transactional_id: None, ..produce_in_transaction(about) }
}

pub(super) fn fetch(about: &About) -> FetchRequest {
    let partition = fetch::FetchPartition { partition_max_bytes: 1 << 20, ..Default::default() };
    let topic = fetch::FetchTopic { topic: about.name.into(), topic_id: about.topic_id, partitions: vec![partition] };
    FetchRequest { max_bytes: 1 << 20, topics: vec![topic], ..Default::default() }
}

/// Sets the replica id in the fields of both old and new versions.
pub(super) fn fetch_as_replica(about: &About) -> FetchRequest {
    let replica_state = fetch::ReplicaState { replica_id: 1, replica_epoch: -1 };
    FetchRequest { replica_id: 1, replica_state, ..fetch(about) }
}

pub(super) fn list_offsets(about: &About) -> ListOffsetsRequest {
    let partition = list_offsets::ListOffsetsPartition { timestamp: -1, ..Default::default() };
    let topic = list_offsets::ListOffsetsTopic { name: about.name.to_owned(), partitions: vec![partition] };
    ListOffsetsRequest { replica_id: -1, topics: vec![topic], ..Default::default() }
}

pub(super) fn metadata(about: &About) -> MetadataRequest {
    let topic = metadata::MetadataRequestTopic { name: Some(about.name.to_owned()), ..Default::default() };
    MetadataRequest { topics: Some(vec![topic]), ..Default::default() }
}

fn metadata_by_id(about: &About) -> MetadataRequest {
    let topic = metadata::MetadataRequestTopic { topic_id: about.topic_id, name: None };
    MetadataRequest { topics: Some(vec![topic]), ..Default::default() }
}

pub(super) fn create_topics(about: &About) -> CreateTopicsRequest {
    let topic = create_topics::CreatableTopic {
        name: about.name.to_owned(),
        num_partitions: 1,
        replication_factor: 1,
        ..Default::default()
    };
    CreateTopicsRequest { topics: vec![topic], timeout_ms: 10_000, ..Default::default() }
}

pub(super) fn delete_topics(about: &About) -> DeleteTopicsRequest {
    let topic = delete_topics::DeleteTopicState { name: Some(about.name.to_owned()), ..Default::default() };
    DeleteTopicsRequest { topics: vec![topic], topic_names: vec![about.name.to_owned()], timeout_ms: 10_000 }
}

fn delete_topics_by_id(about: &About) -> DeleteTopicsRequest {
    let topic = delete_topics::DeleteTopicState { name: None, topic_id: about.topic_id };
    DeleteTopicsRequest { topics: vec![topic], timeout_ms: 10_000, ..Default::default() }
}

pub(super) fn delete_records(about: &About) -> DeleteRecordsRequest {
    let partition = delete_records::DeleteRecordsPartition { partition_index: 0, offset: 0 };
    let topic = delete_records::DeleteRecordsTopic { name: about.name.to_owned(), partitions: vec![partition] };
    DeleteRecordsRequest { topics: vec![topic], timeout_ms: 10_000 }
}

pub(super) fn create_partitions(about: &About) -> CreatePartitionsRequest {
    let topic = create_partitions::CreatePartitionsTopic { name: about.name.to_owned(), count: 2, assignments: None };
    CreatePartitionsRequest { topics: vec![topic], timeout_ms: 10_000, validate_only: true }
}

pub(super) fn offset_for_leader_epoch(about: &About) -> OffsetForLeaderEpochRequest {
    let partition = offset_for_leader_epoch::OffsetForLeaderPartition::default();
    let topic =
        offset_for_leader_epoch::OffsetForLeaderTopic { topic: about.name.to_owned(), partitions: vec![partition] };
    OffsetForLeaderEpochRequest { topics: vec![topic], ..Default::default() }
}

pub(super) fn describe_producers(about: &About) -> DescribeProducersRequest {
    let topic = describe_producers::TopicRequest { name: about.name.to_owned(), partition_indexes: vec![0] };
    DescribeProducersRequest { topics: vec![topic] }
}

pub(super) fn describe_topic_partitions(about: &About) -> DescribeTopicPartitionsRequest {
    let topic = describe_topic_partitions::TopicRequest { name: about.name.to_owned() };
    DescribeTopicPartitionsRequest { topics: vec![topic], ..Default::default() }
}

pub(super) fn init_producer_id(about: &About) -> InitProducerIdRequest {
    let transactional_id = Some(about.name.to_owned());
    InitProducerIdRequest { transactional_id, transaction_timeout_ms: 60_000, ..Default::default() }
}

pub(super) fn add_partitions_to_txn(about: &About) -> AddPartitionsToTxnRequest {
    let (producer_id, producer_epoch) = about.producer;
    let topics =
        vec![add_partitions_to_txn::AddPartitionsToTxnTopic { name: about.name.to_owned(), partitions: vec![0] }];
    AddPartitionsToTxnRequest {
        transactions: vec![add_partitions_to_txn::AddPartitionsToTxnTransaction {
            transactional_id: about.name.to_owned(),
            producer_id,
            producer_epoch,
            verify_only: false,
            topics: topics.clone(),
        }],
        v3_and_below_transactional_id: about.name.to_owned(),
        v3_and_below_producer_id: producer_id,
        v3_and_below_producer_epoch: producer_epoch,
        v3_and_below_topics: topics,
    }
}

pub(super) fn add_offsets_to_txn(about: &About) -> AddOffsetsToTxnRequest {
    let (producer_id, producer_epoch) = about.producer;
    let (transactional_id, group_id) = (about.name.to_owned(), about.name.to_owned());
    AddOffsetsToTxnRequest { transactional_id, producer_id, producer_epoch, group_id }
}

pub(super) fn txn_offset_commit(about: &About) -> TxnOffsetCommitRequest {
    let (producer_id, producer_epoch) = about.producer;
    let partition = txn_offset_commit::TxnOffsetCommitRequestPartition::default();
    let topic =
        txn_offset_commit::TxnOffsetCommitRequestTopic { name: about.name.to_owned(), partitions: vec![partition] };
    TxnOffsetCommitRequest {
        transactional_id: about.name.to_owned(),
        group_id: about.name.to_owned(),
        producer_id,
        producer_epoch,
        topics: vec![topic],
        ..Default::default()
    }
}

pub(super) fn end_txn(about: &About) -> EndTxnRequest {
    let (producer_id, producer_epoch) = about.producer;
    EndTxnRequest { transactional_id: about.name.to_owned(), producer_id, producer_epoch, committed: true }
}

pub(super) fn write_txn_markers(about: &About) -> WriteTxnMarkersRequest {
    let (producer_id, producer_epoch) = about.producer;
    let topic = write_txn_markers::WritableTxnMarkerTopic { name: about.name.to_owned(), partition_indexes: vec![0] };
    let marker =
        write_txn_markers::WritableTxnMarker { producer_id, producer_epoch, topics: vec![topic], ..Default::default() };
    WriteTxnMarkersRequest { markers: vec![marker] }
}

fn describe_transactions(about: &About) -> DescribeTransactionsRequest {
    DescribeTransactionsRequest { transactional_ids: vec![about.name.to_owned()] }
}
