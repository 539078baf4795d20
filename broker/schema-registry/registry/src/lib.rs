//! The Schema Registry state machine: computes REST responses and the records to write to `_schemas`. Uses no I/O and
//! no clock.
//!
//! The broker passes every record of the topic to [`Registry::apply`] in offset order, and every HTTP request to
//! [`Registry::handle`]. Any broker that has the topic serves reads. The partition leader handles writes one at a
//! time: it appends the records, waits for them to be committed and applies them, and only then responds and starts
//! the next write.

mod associations;
mod compatibility;
mod config;
mod config_endpoints;
mod context;
mod data_contract_rules;
mod delete;
mod effective_config;
mod error;
mod heap_size;
mod http;
mod json;
mod list;
mod lookup;
mod metadata;
mod permissions;
mod query;
mod read_endpoints;
mod register;
mod route;
mod schema_cache;
mod store;
mod stored_schema;
mod subject;
mod submitted_schema;
mod tag_changes;
mod tags;
mod topic_records;
mod version_param;
mod version_response;
mod write_plan;

use std::sync::Arc;

pub use associations::Progress;
pub use config::{CompatibilityLevel, UnknownLevel};
pub use http::{MEDIA_TYPE, Request, Response};
pub use permissions::{Operation, Permission};
pub use query::percent_decoded;
use schemas::Schema;
pub use schemas::wire_format::SchemaId;

use error::Error;
use route::{ParsedRequest, Route};
use schema_cache::SchemaCache;
use store::Store;
use stored_schema::Guid;
use subject::normalized;

/// The maximum combined size of the items in one list response.
const LIST_MAX_BYTES: usize = 64 * 1024 * 1024;

/// Whether `request` sets or deletes a mode.
pub fn changes_mode(request: &Request<'_>) -> bool {
    let is_mode_change =
        |parsed: ParsedRequest| matches!(parsed.route, Route::PutMode { .. } | Route::DeleteMode { .. });
    ["PUT", "DELETE"].contains(&request.method) && ParsedRequest::parse(request).is_ok_and(is_mode_change)
}

/// Whether `request` may create or update associations.
pub fn writes_associations(request: &Request<'_>) -> bool {
    let is_write =
        |parsed: ParsedRequest| matches!(parsed.route, Route::PutAssociations { .. } | Route::BatchMutateAssociations);
    ["POST", "PUT"].contains(&request.method) && ParsedRequest::parse(request).is_ok_and(is_write)
}

/// The operator's settings for the registry.
#[derive(Clone, Debug)]
pub struct Settings {
    /// The Kafka cluster ID, returned by `GET /v1/metadata/id`.
    pub cluster_id: String,
    /// `schema.compatibility.level`: the default compatibility level.
    pub compatibility: CompatibilityLevel,
}

/// The memory available to one request.
#[derive(Clone, Copy, Debug)]
pub struct MemoryLimits {
    /// The maximum increase of [`Registry::retained_bytes`]. Deletions and reads are exempt.
    pub growth_bytes: usize,
    /// The maximum size of the schemas or associations in one list response. The error for a larger response suggests
    /// a page size.
    pub list_bytes: usize,
}

impl MemoryLimits {
    /// No limits, for a broker without a memory limit.
    pub const NONE: MemoryLimits = MemoryLimits { growth_bytes: usize::MAX, list_bytes: usize::MAX };
}

/// A record of `_schemas`.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Record {
    /// The key. Compaction compares keys byte for byte.
    pub key: Vec<u8>,
    /// The value, or `None` for a tombstone.
    pub value: Option<Vec<u8>>,
}

/// The result of handling a request.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Outcome {
    /// The response can be sent immediately.
    Respond(Response),
    /// The records must be written in order and in one batch, so that the write is atomic. The response may be sent
    /// only after they are committed and applied.
    Write {
        /// The records to append to `_schemas`. Never empty.
        records: Vec<Record>,
        /// The response to send after the commit.
        response: Response,
    },
    /// The records must be written as for `Write`. Once they are applied, the broker must check the request's permissions
    /// again, and handle it again with `progress`.
    WriteStep {
        /// The records to append to `_schemas`. Never empty.
        records: Vec<Record>,
        /// The argument for [`Registry::handle_with_limits`].
        progress: Progress,
    },
    /// The request must be handled by the leader of the `_schemas` partition.
    ForwardToLeader,
}

/// The state materialized from the `_schemas` topic. Requests may be handled concurrently, but not while a record is
/// applied.
#[derive(Debug)]
pub struct Registry {
    settings: Settings,
    store: Store,
    next_offset: i64,
    schemas: SchemaCache,
}

impl Registry {
    /// Creates an empty registry.
    pub fn new(settings: Settings) -> Registry {
        Registry { settings, store: Store::default(), next_offset: 0, schemas: SchemaCache::default() }
    }

    /// Applies a record of the topic. The caller must pass every record, in order. Already applied offsets and
    /// unrecognized records are skipped.
    pub fn apply(&mut self, offset: i64, timestamp_ms: i64, key: &[u8], value: Option<&[u8]>) {
        if offset >= self.next_offset {
            self.next_offset = offset.saturating_add(1);
            self.store.apply(timestamp_ms, key, value);
        }
    }

    /// The offset after the last record that was applied.
    pub fn next_offset(&self) -> i64 {
        self.next_offset
    }

    /// An upper estimate of the heap memory of all subjects, versions, settings and associations. Runs in constant
    /// time.
    pub fn retained_bytes(&self) -> usize {
        self.store.retained_bytes()
    }

    /// An upper estimate of the memory used by the cache of parsed schemas. The cache holds up to 6 MiB, or 3 MiB plus
    /// one schema that is larger than 3 MiB.
    pub fn cached_bytes(&self) -> usize {
        self.schemas.retained_bytes()
    }

    /// Returns the permissions that a request requires. The broker must check all of them before calling
    /// [`Registry::handle`].
    pub fn required_permissions(&self, request: &Request<'_>) -> Vec<Permission> {
        let Ok(parsed) = ParsedRequest::parse(request) else { return Vec::new() };
        let mut permissions = self.route_permissions(&parsed);
        permissions.extend(self.body_permissions(&parsed, request.body));
        permissions
    }

    /// Returns the response to a request, or the records to write first. `is_leader` means that this broker leads the
    /// `_schemas` partition and has applied every record written so far.
    pub fn handle(&self, request: &Request<'_>, is_leader: bool) -> Outcome {
        self.handle_with_limits(request, is_leader, MemoryLimits::NONE, Progress::default())
    }

    /// [`Registry::handle`] for a broker with limited memory. `progress` is the default, unless the request continues
    /// after an [`Outcome::WriteStep`].
    pub fn handle_with_limits(
        &self,
        request: &Request<'_>,
        is_leader: bool,
        limits: MemoryLimits,
        progress: Progress,
    ) -> Outcome {
        let outcome = ParsedRequest::parse(request).and_then(|parsed| {
            request.check_content_type()?;
            let media_type = request.response_type()?;
            let outcome = self.dispatch(&parsed, request, progress, is_leader, limits)?;
            if let Outcome::Write { records, .. } = &outcome
                && parsed.route.may_grow()
            {
                self.check_growth(records, limits)?;
            }
            Ok((outcome, media_type))
        });
        match outcome {
            Ok((Outcome::Respond(response), media_type)) => Outcome::Respond(response.with_media_type(media_type)),
            Ok((Outcome::Write { records, response }, media_type)) => {
                Outcome::Write { records, response: response.with_media_type(media_type) }
            }
            Ok((outcome @ (Outcome::WriteStep { .. } | Outcome::ForwardToLeader), _)) => outcome,
            Err(error) => {
                Outcome::Respond(Response::from(error).with_media_type(request.response_type().unwrap_or(http::JSON)))
            }
        }
    }

    fn check_growth(&self, records: &[Record], limits: MemoryLimits) -> Result<(), Error> {
        let needed_bytes = if limits.growth_bytes < usize::MAX { self.store.growth_bytes(records) } else { 0 };
        if needed_bytes > limits.growth_bytes {
            return Err(Error::over_memory_limit(needed_bytes, limits.growth_bytes));
        }
        Ok(())
    }

    fn dispatch(
        &self,
        parsed: &ParsedRequest,
        request: &Request<'_>,
        progress: Progress,
        is_leader: bool,
        limits: MemoryLimits,
    ) -> Result<Outcome, Error> {
        let query = &parsed.query;
        let resolve = |subject: &str| self.resolve_alias(&normalized(subject));
        match &parsed.route {
            Route::Register { subject } => self.register(&resolve(subject), query, request, is_leader),
            route if route.requires_leader() && !is_leader => Ok(Outcome::ForwardToLeader),
            Route::DeleteSubject { subject } => self.delete_subject(&resolve(subject), query),
            Route::DeleteVersion { subject, version } => self.delete_version(&resolve(subject), version, query),
            Route::DeleteContext { context } => self.delete_context(&normalized(context)),
            Route::PutAssociations { .. } | Route::BatchMutateAssociations => {
                self.change_associations(parsed, request, progress, limits)
            }
            Route::DeleteAssociations { resource_id } => self.delete_associations(resource_id, query),
            Route::PostTags { subject, version } => self.post_tags(&resolve(subject), version, request),
            Route::PutConfig { scope } => self.put_config(&normalized(scope), request),
            Route::DeleteConfig { scope } => self.delete_config(&normalized(scope)),
            Route::PutMode { scope } => self.put_mode(&normalized(scope), query, request),
            Route::DeleteMode { scope } => self.delete_mode(&normalized(scope), query),
            _ => self.read(parsed, request, limits).map(Outcome::Respond),
        }
    }

    fn read(&self, parsed: &ParsedRequest, request: &Request<'_>, limits: MemoryLimits) -> Result<Response, Error> {
        let query = &parsed.query;
        let list_bytes = limits.list_bytes.min(LIST_MAX_BYTES);
        let resolve = |subject: &str| self.resolve_alias(&normalized(subject));
        match &parsed.route {
            Route::Root => Ok(Response::json("{}".to_owned())),
            Route::Types => Ok(Response::json(r#"["JSON","PROTOBUF","AVRO"]"#.to_owned())),
            Route::ClusterId => Ok(Response::cluster_id(&self.settings.cluster_id)),
            Route::ServerVersion => Ok(Response::server_version()),
            Route::Deployment => Ok(Response::json(r#"{"attributes":[]}"#.to_owned())),
            Route::Methods { allowed } => Ok(Response::text(allowed.clone())),
            Route::Associations { selector } => self.get_associations(selector, query, request, list_bytes),
            Route::BatchGetAssociations => self.batch_get_associations(query, request, list_bytes),
            Route::Contexts => self.list_contexts(query),
            Route::Schemas => self.list_schemas(parsed, request, list_bytes),
            Route::SchemaById { id, part } => self.get_by_id(*id, *part, parsed, request),
            Route::SchemaByGuid { guid, part } => self.get_by_guid(guid, *part, query, request),
            Route::Subjects => self.list_subjects(parsed, request),
            Route::Lookup { subject } => self.lookup(&resolve(subject), query, request),
            Route::LatestWithMetadata { subject } => self.get_latest_with_metadata(&resolve(subject), query, request),
            Route::Versions { subject } => self.list_versions(&resolve(subject), query),
            Route::Version { subject, version, part } => {
                self.get_version(&resolve(subject), version, *part, query, request)
            }
            Route::Compatibility { subject, version } => {
                self.check_compatibility(&resolve(subject), version.as_deref(), query, request)
            }
            Route::Config { scope } => self.get_config(&normalized(scope), query),
            Route::Mode { scope } => self.get_mode(&normalized(scope), query),
            // Write routes were handled by `dispatch`.
            _ => Err(Error::not_found()),
        }
    }

    /// Returns the schema with this ID, or `None` if it is unknown or cannot be parsed. Numeric IDs refer to the
    /// default context.
    pub fn schema(&self, id: SchemaId) -> Option<Arc<Schema>> {
        let id = match id {
            SchemaId::Number(id) => id,
            SchemaId::Guid(guid) => match self.store.id_of("", Guid(guid)) {
                Some(id) => id,
                None => return self.schema_in_other_context(Guid(guid)),
            },
        };
        let user = self.store.id_users("", id).next()?;
        self.schemas.schema(&self.store, user.subject, user.definition).ok()
    }

    fn schema_in_other_context(&self, guid: Guid) -> Option<Arc<Schema>> {
        let found = self.version_for_guid(&guid.to_string())?;
        self.schemas.schema(&self.store, &found.subject, &found.definition).ok()
    }

    /// Whether a non-deleted version of the subject has this schema.
    pub fn is_registered(&self, subject: &str, id: SchemaId) -> bool {
        let subject = normalized(subject);
        let mut versions = self.store.versions(&subject).iter().filter(|version| version.is_live());
        versions.any(|version| match id {
            SchemaId::Number(id) => version.id == id,
            SchemaId::Guid(guid) => version.definition.guid == Guid(guid),
        })
    }
}
