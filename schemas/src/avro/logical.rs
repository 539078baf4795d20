//! Recognizes logical types. They do not affect compatibility, but Java may print a recognized one before the other
//! properties.

use super::numbers;
use super::types::{Primitive, Shape, Type, TypeId, Types};
use crate::document::Value;

pub(super) const PROPERTY: &str = "logicalType";

/// Java ignores the logical type if one of these properties is present.
const EXCLUDING: [&str; 4] = ["avro.java.string", "java-class", "java-key-class", "java-element-class"];

/// Returns the logical type's name if it is valid for the type. `map` and `variant` are Confluent extensions.
pub(super) fn of(types: &Types, id: TypeId) -> Option<&str> {
    let of = &types[id];
    let name = of.text_property(PROPERTY)?;
    if EXCLUDING.iter().any(|property| of.text_property(property).is_some()) {
        return None;
    }
    let is_valid = match name {
        "decimal" => decimal(of).is_some(),
        "big-decimal" => is_primitive(of, Primitive::Bytes),
        "duration" => matches!(&of.shape, Shape::Fixed(fixed) if fixed.size == 12),
        "uuid" => is_primitive(of, Primitive::String) || matches!(&of.shape, Shape::Fixed(fixed) if fixed.size == 16),
        "date" | "time-millis" => is_primitive(of, Primitive::Int),
        "time-micros"
        | "timestamp-millis"
        | "timestamp-micros"
        | "timestamp-nanos"
        | "local-timestamp-millis"
        | "local-timestamp-micros"
        | "local-timestamp-nanos" => is_primitive(of, Primitive::Long),
        "map" => matches!(of.shape, Shape::Array(items) if has_fields(&types[items], ["key", "value"])),
        "variant" => is_variant(types, of),
        _ => false,
    };
    is_valid.then_some(name)
}

/// Precision and scale of a valid `decimal`.
pub(super) fn decimal(of: &Type) -> Option<(i32, i32)> {
    let whole = |value: &Value| match value {
        Value::Number(digits) if numbers::is_integer(digits) => digits.parse::<i32>().ok(),
        _ => None,
    };
    let precision = whole(of.property("precision")?)?;
    let scale = of.property("scale").map_or(Some(0), whole)?;
    let precision_max = match &of.shape {
        Shape::Primitive(Primitive::Bytes) => f64::from(i32::MAX),
        Shape::Fixed(fixed) => (2f64.log10() * (8.0 * fixed.size as f64 - 1.0)).floor(),
        _ => return None,
    };
    let is_valid = precision > 0 && f64::from(precision) <= precision_max && (0..=precision).contains(&scale);
    is_valid.then_some((precision, scale))
}

/// After parsing, Java copies arrays and records, and the copy has the logical type as its first property.
pub(super) fn move_to_front(types: &mut Types, id: TypeId) {
    if matches!(types[id].shape, Shape::Array(_) | Shape::Record(_)) && of(types, id).is_some() {
        let properties = &mut types[id].properties;
        if let Some(at) = properties.iter().position(|(name, _)| name == PROPERTY) {
            properties[..=at].rotate_right(1);
        }
    }
}

fn is_primitive(of: &Type, wanted: Primitive) -> bool {
    matches!(of.shape, Shape::Primitive(primitive) if primitive == wanted)
}

fn has_fields(of: &Type, names: [&str; 2]) -> bool {
    matches!(&of.shape, Shape::Record(record) if record.fields.iter().map(|field| field.name.as_str()).eq(names))
}

fn is_variant(types: &Types, of: &Type) -> bool {
    let are_bytes = |id: TypeId| is_primitive(&types[id], Primitive::Bytes);
    (has_fields(of, ["metadata", "value"]) || has_fields(of, ["value", "metadata"]))
        && matches!(&of.shape, Shape::Record(record) if record.fields.iter().all(|field| are_bytes(field.of)))
}
