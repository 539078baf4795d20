//! Resolves references by document name, `$id`, anchor and JSON Pointer.

use std::collections::HashMap;
use std::rc::Rc;

use super::Scope;
use super::keywords::{CONTAINER_KEYWORDS, is_known};
use crate::SchemaError;
use crate::json::documents::{Documents, child, draft_of, unescape_segment};
use crate::json::location::Location;
use crate::json::uri;
use crate::json_parser::Value;

/// The base URI of a document without an `$id`.
pub(super) const NO_BASE: &str = "UNKNOWN";

pub(super) enum Target<'a> {
    /// A schema and its enclosing scope.
    Schema(&'a Value, Scope),
    /// A draft's meta-schema.
    MetaSchema(&'static str),
}

pub(super) struct RefResolver<'a> {
    pub(super) documents: &'a Documents,
    document_numbers: HashMap<String, usize>,
    /// Schemas by URI. Each comes with the scope that applies inside it, after its own `$id` has taken effect.
    schemas: HashMap<Rc<str>, (&'a Value, Scope)>,
    /// The imported documents that have been referenced.
    pub(super) referenced_documents: Vec<Rc<str>>,
}

impl<'a> RefResolver<'a> {
    /// Creates a resolver for the documents. Also returns the scope that encloses the root document.
    pub(super) fn new(documents: &'a Documents) -> Result<(RefResolver<'a>, Scope), SchemaError> {
        let mut document_numbers = HashMap::new();
        for ((name, _), number) in documents.imports.iter().zip(1..) {
            document_numbers.insert(uri::resolve("mem://input", name), number);
            document_numbers.insert(format!("./{name}"), number);
        }
        document_numbers.extend(documents.imports.iter().zip(1..).map(|((name, _), number)| (name.clone(), number)));
        let mut resolver =
            RefResolver { documents, document_numbers, schemas: HashMap::new(), referenced_documents: Vec::new() };
        let scope = Scope { document: 0, base: NO_BASE.into() };
        resolver.index_uris(&documents.root, &scope, &Location::root("#"), MemberKind::Keyword)?;
        let inner_scope = resolver.enter_scope(&documents.root, &scope, &Location::root("#"))?;
        resolver.schemas.entry(Rc::clone(&inner_scope.base)).or_insert((&documents.root, inner_scope));
        Ok((resolver, scope))
    }

    /// Returns the scope inside `value`, applying its `$id`.
    pub(super) fn enter_scope(
        &self,
        value: &Value,
        enclosing: &Scope,
        location: &Location<'_>,
    ) -> Result<Scope, SchemaError> {
        let mut scope = enclosing.clone();
        if let Some(id) = value.get("$id").and_then(Value::as_str)
            && !scope.base.ends_with(id)
        {
            scope.base = without_empty_fragment(&resolve(&scope.base, id, &location.child("$id"))?).into();
            self.documents.charge_uri(&scope.base)?;
        }
        Ok(scope)
    }

    pub(super) fn resolve(
        &self,
        reference: &str,
        scope: &Scope,
        location: &Location<'_>,
    ) -> Result<Rc<str>, SchemaError> {
        let (document, _) = uri::split_fragment(reference);
        let is_absolute =
            uri::is_valid(reference) && (uri::has_scheme(reference) || self.document_numbers.contains_key(document));
        let resolved = if is_absolute { reference.to_owned() } else { resolve(&scope.base, reference, location)? };
        self.documents.charge_uri(&resolved)?;
        Ok(without_empty_fragment(&resolved).into())
    }

    pub(super) fn find(&mut self, uri: &str) -> Result<Target<'a>, SchemaError> {
        if let Some((value, scope)) = self.schemas.get(uri) {
            return Ok(Target::Schema(value, scope.clone()));
        }
        let error = |reason: &str| SchemaError(format!("$ref {}: {reason}", uri.strip_prefix(NO_BASE).unwrap_or(uri)));
        let (document_uri, fragment) = uri::split_fragment(uri);
        if !self.schemas.contains_key(document_uri) {
            let Some(number) = self.document_numbers.get(document_uri).copied() else {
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
            let location = Location::root(document_uri);
            self.index_uris(document, &scope, &location, MemberKind::Keyword)?;
            let inner_scope = self.enter_scope(document, &scope, &location)?;
            self.schemas.insert(document_uri.into(), (document, inner_scope));
            self.referenced_documents.push(document_uri.into());
        }
        if let Some((value, scope)) = self.schemas.get(uri) {
            return Ok(Target::Schema(value, scope.clone()));
        }
        let (mut value, mut scope) = self.schemas[document_uri].clone();
        let mut steps = fragment.unwrap_or_default().split('/');
        if steps.next().is_some_and(|first| !first.is_empty()) {
            return Err(error("no such $anchor; a JSON Pointer to a schema must start with #/"));
        }
        let location = Location::root(uri);
        if value.get("$id").is_some_and(|id| id.as_str().is_none()) {
            return Err(error("the $id of the referenced document is not a string"));
        }
        for name in steps {
            let name = unescape_segment(name);
            scope = self.enter_scope(value, &scope, &location)?;
            value = child(value, &name)
                .ok_or_else(|| error(&format!("the reference cannot be resolved: {name} does not exist")))?;
        }
        Ok(Target::Schema(value, scope))
    }

    /// Indexes all schemas under `value` that have their own URI.
    fn index_uris(
        &mut self,
        value: &'a Value,
        enclosing: &Scope,
        location: &Location<'_>,
        member_kind: MemberKind,
    ) -> Result<(), SchemaError> {
        match value {
            Value::Object(members) => {
                let scope = self.enter_scope(value, enclosing, location)?;
                let text = |keyword| value.get(keyword).and_then(Value::as_str);
                if text("$id").is_some() {
                    self.register(Rc::clone(&scope.base), value, &scope, location)?;
                }
                for keyword in ["$anchor", "$dynamicAnchor"] {
                    if let Some(anchor) = text(keyword) {
                        let uri = resolve(&scope.base, &format!("#{anchor}"), &location.child(keyword))?;
                        self.documents.charge_uri(&uri)?;
                        self.register(uri.into(), value, &scope, location)?;
                    }
                }
                for (name, value) in members.iter().filter(|(name, _)| name != "enum" && name != "const") {
                    // As in Confluent's library, search under unknown keywords in the root document (number 0), but not
                    // in imported documents.
                    let next = if scope.document == 0 { MemberKind::Keyword } else { member_kind.child(name) };
                    if next != MemberKind::Unknown {
                        self.index_uris(value, &scope, &location.child(name), next)?;
                    }
                }
            }
            Value::Array(items) if member_kind != MemberKind::Keyword || enclosing.document == 0 => {
                for (at, value) in items.iter().enumerate() {
                    self.index_uris(value, enclosing, &location.child(&at.to_string()), MemberKind::Keyword)?;
                }
            }
            _ => {}
        }
        Ok(())
    }

    fn register(
        &mut self,
        uri: Rc<str>,
        value: &'a Value,
        scope: &Scope,
        location: &Location<'_>,
    ) -> Result<(), SchemaError> {
        match self.schemas.insert(Rc::clone(&uri), (value, scope.clone())) {
            Some((other, _)) if !std::ptr::eq(other, value) => {
                Err(location.error(format_args!("another schema has the same $id or anchor, {uri}")))
            }
            _ => Ok(()),
        }
    }
}

/// The role of a JSON object member during the search for `$id`s and anchors, as Confluent's library classifies it.
/// `Unknown` members are not searched.
#[derive(Clone, Copy, PartialEq)]
enum MemberKind {
    Keyword,
    /// The value of a keyword such as `properties`, whose members may have any name.
    Container,
    Unknown,
}

impl MemberKind {
    fn child(self, name: &str) -> MemberKind {
        match self {
            _ if CONTAINER_KEYWORDS.contains(&name) => MemberKind::Container,
            _ if self == MemberKind::Container || is_known(name) => MemberKind::Keyword,
            _ => MemberKind::Unknown,
        }
    }
}

fn resolve(base: &str, reference: &str, location: &Location<'_>) -> Result<String, SchemaError> {
    if !uri::is_valid(reference) {
        return Err(location.error(format_args!(
            "{reference} is not a valid URI: percent-encode spaces (%20) and characters such as <, > and |"
        )));
    }
    let is_opaque = base.starts_with("urn:") || base.starts_with("tag:");
    Ok(if is_opaque { format!("{base}{reference}") } else { uri::resolve(base, reference) })
}

fn without_empty_fragment(uri: &str) -> &str {
    uri.strip_suffix('#').unwrap_or(uri)
}
