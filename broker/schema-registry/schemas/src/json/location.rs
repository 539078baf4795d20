//! Locations in a document, with typed accessors that report errors at that location.

use std::fmt;

use super::pattern::Pattern;
use crate::SchemaError;
use crate::json_parser::Value;
use crate::memory_budget::truncate_display;

/// The location and the reason of an error are each truncated to this length, because validation holds an error for
/// every branch that it is still checking.
const MESSAGE_PART_MAX_BYTES: usize = 2048;

/// The path from the root of a document to a value, for error messages.
#[derive(Clone, Copy)]
pub(super) struct Location<'a> {
    parent: Option<&'a Location<'a>>,
    name: &'a str,
}

impl<'a> Location<'a> {
    /// The root of a path: a document, or a reference target such as `#/definitions/a`.
    pub(super) fn root(name: &'a str) -> Location<'a> {
        Location { parent: None, name }
    }

    pub(super) fn child(&'a self, name: &'a str) -> Location<'a> {
        Location { parent: Some(self), name }
    }

    pub(super) fn error(&self, reason: impl fmt::Display) -> SchemaError {
        SchemaError(format!(
            "{}: {}",
            truncate_display(self, MESSAGE_PART_MAX_BYTES),
            truncate_display(reason, MESSAGE_PART_MAX_BYTES)
        ))
    }

    fn unexpected(&self, expected: &str, found: &Value) -> SchemaError {
        let found = match found {
            Value::Array(_) => "an array".to_owned(),
            Value::Object(_) => "an object".to_owned(),
            other => shortened(other),
        };
        self.error(format!("expected {expected}, found {found}"))
    }

    pub(super) fn text<'v>(&self, value: &'v Value) -> Result<&'v str, SchemaError> {
        value.as_str().ok_or_else(|| self.unexpected("a string", value))
    }

    pub(super) fn boolean(&self, value: &Value) -> Result<bool, SchemaError> {
        if let Value::Bool(value) = value { Ok(*value) } else { Err(self.unexpected("true or false", value)) }
    }

    pub(super) fn number<'v>(&self, value: &'v Value) -> Result<&'v str, SchemaError> {
        if let Value::Number(digits) = value { Ok(digits) } else { Err(self.unexpected("a number", value)) }
    }

    /// Reads a `multipleOf` value, which must not be zero.
    pub(super) fn divisor<'v>(&self, value: &'v Value) -> Result<&'v str, SchemaError> {
        let digits = self.number(value)?;
        if digits.parse::<f64>() == Ok(0.0) {
            Err(self.unexpected("a number greater than 0", value))
        } else {
            Ok(digits)
        }
    }

    /// Reads an integer literal that fits in Java's `int`.
    pub(super) fn integer(&self, value: &Value) -> Result<i32, SchemaError> {
        let integer = if let Value::Number(digits) = value { digits.parse().ok() } else { None };
        integer.ok_or_else(|| self.unexpected("an integer of at most 2147483647", value))
    }

    /// Reads a number and narrows it to an `int` as Java does.
    pub(super) fn narrowed_integer(&self, value: &Value) -> Result<i32, SchemaError> {
        let digits = self.number(value)?;
        let integer = digits.parse::<i64>().ok().or_else(|| digits.parse::<f64>().ok().map(|number| number as i64));
        Ok(integer.unwrap_or_default() as i32)
    }

    pub(super) fn list<'v>(&self, value: &'v Value) -> Result<&'v [Value], SchemaError> {
        if let Value::Array(items) = value { Ok(items) } else { Err(self.unexpected("an array", value)) }
    }

    pub(super) fn object<'v>(&self, value: &'v Value) -> Result<&'v [(String, Value)], SchemaError> {
        if let Value::Object(members) = value { Ok(members) } else { Err(self.unexpected("an object", value)) }
    }

    pub(super) fn texts(&self, value: &Value) -> Result<Vec<String>, SchemaError> {
        self.list(value)?.iter().map(|item| self.text(item).map(str::to_owned)).collect()
    }

    pub(super) fn pattern(&self, value: &Value) -> Result<Pattern, SchemaError> {
        Pattern::parse(self.text(value)?)
            .map_err(|reason| self.error(format_args!("not a valid Java regular expression: {reason}")))
    }

    /// Reads the property names of `required`.
    pub(super) fn required(&self, value: &Value) -> Result<Vec<String>, SchemaError> {
        if let Value::Bool(_) = value {
            return Err(
                self.error("since draft 4, this must be an array of property names, at the same level as properties")
            );
        }
        self.texts(value)
    }

    /// Reads `exclusiveMinimum` or `exclusiveMaximum` as a boolean, which is its type in JSON Schema draft 4.
    pub(super) fn draft4_exclusive_flag(&self, value: &Value) -> Result<bool, SchemaError> {
        if let Value::Number(_) = value {
            return Err(self.error(
                "in draft 4, this must be true or false; to specify the bound here, set $schema to a later draft",
            ));
        }
        self.boolean(value)
    }

    /// Reads `exclusiveMinimum` or `exclusiveMaximum` as a number, which is its type since JSON Schema draft 6.
    pub(super) fn exclusive_bound<'v>(&self, value: &'v Value) -> Result<&'v str, SchemaError> {
        if let Value::Bool(_) = value {
            return Err(self
                .error("since draft 6, this must be the numeric bound; to use true or false, set $schema to draft 4"));
        }
        self.number(value)
    }

    pub(super) fn unknown_type(&self, name: &str) -> SchemaError {
        let name = shortened(name);
        self.error(format_args!("unknown type {name}: use array, boolean, integer, null, number, object or string"))
    }

    /// The error for a boolean schema in draft 4.
    pub(super) fn boolean_schema_in_draft4(&self, found: &Value) -> SchemaError {
        self.unexpected("an object (draft 4 has no boolean schemas)", found)
    }

    /// The error for a value that is not a schema.
    pub(super) fn not_a_schema(&self, found: &Value) -> SchemaError {
        self.unexpected("a schema (an object, true or false)", found)
    }
}

impl fmt::Display for Location<'_> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        // Iterate instead of recursing: errors are formatted deep in a recursion, where little stack may be left.
        let names: Vec<&str> =
            std::iter::successors(Some(self), |location| location.parent).map(|location| location.name).collect();
        let mut names = names.into_iter().rev();
        f.write_str(names.next().unwrap_or_default())?;
        names.try_for_each(|name| write!(f, "/{name}"))
    }
}

/// Truncates a value for an error message.
pub(super) fn shortened(value: impl fmt::Display) -> String {
    const CHARS_MAX: usize = 80;
    let text = truncate_display(value, 4 * CHARS_MAX);
    match text.char_indices().nth(CHARS_MAX) {
        Some((end, _)) => format!("{}…", &text[..end]),
        None => text,
    }
}
