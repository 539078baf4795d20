//! Confluent's message readers, which encode JSON input lines with a schema.

use record_io::schema::Encoder;
use schemas::SchemaKind;
use toolkit::error::Failure;
use toolkit::properties::Properties;
use toolkit::small_file;

use super::flags::ParsedArgs;
use super::schema_formatter::registry;

/// Encodes the keys and values of JSON input lines with their schemas.
pub(super) struct SchemaReader {
    /// `None` if keys are plain text.
    pub(super) key_encoder: Option<Encoder>,
    pub(super) value_encoder: Encoder,
}

impl SchemaReader {
    /// Creates the reader for a class such as `AvroMessageReader`. Returns `None` if the class is not one of
    /// Confluent's readers.
    ///
    /// # Errors
    /// Fails if the properties specify no schema or the registry returns an error.
    pub(super) fn from_class(
        class: &str,
        parsed: &ParsedArgs,
        settings: &mut Properties,
        parses_key: bool,
    ) -> Result<Option<SchemaReader>, Failure> {
        let kind = match class {
            "AvroMessageReader" => SchemaKind::Avro,
            "JsonSchemaMessageReader" => SchemaKind::Json,
            "ProtobufMessageReader" => SchemaKind::Protobuf,
            _ => return Ok(None),
        };
        let registry = registry(parsed, settings)?;
        let topic = parsed.required("topic")?;
        let has_keys = parses_key && !has_text_keys(settings)?;
        let mut encoder = |part: &str| {
            let mut take = |suffix: &str| settings.take(&format!("{part}.schema{suffix}"));
            let (text, file, id) = (take(""), take(".file"), take(".id"));
            let references = settings.take(&format!("{part}.refs"));
            if let Some(id) = id {
                let id =
                    id.trim().parse().map_err(|_| Failure::Input(format!("Error parsing {part}.schema.id as int")))?;
                return Encoder::from_id(&registry, id);
            }
            let text = match (text, file) {
                (Some(text), _) => text,
                (None, Some(file)) => small_file::read_text(file)?,
                (None, None) => {
                    let name = format!("{part}.schema");
                    return Err(Failure::Input(format!(
                        "Must provide the {part} schema in either {name}, {name}.id, or {name}.file"
                    )));
                }
            };
            let references = serde_json::from_str(references.as_deref().unwrap_or("[]"));
            let references = references.map_err(|error| Failure::Input(format!("{part}.refs: {error}")))?;
            Encoder::from_text(&registry, &format!("{topic}-{part}"), kind, &text, references)
        };
        let value_encoder = encoder("value")?;
        let key_encoder = if has_keys { Some(encoder("key")?) } else { None };
        Ok(Some(SchemaReader { key_encoder, value_encoder }))
    }
}

fn has_text_keys(settings: &mut Properties) -> Result<bool, Failure> {
    match settings.take("key.serializer") {
        None => Ok(false),
        Some(class) if class.ends_with(".StringSerializer") => Ok(true),
        Some(class) if class.starts_with("io.confluent.") => Ok(false),
        Some(class) => Err(Failure::Input(format!("{class} cannot be loaded; use StringSerializer"))),
    }
}
