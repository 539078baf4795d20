//! Decodes Avro's binary encoding to its JSON encoding, in which union values are wrapped in their type name and bytes
//! are characters up to U+00FF.

use super::logical_json::{Logical, LogicalTypes};
use super::numbers;
use super::types::{Primitive, Record, Shape, TypeId, Types};
use crate::Invalid;
use crate::document::Quoted;
use std::fmt::{self, Write as _};

/// The same depth limit as Java's JSON writer.
const DEPTH_MAX: usize = 1000;

/// Decodes a payload to JSON of at most about `max_bytes`. The limit is needed because zero-size items let a few bytes
/// expand without bound. With `logical`, values of logical types are shown in readable form.
pub(super) fn json(
    types: &Types,
    root: TypeId,
    payload: &[u8],
    max_bytes: usize,
    logical: Option<LogicalTypes>,
) -> Result<String, Invalid> {
    let mut decoder = Decoder { types, payload, at: 0, out: String::new(), max_bytes, logical };
    // Confluent's serializers write top-level bytes without a length prefix.
    if matches!(types[root].shape, Shape::Primitive(Primitive::Bytes)) {
        decoder.binary(root, payload);
    } else {
        decoder.value(root, 0)?;
    }
    Ok(decoder.out)
}

struct Decoder<'a> {
    types: &'a Types,
    payload: &'a [u8],
    at: usize,
    out: String,
    max_bytes: usize,
    logical: Option<LogicalTypes>,
}

impl<'a> Decoder<'a> {
    fn refusal(&self, why: impl fmt::Display) -> Invalid {
        Invalid(format!("the payload was not written with this schema: at byte {}, {why}", self.at))
    }

    fn push(&mut self, text: fmt::Arguments<'_>) {
        // Writing to a `String` cannot fail.
        let _ = self.out.write_fmt(text);
    }

    fn value(&mut self, of: TypeId, depth: usize) -> Result<(), Invalid> {
        if depth > DEPTH_MAX {
            return Err(self.refusal(format!("values are nested more than {DEPTH_MAX} levels deep")));
        }
        if self.out.len() > self.max_bytes {
            return Err(self.refusal(format!("the JSON text is longer than {} bytes", self.max_bytes)));
        }
        match &self.types[of].shape {
            Shape::Primitive(primitive) => self.primitive(of, *primitive),
            Shape::Array(items) => self.blocks(*items, depth, false),
            Shape::Map(values) => self.blocks(*values, depth, true),
            Shape::Union(branches) => self.union(branches, depth),
            Shape::Record(record) => self.record(record, depth),
            Shape::Enum(of) => {
                let at = self.long()?;
                let symbol = usize::try_from(at).ok().and_then(|at| of.symbols.get(at));
                let symbol = symbol.ok_or_else(|| self.refusal(format!("enum index {at} is out of range")))?;
                self.push(format_args!("{}", Quoted(symbol)));
                Ok(())
            }
            Shape::Fixed(fixed) => {
                let bytes = self.take(fixed.size)?;
                self.binary(of, bytes);
                Ok(())
            }
            Shape::Reference(_) => Err(self.refusal("the schema has an unresolved type")),
        }
    }

    fn primitive(&mut self, of: TypeId, primitive: Primitive) -> Result<(), Invalid> {
        match primitive {
            Primitive::Null => self.out.push_str("null"),
            Primitive::Boolean => match self.take(1)? {
                [0] => self.out.push_str("false"),
                [1] => self.out.push_str("true"),
                _ => return Err(self.refusal("a boolean is neither 0 nor 1")),
            },
            Primitive::Int => {
                let value = self.long()?;
                let value =
                    i32::try_from(value).map_err(|_| self.refusal(format!("{value} is too large for an int")))?;
                self.integer(of, value.into());
            }
            Primitive::Long => {
                let value = self.long()?;
                self.integer(of, value);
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
                let bytes = self.sized()?;
                self.binary(of, bytes);
            }
            Primitive::String => self.string()?,
        }
        Ok(())
    }

    fn logical_type(&mut self, of: TypeId) -> Option<Logical> {
        self.logical.as_mut()?.of(self.types, of)
    }

    fn integer(&mut self, of: TypeId, value: i64) {
        if let Some(Logical::Temporal(logical)) = self.logical_type(of)
            && let Some(json) = logical.to_json(value)
        {
            return self.out.push_str(&json);
        }
        self.push(format_args!("{value}"));
    }

    fn binary(&mut self, of: TypeId, bytes: &[u8]) {
        if let Some(Logical::Binary(logical)) = self.logical_type(of)
            && let Some(json) = logical.to_json(bytes)
        {
            return self.out.push_str(&json);
        }
        self.characters(bytes);
    }

    fn take(&mut self, length: usize) -> Result<&'a [u8], Invalid> {
        let left = &self.payload[self.at..];
        let taken = left.get(..length);
        let taken = taken.ok_or_else(|| self.refusal(format!("expected {length} more bytes, found {}", left.len())))?;
        self.at += length;
        Ok(taken)
    }

    fn array<const N: usize>(&mut self) -> Result<[u8; N], Invalid> {
        let mut bytes = [0; N];
        bytes.copy_from_slice(self.take(N)?);
        Ok(bytes)
    }

    /// Reads a zigzag varint of up to ten bytes.
    fn long(&mut self) -> Result<i64, Invalid> {
        let mut bits = 0_u64;
        for shift in (0..64).step_by(7) {
            let byte = self.array::<1>()?[0];
            bits |= u64::from(byte & 0x7f) << shift;
            if byte < 0x80 {
                return Ok((bits >> 1).cast_signed() ^ -(bits & 1).cast_signed());
            }
        }
        Err(self.refusal("a varint is longer than 10 bytes"))
    }

    fn sized(&mut self) -> Result<&'a [u8], Invalid> {
        let length = self.long()?;
        let length = usize::try_from(length).map_err(|_| self.refusal(format!("length {length} is negative")))?;
        self.take(length)
    }

    fn string(&mut self) -> Result<(), Invalid> {
        let text = String::from_utf8_lossy(self.sized()?);
        self.push(format_args!("{}", Quoted(&text)));
        Ok(())
    }

    fn characters(&mut self, bytes: &[u8]) {
        let text: String = bytes.iter().map(|byte| char::from(*byte)).collect();
        self.push(format_args!("{}", Quoted(&text)));
    }

    /// Reads the blocks of an array or map. A negative count is followed by the block's size in bytes.
    fn blocks(&mut self, of: TypeId, depth: usize, is_map: bool) -> Result<(), Invalid> {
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
                self.value(of, depth + 1)?;
            }
        }
        self.out.push(if is_map { '}' } else { ']' });
        Ok(())
    }

    fn union(&mut self, branches: &[TypeId], depth: usize) -> Result<(), Invalid> {
        let at = self.long()?;
        let branch = usize::try_from(at).ok().and_then(|at| branches.get(at));
        let &branch = branch.ok_or_else(|| self.refusal(format!("union index {at} is out of range")))?;
        if matches!(self.types[branch].shape, Shape::Primitive(Primitive::Null)) {
            self.out.push_str("null");
            return Ok(());
        }
        let types = self.types;
        self.push(format_args!("{{{}:", Quoted(types[branch].full_name())));
        self.value(branch, depth + 1)?;
        self.out.push('}');
        Ok(())
    }

    fn record(&mut self, record: &Record, depth: usize) -> Result<(), Invalid> {
        self.out.push('{');
        for (at, field) in record.fields.iter().enumerate() {
            let comma = if at > 0 { "," } else { "" };
            self.push(format_args!("{comma}{}:", Quoted(&field.name)));
            self.value(field.of, depth + 1)?;
        }
        self.out.push('}');
        Ok(())
    }
}
