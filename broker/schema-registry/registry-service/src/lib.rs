//! Hosts the Schema Registry. The `registry` crate implements its logic; this module reads and writes the `_schemas`
//! topic.
//!
//! No state is loaded until the first request. The topic is then read to its end, and new records are applied before
//! each response. Only the leader of the topic's single partition writes, one request at a time, so that no id is
//! issued twice. Other brokers serve immutable lookups locally and forward everything else to the leader. If the
//! leader is unavailable, they serve reads from their local state.

mod envelope_codec;
mod limits;
mod loaded_state;
mod permissions;
mod record_validation;
mod work_queues;
mod writer_conflicts;

use std::mem::take;
use std::sync::Arc;
use std::time::Duration;

use access::authz::{AccessControl, Caller};
use bytes::Bytes;
use cluster::Cluster;
use coordinator_runtime::GroupCoordinators;
pub use envelope_codec::{RawRequest, encode_response};
use foundation::error::CoordinatorLoadError;
use foundation::mutex::lock;
use foundation::panics::uncontained;
use futures_util::future::BoxFuture;
use loaded_state::LoadedState;
use partition::Partition;
use protocol::ErrorCode;
use protocol::records::BatchBuilder;
use registry::{Outcome, Progress, Record, Response, Settings};
use schemas::Schema;
use schemas::wire_format::SchemaId;
use state::cluster::{Image, MetadataVersion, NO_LEADER, SCHEMAS_TOPIC, Topic};
use storage::AppendError;
use tokio::sync::{Mutex, OwnedMutexGuard, Semaphore};
use tokio::time::timeout;
use tracing::warn;
use work_queues::WorkQueues;
pub use work_queues::internal_error;

/// How long a request waits for a broker that can handle it. This is longer than a leader failover.
const REQUEST_TIMEOUT: Duration = Duration::from_secs(10);
/// The backoff between attempts. A metadata change ends it early.
const RETRY_BACKOFF: Duration = Duration::from_millis(100);
/// The maximum number of record batches that are decompressed concurrently to validate their records' schemas.
const CONCURRENT_DECOMPRESSIONS_MAX: usize = 2;
/// The timeout for a write to be committed.
const COMMIT_TIMEOUT: Duration = Duration::from_secs(30);
/// The metadata version from which every broker serves associations. An earlier release skips their records, so as the
/// leader it would send serializers to the wrong subjects.
const ASSOCIATIONS_VERSION: MetadataVersion = MetadataVersion::V3;

/// This broker's instance of the cluster's Schema Registry.
pub struct SchemaRegistry {
    cluster: Arc<Cluster>,
    groups: Arc<GroupCoordinators>,
    loaded: std::sync::Mutex<Option<Arc<LoadedState>>>,
    /// Serializes writes, so that each writer sees all earlier writes.
    write_lock: Arc<Mutex<()>>,
    /// Limits concurrent batch decompression.
    decompression_permits: Semaphore,
    work_queues: WorkQueues,
}

/// A handle to the loaded schemas, for decoding many records.
pub struct SchemaLookup(Arc<LoadedState>);

impl SchemaLookup {
    /// Looks up a schema by id.
    pub fn get(&self, id: SchemaId) -> Option<Arc<Schema>> {
        self.0.registry().schema(id)
    }

    /// Whether the caller may read the schema with this id. Applies the same ACL check as the registry's HTTP API.
    pub fn may_read(&self, id: SchemaId, authorizer: &AccessControl, caller: Caller<'_>) -> bool {
        if authorizer.is_disabled() {
            return true;
        }
        let path = match id {
            SchemaId::Number(number) => format!("/schemas/ids/{number}"),
            SchemaId::Guid(_) => format!("/schemas/guids/{id}"),
        };
        let raw_request = RawRequest::get(path);
        self.0
            .registry()
            .required_permissions(&raw_request.as_request(None))
            .iter()
            .all(|permission| permissions::is_authorized(authorizer, caller, permission))
    }
}

/// Whether a request may append records to `_schemas`. Only the topic's leader allows writes, and only while it holds
/// the write lock.
enum Access {
    ReadOnly,
    /// The request continues after the steps that it has already written.
    ReadWrite(Progress),
}

/// The request cannot be handled now and should be retried.
struct RetryLater;

impl From<CoordinatorLoadError> for RetryLater {
    fn from(error: CoordinatorLoadError) -> RetryLater {
        if !matches!(error, CoordinatorLoadError::Closed) {
            warn!(%error, "failed to read the _schemas topic");
        }
        RetryLater
    }
}

impl SchemaRegistry {
    pub fn new(cluster: Arc<Cluster>, groups: Arc<GroupCoordinators>) -> SchemaRegistry {
        SchemaRegistry {
            cluster,
            groups,
            loaded: std::sync::Mutex::default(),
            write_lock: Arc::default(),
            decompression_permits: Semaphore::new(CONCURRENT_DECOMPRESSIONS_MAX),
            work_queues: WorkQueues::new(),
        }
    }

    /// Whether a request for `path` is expected to have a large response.
    pub fn has_large_response(&self, path: &str) -> bool {
        self.work_queues.has_large_response(path)
    }

    /// Handles a client's request, retrying until `REQUEST_TIMEOUT` elapses.
    pub fn handle<'a>(&'a self, raw_request: &'a RawRequest, caller: Caller<'a>) -> BoxFuture<'a, Response> {
        Box::pin(async move {
            let mut images = self.cluster.applied_images();
            let responded = async {
                loop {
                    images.mark_unchanged();
                    if let Ok(response) = self.try_handle(raw_request, caller).await {
                        return response;
                    }
                    // Retry after the backoff even if the metadata has not changed.
                    let _ = timeout(RETRY_BACKOFF, images.changed()).await;
                }
            };
            let unavailable = |_| {
                let reason =
                    "The _schemas topic has no leader, its leader is unreachable, or it has too few in-sync replicas";
                Response::error(500, 50004, reason)
            };
            timeout(REQUEST_TIMEOUT, responded).await.unwrap_or_else(unavailable)
        })
    }

    async fn try_handle(&self, raw_request: &RawRequest, caller: Caller<'_>) -> Result<Response, RetryLater> {
        let image = self.cluster.image();
        let Some(topic) = image.topic(SCHEMAS_TOPIC) else {
            return self.handle_without_topic(raw_request, caller).await;
        };
        if let Ok(partition) = self.cluster.partitions().leader_by_id(topic.id, 0) {
            return self.try_handle_as_leader(topic, &partition, raw_request, caller).await;
        }
        let mut local_response = None;
        if let Some(replica) = self.cluster.partitions().get_open(topic.id, 0) {
            let loaded = self.loaded(topic, Some(&replica));
            loaded.catch_up(&replica).await?;
            if let Outcome::Respond(response) = self.execute(&loaded, raw_request, caller, Access::ReadOnly).await {
                if response.status == 200 && raw_request.is_id_lookup() {
                    return Ok(response);
                }
                local_response = Some(response);
            }
        }
        let leader = topic.partition(0).map_or(NO_LEADER, |partition| partition.leader);
        let forward_timeout = if local_response.is_some() { REQUEST_TIMEOUT / 4 } else { REQUEST_TIMEOUT };
        let leader_response = self.forward(leader, raw_request, caller, forward_timeout).await;
        // Fall back to the local response only if it is a success. After a local error, retry: the leader may have
        // records that this replica lacks.
        leader_response.or(local_response.filter(|response| response.status < 400)).ok_or(RetryLater)
    }

    /// Handles a forwarded or local request as the leader of `_schemas`.
    ///
    /// # Errors
    /// `NOT_LEADER_OR_FOLLOWER` if the caller should retry, or `REQUEST_TIMED_OUT`.
    pub fn handle_as_leader<'a>(
        &'a self,
        raw_request: &'a RawRequest,
        caller: Caller<'a>,
    ) -> BoxFuture<'a, Result<Response, ErrorCode>> {
        Box::pin(async move {
            self.cluster.write_gate().pass().await.then_some(()).ok_or(ErrorCode::REQUEST_TIMED_OUT)?;
            let image = self.cluster.image();
            let topic = image.topic(SCHEMAS_TOPIC).ok_or(ErrorCode::NOT_LEADER_OR_FOLLOWER)?;
            let partition = self.cluster.partitions().leader_by_id(topic.id, 0)?;
            let responded =
                timeout(REQUEST_TIMEOUT, self.try_handle_as_leader(topic, &partition, raw_request, caller)).await;
            responded.map_err(|_| ErrorCode::REQUEST_TIMED_OUT)?.map_err(|RetryLater| ErrorCode::NOT_LEADER_OR_FOLLOWER)
        })
    }

    /// Handles a request while `_schemas` does not exist. Only a write creates the topic.
    async fn handle_without_topic(&self, raw_request: &RawRequest, caller: Caller<'_>) -> Result<Response, RetryLater> {
        let empty = LoadedState::new(protocol::Uuid::default(), self.settings(), self.cluster.memory());
        if let Outcome::Respond(response) = self.execute(&empty, raw_request, caller, Access::ReadOnly).await {
            return Ok(response);
        }
        match uncontained(self.cluster.internal_topic(SCHEMAS_TOPIC)).await {
            Ok(_) => Err(RetryLater),
            // Retry: for example, the cluster briefly has no controller, or this broker has not yet seen the new topic.
            Err(code) if code.is_retriable() => Err(RetryLater),
            Err(code) => {
                let reason = format!("The topic _schemas could not be created: {code}");
                Ok(Response::error(500, 50001, &reason))
            }
        }
    }

    async fn try_handle_as_leader(
        &self,
        topic: &Topic,
        partition: &Arc<Partition>,
        raw_request: &RawRequest,
        caller: Caller<'_>,
    ) -> Result<Response, RetryLater> {
        let loaded = self.loaded(topic, Some(partition));
        loaded.catch_up(partition).await?;
        if let Outcome::Respond(mut response) = self.execute(&loaded, raw_request, caller, Access::ReadOnly).await {
            if response.status >= 400 && partition.high_watermark() < partition.log_end_offset() {
                // The error may come from stale state, because a new leader's high watermark may not yet cover the last
                // committed records. Wait for it to reach the log end, then run the request again.
                self.wait_until_committed(partition).await?;
                loaded.catch_up(partition).await?;
                match self.execute(&loaded, raw_request, caller, Access::ReadOnly).await {
                    Outcome::Respond(retried) => response = retried,
                    _ => return Err(RetryLater),
                }
            }
            if raw_request.method != "GET" {
                // The response may rely on a schema that a concurrent request has just registered. That request holds
                // the write lock until its write is committed, so wait for the lock before responding.
                drop(self.write_lock.lock().await);
            }
            return Ok(response);
        }
        if let Err(refusal) = self.cluster.image().check_not_mirrored(topic) {
            return Ok(Response::error(422, 42205, &refusal.message));
        }
        self.handle_write(&loaded, partition, raw_request, caller).await
    }

    /// Handles a request that needs the write lock. A request with several steps takes the lock for each, so that a
    /// large batch does not hold up other writers.
    async fn handle_write(
        &self,
        loaded: &Arc<LoadedState>,
        partition: &Arc<Partition>,
        raw_request: &RawRequest,
        caller: Caller<'_>,
    ) -> Result<Response, RetryLater> {
        let mut progress = Progress::default();
        loop {
            let write_guard = Arc::clone(&self.write_lock).lock_owned().await;
            let leader_epoch = partition.leader_epoch();
            // Wait for the previous leader's last writes to be committed, so that the loaded state includes them.
            self.wait_until_committed(partition).await?;
            loaded.catch_up(partition).await?;
            let next_offset = loaded.next_offset();
            // Reject the write if another Schema Registry is the writer of `_schemas`. If one takes over after this check,
            // there is still no conflict: it appends a record before it handles any write, so this broker's append
            // at `next_offset` fails.
            if let Some(other) = uncontained(self.other_writer()).await? {
                let reason = format!(
                    "The Schema Registry at {other} writes to the same topic; send the request there, or stop it so that \
                 this registry takes over"
                );
                return Ok(Response::error(500, 50003, &reason));
            }
            let (records, response) =
                match self.execute(loaded, raw_request, caller, Access::ReadWrite(take(&mut progress))).await {
                    Outcome::Respond(response) => return Ok(response),
                    Outcome::ForwardToLeader => return Err(RetryLater),
                    Outcome::Write { records, response } => (records, Some(response)),
                    Outcome::WriteStep { records, progress: next } => {
                        progress = next;
                        (records, None)
                    }
                };
            let rejection = self.write(partition, next_offset, leader_epoch, &records, write_guard).await?;
            loaded.catch_up(partition).await?;
            if let Some(response) = rejection.or(response) {
                return Ok(response);
            }
        }
    }

    /// Waits until the whole log is committed.
    async fn wait_until_committed(&self, partition: &Arc<Partition>) -> Result<(), RetryLater> {
        let Some(committed) = partition.until_committed(partition.leader_epoch()) else { return Ok(()) };
        let committed = timeout(REQUEST_TIMEOUT, committed).await;
        committed.ok().and_then(Result::ok).and_then(Result::ok).ok_or(RetryLater)
    }

    /// Appends the records at `next_offset` and waits for them to be committed. Returns `None` on success, or else an
    /// error response.
    async fn write(
        &self,
        partition: &Arc<Partition>,
        next_offset: i64,
        leader_epoch: i32,
        records: &[Record],
        write_guard: OwnedMutexGuard<()>,
    ) -> Result<Option<Response>, RetryLater> {
        let now_ms = self.cluster.partitions().clock().now().wall_ms;
        let mut batch = BatchBuilder::new(0);
        for record in records {
            batch.append(now_ms, Some(&record.key), record.value.as_deref(), &[]);
        }
        let batch: Bytes = batch.build().into();
        // Append in a separate task that owns the write lock, because a client disconnect cancels this future. The lock
        // must be held until the append's result is known, or the next writer would not see these records.
        let log = Arc::clone(partition);
        let appending =
            tokio::spawn(async move { (log.append_internal_at(next_offset, batch, leader_epoch).await, write_guard) });
        let (appended, _write_guard) = appending.await.map_err(|_| RetryLater)?;
        let committed = match appended {
            Ok(committed) => committed,
            Err(AppendError::NotLeader | AppendError::ConcurrentWrite | AppendError::Closed) => return Err(RetryLater),
            Err(AppendError::TooLarge { .. } | AppendError::LargerThanSegment { .. }) => {
                return Ok(Some(Response::schema_too_large()));
            }
            Err(error) => {
                warn!(%partition, %error, "failed to write a schema");
                return Ok(Some(Response::error(500, 50001, &format!("Register operation failed: {error}"))));
            }
        };
        let reason = match timeout(COMMIT_TIMEOUT, committed).await {
            Ok(Ok(Ok(()))) => return Ok(None),
            // Retrying is safe. After a leader change, the retry finds any records that survived. With too few in-sync
            // replicas, nothing was written.
            Ok(Ok(Err(ErrorCode::NOT_LEADER_OR_FOLLOWER | ErrorCode::NOT_ENOUGH_REPLICAS)) | Err(_)) => {
                return Err(RetryLater);
            }
            Ok(Ok(Err(code))) => code,
            Err(_) => ErrorCode::REQUEST_TIMED_OUT,
        };
        Ok(Some(Response::error(500, 50002, &format!("Register operation timed out: {reason}"))))
    }

    /// Forwards a request to the leader. Returns `None` if it is unreachable or no longer the leader.
    async fn forward(
        &self,
        leader: i32,
        raw_request: &RawRequest,
        caller: Caller<'_>,
        forward_timeout: Duration,
    ) -> Option<Response> {
        if leader == NO_LEADER || leader == self.cluster.node_id() {
            return None;
        }
        let mut images = self.cluster.applied_images();
        let current_leader = |image: &Image| image.topic(SCHEMAS_TOPIC)?.partition(0).map(|partition| partition.leader);
        let responded = tokio::select! {
            responded = timeout(forward_timeout, uncontained(self.cluster.forward(leader, caller, raw_request.encode()))) => responded,
            _ = images.wait_for(|image| current_leader(image) != Some(leader)) => return None,
        };
        match responded {
            Ok(Ok(envelope)) if envelope.error_code == ErrorCode::NONE => envelope_codec::decode_response(envelope),
            _ => None,
        }
    }

    async fn execute(
        &self,
        loaded: &LoadedState,
        raw_request: &RawRequest,
        caller: Caller<'_>,
        access: Access,
    ) -> Outcome {
        self.work_queues.run(loaded, raw_request, || self.execute_blocking(loaded, raw_request, caller, access)).await
    }

    fn execute_blocking(
        &self,
        loaded: &LoadedState,
        raw_request: &RawRequest,
        caller: Caller<'_>,
        access: Access,
    ) -> Outcome {
        if registry::changes_mode(&raw_request.as_request(None)) && !self.cluster.config().is_registry_mode_mutable() {
            let reason = "Mode changes are not allowed: ottla.registry.mode.mutability is false";
            return Outcome::Respond(Response::error(422, 42205, reason));
        }
        if self.cluster.image().metadata_version() < ASSOCIATIONS_VERSION
            && registry::writes_associations(&raw_request.as_request(None))
        {
            let reason = "Associations can be created only after the upgrade is finalized. Run `kafka-features upgrade \
                          --release-version 4.4` first.";
            return Outcome::Respond(Response::error(422, 42205, reason));
        }
        let write_progress = match access {
            Access::ReadOnly => None,
            Access::ReadWrite(progress) => Some(progress),
        };
        let authorizer = self.cluster.access_control();
        let registry = loaded.registry();
        let handle = |request: &registry::Request<'_>| {
            limits::handle(&registry, request, write_progress, &loaded.account, self.cluster.memory())
        };
        if authorizer.is_disabled() {
            return handle(&raw_request.as_request(None));
        }
        let may_read = |subject: &str| {
            authorizer.authorize_quietly(
                caller,
                state::acl::Operation::Describe,
                state::acl::Resource::topic(permissions::subject_topic(subject)),
            )
        };
        let request = raw_request.as_request(Some(&may_read));
        if registry
            .required_permissions(&request)
            .iter()
            .all(|permission| permissions::is_authorized(authorizer, caller, permission))
        {
            return handle(&request);
        }
        let principal = caller.principal.as_str();
        Outcome::Respond(Response::error(
            403,
            40301,
            &format!("{principal} is not authorized to perform this operation"),
        ))
    }

    /// Whether the schema is registered for the topic's keys or values in the local state, which may lag behind the leader.
    async fn is_registered(&self, topic_name: &str, part: &str, id: SchemaId) -> bool {
        let image = self.cluster.image();
        let Some(topic) = image.topic(SCHEMAS_TOPIC) else { return false };
        let Some(partition) = self.cluster.partitions().get_open(topic.id, 0) else { return false };
        let loaded = self.loaded(topic, Some(&partition));
        loaded.catch_up(&partition).await.is_ok() && loaded.registry().is_registered_for_topic(topic_name, part, id)
    }

    /// Returns the current schemas, or `None` if this broker has no readable replica of `_schemas`.
    pub fn schemas(&self) -> BoxFuture<'_, Option<SchemaLookup>> {
        Box::pin(async move {
            let image = self.cluster.image();
            let topic = image.topic(SCHEMAS_TOPIC)?;
            let partitions = self.cluster.partitions();
            let partition = partitions.leader_by_id(topic.id, 0).ok().or_else(|| partitions.get_open(topic.id, 0))?;
            let loaded = self.loaded(topic, Some(&partition));
            loaded.catch_up(&partition).await.ok()?;
            Some(SchemaLookup(loaded))
        })
    }

    /// Returns the registry state loaded from `topic`. The state is reset if the topic was recreated, its log was
    /// truncated, or a panic left the state inconsistent.
    fn loaded(&self, topic: &Topic, partition: Option<&Arc<Partition>>) -> Arc<LoadedState> {
        let mut loaded = lock(&self.loaded);
        let is_valid = |old: &&Arc<LoadedState>| {
            old.topic_id == topic.id
                && !old.is_poisoned()
                && !partition.is_some_and(|partition| old.is_ahead_of(partition))
        };
        if let Some(loaded) = loaded.as_ref().filter(is_valid) {
            return Arc::clone(loaded);
        }
        Arc::clone(loaded.insert(LoadedState::new(topic.id, self.settings(), self.cluster.memory())))
    }

    fn settings(&self) -> Settings {
        let cluster_id = self.cluster.quorum().cluster_id().to_owned();
        Settings { cluster_id, compatibility: self.cluster.config().schema_compatibility() }
    }
}
