//! One broker's part in taking a restore point.

use std::collections::HashSet;
use std::sync::Arc;
use std::time::Duration;

use archive::PartitionPoint;
use coordinator_runtime::{CommitPause, TransactionCoordinators};
use partition::Partition;
use protocol::ErrorCode;
use state::cluster::{Image, Topic};
use tokio::sync::Mutex;
use tokio::task::JoinSet;
use tokio::time::{Instant, timeout};

use super::error::BackupError;
use super::slices::Uploader;
use super::step::{Response, Stage, Step};
use super::tails::{PartitionEnd, Tails};

/// How long a step waits for metadata or for the upload before it responds.
const WAIT_MAX: Duration = Duration::from_secs(2);
/// An attempt without a step for this long has lost its coordinator.
const ATTEMPT_TIMEOUT: Duration = Duration::from_secs(30);

pub(super) struct Participant {
    uploader: Arc<Uploader>,
    transactions: Arc<TransactionCoordinators>,
    tails: Arc<Mutex<Tails>>,
    attempt: Mutex<Option<Attempt>>,
}

/// Dropping an attempt resumes commits and compaction, and cancels its upload.
struct Attempt {
    id: String,
    last_step_at: Instant,
    may_be_partial: bool,
    /// Set in a partial point if commits cannot be paused, typically because one waits for an offline partition.
    has_stuck_commit: bool,
    pause: Option<CommitPause>,
    ends: Vec<PartitionEnd>,
    upload: JoinSet<Result<Vec<PartitionPoint>, BackupError>>,
}

/// Whether a topic is an incomplete copy by `ottla backup restore-topic`. Restore points leave such a topic out.
///
/// Only a download by a live broker counts. Otherwise one broker that is down would keep the topic's finished partitions, which
/// accept writes, out of the backup.
pub(super) fn is_incomplete_copy(image: &Image, topic: &Topic) -> bool {
    let is_downloading = |id: &i32| image.is_restoring(topic.id, *id) && image.is_alive(*id);
    topic
        .partitions
        .iter()
        .any(|state| image.awaits_download(topic.id, state) && state.replicas.iter().any(is_downloading))
        && image.topic_restores().any(|(id, restore)| *id == topic.id && restore.source_id != topic.id)
}

impl Participant {
    pub(super) fn new(uploader: &Arc<Uploader>, transactions: &Arc<TransactionCoordinators>) -> Participant {
        let (uploader, transactions) = (Arc::clone(uploader), Arc::clone(transactions));
        Participant { uploader, transactions, tails: Arc::default(), attempt: Mutex::default() }
    }

    pub(super) fn cancel_abandoned_attempt(&self) {
        if let Ok(mut attempt) = self.attempt.try_lock() {
            attempt.take_if(|attempt| attempt.last_step_at.elapsed() > ATTEMPT_TIMEOUT);
        }
    }

    pub(super) async fn execute(
        &self,
        id: &str,
        metadata_index: u64,
        step: Step,
        may_be_partial: bool,
    ) -> Result<Response, BackupError> {
        let mut current = self.attempt.lock().await;
        if matches!(step, Step::Prepare) {
            let (id, last_step_at, ends, upload) = (id.to_owned(), Instant::now(), Vec::new(), JoinSet::new());
            *current =
                Some(Attempt { id, last_step_at, may_be_partial, has_stuck_commit: false, pause: None, ends, upload });
        }
        let mut attempt =
            current.take_if(|attempt| attempt.id == id).ok_or_else(|| self.interrupted("restarted the attempt"))?;
        let cluster = &self.uploader.cluster;
        if !matches!(step, Step::Cancel) && cluster.applied_images().borrow().applied_index() < metadata_index {
            let mut images = cluster.applied_images();
            let applied =
                timeout(WAIT_MAX, images.wait_for(|image| image.applied_index() >= metadata_index)).await.map(drop);
            applied.map_err(|_| self.interrupted("has outdated metadata"))?;
        }
        let response = self.run_step(&mut attempt, step).await?;
        if !matches!((step, &response), (Step::Cancel, _) | (_, Response::Uploaded(_))) {
            *current = Some(Attempt { last_step_at: Instant::now(), ..attempt });
        }
        Ok(response)
    }

    async fn run_step(&self, attempt: &mut Attempt, step: Step) -> Result<Response, BackupError> {
        let may_be_partial = attempt.may_be_partial;
        let stuck_commit = |code| match may_be_partial {
            true => Ok(true),
            false => Err(self.interrupted(&format!("cannot complete a transaction ({code}); run `ottla doctor`"))),
        };
        match step {
            Step::Prepare if self.uploader.has_pending_full_check() => return Ok(Response::Pending),
            Step::Prepare => {
                self.prepare_replicas(may_be_partial)?;
                attempt.has_stuck_commit =
                    self.transactions.await_commits().await.map_or_else(stuck_commit, |()| Ok(false))?;
            }
            // Without these ends, the point names the transaction coordinators among what it lacks.
            Step::PauseCommits if attempt.has_stuck_commit => {}
            Step::PauseCommits => {
                let ends = self.note_ends(Stage::Transactions, may_be_partial)?;
                match self.transactions.pause_commits().await {
                    Ok(pause) => (attempt.ends, attempt.pause) = (ends, Some(pause)),
                    Err(code) => attempt.has_stuck_commit = stuck_commit(code)?,
                }
            }
            Step::NoteEnds(stage) => attempt.ends.extend(self.note_ends(stage, may_be_partial)?),
            Step::ResumeCommits => {
                let is_leader = |end: &PartitionEnd| end.partition.leader_epoch() == end.leader_epoch;
                let is_paused = attempt.pause.take().is_some_and(|pause| pause.is_valid());
                if !is_paused && may_be_partial {
                    // The point then lacks the transaction coordinators, which makes it partial.
                    attempt.ends.retain(|end| end.partition.is_backed_up());
                } else if !is_paused {
                    return Err(
                        self.interrupted("timed out while commits were paused; check the disks and the network")
                    );
                }
                if !self.uploader.cluster.partitions().has_lease() || !attempt.ends.iter().all(is_leader) {
                    return Err(self.interrupted("lost a leadership"));
                }
                let noted = attempt.ends.iter().map(|end| (end.partition.id(), end.leader_epoch)).collect();
                attempt.ends.retain(|end| end.partition.is_backed_up());
                return Ok(Response::Noted(noted));
            }
            Step::Upload { point_number } => {
                if attempt.upload.is_empty() {
                    let (uploader, tails, ends) =
                        (Arc::clone(&self.uploader), Arc::clone(&self.tails), std::mem::take(&mut attempt.ends));
                    attempt.upload.spawn(async move {
                        tails.lock().await.upload(&uploader, ends, point_number, may_be_partial).await
                    });
                }
                return match timeout(WAIT_MAX, attempt.upload.join_next()).await {
                    Ok(Some(uploaded)) => Ok(Response::Uploaded(uploaded??)),
                    Ok(None) | Err(_) => Ok(Response::Pending),
                };
            }
            Step::Cancel => {}
        }
        Ok(Response::Done)
    }

    /// Opens the partitions that this broker leads, and tells all its replicas whether the point will include them.
    fn prepare_replicas(&self, may_be_partial: bool) -> Result<(), BackupError> {
        let (cluster, led) = (&self.uploader.cluster, self.led_partitions(None, may_be_partial)?);
        let (image, led): (_, HashSet<_>) =
            (cluster.image(), led.iter().map(|(partition, _)| partition.key()).collect());
        for replica in cluster.partitions().all() {
            let (topic_id, index) = replica.key();
            let leader = image.topic_by_id(topic_id).and_then(|topic| topic.partition(index)).map(|state| state.leader);
            let has_other_leader = leader.is_some_and(|leader| leader != cluster.node_id() && image.is_active(leader));
            replica.on_restore_point_started(has_other_leader || led.contains(&replica.key()));
        }
        Ok(())
    }

    fn note_ends(&self, stage: Stage, may_be_partial: bool) -> Result<Vec<PartitionEnd>, BackupError> {
        let led = self.led_partitions(Some(stage), may_be_partial)?;
        Ok(led.into_iter().map(|(partition, epoch)| PartitionEnd::note(partition, epoch)).collect())
    }

    /// Opens the partitions that this broker leads, and returns them with their leader epochs.
    fn led_partitions(
        &self,
        stage: Option<Stage>,
        may_be_partial: bool,
    ) -> Result<Vec<(Arc<Partition>, i32)>, BackupError> {
        let (cluster, mut led) = (&self.uploader.cluster, Vec::new());
        let image = cluster.image();
        let topics = image.topics().filter(|topic| stage.is_none_or(|stage| stage == Stage::of(&topic.name)));
        for topic in topics.filter(|topic| !is_incomplete_copy(&image, topic)) {
            for (index, state) in (0..).zip(&topic.partitions).filter(|(_, state)| state.leader == cluster.node_id()) {
                let code = match cluster.partitions().leader_by_id(topic.id, index) {
                    // A new leader's high watermark may be below records that were committed.
                    Ok(partition)
                        if partition.leader_epoch() == state.leader_epoch && partition.is_high_watermark_current() =>
                    {
                        led.push((partition, state.leader_epoch));
                        continue;
                    }
                    _ if may_be_partial => continue,
                    Ok(_) => ErrorCode::OFFSET_NOT_AVAILABLE,
                    Err(ErrorCode::UNKNOWN_TOPIC_ID) => continue,
                    Err(code) => code,
                };
                return Err(
                    self.interrupted(&format!("cannot serve {}-{index} ({code}); run `ottla doctor`", topic.name))
                );
            }
        }
        Ok(led)
    }

    fn interrupted(&self, reason: &str) -> BackupError {
        BackupError::Interrupted(format!("broker {} {reason}", self.uploader.cluster.node_id()))
    }
}
