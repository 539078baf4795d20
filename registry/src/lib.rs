//! The Schema Registry state machine: computes REST responses and the records to write to `_schemas`. Uses no I/O and
//! no clock.
//!
//! The broker passes every record of the topic to [`Registry::apply`] in offset order, and every HTTP request to
//! [`Registry::handle`]. Any broker that has the topic serves reads. The partition leader handles writes one at a
//! time: it appends the records, waits for them to be committed and applies them, and only then responds and starts
//! the next write.

mod answer;
mod compatibility;
mod config;
mod context;
mod definition;
mod delete;
mod error;
mod footprint;
mod http;
mod json;
mod list;
mod lookup;
mod metadata;
mod plan;
mod query;
mod read;
mod records;
mod register;
mod rights;
mod route;
mod rules;
mod schema_cache;
mod scope;
mod settings;
mod store;
mod subject;
mod submission;
mod tags;
mod version;

use std::sync::Arc;

pub use config::{Level, UnknownLevel};
pub use http::{MEDIA_TYPE, Request, Response};
pub use query::percent_decoded;
pub use rights::{Operation, Right};
use schemas::Schema;
pub use schemas::framing::SchemaId;

use definition::Guid;
use error::Error;
use route::{Call, Route};
use schema_cache::SchemaCache;
use store::Store;
use subject::normalized;

/// Whether `request` sets or deletes a mode.
pub fn changes_mode(request: &Request<'_>) -> bool {
    let is_mode_change = |call: Call| matches!(call.route, Route::PutMode { .. } | Route::DeleteMode { .. });
    ["PUT", "DELETE"].contains(&request.method) && Call::parse(request).is_ok_and(is_mode_change)
}

/// The operator's settings for the registry.
#[derive(Clone, Debug)]
pub struct Settings {
    /// The Kafka cluster ID, returned by `GET /v1/metadata/id`.
    pub cluster_id: String,
    /// `schema.compatibility.level`: the default compatibility level.
    pub compatibility: Level,
}

/// The memory available to one request.
#[derive(Clone, Copy, Debug)]
pub struct MemoryLimits {
    /// The maximum increase of [`Registry::retained_bytes`]. Deletions and reads are exempt.
    pub growth_bytes: usize,
    /// The maximum size of the schemas in one response to `GET /schemas`. The error for a larger response suggests a
    /// page size.
    pub list_bytes: usize,
}

impl MemoryLimits {
    /// For a broker without a memory limit.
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
    Answer(Response),
    /// The records must be written in order and in one batch, so that the write is atomic. The response may be sent
    /// only after they are committed and applied.
    Write {
        /// Never empty.
        records: Vec<Record>,
        /// The response to send after the commit.
        answer: Response,
    },
    /// The request must be handled by the partition leader.
    Leader,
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

    /// An upper estimate of the heap memory of all subjects, versions and settings. Runs in constant time.
    pub fn retained_bytes(&self) -> usize {
        self.store.retained_bytes()
    }

    /// An upper estimate of the parsed schema cache, which holds up to 6 MiB, or one oversized schema plus 3 MiB.
    pub fn cached_bytes(&self) -> usize {
        self.schemas.retained_bytes()
    }

    /// Returns the permissions that a request requires. The broker must check all of them before calling
    /// [`Registry::handle`].
    pub fn rights(&self, request: &Request<'_>) -> Vec<Right> {
        let Ok(call) = Call::parse(request) else { return Vec::new() };
        let mut rights = self.rights_of(&call);
        rights.extend(self.rights_of_body(&call, request.body));
        rights
    }

    /// Returns the response to a request, or the records to write first. `leads` means that this broker is the
    /// partition leader and has applied every record written so far.
    pub fn handle(&self, request: &Request<'_>, leads: bool) -> Outcome {
        self.handle_within(request, leads, MemoryLimits::NONE)
    }

    /// [`Registry::handle`] for a broker with limited memory.
    pub fn handle_within(&self, request: &Request<'_>, leads: bool, limits: MemoryLimits) -> Outcome {
        let outcome = Call::parse(request).and_then(|call| {
            request.check_content_type()?;
            let media_type = request.answer_type()?;
            let outcome = self.answer(&call, request, leads, limits)?;
            if let Outcome::Write { records, .. } = &outcome
                && call.route.may_grow()
                && limits.growth_bytes < usize::MAX
            {
                let needed_bytes = self.store.growth_bytes(records);
                if needed_bytes > limits.growth_bytes {
                    return Err(Error::over_memory_limit(needed_bytes, limits.growth_bytes));
                }
            }
            Ok((outcome, media_type))
        });
        match outcome {
            Ok((Outcome::Answer(answer), media_type)) => Outcome::Answer(answer.of_type(media_type)),
            Ok((Outcome::Write { records, answer }, media_type)) => {
                Outcome::Write { records, answer: answer.of_type(media_type) }
            }
            Ok((Outcome::Leader, _)) => Outcome::Leader,
            Err(error) => Outcome::Answer(Response::from(error).of_type(request.answer_type().unwrap_or(http::JSON))),
        }
    }

    fn answer(&self, call: &Call, request: &Request<'_>, leads: bool, limits: MemoryLimits) -> Result<Outcome, Error> {
        let query = &call.query;
        let real = |subject: &str| self.unaliased(&normalized(subject));
        match &call.route {
            Route::Register { subject } => self.register(&real(subject), query, request, leads),
            route if route.writes() && !leads => Ok(Outcome::Leader),
            Route::DeleteSubject { subject } => self.delete_subject(&real(subject), query),
            Route::DeleteVersion { subject, version } => self.delete_version(&real(subject), version, query),
            Route::DeleteContext { context } => self.delete_context(&normalized(context)),
            Route::PostTags { subject, version } => self.post_tags(&real(subject), version, request),
            Route::PutConfig { scope } => self.put_config(&normalized(scope), request),
            Route::DeleteConfig { scope } => self.delete_config(&normalized(scope)),
            Route::PutMode { scope } => self.put_mode(&normalized(scope), query, request),
            Route::DeleteMode { scope } => self.delete_mode(&normalized(scope), query),
            _ => self.read(call, request, limits).map(Outcome::Answer),
        }
    }

    fn read(&self, call: &Call, request: &Request<'_>, limits: MemoryLimits) -> Result<Response, Error> {
        let query = &call.query;
        let lists_associations = matches!(call.route, Route::Schemas | Route::Associations);
        if lists_associations && query.all("lifecycle").any(|one| !["STRONG", "WEAK", "NONE"].contains(&one)) {
            return Err(Error::no_such_path());
        }
        let real = |subject: &str| self.unaliased(&normalized(subject));
        match &call.route {
            Route::Root => Ok(Response::json("{}".to_owned())),
            Route::Types => Ok(Response::json(r#"["JSON","PROTOBUF","AVRO"]"#.to_owned())),
            Route::ClusterId => Ok(Response::cluster_id(&self.settings.cluster_id)),
            Route::ServerVersion => Ok(Response::server_version()),
            Route::Deployment => Ok(Response::json(r#"{"attributes":[]}"#.to_owned())),
            Route::Methods { allowed } => Ok(Response::text(allowed.clone())),
            Route::Associations => Ok(Response::json("[]".to_owned())),
            Route::Contexts => self.list_contexts(query),
            Route::Schemas => self.list_schemas(call, request, limits.list_bytes),
            Route::SchemaById { id, part } => self.get_id(*id, *part, call, request),
            Route::SchemaByGuid { guid, part } => self.get_guid(guid, *part, query, request),
            Route::Subjects => self.list_subjects(call, request),
            Route::Lookup { subject } => self.lookup(&real(subject), query, request),
            Route::LatestWithMetadata { subject } => self.get_latest_with_metadata(&real(subject), query, request),
            Route::Versions { subject } => self.list_versions(&real(subject), query),
            Route::Version { subject, version, part } => {
                self.get_version(&real(subject), version, *part, query, request)
            }
            Route::Compatibility { subject, version } => {
                self.check_compatibility(&real(subject), version.as_deref(), query, request)
            }
            Route::Config { scope } => self.get_config(&normalized(scope), query),
            Route::Mode { scope } => self.get_mode(&normalized(scope), query),
            // Write routes were handled by `answer`.
            _ => Err(Error::no_such_path()),
        }
    }

    /// Returns the schema with this ID, or `None` if it is unknown or cannot be parsed. Numeric IDs refer to the
    /// default context.
    pub fn schema(&self, id: SchemaId) -> Option<Arc<Schema>> {
        let id = match id {
            SchemaId::Number(id) => id,
            SchemaId::Guid(guid) => match self.store.id_of("", Guid(guid)) {
                Some(id) => id,
                None => return self.schema_elsewhere(Guid(guid)),
            },
        };
        let holder = self.store.holders("", id).next()?;
        self.schemas.schema(&self.store, holder.subject, holder.definition).ok()
    }

    fn schema_elsewhere(&self, guid: Guid) -> Option<Arc<Schema>> {
        let found = self.known_by_guid(&guid.to_string())?;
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
