//! The console consumer's message formatters, selected by the names of Kafka's formatter classes.

use std::io::{self, Write};

use client::{AcquiredRecord, FetchedRecord};
use protocol::records::TimestampType;
use record_view::{Coordinator, DecodedRecord};
use toolkit::error::Failure;
use toolkit::properties::Properties;

use super::default_formatter::RecordFormat;
use super::flags::ParsedArgs;
use super::schema_formatter::SchemaFormat;

/// The current and former Java packages of the formatter classes.
const PACKAGES: [&str; 9] = [
    "org.apache.kafka.tools.consumer.group.share.",
    "org.apache.kafka.tools.consumer.",
    "kafka.tools.",
    "io.confluent.kafka.formatter.",
    "io.confluent.kafka.formatter.json.",
    "io.confluent.kafka.formatter.protobuf.",
    "kafka.coordinator.group.GroupMetadataManager$",
    "kafka.coordinator.transaction.TransactionLog$",
    "",
];

pub(crate) enum Formatter {
    Default(RecordFormat),
    /// Like `Default`, but also logs each record to standard error.
    Logging(RecordFormat),
    /// Confluent's schema-aware formatters.
    Schemas(Box<SchemaFormat>),
    NoOp,
    /// Committed offsets in `__consumer_offsets`.
    Offsets,
    /// Group metadata in `__consumer_offsets`.
    Groups,
    /// Transactions in `__transaction_state`.
    Transactions,
    /// Share partitions in `__share_group_state`.
    ShareState,
}

impl Formatter {
    /// Creates the formatter named by `--formatter`, or `default_class` by default. Fails if the class is not built in.
    pub(crate) fn new(parsed: &ParsedArgs, default_class: &str) -> Result<Formatter, Failure> {
        let given = parsed.values("formatter-property");
        let mut settings = Properties::load(parsed.value("formatter-config")?)?.with_settings(given)?;
        for (flag, key) in [("key-deserializer", "key.deserializer"), ("value-deserializer", "value.deserializer")] {
            if let Some(class) = parsed.value(flag)? {
                settings = settings.with_settings(std::iter::once(format!("{key}={class}").as_str()))?;
            }
        }
        let class = parsed.value("formatter")?.unwrap_or(default_class);
        let (package, name) = class.split_at(class.rfind(['.', '$']).map_or(0, |at| at + 1));
        let formatter = match PACKAGES.contains(&package).then_some(name) {
            Some("DefaultMessageFormatter") => Formatter::Default(RecordFormat::new(&mut settings)?),
            Some("LoggingMessageFormatter") => Formatter::Logging(RecordFormat::new(&mut settings)?),
            Some("AvroMessageFormatter" | "JsonSchemaMessageFormatter" | "ProtobufMessageFormatter") => {
                Formatter::Schemas(Box::new(SchemaFormat::new(parsed, &mut settings)?))
            }
            Some("NoOpMessageFormatter") => Formatter::NoOp,
            Some("OffsetsMessageFormatter") => Formatter::Offsets,
            Some("GroupMetadataMessageFormatter") => Formatter::Groups,
            Some("TransactionLogMessageFormatter") => Formatter::Transactions,
            Some("ShareGroupStateMessageFormatter") => Formatter::ShareState,
            _ => {
                return Err(Failure::Input(format!(
                    "{class} is a Java class, which cannot be loaded; use DefaultMessageFormatter, \
                     LoggingMessageFormatter, NoOpMessageFormatter, AvroMessageFormatter, \
                     JsonSchemaMessageFormatter, ProtobufMessageFormatter, OffsetsMessageFormatter, \
                     GroupMetadataMessageFormatter, ShareGroupStateMessageFormatter or \
                     TransactionLogMessageFormatter, or `ottla consume --json` for JSON output"
                )));
            }
        };
        settings.warn_unused("kafka-console-consumer");
        Ok(formatter)
    }

    /// Writes one record.
    ///
    /// # Errors
    /// [`io::ErrorKind::InvalidData`] if the formatter cannot decode the record, or any error from `out`.
    pub(crate) fn write(&self, out: &mut dyn Write, record: &FetchedRecord) -> io::Result<()> {
        match self {
            Formatter::NoOp => Ok(()),
            Formatter::Default(format) => format.write(out, record),
            Formatter::Schemas(format) => format.write(out, record),
            Formatter::Logging(format) => {
                format.write(out, record)?;
                log(record);
                Ok(())
            }
            Formatter::Offsets => write_coordinator_record(out, record, Coordinator::Group, false),
            Formatter::Groups => write_coordinator_record(out, record, Coordinator::Group, true),
            Formatter::Transactions => write_coordinator_record(out, record, Coordinator::Transaction, false),
            Formatter::ShareState => write_coordinator_record(out, record, Coordinator::Share, false),
        }
    }

    /// Like `write`, for a record of a share consumer.
    pub(crate) fn write_acquired(&self, out: &mut dyn Write, acquired: &AcquiredRecord) -> io::Result<()> {
        match self {
            Formatter::Default(format) => format.write_delivery(out, &acquired.record, Some(acquired.delivery_count)),
            Formatter::Logging(format) => {
                format.write_delivery(out, &acquired.record, Some(acquired.delivery_count))?;
                log(&acquired.record);
                Ok(())
            }
            other => other.write(out, &acquired.record),
        }
    }
}

fn write_coordinator_record(
    out: &mut dyn Write,
    record: &FetchedRecord,
    coordinator: Coordinator,
    wants_groups: bool,
) -> io::Result<()> {
    let Some(key) = &record.key else { return Ok(()) };
    let read = coordinator.read(key, record.value.as_ref(), false).map_err(|reason| {
        let text = format!("Could not read record at offset {} due to: {reason}", record.offset);
        io::Error::new(io::ErrorKind::InvalidData, text)
    })?;
    let is_wanted = |decoded: &DecodedRecord| match (coordinator, wants_groups) {
        (Coordinator::Transaction | Coordinator::Share, _) => true,
        (Coordinator::Group, true) => decoded.is_group(),
        (Coordinator::Group, false) => decoded.is_offset(),
    };
    match read.filter(is_wanted) {
        Some(decoded) if matches!(coordinator, Coordinator::Transaction) => {
            out.write_all(with_state_name(decoded.formatted()).as_bytes())
        }
        Some(decoded) => out.write_all(decoded.formatted().as_bytes()),
        None => Ok(()),
    }
}

/// Replaces a transaction's numeric state with its name, which Kafka's formatter prints but kafka-dump-log does not.
fn with_state_name(json: String) -> String {
    const NAMES: [&str; 8] = [
        "Empty",
        "Ongoing",
        "PrepareCommit",
        "PrepareAbort",
        "CompleteCommit",
        "CompleteAbort",
        "Dead",
        "PrepareEpochFence",
    ];
    NAMES.iter().enumerate().fold(json, |json, (code, name)| {
        json.replace(&format!(r#""transactionStatus":{code},"#), &format!(r#""transactionStatus":"{name}","#))
    })
}

fn log(record: &FetchedRecord) {
    let kind = match record.timestamp_type {
        TimestampType::CreateTime => "CreateTime",
        TimestampType::LogAppendTime => "LogAppendTime",
    };
    let text = |bytes: &Option<bytes::Bytes>| match bytes {
        None => "null".to_string(),
        Some(bytes) => String::from_utf8_lossy(bytes).into_owned(),
    };
    eprintln!("{kind}:{}, key:{}, value:{}", record.timestamp_ms, text(&record.key), text(&record.value));
}
