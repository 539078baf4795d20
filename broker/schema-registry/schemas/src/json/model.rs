//! The in-memory form of a JSON Schema, mirroring that of Confluent's library. Compatibility results depend on this
//! form, not on the text.

mod heap_size;

use ordered::OrderBy;
use std::collections::HashMap;

use super::pattern::Pattern;
use crate::json_parser::Value;
use crate::{Budget, allocation_bytes};

/// The maximum number of nodes in a parsed schema. It needs its own limit, because a short schema text can expand to
/// many nodes.
const NODES_MAX: usize = 250_000;
/// The maximum node depth, not counting references. One level of JSON nesting creates up to three levels of nodes; only
/// `$dynamicRef` can create more.
const DEPTH_MAX: u16 = 800;
/// The error message for a model that exceeds a limit.
pub(super) const TOO_LARGE_MESSAGE: &str = "the schema has more than 250000 subschemas, or they are too large or nested too deeply; a subschema counts \
     again each time a type list or a reference repeats it";

/// An index into a [`Model`].
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub(super) struct NodeId(u32);

/// A schema with all its subschemas and reference targets.
#[derive(Clone, Debug)]
pub(super) struct Model {
    nodes: Vec<Node>,
    sizes: Vec<NodeSize>,
    heap_bytes: usize,
    pub(super) root: NodeId,
}

impl Model {
    pub(super) fn node(&self, id: NodeId) -> &Node {
        &self.nodes[id.0 as usize]
    }

    /// The memory of a node's own constraint, without its subschemas. This is also a measure of the work of comparing
    /// the node.
    pub(super) fn rule_bytes(&self, id: NodeId) -> usize {
        self.sizes[id.0 as usize].rule_bytes as usize
    }

    pub(super) fn heap_bytes(&self) -> usize {
        self.heap_bytes
    }
}

/// The memory size and depth of a node, which are checked against the model's limits.
#[derive(Clone, Copy, Debug)]
struct NodeSize {
    rule_bytes: u32,
    /// The size including all descendants, counting shared ones at each occurrence.
    expanded_bytes: u32,
    depth: u16,
}

/// A [`Model`] under construction.
pub(super) struct ModelBuilder {
    nodes: Vec<Node>,
    sizes: Vec<NodeSize>,
    budget: Budget,
}

impl ModelBuilder {
    /// Creates a builder whose memory limit depends on the input length. The length is counted 1.5 times, because the
    /// parser for drafts 2019-09 and 2020-12 parses a definition twice, so a model may be larger than its document.
    pub(super) fn for_input(input_bytes: usize) -> ModelBuilder {
        ModelBuilder { nodes: Vec::new(), sizes: Vec::new(), budget: Budget::for_input(input_bytes + input_bytes / 2) }
    }

    /// Adds a node. Returns `None` if the model exceeds a limit.
    pub(super) fn add(&mut self, node: Node) -> Option<NodeId> {
        let id = NodeId(u32::try_from(self.nodes.len()).ok().filter(|_| self.nodes.len() < NODES_MAX)?);
        let size = self.charge_node(&node)?;
        self.nodes.push(node);
        self.sizes.push(size);
        Some(id)
    }

    /// Replaces the placeholder node `id`. Only `$ref`s may point to the placeholder, because the sizes of parent nodes
    /// are not updated. Returns `None` if the model exceeds a limit.
    pub(super) fn set(&mut self, id: NodeId, node: Node) -> Option<()> {
        self.sizes[id.0 as usize] = self.charge_node(&node)?;
        self.nodes[id.0 as usize] = node;
        Some(())
    }

    /// Counts a copy of `node` that the parser holds outside the model against this builder's memory limit. Returns
    /// `None` if the model exceeds a limit.
    pub(super) fn charge_copy(&self, node: &Node) -> Option<()> {
        self.charge_node(node).map(drop)
    }

    fn charge_node(&self, node: &Node) -> Option<NodeSize> {
        let rule_bytes = heap_size::rule_bytes(&node.rule);
        let own_bytes = size_of::<Node>() + size_of::<NodeSize>() + rule_bytes + heap_size::annotations_bytes(node);
        self.budget.spend(own_bytes).ok()?;
        let (mut expanded_bytes, mut depth) = (own_bytes, 1);
        for child in heap_size::children(node) {
            let child = self.sizes[child.0 as usize];
            expanded_bytes += child.expanded_bytes as usize;
            depth = depth.max(child.depth + 1);
        }
        if depth > DEPTH_MAX || expanded_bytes > self.budget.limit_bytes() {
            return None;
        }
        Some(NodeSize {
            rule_bytes: rule_bytes.try_into().ok()?,
            expanded_bytes: expanded_bytes.try_into().ok()?,
            depth,
        })
    }

    pub(super) fn spent_bytes(&self) -> usize {
        self.budget.spent_bytes()
    }

    pub(super) fn get(&self, id: NodeId) -> &Node {
        &self.nodes[id.0 as usize]
    }

    pub(super) fn finish(mut self, root: NodeId) -> Model {
        self.nodes.shrink_to_fit();
        self.sizes.shrink_to_fit();
        let lists = allocation_bytes(size_of_val(&*self.nodes)) + allocation_bytes(size_of_val(&*self.sizes));
        let nodes =
            self.nodes.iter().map(|node| heap_size::rule_bytes(&node.rule) + heap_size::annotations_bytes(node));
        let heap_bytes = lists + nodes.sum::<usize>();
        Model { nodes: self.nodes, sizes: self.sizes, heap_bytes, root }
    }

    /// Like `finish`, but first redirects references from their placeholders to their targets.
    pub(super) fn finish_with_targets(mut self, root: NodeId, targets: &HashMap<NodeId, NodeId>) -> Model {
        for node in &mut self.nodes {
            if let Rule::Reference(reference) = &mut node.rule
                && let Some(target) = targets.get(&reference.target)
            {
                reference.target = *target;
            }
        }
        self.finish(root)
    }
}

/// A schema or subschema.
#[derive(Clone, Debug)]
pub(super) struct Node {
    pub(super) rule: Rule,
    pub(super) annotations: Option<Box<Annotations>>,
}

impl From<Rule> for Node {
    fn from(rule: Rule) -> Node {
        Node { rule, annotations: None }
    }
}

impl Node {
    pub(super) fn annotations_mut(&mut self) -> &mut Annotations {
        self.annotations.get_or_insert_default()
    }

    pub(super) fn has_default(&self) -> bool {
        self.annotations.as_ref().is_some_and(|annotations| annotations.default.is_some())
    }

    /// Returns the value of a keyword that Confluent's library stores without interpreting it.
    pub(super) fn unprocessed(&self, name: &str) -> Option<&UnprocessedKeyword> {
        let unprocessed = self.annotations.as_ref()?.unprocessed.iter().find(|(other, _)| other == name);
        unprocessed.map(|(_, value)| value)
    }

    /// Returns the schema held by a keyword that Confluent's library stores without interpreting it.
    pub(super) fn unprocessed_schema(&self, name: &str) -> Option<NodeId> {
        if let Some(UnprocessedKeyword::Schema(id)) = self.unprocessed(name) { Some(*id) } else { None }
    }
}

/// Annotations, which do not constrain values.
#[derive(Clone, Debug, Default)]
pub(super) struct Annotations {
    pub(super) id: Option<String>,
    pub(super) title: Option<String>,
    pub(super) description: Option<String>,
    pub(super) default: Option<Value>,
    pub(super) read_only: Option<bool>,
    pub(super) write_only: Option<bool>,
    pub(super) unprocessed: Vec<(String, UnprocessedKeyword)>,
}

impl Annotations {
    /// Whether any annotation is set.
    pub(super) fn has_any(&self) -> bool {
        self.id.is_some()
            || self.title.is_some()
            || self.description.is_some()
            || self.default.is_some()
            || self.read_only.is_some()
            || self.write_only.is_some()
            || !self.unprocessed.is_empty()
    }
}

/// The value of a keyword that Confluent's library stores without interpreting it, either when it parses a schema or
/// when it translates one from a later draft.
#[derive(Clone, Debug)]
pub(super) enum UnprocessedKeyword {
    /// A JSON value that is not an object.
    Value(Value),
    /// An object, stored as JSON text because that is several times smaller than a parsed value. This matters for the
    /// `definitions` keyword, which may be most of a document but is rarely needed.
    Object(Box<str>),
    Schema(NodeId),
}

impl UnprocessedKeyword {
    pub(super) fn from_value(value: &Value) -> UnprocessedKeyword {
        match value {
            Value::Object(_) => UnprocessedKeyword::Object(value.to_string().into()),
            _ => UnprocessedKeyword::Value(value.clone()),
        }
    }
}

/// The constraint that a schema imposes.
#[derive(Clone, Debug)]
pub(super) enum Rule {
    /// The boolean schema `true`, which accepts every value.
    True,
    /// A schema object without constraints.
    Empty,
    /// The boolean schema `false`, which rejects every value.
    False,
    Null,
    Boolean,
    String(Box<StringRule>),
    Number(Box<NumberRule>),
    Object(Box<ObjectRule>),
    Array(Box<ArrayRule>),
    Enum(Vec<Value>),
    Const(Box<Value>),
    Not(NodeId),
    If(Box<IfRule>),
    Combined(Combined),
    Reference(Box<Reference>),
    /// A draft's meta-schema, identified by the draft's name.
    MetaSchema(Box<str>),
}

#[derive(Clone, Debug, Default)]
pub(super) struct StringRule {
    /// Whether the value must be a string. Otherwise, values of other types pass.
    pub(super) requires_type: bool,
    pub(super) min_length: Option<i32>,
    pub(super) max_length: Option<i32>,
    pub(super) pattern: Option<Pattern>,
    pub(super) format: Option<String>,
}

#[derive(Clone, Debug, Default)]
pub(super) struct NumberRule {
    pub(super) requires_type: bool,
    pub(super) is_integer: bool,
    pub(super) minimum: Option<String>,
    pub(super) maximum: Option<String>,
    pub(super) exclusive_minimum: Option<String>,
    pub(super) exclusive_maximum: Option<String>,
    /// Draft 4: whether the bounds are exclusive.
    pub(super) is_minimum_exclusive: bool,
    pub(super) is_maximum_exclusive: bool,
    pub(super) multiple_of: Option<String>,
}

#[derive(Clone, Debug)]
pub(super) struct ObjectRule {
    pub(super) requires_type: bool,
    pub(super) properties: NameMap<NodeId>,
    pub(super) required: Vec<String>,
    pub(super) patterns: Vec<(Pattern, NodeId)>,
    pub(super) allows_additional: bool,
    pub(super) additional: Option<NodeId>,
    pub(super) min_properties: Option<i32>,
    pub(super) max_properties: Option<i32>,
    /// Maps a property name to the properties that are required when that property is present.
    pub(super) dependencies: NameMap<Vec<String>>,
    pub(super) schema_dependencies: NameMap<NodeId>,
    pub(super) property_names: Option<NodeId>,
    pub(super) unevaluated: Option<NodeId>,
}

impl Default for ObjectRule {
    fn default() -> ObjectRule {
        ObjectRule {
            requires_type: false,
            properties: NameMap::default(),
            required: Vec::new(),
            patterns: Vec::new(),
            allows_additional: true,
            additional: None,
            min_properties: None,
            max_properties: None,
            dependencies: NameMap::default(),
            schema_dependencies: NameMap::default(),
            property_names: None,
            unevaluated: None,
        }
    }
}

#[derive(Clone, Debug)]
pub(super) struct ArrayRule {
    pub(super) requires_type: bool,
    pub(super) min_items: Option<i32>,
    pub(super) max_items: Option<i32>,
    pub(super) has_unique_items: bool,
    /// The schema for all items.
    pub(super) items: Option<NodeId>,
    /// The positional schemas for the leading items.
    pub(super) prefix_items: Option<Vec<NodeId>>,
    pub(super) allows_additional: bool,
    pub(super) additional: Option<NodeId>,
    pub(super) contains: Option<NodeId>,
    pub(super) min_contains: Option<i32>,
    pub(super) max_contains: Option<i32>,
    pub(super) unevaluated: Option<NodeId>,
}

impl Default for ArrayRule {
    fn default() -> ArrayRule {
        ArrayRule {
            requires_type: false,
            min_items: None,
            max_items: None,
            has_unique_items: false,
            items: None,
            prefix_items: None,
            allows_additional: true,
            additional: None,
            contains: None,
            min_contains: None,
            max_contains: None,
            unevaluated: None,
        }
    }
}

#[derive(Clone, Debug, Default)]
pub(super) struct IfRule {
    pub(super) condition: Option<NodeId>,
    pub(super) then: Option<NodeId>,
    pub(super) otherwise: Option<NodeId>,
}

/// How many branches of a combination must match.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Criterion {
    All,
    Any,
    One,
}

impl Criterion {
    pub(super) fn keyword(self) -> &'static str {
        match self {
            Criterion::All => "allOf",
            Criterion::Any => "anyOf",
            Criterion::One => "oneOf",
        }
    }
}

#[derive(Clone, Debug)]
pub(super) struct Combined {
    pub(super) criterion: Criterion,
    pub(super) schemas: Vec<NodeId>,
    /// Whether the parser created this `allOf` or `anyOf`, which is not written in the schema. It groups constraints of
    /// one schema object that Confluent's library represents as separate schemas.
    pub(super) is_implicit: bool,
}

#[derive(Clone, Debug)]
pub(super) struct Reference {
    /// The reference as Confluent's library prints it.
    pub(super) text: String,
    pub(super) target: NodeId,
}

/// A map with fast lookup by name that also remembers source order.
#[derive(Clone, Debug)]
pub(super) struct NameMap<T> {
    /// The entries, sorted by name. The `u32` is the entry's position in the source.
    entries: Vec<(String, u32, T)>,
}

impl<T> Default for NameMap<T> {
    fn default() -> NameMap<T> {
        NameMap { entries: Vec::new() }
    }
}

impl<T> FromIterator<(String, T)> for NameMap<T> {
    fn from_iter<I: IntoIterator<Item = (String, T)>>(named: I) -> NameMap<T> {
        let mut entries: Vec<_> = (0..).zip(named).map(|(at, (name, value))| (name, at, value)).collect();
        entries.order_by(|(one, ..), (other, ..)| one.cmp(other));
        entries.shrink_to_fit();
        NameMap { entries }
    }
}

impl<T> NameMap<T> {
    pub(super) fn get(&self, name: &str) -> Option<&T> {
        let at = self.entries.binary_search_by(|(other, ..)| other.as_str().cmp(name)).ok()?;
        Some(&self.entries[at].2)
    }

    pub(super) fn is_empty(&self) -> bool {
        self.entries.is_empty()
    }

    pub(super) fn len(&self) -> usize {
        self.entries.len()
    }

    /// Returns the names in source order.
    pub(super) fn names(&self) -> Vec<&str> {
        let mut entries: Vec<_> = self.entries.iter().map(|(name, at, _)| (at, name.as_str())).collect();
        entries.order();
        entries.into_iter().map(|(_, name)| name).collect()
    }

    /// Iterates in name order.
    pub(super) fn iter(&self) -> impl Iterator<Item = (&str, &T)> {
        self.entries.iter().map(|(name, _, value)| (name.as_str(), value))
    }

    /// Merges two maps. `other` wins conflicts.
    pub(super) fn merged(self, other: NameMap<T>) -> NameMap<T> {
        if self.is_empty() {
            return other;
        }
        let in_order = |named: NameMap<T>| {
            let mut entries = named.entries;
            entries.order_by_key(|(_, at, _)| *at);
            entries
        };
        let other_names: Vec<String> = other.entries.iter().map(|(name, ..)| name.clone()).collect();
        let retained = in_order(self).into_iter().filter(|(name, ..)| other_names.binary_search(name).is_err());
        retained.chain(in_order(other)).map(|(name, _, value)| (name, value)).collect()
    }
}
