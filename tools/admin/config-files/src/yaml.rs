//! Parses YAML, and therefore JSON, into a small tree with line numbers.
//!
//! Scalars keep their original text, because the broker decides the type of a setting. Parsing them as numbers could
//! turn 604800000 into 6.048e8.

use std::collections::{HashMap, HashSet};

use saphyr_parser::{Event, Parser, ScalarStyle, Span};

/// The maximum nesting depth of lists and maps.
const DEPTH_MAX: usize = 64;
/// The maximum number of nodes per file, counting aliases as expanded. A few lines of anchors can expand to billions
/// of nodes.
const NODES_MAX: usize = 200_000;
/// When an alias is expanded, this many bytes of text count as one extra node toward `NODES_MAX`.
const NODE_BYTES: usize = 64;
/// YAML's merge key. Its value, a map or a list of maps, supplies the keys that the enclosing map lacks.
const MERGE: &str = "<<";

/// A value and its location.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct Node {
    /// The line number, starting at 1.
    pub(crate) line: usize,
    /// The line of the node's key if the node is a map value; otherwise equal to `line`.
    pub(crate) key_line: usize,
    /// Whether the node has a YAML anchor (`&name`). Such a node may be in the file only so that aliases can refer to
    /// it.
    pub(crate) is_anchored: bool,
    /// Whether a scalar is a string even if it looks like a number or a boolean.
    pub(crate) is_quoted: bool,
    pub(crate) value: Value,
}

impl Node {
    pub(crate) fn new(line: usize, value: Value) -> Node {
        Node { line, key_line: line, is_anchored: false, is_quoted: false, value }
    }
}

#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) enum Value {
    Null,
    Text(String),
    List(Vec<Node>),
    /// Entries in file order, with unique keys.
    Map(Vec<(String, Node)>),
}

/// A problem in a document, with its syntax or its content.
#[derive(Debug, PartialEq, Eq)]
pub(crate) struct LineError {
    /// The line number, starting at 1.
    pub(crate) line: usize,
    /// A one-sentence message.
    pub(crate) reason: String,
}

impl LineError {
    pub(crate) fn new(line: usize, reason: String) -> LineError {
        LineError { line, reason }
    }
}

/// Parses the documents of a file.
///
/// # Errors
/// The text is not valid YAML, a map has a duplicate key, or the depth or node limit is exceeded.
pub(crate) fn documents(text: &str) -> Result<Vec<Node>, LineError> {
    // Remove the byte-order marks that concatenated files have in the middle.
    let text = &text.replace("\n\u{feff}", "\n");
    // JSON escapes may be UTF-16 surrogate pairs, which YAML does not allow. Retry with the pairs joined.
    read(text).or_else(|error| join_surrogate_pairs(text).map_or(Err(error), |text| read(&text)))
}

pub(crate) fn get<'n>(node: &'n Node, key: &str) -> Option<&'n Node> {
    let Value::Map(entries) = &node.value else { return None };
    entries.iter().find(|(entry_key, _)| entry_key == key).map(|(_, node)| node)
}

pub(crate) fn scalar<'n>(node: &'n Node, key: &str) -> Option<&'n str> {
    get(node, key).and_then(text_of)
}

pub(crate) fn text_of(node: &Node) -> Option<&str> {
    match &node.value {
        Value::Text(text) => Some(text),
        _ => None,
    }
}

fn read(text: &str) -> Result<Vec<Node>, LineError> {
    let mut builder = Builder::default();
    for event in Parser::new_from_str(text) {
        match event {
            Ok((event, span)) => builder.handle_event(event, span)?,
            Err(error) => return Err(yaml_error(error.marker().line(), error.info())),
        }
    }
    Ok(builder.documents)
}

/// Rewrites surrogate pairs such as `\ud83d\ude00` as `\U0001f600`. Returns `None` if there are none.
fn join_surrogate_pairs(text: &str) -> Option<String> {
    const UNIT: usize = r"\u0000".len();
    let unit = |index: usize| {
        let digits = text.get(index..index + UNIT)?.strip_prefix(r"\u")?;
        u16::from_str_radix(digits, 16).ok()
    };
    let mut joined = String::with_capacity(text.len());
    let mut done = 0;
    let mut index = 0;
    while let Some(next) = text[index..].find('\\') {
        index += next;
        let pair = unit(index).zip(unit(index + UNIT)).map(|(high, low)| String::from_utf16(&[high, low]));
        match pair.and_then(Result::ok).map(|pair| pair.chars().collect::<Vec<_>>()).as_deref() {
            Some([character]) => {
                joined.push_str(&text[done..index]);
                joined.push_str(&format!("\\U{:08x}", u32::from(*character)));
                index += 2 * UNIT;
                done = index;
            }
            // Skip the escaped character, which cannot start another escape.
            _ => index += 1 + text[index + 1..].chars().next().map_or(0, char::len_utf8),
        }
    }
    joined.push_str(&text[done..]);
    (done > 0).then_some(joined)
}

fn yaml_error(line: usize, reason: impl Into<String>) -> LineError {
    LineError { line, reason: reason.into() }
}

#[derive(Default)]
struct Builder {
    documents: Vec<Node>,
    open: Vec<OpenNode>,
    anchors: HashMap<usize, Node>,
    nodes: usize,
}

/// A list or map that is still being parsed.
struct OpenNode {
    anchor: usize,
    node: Node,
    /// The key whose value comes next.
    key: Option<String>,
    key_line: usize,
    /// The map's keys so far.
    keys: HashSet<String>,
}

impl OpenNode {
    /// Finishes the node and applies its merge key. If several merged maps have the same key, the first wins.
    fn finish(mut self) -> Result<Node, LineError> {
        let Value::Map(entries) = &mut self.node.value else { return Ok(self.node) };
        let Some(index) = entries.iter().position(|(key, _)| key == MERGE) else { return Ok(self.node) };
        let (_, merged) = entries.remove(index);
        let maps = if let Value::List(maps) = merged.value { maps } else { vec![merged] };
        for map in maps {
            let Value::Map(more) = map.value else {
                return Err(yaml_error(map.line, "<<: expected a map or a list of maps"));
            };
            entries.extend(more.into_iter().filter(|(key, _)| self.keys.insert(key.clone())));
        }
        Ok(self.node)
    }
}

impl Builder {
    fn handle_event(&mut self, event: Event<'_>, span: Span) -> Result<(), LineError> {
        let line = span.start.line();
        match event {
            Event::Scalar(text, style, anchor, tag) => {
                self.count_nodes(1, line)?;
                let is_plain = style == ScalarStyle::Plain && tag.is_none();
                let is_null = is_plain && matches!(&*text, "" | "~" | "null" | "Null" | "NULL");
                let value = if is_null { Value::Null } else { Value::Text(text.into_owned()) };
                self.add(Node { is_quoted: !is_plain, ..Node::new(line, value) }, anchor)
            }
            Event::SequenceStart(anchor, _) => self.open_node(Node::new(line, Value::List(Vec::new())), anchor),
            Event::MappingStart(anchor, _) => self.open_node(Node::new(line, Value::Map(Vec::new())), anchor),
            Event::SequenceEnd | Event::MappingEnd => match self.open.pop() {
                Some(open) => {
                    let anchor = open.anchor;
                    self.add(open.finish()?, anchor)
                }
                None => Err(yaml_error(line, "unexpected end of a list or map")),
            },
            Event::Alias(anchor) => match self.anchors.get(&anchor).cloned() {
                Some(node) if self.open.len() + depth(&node) > DEPTH_MAX => {
                    Err(yaml_error(line, format!("an alias nests lists and maps more than {DEPTH_MAX} levels deep")))
                }
                Some(node) => {
                    self.count_nodes(expanded_node_count(&node), line)?;
                    self.add(Node { is_quoted: node.is_quoted, ..Node::new(line, node.value) }, 0)
                }
                None => Err(yaml_error(line, "an alias refers to an anchor that contains it")),
            },
            Event::DocumentStart(_) => {
                self.anchors.clear();
                Ok(())
            }
            Event::Nothing | Event::StreamStart | Event::StreamEnd | Event::DocumentEnd => Ok(()),
        }
    }

    fn open_node(&mut self, node: Node, anchor: usize) -> Result<(), LineError> {
        self.count_nodes(1, node.line)?;
        if self.open.len() == DEPTH_MAX {
            return Err(yaml_error(node.line, format!("lists and maps are nested more than {DEPTH_MAX} levels deep")));
        }
        self.open.push(OpenNode { anchor, node, key: None, key_line: 0, keys: HashSet::new() });
        Ok(())
    }

    fn count_nodes(&mut self, nodes: usize, line: usize) -> Result<(), LineError> {
        self.nodes += nodes;
        let exceeds_limit = self.nodes > NODES_MAX;
        if exceeds_limit {
            Err(yaml_error(line, format!("the file contains more than {NODES_MAX} values")))
        } else {
            Ok(())
        }
    }

    /// Adds a complete node to its parent, or as a new document.
    fn add(&mut self, mut node: Node, anchor: usize) -> Result<(), LineError> {
        if anchor != 0 {
            node.is_anchored = true;
            self.anchors.insert(anchor, node.clone());
        }
        let Some(open) = self.open.last_mut() else {
            self.documents.push(node);
            return Ok(());
        };
        match (&mut open.node.value, open.key.take()) {
            (Value::Map(entries), Some(key)) => entries.push((key, Node { key_line: open.key_line, ..node })),
            (Value::Map(_), None) => {
                let Value::Text(key) = node.value else { return Err(yaml_error(node.line, "a key must be a string")) };
                if !open.keys.insert(key.clone()) {
                    return Err(yaml_error(node.line, format!("duplicate key {key}")));
                }
                (open.key, open.key_line) = (Some(key), node.line);
            }
            (Value::List(items), _) => items.push(node),
            (Value::Null | Value::Text(_), _) => return Err(yaml_error(node.line, "unexpected value inside a scalar")),
        }
        Ok(())
    }
}

/// Returns the nesting depth of a node. Chained aliases can increase it without any nesting in the text.
fn depth(node: &Node) -> usize {
    match &node.value {
        Value::Null | Value::Text(_) => 0,
        Value::List(items) => 1 + items.iter().map(depth).max().unwrap_or(0),
        Value::Map(entries) => 1 + entries.iter().map(|(_, node)| depth(node)).max().unwrap_or(0),
    }
}

/// Returns the number of nodes that an alias to `node` adds.
pub(crate) fn expanded_node_count(node: &Node) -> usize {
    1 + match &node.value {
        Value::Null => 0,
        Value::Text(text) => text.len() / NODE_BYTES,
        Value::List(items) => items.iter().map(expanded_node_count).sum(),
        Value::Map(entries) => {
            entries.iter().map(|(key, node)| key.len() / NODE_BYTES + expanded_node_count(node)).sum()
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn text(node: &Node) -> &str {
        match &node.value {
            Value::Text(text) => text,
            other => panic!("{other:?}"),
        }
    }

    fn entry<'n>(node: &'n Node, key: &str) -> &'n Node {
        let Value::Map(entries) = &node.value else { panic!("{node:?}") };
        &entries.iter().find(|(entry_key, _)| entry_key == key).expect(key).1
    }

    fn text_of<'n>(node: &'n Node, key: &str, inner_key: &str) -> &'n str {
        text(entry(entry(node, key), inner_key))
    }

    #[test]
    fn scalars_keep_their_text_and_line_number() {
        let documents = documents("a: 604800000\nb: 0.50\nc: true\nd: ~\ne: \"null\"\n---\n- x\n- [1, 2]\n").unwrap();
        assert_eq!(documents.len(), 2);
        let (first, second) = (&documents[0], &documents[1]);
        assert_eq!(["a", "b", "c", "e"].map(|key| text(entry(first, key))), ["604800000", "0.50", "true", "null"]);
        assert_eq!(entry(first, "d").value, Value::Null);
        assert_eq!(entry(first, "c").line, 3);
        assert!(matches!(&second.value, Value::List(items) if items.len() == 2 && items[1].line == 8), "{second:?}");
    }

    #[test]
    fn json_surrogate_pair_is_one_character() {
        let read = documents("{\"a\": \"\\ud83d\\ude00 \\u00e4\",\n\"b\": \"\\\\ud83d\\\\ude00\"}").unwrap();
        assert_eq!((text(entry(&read[0], "a")), text(entry(&read[0], "b"))), ("😀 ä", "\\ud83d\\ude00"));
        assert_eq!(documents("a: 1\nb: \"\\ud83d\"\n").unwrap_err().line, 2, "an unpaired surrogate");
        assert!(documents("a: \"\\ud83d\\ude00\\ud83d\"\n").is_err());
    }

    #[test]
    fn aliases_are_expanded_within_the_node_limit() {
        let parsed = documents("a: &x {k: v}\nb: *x\n").unwrap();
        assert_eq!(text(entry(entry(&parsed[0], "b"), "k")), "v");
        let mut bomb = String::from("a0: &a0 [x, x, x, x, x, x, x, x, x, x]\n");
        for level in 1..12 {
            let below = vec![format!("*a{}", level - 1); 10].join(", ");
            bomb.push_str(&format!("a{level}: &a{level} [{below}]\n"));
        }
        let error = documents(&bomb).unwrap_err();
        assert!(error.reason.contains("200000 values"), "{error:?}");
        assert!(documents("a: &a [*a]\n").is_err(), "a recursive alias");
    }

    #[test]
    fn aliases_cannot_nest_without_limit() {
        let chain = |links: usize| {
            let aliases = (1..links).map(|at| format!("- &a{at} [[*a{}]]\n", at - 1));
            std::iter::once("- &a0 x\n".to_owned()).chain(aliases).collect::<String>()
        };
        assert!(documents(&chain(30)).is_ok());
        assert!(documents(&chain(40)).unwrap_err().reason.contains("levels deep"));
    }

    #[test]
    fn merge_key_supplies_missing_keys() {
        let text = "a: &a {x: 1, y: 1}\nb: &b {y: 2, z: 2}\nc: {<<: *a, x: 3}\nd:\n  y: 4\n  <<: [*a, *b]\n";
        let parsed = documents(text).unwrap();
        let values =
            |key, keys: &[&str]| keys.iter().map(|inner_key| text_of(&parsed[0], key, inner_key)).collect::<String>();
        assert_eq!((values("c", &["x", "y"]), values("d", &["x", "y", "z"])), ("31".into(), "142".into()));
        assert_eq!(documents("a: 1\nb:\n  <<: 1\n").unwrap_err().line, 3);
    }

    #[test]
    fn invalid_yaml_is_rejected_with_its_line() {
        assert_eq!(documents("a: 1\na: 2\n").unwrap_err(), yaml_error(2, "duplicate key a"));
        assert_eq!(documents("a: [1\nb: 2\n").unwrap_err().line, 2);
        assert!(documents(&"[".repeat(65)).unwrap_err().reason.contains("more than 64 levels deep"));
        assert!(documents(&"[".repeat(100_000)).is_err());
        assert_eq!(documents("").unwrap(), []);
    }

    #[test]
    fn aliases_to_long_text_count_toward_the_node_limit() {
        let long = "x".repeat(100_000);
        let times = |times: usize| documents(&format!("- &a {long}\n{}", "- *a\n".repeat(times)));
        times(100).unwrap();
        assert!(times(1000).unwrap_err().reason.contains("more than 200000 values"));
        let keys = format!("- &a {{? {long} : 1}}\n{}", "- *a\n".repeat(1000));
        assert!(documents(&keys).unwrap_err().reason.contains("more than 200000 values"));
    }
}
