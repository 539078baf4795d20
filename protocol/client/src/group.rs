//! A consumer group member, for both the classic and the consumer protocol.
//!
//! The member revokes all its partitions before every rebalance (eager rebalancing).

use futures_util::future::BoxFuture;
use ordered::CollectOrdered;
use std::collections::BTreeMap;
use std::sync::Arc;
use std::sync::atomic::Ordering;
use std::time::Duration;

use protocol::ErrorCode;
use protocol::messages::join_group::JoinGroupResponse;
use tokio::sync::watch;
use tokio::task::JoinHandle;
use tokio::time::Instant;

use crate::classic_membership::{GroupCoordinatorClient, Membership, SyncResult};
use crate::committed::fetch_stable;
use crate::group_config::{GroupConfig, GroupProtocol};
use crate::retry::Retries;
use crate::{ClientError, Cluster, Consumer, FetchedRecord, StartOffset, TopicPartition, list_offsets};

/// The retry interval while an open transaction has pending offsets for the assigned partitions.
const UNSTABLE_OFFSET_BACKOFF: Duration = Duration::from_millis(100);

/// An event returned by [`GroupConsumer::next_event`].
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum GroupEvent {
    /// A rebalance started and these partitions were revoked. Also emitted if the assignment was empty.
    Revoked(Vec<TopicPartition>),
    /// A rebalance completed and these partitions were assigned.
    Assigned(Vec<TopicPartition>),
    /// A record from an assigned partition.
    Record(FetchedRecord),
}

/// A member of a consumer group.
pub struct GroupConsumer {
    cluster: Cluster,
    coordinator: Arc<GroupCoordinatorClient>,
    membership: Membership,
    consumer: Consumer,
    heartbeat: Option<HeartbeatTask>,
    /// Newly assigned partitions whose start positions are not resolved yet.
    unpositioned: Option<Vec<TopicPartition>>,
    /// Counts the failed attempts to resolve the start positions of `unpositioned`.
    retries: Retries,
    /// The last committed offsets.
    committed: BTreeMap<TopicPartition, i64>,
    next_commit: Option<Instant>,
}

/// The heartbeat task, aborted on drop.
struct HeartbeatTask {
    task: JoinHandle<()>,
    /// The reason that the task stopped; `None` while it runs.
    stopped: watch::Receiver<Option<ErrorCode>>,
}

impl Drop for HeartbeatTask {
    fn drop(&mut self) {
        self.task.abort();
    }
}

impl GroupConsumer {
    /// Creates a consumer that joins its group on the first call to [`GroupConsumer::next`].
    pub fn new(cluster: &Cluster, config: GroupConfig) -> GroupConsumer {
        GroupConsumer {
            cluster: cluster.clone(),
            consumer: Consumer::new(cluster).isolation(config.isolation),
            coordinator: Arc::new(GroupCoordinatorClient::new(cluster, config)),
            membership: Membership::default(),
            heartbeat: None,
            unpositioned: None,
            retries: Retries::default(),
            committed: BTreeMap::new(),
            next_commit: None,
        }
    }

    /// The partitions assigned in the current generation.
    pub fn assignment(&self) -> impl Iterator<Item = &TopicPartition> {
        self.consumer.assignment()
    }

    /// The generation or member epoch of the current assignment, or −1 if there is none.
    pub fn generation_id(&self) -> i32 {
        self.membership.generation_id
    }

    /// The member id assigned by the coordinator; empty before the first join.
    pub fn member_id(&self) -> &str {
        &self.membership.member_id
    }

    /// Whether the member is in a generation and has returned all available records.
    pub fn is_caught_up(&self) -> bool {
        self.heartbeat.is_some() && self.unpositioned.is_none() && self.consumer.is_caught_up()
    }

    /// Returns the next record, or `None` if none arrives within `wait`. Joins or rejoins the group as needed, which
    /// may take longer than `wait`.
    ///
    /// Returns no records while an open transaction has pending offsets for the assigned partitions, because that
    /// transaction may already have processed them. Cancel safe: no record is lost.
    pub async fn next(&mut self, wait: Duration) -> Result<Option<FetchedRecord>, ClientError> {
        let deadline = Instant::now() + wait;
        loop {
            match self.next_event(deadline.saturating_duration_since(Instant::now())).await? {
                Some(GroupEvent::Record(record)) => return Ok(Some(record)),
                Some(GroupEvent::Revoked(_) | GroupEvent::Assigned(_)) => {}
                None => return Ok(None),
            }
        }
    }

    /// Like [`GroupConsumer::next`], but also reports rebalances. Revocation is reported before the member rejoins.
    pub fn next_event(&mut self, wait: Duration) -> BoxFuture<'_, Result<Option<GroupEvent>, ClientError>> {
        Box::pin(async move {
            let deadline = Instant::now() + wait;
            loop {
                if let Some(heartbeat) = &self.heartbeat
                    && heartbeat.has_stopped()
                {
                    return Ok(Some(GroupEvent::Revoked(self.revoke_partitions().await)));
                }
                if self.heartbeat.is_none() {
                    self.join_with_retries().await?;
                }
                let Some(heartbeat) = &self.heartbeat else { continue };
                let mut stopped = heartbeat.stopped.clone();
                if let Some(assigned) = self.unpositioned.clone() {
                    let is_positioned = tokio::select! {
                        biased;
                        _ = stopped.wait_for(Option::is_some) => continue,
                        is_positioned = self.resolve_positions(&assigned, deadline) => is_positioned,
                    };
                    match is_positioned {
                        Ok(is_positioned) => return Ok(is_positioned.then_some(GroupEvent::Assigned(assigned))),
                        // Resolving the start positions failed, perhaps because the assigned partitions no longer exist.
                        // Rejoin for a new assignment.
                        Err(failure) => {
                            (self.heartbeat, self.unpositioned) = (None, None);
                            self.retries.after(failure).await?;
                            continue;
                        }
                    }
                }
                self.commit_if_due().await;
                tokio::select! {
                    biased;
                    // Wake up if the heartbeat task stops or is dropped. The next loop iteration handles both cases.
                    _ = stopped.wait_for(Option::is_some) => {}
                    record = self.consumer.next(deadline.saturating_duration_since(Instant::now())) => {
                        return Ok(record?.map(GroupEvent::Record));
                    }
                }
            }
        })
    }

    /// Takes back the last record returned, which could not be processed, so that no commit passes it.
    pub fn put_back(&mut self, record: FetchedRecord) {
        self.consumer.put_back(record);
    }

    /// Commits, for each partition, the offset after the last record returned by [`GroupConsumer::next`].
    ///
    /// # Errors
    /// ILLEGAL_GENERATION, UNKNOWN_MEMBER_ID and REBALANCE_IN_PROGRESS mean that the group has rebalanced without this
    /// member, so the records will be redelivered.
    pub async fn commit(&mut self) -> Result<(), ClientError> {
        let positions = self.consumer.positions();
        let changed =
            |(topic_partition, offset): &(TopicPartition, i64)| self.committed.get(topic_partition) != Some(offset);
        let changed = positions.into_iter().filter(changed).collect_map();
        self.commit_at(changed).await
    }

    /// Commits the given offsets, each of which is the next record to read.
    ///
    /// # Errors
    /// See [`GroupConsumer::commit`].
    pub async fn commit_at(&mut self, changed: BTreeMap<TopicPartition, i64>) -> Result<(), ClientError> {
        if changed.is_empty() || self.membership.generation_id < 0 {
            return Ok(());
        }
        let mut retries = Retries::default();
        while let Err(failure) = self.coordinator.commit(&self.membership, &changed).await {
            match failure.code() {
                Some(ErrorCode::REBALANCE_IN_PROGRESS) => return Err(failure),
                // Retry, because a concurrent heartbeat has updated the member epoch.
                Some(ErrorCode::STALE_MEMBER_EPOCH) => retries.after_any(failure).await?,
                _ => retries.after(failure).await?,
            }
        }
        self.committed.extend(changed);
        Ok(())
    }

    /// Replaces the subscription. A change triggers a rebalance.
    pub async fn subscribe(&mut self, topics: &[String]) {
        let config = &self.coordinator.config;
        if config.topics == topics {
            return;
        }
        let config = GroupConfig { topics: topics.to_vec(), ..config.clone() };
        if config.commit_interval.is_some()
            && let Err(error) = self.commit().await
        {
            tracing::warn!(%error, "offset commit before rebalance failed");
        }
        self.heartbeat = None;
        self.unpositioned = None;
        self.consumer.assign_at(BTreeMap::new(), None);
        let epoch = self.coordinator.epoch.load(Ordering::Relaxed);
        self.coordinator = Arc::new(GroupCoordinatorClient::new(&self.cluster, config));
        self.coordinator.epoch.store(epoch, Ordering::Relaxed);
    }

    /// Commits offsets if auto-commit is enabled, and leaves the group. If leaving fails, the coordinator removes the
    /// member after the session timeout.
    pub async fn leave(mut self) -> Result<(), ClientError> {
        let committed = match self.coordinator.config.commit_interval {
            Some(_) => self.commit().await,
            None => Ok(()),
        };
        self.heartbeat = None;
        let is_static = self.coordinator.config.group_instance_id.is_some();
        let leave_result = match self.coordinator.config.protocol {
            _ if self.membership.member_id.is_empty() => Ok(()),
            GroupProtocol::Consumer => self.coordinator.send_leave_heartbeat(&self.membership).await,
            GroupProtocol::Classic if is_static => Ok(()),
            GroupProtocol::Classic => self.coordinator.leave(&self.membership).await,
        };
        committed.and(leave_result)
    }

    async fn commit_if_due(&mut self) {
        let Some(interval) = self.coordinator.config.commit_interval else { return };
        let now = Instant::now();
        if self.next_commit.is_some_and(|due| now >= due) {
            if let Err(error) = self.commit().await {
                tracing::warn!(%error, "offset commit failed");
            }
            self.next_commit = Some(now + interval);
        }
    }

    /// Revokes the assignment after the heartbeat task has stopped. Returns the revoked partitions.
    async fn revoke_partitions(&mut self) -> Vec<TopicPartition> {
        let stopped = self.heartbeat.as_ref().and_then(|heartbeat| *heartbeat.stopped.borrow());
        if stopped == Some(ErrorCode::REBALANCE_IN_PROGRESS) && self.coordinator.config.commit_interval.is_some() {
            // This is the last chance to commit before the partitions are reassigned.
            if let Err(error) = self.commit().await {
                tracing::warn!(%error, "offset commit before rebalance failed");
            }
        }
        self.heartbeat = None;
        if let Some(code) = stopped {
            self.reset_membership(code);
        }
        // Drop the partitions that still await their start positions. They were never reported as assigned, so they are
        // not reported as revoked either.
        self.unpositioned = None;
        let revoked = self.assignment().cloned().collect();
        self.consumer.assign_at(BTreeMap::new(), None);
        revoked
    }

    /// Joins the group, with retries.
    async fn join_with_retries(&mut self) -> Result<(), ClientError> {
        let mut retries = Retries::default();
        loop {
            let failure = match self.join().await {
                Ok(()) => return Ok(()),
                Err(failure) => failure,
            };
            match failure.code() {
                Some(ErrorCode::MEMBER_ID_REQUIRED) => {}
                Some(
                    code @ (ErrorCode::UNKNOWN_MEMBER_ID
                    | ErrorCode::ILLEGAL_GENERATION
                    | ErrorCode::FENCED_MEMBER_EPOCH),
                ) => {
                    self.reset_membership(code);
                    retries.after_any(failure).await?;
                }
                Some(ErrorCode::REBALANCE_IN_PROGRESS) => retries.after_any(failure).await?,
                _ => retries.after(failure).await?,
            }
        }
    }

    fn reset_membership(&mut self, code: ErrorCode) {
        if code == ErrorCode::REBALANCE_IN_PROGRESS && self.coordinator.config.protocol == GroupProtocol::Consumer {
            // With the consumer protocol, this code only means that the assignment changed. Keep the member epoch,
            // which is still valid.
            return;
        }
        self.membership.generation_id = -1;
        if code == ErrorCode::UNKNOWN_MEMBER_ID {
            self.membership.member_id.clear();
        }
    }

    /// Makes one attempt to join and sync, then starts the heartbeat task.
    async fn join(&mut self) -> Result<(), ClientError> {
        if self.coordinator.config.protocol == GroupProtocol::Consumer {
            let accepted = self.coordinator.reconcile(&mut self.membership).await?;
            self.unpositioned = Some(accepted.assigned.clone());
            let (coordinator, membership) = (Arc::clone(&self.coordinator), self.membership.clone());
            self.heartbeat = Some(HeartbeatTask::start(async move {
                coordinator.heartbeat_until_reassigned(&membership, &accepted).await
            }));
            return Ok(());
        }
        let joined: JoinGroupResponse = self.coordinator.join(&self.membership.member_id).await?;
        if !joined.member_id.is_empty() {
            self.membership.member_id.clone_from(&joined.member_id);
        }
        self.coordinator.check("JoinGroup", joined.error_code)?;
        self.membership.generation_id = joined.generation_id;
        let SyncResult { assigned, assigned_counts } = self.coordinator.sync(&joined).await?;
        let (coordinator, membership) = (Arc::clone(&self.coordinator), self.membership.clone());
        self.heartbeat = Some(HeartbeatTask::start(async move {
            tokio::select! {
                code = heartbeat_until_rebalance(&coordinator, &membership) => code,
                code = watch_topics(&coordinator, assigned_counts) => code,
            }
        }));
        self.unpositioned = Some(assigned);
        Ok(())
    }

    /// Resolves the start positions of the assigned partitions. Returns false if an open transaction still has pending
    /// offsets for them at `deadline`.
    async fn resolve_positions(&mut self, assigned: &[TopicPartition], deadline: Instant) -> Result<bool, ClientError> {
        let mut retries = Retries::default();
        let group_id = &self.coordinator.config.group_id;
        let mut committed = BTreeMap::new();
        while !assigned.is_empty() {
            match fetch_stable(&self.cluster, group_id, assigned).await {
                Ok(found) => {
                    committed = found;
                    break;
                }
                Err(failure) if failure.code() == Some(ErrorCode::UNSTABLE_OFFSET_COMMIT) => {
                    let next = Instant::now() + UNSTABLE_OFFSET_BACKOFF;
                    tokio::time::sleep_until(next.min(deadline)).await;
                    if next >= deadline {
                        return Ok(false);
                    }
                }
                Err(failure) => retries.after(failure).await?,
            }
        }
        let committed =
            committed.into_iter().map(|(topic_partition, committed)| (topic_partition, committed.offset)).collect_map();
        self.start_consuming(assigned, committed).await?;
        Ok(true)
    }

    /// Starts consuming from the committed offsets, or from the configured start where there are none.
    async fn start_consuming(
        &mut self,
        assigned: &[TopicPartition],
        committed: BTreeMap<TopicPartition, i64>,
    ) -> Result<(), ClientError> {
        let GroupConfig { start, needs_position, ref group_id, commit_interval, .. } = self.coordinator.config;
        let uncommitted: Vec<_> =
            assigned.iter().filter(|topic_partition| !committed.contains_key(*topic_partition)).cloned().collect();
        if needs_position && let Some(topic_partition) = uncommitted.first() {
            return Err(ClientError::NoPosition { group_id: group_id.clone(), place: topic_partition.clone() });
        }
        let mut positions = list_offsets(&self.cluster, &uncommitted, start).await?;
        positions.extend(committed.iter().map(|(topic_partition, offset)| (topic_partition.clone(), *offset)));
        let can_reset = matches!(start, StartOffset::Earliest | StartOffset::Latest) && !needs_position;
        self.consumer.assign_at(positions, can_reset.then_some(start));
        self.committed = committed;
        self.next_commit = commit_interval.map(|interval| Instant::now() + interval);
        self.unpositioned = None;
        self.retries.reset();
        Ok(())
    }
}

impl HeartbeatTask {
    /// Spawns `heartbeat_loop`, which resolves to the reason that heartbeats stopped.
    fn start(heartbeat_loop: impl Future<Output = ErrorCode> + Send + 'static) -> HeartbeatTask {
        let (stop, stopped) = watch::channel(None);
        let task = tokio::spawn(async move {
            let _ = stop.send(Some(heartbeat_loop.await));
        });
        HeartbeatTask { task, stopped }
    }

    fn has_stopped(&self) -> bool {
        self.stopped.borrow().is_some() || self.task.is_finished()
    }
}

/// Sends heartbeats until the group rebalances or a heartbeat fails permanently. Returns the reason for stopping.
async fn heartbeat_until_rebalance(coordinator: &GroupCoordinatorClient, membership: &Membership) -> ErrorCode {
    let mut retries = Retries::default();
    loop {
        tokio::time::sleep(coordinator.config.heartbeat_interval).await;
        let Err(failure) = coordinator.heartbeat(membership).await else {
            retries.reset();
            continue;
        };
        let code = failure.code().unwrap_or(ErrorCode::NETWORK_EXCEPTION);
        if code == ErrorCode::REBALANCE_IN_PROGRESS || retries.after(failure).await.is_err() {
            return code;
        }
    }
}

/// Runs on the group leader. Returns when the topics' partition counts differ from those used for the assignment, so
/// that the group rebalances.
async fn watch_topics(
    coordinator: &GroupCoordinatorClient,
    assigned_counts: Option<BTreeMap<String, i32>>,
) -> ErrorCode {
    let Some(assigned_counts) = assigned_counts else { return std::future::pending().await };
    loop {
        tokio::time::sleep(coordinator.config.metadata_interval).await;
        // `assigned_counts` omits topics that did not exist at assignment time, so add this member's subscription to
        // notice when they are created. A new topic that only other members subscribe to goes unnoticed.
        let names = assigned_counts.keys().chain(&coordinator.config.topics);
        match coordinator.partition_counts(names).await {
            Ok(current_counts) if current_counts != assigned_counts => return ErrorCode::REBALANCE_IN_PROGRESS,
            Ok(_) => {}
            Err(error) => tracing::debug!(%error, "topic metadata refresh failed"),
        }
    }
}
