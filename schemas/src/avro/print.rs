//! Prints a schema like Java's `Schema.toString()`: each named type is defined at its first use and referenced by name
//! afterwards.

use super::types::{Enum, Field, Fixed, Named, Order, Record, Shape, TypeId, Types};
use crate::Invalid;
use crate::document::{Quoted, Value};
use std::collections::HashSet;
use std::fmt::Write as _;

/// Java's depth limit for writing JSON. Flat input can print deeply nested, because definitions move to their first
/// use.
const DEPTH_MAX: usize = 1000;

/// Prints a type. Types named in `known` are referenced, not defined.
pub(super) fn text<'a>(types: &'a Types, root: TypeId, known: &[&'a str]) -> Result<String, Invalid> {
    let mut printer = Printer { types, known: known.iter().copied().collect(), out: String::new() };
    printer.any(root, None, 1)?;
    Ok(printer.out)
}

struct Printer<'a> {
    types: &'a Types,
    known: HashSet<&'a str>,
    out: String,
}

impl<'a> Printer<'a> {
    fn any(&mut self, id: TypeId, namespace: Option<&str>, depth: usize) -> Result<(), Invalid> {
        if depth > DEPTH_MAX {
            let cure = "move some types into separate schemas and reference them";
            return Err(Invalid(format!("its types are nested more than {DEPTH_MAX} levels deep: {cure}")));
        }
        let of = &self.types[id];
        match &of.shape {
            Shape::Primitive(primitive) if of.properties.is_empty() => {
                self.push(format_args!("\"{}\"", primitive.name()));
                return Ok(());
            }
            Shape::Primitive(primitive) => self.push(format_args!("{{\"type\":\"{}\"", primitive.name())),
            Shape::Array(items) => {
                self.out.push_str("{\"type\":\"array\",\"items\":");
                self.any(*items, namespace, depth + 1)?;
            }
            Shape::Map(values) => {
                self.out.push_str("{\"type\":\"map\",\"values\":");
                self.any(*values, namespace, depth + 1)?;
            }
            Shape::Union(branches) => return self.union(branches, namespace, depth),
            Shape::Record(record) => {
                if self.is_known(&record.named, namespace) {
                    return Ok(());
                }
                self.record(record, namespace, depth)?;
            }
            Shape::Enum(of) => {
                if self.is_known(&of.named, namespace) {
                    return Ok(());
                }
                self.enumeration(of, namespace);
            }
            Shape::Fixed(fixed) => {
                if self.is_known(&fixed.named, namespace) {
                    return Ok(());
                }
                self.fixed(fixed, namespace);
            }
            Shape::Reference(reference) => {
                self.push(format_args!("{}", Quoted(&reference.full_name)));
                return Ok(());
            }
        }
        self.properties(&of.properties);
        self.aliases(of.named());
        self.out.push('}');
        Ok(())
    }

    fn push(&mut self, text: std::fmt::Arguments<'_>) {
        // Writing to a `String` cannot fail.
        let _ = self.out.write_fmt(text);
    }

    /// If the type is already defined, writes only its name and returns true.
    fn is_known(&mut self, named: &'a Named, namespace: Option<&str>) -> bool {
        if self.known.insert(named.name.full()) {
            return false;
        }
        self.push(format_args!("{}", Quoted(named.name.within(namespace))));
        true
    }

    fn begin(&mut self, kind: &str, named: &Named, namespace: Option<&str>) {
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

    fn union(&mut self, branches: &[TypeId], namespace: Option<&str>, depth: usize) -> Result<(), Invalid> {
        self.out.push('[');
        for (at, &branch) in branches.iter().enumerate() {
            if at > 0 {
                self.out.push(',');
            }
            self.any(branch, namespace, depth + 1)?;
        }
        self.out.push(']');
        Ok(())
    }

    fn record(&mut self, record: &'a Record, namespace: Option<&str>, depth: usize) -> Result<(), Invalid> {
        self.begin(if record.is_error { "error" } else { "record" }, &record.named, namespace);
        self.out.push_str(",\"fields\":[");
        for (at, field) in record.fields.iter().enumerate() {
            let comma = if at > 0 { "," } else { "" };
            self.push(format_args!("{comma}{{\"name\":{},\"type\":", Quoted(&field.name)));
            // Three JSON levels: the record, its field list and the field.
            self.any(field.of, record.named.name.namespace(), depth + 3)?;
            self.rest_of_field(field);
        }
        self.out.push(']');
        Ok(())
    }

    fn rest_of_field(&mut self, field: &Field) {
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

    fn enumeration(&mut self, of: &Enum, namespace: Option<&str>) {
        self.begin("enum", &of.named, namespace);
        if of.symbols.is_empty() {
            self.out.push_str(",\"symbols\":[]");
        }
        self.names("symbols", of.symbols.iter().map(String::as_str));
        if let Some(default) = &of.default {
            self.push(format_args!(",\"default\":{}", Quoted(default)));
        }
    }

    fn fixed(&mut self, fixed: &Fixed, namespace: Option<&str>) {
        self.begin("fixed", &fixed.named, namespace);
        self.push(format_args!(",\"size\":{}", fixed.size));
    }

    fn aliases(&mut self, named: Option<&Named>) {
        if let Some(named) = named {
            let namespace = named.name.namespace();
            self.names("aliases", named.aliases.iter().map(|alias| alias.within(namespace)));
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
