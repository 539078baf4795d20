//! Determines the permissions that a request requires.

use crate::Registry;
use crate::answer::Found;
use crate::config::Mode;
use crate::json::Fields;
use crate::route::{Call, Part, Route};
use crate::subject::{Name, as_seen_from, normalized};
use crate::submission::{self, Submission};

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
pub struct Right {
    /// The operation to authorize.
    pub operation: Operation,
    /// Permission on any one of these subjects suffices. If empty, permission on the whole registry is required.
    pub subjects: Vec<String>,
}

impl Registry {
    pub(crate) fn rights_of(&self, call: &Call) -> Vec<Right> {
        let one = |operation, subject: &str| {
            let subject = normalized(subject);
            // A context does not map to a topic, so it requires registry-wide permission.
            let is_one = !Name::parse(&subject).subject.is_empty();
            vec![Right { operation, subjects: if is_one { vec![subject] } else { Vec::new() } }]
        };
        let real = |operation, subject: &str| one(operation, &self.unaliased(&normalized(subject)));
        match &call.route {
            // List endpoints filter out the subjects that the caller may not read.
            Route::Root
            | Route::Types
            | Route::ClusterId
            | Route::ServerVersion
            | Route::Deployment
            | Route::Methods { .. }
            | Route::Associations
            | Route::Contexts => Vec::new(),
            Route::Schemas | Route::Subjects => Vec::new(),
            Route::SchemaById { part: Part::Subjects | Part::Versions, .. } => Vec::new(),
            Route::SchemaById { id, .. } => self.right_to_holders(self.known_as(*id, &self.id_subject(call))),
            Route::SchemaByGuid { part: Part::Ids, .. } => Vec::new(),
            Route::SchemaByGuid { guid, .. } => self.right_to_holders(self.known_by_guid(guid)),
            Route::Lookup { subject }
            | Route::LatestWithMetadata { subject }
            | Route::Versions { subject }
            | Route::Version { subject, .. }
            | Route::Compatibility { subject, .. } => real(Operation::Read, subject),
            Route::Register { subject } | Route::PostTags { subject, .. } => real(Operation::Write, subject),
            Route::DeleteSubject { subject } | Route::DeleteVersion { subject, .. } => real(Operation::Delete, subject),
            Route::DeleteContext { context } => one(Operation::Delete, context),
            Route::Config { scope } | Route::Mode { scope } => one(Operation::ReadConfig, scope),
            Route::PutConfig { scope } | Route::DeleteConfig { scope } => one(Operation::WriteConfig, scope),
            Route::PutMode { scope } | Route::DeleteMode { scope } => one(Operation::WriteConfig, scope),
        }
    }

    /// Returns the permissions that depend on the request body.
    ///
    /// All subjects of a context share one ID space, so choosing an ID, or setting a mode that allows it, requires
    /// registry-wide permission.
    pub(crate) fn rights_of_body(&self, call: &Call, body: &[u8]) -> Vec<Right> {
        let of_registry = |operation| Right { operation, subjects: Vec::new() };
        let subject = match &call.route {
            Route::Register { subject } | Route::Lookup { subject } | Route::Compatibility { subject, .. } => subject,
            Route::PutMode { .. } if mode_in(body).is_some_and(Mode::takes_as_is) => {
                return vec![of_registry(Operation::WriteConfig)];
            }
            _ => return Vec::new(),
        };
        let Ok(submission) = Submission::read(body) else { return Vec::new() };
        let parent = self.unaliased(&normalized(subject));
        // Referenced schemas can be read through the referring schema, so they require read permission.
        let right =
            |subject: &str| Right { operation: Operation::Read, subjects: vec![as_seen_from(&parent, subject)] };
        let mut rights: Vec<Right> = submission.references.iter().map(|reference| right(&reference.subject)).collect();
        // Only import and forward modes store a schema with an explicit ID, and they reject schemas without one.
        let imports = submission.id.is_some() && self.mode_in_scope(&parent).takes_as_is();
        if imports && matches!(call.route, Route::Register { .. }) {
            rights.push(of_registry(Operation::Write));
        }
        rights
    }

    /// Read permission on any subject that uses the schema suffices. The existence of an ID is not secret.
    fn right_to_holders(&self, found: Option<Found>) -> Vec<Right> {
        let holders = found.iter().flat_map(|found| self.store.holders(&found.subject, found.id));
        let mut subjects: Vec<String> = holders.map(|holder| holder.subject.to_string()).collect();
        subjects.dedup();
        if subjects.is_empty() { Vec::new() } else { vec![Right { operation: Operation::Read, subjects }] }
    }
}

/// The mode that a request sets.
fn mode_in(body: &[u8]) -> Option<Mode> {
    let body = submission::body(body).ok()?;
    Mode::named(&Fields::of(&body, "the body").ok()?.text("mode").ok()??)
}
