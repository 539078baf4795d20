//! Takes the restore points, on the active broker with the lowest ID.
//!
//! All brokers pause transaction commits and finish those in progress, note their partitions' ends, and resume. Every
//! committed transaction is then wholly below those ends, and a restore aborts the others. The bucket is not used during
//! the pause. If anything interferes, the attempt is abandoned, so there is no such thing as an inconsistent point.

use std::collections::BTreeSet;
use std::sync::Arc;
use std::time::Duration;

use archive::{Document, ObjectWriter, PartitionPoint, PointKey, RestorePoint, shared_key};
use futures_util::future::{join_all, try_join_all};
use state::cluster::{BackupChange, BlockRef, Command, Image, PartitionId, PointTimes, Record};
use tokio::time::{Instant, sleep, timeout};
use tracing::{debug, info};

use super::error::BackupError;
use super::participant::is_incomplete_copy;
use super::service::{Backup, active_brokers};
use super::slices::invalidations;
use super::step::{Request, Response, Stage, Step};
use crate::clock::wall_ms;
use crate::cluster::new_id;
use crate::memory::blocking;
use crate::remote::Activity;

const CHECK_INTERVAL: Duration = Duration::from_secs(1);
const INITIAL_BACKOFF: Duration = Duration::from_millis(100);
const BACKOFF_MAX: Duration = Duration::from_secs(15);
/// Interruptions count as a problem after this many failures in a row, which take longer than a failover.
const ROUTINE_FAILURES: u32 = 7;

/// The last restore point that this broker wrote.
struct LastPoint {
    key: PointKey,
    started_at: Instant,
    started_ms: i64,
    invalidations: u32,
    /// Its metadata and partition table, which the next point reuses if they are unchanged.
    documents: Vec<(Document, BlockRef)>,
}

pub(super) async fn run(backup: Arc<Backup>) {
    let (interval, problems) = (backup.cluster.config().backup.interval, &backup.remote.problems);
    let (mut requests, mut served_request_ms) = (backup.requested_after_ms.subscribe(), 0);
    let (mut last, mut is_confirmed, mut failures) = (None::<LastPoint>, false, 0);
    loop {
        backup.participant.cancel_abandoned_attempt();
        if !backup.is_coordinator() {
            (last, is_confirmed, failures) = (None, false, 0);
            problems.clear(Activity::RestorePoints, "");
            sleep(CHECK_INTERVAL.min(interval)).await;
            continue;
        }
        let requested_ms = *requests.borrow_and_update();
        if let Some(last) =
            last.as_ref().filter(|last| requested_ms < last.started_ms || requested_ms == served_request_ms)
            && let Some(remaining) = interval.checked_sub(last.started_at.elapsed())
        {
            let _ = timeout(remaining.min(CHECK_INTERVAL), requests.changed()).await;
            continue;
        }
        // The point must start in a later millisecond than the request for it.
        sleep(Duration::from_millis(1)).await;
        let taken = async {
            let generation = backup.ensure_generation(is_confirmed).await?;
            is_confirmed = true;
            Attempt::new(&backup, generation)?.run(last.as_ref()).await
        };
        match taken.await {
            Ok(point) => {
                if last.is_none() {
                    info!(bucket = %backup.remote.archive.bucket(), key = %point.key, "restore point created; later ones are not logged");
                }
                (last, failures, served_request_ms) = (Some(point), 0, requested_ms);
                problems.clear(Activity::RestorePoints, "");
            }
            Err(error) => {
                match error {
                    BackupError::Interrupted(reason) if failures < ROUTINE_FAILURES => {
                        debug!(reason, "restore point interrupted")
                    }
                    error => problems.report(Activity::RestorePoints, "", error.to_string()),
                }
                let backoff = (INITIAL_BACKOFF * 2u32.pow(failures.min(10))).min(BACKOFF_MAX);
                let _ = timeout(backoff, requests.changed()).await;
                failures += 1;
            }
        }
    }
}

struct Attempt<'a> {
    backup: &'a Backup,
    id: String,
    generation: String,
    number: u64,
    brokers: Vec<i32>,
}

impl Attempt<'_> {
    fn new(backup: &Backup, generation: String) -> Result<Attempt<'_>, BackupError> {
        let image = backup.cluster.image();
        for topic in image.topics() {
            if let Some(index) = topic.partitions.iter().position(|state| !image.is_active(state.leader)) {
                let remedy = "a restore point needs all partitions; run `ottla doctor`";
                return Err(BackupError::Interrupted(format!("{}-{index} has no leader, and {remedy}", topic.name)));
            }
        }
        let number = image.backup().map_or(0, |state| state.last_point_number) + 1;
        Ok(Attempt { backup, id: new_id()?.to_string(), generation, number, brokers: active_brokers(&image) })
    }

    async fn run(&self, last: Option<&LastPoint>) -> Result<LastPoint, BackupError> {
        let (started_at, started_ms) = (Instant::now(), wall_ms());
        let (image, partitions) = match self.collect().await {
            Ok(collected) => collected,
            Err(error) => {
                // A broker that misses this ends the attempt by a timeout.
                let _ =
                    timeout(CHECK_INTERVAL, join_all(self.brokers.iter().map(|id| self.send(*id, Step::Cancel)))).await;
                return Err(error);
            }
        };
        let times = PointTimes { started_ms, completed_ms: wall_ms() };
        let key = PointKey { generation: self.generation.clone(), number: self.number, time_ms: times.completed_ms };
        // An object is kept only while consecutive points use it.
        let last = last.filter(|last| last.key.generation == key.generation && last.key.number + 1 == key.number);
        let invalidations = invalidations(&image);
        let last = last.filter(|last| last.invalidations == invalidations);
        let documents = self.write(&key, times, &image, partitions, last).await?;
        let change = BackupChange::CompletePoint { generation: self.generation.clone(), number: self.number, times };
        self.backup.cluster.change_backup(change).await?;
        Ok(LastPoint { key, started_at, started_ms, invalidations, documents })
    }

    /// Returns the metadata of the point and its partitions, whose records are then in the bucket.
    async fn collect(&self) -> Result<(Image, Vec<PartitionPoint>), BackupError> {
        let cluster = &self.backup.cluster;
        self.broadcast(Step::Prepare).await?;
        let paused_at = Instant::now();
        self.broadcast(Step::PauseCommits).await?;
        self.broadcast(Step::NoteEnds(Stage::Groups)).await?;
        // The command fences other coordinators, and the image after it has every topic that a group can refer to.
        cluster
            .change_backup(BackupChange::BeginPoint { generation: self.generation.clone(), number: self.number })
            .await?;
        let mut image = Image::clone(&cluster.image());
        self.broadcast(Step::NoteEnds(Stage::Data)).await?;
        self.broadcast(Step::NoteEnds(Stage::Schemas)).await?;
        let responses = self.broadcast(Step::ResumeCommits).await?;
        debug!(us = paused_at.elapsed().as_micros() as u64, "transaction commits were paused for a restore point");
        let noted = responses
            .into_iter()
            .flat_map(|response| if let Response::Noted(noted) = response { noted } else { Vec::new() });
        let noted: BTreeSet<(PartitionId, i32)> = noted.collect();
        let mut partitions: Vec<_> =
            try_join_all(self.brokers.iter().map(|id| self.upload(*id))).await?.into_iter().flatten().collect();

        // Brokers leave out the topics that were deleted meanwhile, so learn about all of those.
        cluster.refresh_metadata().await?;
        let latest = cluster.image();
        let deleted = image.topics().map(|topic| topic.id).filter(|id| latest.topic_by_id(*id).is_none()).collect();
        image.apply(&Command::DeleteTopics(deleted));
        for topic in image.topics().filter(|topic| !is_incomplete_copy(&image, topic)) {
            for (partition, state) in (0..).zip(&topic.partitions) {
                if !noted.contains(&(PartitionId { topic_id: topic.id, partition }, state.leader_epoch)) {
                    return Err(BackupError::Interrupted(format!("{}-{partition} has a new leader", topic.name)));
                }
            }
        }
        if latest
            .backup()
            .is_none_or(|state| state.generation != self.generation || state.last_point_number != self.number)
        {
            return Err(BackupError::Interrupted("another attempt has started".to_owned()));
        }
        // Topics that were created meanwhile stay in the table, because the next point may reuse their tails.
        partitions.retain(|point| {
            let state = image
                .topic_by_id(point.partition.topic_id)
                .and_then(|topic| topic.partition(point.partition.partition));
            state.map_or(latest.topic_by_id(point.partition.topic_id).is_some(), |state| {
                state.leader_epoch == point.leader_epoch
            })
        });
        partitions.sort_by_key(|point| point.partition);
        Ok((image, partitions))
    }

    async fn write(
        &self,
        key: &PointKey,
        times: PointTimes,
        image: &Image,
        partitions: Vec<PartitionPoint>,
        last: Option<&LastPoint>,
    ) -> Result<Vec<(Document, BlockRef)>, BackupError> {
        let size_bytes = partitions.iter().map(|partition| partition.size_bytes).sum();
        let is_included = |record: &Record| match record {
            Record::TopicRestore { topic_id, .. } => {
                image.topic_by_id(*topic_id).is_some_and(|topic| is_incomplete_copy(image, topic))
            }
            record => record.is_backed_up(),
        };
        let documents = blocking(move || {
            [Document::new(&image.records().filter(is_included).collect::<Vec<_>>()), Document::new(&partitions)]
        });
        let mut object = ObjectWriter::new(shared_key(&self.generation, self.number, new_id()?));
        let documents = documents.map(|document| {
            let stored = last.iter().flat_map(|last| &last.documents).find(|(stored, _)| *stored == document);
            stored.cloned().unwrap_or_else(|| (document.clone(), object.push_document(&document)))
        });
        let point = RestorePoint {
            cluster_id: self.backup.cluster.quorum().cluster_id().to_owned(),
            ancestors: image.backup().map(|state| state.ancestors.clone()).unwrap_or_default(),
            times,
            topic_count: image.topic_count(),
            size_bytes,
            metadata: documents[0].1.clone(),
            partitions: documents[1].1.clone(),
        };
        self.backup.remote.archive.put(object).await?;
        self.backup.remote.archive.put_point(key, &point).await?;
        Ok(documents.into())
    }

    async fn upload(&self, broker_id: i32) -> Result<Vec<PartitionPoint>, BackupError> {
        loop {
            if let Response::Uploaded(partitions) =
                self.send(broker_id, Step::Upload { point_number: self.number }).await?
            {
                return Ok(partitions);
            }
        }
    }

    async fn broadcast(&self, step: Step) -> Result<Vec<Response>, BackupError> {
        try_join_all(self.brokers.iter().map(|id| self.send(*id, step))).await
    }

    async fn send(&self, broker_id: i32, step: Step) -> Result<Response, BackupError> {
        let metadata_index = self.backup.cluster.applied_images().borrow().applied_index();
        Box::pin(self.backup.send(broker_id, &Request::Point { attempt: self.id.clone(), metadata_index, step })).await
    }
}
