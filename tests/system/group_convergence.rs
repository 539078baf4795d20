//! Measures how long a consumer-protocol group takes to stabilize after a member joins.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, AtomicI32, AtomicUsize, Ordering};
use std::time::{Duration, Instant};

use client::{Cluster, Connection};
use protocol::messages::consumer_group_heartbeat::*;
use protocol::{ErrorCode, Uuid};
use test_support::broker_process::{BrokerProcess, DEADLINE};
use test_support::topics::create_topic;
use tokio::sync::Notify;
use tokio::time::{sleep, timeout};

const MEMBERS: usize = 50;
const PARTITIONS: i32 = 500;
const HEARTBEAT_INTERVAL: Duration = Duration::from_secs(2);
/// Extra time that the group may take to stabilize, to allow for a busy machine.
const SLACK: Duration = Duration::from_secs(5);

/// The combined state of all members.
#[derive(Default)]
struct GroupProgress {
    /// Number of partitions that are owned by a member.
    owned_partitions: AtomicUsize,
    /// Notified when a member's epoch or assignment changes.
    changed: Notify,
    epochs: std::sync::Mutex<BTreeMap<usize, (i32, usize)>>,
    latest_epoch: AtomicI32,
    stop: AtomicBool,
}

impl GroupProgress {
    fn report(&self, member: usize, epoch: i32, owned: usize) {
        let mut epochs = self.epochs.lock().unwrap();
        epochs.insert(member, (epoch, owned));
        self.latest_epoch.fetch_max(epoch, Ordering::Relaxed);
        self.owned_partitions.store(epochs.values().map(|(_, owned)| owned).sum(), Ordering::Relaxed);
        self.changed.notify_waiters();
    }

    /// Whether `members` members are at the same epoch and share all partitions evenly.
    fn is_settled(&self, members: usize) -> bool {
        let epochs = self.epochs.lock().unwrap();
        let latest_epoch = self.latest_epoch.load(Ordering::Relaxed);
        let share = PARTITIONS as usize / members;
        epochs.len() == members
            && epochs.values().all(|(epoch, owned)| *epoch == latest_epoch && (share..=share + 1).contains(owned))
            && self.owned_partitions.load(Ordering::Relaxed) == PARTITIONS as usize
    }

    async fn await_settled(&self, members: usize) {
        timeout(DEADLINE, async {
            loop {
                let changed = self.changed.notified();
                if self.is_settled(members) {
                    return;
                }
                changed.await;
            }
        })
        .await
        .expect("the group stabilizes");
    }
}

/// Behaves like a real client: heartbeats at the given interval, and immediately after revoking partitions.
async fn run_member(address: String, member: usize, progress: Arc<GroupProgress>) {
    let connection = Connection::connect(&address, "test").await.unwrap();
    let (mut epoch, mut assigned, mut reports_owned) = (0, BTreeMap::<Uuid, Vec<i32>>::new(), true);
    while !progress.stop.load(Ordering::Relaxed) {
        let owned = assigned.iter().map(|(topic_id, partitions)| RequestedTopicPartitions {
            topic_id: *topic_id,
            partitions: partitions.clone(),
        });
        let request = ConsumerGroupHeartbeatRequest {
            group_id: "many".into(),
            member_id: format!("member-{member}"),
            member_epoch: epoch,
            rebalance_timeout_ms: if epoch == 0 { 60_000 } else { -1 },
            subscribed_topic_names: (epoch == 0).then(|| vec!["work".into()]),
            topic_partitions: reports_owned.then(|| owned.collect()),
            ..Default::default()
        };
        let response = connection.send(&request).await.unwrap();
        assert_eq!(response.error_code, ErrorCode::NONE, "{:?}", response.error_message);
        epoch = response.member_epoch;
        reports_owned = false;
        if let Some(assignment) = response.assignment {
            let new_assignment: BTreeMap<Uuid, Vec<i32>> =
                assignment.topic_partitions.into_iter().map(|topic| (topic.topic_id, topic.partitions)).collect();
            let is_retained = |topic: &Uuid, partition: &i32| {
                new_assignment.get(topic).is_some_and(|new_assignment| new_assignment.contains(partition))
            };
            reports_owned = assigned.iter().any(|(topic, before)| before.iter().any(|p| !is_retained(topic, p)));
            assigned = new_assignment;
        }
        progress.report(member, epoch, assigned.values().map(Vec::len).sum());
        if !reports_owned {
            sleep(Duration::from_millis(response.heartbeat_interval_ms as u64)).await;
        }
    }
}

/// The group should stabilize within one heartbeat interval plus 200 ms. The assertion is looser, to allow for a busy
/// machine, so the test also prints the time: a regression makes it longer by whole heartbeat intervals.
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn group_of_fifty_stabilizes_soon_after_a_member_joins() {
    let interval = format!("group.consumer.heartbeat.interval.ms={}", HEARTBEAT_INTERVAL.as_millis());
    let broker = BrokerProcess::start(&[&interval, "offsets.topic.num.partitions=1"]);
    let cluster = Cluster::connect(&broker.address, "test").await.unwrap();
    create_topic(&cluster, "work", PARTITIONS, &[]).await;
    cluster.coordinator("many").await.unwrap();
    let progress = Arc::new(GroupProgress::default());
    let start = |member| tokio::spawn(run_member(broker.address.clone(), member, Arc::clone(&progress)));
    let mut members: Vec<_> = (0..MEMBERS - 1).map(start).collect();
    progress.await_settled(MEMBERS - 1).await;

    let started = Instant::now();
    members.push(start(MEMBERS - 1));
    progress.await_settled(MEMBERS).await;
    let elapsed = started.elapsed();
    println!("{MEMBERS} members and {PARTITIONS} partitions settle {} ms after the last came", elapsed.as_millis());
    assert!(elapsed < HEARTBEAT_INTERVAL + SLACK, "{elapsed:?}");
    progress.stop.store(true, Ordering::Relaxed);
    for member in members {
        member.await.unwrap();
    }
}
