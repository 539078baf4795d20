//! Parses comma-separated lists.

/// Splits a comma-separated list. An empty string is an empty list.
pub(crate) fn split_list(text: &str) -> Vec<String> {
    let text = text.trim();
    if text.is_empty() { Vec::new() } else { text.split(',').map(|part| part.trim().to_string()).collect() }
}
