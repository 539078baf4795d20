//! The APIs whose requests the proxy reads: the topics and groups that each names, and its response with an error code.

use bytes::Bytes;
use protocol::api::{Message, Request};
use protocol::frame::{RequestHeader, encode_request, encode_response, skip_response_header};
use protocol::messages::*;
use protocol::wire::{DecodeError, Decoder};
use protocol::{ErrorCode, Uuid};

/// A request names a topic by name or by ID, depending on its version. The other is then empty.
pub(crate) type Topic<'a> = (&'a str, Uuid);
/// Selects the topics that get an error.
pub(crate) type TopicFilter<'a> = &'a dyn Fn(Topic<'_>) -> bool;

/// What the proxy knows about an API.
pub(crate) struct Api {
    pub(crate) key: i16,
    pub(crate) has_topics: bool,
    pub(crate) has_groups: bool,
    pub(crate) decode: fn(Bytes, i16) -> Option<Box<dyn DecodedRequest>>,
}

pub(crate) static APIS: &[Api] = &[
    api::<ProduceRequest>(),
    api::<FetchRequest>(),
    api::<ListOffsetsRequest>(),
    api::<MetadataRequest>(),
    api::<OffsetCommitRequest>(),
    api::<OffsetFetchRequest>(),
    api::<FindCoordinatorRequest>(),
    api::<JoinGroupRequest>(),
    api::<HeartbeatRequest>(),
    api::<LeaveGroupRequest>(),
    api::<SyncGroupRequest>(),
    api::<CreateTopicsRequest>(),
    api::<InitProducerIdRequest>(),
    api::<AddPartitionsToTxnRequest>(),
    api::<AddOffsetsToTxnRequest>(),
    api::<EndTxnRequest>(),
    api::<TxnOffsetCommitRequest>(),
    api::<ConsumerGroupHeartbeatRequest>(),
    api::<ShareGroupHeartbeatRequest>(),
    api::<ShareFetchRequest>(),
    api::<ShareAcknowledgeRequest>(),
    api::<StreamsGroupHeartbeatRequest>(),
];

pub(crate) fn find(key: i16) -> Option<&'static Api> {
    APIS.iter().find(|api| api.key == key)
}

const fn api<R: Failable>() -> Api {
    let decode = |body, version| Some(Box::new(R::decode(&mut Decoder::new(body), version).ok()?) as _);
    Api { key: R::KEY, has_topics: R::HAS_TOPICS, has_groups: R::HAS_GROUPS, decode }
}

/// A request of any of [`APIS`]. Frames that are returned include their length, and those that are passed do not.
pub(crate) trait DecodedRequest: Send + Sync {
    fn topics(&self) -> Vec<Topic<'_>>;
    fn groups(&self) -> Vec<&str>;
    fn has_response(&self) -> bool;
    /// Returns the request without the topics that fail, or `None` if nothing is left for the broker.
    fn remainder_frame(&self, header: &RequestHeader, fails: TopicFilter<'_>) -> Option<Vec<Bytes>>;
    /// Returns the response with the error, and with the broker's results for the other topics.
    fn error_frame(
        &self,
        header: &RequestHeader,
        from_broker: Option<Bytes>,
        code: ErrorCode,
        fails: TopicFilter<'_>,
    ) -> Result<Vec<Bytes>, DecodeError>;
}

impl<R: Failable> DecodedRequest for R {
    fn topics(&self) -> Vec<Topic<'_>> {
        self.named_topics()
    }

    fn groups(&self) -> Vec<&str> {
        self.named_groups().into_iter().filter(|group| !group.is_empty()).collect()
    }

    fn has_response(&self) -> bool {
        (self as &dyn std::any::Any).downcast_ref::<ProduceRequest>().is_none_or(|produce| produce.acks != 0)
    }

    fn remainder_frame(&self, header: &RequestHeader, fails: TopicFilter<'_>) -> Option<Vec<Bytes>> {
        let rest = self.remainder(fails)?;
        Some(encode_request(&rest, header.api_version, header.correlation_id, header.client_id.as_deref()))
    }

    fn error_frame(
        &self,
        header: &RequestHeader,
        from_broker: Option<Bytes>,
        code: ErrorCode,
        fails: TopicFilter<'_>,
    ) -> Result<Vec<Bytes>, DecodeError> {
        let decoded = from_broker.map(|frame| decode_response::<R>(frame, header.api_version));
        let mut response = decoded.transpose()?.unwrap_or_default();
        self.fail(&mut response, code, fails);
        Ok(encode_response(R::KEY, header.api_version, header.correlation_id, &response))
    }
}

pub(crate) fn decode_response<R: Request>(frame: Bytes, version: i16) -> Result<R::Response, DecodeError> {
    let mut decoder = Decoder::new(frame);
    skip_response_header(R::KEY, version, &mut decoder)?;
    R::Response::decode(&mut decoder, version)
}

trait Failable: Request<Response: Default> + Send + Sync + 'static {
    const HAS_TOPICS: bool = false;
    const HAS_GROUPS: bool = false;

    fn named_topics(&self) -> Vec<Topic<'_>> {
        Vec::new()
    }

    fn named_groups(&self) -> Vec<&str> {
        Vec::new()
    }

    fn remainder(&self, _fails: TopicFilter<'_>) -> Option<Self> {
        None
    }

    /// `response` is the broker's, or the default if the broker did not get the request.
    fn fail(&self, response: &mut Self::Response, code: ErrorCode, fails: TopicFilter<'_>);
}

/// Declares the member that names a request's group.
macro_rules! group {
    ($field:ident) => {
        const HAS_GROUPS: bool = true;

        fn named_groups(&self) -> Vec<&str> {
            // The member is a `String` in some requests, and an `Option<String>` in others.
            let group: Option<&String> = (&self.$field).into();
            group.into_iter().map(String::as_str).collect()
        }
    };
}

/// Declares an API whose response has one error code.
macro_rules! fails_as_a_whole {
    ($($request:ident $(, group $group:ident)?;)*) => {$(
        impl Failable for $request {
            $(group!($group);)?

            fn fail(&self, response: &mut Self::Response, code: ErrorCode, _: TopicFilter<'_>) {
                *response = Default::default();
                response.error_code = code;
            }
        }
    )*};
}

fails_as_a_whole! {
    JoinGroupRequest, group group_id;
    HeartbeatRequest, group group_id;
    LeaveGroupRequest, group group_id;
    SyncGroupRequest, group group_id;
    InitProducerIdRequest;
    AddOffsetsToTxnRequest, group group_id;
    EndTxnRequest;
    ConsumerGroupHeartbeatRequest, group group_id;
    ShareGroupHeartbeatRequest, group group_id;
    ShareFetchRequest, group group_id;
    ShareAcknowledgeRequest, group group_id;
    StreamsGroupHeartbeatRequest, group group_id;
}

/// Declares an API whose topics fail separately. `$topic` reads an entry of either list, and `$error` responds to one.
macro_rules! fails_by_topic {
    ($request:ident $(, group $group:ident)?: $requested:ident => $results:ident, |$entry:ident| $topic:expr, |$code:ident| $error:expr) => {
        impl Failable for $request {
            const HAS_TOPICS: bool = true;
            $(group!($group);)?

            fn named_topics(&self) -> Vec<Topic<'_>> {
                self.$requested.iter().map(|$entry| -> Topic<'_> { $topic }).collect()
            }

            fn remainder(&self, fails: TopicFilter<'_>) -> Option<Self> {
                let mut rest = self.clone();
                rest.$requested.retain(|$entry| !fails($topic));
                (!rest.$requested.is_empty()).then_some(rest)
            }

            fn fail(&self, response: &mut Self::Response, $code: ErrorCode, fails: TopicFilter<'_>) {
                response.$results.retain(|$entry| !fails($topic));
                response.$results.extend(self.$requested.iter().filter(|$entry| fails($topic)).map(|$entry| $error));
            }
        }
    };
}

fails_by_topic!(ProduceRequest: topic_data => responses, |topic| (&topic.name, topic.topic_id), |error_code| {
    let partitions = topic.partition_data.iter().map(|partition| produce::PartitionProduceResponse {
        index: partition.index,
        error_code,
        base_offset: -1,
        ..Default::default()
    });
    let (name, topic_id) = (topic.name.clone(), topic.topic_id);
    produce::TopicProduceResponse { name, topic_id, partition_responses: partitions.collect() }
});

fails_by_topic!(FetchRequest: topics => responses, |topic| (&topic.topic, topic.topic_id), |error_code| {
    let partitions = topic.partitions.iter().map(|partition| fetch::PartitionData {
        partition_index: partition.partition,
        error_code,
        high_watermark: -1,
        // librdkafka cannot parse null here.
        records: Some(Default::default()),
        ..Default::default()
    });
    let (name, topic_id) = (topic.topic.clone(), topic.topic_id);
    fetch::FetchableTopicResponse { topic: name, topic_id, partitions: partitions.collect() }
});

fails_by_topic!(ListOffsetsRequest: topics => topics, |topic| (&topic.name, Uuid::ZERO), |error_code| {
    let partitions = topic.partitions.iter().map(|partition| list_offsets::ListOffsetsPartitionResponse {
        partition_index: partition.partition_index,
        error_code,
        ..Default::default()
    });
    list_offsets::ListOffsetsTopicResponse { name: topic.name.clone(), partitions: partitions.collect() }
});

fails_by_topic!(CreateTopicsRequest: topics => topics, |topic| (&topic.name, Uuid::ZERO), |error_code| {
    create_topics::CreatableTopicResult { name: topic.name.clone(), error_code, ..Default::default() }
});

fails_by_topic!(OffsetCommitRequest, group group_id: topics => topics, |topic| (&topic.name, topic.topic_id), |error_code| {
    let partitions = topic.partitions.iter().map(|partition| offset_commit::OffsetCommitResponsePartition {
        partition_index: partition.partition_index,
        error_code,
    });
    let (name, topic_id) = (topic.name.clone(), topic.topic_id);
    offset_commit::OffsetCommitResponseTopic { name, topic_id, partitions: partitions.collect() }
});

fails_by_topic!(TxnOffsetCommitRequest, group group_id: topics => topics, |topic| (&topic.name, topic.topic_id), |error_code| {
    let partitions = topic.partitions.iter().map(|partition| txn_offset_commit::TxnOffsetCommitResponsePartition {
        partition_index: partition.partition_index,
        error_code,
    });
    let (name, topic_id) = (topic.name.clone(), topic.topic_id);
    txn_offset_commit::TxnOffsetCommitResponseTopic { name, topic_id, partitions: partitions.collect() }
});

// Only brokers send later versions.
fails_by_topic!(
    AddPartitionsToTxnRequest: v3_and_below_topics => results_by_topic_v3_and_below,
    |topic| (&topic.name, Uuid::ZERO),
    |partition_error_code| {
        let results = topic.partitions.iter().map(|&partition_index| {
            add_partitions_to_txn::AddPartitionsToTxnPartitionResult { partition_index, partition_error_code }
        });
        add_partitions_to_txn::AddPartitionsToTxnTopicResult { name: topic.name.clone(), results_by_partition: results.collect() }
    }
);

impl Failable for MetadataRequest {
    const HAS_TOPICS: bool = true;

    fn named_topics(&self) -> Vec<Topic<'_>> {
        self.topics.iter().flatten().map(|topic| metadata_topic(&topic.name, topic.topic_id)).collect()
    }

    /// Even a response in which all topics fail lists the brokers.
    fn remainder(&self, fails: TopicFilter<'_>) -> Option<Self> {
        let mut rest = self.clone();
        rest.topics.iter_mut().for_each(|all| all.retain(|topic| !fails(metadata_topic(&topic.name, topic.topic_id))));
        Some(rest)
    }

    fn fail(&self, response: &mut MetadataResponse, error_code: ErrorCode, fails: TopicFilter<'_>) {
        let removed = response.topics.extract_if(.., |topic| fails(metadata_topic(&topic.name, topic.topic_id)));
        let mut failed: Vec<_> = removed.map(|topic| (topic.name, topic.topic_id)).collect();
        // A request for all topics names none.
        if let Some(named) = self.topics.as_ref().filter(|named| !named.is_empty()) {
            failed = named.iter().map(|topic| (topic.name.clone(), topic.topic_id)).collect();
            failed.retain(|(name, id)| fails(metadata_topic(name, *id)));
        }
        let error =
            |(name, topic_id)| metadata::MetadataResponseTopic { error_code, name, topic_id, ..Default::default() };
        response.topics.extend(failed.into_iter().map(error));
    }
}

fn metadata_topic(name: &Option<String>, id: Uuid) -> Topic<'_> {
    (name.as_deref().unwrap_or_default(), id)
}

impl Failable for OffsetFetchRequest {
    const HAS_GROUPS: bool = true;

    fn named_groups(&self) -> Vec<&str> {
        self.groups.iter().map(|group| &*group.group_id).chain([&*self.group_id]).collect()
    }

    fn fail(&self, response: &mut OffsetFetchResponse, error_code: ErrorCode, _: TopicFilter<'_>) {
        use offset_fetch::*;
        let partition = |&partition_index| OffsetFetchResponsePartition {
            partition_index,
            committed_offset: -1,
            error_code,
            ..Default::default()
        };
        let topics = self.topics.iter().flatten().map(|topic| OffsetFetchResponseTopic {
            name: topic.name.clone(),
            partitions: topic.partition_indexes.iter().map(partition).collect(),
        });
        let groups = self.groups.iter().map(|group| OffsetFetchResponseGroup {
            group_id: group.group_id.clone(),
            error_code,
            topics: Vec::new(),
        });
        *response =
            OffsetFetchResponse { topics: topics.collect(), groups: groups.collect(), error_code, throttle_time_ms: 0 };
    }
}

impl Failable for FindCoordinatorRequest {
    const HAS_GROUPS: bool = true;

    fn named_groups(&self) -> Vec<&str> {
        self.coordinator_keys.iter().chain([&self.key]).filter(|_| self.key_type == 0).map(String::as_str).collect()
    }

    fn fail(&self, response: &mut FindCoordinatorResponse, error_code: ErrorCode, _: TopicFilter<'_>) {
        let (node_id, port) = (-1, -1);
        let coordinators = self.coordinator_keys.iter().cloned();
        let coordinators = coordinators.map(|key| find_coordinator::Coordinator {
            key,
            node_id,
            port,
            error_code,
            ..Default::default()
        });
        *response = FindCoordinatorResponse {
            error_code,
            node_id,
            port,
            coordinators: coordinators.collect(),
            ..Default::default()
        };
    }
}
