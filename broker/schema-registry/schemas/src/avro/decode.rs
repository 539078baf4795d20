//! Decodes Avro's binary encoding to its JSON encoding, in which union values are wrapped in their type name and bytes
//! are characters up to U+00FF.

use super::logical_json::{Logical, LogicalTypes};
use super::numbers;
use super::types::{Primitive, Record, TypeId, TypeKind, Types};
use crate::SchemaError;
use crate::json_parser::Quoted;
use crate::varint::unzigzag;
use std::fmt::{self, Write as _};

/// The same depth limit as Java's JSON writer.
const DEPTH_MAX: usize = 1000;

/// Decodes a payload to JSON of at most about `max_bytes`. The limit is needed because zero-size items let a few bytes
/// expand without bound. With `logical`, values of logical types are shown in readable form.
pub(super) fn to_json(
    types: &Types,
    root: TypeId,
    payload: &[u8],
    max_bytes: usize,
    logical: Option<LogicalTypes>,
) -> Result<String, SchemaError> {
    let mut decoder = Decoder { types, payload, position: 0, out: String::new(), max_bytes, logical };
    // Confluent's serializers write top-level bytes without a length prefix.
    if matches!(types[root].kind, TypeKind::Primitive(Primitive::Bytes)) {
        decoder.binary(root, payload);
    } else {
        decoder.value(root, 0)?;
    }
    Ok(decoder.out)
}

struct Decoder<'a> {
    types: &'a Types,
    payload: &'a [u8],
    position: usize,
    out: String,
    max_bytes: usize,
    logical: Option<LogicalTypes>,
}

impl<'a> Decoder<'a> {
    fn error(&self, reason: impl fmt::Display) -> SchemaError {
        SchemaError(format!("the payload was not written with this schema: at byte {}, {reason}", self.position))
    }

    fn push(&mut self, text: fmt::Arguments<'_>) {
        // Writing to a `String` cannot fail.
        let _ = self.out.write_fmt(text);
    }

    fn value(&mut self, type_id: TypeId, depth: usize) -> Result<(), SchemaError> {
        if depth > DEPTH_MAX {
            return Err(self.error(format!("values are nested more than {DEPTH_MAX} levels deep")));
        }
        if self.out.len() > self.max_bytes {
            return Err(self.error(format!("the JSON text is longer than {} bytes", self.max_bytes)));
        }
        match &self.types[type_id].kind {
            TypeKind::Primitive(primitive) => self.primitive(type_id, *primitive),
            TypeKind::Array(items) => self.blocks(*items, depth, false),
            TypeKind::Map(values) => self.blocks(*values, depth, true),
            TypeKind::Union(branches) => self.union(branches, depth),
            TypeKind::Record(record) => self.record(record, depth),
            TypeKind::Enum(type_id) => {
                let position = self.long()?;
                let symbol = usize::try_from(position).ok().and_then(|position| type_id.symbols.get(position));
                let symbol = symbol.ok_or_else(|| self.error(format!("enum index {position} is out of range")))?;
                self.push(format_args!("{}", Quoted(symbol)));
                Ok(())
            }
            TypeKind::Fixed(fixed) => {
                let bytes = self.take(fixed.size)?;
                self.binary(type_id, bytes);
                Ok(())
            }
            TypeKind::Reference(_) => Err(self.error("the schema has an unresolved type")),
        }
    }

    fn primitive(&mut self, type_id: TypeId, primitive: Primitive) -> Result<(), SchemaError> {
        match primitive {
            Primitive::Null => self.out.push_str("null"),
            Primitive::Boolean => match self.take(1)? {
                [0] => self.out.push_str("false"),
                [1] => self.out.push_str("true"),
                _ => return Err(self.error("a boolean is neither 0 nor 1")),
            },
            Primitive::Int => {
                let value = self.long()?;
                let value = i32::try_from(value).map_err(|_| self.error(format!("{value} is too large for an int")))?;
                self.integer(type_id, value.into());
            }
            Primitive::Long => {
                let value = self.long()?;
                self.integer(type_id, value);
            }
            Primitive::Float => {
                let bytes = self.array()?;
                self.out.push_str(&numbers::float(f32::from_le_bytes(bytes)));
            }
            Primitive::Double => {
                let bytes = self.array()?;
                self.out.push_str(&numbers::double(f64::from_le_bytes(bytes)));
            }
            Primitive::Bytes => {
                let bytes = self.length_prefixed()?;
                self.binary(type_id, bytes);
            }
            Primitive::String => self.string()?,
        }
        Ok(())
    }

    fn logical_type(&mut self, type_id: TypeId) -> Option<Logical> {
        self.logical.as_mut()?.get(self.types, type_id)
    }

    fn integer(&mut self, type_id: TypeId, value: i64) {
        if let Some(Logical::Temporal(logical)) = self.logical_type(type_id)
            && let Some(json) = logical.to_json(value)
        {
            return self.out.push_str(&json);
        }
        self.push(format_args!("{value}"));
    }

    fn binary(&mut self, type_id: TypeId, bytes: &[u8]) {
        if let Some(Logical::Binary(logical)) = self.logical_type(type_id)
            && let Some(json) = logical.to_json(bytes)
        {
            return self.out.push_str(&json);
        }
        self.bytes_as_string(bytes);
    }

    fn take(&mut self, length: usize) -> Result<&'a [u8], SchemaError> {
        let remaining = &self.payload[self.position..];
        let taken = remaining.get(..length);
        let taken =
            taken.ok_or_else(|| self.error(format!("expected {length} more bytes, found {}", remaining.len())))?;
        self.position += length;
        Ok(taken)
    }

    fn array<const N: usize>(&mut self) -> Result<[u8; N], SchemaError> {
        let mut bytes = [0; N];
        bytes.copy_from_slice(self.take(N)?);
        Ok(bytes)
    }

    /// Reads a zigzag varint of up to ten bytes.
    fn long(&mut self) -> Result<i64, SchemaError> {
        let mut bits = 0_u64;
        for shift in (0..64).step_by(7) {
            let byte = self.array::<1>()?[0];
            bits |= u64::from(byte & 0x7f) << shift;
            if byte < 0x80 {
                return Ok(unzigzag(bits));
            }
        }
        Err(self.error("a varint is longer than 10 bytes"))
    }

    fn length_prefixed(&mut self) -> Result<&'a [u8], SchemaError> {
        let length = self.long()?;
        let length = usize::try_from(length).map_err(|_| self.error(format!("length {length} is negative")))?;
        self.take(length)
    }

    fn string(&mut self) -> Result<(), SchemaError> {
        let text = String::from_utf8_lossy(self.length_prefixed()?);
        self.push(format_args!("{}", Quoted(&text)));
        Ok(())
    }

    fn bytes_as_string(&mut self, bytes: &[u8]) {
        let text: String = bytes.iter().map(|byte| char::from(*byte)).collect();
        self.push(format_args!("{}", Quoted(&text)));
    }

    /// Reads the blocks of an array or map. A negative count is followed by the block's size in bytes.
    fn blocks(&mut self, type_id: TypeId, depth: usize, is_map: bool) -> Result<(), SchemaError> {
        self.out.push(if is_map { '{' } else { '[' });
        let mut is_first = true;
        loop {
            let count = self.long()?;
            if count == 0 {
                break;
            }
            if count < 0 {
                self.long()?;
            }
            for _ in 0..count.unsigned_abs() {
                if !std::mem::take(&mut is_first) {
                    self.out.push(',');
                }
                if is_map {
                    self.string()?;
                    self.out.push(':');
                }
                self.value(type_id, depth + 1)?;
            }
        }
        self.out.push(if is_map { '}' } else { ']' });
        Ok(())
    }

    fn union(&mut self, branches: &[TypeId], depth: usize) -> Result<(), SchemaError> {
        let position = self.long()?;
        let branch = usize::try_from(position).ok().and_then(|position| branches.get(position));
        let &branch = branch.ok_or_else(|| self.error(format!("union index {position} is out of range")))?;
        if matches!(self.types[branch].kind, TypeKind::Primitive(Primitive::Null)) {
            self.out.push_str("null");
            return Ok(());
        }
        let types = self.types;
        self.push(format_args!("{{{}:", Quoted(types[branch].full_name())));
        self.value(branch, depth + 1)?;
        self.out.push('}');
        Ok(())
    }

    fn record(&mut self, record: &Record, depth: usize) -> Result<(), SchemaError> {
        self.out.push('{');
        for (position, field) in record.fields.iter().enumerate() {
            let comma = if position > 0 { "," } else { "" };
            self.push(format_args!("{comma}{}:", Quoted(&field.name)));
            self.value(field.type_id, depth + 1)?;
        }
        self.out.push('}');
        Ok(())
    }
}
