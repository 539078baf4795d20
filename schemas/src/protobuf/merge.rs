//! Merges options that are set in parts: `(name).a = 1` and `(name).b = 2` become `(name) = {a: 1, b: 2}`.

use super::model::{Dialect, Field, Label, Members, Setting, Type, Value};
use super::names::{Names, Scope};
use crate::java_order;
use std::collections::{HashMap, HashSet};

/// The declaration whose options are normalized.
#[derive(Clone, Copy)]
pub(super) struct Site<'a> {
    pub(super) names: &'a Names<'a>,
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

impl Site<'_> {
    /// `declared_in` is the scope from which the field's type is resolved.
    fn arity_of_field(self, declared_in: Scope, field: &Field) -> Arity {
        let is_exact = self.dialect == Dialect::Protoc;
        if field.label == Some(Label::Repeated) || is_exact && field.kind.starts_with("map<") {
            return Arity::Many;
        }
        // Confluent's registry resolves the type where the option is used, and so misses those of other packages.
        let found = self.names.resolve(if is_exact { declared_in } else { self.scope }, &field.kind);
        Arity::One(found.filter(|(_, found)| matches!(found.kind, Type::Message(_))).map(|(scope, _)| scope))
    }

    fn arity_of_extension(self, full_name: &str) -> Arity {
        let found = self.names.resolve_extension(self.scope, &format!(".{}", full_name.trim_start_matches('.')));
        found.map_or(Arity::Unknown, |(at, field)| self.arity_of_field(self.names.outer(at), field))
    }

    fn arity_of_member(self, container: Option<Scope>, name: &str) -> Arity {
        let Some(container) = container else { return Arity::Unknown };
        if let Some(field) = self.names.field(container, name) {
            return self.arity_of_field(container, field);
        }
        if self.dialect == Dialect::Confluent {
            return Arity::Unknown;
        }
        if let Some(extension) = name.strip_prefix('[').and_then(|name| name.strip_suffix(']')) {
            return self.arity_of_extension(extension);
        }
        let mut groups = self.names.message(container).into_iter().flat_map(|message| message.all_groups());
        match groups.find(|group| group.body.name().eq_ignore_ascii_case(name)) {
            Some(group) if group.label == Some(Label::Repeated) => Arity::Many,
            Some(group) => Arity::One(self.names.enter(container, group.body.name())),
            None => Arity::Unknown,
        }
    }

    fn extension_name(self, name: &str) -> Option<String> {
        self.names.resolve_extension(self.scope, name).map(|(found, _)| self.names.full_name(found))
    }
}

/// Returns a declaration's options sorted by full name, with repeated settings of a singular option merged.
pub(super) fn normalized(site: Site<'_>, options: &[Setting]) -> Vec<Setting> {
    let mut options: Vec<Setting> = options.iter().map(|option| with_full_name(site, option)).collect();
    let is_exact = site.dialect == Dialect::Protoc;
    let is_custom = |option: &Setting| is_exact && option.is_custom;
    options.sort_by(|a, b| (&a.name, is_custom(a)).cmp(&(&b.name, is_custom(b))));
    let mut merged = Vec::with_capacity(options.len());
    let mut rest = options.into_iter().peekable();
    while let Some(first) = rest.next() {
        let arity = if is_exact && !first.is_custom { Arity::Unknown } else { site.arity_of_extension(&first.name) };
        let mut same = vec![first];
        while let Some(next) = rest.next_if(|next| next.name == same[0].name && is_custom(next) == is_custom(&same[0]))
        {
            same.push(next);
        }
        if is_exact && !matches!(arity, Arity::Unknown) && site.names.is_shadowed(site.scope, &same[0].name) {
            same.iter_mut().for_each(|option| option.name.insert(0, '.'));
        }
        match arity {
            Arity::One(container) if same.len() > 1 => merged.extend(one(Some(site), container, same)),
            _ => merged.extend(same),
        }
    }
    merged
}

fn with_full_name(site: Site<'_>, option: &Setting) -> Setting {
    match option.is_custom.then(|| site.extension_name(&option.name)).flatten() {
        Some(name) => Setting { name, is_custom: true, value: without_parts(Some(site), option.value.clone()) },
        None => option.clone(),
    }
}

/// Returns option values by name. Repeated message values are merged; otherwise the last value wins.
pub(super) fn by_name(options: &[Setting]) -> HashMap<&str, Value> {
    let same = with_same_names(options).into_iter();
    same.filter_map(|(name, same)| Some((name, one(None, None, same)?.value))).collect()
}

/// Deduplicates options and returns them in Java `HashMap` order. Merging the parts of an extension needs its type, so
/// extensions other than `merged_name` are left unmerged.
pub(super) fn distinct(options: &[Setting], merged_name: &str) -> Vec<Setting> {
    let mut same = with_same_names(options);
    let mut seen = HashSet::new();
    let names = options.iter().map(plain_name).filter(|name| seen.insert(*name)).collect();
    let mut distinct = Vec::new();
    for name in java_order::of_map(names) {
        let same = same.remove(name).unwrap_or_default();
        let needs_type = |option: &Setting| option.is_custom && (same.len() > 1 || has_custom_part(&option.value));
        if name != merged_name && same.iter().any(needs_type) {
            distinct.extend(same);
        } else {
            distinct.extend(one(None, None, same));
        }
    }
    distinct
}

fn has_custom_part(value: &Value) -> bool {
    matches!(value, Value::Part(part) if part.is_custom || has_custom_part(&part.value))
}

pub(super) fn plain_name(option: &Setting) -> &str {
    option.name.strip_prefix('.').unwrap_or(&option.name)
}

fn with_same_names(options: &[Setting]) -> HashMap<&str, Vec<Setting>> {
    let mut same: HashMap<&str, Vec<Setting>> = HashMap::new();
    options.iter().for_each(|option| same.entry(plain_name(option)).or_default().push(option.clone()));
    same
}

/// Merges options with the same name.
fn one(site: Option<Site<'_>>, container: Option<Scope>, same: Vec<Setting>) -> Option<Setting> {
    let Setting { name, is_custom, .. } = same.last()?.clone();
    let values = same.into_iter().map(|option| without_parts(site, option.value)).collect();
    Some(Setting { name, is_custom, value: last_or_merged(site, container, values)? })
}

/// Returns the last value. A message value is merged with the message values directly before it.
fn last_or_merged(site: Option<Site<'_>>, container: Option<Scope>, values: Vec<Value>) -> Option<Value> {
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
    let mut places: HashMap<String, usize> = HashMap::new();
    let mut values: Vec<(String, Vec<Value>)> = Vec::new();
    for (name, value) in maps.into_iter().rev().flat_map(Members::into_entries) {
        let at = *places.entry(name.clone()).or_insert(values.len());
        if at == values.len() {
            values.push((name, Vec::new()));
        }
        values[at].1.push(value);
    }
    let merged = values.into_iter().filter_map(|(name, mut values)| {
        let value = if values.len() == 1 { values.pop() } else { member(site, container, &name, values) };
        Some((name, value?))
    });
    Some(Value::Map(merged.collect()))
}

/// Combines the values of a member that is set more than once. The result is a list, unless the member is singular.
fn member(site: Option<Site<'_>>, container: Option<Scope>, name: &str, values: Vec<Value>) -> Option<Value> {
    let arity = site.map_or(Arity::Unknown, |site| site.arity_of_member(container, name));
    let keeps_repetitions = match arity {
        Arity::One(Some(inner)) => return last_or_merged(site, Some(inner), values),
        Arity::One(None) => return values.into_iter().next_back(),
        Arity::Many => site.is_some_and(|site| site.dialect == Dialect::Protoc),
        Arity::Unknown => false,
    };
    let mut seen = HashSet::new();
    let items = values.into_iter().flat_map(|value| if let Value::List(items) = value { items } else { vec![value] });
    Some(Value::List(items.filter(|item| keeps_repetitions || seen.insert(identity(item))).collect()))
}

/// Rewrites `.a.(b) = 1` as `{a: {[b]: 1}}`.
fn without_parts(site: Option<Site<'_>>, value: Value) -> Value {
    let Value::Part(part) = value else { return value };
    let Setting { mut name, is_custom, value } = *part;
    if is_custom && site.is_none_or(|site| site.dialect == Dialect::Protoc) {
        let full_name = site.and_then(|site| site.extension_name(&name));
        name = format!("[{}]", full_name.as_deref().unwrap_or(name.trim_start_matches('.')));
    }
    Value::Map([(name, without_parts(site, value))].into_iter().collect())
}

/// Returns a string that is equal for equal values, regardless of member order.
fn identity(value: &Value) -> String {
    match value {
        Value::Text(text) => format!("t{}:{text}", text.len()),
        Value::Bytes(bytes) => format!("b{bytes:?}"),
        Value::Number(text) => format!("n{text} "),
        Value::Word(text) => format!("w{text} "),
        Value::List(items) => format!("[{}]", items.iter().map(identity).collect::<String>()),
        Value::Map(members) => {
            let entries = members.entries().iter();
            let mut entries: Vec<String> = entries.map(|(name, value)| format!("{name}={}", identity(value))).collect();
            entries.sort();
            format!("{{{}}}", entries.concat())
        }
        Value::Part(part) => format!("p{}={}", part.name, identity(&part.value)),
    }
}
