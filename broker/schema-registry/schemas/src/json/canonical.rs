//! The canonical and normalized forms that determine the identity of a JSON Schema.

use super::number;
use crate::json_parser::Value;
use ordered::OrderBy;

/// Rewrites the numbers of a document as Java prints them.
///
/// # Errors
/// Returns the first number that Java cannot parse.
pub(super) fn canonical(value: Value) -> Result<Value, String> {
    Ok(match value {
        Value::Number(digits) => match number::java_format(&digits) {
            Some(printed) => Value::Number(printed),
            None => return Err(digits),
        },
        Value::Array(items) => Value::Array(items.into_iter().map(canonical).collect::<Result<_, _>>()?),
        Value::Object(members) => {
            let members = members.into_iter().map(|(name, value)| canonical(value).map(|value| (name, value)));
            Value::Object(members.collect::<Result<_, _>>()?)
        }
        other => other,
    })
}

/// Sorts the members of all objects by name, in Java's UTF-16 order.
pub(super) fn sorted(mut value: Value) -> Value {
    let mut stack = vec![&mut value];
    while let Some(next) = stack.pop() {
        match next {
            Value::Array(items) => stack.extend(items),
            Value::Object(members) => {
                members.order_by(|(one, _), (other, _)| one.encode_utf16().cmp(other.encode_utf16()));
                stack.extend(members.iter_mut().map(|(_, value)| value));
            }
            _ => {}
        }
    }
    value
}
