//! The Schema Registry on this broker. The crate `registry` has its rules; here is where its topic is read and written.
//!
//! Nothing runs and nothing is kept until somebody asks. Then `_schemas` is read to its end, and before each answer what has
//! come since. The broker that leads the topic's one partition writes, a request after the other, so that no id is given
//! twice. The others answer what can never change, hand everything else on to it, and answer what they know while there is
//! nobody to hand it on to.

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

/// For how long a request waits for somebody who can answer it: longer than others need to take over from a dead leader.
const PATIENCE: Duration = Duration::from_secs(10);
/// Before it looks again, unless the cluster changes sooner.
const PAUSE: Duration = Duration::from_millis(100);
/// Batches whose records are looked at for their schemas at a time.
const UNPACKED_MAX: usize = 2;
/// How long a record may take to be on all replicas.
const COMMIT_TIMEOUT: Duration = Duration::from_secs(30);

/// The registry of the cluster, as this broker has it.
pub(crate) struct SchemaRegistry {
    cluster: Arc<Cluster>,
    groups: Arc<Groups>,
    known: std::sync::Mutex<Option<Arc<Known>>>,
    /// Whoever writes has seen all that was written.
    writing: Arc<Mutex<()>>,
    /// For looking into batches.
    unpacking: Semaphore,
    workers: Workers,
}

/// What there is by now, for whoever reads many records.
pub(crate) struct Schemas(Arc<Known>);

impl Schemas {
    /// The schema that a record names.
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
        self.0.registry().rights(&asked.request(None)).iter().all(|right| rights::has(access, caller, right))
    }
}

/// Nobody can answer now; who looks again finds somebody.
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

    /// Answers a client.
    pub(crate) async fn answer(&self, asked: &Asked, caller: Caller<'_>) -> Response {
        let mut images = self.cluster.followed();
        let answered = async {
            loop {
                images.mark_unchanged();
                if let Ok(response) = self.look(asked, caller).await {
                    return response;
                }
                // If nothing changes it is looked all the same.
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
            if let Outcome::Answer(response) = self.ask(&known, asked, caller, false).await {
                if response.status == 200 && asked.is_about_an_id() {
                    return Ok(response);
                }
                here = Some(response);
            }
        }
        let leader = topic.partition(0).map_or(NO_LEADER, |partition| partition.leader);
        let patience = if here.is_some() { PATIENCE / 4 } else { PATIENCE };
        let there = self.hand_on(leader, asked, caller, patience).await;
        // What is missing here may be there.
        there.or(here.filter(|response| response.status < 400)).ok_or(NotNow)
    }

    /// Answers what another broker has handed on, or was asked here, if this broker leads.
    ///
    /// # Errors
    /// `NOT_LEADER_OR_FOLLOWER`: the other one looks again.
    pub(crate) async fn answer_as_leader(&self, asked: &Asked, caller: Caller<'_>) -> Result<Response, ErrorCode> {
        let image = self.cluster.image();
        let topic = image.topic(SCHEMAS_TOPIC).ok_or(ErrorCode::NOT_LEADER_OR_FOLLOWER)?;
        let partition = self.cluster.partitions().leader_by_id(topic.id, 0)?;
        let answered = timeout(PATIENCE, self.lead(topic, &partition, asked, caller)).await;
        answered.map_err(|_| ErrorCode::REQUEST_TIMED_OUT)?.map_err(|NotNow| ErrorCode::NOT_LEADER_OR_FOLLOWER)
    }

    /// There is no topic yet, and there need not be one for whoever only reads.
    async fn begin(&self, asked: &Asked, caller: Caller<'_>) -> Result<Response, NotNow> {
        let nothing = Known::new(protocol::Uuid::default(), self.settings(), self.cluster.memory());
        if let Outcome::Answer(response) = self.ask(&nothing, asked, caller, false).await {
            return Ok(response);
        }
        match uncontained(self.cluster.internal_topic(SCHEMAS_TOPIC)).await {
            Ok(_) => Err(NotNow),
            // The cluster has no controller for a moment, or this broker has not heard of the topic yet.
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
        if let Outcome::Answer(mut response) = self.ask(&known, asked, caller, false).await {
            if response.status >= 400 && partition.high_watermark() < partition.log_end_offset() {
                // A new leader does not know yet that the last records are committed.
                self.settle(partition).await?;
                known.catch_up(partition).await?;
                match self.ask(&known, asked, caller, false).await {
                    Outcome::Answer(settled) => response = settled,
                    _ => return Err(NotNow),
                }
            }
            if asked.method != "GET" {
                // It may be known and not safe yet: somebody else has just registered it.
                drop(self.writing.lock().await);
            }
            return Ok(response);
        }
        let turn = Arc::clone(&self.writing).lock_owned().await;
        let leader_epoch = partition.leader_epoch();
        // What the leader before wrote last counts too.
        self.settle(partition).await?;
        known.catch_up(partition).await?;
        let next_offset = known.next_offset();
        // Whoever else begins to write after this writes a record before he decides anything, and `next_offset` is taken.
        if let Some(other) = uncontained(self.other_writer()).await? {
            let why = format!(
                "The Schema Registry at {other} writes to the same topic; send the request there, or stop it so that \
                 this registry takes over"
            );
            return Ok(Response::error(500, 50003, &why));
        }
        match self.ask(&known, asked, caller, true).await {
            Outcome::Answer(response) => Ok(response),
            Outcome::Leader => Err(NotNow),
            Outcome::Write { records, answer } => {
                let refused = self.write(partition, (next_offset, leader_epoch), &records, turn).await?;
                known.catch_up(partition).await?;
                Ok(refused.unwrap_or(answer))
            }
        }
    }

    /// Waits until all that the log has is committed.
    async fn settle(&self, partition: &Arc<Partition>) -> Result<(), NotNow> {
        let Some(committed) = partition.until_committed(partition.leader_epoch()) else { return Ok(()) };
        let committed = timeout(PATIENCE, committed).await;
        committed.ok().and_then(Result::ok).and_then(Result::ok).ok_or(NotNow)
    }

    /// Writes what was decided, and waits until it is committed. Answers what the client is told if it is not.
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
        // Whoever asked may leave. The turn is over when it is known what the log has, or the next one would decide without it.
        let log = Arc::clone(partition);
        let appending =
            tokio::spawn(async move { (log.append_internal_at(next_offset, batch, leader_epoch).await, turn) });
        let (appended, _turn) = appending.await.map_err(|_| NotNow)?;
        let committed = match appended {
            Ok(committed) => committed,
            Err(AppendError::NotLeader | AppendError::WrittenSince | AppendError::Closed) => return Err(NotNow),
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
            // Another leads, and whoever asks again finds what was kept; or others have to come back first, and nothing was written.
            Ok(Ok(Err(ErrorCode::NOT_LEADER_OR_FOLLOWER | ErrorCode::NOT_ENOUGH_REPLICAS)) | Err(_)) => {
                return Err(NotNow);
            }
            Ok(Ok(Err(code))) => code,
            Err(_) => ErrorCode::REQUEST_TIMED_OUT,
        };
        Ok(Some(Response::error(500, 50002, &format!("Register operation timed out: {why}"))))
    }

    /// Asks the broker that leads. Nothing if it cannot be reached, or does not lead any more.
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
            return Outcome::Answer(Response::error(422, 42205, why));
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
        if registry.rights(&request).iter().all(|right| rights::has(access, caller, right)) {
            return handle(&request);
        }
        let who = caller.principal.as_str();
        Outcome::Answer(Response::error(403, 40301, &format!("{who} is not authorized to perform this operation")))
    }

    /// Whether this broker knows that a subject has a schema. It may be so and not be known here yet.
    async fn is_registered(&self, subject: &str, id: SchemaId) -> bool {
        let image = self.cluster.image();
        let Some(topic) = image.topic(SCHEMAS_TOPIC) else { return false };
        let Some(partition) = self.cluster.partitions().open_by_id(topic.id, 0) else { return false };
        let known = self.known(topic, Some(&partition));
        known.catch_up(&partition).await.is_ok() && known.registry().is_registered(subject, id)
    }

    /// The schemas that records name; nothing if this broker has no copy of their topic.
    pub(crate) async fn schemas(&self) -> Option<Schemas> {
        let image = self.cluster.image();
        let topic = image.topic(SCHEMAS_TOPIC)?;
        let partitions = self.cluster.partitions();
        let partition = partitions.leader_by_id(topic.id, 0).ok().or_else(|| partitions.open_by_id(topic.id, 0))?;
        let known = self.known(topic, Some(&partition));
        known.catch_up(&partition).await.ok()?;
        Some(Schemas(known))
    }

    /// What this broker knows of a topic, which may be another one than before.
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
