//! Decodes records that carry a schema ID into JSON.

use std::collections::HashMap;
use std::io;

use bytes::Bytes;
use client::{FetchedRecord, Target};
use schemas::wire_format::{KEY_HEADER, SchemaId, VALUE_HEADER, parse_framed};
use schemas::{Budget, LogicalScope, Schema};
use serde::Deserialize;
use toolkit::error::Failure;
use toolkit::properties::Properties;

use super::discovery::discover;
use super::references::load_schema;
use super::registry_client::RegistryClient;
use super::version_json::SchemaVersion;

/// After this many consecutive unknown schema IDs, the decoder assumes that the records have no schema and merely start
/// with a zero byte, like the magic byte of a schema ID prefix.
const UNKNOWN_IDS_MAX: usize = 32;

/// The key or the value of a record.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Part {
    Key,
    Value,
}

/// Decodes records and caches their schemas. Each new schema ID causes one blocking lookup in the registry.
pub struct Decoder {
    /// The cluster whose registry is discovered when the first record needs it.
    discovery: Option<(Target, Properties)>,
    /// The registry client. `None` if there is no registry, or if lookups were stopped after a registry error or too
    /// many unknown schema IDs.
    registry: Option<RegistryClient>,
    /// The schema cache. `None` marks an ID that is unknown or could not be loaded.
    schemas: HashMap<SchemaId, Option<Schema>>,
    consecutive_unknown_ids: usize,
    has_warned: bool,
}

#[derive(Deserialize)]
struct SchemaIdEntry {
    id: u32,
}

impl Decoder {
    pub fn new(registry: Option<RegistryClient>) -> Decoder {
        Decoder { discovery: None, registry, schemas: HashMap::new(), consecutive_unknown_ids: 0, has_warned: false }
    }

    /// Makes the decoder discover the Schema Registry from the cluster at `target` when a record first needs it. Does
    /// nothing if a registry was configured explicitly.
    pub fn with_discovery(mut self, target: &Target, properties: &Properties) -> Decoder {
        if self.registry.take_if(|registry| !registry.is_explicit).is_some() {
            self.discovery = Some((target.clone(), properties.clone()));
        }
        self
    }

    /// Returns the record with its schema-encoded key and value replaced by JSON, or `None` if neither was decoded.
    ///
    /// # Errors
    /// Fails if a request to an explicitly configured registry fails.
    pub(crate) fn decoded(&mut self, record: &FetchedRecord, scope: LogicalScope) -> io::Result<Option<FetchedRecord>> {
        let mut decoded = None;
        for part in [Part::Key, Part::Value] {
            let Some((_, json)) = self.decode(record, part, Some(scope))? else { continue };
            let decoded = decoded.get_or_insert_with(|| record.clone());
            let field = if part == Part::Key { &mut decoded.key } else { &mut decoded.value };
            *field = Some(Bytes::from(json));
        }
        Ok(decoded)
    }

    /// Returns the schema ID and JSON of the key or value, or `None` if it has no usable schema.
    ///
    /// # Errors
    /// Fails if a request to an explicitly configured registry fails.
    pub fn part(&mut self, record: &FetchedRecord, part: Part) -> io::Result<Option<(SchemaId, String)>> {
        self.decode(record, part, None)
    }

    /// Returns the schema ID and JSON of the key or value. `scope` selects the Avro logical types, such as timestamps,
    /// that are decoded to a readable form. With `None`, all keep their raw form, as in Confluent's console consumer.
    fn decode(
        &mut self,
        record: &FetchedRecord,
        part: Part,
        scope: Option<LogicalScope>,
    ) -> io::Result<Option<(SchemaId, String)>> {
        let Some(payload) = part.bytes(record) else { return Ok(None) };
        let header =
            record.headers.iter().find(|(name, _)| name == part.header()).and_then(|(_, value)| value.as_deref());
        let Some(framed) = parse_framed(payload, header) else { return Ok(None) };
        let id = framed.id;
        if !self.schemas.contains_key(&id) && !self.load_schema(id)? {
            return Ok(None);
        }
        let Some(Some(schema)) = self.schemas.get(&id) else { return Ok(None) };
        let budget = Budget::for_tool(framed.payload_bytes());
        let decoded = match scope {
            Some(scope) => framed.decode_logical(schema, &budget, scope),
            None => framed.decode_with_budget(schema, &budget),
        };
        match decoded {
            Ok(json) => Ok(Some((id, json))),
            Err(reason) => {
                let (topic, partition, offset) = (&record.topic, record.partition, record.offset);
                self.warn_once(&format!(
                    "cannot decode {topic}-{partition} offset {offset} with schema {id}: {reason}"
                ));
                Ok(None)
            }
        }
    }

    /// Fetches a schema into the cache and returns whether it was loaded.
    fn load_schema(&mut self, id: SchemaId) -> io::Result<bool> {
        if let Some((target, properties)) = self.discovery.take() {
            match discover(&properties, &target) {
                Ok(registry) => self.registry = Some(registry),
                Err(failure) => {
                    self.warn_once(&format!(
                        "warning: records are printed without decoding: {}",
                        failure.with_remedy()
                    ));
                }
            }
        }
        let Some(registry) = &self.registry else { return Ok(false) };
        match fetch_schema(registry, id) {
            Ok(schema) => {
                self.consecutive_unknown_ids = 0;
                self.schemas.insert(id, Some(schema));
                Ok(true)
            }
            Err(Failure::Registry(error)) if error.is_not_found() => {
                self.consecutive_unknown_ids += 1;
                self.schemas.insert(id, None);
                if self.consecutive_unknown_ids >= UNKNOWN_IDS_MAX {
                    self.registry = None;
                }
                Ok(false)
            }
            Err(Failure::Registry(error)) => {
                let is_unreachable = error.code == 0;
                let failure = Failure::from(error);
                if registry.is_explicit {
                    return Err(io::Error::other(failure.with_remedy()));
                }
                // The user did not configure this registry, so it may not exist. Warn only if it has responded, to this
                // request or to an earlier one.
                if !is_unreachable || !self.schemas.is_empty() {
                    self.warn_once(&failure.with_remedy());
                }
                self.registry = None;
                Ok(false)
            }
            Err(failure) => {
                self.warn_once(&format!("cannot load schema {id}: {failure}"));
                self.schemas.insert(id, None);
                Ok(false)
            }
        }
    }

    /// Prints only the first warning, because the same problem usually affects many records.
    fn warn_once(&mut self, message: &str) {
        if !std::mem::replace(&mut self.has_warned, true) {
            eprintln!("ottla: {message}");
        }
    }
}

impl Part {
    pub fn bytes(self, record: &FetchedRecord) -> Option<&Bytes> {
        if self == Part::Key { record.key.as_ref() } else { record.value.as_ref() }
    }

    /// Returns the name of the record header that carries the schema ID when the payload has no prefix.
    fn header(self) -> &'static str {
        if self == Part::Key { KEY_HEADER } else { VALUE_HEADER }
    }
}

fn fetch_schema(registry: &RegistryClient, id: SchemaId) -> Result<Schema, Failure> {
    let number = match id {
        SchemaId::Number(number) => number,
        SchemaId::Guid(_) => {
            let entries: Vec<SchemaIdEntry> = registry.get(&format!("/schemas/guids/{id}/ids"))?;
            entries.first().map_or(0, |entry| entry.id)
        }
    };
    let version: SchemaVersion = registry.get(&format!("/schemas/ids/{number}"))?;
    load_schema(registry, &version)
}

#[cfg(test)]
mod tests {
    use std::io::{BufRead, BufReader, Write};
    use std::net::TcpListener;
    use std::sync::mpsc::{Receiver, channel};

    use protocol::records::TimestampType;
    use toolkit::properties::Properties;

    use super::*;

    /// Starts a mock registry that sends these responses in order. The returned channel gets one message per request
    /// served.
    fn registry(responses: &[(u16, &'static str)], is_explicit: bool) -> (RegistryClient, Receiver<()>) {
        let listener = TcpListener::bind("127.0.0.1:0").unwrap();
        let url = format!("http://{}", listener.local_addr().unwrap());
        let (sender, requests) = channel();
        let responses = responses.to_vec();
        std::thread::spawn(move || {
            for (status, body) in responses {
                let (mut socket, _) = listener.accept().unwrap();
                let mut lines = BufReader::new(socket.try_clone().unwrap()).lines();
                while !lines.next().unwrap().unwrap().is_empty() {}
                write!(socket, "HTTP/1.1 {status} X\r\nContent-Length: {}\r\n\r\n{body}", body.len()).unwrap();
                sender.send(()).unwrap();
            }
        });
        let mut registry = RegistryClient::find(Some(&url), &Properties::default(), "", false).unwrap().unwrap();
        registry.is_explicit = is_explicit;
        (registry, requests)
    }

    fn record(value: &'static [u8]) -> FetchedRecord {
        FetchedRecord {
            topic: "t".into(),
            partition: 0,
            offset: 0,
            timestamp_ms: 0,
            timestamp_type: TimestampType::CreateTime,
            key: None,
            value: Some(value.into()),
            headers: Vec::new(),
            binary_header_names: [].into(),
        }
    }

    const WITH_SCHEMA_ID_1: &[u8] = &[0, 0, 0, 0, 1, 2, b'x'];
    const UNKNOWN: &str = r#"{"error_code":40403,"message":"Schema 1 not found"}"#;

    #[test]
    fn each_schema_is_fetched_once() {
        let responses = [(200, r#"{"schema":"\"string\""}"#), (404, UNKNOWN)];
        let (registry, requests) = registry(&responses, true);
        let mut decoder = Decoder::new(Some(registry));
        for _ in 0..3 {
            let decoded = decoder.decoded(&record(WITH_SCHEMA_ID_1), LogicalScope::All).unwrap().unwrap();
            assert_eq!(decoded.value.as_deref(), Some(&b"\"x\""[..]));
            assert_eq!(decoder.decoded(&record(&[0, 0, 0, 0, 9, 1]), LogicalScope::All).unwrap(), None);
        }
        assert_eq!(requests.iter().count(), 2);
    }

    #[test]
    fn non_registry_server_is_ignored_unless_configured_explicitly() {
        let (other_server, requests) = registry(&[(404, "<html>")], false);
        let mut decoder = Decoder::new(Some(other_server));
        for _ in 0..3 {
            assert_eq!(decoder.decoded(&record(WITH_SCHEMA_ID_1), LogicalScope::All).unwrap(), None);
        }
        assert_eq!((requests.iter().count(), decoder.has_warned), (1, false));
        let (explicit, _) = registry(&[(404, "<html>")], true);
        let error =
            Decoder::new(Some(explicit)).decoded(&record(WITH_SCHEMA_ID_1), LogicalScope::All).unwrap_err().to_string();
        assert!(error.contains("cannot reach the Schema Registry") && error.contains("--registry"), "{error}");
    }

    #[test]
    fn lookups_stop_after_many_unknown_schema_ids() {
        let (registry, requests) = registry(&[(404, UNKNOWN); UNKNOWN_IDS_MAX], true);
        let mut decoder = Decoder::new(Some(registry));
        for id in 0..=255 {
            let value: &[u8] = Box::leak(Box::new([0, 0, 0, 0, id, 1]));
            assert_eq!(decoder.decoded(&record(value), LogicalScope::All).unwrap(), None);
        }
        assert_eq!(requests.iter().count(), UNKNOWN_IDS_MAX);
    }
}
