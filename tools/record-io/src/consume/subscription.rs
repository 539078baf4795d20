//! Tracks the partitions that a consumer reads as topics are created and partitions are added.

use std::collections::BTreeSet;
use std::time::Duration;

use client::{ClientError, Cluster, TopicPartition};
use protocol::ErrorCode;
use tokio::time::Instant;
use toolkit::admin::topics;

use super::arguments::ReadArgs;

/// The default metadata refresh interval, as in Kafka's clients (`metadata.max.age.ms`).
const REFRESH_INTERVAL: Duration = Duration::from_secs(300);
/// The retry backoff after a failed refresh.
const REFRESH_BACKOFF: Duration = Duration::from_secs(1);

/// A subscription by topic names or by pattern.
pub(super) struct Subscription {
    args: ReadArgs,
    /// The subscribed topics, as of the last refresh.
    pub(super) topics: Vec<String>,
    known_partitions: BTreeSet<TopicPartition>,
    next_refresh: Option<Instant>,
}

impl Subscription {
    /// Creates the subscription and returns its initial partitions. Fails if a named topic or partition does not
    /// exist.
    pub(super) async fn open(
        cluster: &Cluster,
        args: &ReadArgs,
    ) -> Result<(Subscription, Vec<TopicPartition>), ClientError> {
        for name in &args.topics {
            let topic = match args.create {
                true => cluster.topic_or_create(name).await?,
                false => cluster.topic(name).await?,
            };
            for wanted in &args.partition {
                if !topic.partitions.iter().any(|partition| partition.index == *wanted) {
                    let code = ErrorCode::UNKNOWN_TOPIC_OR_PARTITION;
                    ClientError::check(format!("{name}-{wanted}"), code, None)?;
                }
            }
        }
        let mut subscription = Subscription {
            args: args.clone(),
            topics: args.topics.clone(),
            known_partitions: BTreeSet::new(),
            next_refresh: None,
        };
        let found = subscription.refresh(cluster).await?;
        Ok((subscription, found))
    }

    /// Returns whether to keep waiting while a broker is unavailable.
    pub(super) fn waits_for_cluster(&self) -> bool {
        self.args.waits_for_cluster
    }

    /// Returns the time of the next refresh, or `None` if explicit partitions or offsets were requested.
    pub(super) fn next_refresh(&self) -> Option<Instant> {
        self.next_refresh
    }

    /// Schedules a retry after a failed refresh.
    pub(super) fn schedule_retry(&mut self) {
        self.next_refresh = Some(Instant::now() + REFRESH_BACKOFF);
    }

    /// Refreshes the metadata and returns the new partitions. The partitions of a deleted topic stay known, in case it
    /// is recreated.
    pub(super) async fn refresh(&mut self, cluster: &Cluster) -> Result<Vec<TopicPartition>, ClientError> {
        if let Some(pattern) = &self.args.settings.include {
            let is_wanted = |topic: &topics::TopicListing| {
                (self.args.settings.include_internal || !topic.is_internal) && pattern.matches(&topic.name)
            };
            let listed = topics::list(cluster).await?;
            self.topics = listed.into_iter().filter(is_wanted).map(|topic| topic.name).collect();
        }
        let names: Vec<&str> = self.topics.iter().map(String::as_str).collect();
        let mut new_partitions = Vec::new();
        if !names.is_empty() {
            // Skip topics with errors. The next refresh tries them again.
            for topic in cluster.topics(Some(&names)).await?.into_iter().flatten() {
                let is_wanted = |index| self.args.partition.is_empty() || self.args.partition.contains(&index);
                new_partitions.extend(topic.all_partitions().filter(|partition| is_wanted(partition.partition)));
            }
        }
        new_partitions.retain(|partition| self.known_partitions.insert(partition.clone()));
        let is_fixed = !self.args.partition.is_empty() || self.args.offset.is_some();
        let interval = self.args.settings.refresh_interval.unwrap_or(REFRESH_INTERVAL);
        self.next_refresh = (!is_fixed).then(|| Instant::now() + interval);
        Ok(new_partitions)
    }
}
