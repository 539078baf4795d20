//! Decodes and formats record keys and values for display.

use std::cell::RefCell;
use std::collections::HashMap;
use std::fmt;

use access::authz::{AccessControl, Caller};
use bytes::Bytes;
use protocol::records::Record;
use record_view::csv::Cell;
use record_view::{Coordinator, Part, hex, json_contains, text};
use registry_service::SchemaLookup;
use schemas::wire_format::{FramedPayload, KEY_HEADER, SchemaId, VALUE_HEADER, parse_framed};
use schemas::{Budget, LogicalScope};
use serde::ser::{Serialize, SerializeMap, Serializer};

/// The maximum length of a decoding error. Longer errors are truncated, because an error can quote the schema or the
/// payload and is repeated for every record.
const ERROR_MAX_BYTES: usize = 400;

/// How bytes are shown.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum PayloadView {
    /// Decoded with the schema if there is one, or else as text, or else as hex.
    Readable,
    Text,
    Hex,
}

/// Decodes the keys and values of one topic.
pub(super) struct PayloadDecoder<'a> {
    coordinator: Option<Coordinator>,
    schemas: Option<ReadableSchemas<'a>>,
    /// A key or value longer than this is shown without being decoded.
    max_bytes: usize,
}

/// The schemas that a user may read.
pub(super) struct ReadableSchemas<'a> {
    schemas: SchemaLookup,
    authorizer: &'a AccessControl,
    caller: Caller<'a>,
    decisions: RefCell<HashMap<SchemaId, bool>>,
}

impl<'a> ReadableSchemas<'a> {
    pub(super) fn new(schemas: SchemaLookup, authorizer: &'a AccessControl, caller: Caller<'a>) -> ReadableSchemas<'a> {
        ReadableSchemas { schemas, authorizer, caller, decisions: RefCell::default() }
    }

    fn get(&self, id: SchemaId) -> Option<std::sync::Arc<schemas::Schema>> {
        let schema = self.schemas.get(id)?;
        let may_read = || self.schemas.may_read(id, self.authorizer, self.caller);
        self.decisions.borrow_mut().entry(id).or_insert_with(may_read).then_some(schema)
    }
}

/// A key, value or header value, with its decoded form.
pub(super) struct Payload<'a> {
    bytes: &'a [u8],
    decoded: Option<Decoded>,
    /// The Schema Registry ID of the payload's schema, if the payload names its schema by number.
    schema_id: Option<u32>,
    /// Why a payload that names a schema was not decoded.
    decode_error: Option<String>,
}

struct Decoded {
    /// The schema type, or the type of a coordinator record.
    kind: &'static str,
    json: String,
    /// For Protobuf, the index path of the payload's message type within the schema. Empty for the schema's first
    /// message type.
    message_indexes: Vec<usize>,
}

impl<'d> PayloadDecoder<'d> {
    pub(super) fn new(topic: &str, schemas: Option<ReadableSchemas<'d>>, max_bytes: usize) -> PayloadDecoder<'d> {
        PayloadDecoder { coordinator: Coordinator::for_topic(topic), schemas, max_bytes }
    }

    /// Decodes a record's key and value. `None` means null.
    pub(super) fn decode_record<'a>(&self, record: &Record<'a>) -> (Option<Payload<'a>>, Option<Payload<'a>>) {
        if let Some(coordinator) = self.coordinator {
            return decode_coordinator_record(coordinator, record);
        }
        let header = |name: &str| {
            record.headers.iter().find(|header| header.key == name.as_bytes()).and_then(|header| header.value)
        };
        let decode_record = |bytes, name| self.decode_with_schema(bytes, header(name));
        (
            record.key.map(|key| decode_record(key, KEY_HEADER)),
            record.value.map(|value| decode_record(value, VALUE_HEADER)),
        )
    }

    /// Decodes `bytes` with the schema whose ID is in the record header value `header`, or at the start of `bytes`
    /// (Confluent's wire format). If decoding fails, the raw bytes are shown.
    fn decode_with_schema<'a>(&self, bytes: &'a [u8], header: Option<&[u8]>) -> Payload<'a> {
        let mut payload = Payload::plain(bytes);
        let Some(framed) = parse_framed(bytes, header) else { return payload };
        match self.decode(&framed) {
            Ok(decoded) => payload.decoded = Some(decoded),
            // A small big-endian integer can start with five zero bytes, which look like the wire format prefix for
            // schema id 0. Show no error for such a payload.
            Err(_) if framed.id == SchemaId::Number(0) => return payload,
            Err(error) => payload.decode_error = Some(error[..error.floor_char_boundary(ERROR_MAX_BYTES)].to_owned()),
        }
        if let SchemaId::Number(id) = framed.id {
            payload.schema_id = Some(id);
        }
        payload
    }

    fn decode(&self, framed: &FramedPayload<'_>) -> Result<Decoded, String> {
        let (id, size_bytes) = (framed.id, framed.payload_bytes());
        let Some(schemas) = &self.schemas else {
            return Err(format!(
                "schema {id} was not found: the Schema Registry is empty, or this broker has no replica of _schemas"
            ));
        };
        // A missing schema and a forbidden one get the same message, so that the error does not reveal which schemas
        // exist.
        let Some(schema) = schemas.get(id) else {
            return Err(format!(
                "schema {id} was not found in the Schema Registry, or you are not authorized to read it"
            ));
        };
        if size_bytes > self.max_bytes {
            return Err(format!(
                "the payload is larger than the {} bytes that the console decodes; use `ottla consume`, or increase \
                 ottla.memory.limit",
                self.max_bytes
            ));
        }
        let failed = |error| format!("cannot decode with schema {id}: {error}");
        let json = framed.decode_logical(&schema, &Budget::for_input(size_bytes), LogicalScope::All).map_err(failed)?;
        let (message_indexes, _) = framed.split_message_indexes(&schema).map_err(failed)?;
        Ok(Decoded { kind: schema.kind().name(), json, message_indexes })
    }
}

/// Decodes a record of a coordinator's internal topic, falling back to the raw bytes.
fn decode_coordinator_record<'a>(
    coordinator: Coordinator,
    record: &Record<'a>,
) -> (Option<Payload<'a>>, Option<Payload<'a>>) {
    let (key, value) = (record.key.map(Bytes::copy_from_slice), record.value.map(Bytes::copy_from_slice));
    let read = key.and_then(|key| coordinator.read(&key, value.as_ref(), true).ok().flatten());
    let (kind, key, value) = match read {
        Some(read) => (read.name, Some(read.key), read.value.map(|(_, json)| json)),
        None => ("", None, None),
    };
    let decoded = |json| Decoded { kind, json, message_indexes: Vec::new() };
    let payload = |bytes, json: Option<String>| Payload { decoded: json.map(decoded), ..Payload::plain(bytes) };
    (record.key.map(|bytes| payload(bytes, key)), record.value.map(|bytes| payload(bytes, value)))
}

impl<'a> Payload<'a> {
    /// Wraps bytes that have no schema, such as a header value.
    pub(super) fn plain(bytes: &'a [u8]) -> Payload<'a> {
        Payload { bytes, decoded: None, schema_id: None, decode_error: None }
    }

    /// Returns the payload in the form that filters match against.
    pub(super) fn part(&self) -> Part<'_> {
        Part::new(self.bytes, self.decoded.as_ref().map(|decoded| decoded.json.as_str()))
    }

    /// Returns the bytes that a record filter parses as JSON: the decoded form if there is one, or else the raw bytes.
    pub(super) fn searched_bytes(&self) -> &[u8] {
        self.decoded.as_ref().map_or(self.bytes, |decoded| decoded.json.as_bytes())
    }

    /// Whether the decoded or the raw form contains `text`. Copies at most one JSON string at a time.
    pub(super) fn contains(&self, text: &str) -> bool {
        self.decoded.as_ref().is_some_and(|decoded| json_contains(&decoded.json, text))
            || self.bytes.utf8_chunks().any(|chunk| json_contains(chunk.valid(), text))
    }

    /// Returns the JSON representation, truncated to `max_bytes`.
    pub(super) fn to_json(&self, view: PayloadView, max_bytes: usize) -> PayloadJson<'_> {
        let text = if view == PayloadView::Text { std::str::from_utf8(self.bytes).ok() } else { text(self.bytes) };
        let prefix = |text: &str| text.floor_char_boundary(max_bytes);
        let mut schema = None;
        let (format, whole, length) = match (view, &self.decoded, text) {
            (PayloadView::Readable, Some(Decoded { kind, json, .. }), _) => {
                schema = Some(*kind);
                ("json", json.as_bytes(), prefix(json))
            }
            (PayloadView::Readable | PayloadView::Text, _, Some(text)) => ("text", self.bytes, prefix(text)),
            (PayloadView::Text, _, None) => ("text", self.bytes, self.bytes.len().min(max_bytes)),
            // Each byte takes two hex digits.
            (PayloadView::Readable | PayloadView::Hex, ..) => (HEX, self.bytes, self.bytes.len().min(max_bytes / 2)),
        };
        let details = (view == PayloadView::Readable).then_some(self);
        PayloadJson {
            size_bytes: self.bytes.len(),
            format,
            content: &whole[..length],
            is_truncated: length < whole.len(),
            schema,
            details,
        }
    }

    /// Returns the whole payload as a CSV cell.
    pub(super) fn cell(&self) -> Cell<'_> {
        self.decoded.as_ref().map_or(Cell::Bytes(self.bytes), |decoded| Cell::Json(&decoded.json))
    }
}

const HEX: &str = "hex";

/// A payload as a JSON object. Serializing it copies nothing, however large it is.
pub(super) struct PayloadJson<'a> {
    size_bytes: usize,
    /// The name of the JSON field that holds the content.
    format: &'static str,
    content: &'a [u8],
    is_truncated: bool,
    schema: Option<&'static str>,
    /// The payload itself, from which the schema details are serialized. Set only for `PayloadView::Readable`.
    details: Option<&'a Payload<'a>>,
}

impl Serialize for PayloadJson<'_> {
    fn serialize<S: Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
        let mut object = serializer.serialize_map(None)?;
        object.serialize_entry("bytes", &self.size_bytes)?;
        object.serialize_entry("cut", &self.is_truncated)?;
        let content = if self.format == HEX { JsonText::Hex(self.content) } else { JsonText::Lossy(self.content) };
        object.serialize_entry(self.format, &content)?;
        if let Some(schema) = self.schema {
            object.serialize_entry("schema", schema)?;
        }
        if let Some(payload) = self.details {
            if let Some(id) = payload.schema_id {
                object.serialize_entry("schema_id", &id)?;
            }
            if let Some(decoded) = payload.decoded.as_ref().filter(|decoded| !decoded.message_indexes.is_empty()) {
                object.serialize_entry("message_indexes", &decoded.message_indexes)?;
            }
            if let Some(error) = &payload.decode_error {
                object.serialize_entry("decode_error", error)?;
            }
        }
        object.end()
    }
}

/// Bytes as a JSON string.
pub(super) enum JsonText<'a> {
    /// Invalid UTF-8 becomes U+FFFD.
    Lossy(&'a [u8]),
    Hex(&'a [u8]),
}

impl fmt::Display for JsonText<'_> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            JsonText::Hex(bytes) => bytes.chunks(4096).try_for_each(|piece| f.write_str(&hex(piece))),
            JsonText::Lossy(bytes) => bytes.utf8_chunks().try_for_each(|chunk| {
                f.write_str(chunk.valid())?;
                f.write_str(if chunk.invalid().is_empty() { "" } else { "\u{fffd}" })
            }),
        }
    }
}

impl Serialize for JsonText<'_> {
    fn serialize<S: Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
        serializer.collect_str(self)
    }
}

#[cfg(test)]
mod tests {
    use protocol::records::{Batch, BatchBuilder};
    use serde_json::{Value, json};

    use super::*;

    impl Payload<'_> {
        fn json_value(&self, view: PayloadView, max_bytes: usize) -> Value {
            json!(self.to_json(view, max_bytes))
        }
    }

    #[test]
    fn binary_payload_is_shown_as_hex_and_long_payload_is_truncated() {
        let json_value = |bytes, view| Payload::plain(bytes).json_value(view, 4);
        assert_eq!(
            json_value("äöü".as_bytes(), PayloadView::Readable),
            json!({ "bytes": 6, "cut": true, "text": "äö" })
        );
        assert_eq!(json_value(b"abcd", PayloadView::Readable), json!({ "bytes": 4, "cut": false, "text": "abcd" }));
        assert_eq!(json_value(b"abcd", PayloadView::Hex), json!({ "bytes": 4, "cut": true, "hex": "6162" }));
        assert_eq!(json_value(&[0xff, 1, 2], PayloadView::Readable), json!({ "bytes": 3, "cut": true, "hex": "ff01" }));
        assert_eq!(
            json_value(&[0xff, b'a'], PayloadView::Text),
            json!({ "bytes": 2, "cut": false, "text": "\u{fffd}a" })
        );
        let decoded = Some(Decoded { kind: "AVRO", json: "{\"a\":1}".to_owned(), message_indexes: Vec::new() });
        let decoded = Payload { decoded, ..Payload::plain(&[0, 1]) };
        assert_eq!(
            decoded.json_value(PayloadView::Readable, 4),
            json!({ "bytes": 2, "cut": true, "json": "{\"a\"", "schema": "AVRO" })
        );
        assert_eq!(decoded.json_value(PayloadView::Hex, 4), json!({ "bytes": 2, "cut": false, "hex": "0001" }));
    }

    #[test]
    fn coordinator_records_are_decoded() {
        let mut batch = BatchBuilder::new(0);
        batch.append(0, Some(b"\0\x01\0\x01g\0\x01t\0\0\0\x03"), None, &[]);
        batch.append(0, Some(b"\0\x63"), Some(b"x"), &[]);
        let bytes = batch.build();
        let batch = Batch::parse(&bytes).unwrap();
        let records = batch.records(1000).unwrap();
        let decoder = PayloadDecoder::new("__consumer_offsets", None, 1000);
        let key = |record: Record<'_>| decoder.decode_record(&record).0.unwrap().json_value(PayloadView::Readable, 100);
        let keys: Vec<Value> = records.iter().map(|record| key(record.unwrap())).collect();
        let expected = r#"{"group":"g","topic":"t","partition":3}"#;
        assert_eq!(keys[0], json!({ "bytes": 12, "cut": false, "json": expected, "schema": "OffsetCommit" }));
        assert_eq!(keys[1], json!({ "bytes": 2, "cut": false, "hex": "0063" }));
    }
}
