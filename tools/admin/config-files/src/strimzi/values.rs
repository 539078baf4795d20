//! Builds the chart's values and prints them as YAML.

use std::fmt::Write;

use crate::yaml::{Node, Value};

/// A map of values, in the order in which they were set.
#[derive(Clone, Default)]
pub(super) struct Values(pub(super) Vec<(String, Node)>);

/// A string, even if it looks like a number.
pub(super) fn string(text: &str) -> Node {
    Node { is_quoted: true, ..Node::new(0, Value::Text(text.to_owned())) }
}

/// A number or a boolean.
pub(super) fn literal(value: &dyn ToString) -> Node {
    Node::new(0, Value::Text(value.to_string()))
}

pub(super) fn list(items: Vec<Node>) -> Node {
    Node::new(0, Value::List(items))
}

pub(super) fn map(entries: Vec<(&str, Node)>) -> Node {
    Node::new(0, Value::Map(entries.into_iter().map(|(key, node)| (key.to_owned(), node)).collect()))
}

impl Values {
    /// Sets the value at a dot-separated path.
    pub(super) fn set(&mut self, path: &str, node: Node) {
        let (parent, key) = path.rsplit_once('.').unwrap_or(("", path));
        self.set_entry(parent, key, node);
    }

    /// Sets `key`, which may contain dots, in the map at `path`.
    pub(super) fn set_entry(&mut self, path: &str, key: &str, node: Node) {
        let mut entries = &mut self.0;
        for name in path.split('.').filter(|name| !name.is_empty()) {
            let Value::Map(inner) = &mut entry(entries, name).value else { return };
            entries = inner;
        }
        *entry(entries, key) = node;
    }

    pub(super) fn get(&self, key: &str) -> Option<&Node> {
        self.0.iter().find(|(name, _)| name == key).map(|(_, node)| node)
    }

    pub(super) fn to_yaml(&self) -> String {
        to_yaml(&Node::new(0, Value::Map(self.0.clone())))
    }
}

/// Returns the entry for `key`, which starts as an empty map.
fn entry<'e>(entries: &'e mut Vec<(String, Node)>, key: &str) -> &'e mut Node {
    let index = entries.iter().position(|(name, _)| name == key).unwrap_or(entries.len());
    if index == entries.len() {
        entries.push((key.to_owned(), map(Vec::new())));
    }
    &mut entries[index].1
}

pub(super) fn to_yaml(node: &Node) -> String {
    let mut out = String::new();
    write_node(&mut out, node, 0);
    out
}

/// Writes a node whose first line is already indented by `indent`.
fn write_node(out: &mut String, node: &Node, indent: usize) {
    let start_entry = |out: &mut String, index: usize| out.push_str(&" ".repeat(if index > 0 { indent } else { 0 }));
    match &node.value {
        Value::Null => out.push_str("null\n"),
        Value::Text(text) => {
            write_scalar(out, text, node.is_quoted);
            out.push('\n');
        }
        Value::List(items) if items.is_empty() => out.push_str("[]\n"),
        Value::Map(entries) if entries.is_empty() => out.push_str("{}\n"),
        Value::List(items) => {
            for (index, item) in items.iter().enumerate() {
                start_entry(out, index);
                out.push_str("- ");
                write_node(out, item, indent + 2);
            }
        }
        Value::Map(entries) => {
            for (index, (key, value)) in entries.iter().enumerate() {
                start_entry(out, index);
                write_scalar(out, key, true);
                let is_block = matches!(&value.value, Value::List(items) if !items.is_empty())
                    || matches!(&value.value, Value::Map(entries) if !entries.is_empty());
                out.push_str(&if is_block { format!(":\n{}", " ".repeat(indent + 2)) } else { ": ".to_owned() });
                write_node(out, value, indent + 2);
            }
        }
    }
}

/// Writes a scalar, with quotes unless Helm, which reads YAML 1.1, would get the same value without them.
fn write_scalar(out: &mut String, text: &str, is_string: bool) {
    const KEYWORDS: [&str; 9] = ["true", "false", "yes", "no", "on", "off", "y", "n", "null"];
    let is_simple = |c: char| c.is_ascii_alphanumeric() || matches!(c, '.' | '-' | '_' | '/');
    let is_word = text.starts_with(|c: char| c.is_ascii_alphabetic() || c == '/')
        && !KEYWORDS.contains(&text.to_lowercase().as_str());
    let starts_plain = text.trim_start_matches('-').starts_with(|c: char| c.is_ascii_alphanumeric());
    if text.chars().all(is_simple) && (is_word || !is_string && starts_plain) {
        return out.push_str(text);
    }
    out.push('"');
    for c in text.chars() {
        // Writing to a string cannot fail.
        let _ = match c {
            '"' | '\\' => write!(out, "\\{c}"),
            ' '..='~' => write!(out, "{c}"),
            '\n' => write!(out, "\\n"),
            _ => write!(out, "\\U{:08x}", u32::from(c)),
        };
    }
    out.push('"');
}
