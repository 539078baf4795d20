//! Broker-side schema validation: rejects produced records without a registered schema before they can break a
//! consumer.

use std::collections::HashMap;
use std::collections::hash_map::Entry;
use std::sync::Arc;

use bytes::Bytes;
use protocol::ErrorCode;
use protocol::records::{Batch, Headers};
use schemas::framing::{KEY_HEADER, SchemaId, VALUE_HEADER, parse_framed};
use serde::Deserialize;
use serde::de::DeserializeOwned;
use storage::spill::DecompressError;

use super::{Asked, SchemaRegistry};
use crate::access::Caller;
use crate::config::{SchemaValidation, SubjectNames};
use crate::error::AppendFailure;
use crate::memory::Memory;
use crate::principal::Principal;

/// The maximum number of records reported individually.
const TOLD_MAX: usize = 100;
/// The maximum number of distinct schemas in one batch.
const SCHEMAS_MAX: usize = 1000;
/// The registry's name for the default context.
const DEFAULT_CONTEXT: &str = ".";

/// The key or the value of a record.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
enum Part {
    Key,
    Value,
}

/// A record's index, one of its parts, and the schema id that the part references, if any.
type Named = (i32, Part, Option<SchemaId>);

impl SchemaRegistry {
    /// Checks that the records of a batch reference the schemas that the topic requires.
    ///
    /// # Errors
    /// `INVALID_RECORD`, with the reason for each rejected record.
    pub(crate) async fn check(
        &self,
        topic: &str,
        wanted: SchemaValidation,
        batch: &Bytes,
        api_key: i16,
    ) -> Result<(), AppendFailure> {
        let unpacked = {
            // Limit concurrency, because a decompressed batch can be large.
            let _turn = self.unpacking.acquire().await;
            let (batch, memory) = (batch.clone(), Arc::clone(self.cluster.memory()));
            crate::panics::spawn_blocking(move || named(&batch, wanted, &memory)).await
        };
        let named = unpacked.unwrap_or_else(|| Err(AppendFailure::code(ErrorCode::UNKNOWN_SERVER_ERROR)))?;
        let mut subjects: HashMap<SchemaId, Vec<String>> = HashMap::new();
        let mut refused = Vec::new();
        for (index, part, id) in named {
            if refused.len() >= TOLD_MAX {
                break;
            }
            let Some(id) = id else {
                refused.push((index, Some(format!("the {} does not start with a schema id", part.name()))));
                continue;
            };
            let names = if part == Part::Key { wanted.of_keys } else { wanted.of_values };
            if names == Some(SubjectNames::Topic) && self.is_registered(&format!("{topic}-{}", part.name()), id).await {
                continue;
            }
            if let Entry::Vacant(unknown) = subjects.entry(id) {
                unknown.insert(self.subjects_of(id, api_key).await?);
            }
            let fits = |subject: &String| names.is_none_or(|names| part.fits(names, topic, subject));
            if !subjects[&id].iter().any(fits) {
                refused
                    .push((index, Some(format!("the schema id of the {} is not registered for {topic}", part.name()))));
            }
        }
        if refused.is_empty() {
            return Ok(());
        }
        let (_, first) = &refused[0];
        let message = format!(
            "schema validation rejected records for {topic}: {}; use a Schema Registry serializer, or disable \
             confluent.value.schema.validation and confluent.key.schema.validation",
            first.as_deref().unwrap_or_default()
        );
        // Log the reason too, because librdkafka shows its users only the error code.
        tracing::warn!("{message}");
        Err(AppendFailure { code: ErrorCode::INVALID_RECORD, message: Some(message), records: refused })
    }

    /// Returns the subjects under which a schema is registered; empty for an unknown id.
    async fn subjects_of(&self, id: SchemaId, api_key: i16) -> Result<Vec<String>, AppendFailure> {
        #[derive(Deserialize)]
        struct Place {
            context: String,
            id: u32,
        }
        let number = match id {
            SchemaId::Number(number) => Some(number),
            SchemaId::Guid(_) => {
                let places: Vec<Place> = self.list(&format!("/schemas/guids/{}/ids", id), api_key).await?;
                places.iter().find(|place| place.context == DEFAULT_CONTEXT).map(|place| place.id)
            }
        };
        match number {
            Some(number) => self.list(&format!("/schemas/ids/{number}/subjects"), api_key).await,
            None => Ok(Vec::new()),
        }
    }

    /// Queries the registry as the broker principal, which may read everything.
    async fn list<T: DeserializeOwned>(&self, path: &str, api_key: i16) -> Result<Vec<T>, AppendFailure> {
        let asked = Asked::get(path.to_owned());
        let broker = Principal::broker();
        let caller = Caller { principal: &broker, host: std::net::Ipv4Addr::LOCALHOST.into(), api_key };
        let response = self.answer(&asked, caller).await;
        match response.status {
            200 => Ok(serde_json::from_str(&response.body).unwrap_or_default()),
            404 => Ok(Vec::new()),
            // This error is retriable for producers.
            _ => Err(AppendFailure::code(ErrorCode::NOT_LEADER_OR_FOLLOWER)),
        }
    }
}

impl Part {
    fn name(self) -> &'static str {
        if self == Part::Key { "key" } else { "value" }
    }

    fn fits(self, names: SubjectNames, topic: &str, subject: &str) -> bool {
        match names {
            SubjectNames::Topic => {
                subject.strip_prefix(topic).and_then(|rest| rest.strip_prefix('-')) == Some(self.name())
            }
            SubjectNames::Record => true,
            SubjectNames::TopicAndRecord => subject.strip_prefix(topic).is_some_and(|rest| rest.starts_with('-')),
        }
    }
}

/// Returns the schema ids that the batch's keys and values reference. Null keys and values need none.
fn named(batch: &[u8], wanted: SchemaValidation, memory: &Memory) -> Result<Vec<Named>, AppendFailure> {
    let corrupt =
        |error: protocol::records::BatchError| AppendFailure::new(ErrorCode::CORRUPT_MESSAGE, error.to_string());
    let batch = Batch::parse(batch).map_err(corrupt)?;
    let records = memory.decompress(&batch).map_err(|error| match error {
        DecompressError::Batch(error) => corrupt(error),
        DecompressError::Spill(_) => AppendFailure::new(ErrorCode::KAFKA_STORAGE_ERROR, error.to_string()),
    })?;
    // A batch can hold millions of small records, and a few per schema id are enough to reject it.
    let mut seen: HashMap<(Part, Option<SchemaId>), usize> = HashMap::new();
    let mut named = Vec::new();
    let mut add = |index, part, id| {
        let count = seen.entry((part, id)).or_default();
        *count += 1;
        if *count <= TOLD_MAX {
            named.push((index, part, id));
        }
        match seen.len() <= SCHEMAS_MAX {
            true => Ok(()),
            false => Err(AppendFailure::new(ErrorCode::INVALID_RECORD, "a batch may reference at most 1000 schemas")),
        }
    };
    for (index, record) in (0..).zip(records.iter()) {
        let record = record.map_err(corrupt)?;
        if let Some(key) = record.key.filter(|_| wanted.of_keys.is_some()) {
            add(index, Part::Key, id_of(key, record.headers, KEY_HEADER))?;
        }
        if let Some(value) = record.value.filter(|_| wanted.of_values.is_some()) {
            add(index, Part::Value, id_of(value, record.headers, VALUE_HEADER))?;
        }
    }
    Ok(named)
}

fn id_of(payload: &[u8], headers: Headers<'_>, header: &str) -> Option<SchemaId> {
    let header = headers.iter().find(|one| one.key == header.as_bytes()).and_then(|one| one.value);
    parse_framed(payload, header).map(|framed| framed.id)
}

#[cfg(test)]
mod tests {
    use protocol::records::{BatchBuilder, Header};

    use super::*;

    #[test]
    fn schemas_are_found_before_payloads_and_in_headers() {
        let mut builder = BatchBuilder::new(0);
        builder.append(1, Some(b"plain"), Some(&[0, 0, 0, 1, 2, 9]), &[]);
        builder.append(1, None, None, &[]);
        let guid: Vec<u8> = [1].into_iter().chain(0..16).collect();
        builder.append(1, None, Some(b"bare"), &[Header { key: b"__value_schema_id", value: Some(&guid) }]);
        let both = SchemaValidation { of_keys: Some(SubjectNames::Topic), of_values: Some(SubjectNames::Topic) };
        let guid = SchemaId::Guid(std::array::from_fn(|place| place as u8));
        let expected =
            vec![(0, Part::Key, None), (0, Part::Value, Some(SchemaId::Number(258))), (2, Part::Value, Some(guid))];
        let dir = tempfile::tempdir().unwrap();
        let memory = Memory::for_tests(1 << 20, dir.path());
        assert_eq!(named(&builder.build(), both, &memory).unwrap(), expected);
        assert_eq!(named(b"nothing", both, &memory).unwrap_err().code, ErrorCode::CORRUPT_MESSAGE);
    }

    #[test]
    fn subjects_fit_by_the_name_that_producers_give_them() {
        let fits = |names, subject| Part::Value.fits(names, "orders", subject);
        assert!(fits(SubjectNames::Topic, "orders-value") && !fits(SubjectNames::Topic, "orders-key"));
        assert!(
            fits(SubjectNames::TopicAndRecord, "orders-Order") && !fits(SubjectNames::TopicAndRecord, "ordersOrder")
        );
        assert!(fits(SubjectNames::Record, "com.acme.Order"));
    }
}
