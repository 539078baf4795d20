//! Merges the keywords of drafts 2019-09 and 2020-12 into the form that Confluent compares.
//!
//! Confluent's library for these drafts produces one schema per keyword. These schemas are joined in sequence: keywords
//! of the same type merge into one schema, and the rest form an implicit `allOf`.

use std::mem::{discriminant, take};

use crate::json::model::{
    Annotations, ArrayRule, Combined, Criterion, ModelBuilder, Node, NodeId, NumberRule, ObjectRule, Rule, StringRule,
    UnprocessedKeyword,
};

/// Joins the constraints of two keywords. Returns `None` if the model exceeds a limit.
pub(super) fn join(nodes: &mut ModelBuilder, before: Node, next: Node) -> Option<Node> {
    let (before, next) = match merge(before, next) {
        Ok(merged) => return Some(merged),
        Err(unmerged) => unmerged,
    };
    if is_implicit_combination(&before, Criterion::Any) && has_type_of(nodes, &before, &next) {
        return merge_into_type_list(nodes, before, next);
    }
    if is_implicit_combination(&next, Criterion::Any) && has_type_of(nodes, &next, &before) {
        return merge_into_type_list(nodes, next, before);
    }
    let mut schemas = Vec::new();
    for part in [before, next] {
        for schema in all_of_branches(nodes, part)? {
            add_or_merge(nodes, &mut schemas, schema)?;
        }
    }
    Some(Rule::Combined(Combined { criterion: Criterion::All, schemas, is_implicit: true }).into())
}

/// Whether the node is an `allOf`, `anyOf` or `oneOf` that is not written in the schema, but was created by joining
/// keywords or from a list in `type`.
pub(super) fn is_implicit_combination(node: &Node, criterion: Criterion) -> bool {
    matches!(&node.rule, Rule::Combined(combined) if combined.is_implicit && combined.criterion == criterion)
}

/// Returns the branches of an implicit `allOf`, or else the schema itself.
pub(super) fn all_of_branches(nodes: &mut ModelBuilder, mut node: Node) -> Option<Vec<NodeId>> {
    match &mut node.rule {
        Rule::Combined(combined) if combined.is_implicit && combined.criterion == Criterion::All => {
            Some(take(&mut combined.schemas))
        }
        _ => Some(vec![nodes.add(node)?]),
    }
}

fn has_type_of(nodes: &ModelBuilder, types: &Node, node: &Node) -> bool {
    let Rule::Combined(types) = &types.rule else { return false };
    types.schemas.iter().any(|schema| discriminant(&nodes.get(*schema).rule) == discriminant(&node.rule))
}

/// Merges `node` into the branch of the same type in `types`, the implicit `anyOf` that represents a list in the `type`
/// keyword.
fn merge_into_type_list(nodes: &mut ModelBuilder, mut types: Node, node: Node) -> Option<Node> {
    let Rule::Combined(combined) = &mut types.rule else { return None };
    let mut schemas = take(&mut combined.schemas);
    let node = nodes.add(node)?;
    add_or_merge(nodes, &mut schemas, node)?;
    Some(Rule::Combined(Combined { criterion: Criterion::Any, schemas, is_implicit: true }).into())
}

/// Adds a schema to a list. An array, number, object or string schema is merged into the first one of the same type.
fn add_or_merge(nodes: &mut ModelBuilder, schemas: &mut Vec<NodeId>, schema: NodeId) -> Option<()> {
    let rule = &nodes.get(schema).rule;
    let is_merged = matches!(rule, Rule::Array(_) | Rule::Number(_) | Rule::Object(_) | Rule::String(_));
    let kind = discriminant(rule);
    let same = schemas.iter_mut().find(|other| is_merged && discriminant(&nodes.get(**other).rule) == kind);
    match same {
        Some(other) => {
            let merged = merge(nodes.get(*other).clone(), nodes.get(schema).clone()).ok()?;
            *other = nodes.add(merged)?;
        }
        None => schemas.push(schema),
    }
    Some(())
}

/// Merges two schemas of the same type, or returns both unchanged.
fn merge(before: Node, next: Node) -> Result<Node, (Node, Node)> {
    let rule = match (before.rule, next.rule) {
        (Rule::Array(one), Rule::Array(other)) => Rule::Array(Box::new(merged_arrays(*one, *other))),
        (Rule::Number(one), Rule::Number(other)) => Rule::Number(Box::new(merged_numbers(*one, *other))),
        (Rule::Object(one), Rule::Object(other)) => Rule::Object(Box::new(merged_objects(*one, *other))),
        (Rule::String(one), Rule::String(other)) => Rule::String(Box::new(merged_strings(*one, *other))),
        (one, other) => {
            return Err((
                Node { rule: one, annotations: before.annotations },
                Node { rule: other, annotations: next.annotations },
            ));
        }
    };
    let annotations = match (before.annotations, next.annotations) {
        (Some(before), Some(next)) => Some(Box::new(merged_annotations(*before, *next))),
        (before, next) => before.or(next),
    };
    Ok(Node { rule, annotations })
}

fn merged_annotations(before: Annotations, next: Annotations) -> Annotations {
    let mut unprocessed: Vec<(String, UnprocessedKeyword)> = before.unprocessed;
    unprocessed.retain(|(name, _)| next.unprocessed.iter().all(|(other, _)| other != name));
    unprocessed.extend(next.unprocessed);
    Annotations {
        id: next.id.or(before.id),
        title: next.title.or(before.title),
        description: next.description.or(before.description),
        default: next.default.or(before.default),
        read_only: next.read_only.or(before.read_only),
        write_only: next.write_only.or(before.write_only),
        unprocessed,
    }
}

fn merged_strings(before: StringRule, next: StringRule) -> StringRule {
    StringRule {
        requires_type: before.requires_type || next.requires_type,
        min_length: next.min_length.or(before.min_length),
        max_length: next.max_length.or(before.max_length),
        pattern: next.pattern.or(before.pattern),
        format: next.format.or(before.format),
    }
}

fn merged_numbers(before: NumberRule, next: NumberRule) -> NumberRule {
    NumberRule {
        requires_type: before.requires_type || next.requires_type,
        is_integer: before.is_integer || next.is_integer,
        minimum: next.minimum.or(before.minimum),
        maximum: next.maximum.or(before.maximum),
        exclusive_minimum: next.exclusive_minimum.or(before.exclusive_minimum),
        exclusive_maximum: next.exclusive_maximum.or(before.exclusive_maximum),
        is_minimum_exclusive: false,
        is_maximum_exclusive: false,
        multiple_of: next.multiple_of.or(before.multiple_of),
    }
}

fn merged_objects(before: ObjectRule, next: ObjectRule) -> ObjectRule {
    let mut required = before.required;
    required.extend(next.required);
    let mut patterns = before.patterns;
    patterns.extend(next.patterns);
    ObjectRule {
        requires_type: before.requires_type || next.requires_type,
        properties: before.properties.merged(next.properties),
        required,
        patterns,
        allows_additional: before.allows_additional && next.allows_additional,
        additional: next.additional.or(before.additional),
        min_properties: next.min_properties.or(before.min_properties),
        max_properties: next.max_properties.or(before.max_properties),
        dependencies: before.dependencies.merged(next.dependencies),
        schema_dependencies: before.schema_dependencies.merged(next.schema_dependencies),
        property_names: next.property_names.or(before.property_names),
        unevaluated: next.unevaluated.or(before.unevaluated),
    }
}

fn merged_arrays(before: ArrayRule, next: ArrayRule) -> ArrayRule {
    let items = next.items.or(before.items);
    let prefix_items = match (before.prefix_items, next.prefix_items) {
        (Some(mut before), Some(next)) => {
            before.extend(next);
            Some(before)
        }
        (before, next) => before.or(next),
    };
    ArrayRule {
        requires_type: before.requires_type || next.requires_type,
        min_items: next.min_items.or(before.min_items),
        max_items: next.max_items.or(before.max_items),
        has_unique_items: before.has_unique_items || next.has_unique_items,
        allows_additional: items.is_some() || before.allows_additional && next.allows_additional,
        items,
        prefix_items,
        additional: next.additional.or(before.additional),
        contains: next.contains.or(before.contains),
        min_contains: next.min_contains.or(before.min_contains),
        max_contains: next.max_contains.or(before.max_contains),
        unevaluated: next.unevaluated.or(before.unevaluated),
    }
}
