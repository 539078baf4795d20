//! Liveness and readiness, with the reason when the broker is not ready.

use std::sync::atomic::{AtomicBool, AtomicU8, Ordering};
use std::sync::{Arc, Mutex, OnceLock, Weak};
use std::time::Duration;

use config::Roles;
use foundation::mutex::lock;
use replication::pending_election;
use state::cluster::{Image, NO_LEADER, PartitionState, Topic};

use crate::Broker;

/// The lifecycle phase, numbered like Kafka's BrokerState.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
#[repr(u8)]
pub enum Phase {
    /// Reading the configuration and the metadata log.
    Starting = 1,
    /// Opening and checking logs.
    Recovering = 2,
    /// The broker serves clients.
    Running = 3,
    /// The broker is shutting down: it flushes and closes its logs.
    Stopping = 6,
}

/// The state that the health probes report. It is created before the `Broker`, so that probes work during startup.
pub struct Health {
    phase: AtomicU8,
    /// What startup is currently blocked on, if anything.
    blocked_on: Mutex<Option<String>>,
    /// Whether all local replicas have been in sync at least once since startup.
    has_caught_up: AtomicBool,
    /// A weak reference, so that an HTTP request cannot keep the broker and its data directory open.
    broker: OnceLock<Weak<Broker>>,
}

impl Health {
    /// Starts in the `Starting` phase.
    pub fn new() -> Arc<Health> {
        Arc::new(Health {
            phase: AtomicU8::new(Phase::Starting as u8),
            blocked_on: Mutex::default(),
            has_caught_up: AtomicBool::new(false),
            broker: OnceLock::new(),
        })
    }

    /// Gives the health probes access to the broker, once it exists. Only the first call has an effect.
    pub fn attach(&self, broker: &Arc<Broker>) {
        let _ = self.broker.set(Arc::downgrade(broker));
    }

    /// Enters a lifecycle phase and clears the reason set by `set_blocked_on`.
    pub fn enter(&self, phase: Phase) {
        *lock(&self.blocked_on) = None;
        self.phase.store(phase as u8, Ordering::Release);
    }

    /// Records what the broker is waiting for, until the next phase.
    pub fn set_blocked_on(&self, reason: String) {
        *lock(&self.blocked_on) = Some(reason);
    }

    pub fn phase(&self) -> Phase {
        match self.phase.load(Ordering::Acquire) {
            1 => Phase::Starting,
            2 => Phase::Recovering,
            3 => Phase::Running,
            _ => Phase::Stopping,
        }
    }

    /// Returns the broker. It is available from the time it starts to open its logs until it has stopped.
    pub fn broker(&self) -> Option<Arc<Broker>> {
        self.broker.get().and_then(Weak::upgrade)
    }

    /// Returns the broker only in the `Running` phase. During startup, accessing an unopened log would block a thread
    /// until all logs are open.
    pub fn running_broker(&self) -> Option<Arc<Broker>> {
        self.broker().filter(|_| self.phase() == Phase::Running)
    }

    /// Checks whether the broker is ready for clients.
    ///
    /// # Errors
    /// The reason, in one sentence.
    pub fn check_ready(&self) -> Result<(), String> {
        let blocked_on = lock(&self.blocked_on).clone();
        match self.phase() {
            Phase::Starting | Phase::Recovering if blocked_on.is_some() => {
                return Err(format!("starting: waiting for {}", blocked_on.unwrap_or_default()));
            }
            Phase::Starting => return Err("starting: loading the metadata log".into()),
            Phase::Recovering => return Err("recovering: opening and checking partition logs".into()),
            Phase::Stopping => return Err(blocked_on.unwrap_or_else(|| "shutting down".into())),
            Phase::Running => {}
        }
        let Some(broker) = self.broker() else { return Err("shutting down".into()) };
        if let Some(stall) = broker.partitions().disk_stall() {
            return Err(format!("disk stalled: {stall}; check the disk; the broker resumes when it responds"));
        }
        if broker.config().roles() == Roles::Controller {
            return check_quorum(&broker);
        }
        if !broker.partitions().has_lease() {
            return Err(fenced_reason(&broker));
        }
        // A broker stays ready while any directory is online, because clients need the partitions of that directory.
        let dirs = broker.partitions().dir_set().dirs();
        match dirs.iter().map(|dir| dir.offline_reason()).collect::<Option<Vec<_>>>() {
            None => self.check_caught_up(&broker),
            Some(reasons) => {
                Err(format!("log directory offline: {}; check the disk and restart the broker", reasons.join("; ")))
            }
        }
    }

    /// Checks whether this node can be stopped without making anything unavailable: every member of the cluster is up,
    /// and this node's partitions have all their replicas in sync.
    ///
    /// # Errors
    /// The reason, in one sentence.
    pub async fn check_restartable(&self) -> Result<(), String> {
        self.check_ready()?;
        let Some(broker) = self.broker() else { return Err("shutting down".into()) };
        let (image, timeout) = (broker.image(), Duration::from_millis(broker.config().session_timeout_ms));
        let quorum = broker.cluster().quorum().describe().await.ok_or("there is no active controller")?;
        let members = [quorum.voters, quorum.observers].concat();
        let unresponsive = members.iter().filter(|member| member.idle_time.is_none_or(|idle| idle > timeout));
        let inactive = image.brokers().map(|broker| broker.broker_id).filter(|id| !image.is_active(*id));
        if let Some(node_id) = unresponsive.map(|member| member.node_id).chain(inactive).next() {
            return Err(format!("node {node_id} is down, starting or stopping"));
        }
        let partitions = served_partitions(&image).map(|(_, (_, partition))| partition);
        let local = partitions.filter(|partition| partition.replicas.contains(&broker.node_id()));
        match local.filter(|partition| partition.replicas.iter().any(|id| is_out_of_sync(partition, *id))).count() {
            0 => check_new_replicas(&broker, &image),
            count => Err(format!("under-replicated partitions with a replica on this node: {count}")),
        }
    }

    /// Checks that all local replicas have been in sync at least once since startup, because a rolling restart stops
    /// the next broker as soon as this one is ready. Later lag does not affect readiness, since a lagging broker still
    /// serves clients.
    fn check_caught_up(&self, broker: &Broker) -> Result<(), String> {
        if self.has_caught_up.load(Ordering::Relaxed) {
            return Ok(());
        }
        let (image, node_id) = (broker.image(), broker.node_id());
        // A replica in an offline directory cannot catch up.
        let mut lagging = served_partitions(&image).filter(|(topic, (index, partition))| {
            is_out_of_sync(partition, node_id) && !broker.partitions().is_dir_offline((topic.id, *index))
        });
        if let Some((topic, (index, _))) = lagging.next() {
            let (topic, count) = (&topic.name, 1 + lagging.count());
            return Err(format!(
                "catching up: replicas on this broker that are not in the ISR yet: {count}, such as {topic}-{index}"
            ));
        }
        if let Some(partition) = pending_election(&image, node_id) {
            return Err(format!("electing leaders: the replicas of {partition} are comparing their logs"));
        }
        self.has_caught_up.store(true, Ordering::Relaxed);
        Ok(())
    }
}

/// All partitions but those that are still being restored, whose availability no restart can reduce.
fn served_partitions(image: &Image) -> impl Iterator<Item = (&Arc<Topic>, (i32, &PartitionState))> {
    let all = image.topics().flat_map(|topic| (0..).zip(&topic.partitions).map(move |at| (topic, at)));
    all.filter(|(topic, (_, partition))| !image.awaits_download(topic.id, partition))
}

/// Checks that no partition needs this broker only until its new replicas are in sync, as when one node has become three.
fn check_new_replicas(broker: &Broker, image: &Image) -> Result<(), String> {
    let (pending, _) = broker.cluster().topics_to_raise(image).unzip();
    for topic in image.topics() {
        let is_pending = pending.as_ref().is_some_and(|names| names.contains(&*topic.name));
        let needs_broker = |state: &PartitionState| {
            (is_pending || state.adding.iter().any(|id| !state.isr.contains(id)))
                && state.isr.contains(&broker.node_id())
                && state.isr.len() <= image.min_insync_replicas(&topic.name).max(1)
        };
        if topic.partitions.iter().any(needs_broker) {
            return Err("partitions need this node until their new replicas are in sync".into());
        }
    }
    Ok(())
}

/// Whether the broker's replica is outside the ISR of a partition that has a leader. Replicas that a reassignment is
/// adding do not count.
fn is_out_of_sync(partition: &PartitionState, broker_id: i32) -> bool {
    let is_replica = partition.replicas.contains(&broker_id) && !partition.adding.contains(&broker_id);
    is_replica && partition.leader != NO_LEADER && !partition.isr.contains(&broker_id)
}

/// A controller-only node is ready while it leads the quorum or follows a leader.
fn check_quorum(broker: &Broker) -> Result<(), String> {
    let quorum = broker.cluster().quorum();
    let status = quorum.status();
    if status.leader_id.is_some_and(|id| id != status.node_id || quorum.is_controller()) {
        return Ok(());
    }
    let voters: Vec<i32> = status.voters.iter().map(|voter| voter.node_id).collect();
    Err(format!(
        "no quorum: this controller cannot reach a majority of the voters {voters:?}; start the voters that are down"
    ))
}

fn fenced_reason(broker: &Broker) -> String {
    let quorum = broker.cluster().quorum();
    let status = quorum.status();
    match status.leader_id.filter(|id| *id != status.node_id || quorum.is_controller()) {
        Some(_) if broker.partitions().is_image_stale() => {
            "fenced: this broker has not applied the latest leader changes from the metadata log yet".to_owned()
        }
        Some(controller) => format!(
            "fenced: the active controller, node {controller}, is down, is not receiving this broker's heartbeats, \
             or has just been elected; this broker leads no partitions until it is unfenced"
        ),
        None => {
            let nodes: Vec<String> = status.voters.iter().map(|voter| voter.node_id.to_string()).collect();
            format!(
                "fenced: no active controller, because this broker cannot reach a majority of the nodes {}; start \
                 the nodes that are down, or check the network between them",
                nodes.join(", ")
            )
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn replica_outside_isr_is_out_of_sync() {
        let partition = |isr: &[i32], leader| PartitionState::new(vec![1, 2, 3], isr.to_vec(), leader);
        assert!(is_out_of_sync(&partition(&[1, 2], 1), 3));
        assert!(!is_out_of_sync(&partition(&[1, 2], 1), 2), "broker 2 is in the ISR");
        assert!(!is_out_of_sync(&partition(&[1, 2], 1), 4), "broker 4 has no replica");
        assert!(!is_out_of_sync(&partition(&[1], NO_LEADER), 3), "there is no leader to fetch from");
        let added = PartitionState { adding: vec![3], ..partition(&[1, 2], 1) };
        assert!(!is_out_of_sync(&added, 3), "the replica is still being added");
    }

    #[test]
    fn unready_broker_reports_reason() {
        let health = Health::new();
        for (phase, word) in
            [(Phase::Starting, "starting"), (Phase::Recovering, "recovering"), (Phase::Stopping, "shutting down")]
        {
            health.enter(phase);
            assert_eq!(health.phase(), phase);
            assert!(health.check_ready().unwrap_err().contains(word), "{phase:?}");
        }
        health.enter(Phase::Running);
        assert_eq!(health.check_ready(), Err("shutting down".into()), "the broker was dropped");
    }
}
