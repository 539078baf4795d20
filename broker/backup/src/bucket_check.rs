//! Checks that a broker's bucket is the cluster's before the broker uploads to it.
//!
//! A broker with another bucket, a copy of the right one, or another key would commit slices that no other can read, and
//! the replicas would then evict those records. One without a key would upload plaintext.

use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Duration;

use archive::{ArchiveError, Document, PointKey, shared_key};
use bucket::ErrorKind;
use cluster::{Cluster, new_id};
use futures_util::future::join_all;
use partition::remote::RemoteStorage;
use protocol::{ErrorCode, Uuid};
use tokio::sync::Mutex;
use tokio::time::Instant;

use super::error::BackupError;
use super::peers::{active_brokers, send_to_peer};
use super::step::{Request, Response};
use super::tiered_topics::find_tiered_topic;

/// How long a refusal stands before the bucket is checked again.
const REFUSAL_DURATION: Duration = Duration::from_secs(5);

pub(super) struct BucketCheck {
    cluster: Arc<Cluster>,
    remote: Arc<RemoteStorage>,
    verdict: Mutex<Verdict>,
    /// Set when this broker may not see what the others do, which makes it check again.
    is_disputed: AtomicBool,
}

#[derive(Default)]
struct Verdict {
    generation: String,
    refusal: Option<(String, Instant)>,
}

impl BucketCheck {
    pub(super) fn new(cluster: &Arc<Cluster>, remote: &Arc<RemoteStorage>) -> BucketCheck {
        let (cluster, remote) = (Arc::clone(cluster), Arc::clone(remote));
        BucketCheck { cluster, remote, verdict: Mutex::default(), is_disputed: AtomicBool::new(false) }
    }

    /// Returns the cluster's generation, once this broker may write to it.
    pub(super) async fn generation(&self) -> Result<String, BackupError> {
        let image = self.cluster.image();
        let state = image.backup().ok_or(ErrorCode::OFFSET_NOT_AVAILABLE)?;
        self.confirm_directory(&state.generation, &[]).await?;
        let (generation, mut verdict) = (state.generation.clone(), self.verdict.lock().await);
        let is_stale = match &verdict.refusal {
            Some((_, at)) => at.elapsed() > REFUSAL_DURATION,
            None => self.is_disputed.swap(false, Ordering::AcqRel),
        };
        if verdict.generation != generation || is_stale {
            *verdict = Verdict::default();
            self.find_generation(&generation).await?;
            let refusal = match self.find_unknown_key(&generation).await? {
                Some(refusal) => Some(refusal),
                None => self.find_other_bucket(&generation, state.last_point_number).await?,
            };
            *verdict = Verdict { generation: generation.clone(), refusal: refusal.map(|text| (text, Instant::now())) };
        }
        verdict.refusal.as_ref().map_or(Ok(generation), |(refusal, _)| Err(BackupError::Failed(refusal.clone())))
    }

    /// Checks that the volume of a directory is mounted, and was when the objects `keys` were written. They would otherwise be
    /// in the mount point, and vanish when the volume returns.
    pub(super) async fn confirm_directory(&self, generation: &str, keys: &[String]) -> Result<(), BackupError> {
        if !self.is_directory() {
            return Ok(());
        }
        self.find_generation(generation).await?;
        self.refuse_outdated_directory().await?;
        for key in keys {
            if !self.exists(key).await? {
                let bucket = self.remote.archive.bucket();
                return Err(BackupError::Failed(format!(
                    "an upload has vanished from {bucket}; keep its volume mounted"
                )));
            }
        }
        Ok(())
    }

    /// Keeps tiered records out of a mount point that is empty, or has an older copy of the backup.
    pub(super) async fn refuse_outdated_directory(&self) -> Result<(), BackupError> {
        if self.find_lost_point().await?.is_none() {
            return Ok(());
        }
        Err(BackupError::Failed(format!(
            "{} lacks the newest restore point, so it takes no tiered records; check that its volume is mounted; if \
             objects were lost or ottla.bucket has changed, run `ottla backup now --full`",
            self.remote.archive.bucket()
        )))
    }

    /// Tells all brokers to use the directory although it lacks the newest restore point.
    pub(super) async fn accept_directory(&self) -> Result<(), BackupError> {
        let Some(key) = self.find_lost_point().await? else { return Ok(()) };
        let mut object = self.remote.archive.writer(key);
        object.push_document(&Document::new(&self.cluster.node_id()));
        Ok(self.remote.archive.put(object).await?)
    }

    /// If a directory lacks the newest restore point and a topic is tiered, returns the key of the object that would accept
    /// the loss. No point refers to that object, so it expires.
    async fn find_lost_point(&self) -> Result<Option<String>, BackupError> {
        let image = self.cluster.image();
        let Some(state) = image.backup().filter(|_| self.is_directory()) else { return Ok(None) };
        let Some(time_ms) = state.newest_point.map(|times| times.completed_ms) else { return Ok(None) };
        let (generation, last_number) = (&state.generation, state.last_point_number);
        // A listing takes long, and the point is usually the last that was begun or the one before.
        for number in [last_number, last_number.saturating_sub(1)] {
            let key = PointKey { generation: generation.clone(), number, time_ms, is_partial: false };
            if self.exists(&key.to_string()).await? {
                return Ok(None);
            }
        }
        let acceptance = shared_key(generation, 0, Uuid(i128::from(time_ms).to_be_bytes()));
        if find_tiered_topic(&self.cluster, |_| true).is_none() {
            return Ok(None);
        } else if self.exists(&acceptance).await? {
            // Only this broker may have lost the volume, so check again that the others see its objects.
            self.is_disputed.store(true, Ordering::Release);
            return Ok(None);
        }
        // This broker's metadata may lag behind the bucket.
        let is_current = |point: &PointKey| point.time_ms == time_ms || point.number > last_number;
        Ok((!self.remote.archive.points(generation).await?.iter().any(is_current)).then_some(acceptance))
    }

    fn is_directory(&self) -> bool {
        self.cluster.config().backup.bucket.as_deref().and_then(bucket::directory_of).is_some()
    }

    async fn exists(&self, key: &str) -> Result<bool, BackupError> {
        match self.remote.archive.bucket().get(key, 0..1).await {
            Ok(_) => Ok(true),
            Err(error) if error.kind == ErrorKind::NotFound => Ok(false),
            Err(error) => Err(BackupError::Failed(error.to_string())),
        }
    }

    /// Handles [`Request::FindObject`].
    pub(super) async fn find_object(&self, generation: &str, key: &str) -> Result<bool, BackupError> {
        // A broker with a bucket that is plainly wrong uploads nothing, and need not stop the others.
        self.find_generation(generation).await?;
        let is_found = self.exists(key).await.map_err(|error| BackupError::Interrupted(error.to_string()))?;
        self.is_disputed.fetch_or(!is_found, Ordering::AcqRel);
        Ok(is_found)
    }

    async fn find_generation(&self, generation: &str) -> Result<(), BackupError> {
        self.remote.archive.generation(generation).await.map(drop).map_err(|error| match error {
            ArchiveError::Missing { .. } => BackupError::Failed(format!(
                "broker {} cannot find generation {generation} in {}; give all nodes the same bucket, and with file:// a \
                 directory that they share and that is mounted",
                self.cluster.node_id(),
                self.remote.archive.bucket()
            )),
            error => error.into(),
        })
    }

    /// Describes the key that this broker lacks for the newest restore point, if it lacks one.
    async fn find_unknown_key(&self, generation: &str) -> Result<Option<String>, BackupError> {
        let Some(newest) = self.remote.archive.points(generation).await?.pop() else { return Ok(None) };
        match self.remote.archive.point(&newest.to_string()).await {
            Err(error @ ArchiveError::UnknownKey { .. }) => {
                Ok(Some(format!("broker {}: {error}", self.cluster.node_id())))
            }
            Err(error) if !error.is_damage() => Err(error.into()),
            Ok(_) | Err(_) => Ok(None),
        }
    }

    /// Writes an object, and describes a broker that cannot find it, if there is one.
    async fn find_other_bucket(&self, generation: &str, point_number: u64) -> Result<Option<String>, BackupError> {
        let (archive, node_id) = (&self.remote.archive, self.cluster.node_id());
        let mut others = active_brokers(&self.cluster.image());
        others.retain(|id| *id != node_id);
        if others.is_empty() {
            return Ok(None);
        }
        let key = shared_key(generation, point_number, new_id()?);
        let mut object = archive.writer(key.clone());
        object.push_document(&Document::new(&node_id));
        let request = Request::FindObject { generation: generation.to_owned(), key };
        let find = join_all(others.iter().map(|id| send_to_peer(&self.cluster, *id, &request)));
        let responses = archive.with_test_object(object, find).await?;
        for (id, response) in others.into_iter().zip(responses) {
            match response {
                Ok(Response::Found(false)) => {
                    return Ok(Some(format!(
                        "broker {id} does not see what broker {node_id} writes to {}, so one of them uses a copy of the \
                         backup; give all nodes the same bucket",
                        archive.bucket()
                    )));
                }
                Err(error @ BackupError::Interrupted(_)) => return Err(error),
                // The broker reports its own problem with the bucket.
                Ok(_) | Err(_) => {}
            }
        }
        Ok(None)
    }
}
