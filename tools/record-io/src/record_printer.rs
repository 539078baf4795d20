//! Formats consumed records as text, JSON or CSV.

use std::io::{self, Write};

use bytes::Bytes;
use clap::{Args, ValueEnum};
use client::FetchedRecord;
use record_view::csv::Row;

use crate::record_json::{cell, json};
use crate::record_template::{Template, write_headers};

#[derive(Clone, Debug, Args)]
pub struct PrintArgs {
    /// Print the key before the value, separated by a tab
    #[arg(long)]
    pub(crate) print_key: bool,
    /// Print the partition
    #[arg(long)]
    pub(crate) print_partition: bool,
    /// Print the offset
    #[arg(long)]
    pub(crate) print_offset: bool,
    /// Print the timestamp in epoch milliseconds
    #[arg(long)]
    pub(crate) print_timestamp: bool,
    /// Print the headers as name:value,name:value
    #[arg(long)]
    pub(crate) print_headers: bool,
    /// Print each record with its metadata as one line of JSON (same as -o json)
    #[arg(long, conflicts_with_all = ["print_key", "print_partition", "print_offset", "print_timestamp", "print_headers"])]
    pub json: bool,
    /// Print CSV (same as -o csv); text that a spreadsheet would run as a formula is prefixed with an apostrophe
    #[arg(long, conflicts_with_all = ["json", "print_key", "print_partition", "print_offset", "print_timestamp", "print_headers"])]
    pub csv: bool,
    /// Output format [default: text]
    #[arg(short, long, value_enum, value_name = "FORMAT", conflicts_with_all = ["json", "csv"])]
    pub output: Option<RecordFormat>,
    /// Print each record by a format string, such as '%p:%o %k %s\n'
    ///
    /// As in kcat: %t topic, %p partition, %o offset, %T timestamp, %k key, %s or %v value, %K and %S their sizes (-1 if
    /// null), %h headers. The escapes are %%, \n, \r, \t and \\.
    #[arg(short = 'f', long = "format", value_name = "TEXT", value_parser = Template::parse,
        conflicts_with_all = ["output", "json", "csv", "print_key", "print_partition", "print_offset", "print_timestamp", "print_headers"])]
    pub template: Option<Template>,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, ValueEnum)]
pub enum RecordFormat {
    #[value(alias = "table")]
    Text,
    #[value(alias = "jsonl")]
    Json,
    Csv,
}

impl PrintArgs {
    pub fn format(&self) -> RecordFormat {
        match self.output {
            Some(format) => format,
            None if self.json => RecordFormat::Json,
            None if self.csv => RecordFormat::Csv,
            None => RecordFormat::Text,
        }
    }
}

/// Writes one record as a line: the selected fields in the order and format of Kafka's console consumer, then the
/// value. `decoded` is the record as decoded by its schema. No byte is lost: JSON output has hexadecimal where it cannot have text.
pub fn write_record(
    out: &mut (impl Write + ?Sized),
    args: &PrintArgs,
    record: &FetchedRecord,
    decoded: Option<&FetchedRecord>,
) -> io::Result<()> {
    if args.format() == RecordFormat::Json {
        serde_json::to_writer(&mut *out, &json(record, decoded))?;
        return out.write_all(b"\n");
    }
    let record = decoded.unwrap_or(record);
    if let Some(template) = &args.template {
        return template.write(out, record);
    }
    if args.print_timestamp {
        write!(out, "Timestamp:{}\t", record.timestamp_ms)?;
    }
    if args.print_partition {
        write!(out, "Partition:{}\t", record.partition)?;
    }
    if args.print_offset {
        write!(out, "Offset:{}\t", record.offset)?;
    }
    if args.print_headers {
        write_headers(out, record, b":")?;
        out.write_all(if record.headers.is_empty() { b"NO_HEADERS\t" } else { b"\t" })?;
    }
    if args.print_key {
        out.write_all(or_null(&record.key))?;
        out.write_all(b"\t")?;
    }
    out.write_all(or_null(&record.value))?;
    out.write_all(b"\n")
}

/// Writes one record as a CSV row. `decoded` is the record as decoded by its schema.
pub(crate) fn write_row(
    out: &mut (impl Write + ?Sized),
    record: &FetchedRecord,
    decoded: Option<&FetchedRecord>,
) -> io::Result<()> {
    let row = Row {
        partition: record.partition,
        offset: record.offset,
        timestamp_ms: record.timestamp_ms,
        key: cell(&record.key, decoded.map(|decoded| &decoded.key)),
        value: cell(&record.value, decoded.map(|decoded| &decoded.value)),
        headers: record.headers.iter().map(|(name, value)| (name, value.as_deref())),
    };
    out.write_all(row.line().as_bytes())
}

fn or_null(bytes: &Option<Bytes>) -> &[u8] {
    bytes.as_deref().unwrap_or(b"null")
}

#[cfg(test)]
mod tests {
    use protocol::records::TimestampType;

    use super::*;

    fn printed(args: PrintArgs, key: Option<&'static str>, headers: &[(&str, Option<&'static str>)]) -> String {
        let header = |(name, value): &(&str, Option<&'static str>)| (name.to_string(), value.map(Bytes::from));
        let record = FetchedRecord {
            topic: "t".into(),
            partition: 1,
            offset: 42,
            timestamp_ms: 7,
            timestamp_type: TimestampType::CreateTime,
            key: key.map(Bytes::from),
            value: Some("v".into()),
            headers: headers.iter().map(header).collect(),
            binary_header_names: [].into(),
        };
        let mut line = Vec::new();
        write_record(&mut line, &args, &record, None).unwrap();
        String::from_utf8(line).unwrap()
    }

    fn default_args() -> PrintArgs {
        PrintArgs {
            print_key: false,
            print_partition: false,
            print_offset: false,
            print_timestamp: false,
            print_headers: false,
            json: false,
            csv: false,
            output: None,
            template: None,
        }
    }

    #[test]
    fn text_output_contains_the_requested_fields() {
        assert_eq!(printed(default_args(), Some("k"), &[]), "v\n");
        let key = PrintArgs { print_key: true, ..default_args() };
        assert_eq!(printed(key.clone(), Some("k"), &[]), "k\tv\n");
        assert_eq!(printed(key, None, &[]), "null\tv\n");
        let all = PrintArgs {
            print_key: true,
            print_partition: true,
            print_offset: true,
            print_timestamp: true,
            print_headers: true,
            json: false,
            csv: false,
            output: None,
            template: None,
        };
        let expected = "Timestamp:7\tPartition:1\tOffset:42\ta:1,b:null\tk\tv\n";
        assert_eq!(printed(all.clone(), Some("k"), &[("a", Some("1")), ("b", None)]), expected);
        assert_eq!(printed(all, None, &[]), "Timestamp:7\tPartition:1\tOffset:42\tNO_HEADERS\tnull\tv\n");
    }

    #[test]
    fn csv_row_marks_schema_decoded_values_as_json() {
        let record = FetchedRecord {
            topic: "t".into(),
            partition: 1,
            offset: 42,
            timestamp_ms: 7,
            timestamp_type: TimestampType::CreateTime,
            key: Some("=k".into()),
            value: Some(Bytes::from_static(b"\0\0\0\0\x01\x0e")),
            headers: Vec::new(),
            binary_header_names: [].into(),
        };
        let decoded = FetchedRecord { value: Some("7".into()), ..record.clone() };
        let mut line = Vec::new();
        write_row(&mut line, &record, Some(&decoded)).unwrap();
        assert_eq!(String::from_utf8(line).unwrap(), "1,42,7,text,\"'=k\",json,\"7\",\"[]\"\r\n");
    }

    #[test]
    fn json_output_contains_all_fields() {
        let json = PrintArgs { json: true, ..default_args() };
        let expected = r#"{"topic":"t","partition":1,"offset":42,"timestamp_ms":7,"key":null,"value":"v","headers":[{"name":"a","value":"1"}],"key_encoding":null,"value_encoding":"text"}"#;
        assert_eq!(printed(json, None, &[("a", Some("1"))]), format!("{expected}\n"));
    }

    #[test]
    fn json_output_loses_no_bytes_and_names_each_encoding() {
        let binary = Bytes::from_static(b"\x01\x02\xff\xfe");
        let record = FetchedRecord {
            topic: "t".into(),
            partition: 1,
            offset: 42,
            timestamp_ms: 7,
            timestamp_type: TimestampType::CreateTime,
            key: Some(binary.clone()),
            value: Some(Bytes::from_static(b"\0\0\0\0\x01\x0e")),
            headers: vec![("\u{fffd}".into(), Some(binary))],
            binary_header_names: [(0, Bytes::from_static(b"\xff"))].into(),
        };
        let decoded = FetchedRecord { value: Some("7".into()), ..record.clone() };
        let printed = serde_json::to_string(&json(&record, Some(&decoded))).unwrap();
        let header = r#"{"name":"ff","value":"0102fffe","name_encoding":"hex","value_encoding":"hex"}"#;
        let expected = format!(
            r#""key":"0102fffe","value":"7","headers":[{header}],"key_encoding":"hex","value_encoding":"json"}}"#
        );
        assert!(printed.ends_with(&expected), "{printed}");
    }
}
