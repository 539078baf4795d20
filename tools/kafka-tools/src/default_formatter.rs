//! Kafka's DefaultMessageFormatter: prints the fields selected by the `print.*` properties, in Kafka's order.

use std::borrow::Cow;
use std::io::{self, Write};

use bytes::Bytes;
use client::FetchedRecord;
use protocol::records::TimestampType;
use toolkit::error::Failure;
use toolkit::properties::Properties;

/// The formatter's settings.
pub(crate) struct RecordFormat {
    timestamp: bool,
    partition: bool,
    offset: bool,
    delivery: bool,
    epoch: bool,
    headers: bool,
    key: bool,
    value: bool,
    key_separator: String,
    line_separator: String,
    headers_separator: String,
    null_literal: String,
    key_deserializer: Deserializer,
    value_deserializer: Deserializer,
    headers_deserializer: Deserializer,
}

/// The built-in equivalents of Kafka's deserializers.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Deserializer {
    Raw,
    Integer,
    Long,
    Short,
    Float,
    Double,
    Boolean,
    Uuid,
}

impl RecordFormat {
    /// Reads the properties of Kafka's DefaultMessageFormatter. Fails if they name an unsupported deserializer class.
    pub(crate) fn new(settings: &mut Properties) -> Result<RecordFormat, Failure> {
        let mut flag = |key: &str, default| settings.take_flag(key).unwrap_or(default);
        let (timestamp, partition, offset) =
            (flag("print.timestamp", false), flag("print.partition", false), flag("print.offset", false));
        let (delivery, epoch, headers) =
            (flag("print.delivery", false), flag("print.epoch", false), flag("print.headers", false));
        let (key, value) = (flag("print.key", false), flag("print.value", true));
        let mut text = |key: &str, default: &str| settings.take(key).unwrap_or_else(|| default.into());
        Ok(RecordFormat {
            timestamp,
            partition,
            offset,
            delivery,
            epoch,
            headers,
            key,
            value,
            key_separator: text("key.separator", "\t"),
            line_separator: text("line.separator", "\n"),
            headers_separator: text("headers.separator", ","),
            null_literal: text("null.literal", "null"),
            key_deserializer: Deserializer::from_class(settings.take("key.deserializer"))?,
            value_deserializer: Deserializer::from_class(settings.take("value.deserializer"))?,
            headers_deserializer: Deserializer::from_class(settings.take("headers.deserializer"))?,
        })
    }

    /// Whether keys are printed.
    pub(crate) fn shows_keys(&self) -> bool {
        self.key
    }

    /// Writes one record. Fails on a write error or if a field cannot be deserialized.
    pub(crate) fn write(&self, out: &mut dyn Write, record: &FetchedRecord) -> io::Result<()> {
        self.write_delivery(out, record, None)
    }

    /// Like `write`, with the delivery count that a share consumer gets.
    pub(crate) fn write_delivery(
        &self,
        out: &mut dyn Write,
        record: &FetchedRecord,
        count: Option<i16>,
    ) -> io::Result<()> {
        let mut columns: Vec<Cow<'_, [u8]>> = Vec::new();
        if self.timestamp {
            columns.push(match record.timestamp_type {
                _ if record.timestamp_ms < 0 => Cow::Borrowed(b"NO_TIMESTAMP" as &[u8]),
                TimestampType::CreateTime => Cow::Owned(format!("CreateTime:{}", record.timestamp_ms).into_bytes()),
                TimestampType::LogAppendTime => {
                    Cow::Owned(format!("LogAppendTime:{}", record.timestamp_ms).into_bytes())
                }
            });
        }
        let mut column = |is_enabled: bool, text: &dyn Fn() -> String| {
            columns.extend(is_enabled.then(|| Cow::Owned(text().into_bytes())));
        };
        column(self.partition, &|| format!("Partition:{}", record.partition));
        column(self.offset, &|| format!("Offset:{}", record.offset));
        column(self.delivery, &|| {
            count.map_or_else(|| "Delivery:NOT_PRESENT".into(), |count| format!("Delivery:{count}"))
        });
        // Always print the leader epoch as NOT_PRESENT, as Kafka's console consumers do.
        column(self.epoch, &|| "Epoch:NOT_PRESENT".into());
        if self.headers {
            columns.push(Cow::Owned(self.headers(record)?));
        }
        if self.key {
            columns.push(self.text(self.key_deserializer, &record.key)?);
        }
        if self.value {
            columns.push(self.text(self.value_deserializer, &record.value)?);
        }
        if columns.is_empty() {
            return Ok(());
        }
        for (index, column) in columns.iter().enumerate() {
            if index > 0 {
                out.write_all(self.key_separator.as_bytes())?;
            }
            out.write_all(column)?;
        }
        out.write_all(self.line_separator.as_bytes())
    }

    fn headers(&self, record: &FetchedRecord) -> io::Result<Vec<u8>> {
        if record.headers.is_empty() {
            return Ok(b"NO_HEADERS".to_vec());
        }
        let mut text = Vec::new();
        for (index, (name, value)) in record.headers.iter().enumerate() {
            text.extend_from_slice(if index == 0 { b"" } else { self.headers_separator.as_bytes() });
            text.extend_from_slice(name.as_bytes());
            text.push(b':');
            text.extend_from_slice(&self.text(self.headers_deserializer, value)?);
        }
        Ok(text)
    }

    fn text<'a>(&'a self, deserializer: Deserializer, bytes: &'a Option<Bytes>) -> io::Result<Cow<'a, [u8]>> {
        match bytes {
            None => Ok(Cow::Borrowed(self.null_literal.as_bytes())),
            Some(bytes) => deserializer.deserialize(bytes),
        }
    }
}

impl Deserializer {
    fn from_class(class: Option<String>) -> Result<Deserializer, Failure> {
        let Some(class) = class else { return Ok(Deserializer::Raw) };
        let name = class.rsplit('.').next().unwrap_or(&class);
        Ok(match name.strip_suffix("Deserializer").unwrap_or(name) {
            "String" | "ByteArray" | "Bytes" | "ByteBuffer" => Deserializer::Raw,
            "Integer" => Deserializer::Integer,
            "Long" => Deserializer::Long,
            "Short" => Deserializer::Short,
            "Float" => Deserializer::Float,
            "Double" => Deserializer::Double,
            "Boolean" => Deserializer::Boolean,
            "UUID" => Deserializer::Uuid,
            _ => {
                return Err(Failure::Input(format!(
                    "{class} is a Java class, which cannot be loaded; use the String, ByteArray, Integer, Long, \
                     Short, Float, Double, Boolean or UUID deserializer"
                )));
            }
        })
    }

    fn deserialize(self, bytes: &[u8]) -> io::Result<Cow<'_, [u8]>> {
        let size_error = |error: std::array::TryFromSliceError| {
            let text = format!("cannot deserialize {} bytes as {self:?}: {error}", bytes.len());
            io::Error::new(io::ErrorKind::InvalidData, text)
        };
        let text = match self {
            Deserializer::Raw => return Ok(Cow::Borrowed(bytes)),
            Deserializer::Integer => i32::from_be_bytes(bytes.try_into().map_err(size_error)?).to_string(),
            Deserializer::Long => i64::from_be_bytes(bytes.try_into().map_err(size_error)?).to_string(),
            Deserializer::Short => i16::from_be_bytes(bytes.try_into().map_err(size_error)?).to_string(),
            Deserializer::Float => format!("{:?}", f32::from_be_bytes(bytes.try_into().map_err(size_error)?)),
            Deserializer::Double => format!("{:?}", f64::from_be_bytes(bytes.try_into().map_err(size_error)?)),
            Deserializer::Boolean => (<[u8; 1]>::try_from(bytes).map_err(size_error)?[0] != 0).to_string(),
            // Java's serializer writes a UUID as its text.
            Deserializer::Uuid => return Ok(Cow::Borrowed(bytes)),
        };
        Ok(Cow::Owned(text.into_bytes()))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn printed(settings: &[&str], key: Option<&'static [u8]>) -> String {
        let mut settings = Properties::default().with_settings(settings.iter().copied()).unwrap();
        let record = FetchedRecord {
            topic: "t".into(),
            partition: 1,
            offset: 42,
            timestamp_ms: 7,
            timestamp_type: TimestampType::CreateTime,
            key: key.map(Bytes::from_static),
            value: Some("v".into()),
            headers: vec![("a".into(), None), ("b".into(), Some("2".into()))],
            binary_header_names: [].into(),
        };
        let mut line = Vec::new();
        RecordFormat::new(&mut settings).unwrap().write(&mut line, &record).unwrap();
        String::from_utf8(line).unwrap()
    }

    #[test]
    fn columns_are_in_kafka_order() {
        assert_eq!(printed(&[], None), "v\n");
        let all = ["print.timestamp", "print.partition", "print.offset", "print.headers", "print.key"];
        let all: Vec<String> = all.iter().map(|key| format!("{key}=true")).collect();
        let mut all: Vec<&str> = all.iter().map(String::as_str).collect();
        assert_eq!(printed(&all, Some(b"k")), "CreateTime:7\tPartition:1\tOffset:42\ta:null,b:2\tk\tv\n");
        all.extend(["key.separator=|", "headers.separator=;", "null.literal=~", "print.value=false"]);
        assert_eq!(printed(&all, None), "CreateTime:7|Partition:1|Offset:42|a:~;b:2|~\n");
    }

    #[test]
    fn bytes_are_read_as_java_types() {
        let key = |class: &str, bytes| printed(&["print.key=true", &format!("key.deserializer={class}")], Some(bytes));
        assert_eq!(
            key("org.apache.kafka.common.serialization.LongDeserializer", &[0, 0, 0, 0, 0, 0, 1, 0]),
            "256\tv\n"
        );
        assert_eq!(key("org.apache.kafka.common.serialization.StringDeserializer", b"k"), "k\tv\n");
        let mut unknown =
            Properties::default().with_settings(["value.deserializer=com.example.Own"].into_iter()).unwrap();
        assert!(RecordFormat::new(&mut unknown).is_err());
    }
}
