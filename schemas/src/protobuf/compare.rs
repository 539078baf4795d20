//! Checks Protobuf compatibility with the rules and messages of Confluent Schema Registry.
//!
//! Fields are matched by number within messages of the same name, and imported types are compared recursively. Types
//! are not compared for fields that moved into a oneof, or for the fields of a removed or renamed oneof.

use super::model::{Field, File, Label, Message, Oneof, Type};
use super::names::{Found, Names, Scope};
use super::parser::is_scalar;
use crate::Difference;
use crate::java_order;
use std::collections::{HashMap, HashSet};

/// The maximum recursion depth. Deeper messages are queued and compared later.
const NESTED_MAX: usize = 64;
/// After this many fields, imported messages are queued, so that each pair is compared only once more.
const FIELDS_MAX: usize = 20_000;
/// The maximum number of differences reported.
const DIFFERENCES_MAX: usize = 1000;
/// The maximum total size of the differences, each of which may repeat a long name.
const DIFFERENCES_MAX_BYTES: usize = 512 * 1024;

/// A schema before or after a change.
pub(super) struct Side<'a> {
    file: &'a File,
    names: Names<'a>,
}

impl<'a> Side<'a> {
    pub(super) fn new(file: &'a File, imports: &'a [(String, File)]) -> Side<'a> {
        Side { file, names: Names::new(file, imports) }
    }
}

/// The old and new versions of an element.
#[derive(Clone, Copy)]
struct Pair<T> {
    old: T,
    new: T,
}

/// Returns the reasons why `new` cannot read data written with `old`.
pub(super) fn differences<'a>(old: &'a Side<'a>, new: &'a Side<'a>) -> Vec<Difference> {
    let mut comparison = Comparison {
        sides: Pair { old, new },
        path: Vec::new(),
        open: Vec::new(),
        later: Vec::new(),
        postponed: HashSet::new(),
        fields: 0,
        count: 0,
        found_bytes: 0,
        found: Vec::new(),
    };
    if old.file.package != new.file.package {
        let advice = match &old.file.package {
            Some(package) => format!("keep the package {package}, or register the schema under another subject"),
            None => "leave the schema without a package, or register it under another subject".to_owned(),
        };
        comparison.add("PACKAGE_CHANGED", advice);
    }
    let scopes = Pair { old: old.names.package(old.file), new: new.names.package(new.file) };
    comparison.types(scopes, Pair { old: &old.file.types, new: &new.file.types });
    while let Some((path, scopes, messages)) = comparison.later.pop() {
        comparison.path = path;
        comparison.messages(scopes, messages);
    }
    comparison.found
}

struct Comparison<'a> {
    sides: Pair<&'a Side<'a>>,
    path: Vec<String>,
    /// The old messages currently being compared, to stop at recursive types.
    open: Vec<&'a Message>,
    later: Vec<(Vec<String>, Pair<Scope>, Pair<&'a Message>)>,
    postponed: HashSet<(Scope, Scope)>,
    fields: usize,
    count: usize,
    found_bytes: usize,
    found: Vec<Difference>,
}

fn by_number(fields: &[Field]) -> HashMap<i32, &Field> {
    fields.iter().map(|field| (field.number, field)).collect()
}

/// Returns the field numbers in Java `HashMap` order.
fn numbers(fields: &[Field]) -> Vec<i32> {
    let mut seen = HashSet::new();
    java_order::of_map(fields.iter().map(|field| field.number).filter(|number| seen.insert(*number)).collect())
}

impl<'a> Comparison<'a> {
    fn add(&mut self, error_type: &'static str, advice: String) {
        self.count += 1;
        if self.found.len() < DIFFERENCES_MAX && self.found_bytes < DIFFERENCES_MAX_BYTES {
            let description = description(error_type, &format!("#/{}", self.path.join("/")));
            self.found_bytes += description.len() + advice.len();
            self.found.push(Difference { error_type, description, additional_info: None, advice: Some(advice) });
        }
    }

    fn at<T>(&mut self, part: impl ToString, compare: impl FnOnce(&mut Comparison<'a>) -> T) -> T {
        self.path.push(part.to_string());
        let result = compare(self);
        self.path.pop();
        result
    }

    fn types(&mut self, scopes: Pair<Scope>, types: Pair<&'a [Type]>) {
        let by_name = |types: &'a [Type]| -> HashMap<&'a str, &'a Message> {
            types.iter().filter_map(Type::as_message).map(|message| (message.name.as_str(), message)).collect()
        };
        // If two messages have the same name, the last wins.
        let (olds, news) = (by_name(types.old), by_name(types.new));
        let names = |types: &'a [Type]| {
            java_order::of_map(types.iter().filter_map(Type::as_message).map(|message| message.name.as_str()).collect())
        };
        for name in java_order::of_sets(&names(types.old), &names(types.new)) {
            let Some(old) = olds.get(name) else { continue };
            let sides = self.sides;
            let inside = Pair {
                old: sides.old.names.enter(scopes.old, &old.name).unwrap_or(scopes.old),
                new: sides.new.names.enter(scopes.new, &old.name).unwrap_or(scopes.new),
            };
            self.at(&old.name, |comparison| match news.get(name) {
                Some(new) => comparison.messages(inside, Pair { old, new }),
                None if old.is_map_entry() => {}
                None => {
                    comparison.add("MESSAGE_REMOVED", format!("keep the message {}, even if nothing uses it", old.name))
                }
            });
        }
    }

    fn messages(&mut self, scopes: Pair<Scope>, messages: Pair<&'a Message>) {
        let is_open = self.open.iter().any(|open| std::ptr::eq(*open, messages.old));
        self.open.push(messages.old);
        if !is_open {
            self.fields(scopes, messages);
        }
        self.types(scopes, Pair { old: &messages.old.types, new: &messages.new.types });
        self.open.pop();
    }

    fn fields(&mut self, scopes: Pair<Scope>, messages: Pair<&'a Message>) {
        self.fields += messages.old.all_fields().count() + messages.new.all_fields().count() + 1;
        let mut old_alone = by_number(&messages.old.fields);
        let in_oneofs: HashSet<i32> =
            messages.old.oneofs.iter().flat_map(|oneof| &oneof.fields).map(|field| field.number).collect();
        for oneof in &messages.new.oneofs {
            self.at(&oneof.name, |comparison| comparison.moved(oneof, &mut old_alone, &in_oneofs));
        }
        self.oneofs(scopes, Pair { old: &messages.old.oneofs, new: &messages.new.oneofs });
        let new_alone = by_number(&messages.new.fields);
        let mut old_numbers = numbers(&messages.old.fields);
        old_numbers.retain(|number| old_alone.contains_key(number));
        for number in java_order::of_sets(&old_numbers, &numbers(&messages.new.fields)) {
            self.at(number, |comparison| match (old_alone.get(&number), new_alone.get(&number)) {
                (Some(old), None) if old.is_required() => {
                    comparison.add("REQUIRED_FIELD_REMOVED", format!("keep the required field {}", old.name));
                }
                (None, Some(new)) if new.is_required() => {
                    let advice = format!("make {} optional: older records do not have it", new.name);
                    comparison.add("REQUIRED_FIELD_ADDED", advice);
                }
                (Some(old), Some(new)) => comparison.field(scopes, Pair { old, new }),
                _ => {}
            });
        }
    }

    /// Reports fields that could be set together but are now mutually exclusive. Removes the oneof's fields from
    /// `old_alone`.
    fn moved(&mut self, oneof: &Oneof, old_alone: &mut HashMap<i32, &'a Field>, in_oneofs: &HashSet<i32>) {
        let mut moved = Vec::new();
        let mut is_there = false;
        for field in &oneof.fields {
            match old_alone.remove(&field.number) {
                Some(old) => moved.push(old.name.as_str()),
                None => is_there |= in_oneofs.contains(&field.number),
            }
        }
        match moved.as_slice() {
            [only] if is_there => {
                let advice = format!(
                    "keep {only} outside the oneof {}: existing records may set both it and another field of the \
                     oneof",
                    oneof.name
                );
                self.add("FIELD_MOVED_TO_EXISTING_ONEOF", advice);
            }
            [] | [_] => {}
            several => {
                let advice = format!(
                    "keep {} outside the oneof {}: existing records may set more than one of them",
                    several.join(", "),
                    oneof.name
                );
                self.add("MULTIPLE_FIELDS_MOVED_TO_ONEOF", advice);
            }
        }
    }

    /// Compares the fields of the oneofs present in both versions.
    fn oneofs(&mut self, scopes: Pair<Scope>, oneofs: Pair<&'a [Oneof]>) {
        let by_name = |oneofs: &'a [Oneof]| -> HashMap<&'a str, &'a Oneof> {
            oneofs.iter().map(|oneof| (oneof.name.as_str(), oneof)).collect()
        };
        let (olds, news) = (by_name(oneofs.old), by_name(oneofs.new));
        let names = |oneofs: &'a [Oneof]| java_order::of_map(oneofs.iter().map(|oneof| oneof.name.as_str()).collect());
        for name in java_order::of_sets(&names(oneofs.old), &names(oneofs.new)) {
            let (Some(old), Some(new)) = (olds.get(name), news.get(name)) else { continue };
            let (old_fields, new_fields) = (by_number(&old.fields), by_number(&new.fields));
            for number in java_order::of_sets(&numbers(&old.fields), &numbers(&new.fields)) {
                let Some(old) = old_fields.get(&number) else { continue };
                self.at(name, |comparison| {
                    comparison.at(number, |comparison| match new_fields.get(&number) {
                        Some(new) => comparison.field(scopes, Pair { old, new }),
                        None => {
                            comparison.add("ONEOF_FIELD_REMOVED", format!("keep {} in the oneof {name}", old.name));
                        }
                    });
                });
            }
        }
    }

    fn field(&mut self, scopes: Pair<Scope>, field: Pair<&'a Field>) {
        let labels = Pair { old: field.old.label, new: field.new.label };
        let mut values = self.kinds(scopes, labels, Pair { old: &field.old.kind, new: &field.new.kind }, field.new);
        // A hand-written map entry can have itself as its value, so bound the loop.
        for _ in 0..super::limits::NESTED_MAX {
            let Some(kinds) = values else { break };
            values = self.kinds(scopes, Pair { old: None, new: None }, kinds, field.new);
        }
    }

    /// Compares the types of a field. If both are maps, it compares the keys and returns the types of the values.
    fn kinds(
        &mut self,
        scopes: Pair<Scope>,
        labels: Pair<Option<Label>>,
        kinds: Pair<&'a str>,
        field: &Field,
    ) -> Option<Pair<&'a str>> {
        let sides = self.sides;
        let kind = Pair {
            old: FieldKind::of(&sides.old.names, scopes.old, kinds.old),
            new: FieldKind::of(&sides.new.names, scopes.new, kinds.new),
        };
        let another = format!(
            "{} changed from {} to {}: give the new field a different number, and reserve {}",
            field.name, kinds.old, kinds.new, field.number
        );
        match (kind.old, kind.new) {
            (FieldKind::Scalar(old), FieldKind::Scalar(new)) if old != new => {
                self.add("FIELD_SCALAR_KIND_CHANGED", another);
            }
            (FieldKind::Scalar(group), FieldKind::Scalar(_)) => {
                if let (Some(old), Some(new)) = (labels.old, labels.new)
                    && old != new
                    && group != "string"
                {
                    let advice = format!("keep {} {}, or add a field with another number", field.name, old.name());
                    self.add("FIELD_NUMERIC_LABEL_CHANGED", advice);
                }
            }
            (FieldKind::Map(old_key, old_value), FieldKind::Map(new_key, new_value)) => {
                let none = Pair { old: None, new: None };
                self.kinds(scopes, none, Pair { old: old_key, new: new_key }, field);
                return Some(Pair { old: old_value, new: new_value });
            }
            (FieldKind::Message(Some(old)), FieldKind::Message(Some(new))) => {
                self.message_types(Pair { old, new }, another, field);
            }
            (FieldKind::Message(_), FieldKind::Message(_)) => {
                if kinds.old != kinds.new {
                    self.add("FIELD_NAMED_TYPE_CHANGED", another);
                }
            }
            _ => self.add("FIELD_KIND_CHANGED", another),
        }
        None
    }

    fn message_types(&mut self, types: Pair<(Scope, Found<'a>)>, another: String, field: &Field) {
        let Pair { old: (old_scope, old), new: (new_scope, new) } = types;
        let name = local_name(&self.sides.old.names, old_scope, old.file);
        if name != local_name(&self.sides.new.names, new_scope, new.file) {
            return self.add("FIELD_NAMED_TYPE_CHANGED", another);
        }
        let is_local = std::ptr::eq(old.file, self.sides.old.file) && std::ptr::eq(new.file, self.sides.new.file);
        let (Some(old), Some(new)) = (old.kind.as_message(), new.kind.as_message()) else { return };
        // Types of the schema's own file are compared where they are declared.
        if is_local || std::ptr::eq(old, new) {
            return;
        }
        let path = name.split('.').map(str::to_owned).collect();
        let scopes = Pair { old: old_scope, new: new_scope };
        if self.open.len() >= NESTED_MAX || self.fields > FIELDS_MAX {
            if self.postponed.insert((old_scope, new_scope)) {
                self.later.push((path, scopes, Pair { old, new }));
            }
            return;
        }
        let before = self.count;
        let here = std::mem::replace(&mut self.path, path);
        self.messages(scopes, Pair { old, new });
        self.path = here;
        if self.count > before {
            let advice =
                format!("{} uses {name} from another file: reference a compatible version of that file", field.name);
            self.add("FIELD_NAMED_TYPE_CHANGED", advice);
        }
    }
}

/// Returns a type's name without the package.
fn local_name(names: &Names<'_>, scope: Scope, file: &File) -> String {
    let full_name = names.full_name(scope);
    let package = file.package.as_deref().unwrap_or_default();
    let local = full_name.strip_prefix(package).and_then(|name| name.strip_prefix('.'));
    local.map_or(full_name.clone(), str::to_owned)
}

enum FieldKind<'a> {
    /// A group of interchangeable scalar types, named after one of them.
    Scalar(&'static str),
    /// The key and value types. The key is a scalar.
    Map(&'a str, &'a str),
    /// `None` if the name does not resolve to a type.
    Message(Option<(Scope, Found<'a>)>),
}

impl<'a> FieldKind<'a> {
    fn of(names: &Names<'a>, scope: Scope, kind: &'a str) -> FieldKind<'a> {
        if is_scalar(kind) {
            return FieldKind::Scalar(match kind {
                "int32" | "int64" | "uint32" | "uint64" | "bool" => "int32",
                "sint32" | "sint64" => "sint32",
                "string" | "bytes" => "string",
                "fixed32" | "sfixed32" => "fixed32",
                "fixed64" | "sfixed64" => "fixed64",
                "float" => "float",
                _ => "double",
            });
        }
        if let Some((key, value)) = kind.strip_prefix("map<").and_then(|kind| kind.strip_suffix('>')?.split_once(", "))
            && is_scalar(key)
        {
            return FieldKind::Map(key, value);
        }
        let found = names.resolve(scope, kind);
        match found.map(|(_, found)| found.kind) {
            Some(Type::Enum(_)) => FieldKind::Scalar("int32"),
            Some(Type::Message(entry)) if entry.is_map_entry() => match (entry.field("key"), entry.field("value")) {
                (Some(key), Some(value)) if is_scalar(&key.kind) => FieldKind::Map(&key.kind, &value.kind),
                _ => FieldKind::Message(found),
            },
            _ => FieldKind::Message(found),
        }
    }
}

/// Returns Confluent's message. The first `%s` stands for the reader and the second for the writer.
fn description(error_type: &str, path: &str) -> String {
    let (start, end) = match error_type {
        "PACKAGE_CHANGED" => ("The package at '", "' in the %s schema does not match the package in the %s schema"),
        "MESSAGE_REMOVED" => ("The %s schema is missing a MESSAGE type at path '", "' in the %s schema"),
        "FIELD_KIND_CHANGED" => ("The type of a field at path '", "' in the %s schema does not match the %s schema"),
        "FIELD_SCALAR_KIND_CHANGED" => {
            ("The kind of a SCALAR field at path '", "' in the %s schema does not match its kind in the %s schema")
        }
        "FIELD_NAMED_TYPE_CHANGED" => {
            ("The type of a MESSAGE field at path '", "' in the %s schema does not match its type in the %s schema")
        }
        "FIELD_NUMERIC_LABEL_CHANGED" => {
            ("The label for a NUMERIC field at path '", "' in the %s schema does not match its label in the %s schema")
        }
        "REQUIRED_FIELD_ADDED" => ("A required field  at path '", "' in the %s schema is missing in the %s schema"),
        "REQUIRED_FIELD_REMOVED" => ("The %s schema is missing a required field at path: '", "' in the %s schema"),
        "ONEOF_FIELD_REMOVED" => ("The %s schema is missing a oneof field at path '", "' in the %s schema"),
        "MULTIPLE_FIELDS_MOVED_TO_ONEOF" => {
            ("Multiple fields in the oneof at path '", "' in the %s schema are outside a oneof in the %s schema")
        }
        _ => ("A field in the oneof at path '", "' in the %s schema is outside an existing oneof in the %s schema"),
    };
    format!("{start}{path}{end}")
}
