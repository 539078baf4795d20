//! Confluent's wire format, which identifies a record's schema in a payload prefix or in a header.

pub use crate::schema_id::SchemaId;
use crate::varint::{put_varint, unzigzag};
use crate::{Budget, LogicalScope, Schema, SchemaError, SchemaKind};

/// The magic byte that precedes a 4-byte schema ID and the payload.
const MAGIC: u8 = 0;
/// The magic byte that precedes a 16-byte GUID in a header.
const HEADER_MAGIC: u8 = 1;

/// The header that holds the key's schema GUID.
pub const KEY_HEADER: &str = "__key_schema_id";
/// The header that holds the value's schema GUID.
pub const VALUE_HEADER: &str = "__value_schema_id";

/// A payload and the ID of its schema.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct FramedPayload<'a> {
    /// The ID of the writer's schema.
    pub id: SchemaId,
    /// The Protobuf message indexes, if the ID came from a header.
    header_indexes: Option<&'a [u8]>,
    payload: &'a [u8],
}

/// Extracts the schema ID of a key or value, or returns `None` if it has none. `header` is the value of the
/// corresponding schema ID header.
pub fn parse_framed<'a>(payload: &'a [u8], header: Option<&'a [u8]>) -> Option<FramedPayload<'a>> {
    if let Some((&HEADER_MAGIC, rest)) = header.and_then(<[u8]>::split_first) {
        let (guid, indexes) = rest.split_first_chunk()?;
        return Some(FramedPayload { id: SchemaId::Guid(*guid), header_indexes: Some(indexes), payload });
    }
    let (id, payload) = payload.strip_prefix(&[MAGIC])?.split_first_chunk()?;
    Some(FramedPayload { id: SchemaId::Number(u32::from_be_bytes(*id)), header_indexes: None, payload })
}

impl FramedPayload<'_> {
    /// The length of the payload.
    pub fn payload_bytes(&self) -> usize {
        self.payload.len()
    }

    /// Decodes the payload to JSON.
    ///
    /// # Errors
    /// The payload does not match the schema.
    pub fn decode(&self, schema: &Schema) -> Result<String, SchemaError> {
        self.decode_with_budget(schema, &Budget::for_input(self.payload.len()))
    }

    /// [`FramedPayload::decode`] with a memory budget chosen by the caller.
    ///
    /// # Errors
    /// The payload was not written with this schema, or exceeds the budget.
    pub fn decode_with_budget(&self, schema: &Schema, budget: &Budget) -> Result<String, SchemaError> {
        let (indexes, payload) = self.split_message_indexes(schema)?;
        schema.decode_with_budget(&indexes, payload, budget)
    }

    /// [`FramedPayload::decode_with_budget`], with Avro's logical types in readable form; see
    /// [`Schema::decode_logical`].
    ///
    /// # Errors
    /// The payload was not written with this schema, or exceeds the budget.
    pub fn decode_logical(&self, schema: &Schema, budget: &Budget, scope: LogicalScope) -> Result<String, SchemaError> {
        let (indexes, payload) = self.split_message_indexes(schema)?;
        schema.decode_logical(&indexes, payload, budget, scope)
    }

    /// The Protobuf message indexes and the payload after them. The indexes are empty for the first message, and for other formats.
    ///
    /// # Errors
    /// When the indexes are malformed.
    pub fn split_message_indexes(&self, schema: &Schema) -> Result<(Vec<usize>, &[u8]), SchemaError> {
        let mut payload = self.payload;
        if schema.kind() != SchemaKind::Protobuf {
            return Ok((Vec::new(), payload));
        }
        let malformed = || SchemaError("the Protobuf message indexes are missing or malformed".to_owned());
        let indexes = match self.header_indexes {
            Some([]) => Vec::new(),
            Some(mut header) => message_indexes(&mut header).ok_or_else(malformed)?,
            None => message_indexes(&mut payload).ok_or_else(malformed)?,
        };
        Ok((indexes, payload))
    }
}

/// Encodes JSON with a schema and prefixes the schema ID. For Protobuf, uses the first message.
///
/// # Errors
/// The JSON does not match the schema. The message gives the location and what was expected.
pub fn encode(id: u32, schema: &Schema, json: &str) -> Result<Vec<u8>, SchemaError> {
    encode_with_budget(id, schema, json, &Budget::for_input(json.len()))
}

/// [`encode`] with a memory budget chosen by the caller.
///
/// # Errors
/// The JSON does not match the schema, or exceeds the budget.
pub fn encode_with_budget(id: u32, schema: &Schema, json: &str, budget: &Budget) -> Result<Vec<u8>, SchemaError> {
    encode_message(id, schema, &[], json, budget)
}

/// [`encode_with_budget`] for the Protobuf message at `indexes`. Other formats ignore the indexes.
///
/// # Errors
/// When there is no such message, or the text does not fit it or exceeds the budget.
pub fn encode_message(
    id: u32,
    schema: &Schema,
    indexes: &[usize],
    json: &str,
    budget: &Budget,
) -> Result<Vec<u8>, SchemaError> {
    let mut bytes = vec![MAGIC];
    bytes.extend(id.to_be_bytes());
    if schema.kind() == SchemaKind::Protobuf {
        for number in std::iter::once(&indexes.len()).chain(indexes) {
            // Write a zigzag varint. For a non-negative number, zigzag encoding is a left shift.
            put_varint(&mut bytes, (*number as u64) << 1);
        }
    }
    bytes.extend(schema.encode_with_budget(indexes, json, budget)?);
    Ok(bytes)
}

/// Reads the Protobuf message indexes. A single 0 means the first message.
fn message_indexes(bytes: &mut &[u8]) -> Option<Vec<usize>> {
    let count = usize::try_from(zigzag(bytes)?).ok()?;
    // Each index takes at least one byte, so a count above the remaining length is malformed.
    if count > bytes.len() {
        return None;
    }
    (0..count).map(|_| usize::try_from(zigzag(bytes)?).ok()).collect()
}

/// Reads a zigzag varint.
fn zigzag(bytes: &mut &[u8]) -> Option<i64> {
    let mut number = 0_u64;
    for shift in (0..35).step_by(7) {
        let (byte, rest) = bytes.split_first()?;
        *bytes = rest;
        number |= u64::from(byte & 0x7f) << shift;
        if byte & 0x80 == 0 {
            return Some(unzigzag(number));
        }
    }
    None
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::Strictness;

    #[test]
    fn schema_id_is_read_from_prefix_or_header() {
        let found = parse_framed(&[0, 0, 0, 1, 2, 9], None).unwrap();
        assert_eq!((found.id, found.payload), (SchemaId::Number(258), &[9][..]));
        for plain in [&[][..], &[0, 0, 0, 1], b"{}", &[1, 0, 0, 0, 1, 9]] {
            assert_eq!(parse_framed(plain, None), None);
        }
        let header = [&[HEADER_MAGIC][..], &[7; 17]].concat();
        let found = parse_framed(b"x", Some(&header)).unwrap();
        assert_eq!(
            (found.id, found.header_indexes, found.payload),
            (SchemaId::Guid([7; 16]), Some(&[7][..]), &b"x"[..])
        );
        assert_eq!(parse_framed(b"x", Some(&header[..16])), None);
        let guid = SchemaId::Guid(std::array::from_fn(|at| at as u8));
        assert_eq!(guid.to_string(), "00010203-0405-0607-0809-0a0b0c0d0e0f");
    }

    #[test]
    fn encoded_payload_round_trips() {
        let texts = [
            (SchemaKind::Avro, r#"{"type":"record","name":"R","fields":[{"name":"id","type":"int"}]}"#),
            (SchemaKind::Protobuf, r#"syntax = "proto3"; message R { int32 id = 1; }"#),
            (SchemaKind::Json, r#"{"type":"object"}"#),
        ];
        for (kind, text) in texts {
            let schema = Schema::parse(kind, text, &[], Strictness::Stored).unwrap();
            let bytes = encode(258, &schema, r#"{"id":7}"#).unwrap();
            let found = parse_framed(&bytes, None).unwrap();
            assert_eq!((found.id, found.decode(&schema).unwrap()), (SchemaId::Number(258), r#"{"id":7}"#.to_owned()));
            assert!(encode(258, &schema, "{").is_err());
        }
    }

    #[test]
    fn a_later_protobuf_message_keeps_its_indexes() {
        let text = r#"syntax = "proto3"; message A { int32 a = 1; } message B { int32 b = 1; }"#;
        let schema = Schema::parse(SchemaKind::Protobuf, text, &[], Strictness::Stored).unwrap();
        let bytes = encode_message(1, &schema, &[1], r#"{"b":7}"#, &Budget::for_input(0)).unwrap();
        assert_eq!(bytes, [0, 0, 0, 0, 1, 2, 2, 8, 7]);
        assert_eq!(parse_framed(&bytes, None).unwrap().split_message_indexes(&schema).unwrap(), (vec![1], &[8, 7][..]));
    }

    #[test]
    fn protobuf_message_indexes_are_parsed() {
        let read = |mut bytes: &[u8]| message_indexes(&mut bytes).map(|indexes| (indexes, bytes.len()));
        assert_eq!(read(&[0, 9]), Some((vec![], 1)));
        assert_eq!(read(&[4, 2, 0x80, 2, 9]), Some((vec![1, 128], 1)));
        for malformed in [&[][..], &[1], &[4, 2], &[2, 1], &[0xff; 9], &[0xfe, 0xff, 0xff, 0xff, 0x0f, 0]] {
            assert_eq!(read(malformed), None, "{malformed:?}");
        }
    }
}
