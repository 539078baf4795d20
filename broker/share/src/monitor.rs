//! Watches the share groups that this broker coordinates, so that a queue that has stopped does not look healthy.
//!
//! A partition is stalled while it has lag and the group finishes none of its records. The cause does not matter, so
//! this also covers a group without members, a blocked dead-letter queue, and a partition that its leader cannot load.

use std::sync::Arc;
use std::time::Duration;

use client::health::{self, Finding};
use coordinator_runtime::GroupCoordinators;
use coordinators::group::{GroupRequest, GroupResponse, ListRequest, ShareGroupOperation};
use foundation::mutex::lock;
use futures_util::future::BoxFuture;
use ordered::OrderBy;
use partition::PartitionKey;
use state::cluster::SHARE_STATE_TOPIC;
use tokio::sync::watch;
use tokio::time::{Instant, sleep, timeout};
use tracing::warn;

use super::dead_letters::unusable_queue;
use super::progress::{PartitionProgress, read_progress};
use super::queue_status::{QueueStatus, Stall, Waiting};
use super::registry::SharePartitions;

const CHECK_INTERVAL: Duration = Duration::from_secs(5);
/// The pause after a check is at least this many times its duration, which bounds the cost for large groups.
const PAUSE_FACTOR: u32 = 50;
/// How long a check may take that a scrape waits for.
const QUICK_CHECK: Duration = Duration::from_millis(200);
/// The timeout for the check of one group, and for listing the groups.
const GROUP_TIMEOUT: Duration = Duration::from_secs(15);
/// After how many lock durations without progress a stall is reported. A member that hangs costs only one.
const STALL_LOCK_DURATIONS: u32 = 2;

impl SharePartitions {
    /// Checks the groups now if that is quick. Otherwise the results of the periodic check stand.
    pub fn refresh_monitor(&self) -> BoxFuture<'_, ()> {
        Box::pin(async move {
            let refresh = async {
                let last_duration = self.monitor.checking.lock().await;
                if *last_duration < QUICK_CHECK {
                    check_all(self).await;
                }
            };
            if self.cluster.image().topic(SHARE_STATE_TOPIC).is_some() {
                let _ = timeout(5 * QUICK_CHECK, Box::pin(refresh)).await;
            }
        })
    }

    /// The problems of the groups for which `is_visible` holds.
    pub fn findings(&self, is_visible: impl Fn(&str) -> bool) -> Vec<Finding> {
        let groups = lock(&self.monitor.groups);
        let visible = groups.iter().filter(|(group_id, _)| is_visible(group_id));
        let findings = visible.flat_map(|(group_id, status)| {
            let unusable = unusable_queue(&self.cluster, group_id);
            let unusable =
                unusable.map(|(topic, remedy)| health::unusable_dead_letter_queue(group_id, &topic, &remedy));
            [unusable, self.stall_finding(group_id, status)]
        });
        findings.flatten().collect()
    }

    fn stall_finding(&self, group_id: &str, status: &QueueStatus) -> Option<Finding> {
        let limit = STALL_LOCK_DURATIONS * Duration::from_millis(self.settings(group_id).limits.lock_duration_ms);
        let Stall { topic, partition, duration } = status.stall.as_ref().filter(|stall| stall.duration >= limit)?;
        Some(health::stalled_share_group(group_id, &format!("{topic}-{partition}"), *duration, status.has_members))
    }
}

/// Sleeps until share groups are used, and then checks them periodically until `stop` changes.
pub fn monitor_queues(registry: Arc<SharePartitions>, mut stop: watch::Receiver<bool>) -> BoxFuture<'static, ()> {
    Box::pin(async move {
        let mut images = registry.cluster.applied_images();
        let work = async {
            while images.wait_for(|image| image.topic(SHARE_STATE_TOPIC).is_some()).await.is_ok() {
                let mut duration = registry.monitor.checking.lock().await;
                let started = Instant::now();
                Box::pin(check_all(&registry)).await;
                *duration = started.elapsed();
                // A check that is slow because a broker is down must not delay the next one by minutes.
                let pause = (*duration * PAUSE_FACTOR).clamp(CHECK_INTERVAL, 6 * CHECK_INTERVAL);
                drop(duration);
                sleep(pause).await;
            }
        };
        tokio::select! {
            () = work => {}
            _ = stop.changed() => {}
        }
    })
}

async fn check_all(registry: &SharePartitions) {
    let Ok(group_ids) = timeout(GROUP_TIMEOUT, list(&registry.groups)).await else { return };
    lock(&registry.monitor.groups).retain(|group_id, _| group_ids.binary_search(group_id).is_ok());
    for group_id in group_ids {
        // A group that cannot be checked keeps its last status.
        let _ = timeout(GROUP_TIMEOUT, check(registry, &group_id)).await;
    }
}

/// The IDs of this broker's share groups, sorted.
async fn list(groups: &GroupCoordinators) -> Vec<String> {
    let request = || GroupRequest::List(ListRequest { types_filter: vec!["share".into()], ..Default::default() });
    let mut group_ids = Vec::new();
    for response in groups.submit_to_all(request).await {
        if let Ok(GroupResponse::List(listed)) = response.await {
            group_ids.extend(listed.into_iter().map(|group| group.group_id));
        }
    }
    group_ids.order();
    group_ids
}

async fn check(registry: &SharePartitions, group_id: &str) {
    let Ok(group) = registry.groups.operate_share_group(group_id, ShareGroupOperation::Describe).await else { return };
    let image = registry.cluster.image();
    let topics = group.topics.keys().filter_map(|topic_id| image.topic_by_id(*topic_id));
    let (keys, names): (Vec<PartitionKey>, Vec<&Arc<str>>) = topics
        .flat_map(|topic| (0..topic.partition_count()).map(move |index| ((topic.id, index), &topic.name)))
        .unzip();
    let found = read_progress(registry, group_id, &group, &keys, true).await;
    let mut with_keys = keys.iter().zip(&found);
    if with_keys
        .any(|(key, found)| found.as_ref().is_ok_and(|found| !found.is_saved) && group.has_started(key.0, key.1))
    {
        // The member joined while its group's offsets were being deleted. If this fails, the next check repeats it.
        let _ = registry.groups.operate_share_group(group_id, ShareGroupOperation::CheckStartOffsets).await;
    }

    let mut statuses = lock(&registry.monitor.groups);
    let old = statuses.remove(group_id).unwrap_or_default();
    let mut status = QueueStatus { has_members: !group.members.is_empty(), ..Default::default() };
    for ((key, name), progress) in keys.into_iter().zip(names).zip(found) {
        status.add(key, name, progress.ok(), old.waiting.get(&key).copied());
    }
    let finding = registry.stall_finding(group_id, &status).filter(|_| status.has_members);
    if let Some(Finding { what, cure, .. }) = finding.as_ref().filter(|_| !old.is_stall_logged) {
        warn!("{}; {}", security::escape::line(what), security::escape::line(cure.as_deref().unwrap_or_default()));
    }
    status.is_stall_logged = finding.is_some();
    statuses.insert(group_id.to_owned(), status);
}

impl QueueStatus {
    fn add(&mut self, key: PartitionKey, topic: &Arc<str>, progress: Option<PartitionProgress>, old: Option<Waiting>) {
        let lag = progress.as_ref().and_then(|found| if found.start_offset < 0 { Some(0) } else { found.lag });
        let total = self.lag.entry(Arc::clone(topic)).or_insert(Some(0));
        *total = total.zip(lag).map(|(total, lag)| total + lag);
        let waiting = match progress.zip(lag) {
            // Without an answer there is no evidence of progress.
            None => old,
            Some((_, 0)) => None,
            Some((progress, _)) => {
                let position = (progress.start_offset, progress.finished);
                old.filter(|old| old.position == position).or(Some(Waiting { position, since: Instant::now() }))
            }
        };
        let Some(waiting) = waiting else { return };
        self.waiting.insert(key, waiting);
        let duration = waiting.since.elapsed();
        if self.stall.as_ref().is_none_or(|longest| longest.duration < duration) {
            self.stall = Some(Stall { topic: Arc::clone(topic), partition: key.1, duration });
        }
    }
}
