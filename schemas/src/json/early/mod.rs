//! Parses drafts 4, 6 and 7, with the same validation and resulting structure as the library that Confluent uses for
//! them.
//!
//! A definition is parsed once, when it is first referenced. Pending definitions are queued, so a long chain of
//! references uses no stack.

mod object;

use std::collections::{HashMap, VecDeque};
use std::rc::Rc;

use super::documents::{Documents, child, draft_of, steps_with_fallback};
use super::model::{Model, Node, NodeId, Nodes, Reference, Rule, TOO_MANY};
use super::place::Place;
use super::uri;
use crate::Invalid;
use crate::document::Value;

/// A version of JSON Schema.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
enum Draft {
    Four,
    Six,
    Seven,
}

impl Draft {
    /// Returns the draft that a document declares, or `otherwise`.
    fn of(document: &Value, otherwise: Draft) -> Draft {
        let draft = document.get("$schema").and_then(Value::as_str).and_then(|schema| {
            let (uri, _) = uri::without_fragment(schema);
            draft_of(uri)
        });
        match draft {
            Some("4") => Draft::Four,
            Some("6") => Draft::Six,
            Some("7") => Draft::Seven,
            _ => otherwise,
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
    /// Returns the scope inside `value`, applying its ID.
    fn inside(&self, value: &Value, documents: &Documents) -> Result<Scope, Invalid> {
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
struct Waiting<'a> {
    node: NodeId,
    value: &'a Value,
    /// The enclosing scope.
    scope: Scope,
    place: String,
}

struct Reader<'a> {
    documents: &'a Documents,
    /// Document numbers by resolved import URI.
    imports: HashMap<String, usize>,
    nodes: Nodes,
    /// The reference targets seen so far, by URI.
    targets: HashMap<String, NodeId>,
    waiting: VecDeque<Waiting<'a>>,
    /// For each document, the objects that have an ID, with their enclosing scope.
    ids: HashMap<usize, HashMap<&'a str, (&'a Value, Scope)>>,
}

/// Builds the model of the root document.
pub(super) fn read(documents: &Documents, nodes: Nodes) -> Result<Model, Invalid> {
    let root = &documents.root;
    if let Some(schema) = root.get("$schema") {
        Place::top("#/$schema").text(schema)?;
    }
    let draft = Draft::of(root, Draft::Seven);
    let scope = Scope { document: 0, draft, base: None };
    let base = root.get(draft.id_keyword()).map(|id| id.as_str().map_or_else(|| id.to_string(), str::to_owned));
    let imports = documents.imports.iter().zip(1..).map(|((name, _), number)| {
        let uri = base.as_ref().map_or_else(|| name.clone(), |base| uri::resolve(base, name));
        documents.charge_uri(&uri).map(|()| (uri, number))
    });
    let mut reader = Reader {
        documents,
        imports: imports.collect::<Result<_, _>>()?,
        nodes,
        targets: HashMap::new(),
        waiting: VecDeque::new(),
        ids: HashMap::new(),
    };
    let node = reader.schema(root, &scope, &Place::top("#"))?;
    let root = reader.add(node, &Place::top("#"))?;
    while let Some(next) = reader.waiting.pop_front() {
        let node = reader.schema(next.value, &next.scope, &Place::top(&next.place))?;
        reader.nodes.set(next.node, node).ok_or_else(|| Place::top(&next.place).error(TOO_MANY))?;
    }
    Ok(reader.nodes.finish(root))
}

impl<'a> Reader<'a> {
    fn schema(&mut self, value: &'a Value, around: &Scope, place: &Place<'_>) -> Result<Node, Invalid> {
        match value {
            Value::Bool(true) => Ok(Rule::True.into()),
            Value::Bool(false) => Ok(Rule::False.into()),
            Value::Object(members) => {
                let scope = around.inside(value, self.documents)?;
                if !scope.base.as_deref().is_none_or(uri::is_valid) {
                    let id = scope.draft.id_keyword();
                    return Err(place
                        .below(id)
                        .error("not a valid URI: percent-encode spaces (%20) and characters such as <, > and |"));
                }
                object::read(self, members, &scope, place)
            }
            other => Err(place.no_schema(other)),
        }
    }

    fn child(&mut self, value: &'a Value, around: &Scope, place: &Place<'_>) -> Result<NodeId, Invalid> {
        let node = self.schema(value, around, place)?;
        self.add(node, place)
    }

    fn add(&mut self, node: Node, place: &Place<'_>) -> Result<NodeId, Invalid> {
        self.nodes.add(node).ok_or_else(|| place.error(TOO_MANY))
    }

    /// Resolves a `$ref` and queues its target for parsing.
    fn reference(&mut self, text: &str, scope: &Scope, place: &Place<'_>) -> Result<Node, Invalid> {
        let resolved = scope.resolve(text);
        self.documents.charge_uri(&resolved)?;
        if !uri::is_valid(text) || !uri::is_valid(&resolved) {
            return Err(place.error(format_args!(
                "{text} is not a valid URI: percent-encode spaces (%20) and characters such as <, > and |"
            )));
        }
        if let Some(target) = self.targets.get(&resolved) {
            let reference = Reference { text: resolved, target: *target };
            return Ok(Rule::Reference(Box::new(reference)).into());
        }
        let meta_schema = draft_of(&resolved).filter(|draft| matches!(*draft, "4" | "6" | "7"));
        let placeholder = meta_schema.map_or(Rule::Empty, |draft| Rule::MetaSchema(draft.into()));
        let is_known = matches!(placeholder, Rule::MetaSchema(_)) && !self.imports.contains_key(&resolved);
        let found = if is_known { None } else { Some(self.find(text, &resolved, scope, place)?) };
        let target = self.add(placeholder.into(), place)?;
        self.targets.insert(resolved.clone(), target);
        if let Some((value, scope)) = found {
            self.waiting.push_back(Waiting { node: target, value, scope, place: resolved });
        }
        Ok(Rule::Reference(Box::new(Reference { text: text.to_owned(), target })).into())
    }

    fn find(&mut self, text: &str, uri: &str, scope: &Scope, place: &Place<'_>) -> Result<(&'a Value, Scope), Invalid> {
        if let Some(found) = self.with_id(scope.document, scope.draft, uri)? {
            return Ok(found);
        }
        if text.starts_with('#') || uri.starts_with('#') {
            let fragment = if text.starts_with('#') { text } else { uri };
            let top = Scope { base: self.base_of(scope.document), ..scope.clone() };
            self.documents.charge_uri(top.base.as_deref().unwrap_or_default())?;
            return self.follow(fragment, top, place);
        }
        let (document_uri, fragment) = uri::without_fragment(uri);
        let whole = self.imports.get(uri).copied();
        let Some(document) = whole.or_else(|| self.imports.get(document_uri).copied()) else {
            return Err(place.error(format_args!(
                "{text} resolves to {document_uri}, which is not among the references; register that schema, and \
                 add a reference with this name"
            )));
        };
        let schema = self.documents.get(document).get("$schema").and_then(Value::as_str);
        let is_of_later_draft = schema.is_some_and(|schema| !matches!(draft_of(schema), Some("4" | "6" | "7")));
        if scope.draft == Draft::Four && is_of_later_draft {
            return Err(place.error(format_args!(
                "{document_uri} uses a different draft, which a draft 4 schema cannot reference"
            )));
        }
        let draft = Draft::of(self.documents.get(document), scope.draft);
        let top = Scope { document, draft, base: Some(document_uri.into()) };
        let fragment = fragment.filter(|_| whole.is_none()).map(|fragment| format!("#{fragment}")).unwrap_or_default();
        let (value, found) = self.follow(&fragment, top.clone(), place)?;
        Ok((value, Scope { base: top.base, ..found }))
    }

    /// Returns the URI of an imported document. The root has no base URI other than its ID.
    fn base_of(&self, document: usize) -> Option<Rc<str>> {
        self.imports.iter().find(|(_, number)| **number == document).map(|(uri, _)| uri.as_str().into())
    }

    /// Resolves a fragment in a document. Returns the target and its enclosing scope.
    fn follow(&mut self, fragment: &str, top: Scope, place: &Place<'_>) -> Result<(&'a Value, Scope), Invalid> {
        if let Some(found) = self.with_id(top.document, top.draft, fragment)? {
            return Ok(found);
        }
        let documents = self.documents;
        let (mut value, mut scope) = (documents.get(top.document), top);
        for name in steps_with_fallback(value, fragment) {
            scope = scope.inside(value, documents)?;
            value = child(value, &name)
                .ok_or_else(|| place.error(format_args!("{fragment} cannot be resolved: {name} does not exist")))?;
        }
        Ok((value, scope))
    }

    fn with_id(&mut self, document: usize, draft: Draft, id: &str) -> Result<Option<(&'a Value, Scope)>, Invalid> {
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
    around: &Scope,
    ids: &mut HashMap<&'a str, (&'a Value, Scope)>,
) -> Result<(), Invalid> {
    match value {
        Value::Object(members) => {
            if let Some(id) = value.get(around.draft.id_keyword()).and_then(Value::as_str) {
                ids.insert(id, (value, around.clone()));
            }
            let scope = around.inside(value, documents)?;
            members.iter().try_for_each(|(_, value)| collect_ids(documents, value, &scope, ids))
        }
        Value::Array(items) => items.iter().try_for_each(|value| collect_ids(documents, value, around, ids)),
        _ => Ok(()),
    }
}
