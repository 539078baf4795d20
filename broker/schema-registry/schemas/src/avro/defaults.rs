//! Checks that a field's default is a valid value of its type.

use super::numbers;
use super::types::{Primitive, Record, TypeId, TypeKind, Types};
use crate::json_parser::Value;

/// The maximum number of times per schema that a value is checked against a type. Nested unions of records would
/// otherwise take exponential time.
const COMPARED_MAX: usize = 2_000_000;

/// The state of default validation for one schema.
#[derive(Debug, Default)]
pub(super) struct DefaultValidator {
    compared: usize,
    saw_forward_reference: bool,
    enclosing_record: Option<TypeId>,
    saw_open_record: bool,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum DefaultValidity {
    /// The value is valid. `is_final` is false if the check met a forward reference that is not resolved yet; such a
    /// reference accepts any object.
    Valid {
        is_final: bool,
    },
    Invalid,
    TooLarge,
}

impl DefaultValidator {
    /// Checks a field's default value. As in Java, the default may not contain a value of a record type that is still
    /// being defined where the field is declared: `enclosing_record`, or a record that encloses it.
    pub(super) fn validate(
        &mut self,
        types: &Types,
        type_id: TypeId,
        value: &Value,
        enclosing_record: Option<TypeId>,
    ) -> DefaultValidity {
        (self.saw_forward_reference, self.saw_open_record, self.enclosing_record) = (false, false, enclosing_record);
        let is_valid = self.is_valid(types, type_id, value);
        match is_valid {
            _ if self.compared > COMPARED_MAX => DefaultValidity::TooLarge,
            true if !self.saw_open_record => DefaultValidity::Valid { is_final: !self.saw_forward_reference },
            _ => DefaultValidity::Invalid,
        }
    }

    fn is_valid(&mut self, types: &Types, type_id: TypeId, value: &Value) -> bool {
        self.compared += 1;
        if self.compared > COMPARED_MAX {
            return false;
        }
        match (&types[type_id].kind, value) {
            (TypeKind::Primitive(primitive), _) => is_primitive(*primitive, value),
            (TypeKind::Enum(_) | TypeKind::Fixed(_), _) => value.as_str().is_some(),
            (TypeKind::Array(type_id), Value::Array(items)) => {
                items.iter().all(|item| self.is_valid(types, *type_id, item))
            }
            (TypeKind::Map(type_id), Value::Object(members)) => {
                members.iter().all(|(_, value)| self.is_valid(types, *type_id, value))
            }
            (TypeKind::Union(branches), _) => branches.iter().any(|branch| self.is_valid(types, *branch, value)),
            (TypeKind::Record(record), Value::Object(members)) => {
                self.saw_open_record |= self
                    .enclosing_record
                    .is_some_and(|enclosing_record| (record.first_nested..=type_id).contains(&enclosing_record));
                !self.saw_open_record && self.is_valid_record(types, record, members)
            }
            (TypeKind::Reference(_), _) => {
                self.saw_forward_reference = true;
                matches!(value, Value::Object(_))
            }
            _ => false,
        }
    }

    /// Whether `members` is a valid value of the record. Missing fields take their own defaults, which are validated
    /// where those fields are declared.
    fn is_valid_record(&mut self, types: &Types, record: &Record, members: &[(String, Value)]) -> bool {
        let mut required = record.required;
        for (name, value) in members {
            let Some(field) = record.field(name) else { continue };
            if !self.is_valid(types, field.type_id, value) {
                return false;
            }
            required -= usize::from(field.default.is_none());
        }
        required == 0
    }
}

fn is_primitive(primitive: Primitive, value: &Value) -> bool {
    match (primitive, value) {
        (Primitive::Null, Value::Null) | (Primitive::Boolean, Value::Bool(_)) => true,
        (Primitive::String | Primitive::Bytes, Value::String(_)) => true,
        (Primitive::Int, Value::Number(digits)) => numbers::is_integer(digits) && digits.parse::<i32>().is_ok(),
        (Primitive::Long, Value::Number(digits)) => numbers::is_integer(digits) && digits.parse::<i64>().is_ok(),
        (Primitive::Float | Primitive::Double, Value::Number(_)) => true,
        _ => false,
    }
}
