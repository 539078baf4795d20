//! Decodes Protobuf payloads using the standard JSON mapping.

use super::base64;
use super::message_layout::{FieldLayout, FieldType, JsonForm, Layouts, MessageLayout, Scalar};
use super::well_known_json;
use super::wire::{self, RawValue};
use crate::SchemaError;
use crate::json_parser::Quoted;
use crate::varint::unzigzag;
use ordered::OrderBy;
use std::collections::HashMap;
use std::fmt::Write as _;

/// The maximum message nesting depth, as in the Protobuf libraries.
pub(super) const DEPTH_MAX: usize = 100;
/// The maximum number of declared fields visited while decoding one payload. The payload's size does not bound this
/// number, because absent fields are visited too.
const FIELDS_MAX: usize = 200_000_000;
/// The memory overhead per map key while a map is decoded.
const MAP_ENTRY_BYTES: usize = 128;

/// Which fields the decoded JSON contains, and how they are named.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum OutputStyle {
    /// For display: uses JSON names and shows absent fields with their default values.
    Json,
    /// Only the fields that are present, under their schema names.
    Plain,
}

/// Decodes a payload of type `message` to JSON. Absent fields are shown, so a short payload can produce a long text.
/// `max_bytes` limits both the text and the temporary list of each message's field values.
pub(super) fn decode(
    layouts: &Layouts,
    message: usize,
    payload: &[u8],
    style: OutputStyle,
    max_bytes: usize,
) -> Result<String, SchemaError> {
    let mut decoder = Decoder { layouts, text: String::new(), style, max_bytes, visited_fields: 0 };
    decoder.message(message, &[payload], 0)?;
    Ok(decoder.text)
}

struct Decoder<'a> {
    layouts: &'a Layouts,
    text: String,
    style: OutputStyle,
    max_bytes: usize,
    visited_fields: usize,
}

type WriteResult = Result<(), SchemaError>;

fn too_large(max_bytes: usize) -> SchemaError {
    SchemaError(format!("the payload has more than {max_bytes} bytes as JSON, or has too many fields"))
}

impl<'a> Decoder<'a> {
    fn check_size(&self) -> WriteResult {
        if self.text.len() > self.max_bytes || self.visited_fields > FIELDS_MAX {
            Err(too_large(self.max_bytes))
        } else {
            Ok(())
        }
    }

    /// Writes a message as JSON. `parts` holds the encoded bytes of each occurrence of the message in the payload;
    /// Protobuf requires that they are merged.
    fn message(&mut self, message: usize, parts: &[&[u8]], depth: usize) -> WriteResult {
        if depth == DEPTH_MAX {
            return Err(SchemaError(format!("the payload is nested more than {DEPTH_MAX} levels deep")));
        }
        self.check_size()?;
        let layout = &self.layouts.messages[message];
        let values = values(layout, parts, self.max_bytes)?;
        match layout.form {
            JsonForm::Plain => self.object(layout, &values, depth, ""),
            form => self.well_known_type(form, layout, &values, depth),
        }
    }

    fn object(
        &mut self,
        layout: &'a MessageLayout,
        values: &[(usize, RawValue<'_>)],
        depth: usize,
        leading_member: &str,
    ) -> WriteResult {
        self.text.push('{');
        self.text.push_str(leading_member);
        let mut is_first = leading_member.is_empty();
        let mut rest = values;
        self.visited_fields += layout.fields.len();
        for (at, field) in layout.fields.iter().enumerate() {
            field.reject_delimited()?;
            let count = rest.iter().take_while(|(index, _)| *index == at).count();
            let (field_values, others) = rest.split_at(count);
            rest = others;
            if field_values.is_empty() && !(field.is_always_shown && self.style == OutputStyle::Json) {
                continue;
            }
            if !std::mem::take(&mut is_first) {
                self.text.push(',');
            }
            let name = if self.style == OutputStyle::Json { &field.json_name } else { &field.name };
            let _ = write!(self.text, "{}:", Quoted(name));
            self.field(field, field_values, depth)?;
        }
        self.text.push('}');
        Ok(())
    }

    fn field(&mut self, field: &FieldLayout, values: &[(usize, RawValue<'_>)], depth: usize) -> WriteResult {
        self.check_size()?;
        if field.is_map {
            return self.map(field, values, depth);
        }
        if !field.is_repeated {
            return match (values.last(), field.kind) {
                (Some(_), FieldType::Message(message)) => {
                    let parts: Vec<&[u8]> = values.iter().filter_map(|(_, value)| bytes_of(*value)).collect();
                    self.message(message, &parts, depth + 1)
                }
                (Some((_, value)), kind) => self.value(kind, *value, depth),
                (None, kind) => {
                    self.write_default(kind, field.default.as_deref());
                    Ok(())
                }
            };
        }
        self.text.push('[');
        let start = self.text.len();
        for (_, value) in values {
            let wire_type = field.kind.wire_type();
            if let (RawValue::Bytes(packed), 0 | 1 | 5) = (value, wire_type) {
                let mut packed = *packed;
                while !packed.is_empty() {
                    self.comma_after(start);
                    let value = wire::raw(&mut packed, wire_type)?;
                    self.value(field.kind, value, depth)?;
                }
            } else {
                self.comma_after(start);
                self.value(field.kind, *value, depth)?;
            }
        }
        self.text.push(']');
        Ok(())
    }

    fn comma_after(&mut self, start: usize) {
        if self.text.len() > start {
            self.text.push(',');
        }
    }

    fn map(&mut self, field: &FieldLayout, values: &[(usize, RawValue<'_>)], depth: usize) -> WriteResult {
        let FieldType::Message(entry) = field.kind else { return Ok(()) };
        let entry = &self.layouts.messages[entry];
        let max_bytes = self.max_bytes;
        // If a map key occurs more than once, keep its last value, at the position of its first occurrence.
        let mut entries: HashMap<String, (usize, &[u8])> = HashMap::new();
        let mut entries_bytes = 0;
        for (index, (_, value)) in values.iter().enumerate() {
            let payload = bytes_of(*value).unwrap_or_default();
            let mut keys = self::values(entry, &[payload], max_bytes)?;
            keys.retain(|(at, _)| *at == 0);
            let mut key = Decoder { text: String::new(), ..*self };
            key.field(&entry.fields[0], &keys, depth)?;
            entries_bytes += key.text.len() + MAP_ENTRY_BYTES;
            if entries_bytes > max_bytes {
                return Err(too_large(max_bytes));
            }
            entries.entry(key.text).or_insert((index, payload)).1 = payload;
        }
        let mut sorted: Vec<_> = entries.iter().collect();
        sorted.order_by_key(|(_, (index, _))| *index);
        self.text.push('{');
        let start = self.text.len();
        for (key, (_, payload)) in sorted {
            let mut parts = self::values(entry, &[payload], max_bytes)?;
            parts.retain(|(at, _)| *at == 1);
            self.comma_after(start);
            let quote = if key.starts_with('"') { "" } else { "\"" };
            let _ = write!(self.text, "{quote}{key}{quote}:");
            match (entry.fields[1].kind, parts.is_empty()) {
                (FieldType::Message(message), true) => self.message(message, &[], depth + 1)?,
                _ => self.field(&entry.fields[1], &parts, depth)?,
            }
        }
        self.text.push('}');
        Ok(())
    }

    /// Writes the default value of an absent field.
    fn write_default(&mut self, kind: FieldType, default_bytes: Option<&[u8]>) {
        let default = default_bytes.map(String::from_utf8_lossy);
        let default = default.as_deref();
        match kind {
            FieldType::Scalar(Scalar::String) => self.quoted(default.unwrap_or_default()),
            FieldType::Scalar(Scalar::Bytes) => self.quoted(&base64::encode(default_bytes.unwrap_or_default())),
            FieldType::Scalar(Scalar::Bool) => {
                self.text.push_str(if default == Some("true") { "true" } else { "false" })
            }
            FieldType::Scalar(Scalar::Double | Scalar::Float) => {
                self.float(default.and_then(|text| text.parse::<f64>().ok()).unwrap_or_default());
            }
            FieldType::Scalar(scalar) => {
                let number = default.and_then(|text| super::numbers::normalized(text).parse().ok());
                self.integer(number.unwrap_or_default(), is_64_bit(scalar));
            }
            FieldType::Enum(index) => match (default, self.layouts.enums[index].constants.first()) {
                (Some(name), _) => self.quoted(name),
                (None, Some((_, first))) => self.enum_value(index, *first),
                (None, None) => self.integer(0, false),
            },
            FieldType::Message(_) => self.text.push_str("{}"),
        }
    }

    fn quoted(&mut self, text: &str) {
        let _ = write!(self.text, "{}", Quoted(text));
    }

    /// Quotes 64-bit integers, because some JSON parsers would lose precision.
    fn integer(&mut self, number: i128, is_64_bit: bool) {
        let quote = if is_64_bit { "\"" } else { "" };
        let _ = write!(self.text, "{quote}{number}{quote}");
    }

    fn float(&mut self, number: impl Into<f64> + std::fmt::Debug + Copy) {
        match number.into() {
            value if value.is_nan() => self.text.push_str("\"NaN\""),
            f64::INFINITY => self.text.push_str("\"Infinity\""),
            f64::NEG_INFINITY => self.text.push_str("\"-Infinity\""),
            _ => {
                let _ = write!(self.text, "{number:?}");
            }
        }
    }

    fn value(&mut self, kind: FieldType, value: RawValue<'_>, depth: usize) -> WriteResult {
        self.check_size()?;
        match (kind, value) {
            (FieldType::Message(message), RawValue::Bytes(bytes)) => return self.message(message, &[bytes], depth + 1),
            (FieldType::Enum(index), RawValue::Varint(number)) => self.enum_value(index, number as i32),
            (FieldType::Scalar(scalar), value) => return self.scalar(scalar, value),
            _ => {}
        }
        Ok(())
    }

    /// Writes an enum value by name, or as a number if it is unknown.
    fn enum_value(&mut self, index: usize, number: i32) {
        let layout = &self.layouts.enums[index];
        match layout.name_of(number) {
            _ if layout.full_name == "google.protobuf.NullValue" => self.text.push_str("null"),
            Some(name) => self.quoted(name),
            None => self.integer(i128::from(number), false),
        }
    }

    fn scalar(&mut self, scalar: Scalar, value: RawValue<'_>) -> WriteResult {
        let is_64_bit = is_64_bit(scalar);
        match (scalar, value) {
            (Scalar::String, RawValue::Bytes(bytes)) => match std::str::from_utf8(bytes) {
                Ok(text) => self.quoted(text),
                Err(_) => {
                    return Err(SchemaError(
                        "the payload was not written with this schema: a string is not valid UTF-8".to_owned(),
                    ));
                }
            },
            (_, RawValue::Bytes(bytes)) => self.quoted(&base64::encode(bytes)),
            (Scalar::Bool, RawValue::Varint(value)) => self.text.push_str(if value == 0 { "false" } else { "true" }),
            (Scalar::Int32, RawValue::Varint(value)) => self.integer(i128::from(value as i32), is_64_bit),
            (Scalar::Uint32, RawValue::Varint(value)) => self.integer(i128::from(value as u32), is_64_bit),
            (Scalar::Sint32, RawValue::Varint(value)) => {
                self.integer(i128::from(unzigzag(u64::from(value as u32))), is_64_bit);
            }
            (Scalar::Sint64, RawValue::Varint(value)) => self.integer(i128::from(unzigzag(value)), is_64_bit),
            (Scalar::Int64, RawValue::Varint(value)) => self.integer(i128::from(value as i64), is_64_bit),
            (_, RawValue::Varint(value)) => self.integer(i128::from(value), is_64_bit),
            (Scalar::Float, RawValue::Fixed32(bits)) => self.float(f32::from_bits(bits)),
            (Scalar::Sfixed32, RawValue::Fixed32(bits)) => self.integer(i128::from(bits as i32), is_64_bit),
            (_, RawValue::Fixed32(bits)) => self.integer(i128::from(bits), is_64_bit),
            (Scalar::Double, RawValue::Fixed64(bits)) => self.float(f64::from_bits(bits)),
            (Scalar::Sfixed64, RawValue::Fixed64(bits)) => self.integer(i128::from(bits as i64), is_64_bit),
            (_, RawValue::Fixed64(bits)) => self.integer(i128::from(bits), is_64_bit),
        }
        Ok(())
    }

    /// Writes a well-known type that has a special JSON form.
    fn well_known_type(
        &mut self,
        form: JsonForm,
        layout: &'a MessageLayout,
        values: &[(usize, RawValue<'_>)],
        depth: usize,
    ) -> WriteResult {
        let last = |number: u32| {
            let at = layout.field_index(number);
            values.iter().rfind(|(index, _)| Some(*index) == at).map(|(_, value)| *value)
        };
        let long = |number| if let Some(RawValue::Varint(value)) = last(number) { value as i64 } else { 0 };
        match form {
            JsonForm::Timestamp => {
                let text = well_known_json::timestamp(long(1), long(2) as i32);
                self.quoted(&text.ok_or_else(|| SchemaError("a Timestamp in the payload is out of range".to_owned()))?);
            }
            JsonForm::Duration => self.quoted(&well_known_json::duration(long(1), long(2) as i32)),
            JsonForm::FieldMask => {
                let paths = values.iter().filter_map(|(_, value)| std::str::from_utf8(bytes_of(*value)?).ok());
                let paths: Vec<String> = paths.map(well_known_json::camel_case).collect();
                self.quoted(&paths.join(","));
            }
            JsonForm::Any => return self.any(layout, last(1), last(2), values, depth),
            JsonForm::Value => match values.last() {
                Some((at, _)) => self.field(&layout.fields[*at], values, depth)?,
                None => self.text.push_str("null"),
            },
            // The JSON form of these types is that of their only field.
            JsonForm::Struct | JsonForm::ListValue | JsonForm::Wrapper | JsonForm::Plain => match layout.fields.first()
            {
                Some(field) => self.field(field, values, depth)?,
                None => self.text.push_str("{}"),
            },
        }
        Ok(())
    }

    /// Writes a `google.protobuf.Any` as `@type` followed by the fields of the message that it wraps. If the schema
    /// does not define that message type, writes the raw type URL and bytes instead.
    fn any(
        &mut self,
        layout: &'a MessageLayout,
        url: Option<RawValue<'_>>,
        value: Option<RawValue<'_>>,
        values: &[(usize, RawValue<'_>)],
        depth: usize,
    ) -> WriteResult {
        let url = url.and_then(bytes_of).and_then(|url| std::str::from_utf8(url).ok()).unwrap_or_default();
        let name = url.rsplit('/').next().unwrap_or_default();
        let Some(message) = self.layouts.message_index(name) else { return self.object(layout, values, depth, "") };
        let inner = &self.layouts.messages[message];
        let payload = value.and_then(bytes_of).unwrap_or_default();
        let type_member = format!("\"@type\":{}", Quoted(url));
        if inner.form == JsonForm::Plain {
            let values = self::values(inner, &[payload], self.max_bytes)?;
            return self.nested_object(inner, &values, depth, &type_member);
        }
        let _ = write!(self.text, "{{{type_member},\"value\":");
        self.message(message, &[payload], depth + 1)?;
        self.text.push('}');
        Ok(())
    }

    fn nested_object(
        &mut self,
        layout: &'a MessageLayout,
        values: &[(usize, RawValue<'_>)],
        depth: usize,
        leading_member: &str,
    ) -> WriteResult {
        if depth + 1 >= DEPTH_MAX {
            return Err(SchemaError(format!("the payload is nested more than {DEPTH_MAX} levels deep")));
        }
        self.object(layout, values, depth + 1, leading_member)
    }
}

/// Returns the field values of an encoded message as `(field index, value)`, sorted by index. Skips unknown fields and
/// values of the wrong wire type.
fn values<'p>(
    layout: &MessageLayout,
    parts: &[&'p [u8]],
    max_bytes: usize,
) -> Result<Vec<(usize, RawValue<'p>)>, SchemaError> {
    let mut values = Vec::new();
    for part in parts {
        let mut part = *part;
        while !part.is_empty() {
            let (number, value) = wire::field(&mut part)?;
            if let (Some(at), Some(value)) = (layout.field_index(number), value)
                && accepts_wire_type(&layout.fields[at], value)
            {
                values.push((at, value));
                if size_of_val(&*values) > max_bytes {
                    return Err(too_large(max_bytes));
                }
            }
        }
    }
    // Within a oneof, the last field wins.
    let mut chosen = HashMap::new();
    for (at, _) in &values {
        if let Some(oneof) = layout.fields[*at].oneof {
            chosen.insert(oneof, *at);
        }
    }
    if !chosen.is_empty() {
        values.retain(|(at, _)| layout.fields[*at].oneof.is_none_or(|oneof| chosen.get(&oneof) == Some(at)));
    }
    // Sort only if needed: sorting allocates, and writers usually emit fields in order.
    if !values.is_sorted_by_key(|(at, _)| *at) {
        values.order_by_key(|(at, _)| *at);
    }
    Ok(values)
}

fn bytes_of(value: RawValue<'_>) -> Option<&[u8]> {
    if let RawValue::Bytes(bytes) = value { Some(bytes) } else { None }
}

fn is_64_bit(scalar: Scalar) -> bool {
    matches!(scalar, Scalar::Int64 | Scalar::Uint64 | Scalar::Sint64 | Scalar::Fixed64 | Scalar::Sfixed64)
}

/// Whether a field can have a value of this wire type.
fn accepts_wire_type(field: &FieldLayout, value: RawValue<'_>) -> bool {
    match (field.kind.wire_type(), value) {
        (2, RawValue::Bytes(_)) | (0, RawValue::Varint(_)) | (1, RawValue::Fixed64(_)) | (5, RawValue::Fixed32(_)) => {
            true
        }
        (_, RawValue::Bytes(_)) => field.is_repeated,
        _ => false,
    }
}
