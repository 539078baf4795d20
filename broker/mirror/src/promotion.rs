//! Decides that copying ends. One command records that, so a crash before it changes nothing, and after it the leaders finish.

use std::sync::Arc;
use std::time::Duration;

use client::mirror::Problem;
use foundation::mutex::lock;
use ordered::CollectOrdered;
use partition::PartitionKey;
use protocol::{ErrorCode, Uuid};
use state::cluster::{ApiError, Image, MirrorChange, SCHEMAS_TOPIC, Topic};
use tokio::time::sleep;

use super::actions::refusal;
use super::groups::GroupReport;
use super::source::Source;
use super::status::LeaderStatus;
use super::sync::source_ends;
use super::topics::compile;
use super::{Mirrors, Runtime};

const IDLE_TIME_MAX: Duration = Duration::from_secs(600);
/// How many reasons a refusal names.
const REASONS_MAX: usize = 10;

/// The source at one moment.
struct Observation {
    ends: Vec<(PartitionKey, Result<i64, String>)>,
    groups: GroupReport,
}

/// The topics that match `pattern` and are still being copied.
fn select(image: &Image, name: &str, pattern: Option<&str>) -> Result<Vec<Arc<Topic>>, ApiError> {
    let (pattern, mut topics) = (pattern.map(compile).transpose()?, image.topics_of_mirror(name));
    topics.retain(|(topic, _)| pattern.as_ref().is_none_or(|pattern| pattern.matches(&topic.name)));
    if pattern.is_some() && topics.is_empty() {
        return Err(refusal(format!("No topic of mirror '{name}' matches --topics.")));
    }
    Ok(topics.into_iter().filter(|(_, mirrored)| !mirrored.is_promoted).map(|(topic, _)| Arc::clone(topic)).collect())
}

/// The refusal of a promotion that may succeed later. The command retries it.
fn not_ready(mut reasons: Vec<String>) -> ApiError {
    let others = reasons.split_off(reasons.len().min(REASONS_MAX)).len();
    reasons.extend((others > 0).then(|| format!("and {others} more")));
    ApiError::new(ErrorCode::OFFSET_NOT_AVAILABLE, reasons.join("\n"))
}

impl Mirrors {
    pub(super) async fn fail_over(&self, name: &str, pattern: Option<&str>) -> Result<(), ApiError> {
        let topic_ids = select(&self.cluster.image(), name, pattern)?.iter().map(|topic| topic.id).collect();
        let change =
            MirrorChange::Promote { name: name.to_owned(), topic_ids, is_whole: pattern.is_none(), is_failover: true };
        self.change(name, change, "failed over").await
    }

    /// Ends copying if the source has not changed for `idle_time`, and the copy has all its records and group offsets.
    pub(super) async fn promote(&self, name: &str, pattern: Option<&str>, idle_time: Duration) -> Result<(), ApiError> {
        if idle_time > IDLE_TIME_MAX {
            return Err(refusal("The idle time is limited to 10 minutes."));
        }
        let (image, runtime) = (self.cluster.image(), self.runtime(name));
        let mirror = image.mirror(name)?;
        if mirror.is_promoted || pattern.is_some() && select(&image, name, pattern)?.is_empty() {
            return Ok(());
        }
        if mirror.is_paused {
            return Err(refusal(format!("Mirror '{name}' is paused. Resume it, so that it can catch up.")));
        }
        let _turn = runtime.turn.lock().await;
        let source = Source::open(&self.cluster, name, mirror).map_err(refusal)?;
        let (_, before) = self.observe(&runtime, &source, pattern).await?;
        sleep(idle_time).await;
        let leaders = self.gather_statuses(&self.cluster.image(), name).await;
        let (topics, after) = self.observe(&runtime, &source, pattern).await?;

        let (image, mut reasons) = (self.cluster.image(), Vec::new());
        for (index, (key, end)) in after.ends.iter().enumerate() {
            let reason = match end {
                Err(problem) => Some(problem.clone()),
                Ok(_) if before.ends.get(index) != Some(&(*key, end.clone())) => {
                    Some("it is still being written to at the source; stop its producers".to_owned())
                }
                Ok(end) => incompleteness(leaders.get(key), *end).or_else(|| {
                    let is_behind = after.groups.limits.get(key).is_some_and(|limit| *limit < Some(*end));
                    is_behind.then(|| "its groups' offsets have not been copied yet".to_owned())
                }),
            };
            let topic = image.topic_by_id(key.0).map_or("", |topic| &topic.name);
            reasons.extend(reason.map(|reason| format!("{topic}-{}: {reason}", key.1)));
        }
        let is_moving = |(key, checksum): &(&(String, Uuid), &u32)| {
            topics.iter().any(|topic| topic.id == key.1) && before.groups.checksums.get(*key) != Some(*checksum)
        };
        let moving = after.groups.checksums.iter().filter(is_moving).map(|((group, _), _)| group).collect_set();
        let committing = |group| format!("group {group}: it is still committing at the source; stop its consumers");
        reasons.extend(moving.into_iter().map(committing));
        if image.topics_of_mirror(name).is_empty() {
            return Err(refusal(format!(
                "Mirror '{name}' has no topics. Check its pattern and its permissions at the source."
            )));
        }
        if !reasons.is_empty() {
            return Err(not_ready(reasons));
        }
        let topic_ids = topics.iter().map(|topic| topic.id).collect();
        let change =
            MirrorChange::Promote { name: name.to_owned(), topic_ids, is_whole: pattern.is_none(), is_failover: false };
        self.change(name, change, "promoted").await
    }

    /// Copies the topics and groups once more, and then looks up the ends of the selected topics.
    async fn observe(
        &self,
        runtime: &Runtime,
        source: &Source,
        pattern: Option<&str>,
    ) -> Result<(Vec<Arc<Topic>>, Observation), ApiError> {
        let view = source.newest_view().await.map_err(|problem| not_ready(vec![problem]))?;
        let mut problems = self.copy_metadata(runtime, source, &view, true).await;
        // The command would otherwise report a problem of the last pass as a loss.
        lock(&runtime.report).problems.retain(|earlier| problems.contains(earlier));
        let (image, compiled) = (self.cluster.image(), pattern.map(compile).transpose()?);
        // Any topic's records may refer to the schemas.
        let is_selected =
            |topic: &String| topic == SCHEMAS_TOPIC || compiled.as_ref().is_none_or(|pattern| pattern.matches(topic));
        problems.retain(|problem| problem.topic.as_ref().is_none_or(is_selected));
        if !problems.is_empty() {
            return Err(not_ready(problems.iter().map(Problem::to_string).collect()));
        }
        let (topics, groups) = (select(&image, &runtime.name, pattern)?, lock(&runtime.report).groups.clone());
        let ends = source_ends(source, &view, &image, &topics.iter().map(Arc::as_ref).collect::<Vec<_>>(), true).await;
        Ok((topics, Observation { ends, groups }))
    }
}

/// Why a partition whose source ends at `source_end` cannot be promoted yet.
fn incompleteness(leader: Option<&LeaderStatus>, source_end: i64) -> Option<String> {
    let Some(LeaderStatus { status, safe_end_offset, shortfall, .. }) = leader else {
        return Some("its leader here is unavailable".to_owned());
    };
    if !status.is_copying {
        Some(status.problem.clone().unwrap_or_else(|| "it is not being copied yet".to_owned()))
    } else if shortfall.is_some() {
        shortfall.clone()
    } else if *safe_end_offset != source_end {
        Some(format!("the copy ends at offset {safe_end_offset}, and the source at {source_end}"))
    } else {
        let (producer_id, offset) = status.open_transactions.first()?;
        Some(format!("producer {producer_id} has had a transaction open at the source since offset {offset}"))
    }
}
