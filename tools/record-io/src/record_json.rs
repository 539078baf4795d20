//! A record as one line of JSON, which `ottla consume` writes and `ottla produce` reads.

use std::borrow::Cow;

use bytes::Bytes;
use client::FetchedRecord;
use record_view::csv::Cell;
use serde::de::IgnoredAny;
use serde::{Deserialize, Serialize};

use crate::produce::Line;
use crate::schema::Encoder;

#[derive(Serialize)]
pub struct JsonRecord<'a> {
    topic: &'a str,
    partition: i32,
    offset: i64,
    timestamp_ms: i64,
    key: Option<Cow<'a, str>>,
    value: Option<Cow<'a, str>>,
    headers: Vec<JsonHeader<'a>>,
    key_encoding: Option<Encoding>,
    value_encoding: Option<Encoding>,
}

#[derive(Serialize)]
struct JsonHeader<'a> {
    name: Cow<'a, str>,
    value: Option<Cow<'a, str>>,
    /// Present only if the name is not text.
    #[serde(skip_serializing_if = "Option::is_none")]
    name_encoding: Option<Encoding>,
    /// Present only if the value is not text.
    #[serde(skip_serializing_if = "Option::is_none")]
    value_encoding: Option<Encoding>,
}

/// How a JSON string stands for bytes. The names are those of the CSV format.
#[derive(Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "lowercase")]
enum Encoding {
    Text,
    Hex,
    /// The record was decoded by its schema.
    Json,
}

pub fn json<'a>(record: &'a FetchedRecord, decoded: Option<&'a FetchedRecord>) -> JsonRecord<'a> {
    let (key, key_encoding) = encode(cell(&record.key, decoded.map(|decoded| &decoded.key))).unzip();
    let (value, value_encoding) = encode(cell(&record.value, decoded.map(|decoded| &decoded.value))).unzip();
    let header = |(index, (name, value)): (usize, &'a (String, Option<Bytes>))| {
        let binary_name = record.binary_header_names.get(&index);
        let (value, value_encoding) = encode(cell(value, None)).unzip();
        JsonHeader {
            name: binary_name.map_or(name.into(), |name| record_view::hex(name).into()),
            value,
            name_encoding: binary_name.map(|_| Encoding::Hex),
            value_encoding: value_encoding.filter(|encoding| *encoding != Encoding::Text),
        }
    };
    JsonRecord {
        topic: &record.topic,
        partition: record.partition,
        offset: record.offset,
        timestamp_ms: record.timestamp_ms,
        key,
        value,
        headers: record.headers.iter().enumerate().map(header).collect(),
        key_encoding,
        value_encoding,
    }
}

fn encode(cell: Cell<'_>) -> Option<(Cow<'_, str>, Encoding)> {
    match cell {
        Cell::Null => None,
        Cell::Json(json) => Some((json.into(), Encoding::Json)),
        Cell::Bytes(bytes) => Some(match std::str::from_utf8(bytes) {
            Ok(text) => (text.into(), Encoding::Text),
            Err(_) => (record_view::hex(bytes).into(), Encoding::Hex),
        }),
    }
}

pub fn cell<'a>(raw: &'a Option<Bytes>, decoded: Option<&'a Option<Bytes>>) -> Cell<'a> {
    let changed = decoded.filter(|decoded| *decoded != raw).and_then(|decoded| decoded.as_deref());
    match (raw, changed.and_then(|json| std::str::from_utf8(json).ok())) {
        (_, Some(json)) => Cell::Json(json),
        (Some(bytes), None) => Cell::Bytes(bytes),
        (None, None) => Cell::Null,
    }
}

/// Unknown fields are refused and `value` is required, because any other JSON object would pass for a tombstone.
#[derive(Deserialize)]
#[serde(deny_unknown_fields)]
struct InputRecord {
    #[serde(rename = "topic")]
    _topic: Option<IgnoredAny>,
    #[serde(rename = "offset")]
    _offset: Option<IgnoredAny>,
    partition: Option<i32>,
    timestamp_ms: Option<i64>,
    key: Option<String>,
    #[serde(deserialize_with = "Option::deserialize")]
    value: Option<String>,
    #[serde(default)]
    headers: Vec<InputHeader>,
    key_encoding: Option<Encoding>,
    value_encoding: Option<Encoding>,
}

#[derive(Deserialize)]
#[serde(deny_unknown_fields)]
struct InputHeader {
    name: String,
    value: Option<String>,
    name_encoding: Option<Encoding>,
    value_encoding: Option<Encoding>,
}

/// Parses a line. `encoder` serializes the value, unless that is hexadecimal.
pub fn parse(line: &[u8], encoder: Option<&Encoder>) -> Result<Line, String> {
    if !line.trim_ascii_start().starts_with(b"{") {
        return Err("expected a JSON object, as `ottla consume -o json` writes it".into());
    }
    // The position of an error is within the line, whose number the caller adds.
    let record: InputRecord =
        serde_json::from_slice(line).map_err(|error| error.to_string().replace(" at line 1 column", " at column"))?;
    let header = |header: InputHeader| {
        let name = decode(header.name, header.name_encoding)?;
        let name = String::from_utf8(name.into()).map_err(|_| "a header's name must be UTF-8")?;
        Ok((name, header.value.map(|value| decode(value, header.value_encoding)).transpose()?))
    };
    let value = |text: String| match encoder {
        Some(encoder) if record.value_encoding != Some(Encoding::Hex) => encoder.encode(text.as_bytes()),
        _ => decode(text, record.value_encoding),
    };
    // Kafka's -1 means that the record has no timestamp.
    if record.timestamp_ms.is_some_and(|ms| ms < -1) {
        return Err("timestamp_ms is negative".into());
    }
    Ok(Line {
        key: record.key.map(|key| decode(key, record.key_encoding)).transpose()?,
        value: record.value.map(value).transpose()?,
        headers: record.headers.into_iter().map(header).collect::<Result<_, String>>()?,
        timestamp_ms: record.timestamp_ms.filter(|ms| *ms >= 0),
        partition: record.partition,
    })
}

fn decode(text: String, encoding: Option<Encoding>) -> Result<Bytes, String> {
    let digit = |digit: u8| char::from(digit).to_digit(16).and_then(|digit| u8::try_from(digit).ok());
    match (encoding, text.as_bytes().as_chunks::<2>()) {
        (None | Some(Encoding::Text), _) => Ok(text.into()),
        (Some(Encoding::Hex), (pairs, rest)) => {
            let bytes: Option<Bytes> =
                pairs.iter().map(|[high, low]| Some(digit(*high)? << 4 | digit(*low)?)).collect();
            bytes.filter(|_| rest.is_empty()).ok_or_else(|| "the encoding hex needs pairs of hexadecimal digits".into())
        }
        (Some(Encoding::Json), _) => Err("the record was decoded by its schema; export its bytes with `ottla consume \
                                          --registry none`, or serialize its value again with --schema"
            .into()),
    }
}
