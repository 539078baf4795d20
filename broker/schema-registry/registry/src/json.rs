//! JSON helpers. Writing omits empty members, and reading is as lenient as Confluent's Java parser.

use std::fmt::{Display, Write as _};

use schemas::json_parser::{Quoted, Value};

use crate::error::Error;

/// A JSON object builder that omits members whose value is `None`, an empty string or an empty list.
pub(crate) struct ObjectBuilder(String);

impl ObjectBuilder {
    pub(crate) fn new() -> ObjectBuilder {
        ObjectBuilder("{".to_owned())
    }

    /// Adds a number, a boolean or already serialized JSON.
    pub(crate) fn value(&mut self, name: &str, value: impl Display) -> &mut ObjectBuilder {
        let separator = if self.0.len() > 1 { "," } else { "" };
        // Writing to a `String` cannot fail.
        let _ = write!(self.0, "{separator}\"{name}\":{value}");
        self
    }

    /// Like `value`, but omits `None`.
    pub(crate) fn optional(&mut self, name: &str, value: Option<impl Display>) -> &mut ObjectBuilder {
        match value {
            Some(value) => self.value(name, value),
            None => self,
        }
    }

    pub(crate) fn text(&mut self, name: &str, text: &str) -> &mut ObjectBuilder {
        if text.is_empty() { self } else { self.value(name, Quoted(text)) }
    }

    pub(crate) fn optional_text(&mut self, name: &str, text: Option<&str>) -> &mut ObjectBuilder {
        self.text(name, text.unwrap_or_default())
    }

    pub(crate) fn list(&mut self, name: &str, items: impl IntoIterator<Item = impl Display>) -> &mut ObjectBuilder {
        let items = list(items);
        if items == "[]" { self } else { self.value(name, items) }
    }

    pub(crate) fn finish(&mut self) -> String {
        let mut text = std::mem::take(&mut self.0);
        text.push('}');
        text
    }
}

/// Builds an array from already serialized JSON values.
pub(crate) fn list(items: impl IntoIterator<Item = impl Display>) -> String {
    let mut text = "[".to_owned();
    for item in items {
        if text.len() > 1 {
            text.push(',');
        }
        let _ = write!(text, "{item}");
    }
    text.push(']');
    text
}

/// Builds an array of strings.
pub(crate) fn string_array<'a>(items: impl IntoIterator<Item = &'a str>) -> String {
    list(items.into_iter().map(Quoted))
}

/// The members of a parsed object. Except in `has`, `null` is treated as absent.
#[derive(Clone, Copy)]
pub(crate) struct Fields<'a>(&'a Value);

impl<'a> Fields<'a> {
    pub(crate) fn from_value(value: &'a Value, description: &str) -> Result<Fields<'a>, Error> {
        if let Value::Object(_) = value {
            Ok(Fields(value))
        } else {
            Err(Error::bad_request(&format!("{description} must be an object")))
        }
    }

    /// Whether the member is present, even if it is `null`.
    pub(crate) fn has(self, name: &str) -> bool {
        self.0.get(name).is_some()
    }

    pub(crate) fn get(self, name: &str) -> Option<&'a Value> {
        self.0.get(name).filter(|value| **value != Value::Null)
    }

    pub(crate) fn text(self, name: &str) -> Result<Option<String>, Error> {
        self.get(name).map(|value| text(value, name)).transpose()
    }

    pub(crate) fn flag(self, name: &str) -> Result<Option<bool>, Error> {
        let invalid = || Error::bad_request(&format!("{name} must be true or false"));
        match self.get(name) {
            None => Ok(None),
            Some(Value::Bool(flag)) => Ok(Some(*flag)),
            Some(Value::Number(digits)) => digits.parse().map(|number: i64| Some(number != 0)).map_err(|_| invalid()),
            Some(Value::String(text)) => match text.trim() {
                "" => Ok(None),
                "true" | "True" | "TRUE" => Ok(Some(true)),
                "false" | "False" | "FALSE" => Ok(Some(false)),
                _ => Err(invalid()),
            },
            Some(_) => Err(invalid()),
        }
    }

    pub(crate) fn number(self, name: &str) -> Result<Option<i32>, Error> {
        let invalid = || Error::bad_request(&format!("{name} must be a 32-bit integer"));
        match self.get(name) {
            None => Ok(None),
            Some(Value::Number(digits)) => digits.parse().map(Some).map_err(|_| invalid()),
            Some(Value::String(text)) if text.trim().is_empty() => Ok(None),
            Some(Value::String(text)) => text.trim().parse().map(Some).map_err(|_| invalid()),
            Some(_) => Err(invalid()),
        }
    }

    pub(crate) fn object(self, name: &str) -> Result<Option<Fields<'a>>, Error> {
        self.get(name).map(|value| Fields::from_value(value, name)).transpose()
    }

    pub(crate) fn list(self, name: &str) -> Result<&'a [Value], Error> {
        self.get(name).map_or(Ok(&[]), |value| items(value, name))
    }

    pub(crate) fn members(self) -> &'a [(String, Value)] {
        self.0.members()
    }
}

/// Returns the items of an array. `null` counts as empty.
pub(crate) fn items<'a>(value: &'a Value, name: &str) -> Result<&'a [Value], Error> {
    match value {
        Value::Null => Ok(&[]),
        Value::Array(items) => Ok(items),
        _ => Err(Error::bad_request(&format!("{name} must be an array"))),
    }
}

/// Returns a string, or another scalar converted to a string.
pub(crate) fn text(value: &Value, name: &str) -> Result<String, Error> {
    match value {
        Value::String(text) => Ok(text.clone()),
        Value::Number(digits) => Ok(digits.clone()),
        Value::Bool(flag) => Ok(flag.to_string()),
        _ => Err(Error::bad_request(&format!("{name} must be a string"))),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn empty_members_are_omitted() {
        let object = ObjectBuilder::new()
            .text("a", "")
            .text("b", "\"")
            .value("c", 0)
            .list("d", Vec::<u32>::new())
            .list("e", [1, 2])
            .optional("f", None::<bool>)
            .finish();
        assert_eq!(object, r#"{"b":"\"","c":0,"e":[1,2]}"#);
        assert_eq!(ObjectBuilder::new().finish(), "{}");
    }

    #[test]
    fn scalars_are_coerced_to_and_from_strings() {
        let value = Value::parse(r#"{"a":"7","b":7,"c":null,"d":[],"e":"true"}"#).unwrap();
        let fields = Fields::from_value(&value, "it").unwrap();
        assert_eq!((fields.number("a").unwrap(), fields.text("b").unwrap()), (Some(7), Some("7".to_owned())));
        assert_eq!((fields.flag("e").unwrap(), fields.text("c").unwrap(), fields.has("c")), (Some(true), None, true));
        assert!(fields.text("d").is_err() && fields.number("d").is_err() && fields.flag("a").is_err());
    }
}
