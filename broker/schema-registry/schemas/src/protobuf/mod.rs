//! Protocol Buffers schemas as Confluent Schema Registry handles them: parsed and printed like Square's Wire library,
//! and normalized and compared by Confluent's rules. Where Confluent would reject a file that protoc accepts, or change
//! its meaning, protoc's interpretation applies (`model::Dialect`).
//!
//! `tokenizer.rs` tokenizes, `options.rs` and `parser.rs` build the declarations of `model.rs`, `printer.rs` prints
//! them, and `compare.rs` compares them. `symbol_table.rs` resolves type names. `descriptor.rs` and
//! `from_descriptor.rs` convert to and from binary descriptors. `decode.rs` and `encode.rs` convert payloads using the
//! layouts of `message_layout.rs`.

mod base64;
mod compare;
mod decode;
mod descriptor;
mod encode;
mod escapes;
mod from_descriptor;
mod limits;
mod message_layout;
mod model;
mod numbers;
mod option_merge;
mod options;
mod parser;
mod printer;
mod symbol_table;
mod tags;
mod tokenizer;
mod well_known_files;
mod well_known_json;
mod wire;

use crate::json_parser::Value;
use crate::tags::{TagChange, TaggedEntity};
use crate::{Budget, Difference, Import, SchemaError, Strictness, check_size, input_bytes, without_bom};
use compare::SchemaSide;
use decode::OutputStyle;
use message_layout::Layouts;
use model::{Dialect, File, Message, Type};
use printer::Style;
use std::sync::{Arc, OnceLock};
use symbol_table::SymbolTable;

/// A parsed Protobuf schema.
#[derive(Clone, Debug)]
pub struct Schema {
    files: Arc<Files>,
}

#[derive(Debug)]
struct Files {
    file: File,
    /// All transitive imports, with their import paths.
    imports: Vec<(String, File)>,
    text: String,
    /// An upper estimate of the memory of `file` and `imports`.
    model_bytes: usize,
    /// The message layouts for encoding and decoding payloads, built on first use.
    layouts: OnceLock<Result<Layouts, SchemaError>>,
}

/// If the parsed files take more memory than this, `heap_bytes` estimates the size of the message layouts instead of
/// building them.
const MEASURED_MODEL_MAX_BYTES: usize = 256 * 1024;

/// The canonical or normalized text that Confluent's registry and earlier releases of Ottla store for a schema. The
/// text may be invalid for protoc or have lost part of its meaning, and serves only to find the id that those
/// registries issued.
pub fn legacy_text(text: &str, imports: &[Import], normalize: bool) -> Option<String> {
    check_size(text, imports).ok()?;
    // Only normalization needs the imports.
    let schema = Schema::read(without_bom(text), if normalize { imports } else { &[] }, Dialect::Confluent).ok()?;
    Some(normalize.then(|| schema.normalized().ok()).flatten().unwrap_or_else(|| schema.text()))
}

impl Schema {
    pub(crate) fn parse(text: &str, imports: &[Import], strictness: Strictness) -> Result<Schema, SchemaError> {
        let schema = Schema::read(text, imports, Dialect::Protoc)?;
        if strictness == Strictness::New {
            let normalized = schema.normalized()?;
            parser::parse(&normalized, Dialect::Protoc, &Budget::for_input(normalized.len().max(text.len())))?;
        }
        Ok(schema)
    }

    fn read(text: &str, imports: &[Import], dialect: Dialect) -> Result<Schema, SchemaError> {
        let input_bytes = input_bytes(text, imports);
        let budget = Budget::for_input(input_bytes);
        let file = parse(text, dialect, &budget)?;
        let import = |import: &Import| match parse(&import.text, dialect, &budget) {
            Ok(file) => Ok((import.name.clone(), file)),
            Err(error) => Err(SchemaError(format!("in {}, {error}", import.name))),
        };
        let files_bytes: usize = imports.iter().map(|import| size_of::<(String, File)>() + import.name.len()).sum();
        let imports = imports.iter().map(import).collect::<Result<_, _>>()?;
        let mut text = printer::print(&file, Style::Canonical)?;
        text.shrink_to_fit();
        // The parser's memory `budget` counted most of the parsed files. Add `input_bytes` for the names, which it does
        // not count, and 50% for the rounding of allocations.
        let model_bytes = (budget.spent_bytes() + input_bytes + 2 * files_bytes) / 2 * 3 + 2048;
        Ok(Schema { files: Arc::new(Files { file, imports, text, model_bytes, layouts: OnceLock::new() }) })
    }

    pub(crate) fn heap_bytes(&self) -> usize {
        let model_bytes = self.files.model_bytes;
        // For a small schema, build the message layouts and measure them. An estimate from the schema's size could be
        // too low, because the layouts also cover Protobuf's built-in well-known types, which the schema only refers
        // to.
        let layouts_bytes = match model_bytes {
            ..=MEASURED_MODEL_MAX_BYTES => {
                self.layouts().map_or_else(|error| 2 * error.0.capacity(), Layouts::heap_bytes)
            }
            _ => model_bytes + MEASURED_MODEL_MAX_BYTES,
        };
        model_bytes + layouts_bytes + crate::allocation_bytes(self.files.text.len())
    }

    fn normalized(&self) -> Result<String, SchemaError> {
        let Files { file, imports, .. } = &*self.files;
        let symbols = SymbolTable::new(file, imports);
        printer::print(file, Style::Normalized(&symbols, symbols.package(file)))
    }

    pub(crate) fn text(&self) -> String {
        self.files.text.clone()
    }

    /// Returns the normalized text, or the canonical text if normalization fails or yields blank text.
    pub(crate) fn normalized_text(&self) -> String {
        self.normalized().ok().filter(|text| !text.trim().is_empty()).unwrap_or_else(|| self.text())
    }

    pub(crate) fn formatted_text(&self, format: &str) -> Option<String> {
        match format.to_ascii_lowercase().as_str() {
            "ignore_extensions" => printer::print(&self.files.file, Style::WithoutExtensions).ok(),
            "serialized" => {
                // Serialize the descriptor only if all types resolve, because a descriptor with unresolved types is
                // useless.
                let Files { file, imports, layouts, .. } = &*self.files;
                // Building the message layouts fails if a type does not resolve. Drop them at once instead of caching
                // them, so that a large schema's layouts and descriptor are not in memory together.
                let has_types = layouts.get().map_or_else(|| Layouts::new(file, imports).is_ok(), Result::is_ok);
                let descriptor = has_types.then(|| descriptor::serialize(file, imports))?;
                descriptor.ok().map(|descriptor| base64::encode(&descriptor))
            }
            _ => None,
        }
    }

    pub(crate) fn tags(&self) -> Result<Vec<TaggedEntity>, SchemaError> {
        tags::list(&self.files.file)
    }

    pub(crate) fn text_with_tags(&self, changes: &[TagChange]) -> Result<String, SchemaError> {
        let mut file = self.files.file.clone();
        tags::change(&mut file, changes)?;
        printer::print(&file, Style::Canonical)
    }

    pub(crate) fn differences(&self, writer: &Schema) -> Vec<Difference> {
        let old = SchemaSide::new(&writer.files.file, &writer.files.imports);
        let new = SchemaSide::new(&self.files.file, &self.files.imports);
        compare::differences(&old, &new)
    }

    pub(crate) fn decode(&self, indexes: &[usize], payload: &[u8], budget: &Budget) -> Result<String, SchemaError> {
        let (layouts, message) = self.message(indexes)?;
        decode::decode(layouts, message, payload, OutputStyle::Json, budget.limit_bytes())
    }

    pub(crate) fn encode(&self, indexes: &[usize], json: &str, budget: &Budget) -> Result<Vec<u8>, SchemaError> {
        let json =
            Value::parse_with_budget(json, budget).map_err(|error| SchemaError(format!("not valid JSON: {error}")))?;
        let (layouts, message) = self.message(indexes)?;
        encode::encode(layouts, message, &json)
    }

    fn layouts(&self) -> Result<&Layouts, SchemaError> {
        let Files { file, imports, layouts, .. } = &*self.files;
        layouts.get_or_init(|| Layouts::new(file, imports)).as_ref().map_err(Clone::clone)
    }

    /// Finds the message type that a record's message indexes (Confluent's wire format) select. The first index picks a
    /// top-level message of the file, and each further index a message nested in the previous one. Returns the layouts
    /// and the message's index in them.
    fn message(&self, indexes: &[usize]) -> Result<(&Layouts, usize), SchemaError> {
        let layouts = self.layouts()?;
        let file = self.files.message_file();
        let mut full_name = file.package.clone().unwrap_or_default();
        let mut types = &file.types;
        for index in if indexes.is_empty() { &[0] } else { indexes } {
            let message: &Message = types.iter().filter_map(Type::as_message).nth(*index).ok_or_else(|| {
                SchemaError(format!(
                    "the schema has no message at index {indexes:?}: the record was written with a different schema"
                ))
            })?;
            if !full_name.is_empty() {
                full_name.push('.');
            }
            full_name.push_str(&message.name);
            types = &message.types;
        }
        let message = layouts
            .message_index(&full_name)
            .ok_or_else(|| SchemaError(format!("{full_name} is not a message type")))?;
        Ok((layouts, message))
    }
}

impl Files {
    /// Returns the file in which a record's message indexes are looked up. This is the schema's own file, unless that
    /// file contains nothing but one `import public`; then it is the imported file.
    fn message_file(&self) -> &File {
        let File { types, imports, services, extends, public_imports, .. } = &self.file;
        let [path] = public_imports.as_slice() else { return &self.file };
        if !(types.is_empty() && imports.is_empty() && services.is_empty() && extends.is_empty()) {
            return &self.file;
        }
        let imported = self.imports.iter().find(|(name, _)| name == path).map(|(_, file)| file);
        imported.or_else(|| well_known_files::file(path)).filter(|file| !file.types.is_empty()).unwrap_or(&self.file)
    }
}

/// Parses `.proto` text, or a Base64 descriptor.
fn parse(text: &str, dialect: Dialect, budget: &Budget) -> Result<File, SchemaError> {
    let file = parser::parse(text, dialect, budget);
    let file = file.or_else(|error| from_descriptor::parse(text, dialect, budget).unwrap_or(Err(error)))?;
    limits::check(&file)?;
    Ok(file)
}
