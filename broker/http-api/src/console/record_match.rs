//! Matches a record against a search, and formats it for output.

use std::borrow::Cow;
use std::io::{self, Write};

use bytes::Bytes;
use protocol::records::{ControlType, Record};
use record_view::csv::{Cell, Row};
use record_view::{Filter, FilterInput};
use serde_json::{Value, json};

use super::payload::{JsonText, Payload, PayloadDecoder, PayloadView};

/// The maximum number of headers shown per record on a page. A download includes all of them.
const PAGE_HEADERS_MAX: usize = 1000;
/// The estimated memory that a search filter uses per record header, and per object, array or other value of parsed
/// JSON.
const HEADER_BYTES: usize = 256;
const OBJECT_BYTES: usize = 704;
const ARRAY_BYTES: usize = 160;
const VALUE_BYTES: usize = 64;

/// The state of the transaction that a record belongs to.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum TransactionStatus {
    /// The record is not transactional.
    None,
    Committed,
    Aborted,
    /// The record is in or after an open transaction.
    Pending,
}

impl TransactionStatus {
    fn name(self) -> Option<&'static str> {
        match self {
            TransactionStatus::None => None,
            TransactionStatus::Committed => Some("committed"),
            TransactionStatus::Aborted => Some("aborted"),
            TransactionStatus::Pending => Some("pending"),
        }
    }
}

/// The format in which a search returns the matching records.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum OutputFormat {
    /// JSON lines for the console page, including progress updates.
    Page,
    /// JSON lines with records only.
    JsonLines,
    Csv,
}

/// A search's match criteria and output format.
pub(super) struct SearchCriteria {
    pub(super) contains: Option<String>,
    pub(super) filter: Option<Filter>,
    pub(super) format: OutputFormat,
    pub(super) view: PayloadView,
    /// The maximum bytes shown of each key and value.
    pub(super) shown_bytes: usize,
}

/// A record with its decoded key and value.
pub(super) struct DecodedRecord<'a> {
    pub(super) partition: i32,
    record: &'a Record<'a>,
    transaction: TransactionStatus,
    key: Option<Payload<'a>>,
    value: Option<Payload<'a>>,
}

impl<'a> DecodedRecord<'a> {
    pub(super) fn new(
        partition: i32,
        record: &'a Record<'a>,
        transaction: TransactionStatus,
        decoder: &PayloadDecoder<'_>,
    ) -> DecodedRecord<'a> {
        let (key, value) = decoder.decode_record(record);
        DecodedRecord { partition, record, transaction, key, value }
    }

    fn headers(&self) -> impl Iterator<Item = (Cow<'a, str>, Option<Payload<'a>>)> + use<'a> {
        let headers = self.record.headers.iter();
        headers.map(|header| (String::from_utf8_lossy(header.key), header.value.map(Payload::plain)))
    }

    /// An upper estimate of the memory that a search filter needs to parse this record as JSON.
    pub(super) fn filter_bytes(&self) -> usize {
        let parsed = |bytes: &[u8]| -> usize {
            let is_json = matches!(bytes.trim_ascii_start().first(), Some(b'{' | b'['));
            let cost = |byte: &u8| match byte {
                b'{' if is_json => OBJECT_BYTES,
                b'[' if is_json => ARRAY_BYTES,
                b',' if is_json => VALUE_BYTES,
                _ => 3,
            };
            bytes.iter().map(cost).sum()
        };
        let payloads = self.key.iter().chain(&self.value).map(|payload| parsed(payload.searched_bytes()));
        let headers = self.record.headers.iter();
        let headers =
            headers.map(|header| HEADER_BYTES + 3 * header.key.len() + parsed(header.value.unwrap_or_default()));
        payloads.chain(headers).sum()
    }

    fn contains(&self, text: &str) -> bool {
        let mut headers = self.record.headers.iter().filter_map(|header| header.value);
        self.key.iter().chain(&self.value).any(|payload| payload.contains(text))
            || headers.any(|value| Payload::plain(value).contains(text))
    }
}

impl SearchCriteria {
    /// Whether every record matches.
    pub(super) fn matches_all(&self) -> bool {
        self.contains.is_none() && self.filter.is_none()
    }

    pub(super) fn matches(&self, decoded: &DecodedRecord<'_>) -> bool {
        if self.contains.as_ref().is_some_and(|text| !decoded.contains(text)) {
            return false;
        }
        let Some(filter) = &self.filter else { return true };
        let headers: Vec<_> = decoded.headers().collect();
        let input = FilterInput {
            key: decoded.key.as_ref().map(Payload::part),
            value: decoded.value.as_ref().map(Payload::part),
            headers: headers
                .iter()
                .map(|(name, value)| (Cow::Borrowed(&**name), value.as_ref().map(Payload::part)))
                .collect(),
        };
        filter.matches(&input)
    }

    /// Writes the record as one line, without building it in memory first.
    pub(super) fn write_line(&self, decoded: &DecodedRecord<'_>, out: &mut impl Write) -> io::Result<()> {
        let DecodedRecord { partition, record, .. } = decoded;
        if self.format == OutputFormat::Csv {
            let row = Row {
                partition: *partition,
                offset: record.offset,
                timestamp_ms: record.timestamp,
                key: decoded.key.as_ref().map_or(Cell::Null, Payload::cell),
                value: decoded.value.as_ref().map_or(Cell::Null, Payload::cell),
                headers: record.headers.iter().map(|header| (String::from_utf8_lossy(header.key), header.value)),
            };
            return row.write_to(out);
        }
        let is_page = self.format == OutputFormat::Page;
        let (offset, timestamp_ms) = (record.offset, record.timestamp);
        out.write_all(if is_page { br#"{"message":"# } else { b"" })?;
        write!(out, r#"{{"partition":{partition},"offset":{offset},"timestamp_ms":{timestamp_ms},"key":"#)?;
        self.write_payload(decoded.key.as_ref(), out)?;
        out.write_all(br#","value":"#)?;
        self.write_payload(decoded.value.as_ref(), out)?;
        out.write_all(br#","headers":["#)?;
        let shown_headers = if is_page { PAGE_HEADERS_MAX } else { usize::MAX };
        for (index, header) in record.headers.iter().take(shown_headers).enumerate() {
            out.write_all(if index == 0 { br#"{"name":"# } else { br#",{"name":"# })?;
            serde_json::to_writer(&mut *out, &JsonText::Lossy(header.key))?;
            out.write_all(br#","value":"#)?;
            self.write_payload(header.value.map(Payload::plain).as_ref(), out)?;
            out.write_all(b"}")?;
        }
        out.write_all(b"]")?;
        if record.headers.len() > shown_headers {
            write!(out, r#","header_count":{}"#, record.headers.len())?;
        }
        write!(out, r#","transaction":{}}}"#, json!(decoded.transaction.name()))?;
        out.write_all(if is_page { b"}\n" } else { b"\n" })
    }

    fn write_payload(&self, payload: Option<&Payload<'_>>, out: &mut impl Write) -> io::Result<()> {
        Ok(serde_json::to_writer(out, &payload.map(|payload| payload.to_json(self.view, self.shown_bytes)))?)
    }

    /// Formats a transaction marker, which consumers never see.
    pub(super) fn marker_line(&self, partition: i32, record: &Record<'_>, control: ControlType) -> Bytes {
        let marker_line = match control {
            ControlType::Commit => "commit",
            ControlType::Abort => "abort",
            _ => "other",
        };
        let (offset, timestamp_ms) = (record.offset, record.timestamp);
        self.json_line(
            json!({ "partition": partition, "offset": offset, "timestamp_ms": timestamp_ms, "marker": marker_line }),
        )
    }

    fn json_line(&self, message: Value) -> Bytes {
        if self.format == OutputFormat::Page { json_line(&json!({ "message": message })) } else { json_line(&message) }
    }
}

/// Formats a value as one line of JSON.
pub(super) fn json_line(value: &Value) -> Bytes {
    format!("{value}\n").into()
}

#[cfg(test)]
mod tests {
    use protocol::records::{Batch, BatchBuilder, Header};

    use super::*;

    /// Returns the output line for a record with this value, if it matches.
    fn output_line(filter: Option<&str>, format: OutputFormat, value: &[u8]) -> Option<String> {
        let mut batch = BatchBuilder::new(7);
        batch.append(5, Some(b"=k"), Some(value), &[Header { key: b"h", value: None }]);
        let bytes = batch.build();
        let batch = Batch::parse(&bytes).unwrap();
        let records = batch.records(1000).unwrap();
        let record = records.iter().next().unwrap().unwrap();
        let decoded = DecodedRecord::new(3, &record, TransactionStatus::Aborted, &PayloadDecoder::new("t", None, 1000));
        let filter = filter.map(|text| Filter::parse(text).unwrap());
        let criteria = SearchCriteria { contains: None, filter, format, view: PayloadView::Readable, shown_bytes: 4 };
        let mut line = Vec::new();
        criteria.write_line(&decoded, &mut line).unwrap();
        criteria.matches(&decoded).then(|| String::from_utf8(line).unwrap())
    }

    #[test]
    fn record_is_formatted_as_json_lines_page_or_csv() {
        let json: Value = serde_json::from_str(&output_line(None, OutputFormat::JsonLines, b"hello").unwrap()).unwrap();
        let expected = json!({
            "partition": 3,
            "offset": 7,
            "timestamp_ms": 5,
            "key": { "bytes": 2, "cut": false, "text": "=k" },
            "value": { "bytes": 5, "cut": true, "text": "hell" },
            "headers": [{ "name": "h", "value": null }],
            "transaction": "aborted",
        });
        assert_eq!(json, expected);
        let page: Value = serde_json::from_str(&output_line(None, OutputFormat::Page, b"hello").unwrap()).unwrap();
        assert_eq!(page["message"], expected);
        let csv = r#"3,7,5,text,"'=k",text,"hello","[{""name"":""h"",""value"":null}]""#;
        assert_eq!(output_line(None, OutputFormat::Csv, b"hello").unwrap(), format!("{csv}\r\n"));
    }

    #[test]
    fn filter_selects_matching_records() {
        let matches = |filter| output_line(Some(filter), OutputFormat::Page, br#"{"a":1}"#).is_some();
        assert!(matches("$.a == 1 && key == '=k' && !headers.h"));
        assert!(!matches("$.a == 2"));
    }
}
