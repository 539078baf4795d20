//! A member of the share group `workers` that sends only the requests that a test asks for.

use client::{Cluster, Connection};
use protocol::messages::share_fetch::{AcknowledgementBatch, FetchPartition, FetchTopic};
use protocol::messages::{ShareFetchRequest, ShareFetchResponse, ShareGroupHeartbeatRequest};
use protocol::{ErrorCode, Uuid};
use test_support::broker_process::BrokerProcess;

const ACCEPT: i8 = 1;

pub(crate) struct Member {
    connection: Connection,
    id: String,
    topic: String,
    topic_id: Uuid,
    pub(crate) group_id: &'static str,
    pub(crate) session_epoch: i32,
}

impl Member {
    pub(crate) async fn new(broker: &BrokerProcess, cluster: &Cluster, topic: &str, id: &str) -> Member {
        let connection = Connection::connect(&broker.address, id).await.unwrap();
        let topic_id = cluster.topic(topic).await.unwrap().id;
        Member { connection, id: id.into(), topic: topic.into(), topic_id, group_id: "workers", session_epoch: 0 }
    }

    pub(crate) async fn heartbeat(&self, member_epoch: i32) -> ErrorCode {
        let request = ShareGroupHeartbeatRequest {
            group_id: self.group_id.into(),
            member_id: self.id.clone(),
            member_epoch,
            subscribed_topic_names: Some(vec![self.topic.clone()]),
            ..Default::default()
        };
        self.connection.send(&request).await.unwrap().error_code
    }

    /// A request that adds `partitions` to the session.
    pub(crate) fn request(&self, partitions: impl IntoIterator<Item = i32>, max_wait_ms: i32) -> ShareFetchRequest {
        let partitions =
            partitions.into_iter().map(|partition_index| FetchPartition { partition_index, ..Default::default() });
        ShareFetchRequest {
            group_id: Some(self.group_id.into()),
            member_id: Some(self.id.clone()),
            share_session_epoch: self.session_epoch,
            max_wait_ms,
            max_bytes: 1 << 20,
            max_records: 10_000,
            topics: vec![FetchTopic { topic_id: self.topic_id, partitions: partitions.collect() }],
            ..Default::default()
        }
    }

    pub(crate) async fn send(&mut self, request: &ShareFetchRequest) -> ShareFetchResponse {
        let response = self.connection.send(request).await.unwrap();
        self.session_epoch += i32::from(response.error_code.is_none());
        response
    }

    pub(crate) async fn fetch(&mut self, partition_index: i32, max_wait_ms: i32) -> ShareFetchResponse {
        self.send(&self.request([partition_index], max_wait_ms)).await
    }

    /// Accepts one record in a request that fetches nothing.
    pub(crate) async fn accept(&mut self, partition_index: i32, offset: i64) {
        let mut request = ShareFetchRequest { max_records: 0, ..self.request([partition_index], 0) };
        request.topics[0].partitions[0].acknowledgement_batches =
            vec![AcknowledgementBatch { first_offset: offset, last_offset: offset, acknowledge_types: vec![ACCEPT] }];
        assert_eq!(self.send(&request).await.responses[0].partitions[0].acknowledge_error_code, ErrorCode::NONE);
    }
}

/// The partition, offset and delivery count of each acquired record.
pub(crate) fn acquired(response: &ShareFetchResponse) -> Vec<(i32, i64, i16)> {
    let partitions = response.responses.iter().flat_map(|topic| &topic.partitions);
    let ranges = partitions.flat_map(|data| data.acquired_records.iter().map(|range| (data.partition_index, range)));
    let records = ranges.flat_map(|(partition, range)| {
        (range.first_offset..=range.last_offset).map(move |offset| (partition, offset, range.delivery_count))
    });
    records.collect()
}

pub(crate) fn acquired_count(response: &ShareFetchResponse) -> i64 {
    acquired(response).len() as i64
}
