//! Symmetric and one-way network partitions. Each broker has its own network namespace and interface, which the test
//! can disconnect.

use std::process::Command;
use std::time::Duration;

use test_support::binary_under_test::ottla_path;

use crate::acked_record_checks::{check_acknowledged, check_replicas};
use crate::broker_failover::{PARTITIONS, TOPIC, start_load};
use crate::share_groups::{self, ShareWorkload};
use crate::test_cluster::TestCluster;

/// The environment variable that is set when the test re-runs inside its network namespace. It names a file that the
/// re-run creates to show that the test started.
const IN_NAMESPACE_VAR: &str = "OTTLA_TEST_NETWORK";
const SUBNET: &str = "10.77.0";

/// Maximum produce stall while a broker's outgoing traffic is dropped. The producer itself times out after 30 s.
const PRODUCE_STALL_MAX: Duration = Duration::from_secs(15);

/// Creates a bridge and three network namespaces attached to it.
const NETWORK_SETUP_SCRIPT: &str = "
set -e
mount -t tmpfs none /run
ip link set lo up
ip link add switch type bridge
ip addr add 10.77.0.254/24 dev switch
ip link set switch up
for id in 1 2 3; do
    ip netns add broker$id
    ip link add cable$id type veth peer name card netns broker$id
    ip link set cable$id master switch up
    ip -n broker$id addr add 10.77.0.$id/24 dev card
    ip -n broker$id link set card up
    ip -n broker$id link set lo up
done";

/// Re-runs the test in temporary namespaces. Returns true in the inner process.
fn enter_namespace(test: &str) -> bool {
    if let Some(marker) = std::env::var_os(IN_NAMESPACE_VAR) {
        std::fs::write(marker, "").unwrap();
        run(Command::new("sh").args(["-c", NETWORK_SETUP_SCRIPT]));
        return true;
    }
    let directory = tempfile::tempdir().unwrap();
    let marker = directory.path().join("started");
    let mut rerun = Command::new("unshare");
    rerun.args(["--user", "--map-root-user", "--net", "--mount"]).arg(std::env::current_exe().unwrap());
    run(rerun.args([test, "--exact", "--nocapture"]).env(IN_NAMESPACE_VAR, &marker));
    // Check that the test really ran, because the test harness also succeeds if the name matches no test.
    assert!(marker.exists(), "no test is named {test}");
    false
}

/// Runs a command and asserts success. The commands need unshare (util-linux), user namespaces, and ip (iproute2).
fn run(command: &mut Command) {
    let status = command.status();
    assert!(status.as_ref().is_ok_and(|status| status.success()), "{command:?}: {status:?}");
}

fn set_link_state(id: i32, state: &str) {
    run(Command::new("ip").args(["link", "set", &format!("cable{id}"), state]));
}

/// Drops or restores a broker's traffic to its peers, by giving it a wrong link-layer address for each.
fn set_outbound_peer_traffic(id: i32, is_enabled: bool) {
    for other in (1..=3).filter(|other| *other != id) {
        let (network, address) = (format!("broker{id}"), format!("{SUBNET}.{other}"));
        let mut neighbour = Command::new("ip");
        neighbour.args(["-n", &network, "neigh"]);
        match is_enabled {
            true => neighbour.args(["del", &address, "dev", "card"]),
            false => {
                let wrong_address = ["lladdr", "02:00:00:00:00:99", "dev", "card", "nud", "permanent"];
                neighbour.args(["replace", &address]).args(wrong_address)
            }
        };
        run(&mut neighbour);
    }
}

fn broker_command(id: i32) -> Command {
    let mut broker_command = Command::new("ip");
    broker_command.args(["netns", "exec", &format!("broker{id}"), ottla_path()]);
    broker_command
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn isolated_broker_loses_nothing_and_rejoins() {
    if !enter_namespace("network_partition::isolated_broker_loses_nothing_and_rejoins") {
        return;
    }
    let mut nodes = TestCluster::in_subnet(SUBNET, 3, broker_command).start_all(3, &["min.insync.replicas=2"]);
    let (cluster, load) = start_load(&nodes).await;
    for id in 1..=3 {
        set_link_state(id, "down");
        nodes.until_leader_replaced(id, TOPIC).await;
        set_link_state(id, "up");
        nodes.until_in_sync(id % 3 + 1, TOPIC).await;
    }
    let written = load.stop().await;
    eprintln!("{written:?}");
    check_acknowledged(&cluster, TOPIC, &written).await;
    (1..=3).for_each(|id| nodes.stop(id));
    check_replicas(&nodes.data_dirs(), TOPIC, PARTITIONS);
}

/// Clients can reach the broker, but its peers receive nothing from it. Producers that wait for replication on that
/// broker must be redirected to a new leader.
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn one_way_partition_does_not_stall_producers() {
    if !enter_namespace("network_partition::one_way_partition_does_not_stall_producers") {
        return;
    }
    let mut nodes = TestCluster::in_subnet(SUBNET, 3, broker_command).start_all(3, &["min.insync.replicas=2"]);
    let (cluster, mut load) = start_load(&nodes).await;
    for id in 1..=3 {
        set_outbound_peer_traffic(id, false);
        nodes.until_leader_replaced(id, TOPIC).await;
        load.await_progress().await;
        set_outbound_peer_traffic(id, true);
        nodes.until_in_sync(id % 3 + 1, TOPIC).await;
    }
    let written = load.stop().await;
    eprintln!("{written:?}");
    check_acknowledged(&cluster, TOPIC, &written).await;
    for written in &written {
        assert!(written.longest_gap < PRODUCE_STALL_MAX, "nothing was acknowledged for {:?}", written.longest_gap);
    }
    (1..=3).for_each(|id| nodes.stop(id));
    check_replicas(&nodes.data_dirs(), TOPIC, PARTITIONS);
}

/// Members can still reach the deposed leader, which must not deliver the records that its successor hands out.
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn share_group_loses_nothing_when_a_leader_is_partitioned() {
    if !enter_namespace("network_partition::share_group_loses_nothing_when_a_leader_is_partitioned") {
        return;
    }
    let nodes = TestCluster::in_subnet(SUBNET, 3, broker_command).start_all(3, share_groups::SETTINGS);
    let mut workload = ShareWorkload::start(&nodes).await;
    for id in 1..=3 {
        workload.await_recovery(&nodes).await;
        set_outbound_peer_traffic(id, false);
        nodes.until_leader_replaced(id, share_groups::TOPIC).await;
        set_outbound_peer_traffic(id, true);
    }
    workload.await_recovery(&nodes).await;
    workload.finish(&nodes).await;
}
