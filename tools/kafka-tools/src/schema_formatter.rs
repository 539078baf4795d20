//! Confluent's message formatters, which print keys and values as JSON, optionally with their schema IDs.

use std::cell::RefCell;
use std::io::{self, Write};

use bytes::Bytes;
use client::FetchedRecord;
use record_io::schema::{Decoder, Part, RegistryClient};
use toolkit::error::Failure;
use toolkit::properties::Properties;

use super::default_formatter::RecordFormat;
use super::flags::ParsedArgs;

/// A formatter that decodes records using a Schema Registry.
pub(crate) struct SchemaFormat {
    format: RecordFormat,
    decoder: RefCell<Decoder>,
    /// Whether `key.deserializer` names a non-Confluent class, in which case keys are not decoded with a schema.
    has_plain_keys: bool,
    /// The separator before the schema ID, if `print.schema.ids` is set.
    id_separator: Option<String>,
}

impl SchemaFormat {
    /// Creates the formatter from its properties.
    pub(crate) fn new(parsed: &ParsedArgs, settings: &mut Properties) -> Result<SchemaFormat, Failure> {
        let registry = registry(parsed, settings)?;
        let key_class = settings.get("key.deserializer").unwrap_or_default();
        let has_plain_keys = !key_class.is_empty() && !key_class.starts_with("io.confluent.");
        for key in ["key.deserializer", "value.deserializer"] {
            // Confluent's deserializers are redundant, because this formatter already decodes by schema.
            if settings.get(key).is_some_and(|class| class.starts_with("io.confluent.")) {
                settings.take(key);
            }
        }
        let separator = settings.take("schema.id.separator").unwrap_or_else(|| "\t".to_owned());
        let id_separator = settings.take_flag("print.schema.ids").filter(|is_on| *is_on).map(|_| separator);
        let decoder = RefCell::new(Decoder::new(Some(registry)));
        Ok(SchemaFormat { format: RecordFormat::new(settings)?, decoder, has_plain_keys, id_separator })
    }

    /// Writes one record.
    ///
    /// # Errors
    /// [`io::ErrorKind::InvalidData`] if the record has no known schema, or any error from `out`.
    pub(crate) fn write(&self, out: &mut dyn Write, record: &FetchedRecord) -> io::Result<()> {
        let mut decoded = record.clone();
        if self.format.shows_keys() && !self.has_plain_keys {
            decoded.key = self.text(record, Part::Key)?;
        }
        decoded.value = self.text(record, Part::Value)?;
        self.format.write(out, &decoded)
    }

    fn text(&self, record: &FetchedRecord, part: Part) -> io::Result<Option<Bytes>> {
        if part.bytes(record).is_none() {
            return Ok(None);
        }
        let Some((id, mut json)) = self.decoder.borrow_mut().part(record, part)? else {
            let text = format!("Unknown magic byte, or schema not found, at offset {}", record.offset);
            return Err(io::Error::new(io::ErrorKind::InvalidData, text));
        };
        if let Some(separator) = &self.id_separator {
            json.push_str(&format!("{separator}{id}"));
        }
        Ok(Some(json.into()))
    }
}

/// Returns the registry named in the formatter or reader properties, or else the bootstrap broker's registry. Fails if
/// there is neither.
pub(super) fn registry(parsed: &ParsedArgs, settings: &mut Properties) -> Result<RegistryClient, Failure> {
    let registry_settings = settings.take_registry();
    let bootstrap = parsed.required("bootstrap-server")?;
    let url = registry_settings.get("schema.registry.url");
    let has_login = ["basic.auth.credentials.source", "basic.auth.user.info"]
        .iter()
        .any(|key| registry_settings.get(key).or(registry_settings.get(&format!("schema.registry.{key}"))).is_some());
    let uses_tls = url.is_none() && has_login && {
        let client = Properties::load_client(parsed.value("command-config")?)?
            .with_settings(parsed.values("command-property"))?;
        client.get("security.protocol").is_some_and(|protocol| protocol.to_ascii_uppercase().contains("SSL"))
    };
    let registry = RegistryClient::find(url, &registry_settings, bootstrap, uses_tls)?;
    registry.map(RegistryClient::required).ok_or_else(|| Failure::Input("Missing schema registry url!".into()))
}
