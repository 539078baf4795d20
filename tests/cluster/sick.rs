//! A leader's disk fails: other brokers take over with little impact on clients.

use crate::faults::{PARTITIONS, TOPIC, loaded};
use crate::faulty::Fault;
use crate::history::{check, check_replicas};
use crate::nodes::{Nodes, Seen};

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn who_cannot_write_lets_others_lead() {
    let mut nodes = Nodes::start(3, &["min.insync.replicas=2"]);
    let (cluster, load) = loaded(&nodes).await;
    let topic = cluster.topic(TOPIC).await.unwrap();
    let (partition, sick) = (topic.partitions[0].index, topic.leader(0).unwrap());
    let file = nodes.up[&sick].data_dir().join(format!("{TOPIC}-{partition}/00000000000000000000.log"));
    let Some(fault) = Fault::begin(&nodes.up[&sick], "fdatasync,fsync:error=EIO", Some(&file)) else { return };
    let goes_on_without = |seen: &[Seen]| seen.iter().all(|partition| partition.isr.len() == 2 && partition.leader > 0);
    nodes.until(sick % 3 + 1, TOPIC, goes_on_without).await;
    nodes.until_replaced(sick, TOPIC).await;
    nodes.up[&sick].await_line(&["WARN", "these partitions failed over to other brokers"]);
    fault.end();
    // A restart is needed to recover the logs on the failed disk.
    nodes.kill(sick);
    nodes.restart_all();
    nodes.until_in_sync(1, TOPIC).await;
    let written = load.stop().await;
    check(&cluster, TOPIC, &written).await;
    (1..=3).for_each(|id| nodes.stop(id));
    check_replicas(&nodes, TOPIC, PARTITIONS);
}
