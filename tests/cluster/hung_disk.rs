//! Disks that stop responding without an error, and disks that are only slow.

use protocol::ErrorCode;
use test_support::broker_process::BrokerProcess;
use test_support::fault_injection::InjectedFault;
use test_support::topics;

use crate::acked_record_checks::{check_acknowledged, check_replicas};
use crate::broker_failover::{PARTITIONS, TOPIC, start_load};
use crate::direct_requests::{ACKS_ALL, ACKS_LEADER, ReplicaClient, eventually, metric, until_readyz};
use crate::runbook::run;
use crate::test_cluster::{PartitionView, TestCluster, create_topic};

const HUNG_FLUSH: &str = "fsync,fdatasync:delay_enter=600s";
const HUNG_WRITE: &str = "pwrite64:delay_enter=600s";
/// The long `replica.lag.time.max.ms` keeps lagging followers in the ISR. Removing them for lag would hide a failure to
/// detect the disk stall.
const SETTINGS: [&str; 3] =
    ["ottla.disk.stall.timeout.ms=2000", "replica.lag.time.max.ms=600000", "min.insync.replicas=2"];

async fn until_out_of_isr(nodes: &TestCluster, hung: i32) {
    let is_out_of_isr =
        |partition: &PartitionView| partition.leader > 0 && partition.leader != hung && !partition.isr.contains(&hung);
    nodes.until_partitions(hung % 3 + 1, TOPIC, |partitions| partitions.iter().all(is_out_of_isr)).await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_node_whose_flushes_hang_gives_up_leadership_and_rejoins() {
    let mut nodes = TestCluster::start(3, &SETTINGS);
    let (cluster, mut load) = start_load(&nodes).await;
    for is_controller in [false, true] {
        let controller = nodes.controller().await;
        let hung = if is_controller { controller } else { controller % 3 + 1 };
        let Some(fault) = InjectedFault::inject(&nodes.up[&hung], HUNG_FLUSH, None) else { return };
        until_out_of_isr(&nodes, hung).await;
        // The hung broker must reject writes, although its own metadata still names it as leader because it cannot
        // write its metadata log either.
        for index in 0..PARTITIONS {
            let rejected =
                ReplicaClient::connect(&nodes.up[&hung], TOPIC, index).await.produce(ACKS_LEADER, b"lost").await;
            assert_eq!(rejected, ErrorCode::NOT_LEADER_OR_FOLLOWER);
        }
        until_readyz(&nodes.up[&hung], "disk stalled: flushing").await;
        assert_eq!(metric(&nodes.up[&hung], "ottla_log_dir_stalled"), 1.0);
        let doctor = run(&["doctor", "--read-only", "-b", &format!("{}:9092", nodes.host(hung))], "");
        let report = String::from_utf8_lossy(&doctor.stdout);
        assert!(!doctor.status.success() && report.contains("the disk is stalled: flushing"), "{report}");
        assert!(!report.contains("have a leader and a full ISR"), "{report}");
        load.await_progress().await;
        fault.remove();
        until_readyz(&nodes.up[&hung], "ready").await;
        nodes.until_in_sync(hung, TOPIC).await;
    }
    let written = load.stop().await;
    check_acknowledged(&cluster, TOPIC, &written).await;
    (1..=3).for_each(|id| nodes.stop(id));
    check_replicas(&nodes.data_dirs(), TOPIC, PARTITIONS);
}

/// The active controller's disk hangs, and a new controller fences the broker on that node. This happens before that
/// broker's lease expires and before that broker detects the disk stall. The broker must reject writes nevertheless.
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_controller_whose_metadata_log_hangs_acknowledges_nothing_once_replaced() {
    let nodes = TestCluster::start(3, &SETTINGS);
    let cluster = nodes.client().await;
    create_topic(&cluster, TOPIC, PARTITIONS, 3).await;
    nodes.until_in_sync(1, TOPIC).await;
    let (hung, topic) = (nodes.controller().await, cluster.topic(TOPIC).await.unwrap());
    let index = (0..PARTITIONS).find(|index| topic.leader(*index).unwrap() == hung).unwrap();
    let leader = ReplicaClient::connect(&nodes.up[&hung], TOPIC, index).await;
    assert_eq!(leader.produce(ACKS_ALL, b"kept").await, ErrorCode::NONE);
    let Some(_fault) = InjectedFault::inject(&nodes.up[&hung], HUNG_FLUSH, None) else { return };
    // Create a topic so that the controller flushes its metadata log, which then hangs.
    let change = tokio::spawn(async move { create_topic(&cluster, "change", 1, 1).await });
    until_out_of_isr(&nodes, hung).await;
    change.abort();
    assert_eq!(leader.produce(ACKS_LEADER, b"lost").await, ErrorCode::NOT_LEADER_OR_FOLLOWER);
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_write_that_outlasts_the_leadership_is_not_acknowledged() {
    let nodes = TestCluster::start(3, &SETTINGS);
    let cluster = nodes.client().await;
    create_topic(&cluster, TOPIC, 1, 3).await;
    nodes.until_in_sync(1, TOPIC).await;
    let hung = cluster.topic(TOPIC).await.unwrap().leader(0).unwrap();
    let leader = ReplicaClient::connect(&nodes.up[&hung], TOPIC, 0).await;
    assert_eq!(leader.produce(ACKS_ALL, b"kept").await, ErrorCode::NONE);
    let segment = nodes.up[&hung].data_dir().join(format!("{TOPIC}-0/00000000000000000000.log"));
    let Some(fault) = InjectedFault::inject(&nodes.up[&hung], HUNG_WRITE, Some(&segment)) else { return };
    let (response, ()) = tokio::join!(leader.produce(ACKS_LEADER, b"lost"), async {
        until_out_of_isr(&nodes, hung).await;
        until_readyz(&nodes.up[&hung], "disk stalled: writing").await;
        fault.remove();
    });
    assert_eq!(response, ErrorCode::NOT_LEADER_OR_FOLLOWER);
    nodes.until_in_sync(hung, TOPIC).await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn the_cluster_recovers_after_all_disks_hung() {
    let mut nodes = TestCluster::start(3, &SETTINGS);
    let (cluster, mut load) = start_load(&nodes).await;
    let faults: Option<Vec<InjectedFault>> =
        nodes.up.values().map(|node| InjectedFault::inject(node, HUNG_FLUSH, None)).collect();
    let Some(faults) = faults else { return };
    for node in nodes.up.values() {
        until_readyz(node, "disk stalled").await;
    }
    drop(faults);
    for node in nodes.up.values() {
        until_readyz(node, "ready").await;
    }
    load.await_progress().await;
    nodes.until_in_sync(1, TOPIC).await;
    let written = load.stop().await;
    check_acknowledged(&cluster, TOPIC, &written).await;
    (1..=3).for_each(|id| nodes.stop(id));
    check_replicas(&nodes.data_dirs(), TOPIC, PARTITIONS);
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn slow_disk_is_not_reported_as_stalled() {
    let nodes = TestCluster::start(3, &["min.insync.replicas=2"]);
    let (_cluster, mut load) = start_load(&nodes).await;
    load.await_progress().await;
    let slow = &nodes.up[&(nodes.controller().await % 3 + 1)];
    let Some(_fault) = InjectedFault::inject(slow, "fsync,fdatasync:delay_enter=1s", None) else { return };
    // Wait until the slow flushes add up to more than the stall timeout.
    let flush_seconds = || metric(slow, "ottla_flush_seconds_sum");
    let before = flush_seconds();
    eventually("the slow node has flushed for a while", async || flush_seconds() > before + 18.0).await;
    assert!(!slow.log().contains("disk stalled"), "{}", slow.log());
    load.stop().await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_single_node_with_a_hung_disk_is_not_ready_and_serves_reads() {
    let broker = BrokerProcess::start(&["ottla.disk.stall.timeout.ms=1000"]);
    topics::create_topic(&client::Cluster::connect(&broker.address, "test").await.unwrap(), TOPIC, 1, &[]).await;
    let (writer, reader) =
        (ReplicaClient::connect(&broker, TOPIC, 0).await, ReplicaClient::connect(&broker, TOPIC, 0).await);
    assert_eq!(writer.produce(ACKS_ALL, b"before").await, ErrorCode::NONE);
    let segment = broker.data_dir().join(format!("{TOPIC}-0/00000000000000000000.log"));
    for (injection, action) in [(HUNG_FLUSH, "flushing"), (HUNG_WRITE, "writing")] {
        let cause = format!("{action} {}", segment.display());
        let Some(fault) = InjectedFault::inject(&broker, injection, Some(&segment)) else { return };
        let (response, ()) = tokio::join!(writer.produce(ACKS_ALL, b"delayed"), async {
            // Send no further request until the stall is logged, so that the broker has to detect the stall by itself.
            eventually("the stall is logged", async || broker.log().contains(&cause)).await;
            until_readyz(&broker, &format!("disk stalled: {cause}")).await;
            assert_eq!(reader.offsets_from(0).await.unwrap().first(), Some(&0));
            fault.remove();
        });
        assert_eq!(response, ErrorCode::NONE);
        until_readyz(&broker, "ready").await;
    }
}
