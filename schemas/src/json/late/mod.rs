//! Parses drafts 2019-09 and 2020-12 as Confluent does, applying the rules of 2020-12 to both.
//!
//! A reference target is parsed once, when the definitions around the reference are closed. An earlier reference gets
//! a copy of the target in its state at that time. This matters because Confluent's comparison distinguishes identical
//! schemas from merely equal ones.

mod join;
mod keywords;
mod targets;

use std::collections::{HashMap, HashSet, VecDeque};
use std::rc::Rc;

use super::documents::Documents;
use super::model::{Model, Node, NodeId, Nodes, Reference, Rule, TOO_MANY};
use super::place::Place;
use crate::Invalid;
use crate::document::Value;
use targets::{Target, Targets};

/// Nested definitions resolve their references individually up to this depth. Deeper ones leave them to the enclosing
/// level.
const CLOSING_DEPTH_MAX: usize = 3;

/// Where schemas are nested more deeply than this, a `$dynamicRef` is read as a `$ref`.
const INLINED_DEPTH_MAX: usize = 64;

/// Once a model is this large, references to one schema share a node. Until then each gets a copy, as in the registry's
/// library; the difference shows only in how often a finding within a cycle is reported.
const COPIES_MAX_BYTES: usize = 1 << 20;

/// The context in which a schema's references are resolved.
#[derive(Clone)]
struct Scope {
    document: usize,
    /// The URI that references are relative to.
    base: Rc<str>,
}

/// An unresolved reference.
struct Open {
    reference: NodeId,
    uri: Rc<str>,
}

struct Reader<'a> {
    targets: Targets<'a>,
    nodes: Nodes,
    /// The reference targets parsed so far, by URI.
    read: HashMap<Rc<str>, Node>,
    /// The URIs of the schemas whose parsing has started.
    begun: HashSet<Rc<str>>,
    open: VecDeque<Open>,
    /// Maps the placeholder of each reference to its target, which is created later.
    ends: HashMap<NodeId, NodeId>,
    /// The latest copy of each schema in `read`.
    copies: HashMap<Rc<str>, NodeId>,
    closing_depth: usize,
    /// The current nesting depth of the parser.
    depth: usize,
}

/// A schema whose references are being resolved.
#[derive(Default)]
struct Closing {
    /// Within this step, all references to a URI share one node.
    shared: HashMap<Rc<str>, NodeId>,
    /// The reference that led to this schema, and the schema.
    then: Option<(NodeId, Node)>,
}

/// Builds the model of the root document.
pub(super) fn read(documents: &Documents, nodes: Nodes) -> Result<Model, Invalid> {
    let (targets, scope) = Targets::new(documents)?;
    let mut reader = Reader {
        targets,
        nodes,
        read: HashMap::new(),
        begun: HashSet::new(),
        open: VecDeque::new(),
        ends: HashMap::new(),
        copies: HashMap::new(),
        closing_depth: 0,
        depth: 0,
    };
    let place = Place::top("#");
    let uri = reader.targets.resolve("#", &reader.targets.inside(&documents.root, &scope, &place)?, &place)?;
    let node = reader.schema(&documents.root, &scope, &place, Some(&uri))?;
    reader.close()?;
    // Confluent's library parses all of a referenced document, so errors in its unreferenced parts are reported too.
    while let Some(uri) = reader.targets.opened.pop() {
        if !reader.read.contains_key(&uri)
            && let Target::Schema(value, scope) = reader.targets.find(&uri)?
        {
            reader.schema(value, &scope, &Place::top(&uri), Some(&uri))?;
            reader.close()?;
        }
    }
    let root = reader.add(node, &place)?;
    let ends = reader.ends;
    Ok(reader.nodes.finish_with_ends(root, &ends))
}

impl<'a> Reader<'a> {
    fn add(&mut self, node: Node, place: &Place<'_>) -> Result<NodeId, Invalid> {
        self.nodes.add(node).ok_or_else(|| place.error(TOO_MANY))
    }

    /// Parses a schema. `uri` is set if references may address it.
    fn schema(
        &mut self,
        value: &'a Value,
        around: &Scope,
        place: &Place<'_>,
        uri: Option<&Rc<str>>,
    ) -> Result<Node, Invalid> {
        self.begun.extend(uri.cloned());
        self.depth += 1;
        let node = match value {
            Value::Bool(true) => Rule::True.into(),
            Value::Bool(false) => Rule::False.into(),
            Value::Object(members) => {
                let scope = self.targets.inside(value, around, place)?;
                keywords::read(self, members, &scope, place, uri)?
            }
            other => return Err(place.no_schema(other)),
        };
        self.depth -= 1;
        if let Some(uri) = uri {
            self.copies.remove(uri);
            self.read.insert(Rc::clone(uri), node.clone());
        }
        Ok(node)
    }

    /// Inlines the target of a `$dynamicRef`, as Confluent's library does. A recursive one, on which the library
    /// fails, stays a reference.
    fn inlined(&mut self, text: &str, scope: &Scope, place: &Place<'_>) -> Result<Node, Invalid> {
        let uri = self.targets.resolve(text, scope, place)?;
        if let Some(node) = self.read.get(&uri) {
            self.nodes.charge_copy(node).ok_or_else(|| place.error(TOO_MANY))?;
            return Ok(node.clone());
        }
        if self.begun.contains(&uri) || self.depth > INLINED_DEPTH_MAX {
            return self.reference(text, scope, place);
        }
        match self.targets.find(&uri)? {
            Target::Schema(value, scope) => {
                self.targets.documents.charge_copy(value)?;
                self.schema(value, &scope, &Place::top(&uri), Some(&uri))
            }
            Target::MetaSchema(draft) => Ok(Rule::MetaSchema(draft.into()).into()),
        }
    }

    fn reference(&mut self, text: &str, scope: &Scope, place: &Place<'_>) -> Result<Node, Invalid> {
        let uri = self.targets.resolve(text, scope, place)?;
        let target = self.add(Rule::Empty.into(), place)?;
        let text = uri.strip_prefix(targets::NO_BASE).unwrap_or(&uri).to_owned();
        self.open.push_back(Open { reference: target, uri });
        Ok(Rule::Reference(Box::new(Reference { text, target })).into())
    }

    /// Resolves the open references, parsing their targets if necessary.
    fn close(&mut self) -> Result<(), Invalid> {
        // The target of a reference is read on top of the current stack, so deep definitions leave it to an outer call.
        if self.closing_depth == CLOSING_DEPTH_MAX || self.depth > INLINED_DEPTH_MAX {
            return Ok(());
        }
        self.closing_depth += 1;
        let mut later = VecDeque::new();
        let mut closings = vec![Closing::default()];
        while let Some(closing) = closings.last_mut() {
            let Some(open) = self.open.pop_front() else {
                if let Some((reference, node)) = closings.pop().and_then(|closing| closing.then) {
                    let end = self.add(node, &Place::top("#"))?;
                    self.ends.insert(reference, end);
                }
                continue;
            };
            let place = Place::top(&open.uri);
            if let Some(end) = closing.shared.get(&open.uri) {
                self.ends.insert(open.reference, *end);
            } else if let Some(node) = self.read.get(&open.uri) {
                let end = match self.copies.get(&open.uri).filter(|_| self.nodes.spent_bytes() > COPIES_MAX_BYTES) {
                    Some(copy) => *copy,
                    None => self.nodes.add(node.clone()).ok_or_else(|| place.error(TOO_MANY))?,
                };
                self.copies.insert(Rc::clone(&open.uri), end);
                closing.shared.insert(Rc::clone(&open.uri), end);
                self.ends.insert(open.reference, end);
            } else if self.begun.contains(&open.uri) {
                later.push_back(open);
            } else {
                let node = match self.targets.find(&open.uri)? {
                    Target::Schema(value, scope) => self.schema(value, &scope, &place, Some(&open.uri))?,
                    Target::MetaSchema(draft) => Rule::MetaSchema(draft.into()).into(),
                };
                closings.push(Closing { then: Some((open.reference, node)), ..Closing::default() });
            }
        }
        self.open = later;
        self.closing_depth -= 1;
        Ok(())
    }
}
