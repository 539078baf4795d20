//! `kafka-console-producer` and its schema-aware variants from Confluent.

use std::io::IsTerminal;

use bytes::Bytes;
use client::Acks;
use protocol::records::Codec;
use record_io::produce::{Line, ProduceSettings, produce_stdin, split};
use record_io::schema::Encoder;
use toolkit::error::{Failure, Outcome};
use toolkit::properties::Properties;

use super::flags::{Flag, ParsedArgs, java_only, switch, value};
use super::schema_reader::SchemaReader;
use super::{BOOTSTRAP_SERVER, connect_with};

pub(crate) const FLAGS: &[Flag] = &[
    BOOTSTRAP_SERVER,
    value("topic", "name", "Topic to produce to"),
    value("compression-codec", "codec", "Compression codec: none, gzip (if no value is given), snappy, lz4 or zstd")
        .optional(),
    value("request-required-acks", "acks", "Required acknowledgements: -1 or all (default), 1 or 0"),
    value(
        "reader-property",
        "key=value",
        "Reader property, such as parse.key, key.separator or parse.headers; can be repeated",
    )
    .with_aliases(&["property"]),
    value("reader-config", "file", "Reader properties file"),
    value("command-property", "key=value", "Producer property; can be repeated").with_aliases(&["producer-property"]),
    value("command-config", "file", "Producer properties file").with_aliases(&["producer.config"]),
    value("line-reader", "class", "LineMessageReader, or Confluent's Avro-, JsonSchema- or ProtobufMessageReader"),
    switch("sync", "Exit when a record is rejected; each batch of lines is acknowledged before the next is sent"),
    java_only("batch-size"),
    java_only("message-send-max-retries"),
    java_only("retry-backoff-ms"),
    java_only("timeout"),
    java_only("request-timeout-ms"),
    java_only("metadata-expiry-ms"),
    java_only("max-block-ms"),
    java_only("max-memory-bytes"),
    java_only("max-partition-memory-bytes"),
    java_only("socket-buffer-size"),
];

pub(crate) async fn run(parsed: &ParsedArgs) -> Outcome {
    produce(parsed, "LineMessageReader").await
}

/// Runs `kafka-avro-console-producer`.
pub(crate) async fn run_with_avro(parsed: &ParsedArgs) -> Outcome {
    produce(parsed, "AvroMessageReader").await
}

/// Runs `kafka-json-schema-console-producer`.
pub(crate) async fn run_with_json_schema(parsed: &ParsedArgs) -> Outcome {
    produce(parsed, "JsonSchemaMessageReader").await
}

/// Runs `kafka-protobuf-console-producer`.
pub(crate) async fn run_with_protobuf(parsed: &ParsedArgs) -> Outcome {
    produce(parsed, "ProtobufMessageReader").await
}

async fn produce(parsed: &ParsedArgs, reader: &str) -> Outcome {
    let topic = parsed.required("topic")?;
    let bootstrap = parsed.required("bootstrap-server")?;
    let mut settings = Properties::load_unresolved_client(parsed.value("command-config")?)?
        .with_settings(parsed.values("command-property"))?
        .resolve()?;
    let reader = LineReader::new(parsed, reader)?;
    let codec = match parsed.value("compression-codec")? {
        Some(codec) => Some(codec.to_string()),
        None if parsed.has("compression-codec") => Some("gzip".into()),
        None => settings.take("compression.type"),
    };
    let codec = codec.as_deref().unwrap_or("none");
    let compression = Codec::from_name(codec).ok_or_else(|| {
        Failure::Usage(format!("Unknown compression name: {codec}; use none, gzip, snappy, lz4 or zstd"))
    })?;
    let acks = match parsed.value("request-required-acks")?.map(str::to_owned).or(settings.take("acks")).as_deref() {
        None | Some("all" | "-1") => Acks::All,
        Some("1") => Acks::Leader,
        Some("0") => Acks::None,
        Some(other) => return Err(Failure::Usage(format!("invalid acks {other}: expected -1, all, 1 or 0"))),
    };
    let is_idempotent = settings.take_flag("enable.idempotence").unwrap_or(acks == Acks::All);
    if is_idempotent && acks != Acks::All {
        return Err(Failure::Input("Must set acks to all in order to use the idempotent producer.".into()));
    }
    let produce_settings = ProduceSettings {
        topic,
        acks,
        compression,
        partition: None,
        idempotent: is_idempotent,
        skips_oversized: !parsed.has("sync"),
        prompt: std::io::stdin().is_terminal().then_some(">"),
    };
    let cluster = connect_with(bootstrap, &mut settings).await?;
    settings.warn_unused("kafka-console-producer");
    produce_stdin(&cluster, &produce_settings, &|line, number| reader.read(&line, number)).await.map(drop)
}

/// Parses an input line into headers, key and value.
struct LineReader {
    parses_key: bool,
    parses_headers: bool,
    ignores_errors: bool,
    key_separator: String,
    headers_delimiter: String,
    headers_separator: String,
    headers_key_separator: String,
    null_marker: Option<String>,
    schemas: Option<SchemaReader>,
}

impl LineReader {
    fn new(parsed: &ParsedArgs, default_class: &str) -> Result<LineReader, Failure> {
        let class = parsed.value("line-reader")?.unwrap_or(default_class);
        let given = parsed.values("reader-property");
        let mut settings = Properties::load(parsed.value("reader-config")?)?.with_settings(given)?;
        let mut flag = |key: &str| settings.take_flag(key).unwrap_or(false);
        let (parses_key, parses_headers, ignores_errors) =
            (flag("parse.key"), flag("parse.headers"), flag("ignore.error"));
        let schemas = match class.rsplit('.').next().unwrap_or_default() {
            "LineMessageReader" => None,
            name => Some(SchemaReader::from_class(name, parsed, &mut settings, parses_key)?.ok_or_else(|| {
                Failure::Input(format!(
                    "{class} is a Java class, which cannot be loaded; use LineMessageReader, AvroMessageReader, \
                     JsonSchemaMessageReader or ProtobufMessageReader"
                ))
            })?),
        };
        let mut text = |key: &str, default: &str| settings.take(key).unwrap_or_else(|| default.into());
        let reader = LineReader {
            parses_key,
            parses_headers,
            ignores_errors,
            key_separator: text("key.separator", "\t"),
            headers_delimiter: text("headers.delimiter", "\t"),
            headers_separator: text("headers.separator", ","),
            headers_key_separator: text("headers.key.separator", ":"),
            null_marker: settings.take("null.marker"),
            schemas,
        };
        settings.warn_unused("kafka-console-producer");
        reader.check_separators()?;
        Ok(reader)
    }

    /// Rejects equal separators or markers, which would make a line ambiguous.
    fn check_separators(&self) -> Outcome {
        let separators = [
            ("headers.delimiter", Some(&self.headers_delimiter)),
            ("headers.separator", Some(&self.headers_separator)),
            ("headers.key.separator", Some(&self.headers_key_separator)),
            ("null.marker", self.null_marker.as_ref()),
        ];
        for (index, (first, text)) in separators.iter().enumerate() {
            let same = separators[index + 1..].iter().find(|(_, other)| text.is_some() && other == text);
            if let Some((other, _)) = same {
                return Err(Failure::Input(format!("{first} and {other} may not be equal")));
            }
        }
        match self.null_marker.as_ref() == Some(&self.key_separator) {
            true => Err(Failure::Input("null.marker and key.separator may not be equal".into())),
            false => Ok(()),
        }
    }

    fn read(&self, line: &Bytes, number: usize) -> Result<Line, Failure> {
        let mut rest = line.clone();
        let mut part = |is_enabled: bool, separator: &str, name: &str| {
            if !is_enabled {
                return Ok(None);
            }
            match split(&rest, separator) {
                Some((before, after)) => {
                    rest = after;
                    Ok(Some(before))
                }
                None if self.ignores_errors => Ok(None),
                None => {
                    let text = String::from_utf8_lossy(line);
                    Err(Failure::Input(format!("No {name} found on line number {number}: '{text}'")))
                }
            }
        };
        let headers = part(self.parses_headers, &self.headers_delimiter, "headers delimiter")?;
        let key = part(self.parses_key, &self.key_separator, "key separator")?;
        let headers = match headers.and_then(|headers| self.not_null(headers)) {
            Some(headers) => self.parse_headers(&headers, number)?,
            None => Vec::new(),
        };
        let (key, value) = (key.and_then(|key| self.not_null(key)), self.not_null(rest));
        let Some(SchemaReader { key_encoder: keys, value_encoder: values }) = &self.schemas else {
            return Ok(Line { key, value, headers, ..Line::default() });
        };
        let encoded = |encoder: &Encoder, json: Option<Bytes>| {
            let encoded = json.map(|json| encoder.encode(&json)).transpose();
            encoded.map_err(|reason| Failure::Input(format!("line {number}: {reason}")))
        };
        let key = if let Some(keys) = keys { encoded(keys, key)? } else { key };
        Ok(Line { key, value: encoded(values, value)?, headers, ..Line::default() })
    }

    fn not_null(&self, text: Bytes) -> Option<Bytes> {
        let is_null = self.null_marker.as_ref().is_some_and(|marker| text == marker.as_bytes());
        (!is_null).then_some(text)
    }

    fn parse_headers(&self, text: &Bytes, number: usize) -> Result<Vec<(String, Option<Bytes>)>, Failure> {
        let (mut headers, mut rest) = (Vec::new(), Some(text.clone()));
        while let Some(pairs) = rest {
            let (pair, after) = match split(&pairs, &self.headers_separator) {
                Some((pair, after)) => (pair, Some(after)),
                None => (pairs, None),
            };
            rest = after;
            let name = |bytes: &Bytes| String::from_utf8_lossy(bytes).into_owned();
            headers.push(match split(&pair, &self.headers_key_separator) {
                Some((key, _)) if self.not_null(key.clone()).is_none() => {
                    let marker = name(&key);
                    return Err(Failure::Input(format!(
                        "Header keys should not be equal to the null marker '{marker}' as they can't be null"
                    )));
                }
                Some((key, value)) => (name(&key), self.not_null(value)),
                None if self.ignores_errors => (name(&pair), None),
                None => {
                    let pair = name(&pair);
                    return Err(Failure::Input(format!(
                        "No header key separator found in pair '{pair}' on line number {number}"
                    )));
                }
            });
        }
        Ok(headers)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn reader(args: &str) -> Result<LineReader, String> {
        let args: Vec<String> =
            args.split_whitespace().flat_map(|word| ["--property".to_string(), word.to_string()]).collect();
        let flags: Vec<&Flag> = FLAGS.iter().collect();
        LineReader::new(&ParsedArgs::parse(&flags, &args).unwrap(), "LineMessageReader")
            .map_err(|failure| failure.to_string())
    }

    #[test]
    fn line_is_parsed_into_headers_key_and_value() {
        let reader = reader("parse.key=true parse.headers=true null.marker=NULL").unwrap();
        let line = reader.read(&"a:1,b:NULL\tk\tv\tw".into(), 1).unwrap();
        let headers = vec![("a".to_string(), Some(Bytes::from("1"))), ("b".to_string(), None)];
        assert_eq!(line, Line { key: Some("k".into()), value: Some("v\tw".into()), headers, ..Line::default() });
        assert_eq!(reader.read(&"NULL\tNULL\tNULL".into(), 1).unwrap(), Line::default());
        let error = reader.read(&"a:1".into(), 7).unwrap_err().to_string();
        assert_eq!(error, "No headers delimiter found on line number 7: 'a:1'");
        let error = reader.read(&"a\tk\tv".into(), 7).unwrap_err().to_string();
        assert_eq!(error, "No header key separator found in pair 'a' on line number 7");
    }

    #[test]
    fn ambiguous_separators_are_rejected() {
        assert!(reader("headers.delimiter=,").is_err());
        assert!(reader("null.marker=:").is_err());
        assert!(reader("parse.key=true key.separator=: null.marker=").is_ok());
    }
}
