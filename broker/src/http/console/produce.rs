//! `POST /api/topics/NAME/messages`: produces one record entered in the console.

use std::sync::Arc;

use client::partition_for_key;
use protocol::ErrorCode;
use protocol::messages::ProduceRequest;
use protocol::messages::produce::{PartitionProduceData, TopicProduceData};
use protocol::records::{BatchBuilder, Header};
use protocol::wire::Records;
use schemas::framing::{SchemaId, encode_message};
use schemas::{Budget, Schema};
use serde::Deserialize;
use serde_json::{Value, json};
use state::cluster::NO_LEADER;

use super::Problem;
use super::asker::{Asker, unavailable};
use crate::schema_registry::Asked;

/// The timeout for replication with acks=all.
const TIMEOUT_MS: i32 = 30_000;
const ACKS_ALL: i16 = -1;

#[derive(Deserialize)]
#[serde(deny_unknown_fields)]
struct NewRecord {
    partition: Option<i32>,
    key: Option<String>,
    /// Required, so that a tombstone needs an explicit null.
    #[serde(deserialize_with = "Option::deserialize")]
    value: Option<String>,
    #[serde(default)]
    headers: Vec<NewHeader>,
    /// The ids of the schemas with which the given JSON key and value are encoded.
    key_schema: Option<u32>,
    value_schema: Option<u32>,
    /// Selects the message of a Protobuf schema; the first by default.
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
    fn decode(self, text: Option<String>, what: &str) -> Result<Option<Vec<u8>>, Problem> {
        let (Encoding::Hex, Some(digits)) = (self, &text) else { return Ok(text.map(String::into_bytes)) };
        let digit = |byte: &u8| char::from(*byte).to_digit(16);
        let byte = |pair: &[u8]| u8::try_from(digit(pair.first()?)? << 4 | digit(pair.get(1)?)?).ok();
        let bytes: Option<Vec<u8>> = digits.as_bytes().chunks(2).map(byte).collect();
        bytes.map(Some).ok_or_else(|| Problem::invalid(format!("the {what} is not valid hex; use two digits per byte")))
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

pub(super) async fn write(asker: &Asker, name: &str, body: &[u8]) -> Result<Value, Problem> {
    let new: NewRecord = serde_json::from_slice(body).map_err(|error| Problem::invalid(error.to_string()))?;
    let topic = asker.topic(name)?;
    let key = payload(asker, new.key, new.key_encoding, new.key_schema, &new.key_message_indexes, "key").await?;
    let value =
        payload(asker, new.value, new.value_encoding, new.value_schema, &new.value_message_indexes, "value").await?;
    let by_key = || key.as_ref().map_or(0, |key| partition_for_key(key, topic.partition_count()));
    let partition = new.partition.unwrap_or_else(by_key);
    let Some(state) = topic.partition(partition) else {
        let message = format!("topic {name} has no partition {partition}");
        return Err(Problem::of(ErrorCode::UNKNOWN_TOPIC_OR_PARTITION, Some(message)));
    };
    if state.leader == NO_LEADER {
        return Err(unavailable(name, &[partition]));
    }
    let decode = |one: NewHeader| Ok((one.name, one.encoding.decode(one.value, "header value")?));
    let headers = new.headers.into_iter().map(decode).collect::<Result<Vec<_>, Problem>>()?;
    let headers: Vec<Header<'_>> =
        headers.iter().map(|(name, value)| Header { key: name.as_bytes(), value: value.as_deref() }).collect();
    let mut batch = BatchBuilder::new(0);
    batch.append(asker.broker().clock().now().wall_ms, key.as_deref(), value.as_deref(), &headers);
    let records = Some(Records::from_chunks(vec![batch.build().into()]));
    let data = vec![PartitionProduceData { index: partition, records }];
    let topic_data = vec![TopicProduceData { name: name.to_owned(), topic_id: topic.id, partition_data: data }];
    let request = ProduceRequest { transactional_id: None, acks: ACKS_ALL, timeout_ms: TIMEOUT_MS, topic_data };
    let answer = asker.ask_broker(state.leader, &request).await?;
    match answer.responses.into_iter().flat_map(|topic| topic.partition_responses).next() {
        Some(written) if written.error_code == ErrorCode::NONE => {
            Ok(json!({ "partition": partition, "offset": written.base_offset }))
        }
        Some(refused) => Err(Problem::of(refused.error_code, refused.error_message)),
        None => Err(Problem::of(ErrorCode::UNKNOWN_SERVER_ERROR, None)),
    }
}

/// Converts `text` to bytes, encoding it with `schema` if one is given.
async fn payload(
    asker: &Asker,
    text: Option<String>,
    encoding: Encoding,
    schema: Option<u32>,
    message_indexes: &[usize],
    what: &str,
) -> Result<Option<Vec<u8>>, Problem> {
    let (Some(text), Some(id)) = (&text, schema) else { return encoding.decode(text, what) };
    if encoding == Encoding::Hex {
        return Err(Problem::invalid(format!("{what}_encoding=hex cannot be combined with {what}_schema")));
    }
    let schema = find(asker, id).await?;
    let written = encode_message(id, &schema, message_indexes, text, &Budget::for_input(text.len()));
    written.map(Some).map_err(|why| Problem::invalid(format!("the {what} does not match schema {id}: {why}")))
}

/// Looks up a schema with the user's permissions.
async fn find(asker: &Asker, id: u32) -> Result<Arc<Schema>, Problem> {
    let registry = asker.broker().schema_registry();
    let asked = Asked::get(format!("/schemas/ids/{id}"));
    let answer = registry.answer(&asked, asker.client().caller()).await;
    if answer.status != 200 {
        let refusal: Value = serde_json::from_str(&answer.body).unwrap_or_default();
        let message = refusal["message"].as_str().unwrap_or("the Schema Registry is unavailable");
        return Err(Problem::new(answer.status, "INVALID_REQUEST", message));
    }
    let known = registry.schemas().await.and_then(|schemas| schemas.get(SchemaId::Number(id)));
    let unknown =
        || format!("broker {} has no replica of _schemas; use another broker's console", asker.broker().node_id());
    known.ok_or_else(|| Problem::new(503, "BROKER_NOT_AVAILABLE", unknown()))
}
