//! The texts by which the registry tells schemas apart.

use super::number;
use crate::document::Value;

/// The document with its numbers as Java prints them.
///
/// # Errors
/// The number that Java cannot read.
pub(super) fn canonical(value: Value) -> Result<Value, String> {
    Ok(match value {
        Value::Number(digits) => match number::printed(&digits) {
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

/// The document with the members of all objects in the order of their names, which for Java are UTF-16.
pub(super) fn sorted(mut value: Value) -> Value {
    let mut open = vec![&mut value];
    while let Some(next) = open.pop() {
        match next {
            Value::Array(items) => open.extend(items),
            Value::Object(members) => {
                members.sort_unstable_by(|(one, _), (other, _)| one.encode_utf16().cmp(other.encode_utf16()));
                open.extend(members.iter_mut().map(|(_, value)| value));
            }
            _ => {}
        }
    }
    value
}
