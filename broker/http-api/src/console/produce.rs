//! `POST /api/topics/NAME/messages`: produces one record entered in the console.

use std::sync::Arc;

use bytes::Bytes;
use client::{OutgoingRecord, partition_for_key};
use protocol::ErrorCode;
use protocol::messages::ProduceRequest;
use protocol::messages::produce::{PartitionProduceData, TopicProduceData};
use protocol::records::{BatchBuilder, Header};
use protocol::wire::Records;
use registry_service::RawRequest;
use schemas::wire_format::{SchemaId, encode_message};
use schemas::{Budget, Schema};
use serde::Deserialize;
use serde_json::{Value, json};
use state::cluster::{NO_LEADER, Topic};

use super::ApiError;
use super::kafka_client::{ConsoleSession, unavailable};

/// How long the Produce request, which uses acks=all, may wait for replication.
const TIMEOUT_MS: i32 = 30_000;
const ACKS_ALL: i16 = -1;

#[derive(Deserialize)]
#[serde(deny_unknown_fields)]
struct NewRecord {
    partition: Option<i32>,
    key: Option<String>,
    /// The record value. The field is required, so that a tombstone needs an explicit null.
    #[serde(deserialize_with = "Option::deserialize")]
    value: Option<String>,
    #[serde(default)]
    headers: Vec<NewHeader>,
    /// Schema ids for the key and the value. If one is set, that part is given as JSON and is encoded with the schema.
    key_schema: Option<u32>,
    value_schema: Option<u32>,
    /// Selects one of the message types that a Protobuf schema defines; the first by default.
    #[serde(default)]
    key_message_indexes: Vec<usize>,
    #[serde(default)]
    value_message_indexes: Vec<usize>,
    #[serde(default)]
    key_encoding: Encoding,
    #[serde(default)]
    value_encoding: Encoding,
}

/// How a string in the request encodes bytes.
#[derive(Clone, Copy, Default, Deserialize, PartialEq)]
#[serde(rename_all = "snake_case")]
enum Encoding {
    #[default]
    Text,
    Hex,
}

impl Encoding {
    fn decode(self, text: Option<String>, part: &str) -> Result<Option<Vec<u8>>, ApiError> {
        let (Encoding::Hex, Some(digits)) = (self, &text) else { return Ok(text.map(String::into_bytes)) };
        let digit = |byte: &u8| char::from(*byte).to_digit(16);
        let byte = |pair: &[u8]| u8::try_from(digit(pair.first()?)? << 4 | digit(pair.get(1)?)?).ok();
        let bytes: Option<Vec<u8>> = digits.as_bytes().chunks(2).map(byte).collect();
        bytes
            .map(Some)
            .ok_or_else(|| ApiError::invalid(format!("the {part} is not valid hex; use two digits per byte")))
    }
}

#[derive(Deserialize)]
#[serde(deny_unknown_fields)]
struct NewHeader {
    name: String,
    #[serde(deserialize_with = "Option::deserialize")]
    value: Option<String>,
    #[serde(default)]
    encoding: Encoding,
}

pub(super) async fn write(session: &ConsoleSession, name: &str, body: &[u8]) -> Result<Value, ApiError> {
    let new: NewRecord = serde_json::from_slice(body).map_err(|error| ApiError::invalid(error.to_string()))?;
    let topic = session.topic(name)?;
    let key = payload(session, new.key, new.key_encoding, new.key_schema, &new.key_message_indexes, "key").await?;
    let value =
        payload(session, new.value, new.value_encoding, new.value_schema, &new.value_message_indexes, "value").await?;
    let by_key = || key.as_ref().map_or(0, |key| partition_for_key(key, topic.partition_count()));
    let partition = new.partition.unwrap_or_else(by_key);
    let decode =
        |header: NewHeader| Ok((header.name, header.encoding.decode(header.value, "header value")?.map(Bytes::from)));
    let headers = new.headers.into_iter().map(decode).collect::<Result<Vec<_>, ApiError>>()?;
    let timestamp_ms = foundation::clock::stamp_ms();
    let record = OutgoingRecord { key: key.map(Bytes::from), value: value.map(Bytes::from), headers, timestamp_ms };
    Ok(json!({ "partition": partition, "offset": send_record(session, &topic, partition, &record).await? }))
}

/// Produces a record with acks=all, and returns its offset.
pub(super) async fn send_record(
    session: &ConsoleSession,
    topic: &Topic,
    partition: i32,
    record: &OutgoingRecord,
) -> Result<i64, ApiError> {
    let name = &*topic.name;
    let Some(state) = topic.partition(partition) else {
        let message = format!("topic {name} has no partition {partition}");
        return Err(ApiError::from_code(ErrorCode::UNKNOWN_TOPIC_OR_PARTITION, Some(message)));
    };
    if state.leader == NO_LEADER {
        return Err(unavailable(name, &[partition]));
    }
    let headers: Vec<Header<'_>> =
        record.headers.iter().map(|(name, value)| Header { key: name.as_bytes(), value: value.as_deref() }).collect();
    let mut batch = BatchBuilder::new(0);
    batch.append(record.timestamp_ms, record.key.as_deref(), record.value.as_deref(), &headers);
    let records = Some(Records::from_chunks(vec![batch.build().into()]));
    let data = vec![PartitionProduceData { index: partition, records }];
    let topic_data = vec![TopicProduceData { name: name.to_owned(), topic_id: topic.id, partition_data: data }];
    let request = ProduceRequest { transactional_id: None, acks: ACKS_ALL, timeout_ms: TIMEOUT_MS, topic_data };
    let response = session.send_to(state.leader, &request).await?;
    match response.responses.into_iter().flat_map(|topic| topic.partition_responses).next() {
        Some(written) if written.error_code == ErrorCode::NONE => Ok(written.base_offset),
        Some(rejected) => Err(ApiError::from_code(rejected.error_code, rejected.error_message)),
        None => Err(ApiError::from_code(ErrorCode::UNKNOWN_SERVER_ERROR, None)),
    }
}

/// Converts `text` to bytes, encoding it with `schema` if one is given.
async fn payload(
    session: &ConsoleSession,
    text: Option<String>,
    encoding: Encoding,
    schema: Option<u32>,
    message_indexes: &[usize],
    part: &str,
) -> Result<Option<Vec<u8>>, ApiError> {
    let (Some(text), Some(id)) = (&text, schema) else { return encoding.decode(text, part) };
    if encoding == Encoding::Hex {
        return Err(ApiError::invalid(format!("{part}_encoding=hex cannot be combined with {part}_schema")));
    }
    let schema = find_schema(session, id).await?;
    let written = encode_message(id, &schema, message_indexes, text, &Budget::for_input(text.len()));
    written.map(Some).map_err(|error| ApiError::invalid(format!("the {part} does not match schema {id}: {error}")))
}

/// Looks up a schema with the user's permissions.
async fn find_schema(session: &ConsoleSession, id: u32) -> Result<Arc<Schema>, ApiError> {
    let registry = session.broker().schema_registry();
    let request = RawRequest::get(format!("/schemas/ids/{id}"));
    let response = registry.handle(&request, session.client().caller()).await;
    if response.status != 200 {
        let error_body: Value = serde_json::from_str(&response.body).unwrap_or_default();
        let message = error_body["message"].as_str().unwrap_or("the Schema Registry is unavailable");
        return Err(ApiError::new(response.status, "INVALID_REQUEST", message));
    }
    let known = registry.schemas().await.and_then(|schemas| schemas.get(SchemaId::Number(id)));
    let unknown =
        || format!("broker {} has no replica of _schemas; use another broker's console", session.broker().node_id());
    known.ok_or_else(|| ApiError::new(503, "BROKER_NOT_AVAILABLE", unknown()))
}
