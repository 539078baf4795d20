//! Decodes record keys and values for display.

use bytes::Bytes;
use protocol::internal;
use protocol::records::Record;
use record_view::Coordinator;
use toolkit::error::Failure;

use super::super::flags::ParsedArgs;

/// The unsupported decoder options, each with the reason.
const UNSUPPORTED: [(&str, &str); 2] = [
    (
        "cluster-metadata-decoder",
        "Ottla stores its metadata log in its own format (openraft); use kafka-topics and kafka-configs to view \
         the metadata, or Apache Kafka's tool to read a Kafka metadata log",
    ),
    ("remote-log-metadata-decoder", "Ottla has no remote storage; use Apache Kafka's tool to read its metadata"),
];

/// The selected record decoder.
pub(super) enum Decoder {
    Plain { key: DecoderClass, value: DecoderClass },
    Coordinator(Coordinator),
}

/// The equivalents of Kafka's decoder classes for ordinary records.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum DecoderClass {
    Text,
    Integer,
    Long,
}

impl Decoder {
    /// Selects the decoder from the options. Fails if it is unsupported.
    pub(super) fn new(parsed: &ParsedArgs) -> Result<Decoder, Failure> {
        if let Some((flag, reason)) = UNSUPPORTED.iter().find(|(flag, _)| parsed.has(flag)) {
            return Err(Failure::Input(format!("--{flag} is not supported: {reason}")));
        }
        if parsed.has("offsets-decoder") {
            return Ok(Decoder::Coordinator(Coordinator::Group));
        }
        if parsed.has("transaction-log-decoder") {
            return Ok(Decoder::Coordinator(Coordinator::Transaction));
        }
        if parsed.has("share-group-state-decoder") {
            return Ok(Decoder::Coordinator(Coordinator::Share));
        }
        let class =
            |flag| parsed.value(flag).and_then(|class| class.map_or(Ok(DecoderClass::Text), DecoderClass::from_name));
        Ok(Decoder::Plain { key: class("key-decoder-class")?, value: class("value-decoder-class")? })
    }

    pub(super) fn is_plain(&self) -> bool {
        matches!(self, Decoder::Plain { .. })
    }

    /// Returns the key and payload as text, where present.
    ///
    /// # Errors
    /// Fails if the record is invalid for the selected decoder.
    pub(super) fn decode(&self, record: &Record<'_>) -> Result<(Option<String>, Option<String>), Failure> {
        match self {
            Decoder::Plain { key, value } => {
                let shown =
                    |class: &DecoderClass, bytes: Option<&[u8]>| bytes.map(|bytes| class.decode(bytes)).transpose();
                Ok((shown(key, record.key)?, shown(value, record.value)?))
            }
            Decoder::Coordinator(coordinator) => decode_coordinator_record(*coordinator, record),
        }
    }
}

fn decode_coordinator_record(
    coordinator: Coordinator,
    record: &Record<'_>,
) -> Result<(Option<String>, Option<String>), Failure> {
    let offset = record.offset;
    let Some(key) = record.key.map(Bytes::copy_from_slice) else {
        return Err(Failure::Input(format!(
            "Failed to decode message at offset {offset} using the specified decoder (message had a missing key)"
        )));
    };
    let value = record.value.map(Bytes::copy_from_slice);
    Ok(match coordinator.read(&key, value.as_ref(), true) {
        Ok(Some(decoded)) => {
            let value = match decoded.value {
                Some((version, data)) => format!(r#"{{"version":"{version}","data":{data}}}"#),
                None => "<DELETE>".into(),
            };
            (Some(format!(r#"{{"type":"{}","data":{}}}"#, decoded.key_type, decoded.key)), Some(value))
        }
        Ok(None) => {
            let key_type = internal::version_of(&key).unwrap_or(-1);
            (Some(format!("Unknown record type {key_type} at offset {offset}, skipping.")), None)
        }
        Err(reason) => (Some(format!("Error at offset {offset}, skipping. {reason}")), None),
    })
}

impl DecoderClass {
    fn from_name(name: &str) -> Result<DecoderClass, Failure> {
        let known = name.strip_prefix("org.apache.kafka.tools.api.").or_else(|| name.strip_prefix("kafka.serializer."));
        match known.unwrap_or(name) {
            "StringDecoder" => Ok(DecoderClass::Text),
            "IntegerDecoder" => Ok(DecoderClass::Integer),
            "LongDecoder" => Ok(DecoderClass::Long),
            _ => Err(Failure::Input(format!(
                "{name} is a Java class, which cannot be loaded; use StringDecoder, IntegerDecoder or LongDecoder"
            ))),
        }
    }

    fn decode(self, bytes: &[u8]) -> Result<String, Failure> {
        let too_short = || Failure::Input(format!("cannot decode {} bytes as {self:?}", bytes.len()));
        Ok(match self {
            DecoderClass::Text => String::from_utf8_lossy(bytes).into_owned(),
            DecoderClass::Integer => i32::from_be_bytes(*bytes.first_chunk().ok_or_else(too_short)?).to_string(),
            DecoderClass::Long => i64::from_be_bytes(*bytes.first_chunk().ok_or_else(too_short)?).to_string(),
        })
    }
}
