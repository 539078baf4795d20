//! Checks Protobuf compatibility with the rules and messages of Confluent Schema Registry.
//!
//! Fields are matched by number within messages of the same name, and imported types are compared recursively. Types
//! are not compared for fields that moved into a oneof, or for the fields of a removed or renamed oneof.

use super::model::{Field, File, Label, Message, Oneof, Type};
use super::parser::is_scalar;
use super::symbol_table::{ResolvedType, Scope, SymbolTable};
use crate::Difference;
use crate::java_hashmap_order;
use std::collections::{HashMap, HashSet};

/// The maximum recursion depth. Deeper messages are queued and compared later.
const DEPTH_MAX: usize = 64;
/// Bounds the work of a comparison. After this many fields, imported messages are queued instead of compared
/// recursively, so that each pair of messages is compared at most once more.
const FIELDS_MAX: usize = 20_000;
/// The maximum number of differences reported.
const DIFFERENCES_MAX: usize = 1000;
/// The maximum total size of the differences, each of which may repeat a long name.
const DIFFERENCES_MAX_BYTES: usize = 512 * 1024;

/// One of the two schemas being compared, old or new, with its symbol table.
pub(super) struct SchemaSide<'a> {
    file: &'a File,
    symbols: SymbolTable<'a>,
}

impl<'a> SchemaSide<'a> {
    pub(super) fn new(file: &'a File, imports: &'a [(String, File)]) -> SchemaSide<'a> {
        SchemaSide { file, symbols: SymbolTable::new(file, imports) }
    }
}

/// The old and new versions of an element.
#[derive(Clone, Copy)]
struct OldNew<T> {
    old: T,
    new: T,
}

/// Returns the reasons why `new` cannot read data written with `old`.
pub(super) fn differences<'a>(old: &'a SchemaSide<'a>, new: &'a SchemaSide<'a>) -> Vec<Difference> {
    let mut comparison = Comparison {
        sides: OldNew { old, new },
        path: Vec::new(),
        in_progress: Vec::new(),
        deferred: Vec::new(),
        deferred_scopes: HashSet::new(),
        fields: 0,
        difference_count: 0,
        differences_bytes: 0,
        differences: Vec::new(),
    };
    if old.file.package != new.file.package {
        let advice = match &old.file.package {
            Some(package) => format!("keep the package {package}, or register the schema under another subject"),
            None => "leave the schema without a package, or register it under another subject".to_owned(),
        };
        comparison.add("PACKAGE_CHANGED", advice);
    }
    let scopes = OldNew { old: old.symbols.package(old.file), new: new.symbols.package(new.file) };
    comparison.types(scopes, OldNew { old: &old.file.types, new: &new.file.types });
    while let Some((path, scopes, messages)) = comparison.deferred.pop() {
        comparison.path = path;
        comparison.messages(scopes, messages);
    }
    comparison.differences
}

struct Comparison<'a> {
    sides: OldNew<&'a SchemaSide<'a>>,
    path: Vec<String>,
    /// The old messages currently being compared, to stop at recursive types.
    in_progress: Vec<&'a Message>,
    deferred: Vec<(Vec<String>, OldNew<Scope>, OldNew<&'a Message>)>,
    deferred_scopes: HashSet<(Scope, Scope)>,
    fields: usize,
    difference_count: usize,
    differences_bytes: usize,
    differences: Vec<Difference>,
}

fn by_number(fields: &[Field]) -> HashMap<i32, &Field> {
    fields.iter().map(|field| (field.number, field)).collect()
}

/// Returns the field numbers in Java `HashMap` order, so that differences are reported in the same order as by
/// Confluent.
fn numbers(fields: &[Field]) -> Vec<i32> {
    let mut seen = HashSet::new();
    java_hashmap_order::map_order(
        fields.iter().map(|field| field.number).filter(|number| seen.insert(*number)).collect(),
    )
}

impl<'a> Comparison<'a> {
    fn add(&mut self, error_type: &'static str, advice: String) {
        self.difference_count += 1;
        if self.differences.len() < DIFFERENCES_MAX && self.differences_bytes < DIFFERENCES_MAX_BYTES {
            let description = description(error_type, &format!("#/{}", self.path.join("/")));
            self.differences_bytes += description.len() + advice.len();
            self.differences.push(Difference { error_type, description, additional_info: None, advice: Some(advice) });
        }
    }

    fn with_path_segment<T>(&mut self, part: impl ToString, compare: impl FnOnce(&mut Comparison<'a>) -> T) -> T {
        self.path.push(part.to_string());
        let result = compare(self);
        self.path.pop();
        result
    }

    fn types(&mut self, scopes: OldNew<Scope>, types: OldNew<&'a [Type]>) {
        let by_name = |types: &'a [Type]| -> HashMap<&'a str, &'a Message> {
            types.iter().filter_map(Type::as_message).map(|message| (message.name.as_str(), message)).collect()
        };
        // If two messages have the same name, the last wins.
        let (olds, news) = (by_name(types.old), by_name(types.new));
        let names = |types: &'a [Type]| {
            java_hashmap_order::map_order(
                types.iter().filter_map(Type::as_message).map(|message| message.name.as_str()).collect(),
            )
        };
        for name in java_hashmap_order::set_union_order(&names(types.old), &names(types.new)) {
            let Some(old) = olds.get(name) else { continue };
            let sides = self.sides;
            let inside = OldNew {
                old: sides.old.symbols.lookup_child(scopes.old, &old.name).unwrap_or(scopes.old),
                new: sides.new.symbols.lookup_child(scopes.new, &old.name).unwrap_or(scopes.new),
            };
            self.with_path_segment(&old.name, |comparison| match news.get(name) {
                Some(new) => comparison.messages(inside, OldNew { old, new }),
                None if old.is_map_entry() => {}
                None => {
                    comparison.add("MESSAGE_REMOVED", format!("keep the message {}, even if nothing uses it", old.name))
                }
            });
        }
    }

    fn messages(&mut self, scopes: OldNew<Scope>, messages: OldNew<&'a Message>) {
        let is_in_progress = self.in_progress.iter().any(|in_progress| std::ptr::eq(*in_progress, messages.old));
        self.in_progress.push(messages.old);
        if !is_in_progress {
            self.fields(scopes, messages);
        }
        self.types(scopes, OldNew { old: &messages.old.types, new: &messages.new.types });
        self.in_progress.pop();
    }

    fn fields(&mut self, scopes: OldNew<Scope>, messages: OldNew<&'a Message>) {
        self.fields += messages.old.all_fields().count() + messages.new.all_fields().count() + 1;
        let mut old_plain_fields = by_number(&messages.old.fields);
        let in_oneofs: HashSet<i32> =
            messages.old.oneofs.iter().flat_map(|oneof| &oneof.fields).map(|field| field.number).collect();
        for oneof in &messages.new.oneofs {
            self.with_path_segment(&oneof.name, |comparison| {
                comparison.check_moved_to_oneof(oneof, &mut old_plain_fields, &in_oneofs)
            });
        }
        self.oneofs(scopes, OldNew { old: &messages.old.oneofs, new: &messages.new.oneofs });
        let new_plain_fields = by_number(&messages.new.fields);
        let mut old_numbers = numbers(&messages.old.fields);
        old_numbers.retain(|number| old_plain_fields.contains_key(number));
        for number in java_hashmap_order::set_union_order(&old_numbers, &numbers(&messages.new.fields)) {
            self.with_path_segment(number, |comparison| {
                match (old_plain_fields.get(&number), new_plain_fields.get(&number)) {
                    (Some(old), None) if old.is_required() => {
                        comparison.add("REQUIRED_FIELD_REMOVED", format!("keep the required field {}", old.name));
                    }
                    (None, Some(new)) if new.is_required() => {
                        let advice = format!("make {} optional: older records do not have it", new.name);
                        comparison.add("REQUIRED_FIELD_ADDED", advice);
                    }
                    (Some(old), Some(new)) => comparison.field(scopes, OldNew { old, new }),
                    _ => {}
                }
            });
        }
    }

    /// Reports fields that moved into `oneof` if existing records may set them together with another of its fields.
    /// Removes the moved fields from `old_plain_fields`, the old fields that were outside any oneof.
    fn check_moved_to_oneof(
        &mut self,
        oneof: &Oneof,
        old_plain_fields: &mut HashMap<i32, &'a Field>,
        in_oneofs: &HashSet<i32>,
    ) {
        let mut moved_fields = Vec::new();
        let mut has_existing_field = false;
        for field in &oneof.fields {
            match old_plain_fields.remove(&field.number) {
                Some(old) => moved_fields.push(old.name.as_str()),
                None => has_existing_field |= in_oneofs.contains(&field.number),
            }
        }
        match moved_fields.as_slice() {
            [only] if has_existing_field => {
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
    fn oneofs(&mut self, scopes: OldNew<Scope>, oneofs: OldNew<&'a [Oneof]>) {
        let by_name = |oneofs: &'a [Oneof]| -> HashMap<&'a str, &'a Oneof> {
            oneofs.iter().map(|oneof| (oneof.name.as_str(), oneof)).collect()
        };
        let (olds, news) = (by_name(oneofs.old), by_name(oneofs.new));
        let names = |oneofs: &'a [Oneof]| {
            java_hashmap_order::map_order(oneofs.iter().map(|oneof| oneof.name.as_str()).collect())
        };
        for name in java_hashmap_order::set_union_order(&names(oneofs.old), &names(oneofs.new)) {
            let (Some(old), Some(new)) = (olds.get(name), news.get(name)) else { continue };
            let (old_fields, new_fields) = (by_number(&old.fields), by_number(&new.fields));
            for number in java_hashmap_order::set_union_order(&numbers(&old.fields), &numbers(&new.fields)) {
                let Some(old) = old_fields.get(&number) else { continue };
                self.with_path_segment(name, |comparison| {
                    comparison.with_path_segment(number, |comparison| match new_fields.get(&number) {
                        Some(new) => comparison.field(scopes, OldNew { old, new }),
                        None => {
                            comparison.add("ONEOF_FIELD_REMOVED", format!("keep {} in the oneof {name}", old.name));
                        }
                    });
                });
            }
        }
    }

    fn field(&mut self, scopes: OldNew<Scope>, field: OldNew<&'a Field>) {
        let labels = OldNew { old: field.old.label, new: field.new.label };
        let mut values = self.field_types(
            scopes,
            labels,
            OldNew { old: &field.old.type_name, new: &field.new.type_name },
            field.new,
        );
        // Bound the loop, because a map entry message that is declared explicitly can have itself as its value type.
        for _ in 0..super::limits::DEPTH_MAX {
            let Some(field_types) = values else { break };
            values = self.field_types(scopes, OldNew { old: None, new: None }, field_types, field.new);
        }
    }

    /// Compares the old and the new type of a field. If both are maps, compares the key types and returns the value
    /// types for the caller to compare.
    fn field_types(
        &mut self,
        scopes: OldNew<Scope>,
        labels: OldNew<Option<Label>>,
        field_types: OldNew<&'a str>,
        field: &Field,
    ) -> Option<OldNew<&'a str>> {
        let sides = self.sides;
        let kind = OldNew {
            old: FieldKind::resolve(&sides.old.symbols, scopes.old, field_types.old),
            new: FieldKind::resolve(&sides.new.symbols, scopes.new, field_types.new),
        };
        let renumber_advice = format!(
            "{} changed from {} to {}: give the new field a different number, and reserve {}",
            field.name, field_types.old, field_types.new, field.number
        );
        match (kind.old, kind.new) {
            (FieldKind::Scalar(old), FieldKind::Scalar(new)) if old != new => {
                self.add("FIELD_SCALAR_KIND_CHANGED", renumber_advice);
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
                let none = OldNew { old: None, new: None };
                self.field_types(scopes, none, OldNew { old: old_key, new: new_key }, field);
                return Some(OldNew { old: old_value, new: new_value });
            }
            (FieldKind::Message(Some(old)), FieldKind::Message(Some(new))) => {
                self.message_types(OldNew { old, new }, renumber_advice, field);
            }
            (FieldKind::Message(_), FieldKind::Message(_)) => {
                if field_types.old != field_types.new {
                    self.add("FIELD_NAMED_TYPE_CHANGED", renumber_advice);
                }
            }
            _ => self.add("FIELD_KIND_CHANGED", renumber_advice),
        }
        None
    }

    fn message_types(&mut self, types: OldNew<(Scope, ResolvedType<'a>)>, renumber_advice: String, field: &Field) {
        let OldNew { old: (old_scope, old), new: (new_scope, new) } = types;
        let name = local_name(&self.sides.old.symbols, old_scope, old.file);
        if name != local_name(&self.sides.new.symbols, new_scope, new.file) {
            return self.add("FIELD_NAMED_TYPE_CHANGED", renumber_advice);
        }
        let is_local = std::ptr::eq(old.file, self.sides.old.file) && std::ptr::eq(new.file, self.sides.new.file);
        let (Some(old), Some(new)) = (old.definition.as_message(), new.definition.as_message()) else { return };
        // Skip unchanged types, and types of the schema's own file, which are compared where they are declared.
        if is_local || std::ptr::eq(old, new) {
            return;
        }
        let path = name.split('.').map(str::to_owned).collect();
        let scopes = OldNew { old: old_scope, new: new_scope };
        if self.in_progress.len() >= DEPTH_MAX || self.fields > FIELDS_MAX {
            if self.deferred_scopes.insert((old_scope, new_scope)) {
                self.deferred.push((path, scopes, OldNew { old, new }));
            }
            return;
        }
        let before = self.difference_count;
        let saved_path = std::mem::replace(&mut self.path, path);
        self.messages(scopes, OldNew { old, new });
        self.path = saved_path;
        if self.difference_count > before {
            let advice =
                format!("{} uses {name} from another file: reference a compatible version of that file", field.name);
            self.add("FIELD_NAMED_TYPE_CHANGED", advice);
        }
    }
}

/// Returns a type's name without the package.
fn local_name(symbols: &SymbolTable<'_>, scope: Scope, file: &File) -> String {
    let full_name = symbols.full_name(scope);
    let package = file.package.as_deref().unwrap_or_default();
    let local = full_name.strip_prefix(package).and_then(|name| name.strip_prefix('.'));
    local.map_or(full_name.clone(), str::to_owned)
}

enum FieldKind<'a> {
    /// A group of interchangeable scalar types, named after one of them.
    Scalar(&'static str),
    /// The key and value types. The key is a scalar.
    Map(&'a str, &'a str),
    /// A type given by name, with its definition; `None` if the name does not resolve.
    Message(Option<(Scope, ResolvedType<'a>)>),
}

impl<'a> FieldKind<'a> {
    fn resolve(symbols: &SymbolTable<'a>, scope: Scope, type_name: &'a str) -> FieldKind<'a> {
        if is_scalar(type_name) {
            return FieldKind::Scalar(match type_name {
                "int32" | "int64" | "uint32" | "uint64" | "bool" => "int32",
                "sint32" | "sint64" => "sint32",
                "string" | "bytes" => "string",
                "fixed32" | "sfixed32" => "fixed32",
                "fixed64" | "sfixed64" => "fixed64",
                "float" => "float",
                _ => "double",
            });
        }
        if let Some((key, value)) =
            type_name.strip_prefix("map<").and_then(|type_name| type_name.strip_suffix('>')?.split_once(", "))
            && is_scalar(key)
        {
            return FieldKind::Map(key, value);
        }
        let found = symbols.resolve(scope, type_name);
        match found.map(|(_, found)| found.definition) {
            Some(Type::Enum(_)) => FieldKind::Scalar("int32"),
            Some(Type::Message(entry)) if entry.is_map_entry() => match (entry.field("key"), entry.field("value")) {
                (Some(key), Some(value)) if is_scalar(&key.type_name) => {
                    FieldKind::Map(&key.type_name, &value.type_name)
                }
                _ => FieldKind::Message(found),
            },
            _ => FieldKind::Message(found),
        }
    }
}

/// Returns Confluent's message for an error type. In the result, the first `%s` stands for the reader's schema and the
/// second for the writer's.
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
