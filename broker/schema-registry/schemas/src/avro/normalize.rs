//! Normalizes a schema so that purely cosmetic differences disappear: uses full names and sorts properties.
//!
//! As in Confluent Schema Registry, the result is parsed and printed once more. This has side effects: an `error`
//! becomes a `record`, and a type without a namespace takes the enclosing one.

use super::types::{Field, NamedAttributes, Order, Primitive, Type, TypeId, TypeKind, Types};
use super::{logical, numbers};
use crate::json_parser::{Quoted, Value};
use ordered::OrderBy;
use std::collections::HashSet;
use std::fmt::{self, Write as _};

/// Writes the schema with full names and sorted properties. The caller parses and prints this text once more to get the
/// normalized form. Types named in `defined` are written only as names.
pub(super) fn text<'a>(types: &'a Types, root: TypeId, defined: &[&'a str]) -> String {
    let mut normalizer = Normalizer { types, defined: defined.iter().copied().collect(), out: String::new() };
    normalizer.write_type(root);
    normalizer.out
}

struct Normalizer<'a> {
    types: &'a Types,
    defined: HashSet<&'a str>,
    out: String,
}

impl<'a> Normalizer<'a> {
    /// Writes a type. Needs no depth limit, because it recurses no deeper than `print` did during parsing.
    fn write_type(&mut self, id: TypeId) {
        let ty = &self.types[id];
        if let TypeKind::Union(branches) = &ty.kind {
            self.out.push('[');
            for (at, &branch) in branches.iter().enumerate() {
                self.comma(at);
                self.write_type(branch);
            }
            self.out.push(']');
            return;
        }
        if matches!(ty.kind, TypeKind::Primitive(_)) && ty.properties.is_empty() {
            self.push(format_args!("\"{}\"", ty.keyword()));
            return;
        }
        if let Some(named) = ty.named() {
            if !self.defined.insert(named.name.full()) {
                self.push(format_args!("{}", Quoted(named.name.full())));
                return;
            }
            self.push(format_args!("{{\"name\":{},\"type\":\"{}\"", Quoted(named.name.full()), ty.keyword()));
        } else {
            self.push(format_args!("{{\"type\":\"{}\"", ty.keyword()));
        }
        self.write_kind_attributes(ty);
        self.logical_type(id);
        if let Some(named) = ty.named() {
            self.doc_and_aliases(named);
        }
        self.properties(&ty.properties);
        self.out.push('}');
    }

    fn push(&mut self, text: fmt::Arguments<'_>) {
        // Writing to a `String` cannot fail.
        let _ = self.out.write_fmt(text);
    }

    fn comma(&mut self, at: usize) {
        if at > 0 {
            self.out.push(',');
        }
    }

    fn write_kind_attributes(&mut self, ty: &'a Type) {
        match &ty.kind {
            TypeKind::Array(items) => {
                self.out.push_str(",\"items\":");
                self.write_type(*items);
            }
            TypeKind::Map(values) => {
                self.out.push_str(",\"values\":");
                self.write_type(*values);
            }
            TypeKind::Record(record) => {
                self.out.push_str(",\"fields\":[");
                for (at, field) in record.fields.iter().enumerate() {
                    self.comma(at);
                    self.field(field);
                }
                self.out.push(']');
            }
            TypeKind::Enum(ty) => {
                self.out.push_str(",\"symbols\":");
                self.names(ty.symbols.iter().map(String::as_str));
                if let Some(default) = &ty.default {
                    self.push(format_args!(",\"default\":{}", Quoted(default)));
                }
            }
            TypeKind::Fixed(fixed) => self.push(format_args!(",\"size\":{}", fixed.size)),
            TypeKind::Primitive(_) | TypeKind::Union(_) | TypeKind::Reference(_) => {}
        }
    }

    fn names<'n>(&mut self, names: impl Iterator<Item = &'n str>) {
        self.out.push('[');
        for (at, name) in names.enumerate() {
            self.comma(at);
            self.push(format_args!("{}", Quoted(name)));
        }
        self.out.push(']');
    }

    fn sorted_aliases<'n>(&mut self, names: impl Iterator<Item = &'n str>) {
        let mut names: Vec<&str> = names.collect();
        if !names.is_empty() {
            names.order_by(|a, b| java_order(a, b));
            self.out.push_str(",\"aliases\":");
            self.names(names.into_iter());
        }
    }

    fn doc_and_aliases(&mut self, named: &NamedAttributes) {
        if let Some(doc) = named.doc.as_deref().filter(|doc| !doc.is_empty()) {
            self.push(format_args!(",\"doc\":{}", Quoted(doc)));
        }
        // A leading dot stops an alias without a namespace from taking the type's namespace.
        let has_namespace = named.name.namespace().is_some();
        let aliases = named.aliases.iter().map(|alias| match alias.namespace() {
            None if has_namespace => format!(".{}", alias.simple()),
            _ => alias.full().to_owned(),
        });
        let aliases: Vec<String> = aliases.collect();
        self.sorted_aliases(aliases.iter().map(String::as_str));
    }

    fn field(&mut self, field: &Field) {
        self.push(format_args!("{{\"name\":{},\"type\":", Quoted(&field.name)));
        self.write_type(field.type_id);
        if field.order != Order::Ascending {
            self.push(format_args!(",\"order\":\"{}\"", field.order.name()));
        }
        if let Some(doc) = &field.doc {
            self.push(format_args!(",\"doc\":{}", Quoted(doc)));
        }
        self.sorted_aliases(field.aliases.iter().map(String::as_str));
        if let Some(default) = field.default.as_ref().and_then(|default| self.default(Some(field.type_id), default)) {
            self.push(format_args!(",\"default\":{}", sorted(&default)));
        }
        self.properties(&field.properties);
        self.out.push('}');
    }

    /// Writes the logical type, so that it precedes the other properties. `properties` writes it a second time, which
    /// is harmless: when the text is parsed again, a duplicate JSON member keeps its first position.
    fn logical_type(&mut self, id: TypeId) {
        let Some(name) = logical::logical_type_name(self.types, id) else { return };
        self.push(format_args!(",\"{}\":{}", logical::PROPERTY, Quoted(name)));
        if let Some((precision, scale)) = logical::decimal(&self.types[id]).filter(|_| name == "decimal") {
            self.push(format_args!(",\"precision\":{precision}"));
            if scale != 0 {
                self.push(format_args!(",\"scale\":{scale}"));
            }
        }
    }

    fn properties(&mut self, properties: &[(String, Value)]) {
        let mut properties: Vec<&(String, Value)> = properties.iter().collect();
        properties.order_by(|(a, _), (b, _)| java_order(a, b));
        for (name, value) in properties {
            self.push(format_args!(",{}:{}", Quoted(name), sorted(value)));
        }
    }

    /// Converts a default value to its field's type, so that `1` becomes `1.0` for a double. Returns `None` where
    /// Java's conversion fails. Like Java, considers only the first branch of a union.
    fn default(&self, ty: Option<TypeId>, value: &Value) -> Option<Value> {
        let kind = ty.map(|ty| &self.types[ty].kind);
        if let Some(TypeKind::Union(branches)) = kind {
            return self.default(branches.first().copied(), value);
        }
        match value {
            Value::Null | Value::Bool(_) => Some(value.clone()),
            Value::Number(digits) => default_number(kind, digits).map(Value::Number),
            Value::String(text) => match kind {
                None | Some(TypeKind::Enum(_) | TypeKind::Primitive(Primitive::String)) => Some(value.clone()),
                Some(TypeKind::Fixed(_) | TypeKind::Primitive(Primitive::Bytes)) => {
                    Some(Value::String(text.chars().map(|char| if char > '\u{ff}' { '?' } else { char }).collect()))
                }
                _ => None,
            },
            Value::Array(items) => {
                let ty = if let Some(TypeKind::Array(ty)) = kind { Some(*ty) } else { None };
                Some(Value::Array(items.iter().map(|item| self.inner_default(ty, item)).collect()))
            }
            Value::Object(members) => {
                let ty = |name: &str| match kind? {
                    TypeKind::Map(ty) => Some(*ty),
                    TypeKind::Record(record) => record.field(name).map(|field| field.type_id),
                    _ => None,
                };
                let members = members.iter().map(|(name, value)| (name.clone(), self.inner_default(ty(name), value)));
                Some(Value::Object(members.collect()))
            }
        }
    }

    /// Converts a value that is nested in a default value. If it cannot be converted, keeps it unchanged, whereas Java
    /// fails.
    fn inner_default(&self, ty: Option<TypeId>, value: &Value) -> Value {
        self.default(ty, value).unwrap_or_else(|| value.clone())
    }
}

fn default_number(shape: Option<&TypeKind>, digits: &str) -> Option<String> {
    let primitive = match shape {
        None => None,
        Some(TypeKind::Primitive(primitive)) => Some(*primitive),
        Some(_) => return None,
    };
    let is_integer = numbers::is_integer(digits);
    if is_integer && digits.parse::<i64>().is_err() {
        return None;
    }
    match primitive {
        None => Some(digits.to_owned()),
        Some(Primitive::Int | Primitive::Long) if is_integer => Some(digits.to_owned()),
        // Non-numeric values such as "NaN" stay unchanged.
        Some(Primitive::Double) => Some(digits.parse().map_or_else(|_| digits.to_owned(), numbers::double)),
        Some(Primitive::Float) => {
            Some(digits.parse::<f64>().map_or_else(|_| digits.to_owned(), |value| numbers::float(value as f32)))
        }
        Some(_) => None,
    }
}

fn sorted(value: &Value) -> Value {
    match value {
        Value::Array(items) => Value::Array(items.iter().map(sorted).collect()),
        Value::Object(members) => {
            let mut members: Vec<_> = members.iter().map(|(name, value)| (name.clone(), sorted(value))).collect();
            members.order_by(|(a, _), (b, _)| java_order(a, b));
            Value::Object(members)
        }
        other => other.clone(),
    }
}

/// Compares UTF-16 code units, as Java does. This differs from code point order outside the BMP.
pub(super) fn java_order(a: &str, b: &str) -> std::cmp::Ordering {
    a.encode_utf16().cmp(b.encode_utf16())
}
