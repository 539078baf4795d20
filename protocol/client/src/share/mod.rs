//! A share group consumer (KIP-932): polls records that other members cannot get, and acknowledges each of them.
//!
//! Acknowledgements are buffered, and sent with the next poll or commit. A record that is not acknowledged is delivered
//! again once its lock expires or the consumer closes.

mod membership;
mod session;

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use std::time::Duration;

use futures_util::future::BoxFuture;
use protocol::{ErrorCode, Uuid};
use tokio::task::JoinSet;
use tokio::time::{Instant, timeout_at};

use self::membership::{Member, Membership};
use self::session::{Acknowledgements, Exchange, FetchPlan, PartitionKey, Session, SessionOutcome};
use crate::retry::Retries;
use crate::{ClientError, Cluster, FetchedRecord, TopicPartition};

/// How long a broker may hold a fetch. A commit or a new assignment waits at most this long for it.
const FETCH_WAIT: Duration = Duration::from_millis(500);

/// A member's verdict on a record. The values are those of the wire format.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum AcknowledgeType {
    /// The record was processed.
    Accept = 1,
    /// The record should be delivered again.
    Release = 2,
    /// The record cannot be processed, and should not be delivered again.
    Reject = 3,
}

/// A record that this member holds until it acknowledges it.
#[derive(Clone, Debug)]
pub struct AcquiredRecord {
    /// The record.
    pub record: FetchedRecord,
    /// The number of deliveries, including this one.
    pub delivery_count: i16,
    broker_id: i32,
    topic_id: Uuid,
}

/// A member of a share group.
pub struct ShareConsumer {
    member: Arc<Member>,
    membership: Membership,
    /// The names of the subscribed topics, by ID.
    topic_names: BTreeMap<Uuid, Arc<str>>,
    /// The sessions without a request in flight, by broker ID.
    idle: BTreeMap<i32, Session>,
    /// For each broker with a request in flight, whether the request has acknowledgements.
    busy: BTreeMap<i32, bool>,
    requests: JoinSet<SessionOutcome>,
    unsent: BTreeMap<i32, Acknowledgements>,
    received: Vec<AcquiredRecord>,
    /// The first failure of each partition's acknowledgements since the last commit.
    failed: BTreeMap<TopicPartition, ErrorCode>,
    retries: Retries,
}

impl ShareConsumer {
    /// Joins a share group, and sends heartbeats in the background from then on.
    ///
    /// # Errors
    /// The coordinator's refusal, or the last error after retries.
    pub fn join<'a>(
        cluster: &'a Cluster,
        group_id: &'a str,
        topics: &'a [String],
    ) -> BoxFuture<'a, Result<ShareConsumer, ClientError>> {
        Box::pin(async move {
            let member = Arc::new(Member::new(cluster, group_id, topics));
            Ok(ShareConsumer {
                membership: Membership::join(&member).await?,
                member,
                topic_names: BTreeMap::new(),
                idle: BTreeMap::new(),
                busy: BTreeMap::new(),
                requests: JoinSet::new(),
                unsent: BTreeMap::new(),
                received: Vec::new(),
                failed: BTreeMap::new(),
                retries: Retries::default(),
            })
        })
    }

    /// Returns the records that arrive first, or none after `wait`. It is safe to cancel.
    ///
    /// Each broker is asked for `max_records`. Brokers that support it keep to that number; others round it up to
    /// whole batches.
    ///
    /// # Errors
    /// An error that is not retriable, or the last one after retries.
    pub fn poll(
        &mut self,
        max_records: i32,
        wait: Duration,
    ) -> BoxFuture<'_, Result<Vec<AcquiredRecord>, ClientError>> {
        Box::pin(async move {
            let deadline = Instant::now() + wait;
            while self.received.is_empty() {
                self.membership.check()?;
                if let Err(error) = self.start_fetches(max_records).await {
                    self.retries.after(error).await?;
                }
                let next_try = deadline.min(Instant::now() + FETCH_WAIT);
                if self.requests.is_empty() {
                    tokio::time::sleep_until(next_try).await;
                } else if let Ok(Err(error)) = timeout_at(next_try, self.receive()).await {
                    self.retries.after(error).await?;
                }
                if Instant::now() >= deadline {
                    break;
                }
            }
            Ok(std::mem::take(&mut self.received))
        })
    }

    /// Buffers the verdict on a record.
    pub fn acknowledge(&mut self, acquired: &AcquiredRecord, kind: AcknowledgeType) {
        let key = (acquired.topic_id, acquired.record.partition);
        self.unsent.entry(acquired.broker_id).or_default().add(key, acquired.record.offset, kind as i8);
    }

    /// Sends the buffered acknowledgements and waits for their results. Returns the partitions in which an
    /// acknowledgement has failed since the last commit; their records may be delivered again. All others are durable.
    pub async fn commit(&mut self) -> BTreeMap<TopicPartition, ErrorCode> {
        loop {
            let ready: Vec<i32> = self.unsent.keys().copied().filter(|id| !self.busy.contains_key(id)).collect();
            ready.into_iter().for_each(|broker_id| self.start(broker_id, Exchange::Acknowledge));
            if self.unsent.is_empty() && !self.busy.values().any(|has_acknowledgements| *has_acknowledgements) {
                return std::mem::take(&mut self.failed);
            }
            // A failed acknowledgement is recorded, and the next poll repeats a failed fetch.
            let _ = self.receive().await;
        }
    }

    /// Commits, releases the records that were not acknowledged, and leaves the group.
    ///
    /// # Errors
    /// The first failed acknowledgement since the last commit, or the failure to leave.
    pub async fn close(mut self) -> Result<(), ClientError> {
        let failed = self.commit().await;
        // Dropping a fetch closes its connection, which also ends the session.
        self.requests.shutdown().await;
        let open: Vec<i32> = self.idle.keys().copied().collect();
        open.into_iter().for_each(|broker_id| self.start(broker_id, Exchange::Close));
        while self.requests.join_next().await.is_some() {}
        let left = self.membership.leave(&self.member).await;
        match failed.into_iter().next() {
            Some((partition, code)) => ClientError::check(format!("acknowledging records of {partition}"), code, None),
            None => left,
        }
    }

    /// Sends a fetch to each broker that has none in flight, and leads an assigned partition or has a session.
    async fn start_fetches(&mut self, max_records: i32) -> Result<(), ClientError> {
        let (assignment, mut result) = (self.membership.assignment(), Ok(()));
        let mut by_leader: BTreeMap<i32, BTreeSet<PartitionKey>> = BTreeMap::new();
        for name in &self.member.topics {
            let topic = self.member.cluster.cached_topic(name).await?;
            self.topic_names.insert(topic.id, Arc::clone(&topic.name));
            for index in assignment.get(&topic.id).into_iter().flatten() {
                match topic.leader(*index) {
                    Ok(leader) => drop(by_leader.entry(leader).or_default().insert((topic.id, *index))),
                    Err(error) => result = Err(error),
                }
            }
        }
        // The topic of an unknown ID was recreated.
        if result.is_err() || assignment.keys().any(|topic_id| !self.topic_names.contains_key(topic_id)) {
            self.invalidate_metadata();
        }
        let unused: Vec<i32> = self.idle.keys().copied().filter(|id| !by_leader.contains_key(id)).collect();
        unused.into_iter().for_each(|broker_id| self.start(broker_id, Exchange::Close));
        for (broker_id, partitions) in by_leader {
            if !self.busy.contains_key(&broker_id) {
                self.start(broker_id, Exchange::Fetch(FetchPlan { partitions, max_records, wait: FETCH_WAIT }));
            }
        }
        result
    }

    fn start(&mut self, broker_id: i32, exchange: Exchange) {
        let session = self.idle.remove(&broker_id).unwrap_or_else(|| Session::new(&self.member, broker_id));
        let acknowledgements = self.unsent.remove(&broker_id).unwrap_or_default();
        self.busy.insert(broker_id, !acknowledgements.is_empty());
        self.requests.spawn(session.run(exchange, acknowledgements));
    }

    /// Waits for the next response and applies it.
    async fn receive(&mut self) -> Result<(), ClientError> {
        let Some(joined) = self.requests.join_next().await else { return Ok(()) };
        let SessionOutcome { broker_id, session, failed, fetched } =
            joined.unwrap_or_else(|error| std::panic::resume_unwind(error.into_panic()));
        self.busy.remove(&broker_id);
        self.idle.extend(session.map(|session| (broker_id, session)));
        for (key, code) in failed {
            self.failed.entry(self.topic_partition(key)).or_insert(code);
        }
        let mut result = Ok(());
        for (key, data) in fetched.inspect_err(|_| self.invalidate_metadata())? {
            let (topic_partition, mut gaps) = (self.topic_partition(key), Vec::new());
            let records = session::decode(&topic_partition, data, &mut gaps);
            for offset in gaps {
                self.unsent.entry(broker_id).or_default().add(key, offset, session::GAP);
            }
            let acquired =
                |(record, delivery_count)| AcquiredRecord { record, delivery_count, broker_id, topic_id: key.0 };
            result = result.and(records.map(|records| self.received.extend(records.into_iter().map(acquired))));
        }
        match result {
            Ok(()) => self.retries.reset(),
            Err(_) => self.invalidate_metadata(),
        }
        result
    }

    fn topic_partition(&self, (topic_id, partition): PartitionKey) -> TopicPartition {
        let name = self.topic_names.get(&topic_id).cloned();
        TopicPartition::new(name.unwrap_or_else(|| topic_id.to_string().into()), partition)
    }

    fn invalidate_metadata(&self) {
        self.member.topics.iter().for_each(|name| self.member.cluster.invalidate_topic(name));
    }
}
