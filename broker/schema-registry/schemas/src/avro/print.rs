//! Prints a schema like Java's `Schema.toString()`: each named type is defined at its first use and referenced by name
//! afterwards.

use super::types::{Enum, Field, Fixed, NamedAttributes, Order, Record, TypeId, TypeKind, Types};
use crate::SchemaError;
use crate::json_parser::{Quoted, Value};
use std::collections::HashSet;
use std::fmt::Write as _;

/// Java's depth limit for writing JSON. Even a flat input schema can reach it, because each named type is printed
/// inline at its first use.
const DEPTH_MAX: usize = 1000;

/// Prints a type. Types named in `defined` are printed only as names.
pub(super) fn text<'a>(types: &'a Types, root: TypeId, defined: &[&'a str]) -> Result<String, SchemaError> {
    let mut printer = Printer { types, defined: defined.iter().copied().collect(), out: String::new() };
    printer.write_type(root, None, 1)?;
    Ok(printer.out)
}

struct Printer<'a> {
    types: &'a Types,
    defined: HashSet<&'a str>,
    out: String,
}

impl<'a> Printer<'a> {
    fn write_type(&mut self, id: TypeId, namespace: Option<&str>, depth: usize) -> Result<(), SchemaError> {
        if depth > DEPTH_MAX {
            let remedy = "move some types into separate schemas and reference them";
            return Err(SchemaError(format!("its types are nested more than {DEPTH_MAX} levels deep: {remedy}")));
        }
        let ty = &self.types[id];
        match &ty.kind {
            TypeKind::Primitive(primitive) if ty.properties.is_empty() => {
                self.push(format_args!("\"{}\"", primitive.name()));
                return Ok(());
            }
            TypeKind::Primitive(primitive) => self.push(format_args!("{{\"type\":\"{}\"", primitive.name())),
            TypeKind::Array(items) => {
                self.out.push_str("{\"type\":\"array\",\"items\":");
                self.write_type(*items, namespace, depth + 1)?;
            }
            TypeKind::Map(values) => {
                self.out.push_str("{\"type\":\"map\",\"values\":");
                self.write_type(*values, namespace, depth + 1)?;
            }
            TypeKind::Union(branches) => return self.union(branches, namespace, depth),
            TypeKind::Record(record) => {
                if self.write_name_if_defined(&record.named, namespace) {
                    return Ok(());
                }
                self.record(record, namespace, depth)?;
            }
            TypeKind::Enum(ty) => {
                if self.write_name_if_defined(&ty.named, namespace) {
                    return Ok(());
                }
                self.enumeration(ty, namespace);
            }
            TypeKind::Fixed(fixed) => {
                if self.write_name_if_defined(&fixed.named, namespace) {
                    return Ok(());
                }
                self.fixed(fixed, namespace);
            }
            TypeKind::Reference(reference) => {
                self.push(format_args!("{}", Quoted(&reference.full_name)));
                return Ok(());
            }
        }
        self.properties(&ty.properties);
        self.aliases(ty.named());
        self.out.push('}');
        Ok(())
    }

    fn push(&mut self, text: std::fmt::Arguments<'_>) {
        // Writing to a `String` cannot fail.
        let _ = self.out.write_fmt(text);
    }

    /// If the type is already defined, writes only its name and returns true.
    fn write_name_if_defined(&mut self, named: &'a NamedAttributes, namespace: Option<&str>) -> bool {
        if self.defined.insert(named.name.full()) {
            return false;
        }
        self.push(format_args!("{}", Quoted(named.name.relative_to(namespace))));
        true
    }

    fn open_named_type(&mut self, kind: &str, named: &NamedAttributes, namespace: Option<&str>) {
        self.push(format_args!("{{\"type\":\"{kind}\",\"name\":{}", Quoted(named.name.simple())));
        if named.name.namespace() != namespace {
            self.push(format_args!(",\"namespace\":{}", Quoted(named.name.namespace().unwrap_or_default())));
        }
        self.doc(named.doc.as_deref());
    }

    fn doc(&mut self, doc: Option<&str>) {
        if let Some(doc) = doc {
            self.push(format_args!(",\"doc\":{}", Quoted(doc)));
        }
    }

    fn union(&mut self, branches: &[TypeId], namespace: Option<&str>, depth: usize) -> Result<(), SchemaError> {
        self.out.push('[');
        for (at, &branch) in branches.iter().enumerate() {
            if at > 0 {
                self.out.push(',');
            }
            self.write_type(branch, namespace, depth + 1)?;
        }
        self.out.push(']');
        Ok(())
    }

    fn record(&mut self, record: &'a Record, namespace: Option<&str>, depth: usize) -> Result<(), SchemaError> {
        self.open_named_type(if record.is_error { "error" } else { "record" }, &record.named, namespace);
        self.out.push_str(",\"fields\":[");
        for (at, field) in record.fields.iter().enumerate() {
            let comma = if at > 0 { "," } else { "" };
            self.push(format_args!("{comma}{{\"name\":{},\"type\":", Quoted(&field.name)));
            // A field's type is three JSON levels deeper than its record: the record object, the field list and the
            // field object.
            self.write_type(field.type_id, record.named.name.namespace(), depth + 3)?;
            self.field_attributes(field);
        }
        self.out.push(']');
        Ok(())
    }

    fn field_attributes(&mut self, field: &Field) {
        self.doc(field.doc.as_deref());
        if let Some(default) = &field.default {
            self.push(format_args!(",\"default\":{default}"));
        }
        if field.order != Order::Ascending {
            self.push(format_args!(",\"order\":\"{}\"", field.order.name()));
        }
        self.names("aliases", field.aliases.iter().map(String::as_str));
        self.properties(&field.properties);
        self.out.push('}');
    }

    fn enumeration(&mut self, ty: &Enum, namespace: Option<&str>) {
        self.open_named_type("enum", &ty.named, namespace);
        if ty.symbols.is_empty() {
            self.out.push_str(",\"symbols\":[]");
        }
        self.names("symbols", ty.symbols.iter().map(String::as_str));
        if let Some(default) = &ty.default {
            self.push(format_args!(",\"default\":{}", Quoted(default)));
        }
    }

    fn fixed(&mut self, fixed: &Fixed, namespace: Option<&str>) {
        self.open_named_type("fixed", &fixed.named, namespace);
        self.push(format_args!(",\"size\":{}", fixed.size));
    }

    fn aliases(&mut self, named: Option<&NamedAttributes>) {
        if let Some(named) = named {
            let namespace = named.name.namespace();
            self.names("aliases", named.aliases.iter().map(|alias| alias.relative_to(namespace)));
        }
    }

    /// Writes a list of names, unless it is empty.
    fn names<'n>(&mut self, member: &str, names: impl Iterator<Item = &'n str>) {
        let mut names = names.peekable();
        if names.peek().is_none() {
            return;
        }
        self.push(format_args!(",\"{member}\":["));
        for (at, name) in names.enumerate() {
            let comma = if at > 0 { "," } else { "" };
            self.push(format_args!("{comma}{}", Quoted(name)));
        }
        self.out.push(']');
    }

    fn properties(&mut self, properties: &[(String, Value)]) {
        for (name, value) in properties {
            self.push(format_args!(",{}:{value}", Quoted(name)));
        }
    }
}
