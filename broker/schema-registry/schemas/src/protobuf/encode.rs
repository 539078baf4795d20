//! Encodes JSON as Protobuf payloads. The inverse of `decode.rs`.

use super::base64;
use super::decode::DEPTH_MAX;
use super::message_layout::{FieldLayout, FieldType, JsonForm, Layouts, MessageLayout, Scalar};
use super::well_known_json;
use super::wire::{put_bytes, put_tag};
use crate::SchemaError;
use crate::json_parser::Value;
use crate::memory_budget::truncate_display;
use crate::varint::{put_varint, zigzag};
use ordered::OrderBy;
use std::cell::Cell;

type WriteResult = Result<(), SchemaError>;

/// Encodes JSON as a message of type `message`.
pub(super) fn encode(layouts: &Layouts, message: usize, json: &Value) -> Result<Vec<u8>, SchemaError> {
    let mut payload = Vec::new();
    Encoder { layouts, depth: Cell::new(0) }.message(message, json, "the document", &mut payload)?;
    Ok(payload)
}

struct Encoder<'a> {
    layouts: &'a Layouts,
    /// The current message nesting depth.
    depth: Cell<usize>,
}

fn type_error<T>(path: &str, expected: &str, found: &Value) -> Result<T, SchemaError> {
    let found: String = truncate_display(found, 240).chars().take(60).collect();
    Err(SchemaError(format!("{path} must be {expected}, not {found}")))
}

impl Encoder<'_> {
    fn message(&self, message: usize, json: &Value, path: &str, payload: &mut Vec<u8>) -> WriteResult {
        let depth = self.depth.get();
        if depth == DEPTH_MAX {
            return Err(SchemaError(format!("the document is nested more than {DEPTH_MAX} levels deep")));
        }
        self.depth.set(depth + 1);
        self.message_body(message, json, path, payload)?;
        self.depth.set(depth);
        Ok(())
    }

    fn message_body(&self, message: usize, json: &Value, path: &str, payload: &mut Vec<u8>) -> WriteResult {
        let layout = &self.layouts.messages[message];
        if layout.form != JsonForm::Plain {
            return self.well_known_type(layout, json, path, payload);
        }
        let Value::Object(members) = json else {
            return type_error(path, &format!("an object with the fields of {}", layout.full_name), json);
        };
        self.members(layout, members.iter(), payload)
    }

    fn members<'j>(
        &self,
        layout: &MessageLayout,
        members: impl Iterator<Item = &'j (String, Value)>,
        payload: &mut Vec<u8>,
    ) -> WriteResult {
        let mut values = Vec::new();
        for (name, value) in members {
            match layout.field_named(name) {
                Some(at) => values.push((at, value)),
                None => {
                    let names: Vec<&str> =
                        layout.fields.iter().take(20).map(|field| field.json_name.as_str()).collect();
                    let names = if names.is_empty() { "none".to_owned() } else { names.join(", ") };
                    return Err(SchemaError(format!(
                        "{} has no field {name}; its fields are: {names}",
                        layout.full_name
                    )));
                }
            }
        }
        values.order_by_key(|(at, _)| *at);
        let mut chosen = std::collections::HashMap::new();
        let mut last = None;
        for (at, value) in values {
            let field = &layout.fields[at];
            if last.replace(at) == Some(at) {
                return Err(SchemaError(format!("{}.{} is set twice", layout.full_name, field.name)));
            }
            let is_null_value = matches!(field.kind, FieldType::Message(at) if self.layouts.messages[at].form == JsonForm::Value)
                || matches!(field.kind, FieldType::Enum(at) if self.layouts.enums[at].full_name == "google.protobuf.NullValue");
            if *value == Value::Null && !is_null_value {
                continue;
            }
            if let Some(other) = field.oneof.and_then(|oneof| chosen.insert(oneof, &field.name)) {
                let reason = format!("{} can have {other} or {}, not both", layout.full_name, field.name);
                return Err(SchemaError(reason));
            }
            field.reject_delimited()?;
            self.field(
                field,
                value,
                &truncate_display(format_args!("{}.{}", layout.full_name, field.name), 1024),
                payload,
            )?;
        }
        Ok(())
    }

    fn field(&self, field: &FieldLayout, json: &Value, path: &str, payload: &mut Vec<u8>) -> WriteResult {
        if field.is_map {
            return self.map(field, json, path, payload);
        }
        if !field.is_repeated {
            return self.tagged_value(field, json, path, !field.has_presence, payload);
        }
        let Value::Array(items) = json else { return type_error(path, "a list", json) };
        if !field.is_packed || field.kind.wire_type() == 2 {
            return items.iter().try_for_each(|item| self.tagged_value(field, item, path, false, payload));
        }
        let mut packed = Vec::new();
        for item in items {
            self.untagged_value(field.kind, item, path, &mut packed)?;
        }
        if !packed.is_empty() {
            put_bytes(payload, field.number, &packed);
        }
        Ok(())
    }

    /// Writes one value with its field tag.
    fn tagged_value(
        &self,
        field: &FieldLayout,
        json: &Value,
        path: &str,
        omits_default: bool,
        payload: &mut Vec<u8>,
    ) -> WriteResult {
        let mut value = Vec::new();
        self.untagged_value(field.kind, json, path, &mut value)?;
        let is_zero = value.is_empty() || !is_text(field.kind) && value.iter().all(|byte| *byte == 0);
        if is_zero && omits_default {
            return Ok(());
        }
        match field.kind.wire_type() {
            2 => put_bytes(payload, field.number, &value),
            wire_type => {
                put_tag(payload, field.number, wire_type);
                payload.extend_from_slice(&value);
            }
        }
        Ok(())
    }

    fn map(&self, field: &FieldLayout, json: &Value, path: &str, payload: &mut Vec<u8>) -> WriteResult {
        let (Value::Object(members), FieldType::Message(entry)) = (json, field.kind) else {
            return type_error(path, "an object", json);
        };
        let [key_field, value_field] = self.layouts.messages[entry].fields.as_slice() else { return Ok(()) };
        for (key, value) in members {
            let mut entry = Vec::new();
            let key = match (key_field.kind, key.as_str()) {
                (FieldType::Scalar(Scalar::Bool), "true") => Value::Bool(true),
                (FieldType::Scalar(Scalar::Bool), "false") => Value::Bool(false),
                _ => Value::String(key.clone()),
            };
            self.tagged_value(key_field, &key, &format!("a key of {path}"), false, &mut entry)?;
            self.tagged_value(value_field, value, path, false, &mut entry)?;
            put_bytes(payload, field.number, &entry);
        }
        Ok(())
    }

    /// Writes a value without a tag or length prefix.
    fn untagged_value(&self, kind: FieldType, json: &Value, path: &str, payload: &mut Vec<u8>) -> WriteResult {
        match kind {
            FieldType::Message(message) => self.message(message, json, path, payload),
            FieldType::Scalar(scalar) => scalar_value(scalar, json, path, payload),
            FieldType::Enum(at) => {
                let layout = &self.layouts.enums[at];
                let number = match json {
                    Value::String(name) => layout.number_of(name),
                    Value::Null => Some(0),
                    other => integer(other).and_then(|number| i32::try_from(number).ok()),
                };
                let Some(number) = number else {
                    let names: Vec<&str> = layout.constants.iter().take(20).map(|(name, _)| name.as_str()).collect();
                    return type_error(path, &format!("one of {}", names.join(", ")), json);
                };
                put_varint(payload, i64::from(number) as u64);
                Ok(())
            }
        }
    }

    /// Writes a well-known type that has a special JSON form.
    fn well_known_type(&self, layout: &MessageLayout, json: &Value, path: &str, payload: &mut Vec<u8>) -> WriteResult {
        let parts = |parts: Option<(i64, i32)>, expected: &str, payload: &mut Vec<u8>| {
            let Some((seconds, nanos)) = parts else { return type_error(path, expected, json) };
            for (number, value) in [(1, seconds), (2, i64::from(nanos))] {
                if value != 0 {
                    put_tag(payload, number, 0);
                    put_varint(payload, value as u64);
                }
            }
            Ok(())
        };
        let text = json.as_str();
        match layout.form {
            JsonForm::Timestamp => parts(
                text.and_then(well_known_json::parse_timestamp),
                "a timestamp such as 2024-01-31T12:00:00Z",
                payload,
            ),
            JsonForm::Duration => {
                parts(text.and_then(well_known_json::parse_duration), "a duration such as 1.5s", payload)
            }
            JsonForm::FieldMask => {
                let Some(paths) = text else { return type_error(path, "a comma-separated list of field paths", json) };
                for path in paths.split(',').filter(|path| !path.is_empty()) {
                    put_bytes(payload, 1, well_known_json::snake_case(path).as_bytes());
                }
                Ok(())
            }
            JsonForm::Any => self.any(json, path, payload),
            JsonForm::Value => {
                let number = match json {
                    Value::Null => 1,
                    Value::Number(_) => 2,
                    Value::String(_) => 3,
                    Value::Bool(_) => 4,
                    Value::Object(_) => 5,
                    Value::Array(_) => 6,
                };
                let field = layout.field_index(number).map(|at| &layout.fields[at]);
                field.map_or(Ok(()), |field| self.tagged_value(field, json, path, false, payload))
            }
            JsonForm::Struct | JsonForm::ListValue | JsonForm::Wrapper | JsonForm::Plain => {
                layout.fields.first().map_or(Ok(()), |field| self.field(field, json, path, payload))
            }
        }
    }

    fn any(&self, json: &Value, path: &str, payload: &mut Vec<u8>) -> WriteResult {
        if json.members().is_empty() {
            return Ok(());
        }
        let Some(url) = json.get("@type").and_then(Value::as_str) else {
            return type_error(path, "an object with @type", json);
        };
        let Some(message) = self.layouts.message_index(url.rsplit('/').next().unwrap_or_default()) else {
            return Err(SchemaError(format!("{path} has a type that is not in the schema: {url}")));
        };
        let layout = &self.layouts.messages[message];
        let mut inner = Vec::new();
        if layout.form == JsonForm::Plain {
            self.members(layout, json.members().iter().filter(|(name, _)| name != "@type"), &mut inner)?;
        } else {
            self.message(message, json.get("value").unwrap_or(&Value::Null), path, &mut inner)?;
        }
        put_bytes(payload, 1, url.as_bytes());
        if !inner.is_empty() {
            put_bytes(payload, 2, &inner);
        }
        Ok(())
    }
}

fn is_text(kind: FieldType) -> bool {
    matches!(kind, FieldType::Scalar(Scalar::String | Scalar::Bytes))
}

/// Parses an integer, which may be quoted or have a decimal point or an exponent.
fn integer(json: &Value) -> Option<i128> {
    let (Value::Number(text) | Value::String(text)) = json else { return None };
    if let Ok(number) = text.parse() {
        return Some(number);
    }
    let number: f64 = text.parse().ok()?;
    (number.fract() == 0.0 && number.abs() < 1e19).then_some(number as i128)
}

fn scalar_value(scalar: Scalar, json: &Value, path: &str, payload: &mut Vec<u8>) -> WriteResult {
    match scalar {
        Scalar::Bool => match json {
            Value::Bool(value) => payload.push(u8::from(*value)),
            _ => return type_error(path, "true or false", json),
        },
        Scalar::String => match json {
            Value::String(text) => payload.extend_from_slice(text.as_bytes()),
            _ => return type_error(path, "a string", json),
        },
        Scalar::Bytes => match json.as_str().and_then(|text| base64::decode(text, true)) {
            Some(bytes) => payload.extend_from_slice(&bytes),
            None => return type_error(path, "bytes in Base64", json),
        },
        Scalar::Double | Scalar::Float => {
            let number = match json {
                Value::Number(text) | Value::String(text) => text.parse::<f64>().ok(),
                _ => None,
            };
            let Some(number) = number else { return type_error(path, "a number", json) };
            match scalar {
                Scalar::Double => payload.extend_from_slice(&number.to_le_bytes()),
                _ if number.is_finite() && !(number as f32).is_finite() => {
                    return type_error(path, "a smaller number", json);
                }
                _ => payload.extend_from_slice(&(number as f32).to_le_bytes()),
            }
        }
        _ => return integer_value(scalar, json, path, payload),
    }
    Ok(())
}

fn integer_value(scalar: Scalar, json: &Value, path: &str, payload: &mut Vec<u8>) -> WriteResult {
    let (min, max) = match scalar {
        Scalar::Int32 | Scalar::Sint32 | Scalar::Sfixed32 => (i128::from(i32::MIN), i128::from(i32::MAX)),
        Scalar::Uint32 | Scalar::Fixed32 => (0, i128::from(u32::MAX)),
        Scalar::Uint64 | Scalar::Fixed64 => (0, i128::from(u64::MAX)),
        _ => (i128::from(i64::MIN), i128::from(i64::MAX)),
    };
    let Some(number) = integer(json).filter(|number| (min..=max).contains(number)) else {
        return type_error(path, &format!("an integer from {min} to {max}"), json);
    };
    match scalar {
        Scalar::Sint32 | Scalar::Sint64 => put_varint(payload, zigzag(number as i64)),
        Scalar::Fixed32 | Scalar::Sfixed32 => payload.extend_from_slice(&(number as u32).to_le_bytes()),
        Scalar::Fixed64 | Scalar::Sfixed64 => payload.extend_from_slice(&(number as u64).to_le_bytes()),
        _ => put_varint(payload, number as u64),
    }
    Ok(())
}
