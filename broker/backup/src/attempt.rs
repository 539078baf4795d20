//! One attempt at a restore point.
//!
//! All brokers pause transaction commits and finish those in progress, note their partitions' ends, and resume. Every
//! committed transaction is then wholly below those ends, and a restore aborts the others. The bucket is not used during
//! the pause. If anything interferes, the attempt is abandoned, unless it may be partial: the point then names the
//! partitions that it lacks, and a restore refuses it by default.

use std::collections::BTreeSet;
use std::time::Duration;

use archive::{Coverage, PartitionPoint, PointKey};
use cluster::new_id;
use foundation::clock::wall_ms;
use foundation::mutex::lock;
use futures_util::future::{join_all, try_join_all};
use ordered::CollectOrdered;
use partition::remote::Activity;
use state::cluster::{BackupChange, Command, Image, PartitionId, PointTimes, Topic};
use tokio::time::{Instant, sleep, timeout};
use tracing::debug;

use super::error::BackupError;
use super::participant::is_incomplete_copy;
use super::peers::active_brokers;
use super::point_writer::{Collected, LastPoint};
use super::service::Backup;
use super::step::{Request, Response, Stage, Step};

const CANCEL_TIMEOUT: Duration = Duration::from_secs(1);
const PREPARE_POLL_INTERVAL: Duration = Duration::from_millis(100);

pub(super) struct Attempt<'a> {
    backup: &'a Backup,
    id: String,
    generation: String,
    number: u64,
    brokers: Vec<i32>,
    may_be_partial: bool,
}

impl Attempt<'_> {
    pub(super) fn new(backup: &Backup, generation: String, may_be_partial: bool) -> Result<Attempt<'_>, BackupError> {
        let image = backup.cluster.image();
        for topic in image.topics().filter(|topic| !may_be_partial && !is_incomplete_copy(&image, topic)) {
            if let Some(index) = topic.partitions.iter().position(|state| !image.is_active(state.leader)) {
                return Err(BackupError::Interrupted(format!("{}-{index} has no leader", topic.name)));
            }
        }
        let (id, number) = (new_id()?.to_string(), image.backup().map_or(0, |state| state.last_point_number) + 1);
        Ok(Attempt { backup, id, generation, number, brokers: active_brokers(&image), may_be_partial })
    }

    /// Takes the point. One that follows a repair or that a client waits for is audited before it is announced, because the
    /// client may discard the volumes next.
    pub(super) async fn run(&self, last: Option<&LastPoint>, is_requested: bool) -> Result<LastPoint, BackupError> {
        let (backup, problems) = (self.backup, &self.backup.remote.problems);
        let (started_at, started_ms) = (Instant::now(), wall_ms());
        let collected = match self.collect().await {
            Ok(collected) => collected,
            Err(error) => {
                // A broker that misses this ends the attempt by a timeout.
                let _ =
                    timeout(CANCEL_TIMEOUT, join_all(self.brokers.iter().map(|id| self.send(*id, Step::Cancel)))).await;
                return Err(error);
            }
        };
        let (generation, number) = (self.generation.clone(), self.number);
        let times = PointTimes { started_ms, completed_ms: wall_ms() };
        let lacks = collected.describe_lacking();
        let key = PointKey {
            generation: generation.clone(),
            number,
            time_ms: times.completed_ms,
            is_partial: lacks.is_some(),
        };
        let remedy =
            "a restore of it needs ottla.restore.skip.damaged; run `ottla doctor` to see why they are unavailable";
        // Routine points omit a topic during every restore, so only a client that waits for one learns of that.
        let omitted = collected.omitted_writable_topic();
        let omitted =
            omitted.map(|name| format!("topic {name} is still being restored; run `ottla backup now` after that"));
        let is_lacking = key.is_partial || omitted.is_some();
        let problem = lacks.map(|names| format!("{names}; {remedy}")).or(omitted.filter(|_| is_requested));
        let point = backup.write_point(key, (started_at, times), collected, last).await?;
        problems.set(Activity::PartialPoint, problem);
        if is_requested || last.is_some_and(|last| last.invalidations != point.invalidations) {
            backup.audit(&point.key, &[]).await?;
        }
        *lock(&backup.own_point) = (times.completed_ms, is_lacking);
        backup.cluster.change_backup(BackupChange::CompletePoint { generation, number, times }).await?;
        Ok(point)
    }

    /// Returns the metadata of the point and its partitions, whose records are then in the bucket.
    async fn collect(&self) -> Result<Collected, BackupError> {
        let cluster = &self.backup.cluster;
        while self.broadcast(Step::Prepare).await?.iter().any(|response| matches!(response, Response::Pending)) {
            sleep(PREPARE_POLL_INTERVAL).await;
        }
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
        let noted: BTreeSet<(PartitionId, i32)> = noted.collect_set();
        let uploaded = try_join_all(self.brokers.iter().map(|id| self.upload(*id))).await?;
        let join = |mut rows: Vec<PartitionPoint>, more| {
            rows.extend(more);
            rows
        };
        let mut rows = uploaded.into_iter().reduce(join).unwrap_or_default();

        // Brokers leave out the topics that were deleted meanwhile, so learn about all of those.
        cluster.refresh_metadata().await?;
        let latest = cluster.image();
        let deleted = image.topics().map(|topic| topic.id).filter(|id| latest.topic_by_id(*id).is_none()).collect();
        image.apply(&Command::DeleteTopics(deleted));
        if latest
            .backup()
            .is_none_or(|state| state.generation != self.generation || state.last_point_number != self.number)
        {
            return Err(BackupError::Interrupted("another attempt has started".to_owned()));
        }
        let mut collected = Collected { image, rows: Vec::new(), unavailable: Default::default() };
        let unreadable =
            rows.extract_if(.., |row| row.coverage == Coverage::Incomplete).map(|row| row.partition).collect_set();
        self.find_unavailable(&mut collected, &noted, &unreadable)?;
        // Topics that were created meanwhile stay in the table, because the next point may reuse their tails.
        rows.retain(|row| {
            let PartitionId { topic_id, partition } = row.partition;
            let state = collected.image.topic_by_id(topic_id).and_then(|topic| topic.partition(partition));
            state.map_or(latest.topic_by_id(topic_id).is_some(), |state| state.leader_epoch == row.leader_epoch)
        });
        Ok(Collected { rows, ..collected })
    }

    /// Adds the partitions that their leaders have not noted or could not read.
    fn find_unavailable(
        &self,
        Collected { image, unavailable, .. }: &mut Collected,
        noted: &BTreeSet<(PartitionId, i32)>,
        unreadable: &BTreeSet<PartitionId>,
    ) -> Result<(), BackupError> {
        let coverage = |topic: &Topic| {
            let config = self.backup.cluster.config().topic_config(image.topic_configs(&topic.name));
            if config.is_excluded_from_backup { Coverage::Excluded } else { Coverage::Incomplete }
        };
        for topic in image.topics().filter(|topic| !is_incomplete_copy(image, topic)) {
            for (partition, state) in (0..).zip(&topic.partitions) {
                let id = PartitionId { topic_id: topic.id, partition };
                if noted.contains(&(id, state.leader_epoch)) && !unreadable.contains(&id) {
                    continue;
                } else if !self.may_be_partial {
                    return Err(BackupError::Interrupted(format!("{}-{partition} has a new leader", topic.name)));
                }
                unavailable.insert(id, coverage(topic));
            }
        }
        Ok(())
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
        let request =
            Request::Point { attempt: self.id.clone(), metadata_index, step, may_be_partial: self.may_be_partial };
        Box::pin(self.backup.send(broker_id, &request)).await
    }
}
