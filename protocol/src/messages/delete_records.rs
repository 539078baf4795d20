//! DeleteRecords: deletes a partition's records before an offset (KIP-107). Used by admin clients, and by Kafka
//! Streams to purge repartition topics.

use std::ops::RangeInclusive;

use crate::api::*;
use crate::{ErrorCode, Uuid};

api! {
    /// Drops records before an offset.
    DeleteRecords = 21, versions 0..=2, flexible 2..;

    request DeleteRecordsRequest {
        topics: Vec<DeleteRecordsTopic>,
        timeout_ms: i32,
    }

    response DeleteRecordsResponse {
        throttle_time_ms: i32,
        topics: Vec<DeleteRecordsTopicResult>,
    }

    struct DeleteRecordsTopic {
        name: String,
        partitions: Vec<DeleteRecordsPartition>,
    }

    struct DeleteRecordsPartition {
        partition_index: i32,
        /// −1 is the high watermark.
        offset: i64,
    }

    struct DeleteRecordsTopicResult {
        name: String,
        partitions: Vec<DeleteRecordsPartitionResult>,
    }

    struct DeleteRecordsPartitionResult {
        partition_index: i32,
        /// −1 on error.
        low_watermark: i64,
        error_code: ErrorCode,
    }
}

message! {
    /// A [`DeleteRecordsRequest`] that can also give each topic's ID, so that it spares a new topic with the same name, however
    /// late it arrives. The ID is a tagged field of Ottla's own, which Kafka and earlier releases ignore.
    DeleteRecordsByIdRequest, flexible 2..; {
        topics: Vec<DeleteRecordsTopicById>,
        timeout_ms: i32,
    }
}

wire_struct! {
    /// A part of [`DeleteRecordsByIdRequest`].
    DeleteRecordsTopicById {
        name: String,
        partitions: Vec<DeleteRecordsPartition>,
        /// Zero stands for whichever topic has the name.
        topic_id: Uuid [since 2, tag 10000],
    }
}

impl Request for DeleteRecordsByIdRequest {
    const KEY: i16 = DeleteRecordsRequest::KEY;
    const NAME: &'static str = DeleteRecordsRequest::NAME;
    const VERSIONS: RangeInclusive<i16> = DeleteRecordsRequest::VERSIONS;
    type Response = DeleteRecordsResponse;
}
