//! Computes the memory use and the children of model nodes.

use super::{Annotations, NameMap, Node, NodeId, ObjectRule, Rule, UnprocessedKeyword};
use crate::json_parser::{Value, items_heap_bytes};
use crate::memory_budget::{allocation_bytes, vec_bytes};

fn text_bytes(text: &str) -> usize {
    allocation_bytes(text.len())
}

fn optional_bytes<const N: usize>(texts: [&Option<String>; N]) -> usize {
    texts.into_iter().flatten().map(|text| text_bytes(text)).sum()
}

fn boxed_bytes<T>(value: &T) -> usize {
    allocation_bytes(size_of_val(value))
}

fn texts_bytes(texts: &Vec<String>) -> usize {
    vec_bytes(texts) + texts.iter().map(|text| text_bytes(text)).sum::<usize>()
}

fn name_map_bytes<T>(named: &NameMap<T>) -> usize {
    let entries = allocation_bytes(named.len() * size_of::<(String, u32, T)>());
    entries + named.iter().map(|(name, _)| text_bytes(name)).sum::<usize>()
}

/// The heap memory of a rule, without the nodes that it contains.
pub(super) fn rule_bytes(rule: &Rule) -> usize {
    match rule {
        Rule::True | Rule::Empty | Rule::False | Rule::Null | Rule::Boolean | Rule::Not(_) => 0,
        Rule::String(rule) => {
            let pattern = rule.pattern.as_ref().map_or(0, |pattern| text_bytes(&pattern.text));
            boxed_bytes(&**rule) + pattern + optional_bytes([&rule.format])
        }
        Rule::Number(rule) => {
            let bounds = [&rule.minimum, &rule.maximum, &rule.exclusive_minimum, &rule.exclusive_maximum];
            boxed_bytes(&**rule) + optional_bytes(bounds) + optional_bytes([&rule.multiple_of])
        }
        Rule::Object(rule) => object_bytes(rule),
        Rule::Array(rule) => boxed_bytes(&**rule) + rule.prefix_items.as_ref().map_or(0, vec_bytes),
        Rule::Enum(values) => items_heap_bytes(values),
        Rule::Const(value) => boxed_bytes(&**value) + value.heap_bytes(),
        Rule::If(rule) => boxed_bytes(&**rule),
        Rule::Combined(combined) => vec_bytes(&combined.schemas),
        Rule::Reference(reference) => boxed_bytes(&**reference) + text_bytes(&reference.text),
        Rule::MetaSchema(draft) => text_bytes(draft),
    }
}

fn object_bytes(rule: &ObjectRule) -> usize {
    let patterns: usize = rule.patterns.iter().map(|(pattern, _)| text_bytes(&pattern.text)).sum();
    let needed: usize = rule.dependencies.iter().map(|(_, needed)| texts_bytes(needed)).sum();
    let named = name_map_bytes(&rule.properties)
        + name_map_bytes(&rule.dependencies)
        + name_map_bytes(&rule.schema_dependencies);
    boxed_bytes(rule) + named + needed + texts_bytes(&rule.required) + vec_bytes(&rule.patterns) + patterns
}

/// The heap memory of a node's annotations.
pub(super) fn annotations_bytes(node: &Node) -> usize {
    let Some(annotations): Option<&Annotations> = node.annotations.as_deref() else { return 0 };
    let unprocessed = annotations.unprocessed.iter().map(|(name, unprocessed)| {
        text_bytes(name)
            + match unprocessed {
                UnprocessedKeyword::Value(value) => value.heap_bytes(),
                UnprocessedKeyword::Object(text) => text_bytes(text),
                UnprocessedKeyword::Schema(_) => 0,
            }
    });
    let texts = optional_bytes([&annotations.id, &annotations.title, &annotations.description]);
    let default = annotations.default.as_ref().map_or(0, Value::heap_bytes);
    boxed_bytes(annotations) + texts + default + vec_bytes(&annotations.unprocessed) + unprocessed.sum::<usize>()
}

/// Returns the subschemas nested directly in `node`. The target of a `$ref` is not included.
pub(super) fn children(node: &Node) -> Vec<NodeId> {
    let unprocessed = node.annotations.iter().flat_map(|annotations| &annotations.unprocessed);
    let mut children: Vec<NodeId> = unprocessed
        .filter_map(|(_, unprocessed)| if let UnprocessedKeyword::Schema(id) = unprocessed { Some(*id) } else { None })
        .collect();
    match &node.rule {
        Rule::Object(rule) => {
            children.extend(rule.properties.iter().chain(rule.schema_dependencies.iter()).map(|(_, id)| *id));
            children.extend(rule.patterns.iter().map(|(_, id)| *id));
            children.extend([rule.additional, rule.property_names].into_iter().flatten());
        }
        Rule::Array(rule) => {
            children.extend(rule.prefix_items.iter().flatten());
            children.extend([rule.items, rule.additional, rule.contains].into_iter().flatten());
        }
        Rule::Not(id) => children.push(*id),
        Rule::If(rule) => children.extend([rule.condition, rule.then, rule.otherwise].into_iter().flatten()),
        Rule::Combined(combined) => children.extend(&combined.schemas),
        _ => {}
    }
    children
}
