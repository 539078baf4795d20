//! Creates, updates and deletes associations.
//!
//! A later operation of a request may depend on an earlier one, and the store changes only by applying records. A request
//! therefore runs in steps, each of which is written and applied before the next is planned. After a leader change, the
//! request starts over, which is safe because repeating a step has no further effect.

use std::collections::BTreeMap;
use std::sync::Arc;

use md5::{Digest as _, Md5};

use super::index::{Association, AssociationKey, Lifecycle};
use super::lookup::{Filter, batch_response, batch_result, topic_subject};
use super::request::{ChangeRequest, Proposal, Resource, ResourceChange, Step, TOPIC, check_length};
use crate::config::Mode;
use crate::error::Error;
use crate::http::{Request, Response};
use crate::lookup::LookupOptions;
use crate::permissions::{Operation, Permission};
use crate::query::Query;
use crate::register::RegisterOptions;
use crate::route::{ParsedRequest, Route};
use crate::stored_schema::Guid;
use crate::subject::{QualifiedName, is_valid, normalized, scope_of_context};
use crate::topic_records::Key;
use crate::write_plan::WritePlan;
use crate::{MemoryLimits, Outcome, Registry};

/// How far a request that writes in several steps has come.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Progress {
    /// The serialized results for the finished resources of a batch.
    results: Vec<String>,
    current: ResourceProgress,
}

#[derive(Clone, Debug, Default, PartialEq, Eq)]
struct ResourceProgress {
    next_step: usize,
    /// The associations that were created or changed.
    written: Vec<Association>,
    /// The serialized schemas that were registered, by association type.
    schemas: BTreeMap<&'static str, String>,
}

/// What the steps of a request have in common.
struct StepContext<'a> {
    request: &'a Request<'a>,
    /// The context of unqualified subjects.
    scope: &'a str,
    is_dry_run: bool,
    limits: MemoryLimits,
}

impl Registry {
    /// `POST /associations`, `PUT /associations/resources/{id}` and `POST /associations:batchMutate`
    pub(crate) fn change_associations(
        &self,
        parsed: &ParsedRequest,
        request: &Request<'_>,
        mut progress: Progress,
        limits: MemoryLimits,
    ) -> Result<Outcome, Error> {
        let ChangeRequest { is_batch, is_dry_run, changes } = ChangeRequest::read(parsed, request.body)?;
        let context = StepContext { request, scope: &subject_scope(parsed)?, is_dry_run, limits };
        for change in changes.into_iter().skip(progress.results.len()) {
            let planned =
                change.and_then(|change| Ok((self.next_plan(&change, &mut progress.current, &context)?, change)));
            let result = match planned {
                Ok((Some(plan), _)) => {
                    return Ok(Outcome::WriteStep { records: plan.into_records(&self.store), progress });
                }
                Ok((None, change)) => {
                    Ok(self.change_json(&change.resource, &progress.current, is_batch && !is_dry_run))
                }
                Err(error) => Err(error),
            };
            if !is_batch {
                return Ok(Outcome::Respond(Response::json(result?)));
            }
            progress.results.push(batch_result(result));
            progress.current = ResourceProgress::default();
        }
        Ok(Outcome::Respond(batch_response(&progress.results)))
    }

    /// Runs the remaining steps for a resource up to the first that has records to write.
    fn next_plan(
        &self,
        ResourceChange { resource, steps }: &ResourceChange,
        progress: &mut ResourceProgress,
        context: &StepContext<'_>,
    ) -> Result<Option<WritePlan>, Error> {
        // Permissions follow from the name in the request, so that name must not give access to another topic.
        if self.store.associations().of_resource_id(&resource.id).any(|other| Resource::of(other) != *resource) {
            return Err(Error::invalid_association(
                "resourceId",
                "belongs to a resource with another name or namespace",
            ));
        }
        for step in steps.iter().skip(progress.next_step) {
            progress.next_step += 1;
            let is_check = context.is_dry_run || matches!(step, Step::Check(_));
            let plan = match step {
                Step::Check(proposals) | Step::Put(proposals) => {
                    let progress = if is_check { &mut ResourceProgress::default() } else { &mut *progress };
                    self.plan_proposals(resource, proposals, progress, context)?
                }
                Step::Delete { association_type, cascades } => {
                    self.plan_deletion(Vec::from_iter(self.stored(&resource.id, association_type)), *cascades)?
                }
            };
            if !is_check && !plan.records().is_empty() {
                return Ok(Some(plan));
            }
        }
        Ok(None)
    }

    /// Serializes a resource with all of its associations, or else with those that the request wrote.
    fn change_json(&self, resource: &Resource, progress: &ResourceProgress, lists_all: bool) -> String {
        let associations: Vec<&Association> = match lists_all {
            true => self.store.associations().of_resource_id(&resource.id).collect(),
            false => progress.written.iter().collect(),
        };
        let schema = |association: &Association| progress.schemas.get(association.key.association_type.as_str());
        resource.json(TOPIC, associations.into_iter().map(|each| each.summary_json(schema(each).map(String::as_str))))
    }

    fn stored<'a>(&'a self, resource_id: &'a str, association_type: &str) -> Option<&'a Association> {
        self.store.associations().of_resource_id(resource_id).find(|found| is_of_type(found, association_type))
    }

    /// Returns the association that a proposal would change. A dry run without a resource ID finds the newest by name.
    fn existing<'a>(&'a self, resource: &'a Resource, proposal: &Proposal) -> Option<&'a Association> {
        if !resource.id.is_empty() || !proposal.is_create {
            return self.stored(&resource.id, proposal.association_type);
        }
        let named = self.store.associations().of_resource_name(&resource.name);
        let named = named.filter(|found| found.key.resource_namespace == resource.namespace);
        named.filter(|found| is_of_type(found, proposal.association_type)).max_by_key(|found| found.updated_ms)
    }

    /// Returns the subject, lifecycle and frozen flag that a proposal asks for, with defaults for those that it omits.
    fn requested(&self, resource: &Resource, proposal: &Proposal, scope: &str) -> (String, Lifecycle, bool) {
        let kept = self.existing(resource, proposal).filter(|_| !proposal.is_create);
        let subject = match (&proposal.subject, kept) {
            (Some(subject), _) if subject.starts_with(":.") => self.resolve_alias(&normalized(subject)),
            (Some(subject), _) => self.resolve_alias(&normalized(&format!("{scope}{subject}"))),
            (None, Some(kept)) => kept.key.subject.clone(),
            (None, None) => self.resolve_alias(&resource.default_subject(proposal.association_type)),
        };
        let (lifecycle, is_frozen) = match kept {
            Some(kept) => (kept.lifecycle, kept.is_frozen),
            None if proposal.schema.is_some() => (Lifecycle::Strong, proposal.is_create),
            None => (Lifecycle::Weak, false),
        };
        (subject, proposal.lifecycle.unwrap_or(lifecycle), proposal.is_frozen.unwrap_or(is_frozen))
    }

    /// Plans the proposals for one resource. The plan is valid only if at most one of them has a schema.
    fn plan_proposals(
        &self,
        resource: &Resource,
        proposals: &[Proposal],
        progress: &mut ResourceProgress,
        context: &StepContext<'_>,
    ) -> Result<WritePlan, Error> {
        let mut associations: Vec<Association> = Vec::new();
        for proposal in proposals {
            let association = self.proposed(resource, proposal, context.scope)?;
            match self.existing(resource, proposal) {
                Some(old) => self.check_update(old, &association, proposal)?,
                None => self.check_creation(&association, proposal)?,
            }
            self.check_subject(&association, proposal, &associations)?;
            associations.push(association);
        }
        let mut plan = WritePlan::default();
        for (proposal, association) in proposals.iter().zip(&associations) {
            let subject = &association.key.subject;
            // In IMPORT mode, schemas arrive separately with their IDs.
            if let Some(schema) = proposal.schema.clone().filter(|_| self.effective_mode(subject) != Mode::Import) {
                let options = RegisterOptions { normalize: proposal.normalize, force: false };
                let view;
                (view, plan) = self.register_new(subject, schema, options)?;
                let json = view.json(&view.definition.text, context.request, &[], &[]);
                progress.schemas.insert(proposal.association_type, json);
            }
        }
        for (proposal, association) in proposals.iter().zip(associations) {
            if self.existing(resource, proposal) != Some(&association) {
                plan.write(record_key(&association).with_value(association.record_value()));
                progress.written.push(association);
            }
        }
        self.check_growth(plan.records(), context.limits)?;
        Ok(plan)
    }

    /// Returns the association as the proposal would leave it, if that is valid by itself.
    fn proposed(&self, resource: &Resource, proposal: &Proposal, scope: &str) -> Result<Association, Error> {
        let invalid = |property, detail: &str| Err(Error::invalid_association(property, detail));
        let old = self.existing(resource, proposal);
        let is_update = old.is_some() && !proposal.is_create;
        let (subject, lifecycle, is_frozen) = self.requested(resource, proposal, scope);
        let default_subject = resource.default_subject(proposal.association_type);
        match (&proposal.schema, lifecycle) {
            (Some(_), Lifecycle::Weak) => return invalid("lifecycle", "cannot be WEAK when schema is provided"),
            (Some(_), _) if proposal.is_create && !is_frozen => {
                return invalid("frozen", "cannot be false when schema is provided for create");
            }
            (Some(_), _) if !proposal.is_create && !is_update && is_frozen => {
                return invalid("frozen", "cannot be true when creating via upsert; use create instead");
            }
            (Some(schema), _) if !schema.has_text() => return Err(Error::invalid_schema("Empty schema")),
            (None, Lifecycle::Weak) if proposal.is_frozen == Some(true) => {
                return invalid("frozen", "association with lifecycle of WEAK cannot be frozen");
            }
            (None, Lifecycle::Weak) if proposal.subject.is_none() && !is_update => {
                return invalid("subject", "must be provided for WEAK associations");
            }
            (None, Lifecycle::Weak) if subject == default_subject => {
                return invalid("subject", &format!("WEAK associations cannot use subject '{default_subject}'"));
            }
            _ => {}
        }
        if old.filter(|_| is_update).map_or(is_frozen, |old| old.is_frozen) && subject != default_subject {
            return invalid("subject", &format!("frozen associations must use subject '{default_subject}'"));
        }
        check_length("subject", &subject)?;
        if !is_valid(&subject, false) || QualifiedName::parse(&subject).subject.is_empty() {
            return Err(Error::invalid_subject(&subject));
        }
        self.check_writable(&subject)?;
        let key = Arc::new(AssociationKey {
            resource_name: resource.name.clone(),
            resource_namespace: resource.namespace.clone(),
            resource_type: TOPIC.to_owned(),
            association_type: proposal.association_type.to_owned(),
            subject,
        });
        Ok(match old {
            Some(old) => Association { key, lifecycle, is_frozen, ..old.clone() },
            None => {
                let (guid, resource_id) = (self.new_guid(proposal.association_type), resource.id.clone());
                Association { key, guid, resource_id, lifecycle, is_frozen, created_ms: None, updated_ms: None }
            }
        })
    }

    /// Returns a name-based UUID. It is unique, because a write has at most one association of each type.
    fn new_guid(&self, association_type: &str) -> String {
        let name = format!("{} {} {association_type}", self.settings.cluster_id, self.next_offset);
        let mut bytes: [u8; 16] = Md5::digest(name).into();
        (bytes[6], bytes[8]) = (bytes[6] & 0x0f | 0x30, bytes[8] & 0x3f | 0x80);
        Guid(bytes).to_string()
    }

    fn check_creation(&self, new: &Association, proposal: &Proposal) -> Result<(), Error> {
        let subject = &new.key.subject;
        if !new.is_frozen || self.effective_mode(subject) == Mode::Import {
            return Ok(());
        }
        if proposal.is_create && proposal.schema.is_none() {
            let detail = "schema must be provided when creating a frozen association";
            return Err(Error::invalid_association("schema", detail));
        }
        match self.store.latest(subject) {
            Some(latest) if latest.number != 1 || !self.has_proposed_schema(subject, proposal)? => {
                let detail = "cannot create a frozen association when schemas already exist in the subject";
                Err(Error::invalid_association("frozen", detail))
            }
            _ => Ok(()),
        }
    }

    fn check_update(&self, old: &Association, new: &Association, proposal: &Proposal) -> Result<(), Error> {
        let invalid = |property, detail: &str| Err(Error::invalid_association(property, detail));
        let (subject, has_schema) = (&old.key.subject, proposal.schema.is_some());
        if proposal.is_create && (old != new || has_schema && !self.has_proposed_schema(subject, proposal)?) {
            Err(Error::resource_has_association(&old.key.association_type, &old.key.resource_name))
        } else if old == new {
            Ok(())
        } else if proposal.lifecycle.is_none() && !has_schema {
            invalid("lifecycle", "at least lifecycle or schema must be provided for update")
        } else if *subject != new.key.subject {
            let detail = format!("subject of association cannot be changed from '{subject}' to '{}'", new.key.subject);
            invalid("subject", &detail)
        } else if old.is_frozen != new.is_frozen {
            invalid("frozen", "frozen attribute of association cannot be changed")
        } else if old.is_frozen {
            Err(Error::association_frozen(&old.key.association_type, subject))
        } else {
            Ok(())
        }
    }

    fn has_proposed_schema(&self, subject: &str, proposal: &Proposal) -> Result<bool, Error> {
        let Some(schema) = &proposal.schema else { return Ok(false) };
        Ok(self.find_matching_version(subject, schema, LookupOptions::live(proposal.normalize))?.is_some())
    }

    /// Checks the association against its subject, whose other associations include those `planned` in the same step.
    fn check_subject(&self, new: &Association, proposal: &Proposal, planned: &[Association]) -> Result<(), Error> {
        let subject = &new.key.subject;
        if proposal.schema.is_none() && self.store.latest(subject).is_none() {
            return Err(Error::no_live_version(subject));
        }
        let stored = self.store.associations().of_subject(subject);
        let stored = stored.filter(|other| other.key != new.key || other.resource_id != new.resource_id);
        let mut others = stored.chain(planned.iter().filter(|other| other.key.subject == *subject));
        match new.lifecycle {
            Lifecycle::Strong if others.next().is_some() => Err(Error::subject_has_association(subject)),
            Lifecycle::Weak if others.any(|other| other.lifecycle == Lifecycle::Strong) => {
                Err(Error::subject_has_strong_association(subject))
            }
            _ => Ok(()),
        }
    }

    /// `DELETE /associations/resources/{id}`
    pub(crate) fn delete_associations(&self, resource_id: &str, query: &Query) -> Result<Outcome, Error> {
        let associations = self.selected_for_deletion(resource_id, query);
        if associations.is_empty() {
            return Err(Error::association_not_found(resource_id));
        }
        let plan = self.plan_deletion(associations, query.is_true("cascadeLifecycle"))?;
        let plan = if query.is_true("dryRun") { WritePlan::default() } else { plan };
        Ok(plan.into_outcome(&self.store, Response::empty()))
    }

    fn selected_for_deletion<'a>(&'a self, resource_id: &'a str, query: &Query) -> Vec<&'a Association> {
        let filter = Filter::from_query(query);
        self.store.associations().of_resource_id(resource_id).filter(|found| filter.matches(found)).collect()
    }

    /// Plans to delete associations. With `cascades`, it permanently deletes the subjects of the strong ones too.
    fn plan_deletion(&self, associations: Vec<&Association>, cascades: bool) -> Result<WritePlan, Error> {
        let (mut plan, mut subjects) = (WritePlan::default(), Vec::new());
        for association in &associations {
            let subject = association.key.subject.as_str();
            self.check_writable(subject)?;
            if association.is_frozen && !cascades {
                return Err(Error::association_frozen(&association.key.association_type, subject));
            }
            plan.delete(&self.store, &record_key(association));
            let is_owned = association.lifecycle == Lifecycle::Strong && self.effective_mode(subject) != Mode::Import;
            if cascades && is_owned && !subjects.contains(&subject) {
                // Another registry may have let a strong association share its subject.
                if self.store.associations().of_subject(subject).any(|other| !associations.contains(&other)) {
                    return Err(Error::subject_has_association(subject));
                }
                subjects.push(subject);
            }
        }
        self.purge_subjects(&subjects, &mut plan)?;
        Ok(plan)
    }

    /// Returns the permissions for changing associations. They depend on the stored associations, so the broker checks
    /// them again before each step.
    pub(crate) fn association_permissions(&self, parsed: &ParsedRequest, body: &[u8]) -> Vec<Permission> {
        if let Route::DeleteAssociations { resource_id } = &parsed.route {
            let cascades = parsed.query.is_true("cascadeLifecycle");
            let associations = self.selected_for_deletion(resource_id, &parsed.query).into_iter();
            let permissions = |each: &Association| {
                [topic_permission(&each.key.resource_name)].into_iter().chain(cascade_permission(each, cascades))
            };
            return associations.flat_map(permissions).collect();
        }
        let (Ok(request), Ok(scope)) = (ChangeRequest::read(parsed, body), subject_scope(parsed)) else {
            return Vec::new();
        };
        let mut permissions = Vec::new();
        for ResourceChange { resource, steps } in request.changes.iter().flatten() {
            permissions.push(topic_permission(&resource.name));
            for step in steps {
                match step {
                    Step::Check(_) => {}
                    Step::Put(proposals) => permissions
                        .extend(proposals.iter().flat_map(|each| self.proposal_permissions(resource, each, &scope))),
                    Step::Delete { association_type, cascades } => {
                        let stored = self.stored(&resource.id, association_type);
                        permissions.extend(stored.and_then(|stored| cascade_permission(stored, *cascades)));
                    }
                }
            }
        }
        permissions
    }

    /// A weak association only refers to its subject, whereas a strong one takes it over.
    fn proposal_permissions(&self, resource: &Resource, proposal: &Proposal, scope: &str) -> Vec<Permission> {
        let (subject, lifecycle, _) = self.requested(resource, proposal, scope);
        let schema = proposal.schema.as_ref();
        let mut permissions = schema.map_or(Vec::new(), |schema| self.submission_permissions(&subject, schema, true));
        let operation = if lifecycle == Lifecycle::Strong { Operation::Write } else { Operation::Read };
        permissions.push(Permission { operation, subjects: vec![subject] });
        permissions
    }
}

/// An association changes how all clients of its topic serialize, so it is authorized like the topic's configuration.
fn topic_permission(topic: &str) -> Permission {
    Permission { operation: Operation::WriteConfig, subjects: vec![topic_subject(topic)] }
}

fn cascade_permission(association: &Association, cascades: bool) -> Option<Permission> {
    (cascades && association.lifecycle == Lifecycle::Strong)
        .then(|| Permission { operation: Operation::Delete, subjects: vec![association.key.subject.clone()] })
}

fn is_of_type(association: &Association, association_type: &str) -> bool {
    association.key.resource_type == TOPIC && association.key.association_type == association_type
}

fn record_key(association: &Association) -> Key {
    Key::Association(Box::new(AssociationKey::clone(&association.key)))
}

/// Returns the context of a request's unqualified subjects: that of its path, or else its `context` parameter.
fn subject_scope(parsed: &ParsedRequest) -> Result<String, Error> {
    let name = parsed.path_scope.as_deref().or(parsed.query.get("context")).unwrap_or_default();
    scope_of_context(name).ok_or_else(|| Error::bad_request(&format!("Context name '{name}' cannot contain a colon")))
}
