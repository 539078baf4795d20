//! Parses requests that create, update or delete associations, and checks what does not depend on stored state.

use super::index::{Association, Lifecycle};
use crate::error::Error;
use crate::json::{Fields, ObjectBuilder};
use crate::route::{ParsedRequest, Route};
use crate::submitted_schema::{Submission, parse_body};

/// The only resource type.
pub(super) const TOPIC: &str = "topic";
const NAME_MAX_CHARS: usize = 256;
/// The maximum length of a resource ID or of an associated subject.
const TEXT_MAX_BYTES: usize = 4096;
/// The maximum number of operations in a batch. Each waits for its own flush, and all must finish within one timeout.
const BATCH_OPERATIONS_MAX: usize = 200;

/// A topic, as a request names it.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub(super) struct Resource {
    pub(super) name: String,
    pub(super) namespace: String,
    /// Empty in a dry run for a topic that does not exist yet.
    pub(super) id: String,
}

impl Resource {
    pub(super) fn read(fields: Fields<'_>) -> Result<Resource, Error> {
        let text = |name| fields.text(name).map(Option::unwrap_or_default);
        Ok(Resource { name: text("resourceName")?, namespace: text("resourceNamespace")?, id: text("resourceId")? })
    }

    pub(super) fn of(association: &Association) -> Resource {
        let (name, namespace) = (association.key.resource_name.clone(), association.key.resource_namespace.clone());
        Resource { name, namespace, id: association.resource_id.clone() }
    }

    /// The subject of a strong association that names none.
    pub(super) fn default_subject(&self, association_type: &str) -> String {
        format!(":.{}:{}-{association_type}", self.namespace, self.name)
    }

    /// Serializes the resource with the already serialized `associations`.
    pub(super) fn json(&self, resource_type: &str, associations: impl Iterator<Item = String>) -> String {
        let mut object = ObjectBuilder::new();
        object.text("resourceName", &self.name).text("resourceNamespace", &self.namespace);
        object.text("resourceId", &self.id).text("resourceType", resource_type);
        object.list("associations", associations).finish()
    }

    fn check(&self, is_dry_run: bool) -> Result<(), Error> {
        // Unlike Confluent's registry, accept dots, which are common in topic names.
        check_name("resourceName", &self.name, "._-")?;
        check_name("resourceNamespace", &self.namespace, "_-")?;
        if self.id.is_empty() && !is_dry_run {
            return Err(missing("resourceId"));
        }
        check_length("resourceId", &self.id)
    }
}

/// An association to create or update. A field that is `None` keeps its value, or gets its default.
#[derive(Clone, Debug)]
pub(super) struct Proposal {
    /// Whether an existing association that differs is a conflict, instead of being updated.
    pub(super) is_create: bool,
    pub(super) association_type: &'static str,
    pub(super) subject: Option<String>,
    pub(super) lifecycle: Option<Lifecycle>,
    pub(super) is_frozen: Option<bool>,
    /// A schema to register under the subject.
    pub(super) schema: Option<Submission>,
    pub(super) normalize: bool,
}

impl Proposal {
    fn read(fields: Fields<'_>, is_create: bool) -> Result<Proposal, Error> {
        let proposal = Proposal {
            is_create,
            association_type: association_type(fields)?,
            subject: fields.text("subject")?,
            lifecycle: lifecycle(fields)?,
            is_frozen: fields.flag("frozen")?,
            schema: fields.object("schema")?.map(Submission::from_fields).transpose()?,
            normalize: fields.flag("normalize")? == Some(true),
        };
        if proposal.subject.as_ref().is_some_and(|subject| subject.is_empty() || subject.contains(char::is_control)) {
            return Err(Error::invalid_association("subject", "must not be empty"));
        }
        Ok(proposal)
    }
}

/// A part of a request whose records are written atomically.
#[derive(Clone, Debug)]
pub(super) enum Step {
    /// Fails if `Put` would fail, and writes nothing.
    Check(Vec<Proposal>),
    Put(Vec<Proposal>),
    Delete {
        association_type: &'static str,
        cascades: bool,
    },
}

/// The requested changes to one resource.
#[derive(Clone, Debug)]
pub(super) struct ResourceChange {
    pub(super) resource: Resource,
    pub(super) steps: Vec<Step>,
}

/// A request to create, update or delete associations.
pub(super) struct ChangeRequest {
    /// Whether each resource gets its own result. Otherwise there is one resource.
    pub(super) is_batch: bool,
    pub(super) is_dry_run: bool,
    pub(super) changes: Vec<Result<ResourceChange, Error>>,
}

impl ChangeRequest {
    pub(super) fn read(parsed: &ParsedRequest, body: &[u8]) -> Result<ChangeRequest, Error> {
        let body = parse_body(body)?;
        let (fields, is_dry_run) = (Fields::from_value(&body, "the body")?, parsed.query.is_true("dryRun"));
        let Route::PutAssociations { resource_id, .. } = &parsed.route else {
            return Ok(ChangeRequest { is_batch: true, is_dry_run, changes: read_batch(fields, is_dry_run)? });
        };
        let change = read_single(fields, resource_id.as_deref(), is_dry_run)?;
        Ok(ChangeRequest { is_batch: false, is_dry_run, changes: vec![Ok(change)] })
    }
}

/// Reads a request for one resource. It updates associations if its path has the `resource_id`.
fn read_single(fields: Fields<'_>, resource_id: Option<&str>, is_dry_run: bool) -> Result<ResourceChange, Error> {
    let mut resource = Resource::read(fields)?;
    match resource_id {
        Some(id) if fields.get("resourceId").is_none() => id.clone_into(&mut resource.id),
        Some(id) if id != resource.id => {
            return Err(Error::invalid_association("resourceId", "the path and the body have different resource IDs"));
        }
        _ => {}
    }
    let mut proposals: Vec<Proposal> = Vec::new();
    for item in operations(fields, &resource, is_dry_run)? {
        let proposal = Proposal::read(item, resource_id.is_none())?;
        if proposals.iter().any(|other| other.association_type == proposal.association_type) {
            let detail = format!("Duplicate association type: {}", proposal.association_type);
            return Err(Error::invalid_association("associationType", &detail));
        }
        proposals.push(proposal);
    }
    // The second schema can get its ID only after the first is stored.
    let steps = match proposals.iter().filter(|proposal| proposal.schema.is_some()).count() {
        0 | 1 => vec![Step::Put(proposals)],
        _ => {
            let check = Step::Check(proposals.clone());
            [check].into_iter().chain(proposals.into_iter().map(|proposal| Step::Put(vec![proposal]))).collect()
        }
    };
    Ok(ResourceChange { resource, steps })
}

fn read_batch(fields: Fields<'_>, is_dry_run: bool) -> Result<Vec<Result<ResourceChange, Error>>, Error> {
    let requests = objects(fields, "requests")?;
    let operation_count = |request: &Fields<'_>| request.list("associations").map_or(0, <[_]>::len).max(1);
    if requests.iter().map(operation_count).sum::<usize>() > BATCH_OPERATIONS_MAX {
        let detail = format!("cannot have more than {BATCH_OPERATIONS_MAX} operations");
        return Err(Error::invalid_association("requests", &detail));
    }
    let read = |fields| {
        let resource = Resource::read(fields)?;
        let steps = operations(fields, &resource, is_dry_run)?.into_iter().map(read_step).collect::<Result<_, _>>()?;
        Ok(ResourceChange { resource, steps })
    };
    // Malformed JSON fails the whole batch, and an invalid value only its resource.
    let separate = |change: Result<ResourceChange, Error>| match change {
        Err(error) if error.status == 400 => Err(error),
        change => Ok(change),
    };
    requests.into_iter().map(read).map(separate).collect()
}

fn read_step(fields: Fields<'_>) -> Result<Step, Error> {
    Ok(match fields.text("opType")?.as_deref() {
        Some(name @ ("CREATE" | "UPSERT")) => Step::Put(vec![Proposal::read(fields, name == "CREATE")?]),
        Some("DELETE") => Step::Delete {
            association_type: association_type(fields)?,
            cascades: fields.flag("cascadeLifecycle")? == Some(true),
        },
        _ => return Err(Error::bad_request("opType must be CREATE, UPSERT or DELETE")),
    })
}

/// Checks the resource, and returns the items of its `associations`.
fn operations<'a>(fields: Fields<'a>, resource: &Resource, is_dry_run: bool) -> Result<Vec<Fields<'a>>, Error> {
    resource.check(is_dry_run)?;
    if fields.text("resourceType")?.is_some_and(|name| !name.is_empty() && name != TOPIC) {
        return Err(Error::invalid_association("resourceType", "must be 'topic'"));
    }
    objects(fields, "associations")
}

/// Returns the items of a list of objects that must not be empty.
pub(super) fn objects<'a>(fields: Fields<'a>, name: &str) -> Result<Vec<Fields<'a>>, Error> {
    match fields.list(name)? {
        [] => Err(missing(name)),
        items => items.iter().map(|item| Fields::from_value(item, &format!("each item of {name}"))).collect(),
    }
}

pub(super) fn lifecycle(fields: Fields<'_>) -> Result<Option<Lifecycle>, Error> {
    let invalid = || Error::bad_request("lifecycle must be STRONG or WEAK");
    fields.text("lifecycle")?.map(|name| Lifecycle::from_name(&name).ok_or_else(invalid)).transpose()
}

fn association_type(fields: Fields<'_>) -> Result<&'static str, Error> {
    match fields.text("associationType")?.as_deref() {
        Some("key") => Ok("key"),
        Some("value" | "") | None => Ok("value"),
        Some(_) => Err(Error::invalid_association("associationType", "must be either 'key' or 'value'")),
    }
}

fn check_name(property: &str, name: &str, punctuation: &str) -> Result<(), Error> {
    if name.is_empty() {
        return Err(missing(property));
    }
    let detail = match name.chars().find(|letter| !letter.is_alphanumeric() && !punctuation.contains(*letter)) {
        _ if name.chars().count() > NAME_MAX_CHARS => format!("exceeds max length of {NAME_MAX_CHARS}"),
        Some(letter) => format!("illegal character '{letter}'"),
        None => return Ok(()),
    };
    Err(Error::invalid_association(property, &detail))
}

pub(super) fn check_length(property: &str, text: &str) -> Result<(), Error> {
    match text.len() <= TEXT_MAX_BYTES {
        true => Ok(()),
        false => Err(Error::invalid_association(property, &format!("exceeds max length of {TEXT_MAX_BYTES}"))),
    }
}

fn missing(property: &str) -> Error {
    Error::invalid_association(property, "cannot be null or empty")
}
