//! Navigates JSON that is too large to parse into a tree, which takes up to 80 times the memory of the text.

use serde::de::IgnoredAny;

const TREE_MAX_BYTES: usize = 2 << 20;

/// Whether parsing `json` into a tree could take more than a few megabytes, not counting its strings.
pub(crate) fn is_large(json: &[u8]) -> bool {
    let tree_bytes = |byte: &u8| match byte {
        b'{' => 768,
        b'[' | b',' => 160,
        _ => 0,
    };
    let is_container = matches!(json.trim_ascii_start().first(), Some(b'{' | b'['));
    is_container && json.len() > TREE_MAX_BYTES / 768 && json.iter().map(tree_bytes).sum::<usize>() > TREE_MAX_BYTES
}

/// The text, if it is valid JSON.
pub(crate) fn validated(json: &[u8]) -> Option<&str> {
    let text = std::str::from_utf8(json).ok()?;
    serde_json::from_str::<IgnoredAny>(text).ok().map(|_| text.trim())
}

/// An item of an array, or a member of an object.
pub(crate) struct Child<'a> {
    /// The member name, including its quotes and escapes.
    name: Option<&'a str>,
    pub(crate) value: &'a str,
}

impl Child<'_> {
    pub(crate) fn has_name(&self, wanted: &str) -> bool {
        self.name.is_some_and(|name| serde_json::from_str::<String>(name).is_ok_and(|name| name == wanted))
    }
}

/// Iterates over the children of an array or object, which must be valid JSON without surrounding whitespace.
pub(crate) fn children(container: &str) -> impl Iterator<Item = Child<'_>> {
    let is_object = container.starts_with('{');
    let mut rest = container.get(1..).unwrap_or_default();
    // Consumes a value and the comma, colon or bracket after it.
    let mut take = move || {
        let mut values = serde_json::Deserializer::from_str(rest).into_iter::<IgnoredAny>();
        values.next()?.ok()?;
        let (value, after) = rest.split_at(values.byte_offset());
        rest = after.trim_start().get(1..).unwrap_or_default();
        Some(value.trim())
    };
    std::iter::from_fn(move || {
        let name = if is_object { Some(take()?) } else { None };
        Some(Child { name, value: take()? })
    })
}
