//! A schema's root document and its imports, and JSON Pointer helpers.

use std::collections::HashSet;

use super::canonical::canonical;
use super::uri;
use crate::json_parser::Value;
use crate::{Budget, Import, SchemaError, allocation_bytes};

/// The maximum length of a resolved URI. It bounds parsing time, because a base URI is scanned again for every
/// subschema that inherits it.
const URI_MAX_BYTES: usize = 4096;

/// The meta-schema URIs, without the scheme, and their drafts.
const META_SCHEMAS: [(&str, &str); 6] = [
    ("json-schema.org/schema", "4"),
    ("json-schema.org/draft-04/schema", "4"),
    ("json-schema.org/draft-06/schema", "6"),
    ("json-schema.org/draft-07/schema", "7"),
    ("json-schema.org/draft/2019-09/schema", "2019-09"),
    ("json-schema.org/draft/2020-12/schema", "2020-12"),
];

/// Returns the draft of a meta-schema URI.
pub(super) fn draft_of(uri: &str) -> Option<&'static str> {
    let uri = uri.strip_suffix('#').unwrap_or(uri);
    let uri = uri.strip_prefix("http://").or_else(|| uri.strip_prefix("https://"))?;
    META_SCHEMAS.iter().find(|(known, _)| *known == uri).map(|(_, draft)| *draft)
}

/// All documents that a schema may refer to.
#[derive(Debug)]
pub(super) struct Documents {
    pub(super) root: Value,
    /// The imported documents, with their reference names.
    pub(super) imports: Vec<(String, Value)>,
    /// The memory budget for the documents and for the URIs resolved from their `$id` and `$ref` values. The URIs count
    /// because each contains a copy of its base URI, which may be long.
    budget: Budget,
}

impl Documents {
    pub(super) fn new(root: Value, imports: &[Import], budget: Budget) -> Result<Documents, SchemaError> {
        let read = |import: &Import| {
            let name = &import.name;
            if !uri::is_valid(name) {
                return Err(SchemaError(format!(
                    "the reference {name} is not a valid URI: percent-encode spaces (%20) and characters such as \
                     <, > and |"
                )));
            }
            let value = Value::parse_with_budget(&import.text, &budget)
                .map_err(|error| SchemaError(format!("the reference {name}, {error}")))?;
            let value = canonical(value)
                .map_err(|digits| SchemaError(format!("the reference {name}: {digits} is too large")))?;
            Ok((name.clone(), value))
        };
        let imports = imports.iter().map(read).collect::<Result<_, _>>()?;
        Ok(Documents { root, imports, budget })
    }

    /// Copies each document's `definitions` to `$defs`, the name that JSON Schema uses since draft 2019-09.
    pub(super) fn with_definitions_as_defs(mut self) -> Result<Documents, SchemaError> {
        for document in std::iter::once(&mut self.root).chain(self.imports.iter_mut().map(|(_, import)| import)) {
            self.budget.spend(document.get("definitions").map_or(0, Value::heap_bytes))?;
            copy_definitions(document);
        }
        Ok(self)
    }

    /// Checks the length of a resolved URI and charges it to the memory budget.
    pub(super) fn charge_uri(&self, uri: &str) -> Result<(), SchemaError> {
        if uri.len() > URI_MAX_BYTES {
            return Err(SchemaError(format!("an $id or $ref resolves to a URI of more than {URI_MAX_BYTES} bytes")));
        }
        self.budget.spend(allocation_bytes(uri.len()))
    }

    /// Charges the memory budget for `value`, a subschema that is about to be parsed again to inline it at a reference.
    pub(super) fn charge_copy(&self, value: &Value) -> Result<(), SchemaError> {
        self.budget.spend(value.heap_bytes())
    }

    /// Returns a document by number: 0 is the root, followed by the imports.
    pub(super) fn get(&self, number: usize) -> &Value {
        match number.checked_sub(1) {
            Some(import) => &self.imports[import].1,
            None => &self.root,
        }
    }
}

fn copy_definitions(document: &mut Value) {
    let definitions = document.get("definitions").map(|definitions| definitions.members().to_vec()).unwrap_or_default();
    if let (false, Value::Object(members)) = (definitions.is_empty(), document) {
        match members.iter_mut().find(|(name, _)| name == "$defs") {
            Some((_, Value::Object(defs))) => {
                let known: HashSet<String> = defs.iter().map(|(name, _)| name.clone()).collect();
                defs.extend(definitions.into_iter().filter(|(name, _)| !known.contains(name)));
            }
            Some(_) => {}
            None => members.push(("$defs".to_owned(), Value::Object(definitions))),
        }
    }
}

/// Splits a JSON Pointer into steps. A name missing from `$defs` is looked up in `definitions`.
pub(super) fn pointer_segments<'a>(document: &Value, fragment: &'a str) -> impl Iterator<Item = String> + use<'a> {
    let mut rest = fragment.trim_end_matches('/').split('/').skip(1).map(unescape_segment).peekable();
    let mut first = rest.next();
    if first.as_deref() == Some("$defs") {
        let mut has =
            |keyword| rest.peek().is_some_and(|name| document.get(keyword).and_then(|all| all.get(name)).is_some());
        if !has("$defs") && has("definitions") {
            first = Some("definitions".to_owned());
        }
    }
    first.into_iter().chain(rest)
}

/// Unescapes one step of a pointer such as `#/definitions/a~1b%20c`.
pub(super) fn unescape_segment(written: &str) -> String {
    let mut bytes = Vec::with_capacity(written.len());
    let mut rest = written.as_bytes();
    while let Some((first, after)) = rest.split_first() {
        let hex = after.get(..2).and_then(|hex| std::str::from_utf8(hex).ok());
        match (first, hex.and_then(|hex| u8::from_str_radix(hex, 16).ok())) {
            (b'%', Some(byte)) => {
                bytes.push(byte);
                rest = &after[2..];
                continue;
            }
            (b'+', _) => bytes.push(b' '),
            _ => bytes.push(*first),
        }
        rest = after;
    }
    String::from_utf8_lossy(&bytes).replace("~1", "/").replace("~0", "~")
}

/// Returns the member or item that a pointer step selects.
pub(super) fn child<'a>(value: &'a Value, name: &str) -> Option<&'a Value> {
    match value {
        Value::Object(_) => value.get(name),
        Value::Array(items) => items.get(name.parse::<usize>().ok()?),
        _ => None,
    }
}
