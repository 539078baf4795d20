//! Share consumers on three nodes while each node is killed in turn: no record is lost, and no record's acceptance is
//! confirmed twice.

use std::collections::BTreeSet;
use std::sync::{Arc, Mutex};
use std::time::Duration;

use client::{AcknowledgeType, Cluster, ShareConsumer, StartOffset, TopicPartition, list_offsets};
use test_support::binary_under_test::{ottla, run_to_completion};
use test_support::broker_process::DEADLINE;
use tokio::task::JoinSet;
use tokio::time::{Instant, sleep};

use crate::load::Load;
use crate::test_cluster::{TestCluster, create_topic};

const TOPIC: &str = "jobs";
const PARTITIONS: i32 = 3;
const CONSUMERS: usize = 4;
/// Three partitions per internal topic, so that every broker is a coordinator. The high delivery limit keeps failovers
/// from archiving a record.
const SETTINGS: &[&str] = &[
    "offsets.topic.num.partitions=3",
    "share.coordinator.state.topic.num.partitions=3",
    "group.share.delivery.count.limit=10",
    "group.share.heartbeat.interval.ms=200",
    "group.share.min.heartbeat.interval.ms=200",
];

/// A partition and an offset.
type RecordId = (i32, i64);

#[derive(Default)]
struct History {
    /// The records that a member has tried to accept.
    accepted: BTreeSet<RecordId>,
    /// The records whose acceptance a broker has confirmed.
    confirmed: BTreeSet<RecordId>,
}

/// Releases every seventh record once, and accepts all others.
async fn consume(cluster: Cluster, history: Arc<Mutex<History>>) {
    let mut consumer = ShareConsumer::join(&cluster, "workers", &[TOPIC.to_owned()]).await.unwrap();
    loop {
        let records = match consumer.poll(20, Duration::from_secs(1)).await {
            Err(error) if error.is_retriable() => continue,
            polled => polled.unwrap(),
        };
        let mut accepted = Vec::new();
        for acquired in &records {
            let (id, mut history) = ((acquired.record.partition, acquired.record.offset), history.lock().unwrap());
            if id.1 % 7 == 0 && acquired.delivery_count == 1 {
                consumer.acknowledge(acquired, AcknowledgeType::Release);
            } else {
                consumer.acknowledge(acquired, AcknowledgeType::Accept);
                history.accepted.insert(id);
                accepted.push(id);
            }
        }
        let failed = consumer.commit().await;
        let mut history = history.lock().unwrap();
        for id in accepted.into_iter().filter(|id| !failed.contains_key(&TopicPartition::new(TOPIC, id.0))) {
            assert!(history.confirmed.insert(id), "the acceptance of {id:?} was confirmed twice");
        }
    }
}

async fn wait_until(
    history: &Mutex<History>,
    consumers: &mut JoinSet<()>,
    check: impl Fn(&History) -> Result<(), String>,
) {
    let started = Instant::now();
    loop {
        let Err(reason) = check(&history.lock().unwrap()) else { return };
        assert!(consumers.try_join_next().is_none(), "a consumer failed");
        assert!(started.elapsed() < 2 * DEADLINE, "{reason}");
        sleep(Duration::from_millis(20)).await; // poll interval
    }
}

async fn await_progress(history: &Mutex<History>, consumers: &mut JoinSet<()>) {
    let counts = |history: &History| -> Vec<usize> {
        (0..PARTITIONS).map(|index| history.confirmed.range((index, 0)..(index + 1, 0)).count()).collect()
    };
    let before = counts(&history.lock().unwrap());
    let has_progressed = |history: &History| {
        let now = counts(history);
        now.iter()
            .zip(&before)
            .all(|(now, before)| *now >= before + 20)
            .then_some(())
            .ok_or(format!("stalled at {now:?}"))
    };
    wait_until(history, consumers, has_progressed).await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn share_group_loses_nothing_when_any_node_is_killed() {
    let mut nodes = TestCluster::start(3, SETTINGS);
    let cluster = nodes.client().await;
    create_topic(&cluster, TOPIC, PARTITIONS, 3).await;
    nodes.until_in_sync(1, TOPIC).await;
    let mut reset = ottla();
    reset.args("group reset workers --share --topic jobs --to earliest -b".split(' ')).arg(cluster.address(1).unwrap());
    let output = run_to_completion(reset, "");
    assert!(output.status.success(), "{output:?}");

    let (load, history, mut consumers) =
        (Load::start(&cluster, TOPIC, PARTITIONS).await, Arc::default(), JoinSet::new());
    for _ in 0..CONSUMERS {
        consumers.spawn(consume(cluster.clone(), Arc::clone(&history)));
    }
    await_progress(&history, &mut consumers).await;
    for id in 1..=3 {
        for topic in [TOPIC, "__consumer_offsets", "__share_group_state"] {
            nodes.until_in_sync(1, topic).await;
        }
        nodes.kill(id);
        await_progress(&history, &mut consumers).await;
        nodes.restart_all();
    }
    load.stop().await;

    let partitions: Vec<_> = (0..PARTITIONS).map(|index| TopicPartition::new(TOPIC, index)).collect();
    let ends = list_offsets(&cluster, &partitions, StartOffset::Latest).await.unwrap();
    let has_accepted_all = |history: &History| {
        let mut all = ends.iter().flat_map(|(key, end)| (0..*end).map(|offset| (key.partition, offset)));
        all.find(|id| !history.accepted.contains(id)).map_or(Ok(()), |id| Err(format!("{id:?} was lost")))
    };
    wait_until(&history, &mut consumers, has_accepted_all).await;
}
