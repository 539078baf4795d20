//! Broker-side schema validation: rejects produced records without a registered schema before they can break a
//! consumer.

use std::collections::HashMap;
use std::collections::hash_map::Entry;
use std::sync::Arc;

use access::authz::Caller;
use bytes::Bytes;
use config::{SchemaValidation, SubjectNameStrategy};
use foundation::error::AppendFailure;
use foundation::memory::Memory;
use foundation::principal::Principal;
use futures_util::future::BoxFuture;
use protocol::ErrorCode;
use protocol::records::{Batch, Headers};
use schemas::wire_format::{KEY_HEADER, SchemaId, VALUE_HEADER, parse_framed};
use serde::Deserialize;
use serde::de::DeserializeOwned;
use storage::spill::DecompressError;

use super::{RawRequest, SchemaRegistry};

/// The maximum number of rejected records that a Produce response lists individually.
const REPORTED_RECORDS_MAX: usize = 100;
/// The maximum number of distinct schemas in one batch.
const SCHEMAS_MAX: usize = 1000;
/// The registry's name for the default context.
const DEFAULT_CONTEXT: &str = ".";

/// The key or the value of a record.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
enum RecordPart {
    Key,
    Value,
}

/// A record's index, one of its parts, and the schema id that the part references, if any.
type SchemaReference = (i32, RecordPart, Option<SchemaId>);

impl SchemaRegistry {
    /// Checks that the records of a batch reference the schemas that the topic requires.
    ///
    /// # Errors
    /// `INVALID_RECORD`, with the reason for each rejected record.
    pub fn validate_batch<'a>(
        &'a self,
        topic: &'a str,
        validation: SchemaValidation,
        batch: &'a Bytes,
        api_key: i16,
    ) -> BoxFuture<'a, Result<(), AppendFailure>> {
        Box::pin(async move {
            let extracted = {
                // Limit concurrency, because a decompressed batch can be large.
                let _permit = self.decompression_permits.acquire().await;
                let (batch, memory) = (batch.clone(), Arc::clone(self.cluster.memory()));
                foundation::panics::spawn_blocking(move || schema_references(&batch, validation, &memory)).await
            };
            let references = extracted.unwrap_or_else(|| Err(AppendFailure::code(ErrorCode::UNKNOWN_SERVER_ERROR)))?;
            let mut subjects: HashMap<SchemaId, Vec<String>> = HashMap::new();
            let (mut associated, mut rejected) = (HashMap::new(), Vec::new());
            for (index, part, id) in references {
                if rejected.len() >= REPORTED_RECORDS_MAX {
                    break;
                }
                let Some(id) = id else {
                    rejected.push((index, Some(format!("the {} does not start with a schema id", part.name()))));
                    continue;
                };
                let strategy = if part == RecordPart::Key { validation.keys } else { validation.values };
                if strategy == Some(SubjectNameStrategy::Topic) && self.is_registered(topic, part.name(), id).await {
                    continue;
                }
                if let Entry::Vacant(unknown) = subjects.entry(id) {
                    unknown.insert(self.subjects_for_schema(id, DEFAULT_CONTEXT, api_key).await?);
                }
                let is_match =
                    |subject: &String| strategy.is_none_or(|strategy| part.matches_subject(strategy, topic, subject));
                if subjects[&id].iter().any(is_match) {
                    continue;
                }
                if let Entry::Vacant(unknown) = associated.entry((part, id)) {
                    let follows_associations = strategy == Some(SubjectNameStrategy::Topic);
                    unknown.insert(follows_associations && self.is_associated(topic, part, id, api_key).await?);
                }
                if !associated[&(part, id)] {
                    rejected.push((
                        index,
                        Some(format!("the schema id of the {} is not registered for {topic}", part.name())),
                    ));
                }
            }
            if rejected.is_empty() {
                return Ok(());
            }
            let (_, first) = &rejected[0];
            let message = format!(
                "schema validation rejected records for {topic}: {}; use a Schema Registry serializer, or disable \
             confluent.value.schema.validation and confluent.key.schema.validation",
                first.as_deref().unwrap_or_default()
            );
            // Log the reason too, because librdkafka shows its users only the error code.
            tracing::warn!("{message}");
            Err(AppendFailure { code: ErrorCode::INVALID_RECORD, message: Some(message), records: rejected })
        })
    }

    /// Whether the schema is registered under a subject that is associated with the topic's keys or values.
    async fn is_associated(
        &self,
        topic: &str,
        part: RecordPart,
        id: SchemaId,
        api_key: i16,
    ) -> Result<bool, AppendFailure> {
        #[derive(Deserialize)]
        struct Association {
            subject: String,
        }
        let path = format!("/associations/resources/-/{topic}?associationType={}", part.name());
        for Association { subject } in self.list(&path, api_key).await? {
            let context = subject.strip_prefix(':').and_then(|rest| Some(rest.split_once(':')?.0));
            if self.subjects_for_schema(id, context.unwrap_or(DEFAULT_CONTEXT), api_key).await?.contains(&subject) {
                return Ok(true);
            }
        }
        Ok(false)
    }

    /// Returns the subjects of a context under which a schema is registered; empty for an unknown id.
    async fn subjects_for_schema(
        &self,
        id: SchemaId,
        context: &str,
        api_key: i16,
    ) -> Result<Vec<String>, AppendFailure> {
        #[derive(Deserialize)]
        struct ContextId {
            context: String,
            id: u32,
        }
        let number = match id {
            SchemaId::Number(number) => Some(number),
            SchemaId::Guid(_) => {
                let ids: Vec<ContextId> = self.list(&format!("/schemas/guids/{}/ids", id), api_key).await?;
                ids.iter().find(|entry| entry.context == context).map(|entry| entry.id)
            }
        };
        let query = match context {
            DEFAULT_CONTEXT => String::new(),
            named => format!("?subject={}", http_client::percent_encoded(&format!(":{named}:"))),
        };
        match number {
            Some(number) => self.list(&format!("/schemas/ids/{number}/subjects{query}"), api_key).await,
            None => Ok(Vec::new()),
        }
    }

    /// Queries the registry as the broker principal, which may read everything.
    async fn list<T: DeserializeOwned>(&self, path: &str, api_key: i16) -> Result<Vec<T>, AppendFailure> {
        let request = RawRequest::get(path.to_owned());
        let broker = Principal::broker();
        let caller = Caller { principal: &broker, host: std::net::Ipv4Addr::LOCALHOST.into(), api_key };
        let response = self.handle(&request, caller).await;
        match response.status {
            200 => Ok(serde_json::from_str(&response.body).unwrap_or_default()),
            404 => Ok(Vec::new()),
            // The registry could not respond. Fail with NOT_LEADER_OR_FOLLOWER, because producers retry after that
            // error.
            _ => Err(AppendFailure::code(ErrorCode::NOT_LEADER_OR_FOLLOWER)),
        }
    }
}

impl RecordPart {
    fn name(self) -> &'static str {
        if self == RecordPart::Key { "key" } else { "value" }
    }

    fn matches_subject(self, strategy: SubjectNameStrategy, topic: &str, subject: &str) -> bool {
        match strategy {
            SubjectNameStrategy::Topic => {
                subject.strip_prefix(topic).and_then(|rest| rest.strip_prefix('-')) == Some(self.name())
            }
            SubjectNameStrategy::Record => true,
            SubjectNameStrategy::TopicAndRecord => {
                subject.strip_prefix(topic).is_some_and(|rest| rest.starts_with('-'))
            }
        }
    }
}

/// Returns the schema ids that the batch's keys and values reference. Null keys and values need none.
fn schema_references(
    batch: &[u8],
    validation: SchemaValidation,
    memory: &Memory,
) -> Result<Vec<SchemaReference>, AppendFailure> {
    let corrupt =
        |error: protocol::records::BatchError| AppendFailure::new(ErrorCode::CORRUPT_MESSAGE, error.to_string());
    let batch = Batch::parse(batch).map_err(corrupt)?;
    let records = memory.decompress(&batch).map_err(|error| match error {
        DecompressError::Batch(error) => corrupt(error),
        DecompressError::Spill(_) => AppendFailure::new(ErrorCode::KAFKA_STORAGE_ERROR, error.to_string()),
    })?;
    // A batch can hold millions of small records, so keep only the first few references to each schema id. Those are
    // enough to reject the batch.
    let mut seen: HashMap<(RecordPart, Option<SchemaId>), usize> = HashMap::new();
    let mut references = Vec::new();
    let mut add = |index, part, id| {
        let count = seen.entry((part, id)).or_default();
        *count += 1;
        if *count <= REPORTED_RECORDS_MAX {
            references.push((index, part, id));
        }
        match seen.len() <= SCHEMAS_MAX {
            true => Ok(()),
            false => Err(AppendFailure::new(ErrorCode::INVALID_RECORD, "a batch may reference at most 1000 schemas")),
        }
    };
    for (index, record) in (0..).zip(records.iter()) {
        let record = record.map_err(corrupt)?;
        if let Some(key) = record.key.filter(|_| validation.keys.is_some()) {
            add(index, RecordPart::Key, schema_id(key, record.headers, KEY_HEADER))?;
        }
        if let Some(value) = record.value.filter(|_| validation.values.is_some()) {
            add(index, RecordPart::Value, schema_id(value, record.headers, VALUE_HEADER))?;
        }
    }
    Ok(references)
}

fn schema_id(payload: &[u8], headers: Headers<'_>, header: &str) -> Option<SchemaId> {
    let header = headers.iter().find(|entry| entry.key == header.as_bytes()).and_then(|entry| entry.value);
    parse_framed(payload, header).map(|framed| framed.id)
}

#[cfg(test)]
mod tests {
    use protocol::records::{BatchBuilder, Header};

    use super::*;

    #[test]
    fn schema_ids_are_found_in_payload_prefixes_and_headers() {
        let mut builder = BatchBuilder::new(0);
        builder.append(1, Some(b"plain"), Some(&[0, 0, 0, 1, 2, 9]), &[]);
        builder.append(1, None, None, &[]);
        let guid: Vec<u8> = [1].into_iter().chain(0..16).collect();
        builder.append(1, None, Some(b"bare"), &[Header { key: b"__value_schema_id", value: Some(&guid) }]);
        let both =
            SchemaValidation { keys: Some(SubjectNameStrategy::Topic), values: Some(SubjectNameStrategy::Topic) };
        let guid = SchemaId::Guid(std::array::from_fn(|index| index as u8));
        let expected = vec![
            (0, RecordPart::Key, None),
            (0, RecordPart::Value, Some(SchemaId::Number(258))),
            (2, RecordPart::Value, Some(guid)),
        ];
        let dir = tempfile::tempdir().unwrap();
        let memory = Memory::for_tests(1 << 20, dir.path());
        assert_eq!(schema_references(&builder.build(), both, &memory).unwrap(), expected);
        assert_eq!(schema_references(b"nothing", both, &memory).unwrap_err().code, ErrorCode::CORRUPT_MESSAGE);
    }

    #[test]
    fn subjects_match_by_subject_name_strategy() {
        let matches_subject = |strategy, subject| RecordPart::Value.matches_subject(strategy, "orders", subject);
        assert!(
            matches_subject(SubjectNameStrategy::Topic, "orders-value")
                && !matches_subject(SubjectNameStrategy::Topic, "orders-key")
        );
        assert!(
            matches_subject(SubjectNameStrategy::TopicAndRecord, "orders-Order")
                && !matches_subject(SubjectNameStrategy::TopicAndRecord, "ordersOrder")
        );
        assert!(matches_subject(SubjectNameStrategy::Record, "com.acme.Order"));
    }
}
