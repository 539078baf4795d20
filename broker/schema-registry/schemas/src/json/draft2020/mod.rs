//! Parses drafts 2019-09 and 2020-12 as Confluent does, applying the rules of 2020-12 to both.
//!
//! A reference target is parsed once, when the parser reaches the end of the definitions that enclose the reference. An
//! earlier reference gets a copy of the target as parsed so far. This matters because Confluent's comparison
//! distinguishes two uses of the same schema from two schemas that are merely equal.

mod keyword_merge;
mod keywords;
mod resolver;

use std::collections::{HashMap, HashSet, VecDeque};
use std::rc::Rc;

use super::documents::Documents;
use super::location::Location;
use super::model::{Model, ModelBuilder, Node, NodeId, Reference, Rule, TOO_LARGE_MESSAGE};
use crate::SchemaError;
use crate::json_parser::Value;
use resolver::{RefResolver, Target};

/// How deeply calls of `resolve_references` may nest. Definitions that are nested more deeply leave their references
/// for an outer call to resolve.
const RESOLVE_DEPTH_MAX: usize = 3;

/// The maximum nesting depth at which the target of a `$dynamicRef` is inlined. A deeper one is treated as a `$ref`.
const INLINED_DEPTH_MAX: usize = 64;

/// Once the parsed schema takes this much memory, all references to one target share a node. Until then each reference
/// gets a copy, as in Confluent's library. The only visible difference is how often an incompatibility within a cycle
/// is reported.
const COPIES_MAX_BYTES: usize = 1 << 20;

/// The context in which a schema's references are resolved.
#[derive(Clone)]
struct Scope {
    document: usize,
    /// The URI that references are relative to.
    base: Rc<str>,
}

/// A `$ref` whose target has not been looked up yet: its placeholder node and the target's URI.
struct UnresolvedRef {
    reference: NodeId,
    uri: Rc<str>,
}

struct Parser<'a> {
    resolver: RefResolver<'a>,
    nodes: ModelBuilder,
    /// The reference targets parsed so far, by URI.
    parsed: HashMap<Rc<str>, Node>,
    /// The URIs of the schemas whose parsing has started.
    started: HashSet<Rc<str>>,
    unresolved: VecDeque<UnresolvedRef>,
    /// Maps each reference's placeholder node to the node of its target. A reference starts with a placeholder because
    /// its target's node is created later.
    resolved_targets: HashMap<NodeId, NodeId>,
    /// The most recent model node copied from each entry of `parsed`. It is reused once the model exceeds
    /// `COPIES_MAX_BYTES`.
    copies: HashMap<Rc<str>, NodeId>,
    resolve_depth: usize,
    /// The current nesting depth of the parser.
    depth: usize,
}

/// A schema whose references are being resolved.
#[derive(Default)]
struct ResolveFrame {
    /// The node of each URI. While this schema's references are resolved, all references to a URI share that node.
    shared: HashMap<Rc<str>, NodeId>,
    /// The placeholder of the reference that led to this frame, and its parsed target. The target is added to the model
    /// when the frame is popped.
    pending_target: Option<(NodeId, Node)>,
}

/// Builds the model of the root document.
pub(super) fn read(documents: &Documents, nodes: ModelBuilder) -> Result<Model, SchemaError> {
    let (resolver, scope) = RefResolver::new(documents)?;
    let mut parser = Parser {
        resolver,
        nodes,
        parsed: HashMap::new(),
        started: HashSet::new(),
        unresolved: VecDeque::new(),
        resolved_targets: HashMap::new(),
        copies: HashMap::new(),
        resolve_depth: 0,
        depth: 0,
    };
    let location = Location::root("#");
    let uri =
        parser.resolver.resolve("#", &parser.resolver.enter_scope(&documents.root, &scope, &location)?, &location)?;
    let node = parser.schema(&documents.root, &scope, &location, Some(&uri))?;
    parser.resolve_references()?;
    // Confluent's library parses all of a referenced document, so errors in its unreferenced parts are reported too.
    while let Some(uri) = parser.resolver.referenced_documents.pop() {
        if !parser.parsed.contains_key(&uri)
            && let Target::Schema(value, scope) = parser.resolver.find(&uri)?
        {
            parser.schema(value, &scope, &Location::root(&uri), Some(&uri))?;
            parser.resolve_references()?;
        }
    }
    let root = parser.add(node, &location)?;
    let resolved_targets = parser.resolved_targets;
    Ok(parser.nodes.finish_with_targets(root, &resolved_targets))
}

impl<'a> Parser<'a> {
    fn add(&mut self, node: Node, location: &Location<'_>) -> Result<NodeId, SchemaError> {
        self.nodes.add(node).ok_or_else(|| location.error(TOO_LARGE_MESSAGE))
    }

    /// Parses a schema. `uri` is set if references may address it.
    fn schema(
        &mut self,
        value: &'a Value,
        enclosing: &Scope,
        location: &Location<'_>,
        uri: Option<&Rc<str>>,
    ) -> Result<Node, SchemaError> {
        self.started.extend(uri.cloned());
        self.depth += 1;
        let node = match value {
            Value::Bool(true) => Rule::True.into(),
            Value::Bool(false) => Rule::False.into(),
            Value::Object(members) => {
                let scope = self.resolver.enter_scope(value, enclosing, location)?;
                keywords::read(self, members, &scope, location, uri)?
            }
            other => return Err(location.not_a_schema(other)),
        };
        self.depth -= 1;
        if let Some(uri) = uri {
            self.copies.remove(uri);
            self.parsed.insert(Rc::clone(uri), node.clone());
        }
        Ok(node)
    }

    /// Inlines the target of a `$dynamicRef`, as Confluent's library does. A recursive `$dynamicRef`, on which that
    /// library fails, is kept as a reference.
    fn inline_dynamic_ref(&mut self, text: &str, scope: &Scope, location: &Location<'_>) -> Result<Node, SchemaError> {
        let uri = self.resolver.resolve(text, scope, location)?;
        if let Some(node) = self.parsed.get(&uri) {
            self.nodes.charge_copy(node).ok_or_else(|| location.error(TOO_LARGE_MESSAGE))?;
            return Ok(node.clone());
        }
        if self.started.contains(&uri) || self.depth > INLINED_DEPTH_MAX {
            return self.reference(text, scope, location);
        }
        match self.resolver.find(&uri)? {
            Target::Schema(value, scope) => {
                self.resolver.documents.charge_copy(value)?;
                self.schema(value, &scope, &Location::root(&uri), Some(&uri))
            }
            Target::MetaSchema(draft) => Ok(Rule::MetaSchema(draft.into()).into()),
        }
    }

    fn reference(&mut self, text: &str, scope: &Scope, location: &Location<'_>) -> Result<Node, SchemaError> {
        let uri = self.resolver.resolve(text, scope, location)?;
        let target = self.add(Rule::Empty.into(), location)?;
        let text = uri.strip_prefix(resolver::NO_BASE).unwrap_or(&uri).to_owned();
        self.unresolved.push_back(UnresolvedRef { reference: target, uri });
        Ok(Rule::Reference(Box::new(Reference { text, target })).into())
    }

    /// Resolves the pending references, parsing their targets if necessary.
    fn resolve_references(&mut self) -> Result<(), SchemaError> {
        // Parsing a reference's target recurses. To bound the stack depth, leave the references queued for an outer
        // call of this function if the parser is already deeply nested.
        if self.resolve_depth == RESOLVE_DEPTH_MAX || self.depth > INLINED_DEPTH_MAX {
            return Ok(());
        }
        self.resolve_depth += 1;
        let mut deferred = VecDeque::new();
        let mut frames = vec![ResolveFrame::default()];
        while let Some(frame) = frames.last_mut() {
            let Some(unresolved) = self.unresolved.pop_front() else {
                if let Some((reference, node)) = frames.pop().and_then(|frame| frame.pending_target) {
                    let target = self.add(node, &Location::root("#"))?;
                    self.resolved_targets.insert(reference, target);
                }
                continue;
            };
            let location = Location::root(&unresolved.uri);
            if let Some(target) = frame.shared.get(&unresolved.uri) {
                self.resolved_targets.insert(unresolved.reference, *target);
            } else if let Some(node) = self.parsed.get(&unresolved.uri) {
                let target =
                    match self.copies.get(&unresolved.uri).filter(|_| self.nodes.spent_bytes() > COPIES_MAX_BYTES) {
                        Some(copy) => *copy,
                        None => self.nodes.add(node.clone()).ok_or_else(|| location.error(TOO_LARGE_MESSAGE))?,
                    };
                self.copies.insert(Rc::clone(&unresolved.uri), target);
                frame.shared.insert(Rc::clone(&unresolved.uri), target);
                self.resolved_targets.insert(unresolved.reference, target);
            } else if self.started.contains(&unresolved.uri) {
                deferred.push_back(unresolved);
            } else {
                let node = match self.resolver.find(&unresolved.uri)? {
                    Target::Schema(value, scope) => self.schema(value, &scope, &location, Some(&unresolved.uri))?,
                    Target::MetaSchema(draft) => Rule::MetaSchema(draft.into()).into(),
                };
                frames.push(ResolveFrame {
                    pending_target: Some((unresolved.reference, node)),
                    ..ResolveFrame::default()
                });
            }
        }
        self.unresolved = deferred;
        self.resolve_depth -= 1;
        Ok(())
    }
}
