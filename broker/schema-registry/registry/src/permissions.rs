//! Determines the permissions that a request requires.

use crate::Registry;
use crate::config::Mode;
use crate::json::Fields;
use crate::route::{ParsedRequest, Route, Subresource};
use crate::subject::{QualifiedName, normalized, qualify_relative_to};
use crate::submitted_schema::{self, Submission};
use crate::version_response::VersionView;

/// An operation that requires authorization.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash, PartialOrd, Ord)]
pub enum Operation {
    /// Read schemas.
    Read,
    /// Register a schema.
    Write,
    /// Delete schemas.
    Delete,
    /// Read a config or mode.
    ReadConfig,
    /// Change a config or mode.
    WriteConfig,
}

/// A permission that the caller must have.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub struct Permission {
    /// The operation to authorize.
    pub operation: Operation,
    /// Permission on any one of these subjects suffices. If empty, permission on the whole registry is required.
    pub subjects: Vec<String>,
}

impl Registry {
    pub(crate) fn route_permissions(&self, parsed: &ParsedRequest) -> Vec<Permission> {
        let on_subject = |operation, subject: &str| {
            let subject = normalized(subject);
            // A qualified name with an empty subject part, such as `:.staging:`, denotes a whole schema context. A
            // context does not map to a topic, so it requires registry-wide permission.
            let is_subject = !QualifiedName::parse(&subject).subject.is_empty();
            vec![Permission { operation, subjects: if is_subject { vec![subject] } else { Vec::new() } }]
        };
        let on_resolved_subject =
            |operation, subject: &str| on_subject(operation, &self.resolve_alias(&normalized(subject)));
        match &parsed.route {
            // These routes need no permission. The list endpoints among them omit the subjects that the caller may not
            // read.
            Route::Root
            | Route::Types
            | Route::ClusterId
            | Route::ServerVersion
            | Route::Deployment
            | Route::Methods { .. }
            | Route::Associations { .. }
            | Route::BatchGetAssociations
            | Route::Contexts => Vec::new(),
            Route::Schemas | Route::Subjects => Vec::new(),
            // `body_permissions` covers these.
            Route::PutAssociations { .. } | Route::BatchMutateAssociations | Route::DeleteAssociations { .. } => {
                Vec::new()
            }
            Route::SchemaById { part: Subresource::Subjects | Subresource::Versions, .. } => Vec::new(),
            Route::SchemaById { id, .. } => {
                self.read_permission_for_id(self.version_for_id(*id, &self.id_subject(parsed)))
            }
            Route::SchemaByGuid { part: Subresource::Ids, .. } => Vec::new(),
            Route::SchemaByGuid { guid, .. } => self.read_permission_for_id(self.version_for_guid(guid)),
            Route::Lookup { subject }
            | Route::LatestWithMetadata { subject }
            | Route::Versions { subject }
            | Route::Version { subject, .. }
            | Route::Compatibility { subject, .. } => on_resolved_subject(Operation::Read, subject),
            Route::Register { subject } | Route::PostTags { subject, .. } => {
                on_resolved_subject(Operation::Write, subject)
            }
            Route::DeleteSubject { subject } | Route::DeleteVersion { subject, .. } => {
                on_resolved_subject(Operation::Delete, subject)
            }
            Route::DeleteContext { context } => on_subject(Operation::Delete, context),
            Route::Config { scope } | Route::Mode { scope } => on_subject(Operation::ReadConfig, scope),
            Route::PutConfig { scope } | Route::DeleteConfig { scope } => on_subject(Operation::WriteConfig, scope),
            Route::PutMode { scope } | Route::DeleteMode { scope } => on_subject(Operation::WriteConfig, scope),
        }
    }

    /// Returns the permissions that depend on the request body.
    ///
    /// All subjects of a context share one ID space. Choosing a schema's ID, or setting a mode that lets clients choose
    /// IDs, therefore requires registry-wide permission.
    pub(crate) fn body_permissions(&self, parsed: &ParsedRequest, body: &[u8]) -> Vec<Permission> {
        let subject = match &parsed.route {
            Route::Register { subject } | Route::Lookup { subject } | Route::Compatibility { subject, .. } => subject,
            Route::PutMode { .. } if requested_mode(body).is_some_and(Mode::is_import_or_forward) => {
                return vec![on_registry(Operation::WriteConfig)];
            }
            Route::PutAssociations { .. } | Route::BatchMutateAssociations | Route::DeleteAssociations { .. } => {
                return self.association_permissions(parsed, body);
            }
            _ => return Vec::new(),
        };
        let Ok(submission) = Submission::read(body) else { return Vec::new() };
        let is_registration = matches!(parsed.route, Route::Register { .. });
        self.submission_permissions(&self.resolve_alias(&normalized(subject)), &submission, is_registration)
    }

    /// Returns the permissions that a schema submitted for `parent` requires, besides those on that subject.
    pub(crate) fn submission_permissions(
        &self,
        parent: &str,
        submission: &Submission,
        is_registration: bool,
    ) -> Vec<Permission> {
        // Referenced schemas can be read through the referring schema, so they require read permission.
        let permission = |subject: &str| Permission {
            operation: Operation::Read,
            subjects: vec![qualify_relative_to(parent, subject)],
        };
        let mut permissions: Vec<Permission> =
            submission.references.iter().map(|reference| permission(&reference.subject)).collect();
        // Registering a schema under an explicit ID needs registry-wide permission. That is possible only in the IMPORT
        // and FORWARD modes. Those modes reject a schema without an ID, so such a request needs no extra check.
        let imports = submission.id.is_some() && self.effective_mode(parent).is_import_or_forward();
        if imports && is_registration {
            permissions.push(on_registry(Operation::Write));
        }
        permissions
    }

    /// Returns the permission for reading a schema by ID: read permission on any subject that uses the schema. An
    /// unknown ID needs none, because the existence of an ID is not secret.
    fn read_permission_for_id(&self, found: Option<VersionView>) -> Vec<Permission> {
        let users = found.iter().flat_map(|found| self.store.id_users(&found.subject, found.id));
        let mut subjects: Vec<String> = users.map(|user| user.subject.to_string()).collect();
        subjects.dedup();
        if subjects.is_empty() { Vec::new() } else { vec![Permission { operation: Operation::Read, subjects }] }
    }
}

fn on_registry(operation: Operation) -> Permission {
    Permission { operation, subjects: Vec::new() }
}

/// The mode that a request sets.
fn requested_mode(body: &[u8]) -> Option<Mode> {
    let body = submitted_schema::parse_body(body).ok()?;
    Mode::from_name(&Fields::from_value(&body, "the body").ok()?.text("mode").ok()??)
}
