//! Reading as a member of a consumer group, of either protocol.
//!
//! Partitions are given up before every rebalance (the eager protocol).

use std::collections::BTreeMap;
use std::sync::Arc;
use std::sync::atomic::Ordering;
use std::time::Duration;

use protocol::ErrorCode;
use protocol::messages::join_group::JoinGroupResponse;
use tokio::sync::watch;
use tokio::task::JoinHandle;
use tokio::time::Instant;

use crate::committed::fetch_stable;
use crate::membership::{Coordinator, Identity, Synced};
use crate::retry::Retries;
use crate::{
    Assignor, ClientError, Cluster, Consumer, FetchedRecord, Isolation, StartOffset, TopicPartition, list_offsets,
};

/// How often to ask whether a transaction has ended that commits positions of ours.
const UNSTABLE_PAUSE: Duration = Duration::from_millis(100);

/// Who deals the partitions of a group (group.protocol).
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub enum GroupProtocol {
    /// One of the members.
    #[default]
    Classic,
    /// The coordinator (KIP-848).
    Consumer,
}

/// How a member behaves. [`GroupConfig::new`] has the defaults of Kafka's consumer.
#[derive(Clone, Debug)]
pub struct GroupConfig {
    /// The group.
    pub group_id: String,
    /// Who deals the partitions. If it is the coordinator, it has an assignor and intervals of its own.
    pub protocol: GroupProtocol,
    /// What to read.
    pub topics: Vec<String>,
    /// Where to begin when the group has committed nothing.
    pub start: StartOffset,
    /// Whether a partition without a position, or with one that is gone, is an error instead (auto.offset.reset=none).
    pub needs_position: bool,
    /// Which records are seen.
    pub isolation: Isolation,
    /// How partitions are dealt.
    pub assignor: Assignor,
    /// A member that is silent for so long is taken for dead.
    pub session_timeout: Duration,
    /// How long the others wait in a rebalance until this member joins again.
    pub rebalance_timeout: Duration,
    /// How often to say that one is alive; well below the session's timeout.
    pub heartbeat_interval: Duration,
    /// How often the leader of the group looks whether topics have appeared, gone or grown.
    pub metadata_interval: Duration,
    /// How often [`GroupConsumer::next`] commits what it gave out before; never, if not set.
    pub commit_interval: Option<Duration>,
    /// A name that lasts over restarts (KIP-345): a member that comes back in time gets its partitions back without a
    /// rebalance, and leaving is left to the session's timeout.
    pub group_instance_id: Option<String>,
}

impl GroupConfig {
    /// A member with the defaults of Kafka's consumer: 45 s session, 5 min rebalance, 3 s heartbeat, a look at the
    /// topics every 5 min, a commit every 5 s, and a start at the end.
    pub fn new(group_id: &str, topics: &[&str]) -> GroupConfig {
        GroupConfig {
            group_id: group_id.into(),
            protocol: GroupProtocol::Classic,
            topics: topics.iter().map(|topic| topic.to_string()).collect(),
            start: StartOffset::Latest,
            needs_position: false,
            isolation: Isolation::ReadUncommitted,
            assignor: Assignor::Range,
            session_timeout: Duration::from_secs(45),
            rebalance_timeout: Duration::from_secs(300),
            heartbeat_interval: Duration::from_secs(3),
            metadata_interval: Duration::from_secs(300),
            commit_interval: Some(Duration::from_secs(5)),
            group_instance_id: None,
        }
    }
}

/// What happens to a member.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum GroupEvent {
    /// The group rebalances: these partitions are no longer ours. Also said when there were none.
    Revoked(Vec<TopicPartition>),
    /// The group has rebalanced, and these partitions are ours.
    Assigned(Vec<TopicPartition>),
    /// A record of one of our partitions.
    Record(FetchedRecord),
}

/// A member of a consumer group.
pub struct GroupConsumer {
    cluster: Cluster,
    coordinator: Arc<Coordinator>,
    identity: Identity,
    consumer: Consumer,
    heart: Option<Heart>,
    /// Ours since the last rebalance, as long as it is not known where to begin.
    unplaced: Option<Vec<TopicPartition>>,
    /// Of finding that out.
    retries: Retries,
    /// What the group knows of our positions.
    committed: BTreeMap<TopicPartition, i64>,
    next_commit: Option<Instant>,
}

/// The task that says we are alive, as long as this exists.
struct Heart {
    task: JoinHandle<()>,
    /// Why it stopped; nothing while it beats.
    stopped: watch::Receiver<Option<ErrorCode>>,
}

impl Drop for Heart {
    fn drop(&mut self) {
        self.task.abort();
    }
}

impl GroupConsumer {
    /// A consumer that joins its group with the first [`GroupConsumer::next`].
    pub fn new(cluster: &Cluster, config: GroupConfig) -> GroupConsumer {
        GroupConsumer {
            cluster: cluster.clone(),
            consumer: Consumer::new(cluster).isolation(config.isolation),
            coordinator: Arc::new(Coordinator::new(cluster, config)),
            identity: Identity::default(),
            heart: None,
            unplaced: None,
            retries: Retries::default(),
            committed: BTreeMap::new(),
            next_commit: None,
        }
    }

    /// The partitions that are ours in this generation.
    pub fn assignment(&self) -> impl Iterator<Item = &TopicPartition> {
        self.consumer.assignment()
    }

    /// The generation or epoch in which our partitions were dealt, −1 outside of any.
    pub fn generation_id(&self) -> i32 {
        self.identity.generation_id
    }

    /// The name that the coordinator gave us; empty before we joined.
    pub fn member_id(&self) -> &str {
        &self.identity.member_id
    }

    /// Whether we are in a generation and have given out everything there was.
    pub fn is_caught_up(&self) -> bool {
        self.heart.is_some() && self.unplaced.is_none() && self.consumer.is_caught_up()
    }

    /// The next record of our partitions, or `None` if none came within `wait`. Joins the group, and joins it again when
    /// it rebalances, which may take longer than `wait`. While a transaction is open that commits positions of ours,
    /// nothing comes: it may have dealt with the next records. May be cancelled: no record is lost.
    ///
    /// # Errors
    /// [`ClientError`], after retries.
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

    /// As [`GroupConsumer::next`], for whoever wants to hear of rebalances too: a rebalance is said when the partitions
    /// are lost, before the group is joined again.
    ///
    /// # Errors
    /// [`ClientError`], after retries.
    pub async fn next_event(&mut self, wait: Duration) -> Result<Option<GroupEvent>, ClientError> {
        let deadline = Instant::now() + wait;
        loop {
            if let Some(heart) = &self.heart
                && heart.has_stopped()
            {
                return Ok(Some(GroupEvent::Revoked(self.give_up_partitions().await)));
            }
            if self.heart.is_none() {
                self.become_member().await?;
            }
            let Some(heart) = &self.heart else { continue };
            let mut stopped = heart.stopped.clone();
            if let Some(assigned) = self.unplaced.clone() {
                let is_placed = tokio::select! {
                    biased;
                    _ = stopped.wait_for(Option::is_some) => continue,
                    is_placed = self.find_positions(&assigned, deadline) => is_placed,
                };
                match is_placed {
                    Ok(is_placed) => return Ok(is_placed.then_some(GroupEvent::Assigned(assigned))),
                    // What was dealt out may not be there any more: it is dealt again.
                    Err(failure) => {
                        (self.heart, self.unplaced) = (None, None);
                        self.retries.after(failure).await?;
                        continue;
                    }
                }
            }
            self.commit_if_due().await;
            tokio::select! {
                biased;
                // Either the heart stopped or its task is gone; both end in a look at it.
                _ = stopped.wait_for(Option::is_some) => {}
                record = self.consumer.next(deadline.saturating_duration_since(Instant::now())) => {
                    return Ok(record?.map(GroupEvent::Record));
                }
            }
        }
    }

    /// Commits the position behind the last record that [`GroupConsumer::next`] gave out, for each partition.
    ///
    /// # Errors
    /// [`ClientError`], after retries. ILLEGAL_GENERATION, UNKNOWN_MEMBER_ID and REBALANCE_IN_PROGRESS say that the group
    /// has gone on without us: the records will come to somebody again.
    pub async fn commit(&mut self) -> Result<(), ClientError> {
        let positions = self.consumer.positions();
        let changed = |(place, offset): &(TopicPartition, i64)| self.committed.get(place) != Some(offset);
        let changed: BTreeMap<_, _> = positions.into_iter().filter(changed).collect();
        self.commit_at(changed).await
    }

    /// Commits these positions: for each partition, the offset of the next record to read.
    ///
    /// # Errors
    /// As [`GroupConsumer::commit`].
    pub async fn commit_at(&mut self, changed: BTreeMap<TopicPartition, i64>) -> Result<(), ClientError> {
        if changed.is_empty() || self.identity.generation_id < 0 {
            return Ok(());
        }
        let mut retries = Retries::default();
        while let Err(failure) = self.coordinator.commit(&self.identity, &changed).await {
            match failure.code() {
                Some(ErrorCode::REBALANCE_IN_PROGRESS) => return Err(failure),
                // A heartbeat has brought another one meanwhile.
                Some(ErrorCode::STALE_MEMBER_EPOCH) => retries.after_any(failure).await?,
                _ => retries.after(failure).await?,
            }
        }
        self.committed.extend(changed);
        Ok(())
    }

    /// Wants these topics from now on. If they are others than before, the group rebalances.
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
        self.heart = None;
        self.unplaced = None;
        self.consumer.assign_at(BTreeMap::new(), None);
        let epoch = self.coordinator.epoch.load(Ordering::Relaxed);
        self.coordinator = Arc::new(Coordinator::new(&self.cluster, config));
        self.coordinator.epoch.store(epoch, Ordering::Relaxed);
    }

    /// Commits, if this member commits on its own, and leaves the group.
    ///
    /// # Errors
    /// [`ClientError`]; the group notices the absence when the session is over.
    pub async fn leave(mut self) -> Result<(), ClientError> {
        let committed = match self.coordinator.config.commit_interval {
            Some(_) => self.commit().await,
            None => Ok(()),
        };
        self.heart = None;
        let is_static = self.coordinator.config.group_instance_id.is_some();
        let left = match self.coordinator.config.protocol {
            _ if self.identity.member_id.is_empty() => Ok(()),
            GroupProtocol::Consumer => self.coordinator.say_goodbye(&self.identity).await,
            GroupProtocol::Classic if is_static => Ok(()),
            GroupProtocol::Classic => self.coordinator.leave(&self.identity).await,
        };
        committed.and(left)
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

    /// Notes that the group goes on without us; answers what was ours.
    async fn give_up_partitions(&mut self) -> Vec<TopicPartition> {
        let stopped = self.heart.as_ref().and_then(|heart| *heart.stopped.borrow());
        if stopped == Some(ErrorCode::REBALANCE_IN_PROGRESS) && self.coordinator.config.commit_interval.is_some() {
            // The last moment before the partitions are somebody else's.
            if let Err(error) = self.commit().await {
                tracing::warn!(%error, "offset commit before rebalance failed");
            }
        }
        self.heart = None;
        if let Some(code) = stopped {
            self.note_loss(code);
        }
        // Of what was never said to be ours nobody needs to hear that it is lost.
        self.unplaced = None;
        let lost = self.assignment().cloned().collect();
        self.consumer.assign_at(BTreeMap::new(), None);
        lost
    }

    /// Joins the group, as often as it takes.
    async fn become_member(&mut self) -> Result<(), ClientError> {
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
                    self.note_loss(code);
                    retries.after_any(failure).await?;
                }
                Some(ErrorCode::REBALANCE_IN_PROGRESS) => retries.after_any(failure).await?,
                _ => retries.after(failure).await?,
            }
        }
    }

    fn note_loss(&mut self, code: ErrorCode) {
        if code == ErrorCode::REBALANCE_IN_PROGRESS && self.coordinator.config.protocol == GroupProtocol::Consumer {
            // Only its partitions have changed.
            return;
        }
        self.identity.generation_id = -1;
        if code == ErrorCode::UNKNOWN_MEMBER_ID {
            self.identity.member_id.clear();
        }
    }

    /// One attempt: join, sync, and start the heart.
    async fn join(&mut self) -> Result<(), ClientError> {
        if self.coordinator.config.protocol == GroupProtocol::Consumer {
            let taken = self.coordinator.take(&mut self.identity).await?;
            self.unplaced = Some(taken.assigned.clone());
            let (coordinator, identity) = (Arc::clone(&self.coordinator), self.identity.clone());
            self.heart = Some(Heart::start(async move { coordinator.beat_until_dealt(&identity, &taken).await }));
            return Ok(());
        }
        let joined: JoinGroupResponse = self.coordinator.join(&self.identity.member_id).await?;
        if !joined.member_id.is_empty() {
            self.identity.member_id.clone_from(&joined.member_id);
        }
        self.coordinator.check("JoinGroup", joined.error_code)?;
        self.identity.generation_id = joined.generation_id;
        let Synced { assigned, dealt } = self.coordinator.sync(&joined).await?;
        let (coordinator, identity) = (Arc::clone(&self.coordinator), self.identity.clone());
        self.heart = Some(Heart::start(async move {
            tokio::select! {
                code = beat(&coordinator, &identity) => code,
                code = watch_topics(&coordinator, dealt) => code,
            }
        }));
        self.unplaced = Some(assigned);
        Ok(())
    }

    /// Finds out where to begin with what is ours, and begins. Answers false when it is `deadline` and a transaction that
    /// commits some of it has still not ended.
    async fn find_positions(&mut self, assigned: &[TopicPartition], deadline: Instant) -> Result<bool, ClientError> {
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
                    let next = Instant::now() + UNSTABLE_PAUSE;
                    tokio::time::sleep_until(next.min(deadline)).await;
                    if next >= deadline {
                        return Ok(false);
                    }
                }
                Err(failure) => retries.after(failure).await?,
            }
        }
        let committed = committed.into_iter().map(|(place, committed)| (place, committed.offset)).collect();
        self.begin_at(assigned, committed).await?;
        Ok(true)
    }

    /// Reads what is ours from where the group is, or from where it is to begin.
    async fn begin_at(
        &mut self,
        assigned: &[TopicPartition],
        committed: BTreeMap<TopicPartition, i64>,
    ) -> Result<(), ClientError> {
        let GroupConfig { start, needs_position, ref group_id, commit_interval, .. } = self.coordinator.config;
        let fresh: Vec<_> = assigned.iter().filter(|place| !committed.contains_key(*place)).cloned().collect();
        if needs_position && let Some(place) = fresh.first() {
            return Err(ClientError::NoPosition { group_id: group_id.clone(), place: place.clone() });
        }
        let mut positions = list_offsets(&self.cluster, &fresh, start).await?;
        positions.extend(committed.iter().map(|(place, offset)| (place.clone(), *offset)));
        let can_reset = matches!(start, StartOffset::Earliest | StartOffset::Latest) && !needs_position;
        self.consumer.assign_at(positions, can_reset.then_some(start));
        self.committed = committed;
        self.next_commit = commit_interval.map(|interval| Instant::now() + interval);
        self.unplaced = None;
        self.retries.reset();
        Ok(())
    }
}

impl Heart {
    /// Beats until `beating` says why it is no use any more.
    fn start(beating: impl Future<Output = ErrorCode> + Send + 'static) -> Heart {
        let (stop, stopped) = watch::channel(None);
        let task = tokio::spawn(async move {
            let _ = stop.send(Some(beating.await));
        });
        Heart { task, stopped }
    }

    fn has_stopped(&self) -> bool {
        self.stopped.borrow().is_some() || self.task.is_finished()
    }
}

/// Says that we are alive until it is no use any more; answers why.
async fn beat(coordinator: &Coordinator, identity: &Identity) -> ErrorCode {
    let mut retries = Retries::default();
    loop {
        tokio::time::sleep(coordinator.config.heartbeat_interval).await;
        let Err(failure) = coordinator.heartbeat(identity).await else {
            retries.reset();
            continue;
        };
        let code = failure.code().unwrap_or(ErrorCode::NETWORK_EXCEPTION);
        if code == ErrorCode::REBALANCE_IN_PROGRESS || retries.after(failure).await.is_err() {
            return code;
        }
    }
}

/// Ends when the topics are not what the leader dealt out: it has to join again, and with it everybody.
async fn watch_topics(coordinator: &Coordinator, dealt: Option<BTreeMap<String, i32>>) -> ErrorCode {
    let Some(dealt) = dealt else { return std::future::pending().await };
    loop {
        tokio::time::sleep(coordinator.config.metadata_interval).await;
        // Others' topics that did not exist are not in `dealt`; ours are asked for in any case.
        let names = dealt.keys().chain(&coordinator.config.topics);
        match coordinator.partition_counts(names).await {
            Ok(now) if now != dealt => return ErrorCode::REBALANCE_IN_PROGRESS,
            Ok(_) => {}
            Err(error) => tracing::debug!(%error, "topic metadata refresh failed"),
        }
    }
}
