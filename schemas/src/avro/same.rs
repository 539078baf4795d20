//! Compares two definitions of a name as Java does, ignoring docs, aliases and enum defaults.

use super::types::{Field, Shape, TypeId, Types};
use crate::document::Value;
use std::collections::{HashMap, HashSet};

/// `seen` holds the pairs of named types assumed equal unless this call finds a difference. Uses an explicit stack,
/// because definitions can form arbitrarily long chains through their names.
pub(super) fn types(types: &Types, pair: (TypeId, TypeId), seen: &mut HashSet<(TypeId, TypeId)>) -> bool {
    let mut open = vec![pair];
    while let Some((one, other)) = open.pop() {
        let (a, b) = (&types[one], &types[other]);
        if one == other || a.named().is_some() && !seen.insert((one, other)) {
            continue;
        }
        let is_same_shape = match (&a.shape, &b.shape) {
            (Shape::Primitive(a), Shape::Primitive(b)) => a == b,
            (Shape::Array(a), Shape::Array(b)) | (Shape::Map(a), Shape::Map(b)) => {
                open.push((*a, *b));
                true
            }
            (Shape::Union(a), Shape::Union(b)) => {
                open.extend(a.iter().copied().zip(b.iter().copied()));
                a.len() == b.len()
            }
            (Shape::Enum(a), Shape::Enum(b)) => a.symbols == b.symbols,
            (Shape::Fixed(a), Shape::Fixed(b)) => a.size == b.size,
            (Shape::Record(a), Shape::Record(b)) => {
                let mut fields = a.fields.iter().zip(&b.fields);
                open.extend(fields.clone().map(|(a, b)| (a.of, b.of)));
                a.fields.len() == b.fields.len() && fields.all(|(a, b)| same_fields(a, b))
            }
            _ => false,
        };
        if !is_same_shape || a.full_name() != b.full_name() || !same_members(&a.properties, &b.properties) {
            return false;
        }
    }
    true
}

/// Compares two fields, except for their types.
fn same_fields(a: &Field, b: &Field) -> bool {
    let same_default = match (&a.default, &b.default) {
        (Some(a), Some(b)) => same_values(a, b),
        (None, None) => true,
        _ => false,
    };
    same_default && a.name == b.name && a.order == b.order && same_members(&a.properties, &b.properties)
}

fn same_values(a: &Value, b: &Value) -> bool {
    match (a, b) {
        (Value::Array(a), Value::Array(b)) => a.len() == b.len() && a.iter().zip(b).all(|(a, b)| same_values(a, b)),
        (Value::Object(a), Value::Object(b)) => same_members(a, b),
        _ => a == b,
    }
}

/// Compares members regardless of order.
fn same_members(a: &[(String, Value)], b: &[(String, Value)]) -> bool {
    if a.len() != b.len() {
        return false;
    }
    let b: HashMap<&str, &Value> = b.iter().map(|(name, value)| (name.as_str(), value)).collect();
    a.iter().all(|(name, value)| b.get(name.as_str()).is_some_and(|other| same_values(value, other)))
}
