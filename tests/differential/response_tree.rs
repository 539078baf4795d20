//! Parses a response's `Debug` output into a generic tree, so that one comparison works for all messages.

use std::collections::BTreeMap;
use std::fmt;

/// A value in a response.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) enum Tree {
    /// A number, an identifier or null.
    Atom(String),
    /// A string, unquoted but still escaped.
    Text(String),
    List(Vec<Tree>),
    /// Fields in wire order.
    Struct(Vec<(String, Tree)>),
}

impl Tree {
    pub(crate) fn atom(text: impl Into<String>) -> Tree {
        Tree::Atom(text.into())
    }

    /// Parses the `{:?}` output of a message: structs, lists, options, strings and atoms.
    pub(crate) fn parse(debug: &str) -> Tree {
        let mut parser = Parser { rest: debug };
        let tree = parser.value();
        assert!(parser.rest.is_empty(), "unparsed input: {}", parser.rest);
        tree
    }

    pub(crate) fn field(&self, name: &str) -> Option<&Tree> {
        match self {
            Tree::Struct(fields) => fields.iter().find(|(field, _)| field == name).map(|(_, value)| value),
            _ => None,
        }
    }

    /// The text of a leaf.
    pub(crate) fn text(&self) -> &str {
        match self {
            Tree::Atom(text) | Tree::Text(text) => text,
            _ => "",
        }
    }
}

impl fmt::Display for Tree {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Tree::Atom(text) => f.write_str(text),
            Tree::Text(text) => write!(f, "\"{text}\""),
            Tree::List(items) => {
                f.write_str("[")?;
                for (index, item) in items.iter().enumerate() {
                    write!(f, "{}{item}", if index == 0 { "" } else { ", " })?;
                }
                f.write_str("]")
            }
            Tree::Struct(fields) => {
                f.write_str("{")?;
                for (index, (name, value)) in fields.iter().enumerate() {
                    write!(f, "{}{name}: {value}", if index == 0 { "" } else { ", " })?;
                }
                f.write_str("}")
            }
        }
    }
}

struct Parser<'a> {
    rest: &'a str,
}

impl Parser<'_> {
    fn skip(&mut self, token: &str) -> bool {
        let found = self.rest.starts_with(token);
        if found {
            self.rest = &self.rest[token.len()..];
        }
        found
    }

    fn expect(&mut self, token: &str) {
        assert!(self.skip(token), "no {token:?} at: {}", self.rest);
    }

    fn value(&mut self) -> Tree {
        if self.skip("[") {
            return Tree::List(self.parse_until("]", Parser::value));
        }
        if self.skip("\"") || self.skip("b\"") {
            return self.quoted();
        }
        let end = self.rest.find([',', ' ', '(', ')', ']', '}']).unwrap_or(self.rest.len());
        let word = self.rest[..end].to_string();
        self.rest = &self.rest[end..];
        if self.skip(" { ") {
            return Tree::Struct(self.parse_until(" }", |parser| {
                let colon = parser.rest.find(": ").expect("a field has a name");
                let name = parser.rest[..colon].to_string();
                parser.rest = &parser.rest[colon + 2..];
                (name, parser.value())
            }));
        }
        if word == "Records" {
            let end = self.rest.find(')').expect("a closing parenthesis") + 1;
            self.rest = &self.rest[end..];
            return Tree::Atom(word);
        }
        if self.skip("(") {
            let value = self.value();
            self.expect(")");
            return value;
        }
        Tree::Atom(word)
    }

    fn parse_until<T>(&mut self, close: &str, mut item: impl FnMut(&mut Self) -> T) -> Vec<T> {
        let mut items = Vec::new();
        while !self.skip(close) {
            items.push(item(self));
            self.skip(", ");
        }
        items
    }

    fn quoted(&mut self) -> Tree {
        let mut escaped = false;
        let end = self.rest.bytes().position(|byte| {
            let closes = byte == b'"' && !escaped;
            escaped = byte == b'\\' && !escaped;
            closes
        });
        let end = end.expect("a closing quote");
        let text = self.rest[..end].to_string();
        self.rest = &self.rest[end + 1..];
        Tree::Text(text)
    }
}

/// Returns the path and both values of each difference.
pub(crate) fn differences(kafka: &Tree, ottla: &Tree) -> Vec<(String, String, String)> {
    let mut found = Vec::new();
    compare("", kafka, ottla, &mut found);
    found
}

fn compare(path: &str, kafka: &Tree, ottla: &Tree, found: &mut Vec<(String, String, String)>) {
    match (kafka, ottla) {
        (Tree::Struct(left), Tree::Struct(right)) if left.len() == right.len() => {
            for ((name, left), (_, right)) in left.iter().zip(right) {
                let path = if path.is_empty() { name.clone() } else { format!("{path}.{name}") };
                compare(&path, left, right, found);
            }
        }
        (Tree::List(left), Tree::List(right)) => compare_lists(path, left, right, found),
        _ if kafka != ottla => found.push((path.to_string(), kafka.to_string(), ottla.to_string())),
        _ => {}
    }
}

/// Matches list items by their key field, or else by position.
fn compare_lists(path: &str, left: &[Tree], right: &[Tree], found: &mut Vec<(String, String, String)>) {
    let mut keyed: BTreeMap<String, [Option<&Tree>; 2]> = BTreeMap::new();
    for (side, items) in [left, right].into_iter().enumerate() {
        for (index, item) in items.iter().enumerate() {
            let mut key = key_of(item).map_or_else(|| index.to_string(), |(_, key)| key);
            while keyed.get(&key).is_some_and(|sides| sides[side].is_some()) {
                key.push('\'');
            }
            keyed.entry(key).or_default()[side] = Some(item);
        }
    }
    for (key, sides) in keyed {
        let path = format!("{path}[{key}]");
        match sides {
            [Some(left), Some(right)] => compare(&path, left, right, found),
            [left, right] => {
                let show = |side: Option<&Tree>| side.map_or_else(|| "nothing".to_string(), Tree::to_string);
                found.push((path, show(left), show(right)));
            }
        }
    }
}

/// Fields that identify a list item.
const KEYS: &[&str] = &[
    "name",
    "topic",
    "topic_id",
    "partition_index",
    "index",
    "partition",
    "group_id",
    "member_id",
    "resource_name",
    "node_id",
    "broker_id",
    "api_key",
    "key",
    "log_dir",
    "batch_index",
    "entity_type",
    "user",
    "principal",
    // Identifies a quota entry.
    "entity",
];

pub(crate) fn key_of(item: &Tree) -> Option<(&'static str, String)> {
    let text = |value: &Tree| match value {
        Tree::List(_) => value.to_string(),
        Tree::Atom(null) if null == "None" => String::new(),
        value => value.text().to_string(),
    };
    let keys = KEYS.iter().filter_map(|key| item.field(key).map(|value| (*key, text(value))));
    // Prefer the first non-empty key field, because a topic that is identified by ID has an empty or null name.
    let mut found: Vec<_> = keys.collect();
    let index = found.iter().position(|(_, key)| !key.is_empty()).unwrap_or(0);
    (!found.is_empty()).then(|| found.swap_remove(index))
}
