//! Hosts the Schema Registry. The `registry` crate implements its logic; this module reads and writes the `_schemas`
//! topic.
//!
//! No state is loaded until the first request. The topic is then read to its end, and new records are applied before
//! each response. Only the leader of the topic's single partition writes, one request at a time, so that no id is
//! issued twice. Other brokers answer immutable lookups locally and forward everything else to the leader. If the
//! leader is unavailable, they answer reads from their local state.

mod asked;
mod known;
mod limits;
mod others;
mod rights;
mod validation;
mod workers;

use std::sync::Arc;
use std::time::Duration;

use bytes::Bytes;
use protocol::ErrorCode;
use protocol::records::BatchBuilder;
use registry::{Outcome, Record, Response, Settings};
use schemas::Schema;
use schemas::framing::SchemaId;
use state::cluster::{Image, NO_LEADER, SCHEMAS_TOPIC, Topic};
use storage::AppendError;
use tokio::sync::{Mutex, OwnedMutexGuard, Semaphore};
use tokio::time::timeout;
use tracing::warn;

use crate::access::{Access, Caller};
use crate::cluster::Cluster;
use crate::coordinator::Groups;
use crate::error::PartitionError;
use crate::mutex::lock;
use crate::panics::uncontained;
use crate::partition::Partition;
use known::Known;
use workers::Workers;

pub(crate) use asked::{Asked, response_data};
pub(crate) use workers::internal_error;

/// How long a request waits for a broker that can handle it. This is longer than a leader failover.
const PATIENCE: Duration = Duration::from_secs(10);
/// The backoff between attempts. A metadata change ends it early.
const PAUSE: Duration = Duration::from_millis(100);
/// The maximum number of batches decompressed concurrently for validation.
const UNPACKED_MAX: usize = 2;
/// The timeout for a write to be committed.
const COMMIT_TIMEOUT: Duration = Duration::from_secs(30);

/// This broker's instance of the cluster's Schema Registry.
pub(crate) struct SchemaRegistry {
    cluster: Arc<Cluster>,
    groups: Arc<Groups>,
    known: std::sync::Mutex<Option<Arc<Known>>>,
    /// Serializes writes, so that each writer sees all earlier writes.
    writing: Arc<Mutex<()>>,
    /// Limits concurrent batch decompression.
    unpacking: Semaphore,
    workers: Workers,
}

/// A handle to the loaded schemas, for decoding many records.
pub(crate) struct Schemas(Arc<Known>);

impl Schemas {
    /// Looks up a schema by id.
    pub(crate) fn get(&self, id: SchemaId) -> Option<Arc<Schema>> {
        self.0.registry().schema(id)
    }

    /// Whether the caller may read that schema, as it would over the registry's API.
    pub(crate) fn may_read(&self, id: SchemaId, access: &Access, caller: Caller<'_>) -> bool {
        if access.is_open() {
            return true;
        }
        let path = match id {
            SchemaId::Number(number) => format!("/schemas/ids/{number}"),
            SchemaId::Guid(_) => format!("/schemas/guids/{id}"),
        };
        let asked = Asked::get(path);
        self.0
            .registry()
            .required_permissions(&asked.request(None))
            .iter()
            .all(|right| rights::has(access, caller, right))
    }
}

/// The request cannot be handled now and should be retried.
struct NotNow;

impl From<PartitionError> for NotNow {
    fn from(error: PartitionError) -> NotNow {
        if !matches!(error, PartitionError::Closed) {
            warn!(%error, "failed to read the _schemas topic");
        }
        NotNow
    }
}

impl SchemaRegistry {
    pub(crate) fn new(cluster: Arc<Cluster>, groups: Arc<Groups>) -> SchemaRegistry {
        SchemaRegistry {
            cluster,
            groups,
            known: std::sync::Mutex::default(),
            writing: Arc::default(),
            unpacking: Semaphore::new(UNPACKED_MAX),
            workers: Workers::new(),
        }
    }

    /// Whether a request for `path` is expected to have a large response.
    pub(crate) fn has_large_response(&self, path: &str) -> bool {
        self.workers.has_large_response(path)
    }

    /// Handles a client's request, retrying until `PATIENCE` elapses.
    pub(crate) async fn answer(&self, asked: &Asked, caller: Caller<'_>) -> Response {
        let mut images = self.cluster.followed();
        let answered = async {
            loop {
                images.mark_unchanged();
                if let Ok(response) = self.look(asked, caller).await {
                    return response;
                }
                // Retry after the backoff even if the metadata has not changed.
                let _ = timeout(PAUSE, images.changed()).await;
            }
        };
        let nobody = |_| {
            let why = "The _schemas topic has no leader, its leader is unreachable, or it has too few in-sync replicas";
            Response::error(500, 50004, why)
        };
        timeout(PATIENCE, answered).await.unwrap_or_else(nobody)
    }

    async fn look(&self, asked: &Asked, caller: Caller<'_>) -> Result<Response, NotNow> {
        let image = self.cluster.image();
        let Some(topic) = image.topic(SCHEMAS_TOPIC) else { return self.begin(asked, caller).await };
        if let Ok(partition) = self.cluster.partitions().leader_by_id(topic.id, 0) {
            return self.lead(topic, &partition, asked, caller).await;
        }
        let mut here = None;
        if let Some(replica) = self.cluster.partitions().open_by_id(topic.id, 0) {
            let known = self.known(topic, Some(&replica));
            known.catch_up(&replica).await?;
            if let Outcome::Respond(response) = self.ask(&known, asked, caller, false).await {
                if response.status == 200 && asked.is_about_an_id() {
                    return Ok(response);
                }
                here = Some(response);
            }
        }
        let leader = topic.partition(0).map_or(NO_LEADER, |partition| partition.leader);
        let patience = if here.is_some() { PATIENCE / 4 } else { PATIENCE };
        let there = self.hand_on(leader, asked, caller, patience).await;
        // A local error is not final: the leader may have what this replica lacks.
        there.or(here.filter(|response| response.status < 400)).ok_or(NotNow)
    }

    /// Handles a forwarded or local request as the leader of `_schemas`.
    ///
    /// # Errors
    /// `NOT_LEADER_OR_FOLLOWER` if the caller should retry, or `REQUEST_TIMED_OUT`.
    pub(crate) async fn answer_as_leader(&self, asked: &Asked, caller: Caller<'_>) -> Result<Response, ErrorCode> {
        let image = self.cluster.image();
        let topic = image.topic(SCHEMAS_TOPIC).ok_or(ErrorCode::NOT_LEADER_OR_FOLLOWER)?;
        let partition = self.cluster.partitions().leader_by_id(topic.id, 0)?;
        let answered = timeout(PATIENCE, self.lead(topic, &partition, asked, caller)).await;
        answered.map_err(|_| ErrorCode::REQUEST_TIMED_OUT)?.map_err(|NotNow| ErrorCode::NOT_LEADER_OR_FOLLOWER)
    }

    /// Handles a request while `_schemas` does not exist. Only a write creates the topic.
    async fn begin(&self, asked: &Asked, caller: Caller<'_>) -> Result<Response, NotNow> {
        let nothing = Known::new(protocol::Uuid::default(), self.settings(), self.cluster.memory());
        if let Outcome::Respond(response) = self.ask(&nothing, asked, caller, false).await {
            return Ok(response);
        }
        match uncontained(self.cluster.internal_topic(SCHEMAS_TOPIC)).await {
            Ok(_) => Err(NotNow),
            // The cluster briefly has no controller, or this broker has not yet seen the topic.
            Err(code) if code.is_retriable() => Err(NotNow),
            Err(code) => {
                let why = format!("The topic _schemas could not be created: {code}");
                Ok(Response::error(500, 50001, &why))
            }
        }
    }

    async fn lead(
        &self,
        topic: &Topic,
        partition: &Arc<Partition>,
        asked: &Asked,
        caller: Caller<'_>,
    ) -> Result<Response, NotNow> {
        let known = self.known(topic, Some(partition));
        known.catch_up(partition).await?;
        if let Outcome::Respond(mut response) = self.ask(&known, asked, caller, false).await {
            if response.status >= 400 && partition.high_watermark() < partition.log_end_offset() {
                // A new leader's high watermark may not yet cover the last committed records.
                self.settle(partition).await?;
                known.catch_up(partition).await?;
                match self.ask(&known, asked, caller, false).await {
                    Outcome::Respond(settled) => response = settled,
                    _ => return Err(NotNow),
                }
            }
            if asked.method != "GET" {
                // A concurrent request may have just registered the schema. Wait until its write is committed.
                drop(self.writing.lock().await);
            }
            return Ok(response);
        }
        let turn = Arc::clone(&self.writing).lock_owned().await;
        let leader_epoch = partition.leader_epoch();
        // Include the previous leader's last writes.
        self.settle(partition).await?;
        known.catch_up(partition).await?;
        let next_offset = known.next_offset();
        // A registry that becomes the writer after this check writes a record before it decides anything, so the
        // append at `next_offset` then fails.
        if let Some(other) = uncontained(self.other_writer()).await? {
            let why = format!(
                "The Schema Registry at {other} writes to the same topic; send the request there, or stop it so that \
                 this registry takes over"
            );
            return Ok(Response::error(500, 50003, &why));
        }
        match self.ask(&known, asked, caller, true).await {
            Outcome::Respond(response) => Ok(response),
            Outcome::ForwardToLeader => Err(NotNow),
            Outcome::Write { records, response: answer } => {
                let refused = self.write(partition, (next_offset, leader_epoch), &records, turn).await?;
                known.catch_up(partition).await?;
                Ok(refused.unwrap_or(answer))
            }
        }
    }

    /// Waits until the whole log is committed.
    async fn settle(&self, partition: &Arc<Partition>) -> Result<(), NotNow> {
        let Some(committed) = partition.until_committed(partition.leader_epoch()) else { return Ok(()) };
        let committed = timeout(PATIENCE, committed).await;
        committed.ok().and_then(Result::ok).and_then(Result::ok).ok_or(NotNow)
    }

    /// Appends the records at `next_offset` and waits for them to be committed. Returns `None` on success, or else an
    /// error response.
    async fn write(
        &self,
        partition: &Arc<Partition>,
        (next_offset, leader_epoch): (i64, i32),
        records: &[Record],
        turn: OwnedMutexGuard<()>,
    ) -> Result<Option<Response>, NotNow> {
        let now_ms = self.cluster.partitions().clock().now().wall_ms;
        let mut batch = BatchBuilder::new(0);
        for record in records {
            batch.append(now_ms, Some(&record.key), record.value.as_deref(), &[]);
        }
        let batch: Bytes = batch.build().into();
        // The client may disconnect and cancel this future. The write lock must be held until the append's result is
        // known, or the next writer would not see these records.
        let log = Arc::clone(partition);
        let appending =
            tokio::spawn(async move { (log.append_internal_at(next_offset, batch, leader_epoch).await, turn) });
        let (appended, _turn) = appending.await.map_err(|_| NotNow)?;
        let committed = match appended {
            Ok(committed) => committed,
            Err(AppendError::NotLeader | AppendError::ConcurrentWrite | AppendError::Closed) => return Err(NotNow),
            Err(AppendError::TooLarge { .. } | AppendError::LargerThanSegment { .. }) => {
                return Ok(Some(Response::schema_too_large()));
            }
            Err(error) => {
                warn!(%partition, %error, "failed to write a schema");
                return Ok(Some(Response::error(500, 50001, &format!("Register operation failed: {error}"))));
            }
        };
        let why = match timeout(COMMIT_TIMEOUT, committed).await {
            Ok(Ok(Ok(()))) => return Ok(None),
            // Retry. After a leader change, the retry finds any records that survived. With too few in-sync replicas,
            // nothing was written.
            Ok(Ok(Err(ErrorCode::NOT_LEADER_OR_FOLLOWER | ErrorCode::NOT_ENOUGH_REPLICAS)) | Err(_)) => {
                return Err(NotNow);
            }
            Ok(Ok(Err(code))) => code,
            Err(_) => ErrorCode::REQUEST_TIMED_OUT,
        };
        Ok(Some(Response::error(500, 50002, &format!("Register operation timed out: {why}"))))
    }

    /// Forwards a request to the leader. Returns `None` if it is unreachable or no longer the leader.
    async fn hand_on(&self, leader: i32, asked: &Asked, caller: Caller<'_>, patience: Duration) -> Option<Response> {
        if leader == NO_LEADER || leader == self.cluster.node_id() {
            return None;
        }
        let mut images = self.cluster.followed();
        let leads = |image: &Image| image.topic(SCHEMAS_TOPIC)?.partition(0).map(|partition| partition.leader);
        let answered = tokio::select! {
            answered = timeout(patience, uncontained(self.cluster.hand_on(leader, caller, asked.written()))) => answered,
            _ = images.wait_for(|image| leads(image) != Some(leader)) => return None,
        };
        match answered {
            Ok(Ok(answer)) if answer.error_code == ErrorCode::NONE => asked::response_of(answer),
            _ => None,
        }
    }

    async fn ask(&self, known: &Known, asked: &Asked, caller: Caller<'_>, leads: bool) -> Outcome {
        self.workers.run(known, asked, || self.ask_here(known, asked, caller, leads)).await
    }

    fn ask_here(&self, known: &Known, asked: &Asked, caller: Caller<'_>, leads: bool) -> Outcome {
        if registry::changes_mode(&asked.request(None)) && !self.cluster.config().is_registry_mode_mutable() {
            let why = "Mode changes are not allowed: ottla.registry.mode.mutability is false";
            return Outcome::Respond(Response::error(422, 42205, why));
        }
        let access = self.cluster.access();
        let registry = known.registry();
        let handle = |request: &registry::Request<'_>| {
            limits::handle(&registry, request, leads, &known.account, self.cluster.memory())
        };
        if access.is_open() {
            return handle(&asked.request(None));
        }
        let may_read = |subject: &str| {
            access.may_see(
                caller,
                state::acl::Operation::Describe,
                state::acl::Resource::topic(rights::topic_of(subject)),
            )
        };
        let request = asked.request(Some(&may_read));
        if registry.required_permissions(&request).iter().all(|right| rights::has(access, caller, right)) {
            return handle(&request);
        }
        let who = caller.principal.as_str();
        Outcome::Respond(Response::error(403, 40301, &format!("{who} is not authorized to perform this operation")))
    }

    /// Whether the schema is registered under `subject` in the local state, which may lag behind the leader.
    async fn is_registered(&self, subject: &str, id: SchemaId) -> bool {
        let image = self.cluster.image();
        let Some(topic) = image.topic(SCHEMAS_TOPIC) else { return false };
        let Some(partition) = self.cluster.partitions().open_by_id(topic.id, 0) else { return false };
        let known = self.known(topic, Some(&partition));
        known.catch_up(&partition).await.is_ok() && known.registry().is_registered(subject, id)
    }

    /// Returns the current schemas, or `None` if this broker has no readable replica of `_schemas`.
    pub(crate) async fn schemas(&self) -> Option<Schemas> {
        let image = self.cluster.image();
        let topic = image.topic(SCHEMAS_TOPIC)?;
        let partitions = self.cluster.partitions();
        let partition = partitions.leader_by_id(topic.id, 0).ok().or_else(|| partitions.open_by_id(topic.id, 0))?;
        let known = self.known(topic, Some(&partition));
        known.catch_up(&partition).await.ok()?;
        Some(Schemas(known))
    }

    /// Returns the state for `topic`. It is reset if the topic was recreated, the log was truncated, or a panic broke
    /// it.
    fn known(&self, topic: &Topic, partition: Option<&Arc<Partition>>) -> Arc<Known> {
        let mut known = lock(&self.known);
        let is_good = |old: &&Arc<Known>| {
            old.topic_id == topic.id
                && !old.is_broken()
                && !partition.is_some_and(|partition| old.is_ahead_of(partition))
        };
        if let Some(known) = known.as_ref().filter(is_good) {
            return Arc::clone(known);
        }
        Arc::clone(known.insert(Known::new(topic.id, self.settings(), self.cluster.memory())))
    }

    fn settings(&self) -> Settings {
        let cluster_id = self.cluster.quorum().cluster_id().to_owned();
        Settings { cluster_id, compatibility: self.cluster.config().schema_compatibility() }
    }
}
