//! Recognizes Avro logical types. They do not affect schema compatibility, but they do affect how a schema is printed:
//! Avro's Java library may put a recognized `logicalType` before the other properties.

use super::numbers;
use super::types::{Primitive, Type, TypeId, TypeKind, Types};
use crate::json_parser::Value;

pub(super) const PROPERTY: &str = "logicalType";

/// Avro's Java library ignores `logicalType` if one of these properties is present, so this module does too.
const OVERRIDING_PROPERTIES: [&str; 4] = ["avro.java.string", "java-class", "java-key-class", "java-element-class"];

/// Returns the `logicalType` property of the type `id`, if that logical type may annotate it (`date` needs an `int`,
/// for example). The logical types `map` and `variant` are Confluent extensions.
pub(super) fn logical_type_name(types: &Types, id: TypeId) -> Option<&str> {
    let ty = &types[id];
    let name = ty.text_property(PROPERTY)?;
    if OVERRIDING_PROPERTIES.iter().any(|property| ty.text_property(property).is_some()) {
        return None;
    }
    let is_valid = match name {
        "decimal" => decimal(ty).is_some(),
        "big-decimal" => is_primitive(ty, Primitive::Bytes),
        "duration" => matches!(&ty.kind, TypeKind::Fixed(fixed) if fixed.size == 12),
        "uuid" => is_primitive(ty, Primitive::String) || matches!(&ty.kind, TypeKind::Fixed(fixed) if fixed.size == 16),
        "date" | "time-millis" => is_primitive(ty, Primitive::Int),
        "time-micros"
        | "timestamp-millis"
        | "timestamp-micros"
        | "timestamp-nanos"
        | "local-timestamp-millis"
        | "local-timestamp-micros"
        | "local-timestamp-nanos" => is_primitive(ty, Primitive::Long),
        "map" => matches!(ty.kind, TypeKind::Array(items) if has_fields(&types[items], ["key", "value"])),
        "variant" => is_variant(types, ty),
        _ => false,
    };
    is_valid.then_some(name)
}

/// Precision and scale of a valid `decimal`.
pub(super) fn decimal(ty: &Type) -> Option<(i32, i32)> {
    let as_i32 = |value: &Value| match value {
        Value::Number(digits) if numbers::is_integer(digits) => digits.parse::<i32>().ok(),
        _ => None,
    };
    let precision = as_i32(ty.property("precision")?)?;
    let scale = ty.property("scale").map_or(Some(0), as_i32)?;
    let precision_max = match &ty.kind {
        TypeKind::Primitive(Primitive::Bytes) => f64::from(i32::MAX),
        TypeKind::Fixed(fixed) => (2f64.log10() * (8.0 * fixed.size as f64 - 1.0)).floor(),
        _ => return None,
    };
    let is_valid = precision > 0 && f64::from(precision) <= precision_max && (0..=precision).contains(&scale);
    is_valid.then_some((precision, scale))
}

/// Makes the logical type the first property of an array or record. Java does the same when it copies these types after
/// parsing.
pub(super) fn move_to_front(types: &mut Types, id: TypeId) {
    if matches!(types[id].kind, TypeKind::Array(_) | TypeKind::Record(_)) && logical_type_name(types, id).is_some() {
        let properties = &mut types[id].properties;
        if let Some(at) = properties.iter().position(|(name, _)| name == PROPERTY) {
            properties[..=at].rotate_right(1);
        }
    }
}

fn is_primitive(ty: &Type, wanted: Primitive) -> bool {
    matches!(ty.kind, TypeKind::Primitive(primitive) if primitive == wanted)
}

fn has_fields(ty: &Type, names: [&str; 2]) -> bool {
    matches!(&ty.kind, TypeKind::Record(record) if record.fields.iter().map(|field| field.name.as_str()).eq(names))
}

fn is_variant(types: &Types, ty: &Type) -> bool {
    let are_bytes = |id: TypeId| is_primitive(&types[id], Primitive::Bytes);
    (has_fields(ty, ["metadata", "value"]) || has_fields(ty, ["value", "metadata"]))
        && matches!(&ty.kind, TypeKind::Record(record) if record.fields.iter().all(|field| are_bytes(field.type_id)))
}
