//! Parses drafts 4, 6 and 7, with the same validation and resulting structure as the library that Confluent uses for
//! them.
//!
//! A definition is parsed once, when it is first referenced. Pending definitions are queued, so a long chain of
//! references uses no stack.

mod object;

use std::collections::{HashMap, VecDeque};
use std::rc::Rc;

use super::documents::{Documents, child, draft_of, pointer_segments};
use super::location::Location;
use super::model::{Model, ModelBuilder, Node, NodeId, Reference, Rule, TOO_LARGE_MESSAGE};
use super::uri;
use crate::SchemaError;
use crate::json_parser::Value;

/// A version of JSON Schema.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
enum Draft {
    Four,
    Six,
    Seven,
}

impl Draft {
    /// Returns the draft that a document declares, or `default`.
    fn declared_in(document: &Value, default: Draft) -> Draft {
        let draft = document.get("$schema").and_then(Value::as_str).and_then(|schema| {
            let (uri, _) = uri::split_fragment(schema);
            draft_of(uri)
        });
        match draft {
            Some("4") => Draft::Four,
            Some("6") => Draft::Six,
            Some("7") => Draft::Seven,
            _ => default,
        }
    }

    fn id_keyword(self) -> &'static str {
        if self == Draft::Four { "id" } else { "$id" }
    }
}

/// The context in which a schema's references are resolved.
#[derive(Clone)]
struct Scope {
    document: usize,
    draft: Draft,
    /// The URI that references are relative to.
    base: Option<Rc<str>>,
}

impl Scope {
    /// Returns the scope for references inside the schema `value`. If `value` has an ID (`$id` or `id`), that ID sets
    /// the base URI.
    fn enter(&self, value: &Value, documents: &Documents) -> Result<Scope, SchemaError> {
        let mut scope = self.clone();
        if let Some(id) = value.get(self.draft.id_keyword()).and_then(Value::as_str) {
            let base = self.resolve(id);
            documents.charge_uri(&base)?;
            scope.base = Some(base.into());
        }
        Ok(scope)
    }

    fn resolve(&self, reference: &str) -> String {
        self.base.as_ref().map_or_else(|| reference.to_owned(), |base| uri::resolve(base, reference))
    }
}

/// A referenced schema that has not been parsed yet.
struct PendingSchema<'a> {
    node: NodeId,
    value: &'a Value,
    /// The enclosing scope.
    scope: Scope,
    location: String,
}

struct Parser<'a> {
    documents: &'a Documents,
    /// Document numbers by resolved import URI.
    imports: HashMap<String, usize>,
    nodes: ModelBuilder,
    /// The reference targets seen so far, by URI.
    targets: HashMap<String, NodeId>,
    pending: VecDeque<PendingSchema<'a>>,
    /// For each document, the objects that have an ID, with their enclosing scope.
    ids: HashMap<usize, HashMap<&'a str, (&'a Value, Scope)>>,
}

/// Builds the model of the root document.
pub(super) fn read(documents: &Documents, nodes: ModelBuilder) -> Result<Model, SchemaError> {
    let root = &documents.root;
    if let Some(schema) = root.get("$schema") {
        Location::root("#/$schema").text(schema)?;
    }
    let draft = Draft::declared_in(root, Draft::Seven);
    let scope = Scope { document: 0, draft, base: None };
    let base = root.get(draft.id_keyword()).map(|id| id.as_str().map_or_else(|| id.to_string(), str::to_owned));
    let imports = documents.imports.iter().zip(1..).map(|((name, _), number)| {
        let uri = base.as_ref().map_or_else(|| name.clone(), |base| uri::resolve(base, name));
        documents.charge_uri(&uri).map(|()| (uri, number))
    });
    let mut parser = Parser {
        documents,
        imports: imports.collect::<Result<_, _>>()?,
        nodes,
        targets: HashMap::new(),
        pending: VecDeque::new(),
        ids: HashMap::new(),
    };
    let node = parser.schema(root, &scope, &Location::root("#"))?;
    let root = parser.add(node, &Location::root("#"))?;
    while let Some(next) = parser.pending.pop_front() {
        let node = parser.schema(next.value, &next.scope, &Location::root(&next.location))?;
        parser.nodes.set(next.node, node).ok_or_else(|| Location::root(&next.location).error(TOO_LARGE_MESSAGE))?;
    }
    Ok(parser.nodes.finish(root))
}

impl<'a> Parser<'a> {
    fn schema(&mut self, value: &'a Value, enclosing: &Scope, location: &Location<'_>) -> Result<Node, SchemaError> {
        match value {
            Value::Bool(true) => Ok(Rule::True.into()),
            Value::Bool(false) => Ok(Rule::False.into()),
            Value::Object(members) => {
                let scope = enclosing.enter(value, self.documents)?;
                if !scope.base.as_deref().is_none_or(uri::is_valid) {
                    let id = scope.draft.id_keyword();
                    return Err(location
                        .child(id)
                        .error("not a valid URI: percent-encode spaces (%20) and characters such as <, > and |"));
                }
                object::read(self, members, &scope, location)
            }
            other => Err(location.not_a_schema(other)),
        }
    }

    fn child(&mut self, value: &'a Value, enclosing: &Scope, location: &Location<'_>) -> Result<NodeId, SchemaError> {
        let node = self.schema(value, enclosing, location)?;
        self.add(node, location)
    }

    fn add(&mut self, node: Node, location: &Location<'_>) -> Result<NodeId, SchemaError> {
        self.nodes.add(node).ok_or_else(|| location.error(TOO_LARGE_MESSAGE))
    }

    /// Resolves a `$ref` and queues its target for parsing.
    fn reference(&mut self, text: &str, scope: &Scope, location: &Location<'_>) -> Result<Node, SchemaError> {
        let resolved = scope.resolve(text);
        self.documents.charge_uri(&resolved)?;
        if !uri::is_valid(text) || !uri::is_valid(&resolved) {
            return Err(location.error(format_args!(
                "{text} is not a valid URI: percent-encode spaces (%20) and characters such as <, > and |"
            )));
        }
        if let Some(target) = self.targets.get(&resolved) {
            let reference = Reference { text: resolved, target: *target };
            return Ok(Rule::Reference(Box::new(reference)).into());
        }
        let meta_schema = draft_of(&resolved).filter(|draft| matches!(*draft, "4" | "6" | "7"));
        let placeholder = meta_schema.map_or(Rule::Empty, |draft| Rule::MetaSchema(draft.into()));
        let is_builtin_meta_schema =
            matches!(placeholder, Rule::MetaSchema(_)) && !self.imports.contains_key(&resolved);
        let found = if is_builtin_meta_schema { None } else { Some(self.find(text, &resolved, scope, location)?) };
        let target = self.add(placeholder.into(), location)?;
        self.targets.insert(resolved.clone(), target);
        if let Some((value, scope)) = found {
            self.pending.push_back(PendingSchema { node: target, value, scope, location: resolved });
        }
        Ok(Rule::Reference(Box::new(Reference { text: text.to_owned(), target })).into())
    }

    fn find(
        &mut self,
        text: &str,
        uri: &str,
        scope: &Scope,
        location: &Location<'_>,
    ) -> Result<(&'a Value, Scope), SchemaError> {
        if let Some(found) = self.find_by_id(scope.document, scope.draft, uri)? {
            return Ok(found);
        }
        if text.starts_with('#') || uri.starts_with('#') {
            let fragment = if text.starts_with('#') { text } else { uri };
            let root_scope = Scope { base: self.base_of(scope.document), ..scope.clone() };
            self.documents.charge_uri(root_scope.base.as_deref().unwrap_or_default())?;
            return self.resolve_fragment(fragment, root_scope, location);
        }
        let (document_uri, fragment) = uri::split_fragment(uri);
        let whole = self.imports.get(uri).copied();
        let Some(document) = whole.or_else(|| self.imports.get(document_uri).copied()) else {
            return Err(location.error(format_args!(
                "{text} resolves to {document_uri}, which is not among the references; register that schema, and \
                 add a reference with this name"
            )));
        };
        let schema = self.documents.get(document).get("$schema").and_then(Value::as_str);
        let is_later_draft = schema.is_some_and(|schema| !matches!(draft_of(schema), Some("4" | "6" | "7")));
        if scope.draft == Draft::Four && is_later_draft {
            return Err(location.error(format_args!(
                "{document_uri} uses a different draft, which a draft 4 schema cannot reference"
            )));
        }
        let draft = Draft::declared_in(self.documents.get(document), scope.draft);
        let root_scope = Scope { document, draft, base: Some(document_uri.into()) };
        let fragment = fragment.filter(|_| whole.is_none()).map(|fragment| format!("#{fragment}")).unwrap_or_default();
        let (value, found) = self.resolve_fragment(&fragment, root_scope.clone(), location)?;
        Ok((value, Scope { base: root_scope.base, ..found }))
    }

    /// Returns the URI of an imported document. The root has no base URI other than its ID.
    fn base_of(&self, document: usize) -> Option<Rc<str>> {
        self.imports.iter().find(|(_, number)| **number == document).map(|(uri, _)| uri.as_str().into())
    }

    /// Resolves a fragment in a document. Returns the target and its enclosing scope.
    fn resolve_fragment(
        &mut self,
        fragment: &str,
        root_scope: Scope,
        location: &Location<'_>,
    ) -> Result<(&'a Value, Scope), SchemaError> {
        if let Some(found) = self.find_by_id(root_scope.document, root_scope.draft, fragment)? {
            return Ok(found);
        }
        let documents = self.documents;
        let (mut value, mut scope) = (documents.get(root_scope.document), root_scope);
        for name in pointer_segments(value, fragment) {
            scope = scope.enter(value, documents)?;
            value = child(value, &name)
                .ok_or_else(|| location.error(format_args!("{fragment} cannot be resolved: {name} does not exist")))?;
        }
        Ok((value, scope))
    }

    fn find_by_id(
        &mut self,
        document: usize,
        draft: Draft,
        id: &str,
    ) -> Result<Option<(&'a Value, Scope)>, SchemaError> {
        if !self.ids.contains_key(&document) {
            let (mut ids, scope) = (HashMap::new(), Scope { document, draft, base: self.base_of(document) });
            collect_ids(self.documents, self.documents.get(document), &scope, &mut ids)?;
            self.ids.insert(document, ids);
        }
        Ok(self.ids[&document].get(id).cloned())
    }
}

fn collect_ids<'a>(
    documents: &Documents,
    value: &'a Value,
    enclosing: &Scope,
    ids: &mut HashMap<&'a str, (&'a Value, Scope)>,
) -> Result<(), SchemaError> {
    match value {
        Value::Object(members) => {
            if let Some(id) = value.get(enclosing.draft.id_keyword()).and_then(Value::as_str) {
                ids.insert(id, (value, enclosing.clone()));
            }
            let scope = enclosing.enter(value, documents)?;
            members.iter().try_for_each(|(_, value)| collect_ids(documents, value, &scope, ids))
        }
        Value::Array(items) => items.iter().try_for_each(|value| collect_ids(documents, value, enclosing, ids)),
        _ => Ok(()),
    }
}
