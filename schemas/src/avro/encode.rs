//! Converts Avro's JSON encoding to its binary encoding. The inverse of `decode`.

use super::logical_json::{Logical, LogicalTypes};
use super::numbers;
use super::types::{Field, Primitive, Record, Shape, TypeId, Types};
use crate::document::{Quoted, Value};
use crate::{Budget, Invalid};
use std::collections::HashMap;
use std::fmt;

/// The maximum number of names that an error suggests.
const SHOWN_MAX: usize = 20;

/// Encodes JSON text as a binary payload.
pub(super) fn payload(types: &Types, root: TypeId, json: &str, budget: &Budget) -> Result<Vec<u8>, Invalid> {
    let value = Value::parse_within(json, budget).map_err(|e| Invalid(format!("invalid JSON: {e}")))?;
    let mut encoder = Encoder {
        types,
        out: Vec::new(),
        place: Vec::new(),
        positions: HashMap::new(),
        logical: LogicalTypes::default(),
        values: 0,
        max_bytes: budget.limit_bytes(),
    };
    // Confluent's serializers write top-level bytes without a length prefix.
    if matches!(types[root].shape, Shape::Primitive(Primitive::Bytes)) {
        return encoder.binary(root, &value);
    }
    encoder.value(root, &value)?;
    Ok(encoder.out)
}

struct Encoder<'a> {
    types: &'a Types,
    out: Vec<u8>,
    /// The path to the current value, for error messages.
    place: Vec<Step<'a>>,
    /// Cached indexes of enum symbols and union branches, by name.
    positions: HashMap<TypeId, HashMap<&'a str, usize>>,
    logical: LogicalTypes,
    /// The number of values written. Aliases let several fields consume the same member, at every level.
    values: usize,
    /// The limit on the payload, in which each value counts as at least one byte.
    max_bytes: usize,
}

#[derive(Clone, Copy)]
enum Step<'a> {
    Name(&'a str),
    Item(usize),
}

impl<'a> Encoder<'a> {
    fn refusal(&self, why: impl fmt::Display) -> Invalid {
        let mut place = String::new();
        for step in &self.place {
            match step {
                Step::Name(name) if place.is_empty() => place.push_str(name),
                Step::Name(name) => place.extend([".", name]),
                Step::Item(at) => place.push_str(&format!("[{at}]")),
            }
        }
        if place.is_empty() { Invalid(why.to_string()) } else { Invalid(format!("{place}: {why}")) }
    }

    fn misfit(&self, wanted: &str, value: &Value) -> Invalid {
        let found = match value {
            Value::Null => "null",
            Value::Bool(_) => "a boolean",
            Value::Number(digits) => digits,
            Value::String(_) => "a string",
            Value::Array(_) => "an array",
            Value::Object(_) => "an object",
        };
        self.refusal(format!("expected {wanted}, found {found}"))
    }

    fn value(&mut self, of: TypeId, value: &'a Value) -> Result<(), Invalid> {
        self.values += 1;
        if self.values.max(self.out.len()) > self.max_bytes {
            return Err(Invalid(format!("the payload has more than {} bytes or values", self.max_bytes)));
        }
        if let Value::String(text) = value
            && let Some(Logical::Temporal(logical)) = self.logical.of(self.types, of)
        {
            let number = logical.parse(text).map_err(|expected| self.refusal(format!("expected {expected}")))?;
            self.long(number);
            return Ok(());
        }
        match &self.types[of].shape {
            Shape::Primitive(primitive) => self.primitive(of, *primitive, value),
            Shape::Array(of) => {
                let items = value.as_array().ok_or_else(|| self.misfit("an array", value))?;
                self.items(*of, items.iter().enumerate().map(|(at, item)| (Step::Item(at), item)))
            }
            Shape::Map(of) => {
                let Value::Object(members) = value else { return Err(self.misfit("an object", value)) };
                self.items(*of, members.iter().map(|(name, value)| (Step::Name(name), value)))
            }
            Shape::Union(branches) => self.union(of, branches, value),
            Shape::Record(record) => self.record(record, value),
            Shape::Enum(symbols) => {
                let symbol = value.as_str().ok_or_else(|| self.misfit("an enum symbol", value))?;
                let at = self.position(of, symbol, symbols.symbols.iter().map(String::as_str));
                let at = at.ok_or_else(|| {
                    let known =
                        symbols.symbols.iter().take(SHOWN_MAX).map(String::as_str).collect::<Vec<_>>().join(", ");
                    self.refusal(format!(
                        "enum {} has no symbol {symbol:?}; use one of {known}",
                        symbols.named.name.full()
                    ))
                })?;
                self.count(at);
                Ok(())
            }
            Shape::Fixed(fixed) => {
                let bytes = self.binary(of, value)?;
                if bytes.len() != fixed.size {
                    return Err(self.refusal(format!("expected {} bytes, found {}", fixed.size, bytes.len())));
                }
                self.out.extend(bytes);
                Ok(())
            }
            Shape::Reference(_) => Err(self.refusal("the schema has an unresolved type")),
        }
    }

    fn primitive(&mut self, of: TypeId, primitive: Primitive, value: &Value) -> Result<(), Invalid> {
        let misfit = || self.misfit(primitive.name(), value);
        match primitive {
            Primitive::Null if *value == Value::Null => {}
            Primitive::Null => return Err(misfit()),
            Primitive::Boolean => match value {
                Value::Bool(value) => self.out.push(u8::from(*value)),
                _ => return Err(misfit()),
            },
            Primitive::Int => {
                let whole = whole(value).and_then(|whole| i32::try_from(whole).ok()).ok_or_else(misfit)?;
                self.long(i64::from(whole));
            }
            Primitive::Long => {
                let whole = whole(value).ok_or_else(misfit)?;
                self.long(whole);
            }
            Primitive::Float => {
                let number = match value {
                    Value::Number(digits) => digits.parse().ok(),
                    _ => special(value).map(|number| number as f32),
                };
                self.out.extend(number.ok_or_else(misfit)?.to_le_bytes());
            }
            Primitive::Double => {
                let number = match value {
                    Value::Number(digits) => digits.parse().ok(),
                    _ => special(value),
                };
                self.out.extend(number.ok_or_else(misfit)?.to_le_bytes());
            }
            Primitive::Bytes => {
                let bytes = self.binary(of, value)?;
                self.sized(&bytes);
            }
            Primitive::String => {
                let text = value.as_str().ok_or_else(misfit)?;
                self.sized(text.as_bytes());
            }
        }
        Ok(())
    }

    fn long(&mut self, value: i64) {
        let mut bits = (value << 1 ^ value >> 63).cast_unsigned();
        while bits >= 0x80 {
            self.out.push(bits as u8 | 0x80);
            bits >>= 7;
        }
        self.out.push(bits as u8);
    }

    fn count(&mut self, count: usize) {
        // No input has more than `i64::MAX` items.
        self.long(i64::try_from(count).unwrap_or(i64::MAX));
    }

    fn sized(&mut self, bytes: &[u8]) {
        self.count(bytes.len());
        self.out.extend_from_slice(bytes);
    }

    /// The content of a `bytes` or `fixed` value, given in the readable form of its logical type or as characters.
    fn binary(&mut self, of: TypeId, value: &Value) -> Result<Vec<u8>, Invalid> {
        if let Some(Logical::Binary(logical)) = self.logical.of(self.types, of)
            && let Some(parsed) = logical.parse(value)
        {
            return parsed.map_err(|expected| self.refusal(format!("expected {expected}")));
        }
        self.characters(value)
    }

    /// Parses a string with one character per byte.
    fn characters(&self, value: &Value) -> Result<Vec<u8>, Invalid> {
        let text = value.as_str().ok_or_else(|| self.misfit("bytes as a string", value))?;
        let byte = |char: char| {
            let cure = "write each byte as one character from \\u0000 to \\u00ff";
            u8::try_from(char).map_err(|_| self.refusal(format!("{char:?} is not a valid byte; {cure}")))
        };
        text.chars().map(byte).collect()
    }

    /// Writes the items of an array or map as one block, followed by the terminating empty block.
    fn items(
        &mut self,
        of: TypeId,
        items: impl ExactSizeIterator<Item = (Step<'a>, &'a Value)>,
    ) -> Result<(), Invalid> {
        if items.len() > 0 {
            self.count(items.len());
        }
        for (step, value) in items {
            self.place.push(step);
            if let Step::Name(key) = step {
                self.sized(key.as_bytes());
            }
            self.value(of, value)?;
            self.place.pop();
        }
        self.count(0);
        Ok(())
    }

    fn position(&mut self, of: TypeId, name: &str, names: impl Iterator<Item = &'a str>) -> Option<usize> {
        let positions = self.positions.entry(of);
        positions.or_insert_with(|| names.enumerate().map(|(at, name)| (name, at)).collect()).get(name).copied()
    }

    fn union(&mut self, of: TypeId, branches: &'a [TypeId], value: &'a Value) -> Result<(), Invalid> {
        let types = self.types;
        let (name, inner) = match value {
            Value::Null => ("null", value),
            Value::Object(members) if members.len() == 1 => (members[0].0.as_str(), &members[0].1),
            _ => ("", value),
        };
        let names = branches.iter().map(|&branch| types[branch].full_name());
        let Some(at) = self.position(of, name, names.clone()) else {
            let names = names.take(SHOWN_MAX);
            let names: Vec<String> = names
                .map(|name| if name == "null" { name.to_owned() } else { format!("{{{}: …}}", Quoted(name)) })
                .collect();
            return Err(self.refusal(format!("a union value must name its type; use {}", names.join(" or "))));
        };
        self.count(at);
        self.value(branches[at], inner)
    }

    fn record(&mut self, record: &'a Record, value: &'a Value) -> Result<(), Invalid> {
        let Value::Object(members) = value else { return Err(self.misfit("an object", value)) };
        let by_name: HashMap<&str, &Value> = members.iter().map(|(name, value)| (name.as_str(), value)).collect();
        self.values += members.len() / 2;
        let mut used = 0;
        for field in &record.fields {
            let names = std::iter::once(&field.name).chain(&field.aliases);
            let given = names.filter_map(|name| by_name.get(name.as_str())).next();
            let Some(given) = given else {
                let record = record.named.name.full();
                return Err(self.refusal(format!("field {:?} of {record} is missing", field.name)));
            };
            used += 1;
            self.place.push(Step::Name(&field.name));
            self.value(field.of, given)?;
            self.place.pop();
        }
        if used < members.len() {
            return Err(self.unknown_member(record, members));
        }
        Ok(())
    }

    fn unknown_member(&self, record: &Record, members: &[(String, Value)]) -> Invalid {
        let is_known = |name: &String| record.fields.iter().any(|field: &Field| field.aliases.contains(name));
        let unknown = members.iter().find(|(name, _)| record.field(name).is_none() && !is_known(name));
        let name = unknown.map_or("", |(name, _)| name);
        self.refusal(format!("{} has no field {name:?}; remove it", record.named.name.full()))
    }
}

/// Parses an integer, which may be written as `1.0` or `1e3`.
fn whole(value: &Value) -> Option<i64> {
    let Value::Number(digits) = value else { return None };
    if numbers::is_integer(digits) {
        return digits.parse().ok();
    }
    let number: f64 = digits.parse().ok()?;
    // Above 2^53, a double cannot represent every integer.
    (number.fract() == 0.0 && number.abs() <= 9_007_199_254_740_992.0).then_some(number as i64)
}

/// Parses NaN and the infinities, which JSON can only express as strings.
fn special(value: &Value) -> Option<f64> {
    value.as_str().filter(|text| matches!(*text, "NaN" | "Infinity" | "-Infinity")).and_then(numbers::parse_text)
}
