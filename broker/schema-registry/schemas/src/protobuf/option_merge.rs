//! Merges options that are set in parts: `(name).a = 1` and `(name).b = 2` become `(name) = {a: 1, b: 2}`.

use super::model::{Dialect, Field, Label, Members, ProtoOption, Type, Value};
use super::symbol_table::{Scope, SymbolTable};
use crate::java_hashmap_order;
use ordered::OrderBy;
use std::collections::{HashMap, HashSet};

/// The context in which one declaration's options are normalized: where their names and types are looked up, and which
/// dialect's rules apply.
#[derive(Clone, Copy)]
pub(super) struct OptionScope<'a> {
    pub(super) symbols: &'a SymbolTable<'a>,
    pub(super) scope: Scope,
    pub(super) dialect: Dialect,
}

/// How many values a member of an option can have.
enum Arity {
    /// A singular member, with its type if that is a known message.
    One(Option<Scope>),
    Many,
    Unknown,
}

impl OptionScope<'_> {
    /// Returns whether `field` is singular or repeated. `declared_in` is the scope in which the field is declared.
    fn arity_of_field(self, declared_in: Scope, field: &Field) -> Arity {
        let is_protoc_dialect = self.dialect == Dialect::Protoc;
        if field.label == Some(Label::Repeated) || is_protoc_dialect && field.type_name.starts_with("map<") {
            return Arity::Many;
        }
        // Confluent's registry resolves the field's type in the scope where the option is used, and so misses types
        // from other packages. protoc resolves it where the field is declared.
        let found = self.symbols.resolve(if is_protoc_dialect { declared_in } else { self.scope }, &field.type_name);
        Arity::One(found.filter(|(_, found)| matches!(found.definition, Type::Message(_))).map(|(scope, _)| scope))
    }

    fn arity_of_extension(self, full_name: &str) -> Arity {
        let found = self.symbols.resolve_extension(self.scope, &format!(".{}", full_name.trim_start_matches('.')));
        found.map_or(Arity::Unknown, |(at, field)| self.arity_of_field(self.symbols.parent(at), field))
    }

    fn arity_of_member(self, container: Option<Scope>, name: &str) -> Arity {
        let Some(container) = container else { return Arity::Unknown };
        if let Some(field) = self.symbols.field(container, name) {
            return self.arity_of_field(container, field);
        }
        if self.dialect == Dialect::Confluent {
            return Arity::Unknown;
        }
        if let Some(extension) = name.strip_prefix('[').and_then(|name| name.strip_suffix(']')) {
            return self.arity_of_extension(extension);
        }
        let mut groups = self.symbols.message(container).into_iter().flat_map(|message| message.all_groups());
        match groups.find(|group| group.body.name().eq_ignore_ascii_case(name)) {
            Some(group) if group.label == Some(Label::Repeated) => Arity::Many,
            Some(group) => Arity::One(self.symbols.lookup_child(container, group.body.name())),
            None => Arity::Unknown,
        }
    }

    fn extension_name(self, name: &str) -> Option<String> {
        self.symbols.resolve_extension(self.scope, name).map(|(found, _)| self.symbols.full_name(found))
    }
}

/// Returns a declaration's options sorted by full name, with repeated settings of a singular option merged.
pub(super) fn normalized(option_scope: OptionScope<'_>, options: &[ProtoOption]) -> Vec<ProtoOption> {
    let mut options: Vec<ProtoOption> = options.iter().map(|option| with_full_name(option_scope, option)).collect();
    let is_protoc_dialect = option_scope.dialect == Dialect::Protoc;
    let is_custom = |option: &ProtoOption| is_protoc_dialect && option.is_custom;
    options.order_by(|a, b| (&a.name, is_custom(a)).cmp(&(&b.name, is_custom(b))));
    let mut merged = Vec::with_capacity(options.len());
    let mut rest = options.into_iter().peekable();
    while let Some(first) = rest.next() {
        let arity = if is_protoc_dialect && !first.is_custom {
            Arity::Unknown
        } else {
            option_scope.arity_of_extension(&first.name)
        };
        let mut same_name = vec![first];
        while let Some(next) =
            rest.next_if(|next| next.name == same_name[0].name && is_custom(next) == is_custom(&same_name[0]))
        {
            same_name.push(next);
        }
        if is_protoc_dialect
            && !matches!(arity, Arity::Unknown)
            && option_scope.symbols.is_shadowed(option_scope.scope, &same_name[0].name)
        {
            same_name.iter_mut().for_each(|option| option.name.insert(0, '.'));
        }
        match arity {
            Arity::One(container) if same_name.len() > 1 => {
                merged.extend(merge_same_name(Some(option_scope), container, same_name))
            }
            _ => merged.extend(same_name),
        }
    }
    merged
}

fn with_full_name(option_scope: OptionScope<'_>, option: &ProtoOption) -> ProtoOption {
    match option.is_custom.then(|| option_scope.extension_name(&option.name)).flatten() {
        Some(name) => {
            ProtoOption { name, is_custom: true, value: expand_sub_fields(Some(option_scope), option.value.clone()) }
        }
        None => option.clone(),
    }
}

/// Returns option values by name. Repeated message values are merged; otherwise the last value wins.
pub(super) fn by_name(options: &[ProtoOption]) -> HashMap<&str, Value> {
    let same_name = group_by_name(options).into_iter();
    same_name.filter_map(|(name, same_name)| Some((name, merge_same_name(None, None, same_name)?.value))).collect()
}

/// Merges options that have the same name, and returns the result in Java `HashMap` order. A custom option that is set
/// in parts is left unmerged unless it is named `merged_name`, because merging needs the option's type, which is not
/// known here.
pub(super) fn dedup(options: &[ProtoOption], merged_name: &str) -> Vec<ProtoOption> {
    let mut same_name = group_by_name(options);
    let mut seen = HashSet::new();
    let names = options.iter().map(plain_name).filter(|name| seen.insert(*name)).collect();
    let mut distinct = Vec::new();
    for name in java_hashmap_order::map_order(names) {
        let same_name = same_name.remove(name).unwrap_or_default();
        let needs_type =
            |option: &ProtoOption| option.is_custom && (same_name.len() > 1 || has_custom_part(&option.value));
        if name != merged_name && same_name.iter().any(needs_type) {
            distinct.extend(same_name);
        } else {
            distinct.extend(merge_same_name(None, None, same_name));
        }
    }
    distinct
}

fn has_custom_part(value: &Value) -> bool {
    matches!(value, Value::SubField(part) if part.is_custom || has_custom_part(&part.value))
}

pub(super) fn plain_name(option: &ProtoOption) -> &str {
    option.name.strip_prefix('.').unwrap_or(&option.name)
}

fn group_by_name(options: &[ProtoOption]) -> HashMap<&str, Vec<ProtoOption>> {
    let mut same_name: HashMap<&str, Vec<ProtoOption>> = HashMap::new();
    options.iter().for_each(|option| same_name.entry(plain_name(option)).or_default().push(option.clone()));
    same_name
}

/// Merges options with the same name.
fn merge_same_name(
    option_scope: Option<OptionScope<'_>>,
    container: Option<Scope>,
    same_name: Vec<ProtoOption>,
) -> Option<ProtoOption> {
    let ProtoOption { name, is_custom, .. } = same_name.last()?.clone();
    let values = same_name.into_iter().map(|option| expand_sub_fields(option_scope, option.value)).collect();
    Some(ProtoOption { name, is_custom, value: last_or_merged(option_scope, container, values)? })
}

/// Returns the last of `values`. If they end with several message values in a row, returns those merged into one.
fn last_or_merged(
    option_scope: Option<OptionScope<'_>>,
    container: Option<Scope>,
    values: Vec<Value>,
) -> Option<Value> {
    let mut maps = Vec::new();
    for value in values.into_iter().rev() {
        match value {
            Value::Map(members) => maps.push(members),
            other if maps.is_empty() => return Some(other),
            _ => break,
        }
    }
    if maps.len() < 2 {
        return maps.pop().map(Value::Map);
    }
    let mut indexes: HashMap<String, usize> = HashMap::new();
    let mut values: Vec<(String, Vec<Value>)> = Vec::new();
    for (name, value) in maps.into_iter().rev().flat_map(Members::into_entries) {
        let at = *indexes.entry(name.clone()).or_insert(values.len());
        if at == values.len() {
            values.push((name, Vec::new()));
        }
        values[at].1.push(value);
    }
    let merged = values.into_iter().filter_map(|(name, mut values)| {
        let value = if values.len() == 1 { values.pop() } else { merge_member(option_scope, container, &name, values) };
        Some((name, value?))
    });
    Some(Value::Map(merged.collect()))
}

/// Combines the values of a member (a field of an option's message value) that is set more than once. The result is a
/// list, unless the member is singular.
fn merge_member(
    option_scope: Option<OptionScope<'_>>,
    container: Option<Scope>,
    name: &str,
    values: Vec<Value>,
) -> Option<Value> {
    let arity = option_scope.map_or(Arity::Unknown, |option_scope| option_scope.arity_of_member(container, name));
    let keeps_repetitions = match arity {
        Arity::One(Some(inner)) => return last_or_merged(option_scope, Some(inner), values),
        Arity::One(None) => return values.into_iter().next_back(),
        Arity::Many => option_scope.is_some_and(|option_scope| option_scope.dialect == Dialect::Protoc),
        Arity::Unknown => false,
    };
    let mut seen = HashSet::new();
    let items = values.into_iter().flat_map(|value| if let Value::List(items) = value { items } else { vec![value] });
    Some(Value::List(items.filter(|item| keeps_repetitions || seen.insert(fingerprint(item))).collect()))
}

/// Rewrites `.a.(b) = 1` as `{a: {[b]: 1}}`.
fn expand_sub_fields(option_scope: Option<OptionScope<'_>>, value: Value) -> Value {
    let Value::SubField(part) = value else { return value };
    let ProtoOption { mut name, is_custom, value } = *part;
    if is_custom && option_scope.is_none_or(|option_scope| option_scope.dialect == Dialect::Protoc) {
        let full_name = option_scope.and_then(|option_scope| option_scope.extension_name(&name));
        name = format!("[{}]", full_name.as_deref().unwrap_or(name.trim_start_matches('.')));
    }
    Value::Map([(name, expand_sub_fields(option_scope, value))].into_iter().collect())
}

/// Returns a string that is equal for equal values, regardless of member order.
fn fingerprint(value: &Value) -> String {
    match value {
        Value::Text(text) => format!("t{}:{text}", text.len()),
        Value::Bytes(bytes) => format!("b{bytes:?}"),
        Value::Number(text) => format!("n{text} "),
        Value::Identifier(text) => format!("w{text} "),
        Value::List(items) => format!("[{}]", items.iter().map(fingerprint).collect::<String>()),
        Value::Map(members) => {
            let entries = members.entries().iter();
            let mut entries: Vec<String> =
                entries.map(|(name, value)| format!("{name}={}", fingerprint(value))).collect();
            entries.order();
            format!("{{{}}}", entries.concat())
        }
        Value::SubField(part) => format!("p{}={}", part.name, fingerprint(&part.value)),
    }
}
