//! A leader's disk fails: other brokers take over with little impact on clients.

use test_support::fault_injection::InjectedFault;

use crate::acked_record_checks::{check_acknowledged, check_replicas};
use crate::broker_failover::{PARTITIONS, TOPIC, start_load};
use crate::test_cluster::{PartitionView, TestCluster};

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn leader_with_failed_disk_fails_over() {
    let mut nodes = TestCluster::start(3, &["min.insync.replicas=2"]);
    let (cluster, load) = start_load(&nodes).await;
    let topic = cluster.topic(TOPIC).await.unwrap();
    let (partition, faulty) = (topic.partitions[0].index, topic.leader(0).unwrap());
    let file = nodes.up[&faulty].data_dir().join(format!("{TOPIC}-{partition}/00000000000000000000.log"));
    let Some(fault) = InjectedFault::inject(&nodes.up[&faulty], "fdatasync,fsync:error=EIO", Some(&file)) else {
        return;
    };
    let has_failed_over = |partitions: &[PartitionView]| {
        partitions.iter().all(|partition| partition.isr.len() == 2 && partition.leader > 0)
    };
    nodes.until_partitions(faulty % 3 + 1, TOPIC, has_failed_over).await;
    nodes.until_leader_replaced(faulty, TOPIC).await;
    nodes.up[&faulty].await_line(&["WARN", "these partitions failed over to other brokers"]);
    fault.remove();
    // A restart is needed to recover the logs on the failed disk.
    nodes.kill(faulty);
    nodes.restart_all();
    nodes.until_in_sync(1, TOPIC).await;
    let written = load.stop().await;
    check_acknowledged(&cluster, TOPIC, &written).await;
    (1..=3).for_each(|id| nodes.stop(id));
    check_replicas(&nodes.data_dirs(), TOPIC, PARTITIONS);
}
