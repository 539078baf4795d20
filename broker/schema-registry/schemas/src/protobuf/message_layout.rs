//! Message layouts for encoding and decoding payloads, with fields sorted by number and all types resolved.

use super::model::{Field, File, Label, Message, ProtoOption, Syntax, Type, Value, feature};
use super::parser::is_map_key;
use super::symbol_table::{Scope, SymbolTable};
use super::well_known_json::camel_case;
use crate::{SchemaError, allocation_bytes};
use ordered::OrderBy;
use std::collections::HashMap;

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Scalar {
    Bool,
    Bytes,
    Double,
    Fixed32,
    Fixed64,
    Float,
    Int32,
    Int64,
    Sfixed32,
    Sfixed64,
    Sint32,
    Sint64,
    String,
    Uint32,
    Uint64,
}

impl Scalar {
    fn from_name(name: &str) -> Option<Scalar> {
        Some(match name {
            "bool" => Scalar::Bool,
            "bytes" => Scalar::Bytes,
            "double" => Scalar::Double,
            "fixed32" => Scalar::Fixed32,
            "fixed64" => Scalar::Fixed64,
            "float" => Scalar::Float,
            "int32" => Scalar::Int32,
            "int64" => Scalar::Int64,
            "sfixed32" => Scalar::Sfixed32,
            "sfixed64" => Scalar::Sfixed64,
            "sint32" => Scalar::Sint32,
            "sint64" => Scalar::Sint64,
            "string" => Scalar::String,
            "uint32" => Scalar::Uint32,
            "uint64" => Scalar::Uint64,
            _ => return None,
        })
    }
}

/// A field's type. Enums and messages are indexes into [`Layouts`].
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum FieldType {
    Scalar(Scalar),
    Enum(usize),
    Message(usize),
}

impl FieldType {
    /// The Protobuf wire type. Type 2 is length-delimited.
    pub(super) fn wire_type(self) -> u8 {
        match self {
            FieldType::Message(_) | FieldType::Scalar(Scalar::String | Scalar::Bytes) => 2,
            FieldType::Scalar(Scalar::Fixed32 | Scalar::Sfixed32 | Scalar::Float) => 5,
            FieldType::Scalar(Scalar::Fixed64 | Scalar::Sfixed64 | Scalar::Double) => 1,
            _ => 0,
        }
    }
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum JsonForm {
    /// An ordinary message, represented as a JSON object.
    Plain,
    Any,
    Duration,
    FieldMask,
    ListValue,
    Struct,
    Timestamp,
    Value,
    /// A wrapper type, such as `google.protobuf.Int32Value`.
    Wrapper,
}

impl JsonForm {
    fn for_message(full_name: &str) -> JsonForm {
        match full_name.strip_prefix("google.protobuf.") {
            Some("Any") => JsonForm::Any,
            Some("Duration") => JsonForm::Duration,
            Some("FieldMask") => JsonForm::FieldMask,
            Some("ListValue") => JsonForm::ListValue,
            Some("Struct") => JsonForm::Struct,
            Some("Timestamp") => JsonForm::Timestamp,
            Some("Value") => JsonForm::Value,
            Some(
                "BoolValue" | "BytesValue" | "DoubleValue" | "FloatValue" | "Int32Value" | "Int64Value" | "StringValue"
                | "UInt32Value" | "UInt64Value",
            ) => JsonForm::Wrapper,
            _ => JsonForm::Plain,
        }
    }
}

#[derive(Debug)]
pub(super) struct FieldLayout {
    pub(super) number: u32,
    pub(super) name: String,
    pub(super) json_name: String,
    pub(super) kind: FieldType,
    pub(super) is_repeated: bool,
    /// Whether the field's messages are map entries.
    pub(super) is_map: bool,
    pub(super) is_packed: bool,
    /// Whether a payload distinguishes the default value from absence.
    pub(super) has_presence: bool,
    /// Whether the JSON includes the field even when it is absent, as Confluent's tools do.
    pub(super) is_always_shown: bool,
    /// The index of the field's oneof within its message.
    pub(super) oneof: Option<usize>,
    /// The explicit default value, as in proto2.
    pub(super) default: Option<Vec<u8>>,
    /// Whether the field uses group encoding, which is not supported in payloads.
    pub(super) is_delimited: bool,
}

impl FieldLayout {
    pub(super) fn reject_delimited(&self) -> Result<(), SchemaError> {
        if self.is_delimited {
            return Err(SchemaError(format!(
                "the field {} has message_encoding DELIMITED, which is not supported",
                self.name
            )));
        }
        Ok(())
    }
}

#[derive(Debug)]
pub(super) struct MessageLayout {
    pub(super) full_name: String,
    pub(super) form: JsonForm,
    /// Sorted by field number.
    pub(super) fields: Vec<FieldLayout>,
    field_indexes: HashMap<String, usize>,
}

impl MessageLayout {
    pub(super) fn field_index(&self, number: u32) -> Option<usize> {
        self.fields.binary_search_by_key(&number, |field_index| field_index.number).ok()
    }

    /// Looks up a field by its declared name or its JSON name.
    pub(super) fn field_named(&self, name: &str) -> Option<usize> {
        self.field_indexes.get(name).copied()
    }
}

/// An enum's names and numbers, in source order.
#[derive(Debug)]
pub(super) struct EnumLayout {
    pub(super) full_name: String,
    pub(super) constants: Vec<(String, i32)>,
    /// Indexes into `constants`, sorted by name. `by_number` has the same indexes sorted by number. In both, ties stay
    /// in source order.
    by_name: Vec<usize>,
    by_number: Vec<usize>,
}

impl EnumLayout {
    fn new(full_name: String, constants: Vec<(String, i32)>) -> EnumLayout {
        let mut by_name: Vec<usize> = (0..constants.len()).collect();
        let mut by_number = by_name.clone();
        by_name.order_by_key(|at| &constants[*at].0);
        by_number.order_by_key(|at| constants[*at].1);
        EnumLayout { full_name, constants, by_name, by_number }
    }

    pub(super) fn name_of(&self, number: i32) -> Option<&str> {
        let first = self.by_number.partition_point(|at| self.constants[*at].1 < number);
        let (name, found) = &self.constants[*self.by_number.get(first)?];
        (*found == number).then_some(name)
    }

    pub(super) fn number_of(&self, name: &str) -> Option<i32> {
        let first = self.by_name.partition_point(|at| self.constants[*at].0.as_str() < name);
        let (found, number) = &self.constants[*self.by_name.get(first)?];
        (found == name).then_some(*number)
    }
}

/// The layouts of a schema's messages and of all types that they use.
#[derive(Debug, Default)]
pub(super) struct Layouts {
    pub(super) messages: Vec<MessageLayout>,
    pub(super) enums: Vec<EnumLayout>,
    by_name: HashMap<String, usize>,
}

impl Layouts {
    /// Builds the layouts. Fails if a field's type cannot be resolved.
    pub(super) fn new(file: &File, imports: &[(String, File)]) -> Result<Layouts, SchemaError> {
        let symbols = SymbolTable::new(file, imports);
        let mut builder = LayoutBuilder {
            symbols: &symbols,
            resolved: HashMap::new(),
            pending: Vec::new(),
            layouts: Layouts::default(),
        };
        for file in imports.iter().map(|(_, file)| file).chain([file]) {
            builder.add_types(symbols.package(file), &file.types);
        }
        while let Some((scope, message, file)) = builder.pending.pop() {
            builder.fill(scope, message, file)?;
        }
        Ok(builder.layouts)
    }

    pub(super) fn message_index(&self, full_name: &str) -> Option<usize> {
        self.by_name.get(full_name).copied()
    }

    /// An upper estimate of the heap memory. It assumes that each `Vec` is half full, and counts each name twice,
    /// because a copy is stored as a map key.
    pub(super) fn heap_bytes(&self) -> usize {
        let name = |name: &str| 2 * allocation_bytes(name.len()) + 80;
        let field = |field: &FieldLayout| {
            let default = field.default.as_ref().map_or(0, |default| allocation_bytes(default.len()));
            2 * size_of::<FieldLayout>() + name(&field.name) + name(&field.json_name) + default
        };
        let messages = self.messages.iter().map(|message| {
            4 * size_of::<MessageLayout>() + name(&message.full_name) + message.fields.iter().map(field).sum::<usize>()
        });
        let enums = self.enums.iter().map(|enum_layout| {
            let constants: usize = enum_layout.constants.iter().map(|(constant, _)| name(constant)).sum();
            4 * size_of::<EnumLayout>() + name(&enum_layout.full_name) + constants
        });
        messages.chain(enums).sum()
    }
}

/// Whether a message is a well-formed map entry, as protoc would generate. The `map_entry` option alone does not show
/// that, because any message can set it.
fn is_valid_map_entry(message: &Message) -> bool {
    let is_single = |field: &Field| field.label != Some(Label::Repeated) && !field.type_name.starts_with("map<");
    let has = |number, predicate: &dyn Fn(&Field) -> bool| {
        message.fields.iter().any(|field| field.number == number && is_single(field) && predicate(field))
    };
    message.fields.len() == 2
        && message.oneofs.is_empty()
        && message.is_map_entry()
        && has(1, &|key| is_map_key(&key.type_name))
        && has(2, &|_| true)
}

struct LayoutBuilder<'a, 'n> {
    symbols: &'n SymbolTable<'a>,
    resolved: HashMap<Scope, FieldType>,
    /// Messages that have an index but whose fields are not filled in yet.
    pending: Vec<(Scope, &'a Message, &'a File)>,
    layouts: Layouts,
}

impl<'a> LayoutBuilder<'a, '_> {
    fn add_types(&mut self, outer: Scope, types: &'a [Type]) {
        for message in types.iter().filter_map(Type::as_message) {
            if let Some(scope) = self.symbols.lookup_child(outer, &message.name) {
                self.resolve_type(outer, &message.name);
                self.add_types(scope, &message.types);
            }
        }
    }

    /// Resolves a type name. A new message gets its index in `layouts` now and its fields later, so that messages can
    /// be recursive.
    fn resolve_type(&mut self, from: Scope, name: &str) -> Option<FieldType> {
        if let Some(scalar) = Scalar::from_name(name) {
            return Some(FieldType::Scalar(scalar));
        }
        let (scope, found) = self.symbols.resolve(from, name)?;
        if let Some(field_type) = self.resolved.get(&scope) {
            return Some(*field_type);
        }
        let full_name = self.symbols.full_name(scope);
        let field_type = match found.definition {
            Type::Message(message) => {
                self.pending.push((scope, message, found.file));
                FieldType::Message(self.add_message(full_name))
            }
            Type::Enum(found) => {
                let constants = found.constants.iter().map(|constant| (constant.name.clone(), constant.number));
                self.layouts.enums.push(EnumLayout::new(full_name, constants.collect()));
                FieldType::Enum(self.layouts.enums.len() - 1)
            }
        };
        self.resolved.insert(scope, field_type);
        Some(field_type)
    }

    fn add_message(&mut self, full_name: String) -> usize {
        let index = self.layouts.messages.len();
        if !full_name.is_empty() {
            self.layouts.by_name.insert(full_name.clone(), index);
        }
        let form = JsonForm::for_message(&full_name);
        self.layouts.messages.push(MessageLayout {
            full_name,
            form,
            fields: Vec::new(),
            field_indexes: HashMap::new(),
        });
        index
    }

    fn fill(&mut self, scope: Scope, message: &Message, file: &File) -> Result<(), SchemaError> {
        let Some(FieldType::Message(index)) = self.resolved.get(&scope).copied() else { return Ok(()) };
        let mut fields = Vec::new();
        for field in &message.fields {
            fields.push(self.field(scope, field, None, file)?);
        }
        for (at, oneof) in message.oneofs.iter().enumerate() {
            for field in &oneof.fields {
                fields.push(self.field(scope, field, Some(at), file)?);
            }
        }
        self.set_fields(index, fields);
        Ok(())
    }

    fn set_fields(&mut self, index: usize, mut fields: Vec<FieldLayout>) {
        fields.order_by_key(|field| field.number);
        fields.dedup_by_key(|field| field.number);
        let message = &mut self.layouts.messages[index];
        for (at, field) in fields.iter().enumerate() {
            message.field_indexes.insert(field.name.clone(), at);
        }
        for (at, field) in fields.iter().enumerate() {
            message.field_indexes.entry(field.json_name.clone()).or_insert(at);
        }
        fields.shrink_to_fit();
        message.fields = fields;
    }

    fn field(
        &mut self,
        scope: Scope,
        field: &Field,
        oneof: Option<usize>,
        file: &File,
    ) -> Result<FieldLayout, SchemaError> {
        let map =
            field.type_name.strip_prefix("map<").and_then(|field_type| field_type.strip_suffix('>')?.split_once(", "));
        let (field_type, is_map) = match map {
            Some((key, value)) => (self.map_entry(scope, field, key, value, file)?, true),
            None => {
                let found =
                    self.symbols.resolve(scope, &field.type_name).and_then(|(_, found)| found.definition.as_message());
                let is_map = found.is_some_and(is_valid_map_entry) && field.label == Some(Label::Repeated);
                (
                    self.resolve_type(scope, &field.type_name)
                        .ok_or_else(|| self.unknown_type(scope, field, &field.type_name))?,
                    is_map,
                )
            }
        };
        let is_repeated = is_map || field.label == Some(Label::Repeated);
        let packed_option = field.options.iter().rfind(|option| option.name == "packed");
        let is_proto3 = file.syntax == Some(Syntax::Proto3);
        let has_feature = |name, value| {
            file.is_edition() && feature(&field.options, name).or_else(|| feature(&file.options, name)) == Some(value)
        };
        let is_packed = match packed_option {
            Some(ProtoOption { value: Value::Identifier(word), .. }) => word == "true",
            _ => is_proto3 || file.is_edition() && !has_feature("repeated_field_encoding", "EXPANDED"),
        };
        let is_message = matches!(field_type, FieldType::Message(_));
        let may_be_implicit = is_proto3 || has_feature("field_presence", "IMPLICIT");
        let is_implicit = may_be_implicit && field.label.is_none() && oneof.is_none() && !is_message;
        Ok(FieldLayout {
            number: u32::try_from(field.number).unwrap_or_default(),
            name: field.name.clone(),
            json_name: field.json_name.clone().unwrap_or_else(|| camel_case(&field.name)),
            kind: field_type,
            is_repeated,
            is_map,
            is_packed,
            has_presence: !is_repeated && !is_implicit,
            is_always_shown: is_repeated || !is_message && oneof.is_none() && (is_implicit || !is_proto3),
            oneof,
            default: field.default.as_deref().and_then(Value::as_bytes).map(<[u8]>::to_vec),
            is_delimited: is_message && !is_map && has_feature("message_encoding", "DELIMITED"),
        })
    }

    fn unknown_type(&self, scope: Scope, field: &Field, type_name: &str) -> SchemaError {
        let message = self.symbols.full_name(scope);
        SchemaError(format!(
            "{message}.{} has the type {type_name}, which is neither in the schema nor in its references",
            field.name
        ))
    }

    fn map_entry(
        &mut self,
        scope: Scope,
        field: &Field,
        key: &str,
        value: &str,
        file: &File,
    ) -> Result<FieldType, SchemaError> {
        let index = self.add_message(String::new());
        let part = |type_name: &str, name: &str, number| Field {
            label: None,
            type_name: type_name.to_owned(),
            name: name.to_owned(),
            number,
            default: None,
            json_name: None,
            options: Vec::new(),
        };
        if !is_map_key(key) || self.resolve_type(scope, value).is_none() {
            return Err(self.unknown_type(scope, field, value));
        }
        let mut fields = Vec::new();
        for part in [part(key, "key", 1), part(value, "value", 2)] {
            fields.push(FieldLayout { is_delimited: false, ..self.field(scope, &part, None, file)? });
        }
        self.set_fields(index, fields);
        Ok(FieldType::Message(index))
    }
}
