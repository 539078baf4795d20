//! Checks that a broker's bucket is the cluster's before the broker uploads to it.
//!
//! A broker with another bucket, a copy of the right one, or another key would commit slices that no other can read, and
//! the replicas would then evict those records. One without a key would upload plaintext.

use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Duration;

use archive::{ArchiveError, Document, shared_key};
use bucket::ErrorKind;
use futures_util::future::join_all;
use protocol::ErrorCode;
use tokio::sync::Mutex;
use tokio::time::Instant;

use super::error::BackupError;
use super::peers::{active_brokers, send_to_peer};
use super::step::{Request, Response};
use crate::cluster::{Cluster, new_id};
use crate::remote::RemoteStorage;

/// How long a refusal stands before the bucket is checked again.
const REFUSAL_DURATION: Duration = Duration::from_secs(5);

pub(super) struct BucketCheck {
    cluster: Arc<Cluster>,
    remote: Arc<RemoteStorage>,
    verdict: Mutex<Verdict>,
    /// Set when another broker's object is missing here, which makes this broker check again too.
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

    /// Checks after an upload to a directory that its volume is still mounted. The objects would otherwise be in the mount
    /// point, and vanish when the volume returns.
    pub(super) async fn confirm_directory(&self, generation: &str) -> Result<(), BackupError> {
        let is_directory = self.cluster.config().backup.bucket.as_deref().and_then(bucket::directory_of).is_some();
        if is_directory { self.find_generation(generation).await } else { Ok(()) }
    }

    /// Handles [`Request::FindObject`].
    pub(super) async fn find_object(&self, generation: &str, key: &str) -> Result<bool, BackupError> {
        // A broker with a bucket that is plainly wrong uploads nothing, and need not stop the others.
        self.find_generation(generation).await?;
        match self.remote.archive.bucket().get(key, 0..1).await {
            Ok(_) => Ok(true),
            Err(error) if error.kind == ErrorKind::NotFound => {
                self.is_disputed.store(true, Ordering::Release);
                Ok(false)
            }
            Err(error) => Err(BackupError::Interrupted(error.to_string())),
        }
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
                // The broker runs an earlier release, or reports its own problem with the bucket.
                Ok(_) | Err(_) => {}
            }
        }
        Ok(None)
    }
}
