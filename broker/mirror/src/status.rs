//! Describes mirrors, from the metadata and from what their partitions' leaders know.

use std::collections::HashMap;
use std::time::Duration;

use client::mirror::{MirrorStatus, PartitionStatus, Problem, State, TopicStatus};
use foundation::memory::blocking;
use foundation::mutex::lock;
use futures_util::future::join_all;
use ordered::OrderBy;
use partition::{Partition, PartitionKey};
use protocol::records::is_mirrored_epoch;
use serde::{Deserialize, Serialize};
use state::cluster::{Image, Mirror, MirroredTopic, PartitionId, Topic};

use super::findings::{kept_records, stop_reason};
use super::progress::Progress;
use super::steps::Step;
use super::{LedPartition, Mirrors};

const STATUS_TIMEOUT: Duration = Duration::from_secs(2);

/// What its leader says about a partition that is still read-only.
#[derive(Serialize, Deserialize)]
pub struct LeaderStatus {
    pub id: PartitionId,
    /// The end of the records that would survive a power loss.
    pub(super) safe_end_offset: i64,
    /// What the copy has removed although the source has it.
    pub(super) shortfall: Option<String>,
    pub status: PartitionStatus,
}

pub(super) type LeaderStatuses = HashMap<PartitionKey, LeaderStatus>;

impl Mirrors {
    /// Describes the read-only partitions of a mirror that this broker leads.
    pub fn leader_statuses(&self, name: &str) -> Vec<LeaderStatus> {
        let (image, now_ms) = (self.cluster.image(), self.now_ms());
        if image.mirror(name).is_err() {
            return Vec::new();
        }
        let describe = |LedPartition { partition, progress, .. }: LedPartition| {
            let open = partition.mirrored_transactions();
            let (progress, index) = (lock(&progress), partition.key().1);
            let (stop_reason, shortfall) = (progress.stop_reason(), self.shortfall(&partition, &progress));
            let obstacle = progress.obstacle.as_ref().map(|obstacle| obstacle.message.clone());
            let kept = kept_records(&progress.findings, partition.log_start_offset());
            let status = PartitionStatus {
                partition: index,
                end_offset: Some(partition.high_watermark()),
                source_end_offset: progress.source_end,
                lag_ms: Some(progress.lag_ms(now_ms)),
                is_copying: progress.is_copying(now_ms),
                is_stopped: stop_reason.is_some(),
                problem: stop_reason.or(obstacle).or(shortfall.clone()).or(kept),
                open_transactions: open
                    .iter()
                    .filter_map(|one| Some((one.producer_id, one.current_txn_start_offset?)))
                    .collect(),
            };
            LeaderStatus { id: partition.id(), safe_end_offset: partition.safe_end_offset(), shortfall, status }
        };
        let led = self.led_partitions(&self.runtime(name), &image).into_iter();
        blocking(|| led.filter(|led| is_mirrored_epoch(led.leader_epoch)).map(describe).collect())
    }

    /// Describes the records that the limit on a directory's size has removed from the copy.
    pub(super) fn shortfall(&self, partition: &Partition, progress: &Progress) -> Option<String> {
        let (first, last) = (progress.source_start, partition.log_start_offset() - 1);
        let is_limited = self.cluster.config().log_retention_total.is_some() && partition.follows_source_start();
        (is_limited && progress.source_epoch.is_some() && first <= last).then(|| {
            format!(
                "ottla.log.retention.total.bytes has removed offsets {first} to {last}, which the source has; raise it and \
                 delete the topic here to copy it again, or fail over"
            )
        })
    }

    /// Asks all leaders. The partitions of one that does not respond are left out.
    pub(super) async fn gather_statuses(&self, image: &Image, name: &str) -> LeaderStatuses {
        let brokers = image.brokers().filter(|broker| !broker.fenced);
        let ask = brokers.map(|broker| self.ask(broker.broker_id, Step::Status(name.to_owned()), STATUS_TIMEOUT));
        let all = join_all(ask).await.into_iter().flatten().flat_map(|result| result.partitions);
        all.map(|leader| ((leader.id.topic_id, leader.id.partition), leader)).collect()
    }

    pub(super) async fn describe(&self, image: &Image, name: &str, mirror: &Mirror) -> MirrorStatus {
        let mut leaders = self.gather_statuses(image, name).await;
        let report = lock(&self.runtime(name).report).clone();
        let mut topics = Vec::new();
        for (topic, mirrored) in image.topics_of_mirror(name) {
            let describe = |index| {
                let leader = leaders.remove(&(topic.id, index)).map(|leader| leader.status);
                partition_status(index, mirrored, leader, report.promoted_ends.get(&(topic.id, index)).copied())
            };
            let partitions = (0..topic.partition_count()).map(describe).collect();
            topics.push(TopicStatus {
                name: topic.name.to_string(),
                state: topic_state(mirror, topic, mirrored),
                is_failed_over: mirrored.is_failed_over,
                partitions,
            });
        }
        topics.order_by(|one, other| one.name.cmp(&other.name));
        let state = match (mirror.is_promoted, mirror.is_paused) {
            (true, _) if topics.iter().any(|topic| topic.state == State::Promoting) => State::Promoting,
            (true, _) => State::Promoted,
            (false, true) => State::Paused,
            (false, false) => State::Mirroring,
        };
        // What is known about topics stays true while the source is not being compared.
        let mut problems = report.problems;
        problems.retain(|problem| state == State::Mirroring || problem.topic.is_some());
        if state == State::Mirroring && report.finished_ms.is_none() {
            let message = "its topics and groups have not been compared with the source yet".to_owned();
            problems.push(Problem { message, ..Problem::default() });
        }
        MirrorStatus {
            name: name.to_owned(),
            state,
            source: mirror.spec.source.clone(),
            source_cluster_id: mirror.source_cluster_id.clone(),
            topic_pattern: mirror.spec.topics.clone(),
            excluded_topic_pattern: mirror.spec.excluded_topics.clone(),
            group_pattern: mirror.spec.groups.clone(),
            topics,
            groups: report.groups.copied,
            local_groups: report.groups.local,
            offsets_age_ms: report.offsets_ms.map(|ms| self.now_ms() - ms),
            problems,
        }
    }

    /// The number of problems that the last synchronization of a mirror found, if this broker synchronizes it.
    pub fn problem_count(&self, image: &Image, name: &str) -> Option<usize> {
        let is_synchronized = image.mirror(name).is_ok_and(|mirror| !mirror.is_paused && !mirror.is_promoted);
        (super::coordinator(image) == Some(self.cluster.node_id()))
            .then(|| if is_synchronized { lock(&self.runtime(name).report).problems.len() } else { 0 })
    }
}

fn topic_state(mirror: &Mirror, topic: &Topic, mirrored: &MirroredTopic) -> State {
    match mirrored.is_promoted {
        true if topic.is_mirrored() => State::Promoting,
        true => State::Promoted,
        false if mirror.is_paused => State::Paused,
        false => State::Mirroring,
    }
}

/// `source_end` is where the source of a promoted partition has been seen to end since.
fn partition_status(
    partition: i32,
    mirrored: &MirroredTopic,
    leader: Option<PartitionStatus>,
    source_end: Option<i64>,
) -> PartitionStatus {
    let stop_reason = mirrored.findings.get(&partition).and_then(stop_reason);
    match mirrored.ends.get(&partition) {
        Some(end) => PartitionStatus {
            partition,
            end_offset: Some(end.offset),
            source_end_offset: source_end.or(end.source_offset),
            problem: end.problem.clone(),
            open_transactions: end.open_transactions.clone(),
            ..PartitionStatus::default()
        },
        None => leader.unwrap_or_else(|| PartitionStatus {
            partition,
            is_stopped: stop_reason.is_some(),
            problem: stop_reason.or_else(|| Some("its leader here is unavailable".to_owned())),
            ..PartitionStatus::default()
        }),
    }
}
