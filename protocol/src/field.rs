//! The wire encoding of each field type.

use std::sync::Arc;

use bytes::Bytes;

use crate::wire::{DecodeError, Decoder, Encoder, LengthWidth, Records};
use crate::{ErrorCode, Uuid};

/// The parameters that determine a field's encoding.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Layout {
    /// The version of the message.
    pub version: i16,
    /// Whether the version is flexible: compact lengths, tagged fields (KIP-482).
    pub flexible: bool,
    /// Whether the field may be null in this version.
    pub nullable: bool,
}

impl Layout {
    fn never_null(self) -> Layout {
        Layout { nullable: false, ..self }
    }
}

/// The kind of a field, for comparison with Kafka's schemas.
#[derive(Clone, Copy, Debug)]
pub enum Kind {
    /// A primitive type, by its name in Kafka's schemas.
    Primitive(&'static str),
    /// An array.
    Array(&'static Kind),
    /// A nested struct.
    Struct(&'static StructInfo),
}

/// The declaration of a struct.
#[derive(Debug)]
pub struct StructInfo {
    /// The struct's name.
    pub name: &'static str,
    /// The fields, in wire order.
    pub fields: &'static [FieldInfo],
    /// Visits each field's default value. Only tests have it, because it links the `Debug` code of every message.
    #[cfg(feature = "arbitrary")]
    pub(crate) visit_defaults: fn(&mut DefaultsVisitor<'_>),
}

#[cfg(feature = "arbitrary")]
type DefaultsVisitor<'a> = dyn FnMut(&[&dyn std::fmt::Debug]) + 'a;

#[cfg(feature = "arbitrary")]
impl StructInfo {
    /// The default value of one of this struct's fields, in `Debug` format.
    pub fn default_of(&self, field: &FieldInfo) -> Option<String> {
        let (index, mut text) = (self.fields.iter().position(|own| own.name == field.name)?, None);
        (self.visit_defaults)(&mut |defaults| text = Some(format!("{:?}", defaults[index])));
        text
    }
}

/// The declaration of a field.
#[derive(Clone, Debug)]
pub struct FieldInfo {
    /// The field's name in snake case.
    pub name: &'static str,
    /// The field's type.
    pub kind: Kind,
    /// Whether the Rust type can represent null.
    pub optional: bool,
    /// The field's versions, nullability and tag.
    pub meta: FieldMeta,
}

impl FieldInfo {
    pub(crate) const fn of<T: Field>(name: &'static str, meta: FieldMeta) -> FieldInfo {
        FieldInfo { name, kind: T::KIND, optional: T::OPTIONAL, meta }
    }
}

/// A field's versions, nullability and tag.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct FieldMeta {
    /// The first version that has the field.
    pub since: i16,
    /// The last version that has the field.
    pub until: i16,
    /// The first version in which the field may be null.
    pub nullable_since: i16,
    /// The tag, for a tagged field.
    pub tag: Option<u32>,
    /// The first version in which a formerly regular field is tagged.
    pub tagged_since: i16,
}

impl FieldMeta {
    /// A field that is in every version, never null and not tagged.
    pub const fn new() -> FieldMeta {
        FieldMeta { since: 0, until: i16::MAX, nullable_since: i16::MAX, tag: None, tagged_since: 0 }
    }

    /// Sets the first version that has the field.
    pub const fn since(self, version: i16) -> FieldMeta {
        FieldMeta { since: version, ..self }
    }

    /// Sets the last version that has the field.
    pub const fn until(self, version: i16) -> FieldMeta {
        FieldMeta { until: version, ..self }
    }

    /// Sets the first version in which the field may be null.
    pub const fn nullable(self, version: i16) -> FieldMeta {
        FieldMeta { nullable_since: version, ..self }
    }

    /// Makes the field a tagged field.
    pub const fn tag(self, tag: u32) -> FieldMeta {
        FieldMeta { tag: Some(tag), ..self }
    }

    /// Makes the field regular below `version`, and tagged from `version` on.
    pub const fn tagged(self, version: i16) -> FieldMeta {
        FieldMeta { tagged_since: version, ..self }
    }

    /// Whether the field is a regular, untagged field in this version.
    pub const fn is_plain_in(&self, version: i16) -> bool {
        self.since <= version && version <= self.until && (self.tag.is_none() || version < self.tagged_since)
    }

    /// Whether the field is a tagged field in this version.
    pub const fn is_tagged_in(&self, version: i16) -> bool {
        self.since <= version && version <= self.until && self.tag.is_some() && version >= self.tagged_since
    }

    /// Returns the field's encoding parameters in this version.
    pub const fn layout(&self, version: i16, flexible: bool) -> Layout {
        Layout { version, flexible, nullable: version >= self.nullable_since }
    }
}

impl Default for FieldMeta {
    fn default() -> Self {
        FieldMeta::new()
    }
}

/// A type that can be a field.
pub trait Field: Sized {
    /// The type in Kafka's schemas.
    const KIND: Kind;
    /// Whether the type can represent null.
    const OPTIONAL: bool = false;

    /// Reads a value.
    fn read(decoder: &mut Decoder, layout: Layout) -> Result<Self, DecodeError>;
    /// Writes a value.
    fn write(&self, encoder: &mut Encoder, layout: Layout);

    /// Reads a nullable value. This default implementation is for structs, which start with a marker byte (KIP-893): -1
    /// for null, or 1 if the struct follows. In a tagged field, a lone 0 also means null. Types with a length prefix
    /// encode null in the length instead.
    fn read_nullable(decoder: &mut Decoder, layout: Layout) -> Result<Option<Self>, DecodeError> {
        match decoder.i8()? {
            -1 => Ok(None),
            0 if decoder.remaining() == 0 => Ok(None),
            1 => Self::read(decoder, layout.never_null()).map(Some),
            marker => Err(DecodeError::InvalidMarker(marker)),
        }
    }

    /// Writes a value that may be null.
    fn write_nullable(value: Option<&Self>, encoder: &mut Encoder, layout: Layout) {
        match value {
            None => encoder.i8(-1),
            Some(value) => {
                encoder.i8(1);
                value.write(encoder, layout.never_null());
            }
        }
    }

    /// Writes the substitute for null in a version where the field is not nullable.
    fn write_absent(encoder: &mut Encoder, layout: Layout);

    /// Calls `visit` with every error code in the value.
    fn visit_errors(&self, _visit: &mut dyn FnMut(ErrorCode)) {}

    /// Returns the `throttle_time_ms` field, for a struct that has one.
    fn throttle_time_ms(&mut self) -> Option<&mut i32> {
        None
    }
}

macro_rules! number {
    ($($type:ident $name:literal $read:ident $write:ident $as:ident;)*) => {$(
        impl Field for $type {
            const KIND: Kind = Kind::Primitive($name);

            fn read(decoder: &mut Decoder, _: Layout) -> Result<Self, DecodeError> {
                Ok(decoder.$read()? as $type)
            }

            fn write(&self, encoder: &mut Encoder, _: Layout) {
                encoder.$write(*self as $as);
            }

            fn write_absent(encoder: &mut Encoder, _: Layout) {
                encoder.$write(0);
            }
        }
    )*};
}

number! {
    i8 "int8" i8 i8 i8;
    i16 "int16" i16 i16 i16;
    u16 "uint16" i16 i16 i16;
    i32 "int32" i32 i32 i32;
    u32 "uint32" i32 i32 i32;
    i64 "int64" i64 i64 i64;
}

impl Field for bool {
    const KIND: Kind = Kind::Primitive("bool");

    fn read(decoder: &mut Decoder, _: Layout) -> Result<Self, DecodeError> {
        Ok(decoder.i8()? != 0)
    }

    fn write(&self, encoder: &mut Encoder, _: Layout) {
        encoder.i8(i8::from(*self));
    }

    fn write_absent(encoder: &mut Encoder, _: Layout) {
        encoder.i8(0);
    }
}

impl Field for f64 {
    const KIND: Kind = Kind::Primitive("float64");

    fn read(decoder: &mut Decoder, _: Layout) -> Result<Self, DecodeError> {
        Ok(f64::from_bits(decoder.i64()? as u64))
    }

    fn write(&self, encoder: &mut Encoder, _: Layout) {
        encoder.i64(self.to_bits() as i64);
    }

    fn write_absent(encoder: &mut Encoder, _: Layout) {
        encoder.i64(0);
    }
}

impl Field for ErrorCode {
    const KIND: Kind = Kind::Primitive("int16");

    fn read(decoder: &mut Decoder, _: Layout) -> Result<Self, DecodeError> {
        decoder.i16().map(ErrorCode)
    }

    fn write(&self, encoder: &mut Encoder, _: Layout) {
        encoder.i16(self.0);
    }

    fn write_absent(encoder: &mut Encoder, _: Layout) {
        encoder.i16(0);
    }

    fn visit_errors(&self, visit: &mut dyn FnMut(ErrorCode)) {
        visit(*self);
    }
}

impl Field for Uuid {
    const KIND: Kind = Kind::Primitive("uuid");

    fn read(decoder: &mut Decoder, _: Layout) -> Result<Self, DecodeError> {
        let mut id = [0; 16];
        id.copy_from_slice(&decoder.take(16)?);
        Ok(Uuid(id))
    }

    fn write(&self, encoder: &mut Encoder, _: Layout) {
        encoder.slice(&self.0);
    }

    fn write_absent(encoder: &mut Encoder, _: Layout) {
        encoder.slice(&[0; 16]);
    }
}

impl Field for String {
    const KIND: Kind = Kind::Primitive("string");

    fn read(decoder: &mut Decoder, layout: Layout) -> Result<Self, DecodeError> {
        Self::read_nullable(decoder, layout)?.ok_or(DecodeError::InvalidLength(-1))
    }

    fn write(&self, encoder: &mut Encoder, layout: Layout) {
        Self::write_nullable(Some(self), encoder, layout);
    }

    fn read_nullable(decoder: &mut Decoder, layout: Layout) -> Result<Option<Self>, DecodeError> {
        decoder.length(layout.flexible, LengthWidth::Int16)?.map(|length| decoder.text(length)).transpose()
    }

    fn write_nullable(value: Option<&Self>, encoder: &mut Encoder, layout: Layout) {
        let text = value.map(|text| if layout.flexible { text } else { truncate_to_i16_length(text) });
        encoder.length(text.map(str::len), layout.flexible, LengthWidth::Int16);
        encoder.slice(text.unwrap_or_default().as_bytes());
    }

    fn write_absent(encoder: &mut Encoder, layout: Layout) {
        encoder.length(Some(0), layout.flexible, LengthWidth::Int16);
    }
}

/// Encoded like `String`. An `Arc<str>` can be stored or echoed in a response without copying.
impl Field for Arc<str> {
    const KIND: Kind = String::KIND;

    fn read(decoder: &mut Decoder, layout: Layout) -> Result<Self, DecodeError> {
        let length = decoder.length(layout.flexible, LengthWidth::Int16)?.ok_or(DecodeError::InvalidLength(-1))?;
        decoder.shared_text(length)
    }

    fn write(&self, encoder: &mut Encoder, layout: Layout) {
        let text = if layout.flexible { self } else { truncate_to_i16_length(self) };
        encoder.length(Some(text.len()), layout.flexible, LengthWidth::Int16);
        encoder.slice(text.as_bytes());
    }

    fn write_absent(encoder: &mut Encoder, layout: Layout) {
        String::write_absent(encoder, layout);
    }
}

/// Truncates a string to the 16-bit length of non-flexible versions. A longer string can only have arrived through a
/// flexible version.
fn truncate_to_i16_length(text: &str) -> &str {
    &text[..text.floor_char_boundary(i16::MAX as usize)]
}

impl Field for Bytes {
    const KIND: Kind = Kind::Primitive("bytes");

    fn read(decoder: &mut Decoder, layout: Layout) -> Result<Self, DecodeError> {
        Self::read_nullable(decoder, layout)?.ok_or(DecodeError::InvalidLength(-1))
    }

    fn write(&self, encoder: &mut Encoder, layout: Layout) {
        Self::write_nullable(Some(self), encoder, layout);
    }

    fn read_nullable(decoder: &mut Decoder, layout: Layout) -> Result<Option<Self>, DecodeError> {
        decoder.length(layout.flexible, LengthWidth::Int32)?.map(|length| decoder.take(length)).transpose()
    }

    fn write_nullable(value: Option<&Self>, encoder: &mut Encoder, layout: Layout) {
        encoder.length(value.map(Bytes::len), layout.flexible, LengthWidth::Int32);
        value.into_iter().for_each(|bytes| encoder.shared(bytes));
    }

    fn write_absent(encoder: &mut Encoder, layout: Layout) {
        encoder.length(Some(0), layout.flexible, LengthWidth::Int32);
    }
}

impl Field for Records {
    const KIND: Kind = Kind::Primitive("records");

    fn read(decoder: &mut Decoder, layout: Layout) -> Result<Self, DecodeError> {
        Bytes::read(decoder, layout).map(Records::from)
    }

    fn write(&self, encoder: &mut Encoder, layout: Layout) {
        Self::write_nullable(Some(self), encoder, layout);
    }

    fn read_nullable(decoder: &mut Decoder, layout: Layout) -> Result<Option<Self>, DecodeError> {
        Ok(Bytes::read_nullable(decoder, layout)?.map(Records::from))
    }

    fn write_nullable(value: Option<&Self>, encoder: &mut Encoder, layout: Layout) {
        encoder.length(value.map(Records::len), layout.flexible, LengthWidth::Int32);
        value.into_iter().flat_map(Records::chunks).for_each(|chunk| encoder.shared(chunk));
    }

    fn write_absent(encoder: &mut Encoder, layout: Layout) {
        encoder.length(Some(0), layout.flexible, LengthWidth::Int32);
    }
}

impl<T: Field> Field for Vec<T> {
    const KIND: Kind = Kind::Array(&T::KIND);

    fn read(decoder: &mut Decoder, layout: Layout) -> Result<Self, DecodeError> {
        Self::read_nullable(decoder, layout)?.ok_or(DecodeError::InvalidLength(-1))
    }

    fn write(&self, encoder: &mut Encoder, layout: Layout) {
        Self::write_nullable(Some(self), encoder, layout);
    }

    fn read_nullable(decoder: &mut Decoder, layout: Layout) -> Result<Option<Self>, DecodeError> {
        let Some(count) = decoder.length(layout.flexible, LengthWidth::Int32)? else { return Ok(None) };
        decoder.charge(count.saturating_mul(size_of::<T>()))?;
        let mut items = Vec::with_capacity(count);
        for _ in 0..count {
            items.push(T::read(decoder, layout.never_null())?);
        }
        Ok(Some(items))
    }

    fn write_nullable(value: Option<&Self>, encoder: &mut Encoder, layout: Layout) {
        encoder.length(value.map(Vec::len), layout.flexible, LengthWidth::Int32);
        value.into_iter().flatten().for_each(|item| item.write(encoder, layout.never_null()));
    }

    fn write_absent(encoder: &mut Encoder, layout: Layout) {
        encoder.length(Some(0), layout.flexible, LengthWidth::Int32);
    }

    fn visit_errors(&self, visit: &mut dyn FnMut(ErrorCode)) {
        self.iter().for_each(|item| item.visit_errors(visit));
    }
}

impl<T: Field> Field for Option<T> {
    const KIND: Kind = T::KIND;
    const OPTIONAL: bool = true;

    fn read(decoder: &mut Decoder, layout: Layout) -> Result<Self, DecodeError> {
        if layout.nullable { T::read_nullable(decoder, layout) } else { T::read(decoder, layout).map(Some) }
    }

    fn write(&self, encoder: &mut Encoder, layout: Layout) {
        match self {
            value if layout.nullable => T::write_nullable(value.as_ref(), encoder, layout),
            Some(value) => value.write(encoder, layout),
            None => T::write_absent(encoder, layout),
        }
    }

    fn write_absent(encoder: &mut Encoder, layout: Layout) {
        T::write_absent(encoder, layout);
    }

    fn visit_errors(&self, visit: &mut dyn FnMut(ErrorCode)) {
        self.iter().for_each(|value| value.visit_errors(visit));
    }
}
