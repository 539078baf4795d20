//! Resolves references by document name, `$id`, anchor and JSON Pointer.

use std::collections::HashMap;
use std::rc::Rc;

use super::Scope;
use super::keywords::{HOLDERS, is_known};
use crate::Invalid;
use crate::document::Value;
use crate::json::documents::{Documents, child, draft_of, step};
use crate::json::place::Place;
use crate::json::uri;

/// The base URI of a document without an `$id`.
pub(super) const NO_BASE: &str = "UNKNOWN";

pub(super) enum Target<'a> {
    /// A schema and its enclosing scope.
    Schema(&'a Value, Scope),
    /// A draft's meta-schema.
    MetaSchema(&'static str),
}

pub(super) struct Targets<'a> {
    pub(super) documents: &'a Documents,
    names: HashMap<String, usize>,
    /// The schemas that have a URI, with their inner scope.
    schemas: HashMap<Rc<str>, (&'a Value, Scope)>,
    /// The imported documents that have been referenced.
    pub(super) opened: Vec<Rc<str>>,
}

impl<'a> Targets<'a> {
    /// Also returns the scope that encloses the root document.
    pub(super) fn new(documents: &'a Documents) -> Result<(Targets<'a>, Scope), Invalid> {
        let mut names = HashMap::new();
        for ((name, _), number) in documents.imports.iter().zip(1..) {
            names.insert(uri::resolve("mem://input", name), number);
            names.insert(format!("./{name}"), number);
        }
        names.extend(documents.imports.iter().zip(1..).map(|((name, _), number)| (name.clone(), number)));
        let mut targets = Targets { documents, names, schemas: HashMap::new(), opened: Vec::new() };
        let scope = Scope { document: 0, base: NO_BASE.into() };
        targets.collect(&documents.root, &scope, &Place::top("#"), Known::Keyword)?;
        let inside = targets.inside(&documents.root, &scope, &Place::top("#"))?;
        targets.schemas.entry(Rc::clone(&inside.base)).or_insert((&documents.root, inside));
        Ok((targets, scope))
    }

    /// Returns the scope inside `value`, applying its `$id`.
    pub(super) fn inside(&self, value: &Value, around: &Scope, place: &Place<'_>) -> Result<Scope, Invalid> {
        let mut scope = around.clone();
        if let Some(id) = value.get("$id").and_then(Value::as_str)
            && !scope.base.ends_with(id)
        {
            scope.base = without_end(&resolve(&scope.base, id, &place.below("$id"))?).into();
            self.documents.charge_uri(&scope.base)?;
        }
        Ok(scope)
    }

    pub(super) fn resolve(&self, reference: &str, scope: &Scope, place: &Place<'_>) -> Result<Rc<str>, Invalid> {
        let (document, _) = uri::without_fragment(reference);
        let is_whole = uri::is_valid(reference) && (uri::has_scheme(reference) || self.names.contains_key(document));
        let resolved = if is_whole { reference.to_owned() } else { resolve(&scope.base, reference, place)? };
        self.documents.charge_uri(&resolved)?;
        Ok(without_end(&resolved).into())
    }

    pub(super) fn find(&mut self, uri: &str) -> Result<Target<'a>, Invalid> {
        if let Some((value, scope)) = self.schemas.get(uri) {
            return Ok(Target::Schema(value, scope.clone()));
        }
        let error = |why: &str| Invalid(format!("$ref {}: {why}", uri.strip_prefix(NO_BASE).unwrap_or(uri)));
        let (document_uri, fragment) = uri::without_fragment(uri);
        if !self.schemas.contains_key(document_uri) {
            let Some(number) = self.names.get(document_uri).copied() else {
                return match draft_of(document_uri) {
                    Some("4") => Err(error("a schema of a later draft cannot reference the draft 4 meta-schema")),
                    Some(draft) if fragment.is_none() => Ok(Target::MetaSchema(draft)),
                    Some(_) => Err(error(
                        "only the whole meta-schema can be referenced; copy the referenced part into the schema",
                    )),
                    None => Err(error(
                        "the target is not among the references; register that schema, and add a reference with \
                         this name",
                    )),
                };
            };
            let documents = self.documents;
            let document = documents.get(number);
            let scope = Scope { document: number, base: document_uri.into() };
            let place = Place::top(document_uri);
            self.collect(document, &scope, &place, Known::Keyword)?;
            let inside = self.inside(document, &scope, &place)?;
            self.schemas.insert(document_uri.into(), (document, inside));
            self.opened.push(document_uri.into());
        }
        if let Some((value, scope)) = self.schemas.get(uri) {
            return Ok(Target::Schema(value, scope.clone()));
        }
        let (mut value, mut scope) = self.schemas[document_uri].clone();
        let mut steps = fragment.unwrap_or_default().split('/');
        if steps.next().is_some_and(|first| !first.is_empty()) {
            return Err(error("no such $anchor; a JSON Pointer to a schema must start with #/"));
        }
        let place = Place::top(uri);
        if value.get("$id").is_some_and(|id| id.as_str().is_none()) {
            return Err(error("the $id of the referenced document is not a string"));
        }
        for name in steps {
            let name = step(name);
            scope = self.inside(value, &scope, &place)?;
            value = child(value, &name)
                .ok_or_else(|| error(&format!("the reference cannot be resolved: {name} does not exist")))?;
        }
        Ok(Target::Schema(value, scope))
    }

    /// Indexes all schemas under `value` that have their own URI.
    fn collect(&mut self, value: &'a Value, around: &Scope, place: &Place<'_>, known: Known) -> Result<(), Invalid> {
        match value {
            Value::Object(members) => {
                let scope = self.inside(value, around, place)?;
                let text = |keyword| value.get(keyword).and_then(Value::as_str);
                if text("$id").is_some() {
                    self.note(Rc::clone(&scope.base), value, &scope, place)?;
                }
                for keyword in ["$anchor", "$dynamicAnchor"] {
                    if let Some(anchor) = text(keyword) {
                        let uri = resolve(&scope.base, &format!("#{anchor}"), &place.below(keyword))?;
                        self.documents.charge_uri(&uri)?;
                        self.note(uri.into(), value, &scope, place)?;
                    }
                }
                for (name, value) in members.iter().filter(|(name, _)| name != "enum" && name != "const") {
                    // Confluent's library skips unknown keywords only in imported documents.
                    let next = if scope.document == 0 { Known::Keyword } else { known.below(name) };
                    if next != Known::Unknown {
                        self.collect(value, &scope, &place.below(name), next)?;
                    }
                }
            }
            Value::Array(items) if known != Known::Keyword || around.document == 0 => {
                for (at, value) in items.iter().enumerate() {
                    self.collect(value, around, &place.below(&at.to_string()), Known::Keyword)?;
                }
            }
            _ => {}
        }
        Ok(())
    }

    fn note(&mut self, uri: Rc<str>, value: &'a Value, scope: &Scope, place: &Place<'_>) -> Result<(), Invalid> {
        match self.schemas.insert(Rc::clone(&uri), (value, scope.clone())) {
            Some((other, _)) if !std::ptr::eq(other, value) => {
                Err(place.error(format_args!("another schema has the same $id or anchor, {uri}")))
            }
            _ => Ok(()),
        }
    }
}

/// How Confluent's library classifies a member while it searches for URIs.
#[derive(Clone, Copy, PartialEq)]
enum Known {
    Keyword,
    /// The value of a keyword such as `properties`, whose members may have any name.
    Holder,
    Unknown,
}

impl Known {
    fn below(self, name: &str) -> Known {
        match self {
            _ if HOLDERS.contains(&name) => Known::Holder,
            _ if self == Known::Holder || is_known(name) => Known::Keyword,
            _ => Known::Unknown,
        }
    }
}

fn resolve(base: &str, reference: &str, place: &Place<'_>) -> Result<String, Invalid> {
    if !uri::is_valid(reference) {
        return Err(place.error(format_args!(
            "{reference} is not a valid URI: percent-encode spaces (%20) and characters such as <, > and |"
        )));
    }
    let has_no_parts = base.starts_with("urn:") || base.starts_with("tag:");
    Ok(if has_no_parts { format!("{base}{reference}") } else { uri::resolve(base, reference) })
}

fn without_end(uri: &str) -> &str {
    uri.strip_suffix('#').unwrap_or(uri)
}
