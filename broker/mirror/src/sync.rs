//! Compares a mirror with its source every few seconds, on one broker, and copies the topics, settings and group offsets.

use std::collections::HashMap;
use std::sync::Arc;
use std::time::Duration;

use client::mirror::Problem;
use foundation::mutex::lock;
use partition::PartitionKey;
use state::cluster::{Image, Topic};
use tokio::time::timeout;
use tracing::warn;

use super::groups::GroupReport;
use super::source::{CONSUMER_ID, DEBUGGING_ID, LATEST, Source, SourceView};
use super::topics::uncopied;
use super::{Mirrors, Runtime, coordinator};

const INTERVAL: Duration = Duration::from_secs(5);
/// A pass has this many log lines at most. `ottla mirror describe` has all problems.
const LOGGED_PROBLEMS_MAX: usize = 5;

/// What the last pass found. Times are on the monotonic clock.
#[derive(Clone, Default)]
pub(super) struct SyncReport {
    pub(super) finished_ms: Option<i64>,
    pub(super) problems: Vec<Problem>,
    pub(super) groups: GroupReport,
    /// The start of the last pass that copied all groups' offsets.
    pub(super) offsets_ms: Option<i64>,
    /// The source's ends of the promoted partitions.
    pub(super) promoted_ends: HashMap<PartitionKey, i64>,
}

pub(super) async fn run(mirrors: Arc<Mirrors>, runtime: Arc<Runtime>) {
    let (mut images, mut source) = (mirrors.cluster.applied_images(), None);
    // A deleted topic is copied again at once, before a client can create it.
    let trigger = |image: &Image| {
        (image.mirror(&runtime.name).ok().cloned(), image.topics_of_mirror(&runtime.name).len(), coordinator(image))
    };
    loop {
        let before = trigger(&images.borrow_and_update());
        if before.2 == Some(mirrors.cluster.node_id()) {
            let _turn = runtime.turn.lock().await;
            mirrors.synchronize(&runtime, &mut source).await;
        } else {
            (source, *lock(&runtime.report)) = (None, SyncReport::default());
        }
        let _ = timeout(INTERVAL, images.wait_for(|image| trigger(image) != before)).await.map(drop);
    }
}

impl Mirrors {
    /// Runs one pass, for which the caller must have the turn. `source` keeps the connections for the next.
    pub(super) async fn synchronize(&self, runtime: &Runtime, source: &mut Option<Source>) {
        let (image, name) = (self.cluster.image(), &runtime.name);
        let Some(mirror) = image.mirror(name).ok().filter(|mirror| mirror.is_promoted || !mirror.is_paused) else {
            return drop(source.take());
        };
        let pass = async {
            // After a failure, the client settings are read again.
            let opened = source.take().filter(|source| source.is_of(mirror));
            let opened = opened.map_or_else(|| Source::open(&self.cluster, name, mirror), Ok)?;
            let view = opened.view(None).await?;
            let source = source.insert(opened);
            let promoted = image.topics_of_mirror(name).into_iter().filter(|(_, mirrored)| mirrored.is_promoted);
            let ends =
                source_ends(source, &view, &image, &promoted.map(|(topic, _)| &**topic).collect::<Vec<_>>(), false)
                    .await;
            lock(&runtime.report)
                .promoted_ends
                .extend(ends.into_iter().filter_map(|(key, end)| Some((key, end.ok()?))));
            if mirror.is_promoted {
                Ok(uncopied(&image, name, &view))
            } else {
                Ok(self.copy_metadata(runtime, source, &view, false).await)
            }
        };
        let (result, mut report) = (Box::pin(pass).await, lock(&runtime.report));
        // A failover must still list the topics that were missing when the source was last seen.
        let problems = result.unwrap_or_else(|message: String| {
            let earlier = report.problems.iter().filter(|problem| problem.topic.is_some()).cloned();
            [Problem { message, ..Problem::default() }].into_iter().chain(earlier).collect()
        });
        let new = problems.iter().filter(|problem| !mirror.is_promoted && !report.problems.contains(problem));
        for problem in new.take(LOGGED_PROBLEMS_MAX) {
            warn!(mirror = name, problem = problem.to_string(), "the mirror cannot copy everything");
        }
        (report.problems, report.finished_ms) = (problems, Some(self.now_ms()));
    }

    /// Copies the topics, settings and group offsets. With `require_stable`, offsets in an open transaction are a problem.
    pub(super) async fn copy_metadata(
        &self,
        runtime: &Runtime,
        source: &Source,
        view: &SourceView,
        require_stable: bool,
    ) -> Vec<Problem> {
        let (started_ms, mut problems) = (self.now_ms(), Box::pin(self.copy_topics(&runtime.name, source, view)).await);
        let (groups, group_problems) = Box::pin(self.copy_groups(&runtime.name, source, view, require_stable)).await;
        let mut report = lock(&runtime.report);
        if group_problems.is_empty() && groups.limits.values().all(Option::is_some) {
            report.offsets_ms = Some(started_ms);
        }
        report.groups = groups;
        problems.extend(group_problems);
        problems
    }
}

/// The source's high watermark of each partition of these mirrored topics. If it tells and `is_thorough`, its log end offset,
/// which also covers what was acknowledged with `acks=1` and is not replicated yet.
pub(super) async fn source_ends(
    source: &Source,
    view: &SourceView,
    image: &Image,
    topics: &[&Topic],
    is_thorough: bool,
) -> Vec<(PartitionKey, Result<i64, String>)> {
    let (mut ends, mut keys, mut partitions) = (Vec::new(), Vec::new(), Vec::new());
    for topic in topics {
        let source_id = image.mirrored_topic(topic.id).map(|mirrored| mirrored.source_id).unwrap_or_default();
        for index in 0..topic.partition_count() {
            match view.leader(&topic.name, source_id, index) {
                Ok(leader) => {
                    keys.push((topic.id, index));
                    partitions.push((&*topic.name, index, leader));
                }
                Err(obstacle) => ends.push(((topic.id, index), Err(obstacle.message))),
            }
        }
    }
    let mut found = source.offsets(&partitions, LATEST, CONSUMER_ID).await;
    if is_thorough {
        for (found, log_end) in found.iter_mut().zip(source.offsets(&partitions, LATEST, DEBUGGING_ID).await) {
            found.iter_mut().for_each(|end| *end = log_end.clone().unwrap_or(0).max(*end));
        }
    }
    ends.extend(keys.into_iter().zip(found));
    ends
}
