//! Locations in a document, with typed accessors that report errors at that location.

use std::fmt;

use super::pattern::Pattern;
use crate::Invalid;
use crate::budget::clipped;
use crate::document::Value;

/// The location and the reason of an error are each truncated to this length, because validation holds an error for
/// every open branch.
const MESSAGE_PART_MAX_BYTES: usize = 2048;

/// The path from the root of a document to a value, for error messages.
#[derive(Clone, Copy)]
pub(super) struct Place<'a> {
    before: Option<&'a Place<'a>>,
    name: &'a str,
}

impl<'a> Place<'a> {
    /// The root of a path: a document, or a reference target such as `#/definitions/a`.
    pub(super) fn top(name: &'a str) -> Place<'a> {
        Place { before: None, name }
    }

    pub(super) fn below(&'a self, name: &'a str) -> Place<'a> {
        Place { before: Some(self), name }
    }

    pub(super) fn error(&self, why: impl fmt::Display) -> Invalid {
        Invalid(format!("{}: {}", clipped(self, MESSAGE_PART_MAX_BYTES), clipped(why, MESSAGE_PART_MAX_BYTES)))
    }

    fn unexpected(&self, wanted: &str, found: &Value) -> Invalid {
        let found = match found {
            Value::Array(_) => "an array".to_owned(),
            Value::Object(_) => "an object".to_owned(),
            other => shortened(other),
        };
        self.error(format!("expected {wanted}, found {found}"))
    }

    pub(super) fn text<'v>(&self, value: &'v Value) -> Result<&'v str, Invalid> {
        value.as_str().ok_or_else(|| self.unexpected("a string", value))
    }

    pub(super) fn boolean(&self, value: &Value) -> Result<bool, Invalid> {
        if let Value::Bool(value) = value { Ok(*value) } else { Err(self.unexpected("true or false", value)) }
    }

    pub(super) fn number<'v>(&self, value: &'v Value) -> Result<&'v str, Invalid> {
        if let Value::Number(digits) = value { Ok(digits) } else { Err(self.unexpected("a number", value)) }
    }

    /// Reads a `multipleOf` value, which must not be zero.
    pub(super) fn divisor<'v>(&self, value: &'v Value) -> Result<&'v str, Invalid> {
        let digits = self.number(value)?;
        if digits.parse::<f64>() == Ok(0.0) {
            Err(self.unexpected("a number greater than 0", value))
        } else {
            Ok(digits)
        }
    }

    /// Reads an integer literal that fits in Java's `int`.
    pub(super) fn whole(&self, value: &Value) -> Result<i32, Invalid> {
        let whole = if let Value::Number(digits) = value { digits.parse().ok() } else { None };
        whole.ok_or_else(|| self.unexpected("an integer of at most 2147483647", value))
    }

    /// Reads a number and narrows it to an `int` as Java does.
    pub(super) fn truncated(&self, value: &Value) -> Result<i32, Invalid> {
        let digits = self.number(value)?;
        let whole = digits.parse::<i64>().ok().or_else(|| digits.parse::<f64>().ok().map(|number| number as i64));
        Ok(whole.unwrap_or_default() as i32)
    }

    pub(super) fn list<'v>(&self, value: &'v Value) -> Result<&'v [Value], Invalid> {
        if let Value::Array(items) = value { Ok(items) } else { Err(self.unexpected("an array", value)) }
    }

    pub(super) fn object<'v>(&self, value: &'v Value) -> Result<&'v [(String, Value)], Invalid> {
        if let Value::Object(members) = value { Ok(members) } else { Err(self.unexpected("an object", value)) }
    }

    pub(super) fn texts(&self, value: &Value) -> Result<Vec<String>, Invalid> {
        self.list(value)?.iter().map(|item| self.text(item).map(str::to_owned)).collect()
    }

    pub(super) fn pattern(&self, value: &Value) -> Result<Pattern, Invalid> {
        Pattern::parse(self.text(value)?)
            .map_err(|why| self.error(format_args!("not a valid Java regular expression: {why}")))
    }

    /// Reads the property names of `required`.
    pub(super) fn required(&self, value: &Value) -> Result<Vec<String>, Invalid> {
        if let Value::Bool(_) = value {
            return Err(
                self.error("since draft 4, this must be an array of property names, at the same level as properties")
            );
        }
        self.texts(value)
    }

    /// `exclusiveMinimum` or `exclusiveMaximum` of draft 4.
    pub(super) fn old_exclusion(&self, value: &Value) -> Result<bool, Invalid> {
        if let Value::Number(_) = value {
            return Err(self.error(
                "in draft 4, this must be true or false; to specify the bound here, set $schema to a later draft",
            ));
        }
        self.boolean(value)
    }

    /// `exclusiveMinimum` or `exclusiveMaximum` of draft 6 and later.
    pub(super) fn exclusion<'v>(&self, value: &'v Value) -> Result<&'v str, Invalid> {
        if let Value::Bool(_) = value {
            return Err(self
                .error("since draft 6, this must be the numeric bound; to use true or false, set $schema to draft 4"));
        }
        self.number(value)
    }

    pub(super) fn unknown_type(&self, name: &str) -> Invalid {
        let name = shortened(name);
        self.error(format_args!("unknown type {name}: use array, boolean, integer, null, number, object or string"))
    }

    /// The error for a boolean schema in draft 4.
    pub(super) fn no_old_schema(&self, found: &Value) -> Invalid {
        self.unexpected("an object (draft 4 has no boolean schemas)", found)
    }

    /// The error for a value that is not a schema.
    pub(super) fn no_schema(&self, found: &Value) -> Invalid {
        self.unexpected("a schema (an object, true or false)", found)
    }
}

impl fmt::Display for Place<'_> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        // Errors arise at the bottom of a deep recursion, so this must not add another.
        let names: Vec<&str> =
            std::iter::successors(Some(self), |place| place.before).map(|place| place.name).collect();
        let mut names = names.into_iter().rev();
        f.write_str(names.next().unwrap_or_default())?;
        names.try_for_each(|name| write!(f, "/{name}"))
    }
}

/// Truncates a value for an error message.
pub(super) fn shortened(value: impl fmt::Display) -> String {
    const CHARS_MAX: usize = 80;
    let text = clipped(value, 4 * CHARS_MAX);
    match text.char_indices().nth(CHARS_MAX) {
        Some((end, _)) => format!("{}…", &text[..end]),
        None => text,
    }
}
