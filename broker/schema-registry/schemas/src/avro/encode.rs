//! Converts Avro's JSON encoding to its binary encoding. The inverse of `decode`.

use super::logical_json::{Logical, LogicalTypes};
use super::numbers;
use super::types::{Field, Primitive, Record, TypeId, TypeKind, Types};
use crate::json_parser::{Quoted, Value};
use crate::varint::{put_varint, zigzag};
use crate::{Budget, SchemaError};
use std::collections::HashMap;
use std::fmt;

/// The maximum number of names that an error suggests.
const SUGGESTIONS_MAX: usize = 20;

/// Encodes JSON text as a binary payload.
pub(super) fn to_binary(types: &Types, root: TypeId, json: &str, budget: &Budget) -> Result<Vec<u8>, SchemaError> {
    let value = Value::parse_with_budget(json, budget).map_err(|e| SchemaError(format!("invalid JSON: {e}")))?;
    let mut encoder = Encoder {
        types,
        out: Vec::new(),
        path: Vec::new(),
        positions: HashMap::new(),
        logical: LogicalTypes::default(),
        value_count: 0,
        max_bytes: budget.limit_bytes(),
    };
    // Confluent's serializers write top-level bytes without a length prefix.
    if matches!(types[root].kind, TypeKind::Primitive(Primitive::Bytes)) {
        return encoder.binary(root, &value);
    }
    encoder.value(root, &value)?;
    Ok(encoder.out)
}

struct Encoder<'a> {
    types: &'a Types,
    out: Vec<u8>,
    /// The path to the current value, for error messages.
    path: Vec<PathSegment<'a>>,
    /// Cached indexes of enum symbols and union branches, by name.
    positions: HashMap<TypeId, HashMap<&'a str, usize>>,
    logical: LogicalTypes,
    /// The number of values written. It can far exceed the number of values in the input, because aliases let several
    /// fields consume the same JSON member at every nesting level.
    value_count: usize,
    /// The size limit of the payload. Every value counts as at least one byte, even if its encoding is empty.
    max_bytes: usize,
}

#[derive(Clone, Copy)]
enum PathSegment<'a> {
    Name(&'a str),
    Item(usize),
}

impl<'a> Encoder<'a> {
    fn error(&self, reason: impl fmt::Display) -> SchemaError {
        let mut path = String::new();
        for segment in &self.path {
            match segment {
                PathSegment::Name(name) if path.is_empty() => path.push_str(name),
                PathSegment::Name(name) => path.extend([".", name]),
                PathSegment::Item(at) => path.push_str(&format!("[{at}]")),
            }
        }
        if path.is_empty() { SchemaError(reason.to_string()) } else { SchemaError(format!("{path}: {reason}")) }
    }

    fn type_mismatch(&self, expected: &str, value: &Value) -> SchemaError {
        let found = match value {
            Value::Null => "null",
            Value::Bool(_) => "a boolean",
            Value::Number(digits) => digits,
            Value::String(_) => "a string",
            Value::Array(_) => "an array",
            Value::Object(_) => "an object",
        };
        self.error(format!("expected {expected}, found {found}"))
    }

    fn value(&mut self, type_id: TypeId, value: &'a Value) -> Result<(), SchemaError> {
        self.value_count += 1;
        if self.value_count.max(self.out.len()) > self.max_bytes {
            return Err(SchemaError(format!("the payload has more than {} bytes or values", self.max_bytes)));
        }
        if let Value::String(text) = value
            && let Some(Logical::Temporal(logical)) = self.logical.get(self.types, type_id)
        {
            let number = logical.parse(text).map_err(|expected| self.error(format!("expected {expected}")))?;
            self.long(number);
            return Ok(());
        }
        match &self.types[type_id].kind {
            TypeKind::Primitive(primitive) => self.primitive(type_id, *primitive, value),
            TypeKind::Array(type_id) => {
                let items = value.as_array().ok_or_else(|| self.type_mismatch("an array", value))?;
                self.items(*type_id, items.iter().enumerate().map(|(at, item)| (PathSegment::Item(at), item)))
            }
            TypeKind::Map(type_id) => {
                let Value::Object(members) = value else { return Err(self.type_mismatch("an object", value)) };
                self.items(*type_id, members.iter().map(|(name, value)| (PathSegment::Name(name), value)))
            }
            TypeKind::Union(branches) => self.union(type_id, branches, value),
            TypeKind::Record(record) => self.record(record, value),
            TypeKind::Enum(symbols) => {
                let symbol = value.as_str().ok_or_else(|| self.type_mismatch("an enum symbol", value))?;
                let at = self.position(type_id, symbol, symbols.symbols.iter().map(String::as_str));
                let at = at.ok_or_else(|| {
                    let known =
                        symbols.symbols.iter().take(SUGGESTIONS_MAX).map(String::as_str).collect::<Vec<_>>().join(", ");
                    self.error(format!(
                        "enum {} has no symbol {symbol:?}; use one of {known}",
                        symbols.named.name.full()
                    ))
                })?;
                self.count(at);
                Ok(())
            }
            TypeKind::Fixed(fixed) => {
                let bytes = self.binary(type_id, value)?;
                if bytes.len() != fixed.size {
                    return Err(self.error(format!("expected {} bytes, found {}", fixed.size, bytes.len())));
                }
                self.out.extend(bytes);
                Ok(())
            }
            TypeKind::Reference(_) => Err(self.error("the schema has an unresolved type")),
        }
    }

    fn primitive(&mut self, type_id: TypeId, primitive: Primitive, value: &Value) -> Result<(), SchemaError> {
        let type_mismatch = || self.type_mismatch(primitive.name(), value);
        match primitive {
            Primitive::Null if *value == Value::Null => {}
            Primitive::Null => return Err(type_mismatch()),
            Primitive::Boolean => match value {
                Value::Bool(value) => self.out.push(u8::from(*value)),
                _ => return Err(type_mismatch()),
            },
            Primitive::Int => {
                let integer =
                    as_integer(value).and_then(|integer| i32::try_from(integer).ok()).ok_or_else(type_mismatch)?;
                self.long(i64::from(integer));
            }
            Primitive::Long => {
                let integer = as_integer(value).ok_or_else(type_mismatch)?;
                self.long(integer);
            }
            Primitive::Float => {
                let number = match value {
                    Value::Number(digits) => digits.parse().ok(),
                    _ => non_finite(value).map(|number| number as f32),
                };
                self.out.extend(number.ok_or_else(type_mismatch)?.to_le_bytes());
            }
            Primitive::Double => {
                let number = match value {
                    Value::Number(digits) => digits.parse().ok(),
                    _ => non_finite(value),
                };
                self.out.extend(number.ok_or_else(type_mismatch)?.to_le_bytes());
            }
            Primitive::Bytes => {
                let bytes = self.binary(type_id, value)?;
                self.length_prefixed(&bytes);
            }
            Primitive::String => {
                let text = value.as_str().ok_or_else(type_mismatch)?;
                self.length_prefixed(text.as_bytes());
            }
        }
        Ok(())
    }

    fn long(&mut self, value: i64) {
        put_varint(&mut self.out, zigzag(value));
    }

    fn count(&mut self, count: usize) {
        // The fallback is never used, because no input has more than `i64::MAX` items.
        self.long(i64::try_from(count).unwrap_or(i64::MAX));
    }

    fn length_prefixed(&mut self, bytes: &[u8]) {
        self.count(bytes.len());
        self.out.extend_from_slice(bytes);
    }

    /// Returns the bytes of a `bytes` or `fixed` value. The JSON is either the readable form of the logical type, or a
    /// string with one character per byte.
    fn binary(&mut self, type_id: TypeId, value: &Value) -> Result<Vec<u8>, SchemaError> {
        if let Some(Logical::Binary(logical)) = self.logical.get(self.types, type_id)
            && let Some(parsed) = logical.parse(value)
        {
            return parsed.map_err(|expected| self.error(format!("expected {expected}")));
        }
        self.string_as_bytes(value)
    }

    /// Parses a string with one character per byte.
    fn string_as_bytes(&self, value: &Value) -> Result<Vec<u8>, SchemaError> {
        let text = value.as_str().ok_or_else(|| self.type_mismatch("bytes as a string", value))?;
        let byte = |char: char| {
            let remedy = "write each byte as one character from \\u0000 to \\u00ff";
            u8::try_from(char).map_err(|_| self.error(format!("{char:?} is not a valid byte; {remedy}")))
        };
        text.chars().map(byte).collect()
    }

    /// Writes the items of an array or map as one block, followed by the terminating empty block.
    fn items(
        &mut self,
        type_id: TypeId,
        items: impl ExactSizeIterator<Item = (PathSegment<'a>, &'a Value)>,
    ) -> Result<(), SchemaError> {
        if items.len() > 0 {
            self.count(items.len());
        }
        for (segment, value) in items {
            self.path.push(segment);
            if let PathSegment::Name(key) = segment {
                self.length_prefixed(key.as_bytes());
            }
            self.value(type_id, value)?;
            self.path.pop();
        }
        self.count(0);
        Ok(())
    }

    fn position(&mut self, type_id: TypeId, name: &str, names: impl Iterator<Item = &'a str>) -> Option<usize> {
        let positions = self.positions.entry(type_id);
        positions.or_insert_with(|| names.enumerate().map(|(at, name)| (name, at)).collect()).get(name).copied()
    }

    fn union(&mut self, type_id: TypeId, branches: &'a [TypeId], value: &'a Value) -> Result<(), SchemaError> {
        let types = self.types;
        let (name, inner) = match value {
            Value::Null => ("null", value),
            Value::Object(members) if members.len() == 1 => (members[0].0.as_str(), &members[0].1),
            _ => ("", value),
        };
        let names = branches.iter().map(|&branch| types[branch].full_name());
        let Some(at) = self.position(type_id, name, names.clone()) else {
            let names = names.take(SUGGESTIONS_MAX);
            let names: Vec<String> = names
                .map(|name| if name == "null" { name.to_owned() } else { format!("{{{}: …}}", Quoted(name)) })
                .collect();
            return Err(self.error(format!("a union value must name its type; use {}", names.join(" or "))));
        };
        self.count(at);
        self.value(branches[at], inner)
    }

    fn record(&mut self, record: &'a Record, value: &'a Value) -> Result<(), SchemaError> {
        let Value::Object(members) = value else { return Err(self.type_mismatch("an object", value)) };
        let by_name: HashMap<&str, &Value> = members.iter().map(|(name, value)| (name.as_str(), value)).collect();
        self.value_count += members.len() / 2;
        let mut used = 0;
        for field in &record.fields {
            let names = std::iter::once(&field.name).chain(&field.aliases);
            let member = names.filter_map(|name| by_name.get(name.as_str())).next();
            let Some(member) = member else {
                let record = record.named.name.full();
                return Err(self.error(format!("field {:?} of {record} is missing", field.name)));
            };
            used += 1;
            self.path.push(PathSegment::Name(&field.name));
            self.value(field.type_id, member)?;
            self.path.pop();
        }
        if used < members.len() {
            return Err(self.unknown_member(record, members));
        }
        Ok(())
    }

    fn unknown_member(&self, record: &Record, members: &[(String, Value)]) -> SchemaError {
        let is_known = |name: &String| record.fields.iter().any(|field: &Field| field.aliases.contains(name));
        let unknown = members.iter().find(|(name, _)| record.field(name).is_none() && !is_known(name));
        let name = unknown.map_or("", |(name, _)| name);
        self.error(format!("{} has no field {name:?}; remove it", record.named.name.full()))
    }
}

/// Parses an integer, which may be written as `1.0` or `1e3`.
fn as_integer(value: &Value) -> Option<i64> {
    let Value::Number(digits) = value else { return None };
    if numbers::is_integer(digits) {
        return digits.parse().ok();
    }
    let number: f64 = digits.parse().ok()?;
    // Above 2^53, a double cannot represent every integer.
    (number.fract() == 0.0 && number.abs() <= 9_007_199_254_740_992.0).then_some(number as i64)
}

/// Parses NaN and the infinities, which JSON can only express as strings.
fn non_finite(value: &Value) -> Option<f64> {
    value.as_str().filter(|text| matches!(*text, "NaN" | "Infinity" | "-Infinity")).and_then(numbers::parse_text)
}
