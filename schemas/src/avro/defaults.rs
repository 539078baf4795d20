//! Checks that a field's default is a valid value of its type.

use super::numbers;
use super::types::{Primitive, Record, Shape, TypeId, Types};
use crate::document::Value;

/// The maximum number of value-type comparisons per schema. Nested unions of records would otherwise take exponential
/// time.
const COMPARED_MAX: usize = 2_000_000;

/// The state of default validation for one schema.
#[derive(Debug, Default)]
pub(super) struct Measure {
    compared: usize,
    meets_reference: bool,
    within: Option<TypeId>,
    meets_open: bool,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Fit {
    /// The value is valid. `is_settled` is false if the check met an unresolved type, which accepts any object.
    Yes {
        is_settled: bool,
    },
    No,
    TooLarge,
}

impl Measure {
    /// Checks a default value. As in Java, it may not contain a value of a record that is still being defined at the
    /// field: the record `within`, or one that encloses it.
    pub(super) fn fit(&mut self, types: &Types, of: TypeId, value: &Value, within: Option<TypeId>) -> Fit {
        (self.meets_reference, self.meets_open, self.within) = (false, false, within);
        let fits = self.fits(types, of, value);
        match fits {
            _ if self.compared > COMPARED_MAX => Fit::TooLarge,
            true if !self.meets_open => Fit::Yes { is_settled: !self.meets_reference },
            _ => Fit::No,
        }
    }

    fn fits(&mut self, types: &Types, of: TypeId, value: &Value) -> bool {
        self.compared += 1;
        if self.compared > COMPARED_MAX {
            return false;
        }
        match (&types[of].shape, value) {
            (Shape::Primitive(primitive), _) => is_primitive(*primitive, value),
            (Shape::Enum(_) | Shape::Fixed(_), _) => value.as_str().is_some(),
            (Shape::Array(of), Value::Array(items)) => items.iter().all(|item| self.fits(types, *of, item)),
            (Shape::Map(of), Value::Object(members)) => members.iter().all(|(_, value)| self.fits(types, *of, value)),
            (Shape::Union(branches), _) => branches.iter().any(|branch| self.fits(types, *branch, value)),
            (Shape::Record(record), Value::Object(members)) => {
                self.meets_open |= self.within.is_some_and(|within| (record.begin..=of).contains(&within));
                !self.meets_open && self.fits_record(types, record, members)
            }
            (Shape::Reference(_), _) => {
                self.meets_reference = true;
                matches!(value, Value::Object(_))
            }
            _ => false,
        }
    }

    /// Missing fields take their own defaults, which are validated where they are declared.
    fn fits_record(&mut self, types: &Types, record: &Record, members: &[(String, Value)]) -> bool {
        let mut required = record.required;
        for (name, value) in members {
            let Some(field) = record.field(name) else { continue };
            if !self.fits(types, field.of, value) {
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
