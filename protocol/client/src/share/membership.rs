//! Membership in a share group: a background task sends heartbeats and publishes the member's assignment.

use ordered::CollectOrdered;
use std::collections::BTreeMap;
use std::hash::{BuildHasher, RandomState};
use std::sync::Arc;
use std::time::Duration;

use protocol::messages::ShareGroupHeartbeatRequest;
use protocol::{ErrorCode, Uuid};
use tokio::sync::watch;
use tokio::task::JoinSet;

use crate::retry::Retries;
use crate::{ClientError, Cluster, Connection};

const JOIN_EPOCH: i32 = 0;
const LEAVE_EPOCH: i32 = -1;
/// The minimum heartbeat interval, used if the coordinator asks for a shorter one.
const MIN_HEARTBEAT_INTERVAL: Duration = Duration::from_millis(10);

/// Partitions by topic ID.
type Assignment = BTreeMap<Uuid, Vec<i32>>;

/// A member's identity and subscription.
pub(super) struct Member {
    pub(super) cluster: Cluster,
    pub(super) group_id: String,
    pub(super) member_id: String,
    pub(super) topics: Vec<String>,
}

impl Member {
    pub(super) fn new(cluster: &Cluster, group_id: &str, topics: &[String]) -> Member {
        // The ID must be unique but need not be secret, so the hasher's random keys are enough.
        let [high, low] = [0, 1].map(|half| u128::from(RandomState::new().hash_one(half)));
        let member_id = Uuid((high << 64 | low).to_be_bytes()).to_string();
        Member { cluster: cluster.clone(), group_id: group_id.to_owned(), member_id, topics: topics.to_vec() }
    }

    fn heartbeat(&self, member_epoch: i32) -> ShareGroupHeartbeatRequest {
        ShareGroupHeartbeatRequest {
            group_id: self.group_id.clone(),
            member_id: self.member_id.clone(),
            member_epoch,
            rack_id: None,
            subscribed_topic_names: (member_epoch == JOIN_EPOCH).then(|| self.topics.clone()),
        }
    }
}

/// The handle of the heartbeat task, which stops when this is dropped.
pub(super) struct Membership {
    assignment: watch::Receiver<Assignment>,
    task: JoinSet<ClientError>,
}

impl Membership {
    pub(super) async fn join(member: &Arc<Member>) -> Result<Membership, ClientError> {
        let (sender, assignment) = watch::channel(Assignment::new());
        let mut heartbeats =
            Heartbeats { member: Arc::clone(member), connection: None, member_epoch: JOIN_EPOCH, assignment: sender };
        let (mut interval, mut task) = (heartbeats.send_with_retries().await?, JoinSet::new());
        task.spawn(async move {
            loop {
                tokio::time::sleep(interval).await;
                match heartbeats.send_with_retries().await {
                    Ok(next) => interval = next,
                    // The member's records stay with it during an outage of the coordinator.
                    Err(error) if error.is_retriable() => {}
                    Err(error) => return error,
                }
            }
        });
        Ok(Membership { assignment, task })
    }

    pub(super) fn assignment(&self) -> Assignment {
        self.assignment.borrow().clone()
    }

    /// Returns the error that has stopped the heartbeats, once.
    pub(super) fn check(&mut self) -> Result<(), ClientError> {
        self.task.try_join_next().and_then(Result::ok).map_or(Ok(()), Err)
    }

    pub(super) async fn leave(&mut self, member: &Member) -> Result<(), ClientError> {
        self.task.shutdown().await;
        let coordinator = member.cluster.coordinator(&member.group_id).await?;
        let response = coordinator.send(&member.heartbeat(LEAVE_EPOCH)).await?;
        match response.error_code {
            ErrorCode::UNKNOWN_MEMBER_ID => Ok(()),
            code => ClientError::check(format!("leaving group {}", member.group_id), code, response.error_message),
        }
    }
}

struct Heartbeats {
    member: Arc<Member>,
    connection: Option<Arc<Connection>>,
    member_epoch: i32,
    assignment: watch::Sender<Assignment>,
}

impl Heartbeats {
    /// Sends one heartbeat, rejoining if necessary, and returns the time until the next.
    async fn send_with_retries(&mut self) -> Result<Duration, ClientError> {
        let mut retries = Retries::default();
        loop {
            let error = match self.send().await {
                Ok(interval) => return Ok(interval),
                Err(error) => error,
            };
            if matches!(error.code(), Some(ErrorCode::FENCED_MEMBER_EPOCH | ErrorCode::UNKNOWN_MEMBER_ID)) {
                self.member_epoch = JOIN_EPOCH;
                retries.after_any(error).await?;
            } else {
                retries.after(error).await?;
            }
        }
    }

    async fn send(&mut self) -> Result<Duration, ClientError> {
        let Member { cluster, group_id, .. } = &*self.member;
        let connection = match self.connection.take() {
            Some(connection) => connection,
            None => cluster.member_connection(group_id).await?,
        };
        let response = connection.send(&self.member.heartbeat(self.member_epoch)).await?;
        ClientError::check(format!("group {group_id}"), response.error_code, response.error_message)?;
        (self.connection, self.member_epoch) = (Some(connection), response.member_epoch);
        if let Some(assignment) = response.assignment {
            let topics = assignment.topic_partitions.into_iter();
            self.assignment.send_replace(topics.map(|topic| (topic.topic_id, topic.partitions)).collect_map());
        }
        let interval_ms = u64::try_from(response.heartbeat_interval_ms).unwrap_or(0);
        Ok(Duration::from_millis(interval_ms).max(MIN_HEARTBEAT_INTERVAL))
    }
}
