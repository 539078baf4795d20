//! Checks whether two definitions of the same named type are equal. Like Avro's Java library, ignores docs, aliases and
//! enum defaults.

use super::types::{Field, TypeId, TypeKind, Types};
use crate::json_parser::Value;
use std::collections::{HashMap, HashSet};

/// Whether two types are equal. `seen` collects the pairs of named types already visited. A pair that is met again is
/// skipped as equal, which ends the walk through recursive types. Uses an explicit stack, because types that refer to
/// each other by name can form arbitrarily long chains.
pub(super) fn types_equal(types: &Types, pair: (TypeId, TypeId), seen: &mut HashSet<(TypeId, TypeId)>) -> bool {
    let mut stack = vec![pair];
    while let Some((one, other)) = stack.pop() {
        let (a, b) = (&types[one], &types[other]);
        if one == other || a.named().is_some() && !seen.insert((one, other)) {
            continue;
        }
        let is_same_shape = match (&a.kind, &b.kind) {
            (TypeKind::Primitive(a), TypeKind::Primitive(b)) => a == b,
            (TypeKind::Array(a), TypeKind::Array(b)) | (TypeKind::Map(a), TypeKind::Map(b)) => {
                stack.push((*a, *b));
                true
            }
            (TypeKind::Union(a), TypeKind::Union(b)) => {
                stack.extend(a.iter().copied().zip(b.iter().copied()));
                a.len() == b.len()
            }
            (TypeKind::Enum(a), TypeKind::Enum(b)) => a.symbols == b.symbols,
            (TypeKind::Fixed(a), TypeKind::Fixed(b)) => a.size == b.size,
            (TypeKind::Record(a), TypeKind::Record(b)) => {
                let mut fields = a.fields.iter().zip(&b.fields);
                stack.extend(fields.clone().map(|(a, b)| (a.type_id, b.type_id)));
                a.fields.len() == b.fields.len() && fields.all(|(a, b)| fields_equal(a, b))
            }
            _ => false,
        };
        if !is_same_shape || a.full_name() != b.full_name() || !members_equal(&a.properties, &b.properties) {
            return false;
        }
    }
    true
}

/// Compares two fields, except for their types.
fn fields_equal(a: &Field, b: &Field) -> bool {
    let same_default = match (&a.default, &b.default) {
        (Some(a), Some(b)) => values_equal(a, b),
        (None, None) => true,
        _ => false,
    };
    same_default && a.name == b.name && a.order == b.order && members_equal(&a.properties, &b.properties)
}

fn values_equal(a: &Value, b: &Value) -> bool {
    match (a, b) {
        (Value::Array(a), Value::Array(b)) => a.len() == b.len() && a.iter().zip(b).all(|(a, b)| values_equal(a, b)),
        (Value::Object(a), Value::Object(b)) => members_equal(a, b),
        _ => a == b,
    }
}

/// Whether two JSON objects, given as name-value pairs, have the same members in any order.
fn members_equal(a: &[(String, Value)], b: &[(String, Value)]) -> bool {
    if a.len() != b.len() {
        return false;
    }
    let b: HashMap<&str, &Value> = b.iter().map(|(name, value)| (name.as_str(), value)).collect();
    a.iter().all(|(name, value)| b.get(name.as_str()).is_some_and(|other| values_equal(value, other)))
}
