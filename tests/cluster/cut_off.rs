//! Symmetric and one-way network partitions. Each broker has its own network namespace and interface, which the test
//! can disconnect.

use std::process::Command;
use std::time::Duration;

use crate::broker_process::OTTLA;
use crate::faults::{PARTITIONS, TOPIC, loaded};
use crate::history::{check, check_replicas};
use crate::nodes::Nodes;

/// Set when the process runs inside the test's network namespace.
const INSIDE: &str = "OTTLA_TEST_NETWORK";
const SUBNET: &str = "10.77.0";

/// Maximum produce stall while a broker's outgoing traffic is dropped. The producer itself times out after 30 s.
const SILENCE_MAX: Duration = Duration::from_secs(15);

/// Creates a bridge and three network namespaces attached to it.
const CABLES: &str = "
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
fn is_inside(test: &str) -> bool {
    if std::env::var_os(INSIDE).is_some() {
        run(Command::new("sh").args(["-c", CABLES]));
        return true;
    }
    let mut again = Command::new("unshare");
    again.args(["--user", "--map-root-user", "--net", "--mount"]).arg(std::env::current_exe().unwrap());
    run(again.args([test, "--exact", "--nocapture"]).env(INSIDE, "1"));
    false
}

/// Needs unshare (util-linux), user namespaces, and ip (iproute2).
fn run(command: &mut Command) {
    let status = command.status();
    assert!(status.as_ref().is_ok_and(|status| status.success()), "{command:?}: {status:?}");
}

fn set_cable(id: i32, state: &str) {
    run(Command::new("ip").args(["link", "set", &format!("cable{id}"), state]));
}

/// Drops or restores a broker's traffic to its peers, by giving it a wrong link-layer address for each.
fn set_voice(id: i32, is_heard: bool) {
    for other in (1..=3).filter(|other| *other != id) {
        let (network, address) = (format!("broker{id}"), format!("{SUBNET}.{other}"));
        let mut neighbour = Command::new("ip");
        neighbour.args(["-n", &network, "neigh"]);
        match is_heard {
            true => neighbour.args(["del", &address, "dev", "card"]),
            false => {
                let nobody = ["lladdr", "02:00:00:00:00:99", "dev", "card", "nud", "permanent"];
                neighbour.args(["replace", &address]).args(nobody)
            }
        };
        run(&mut neighbour);
    }
}

fn program(id: i32) -> Command {
    let mut program = Command::new("ip");
    program.args(["netns", "exec", &format!("broker{id}"), OTTLA]);
    program
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_broker_that_is_cut_off_loses_nothing_and_comes_back() {
    if !is_inside("cut_off::a_broker_that_is_cut_off_loses_nothing_and_comes_back") {
        return;
    }
    let mut nodes = Nodes::at(SUBNET, 3, program).start_all(3, &["min.insync.replicas=2"]);
    let (cluster, load) = loaded(&nodes).await;
    for id in 1..=3 {
        set_cable(id, "down");
        nodes.until_replaced(id, TOPIC).await;
        set_cable(id, "up");
        nodes.until_in_sync(id % 3 + 1, TOPIC).await;
    }
    let written = load.stop().await;
    eprintln!("{written:?}");
    check(&cluster, TOPIC, &written).await;
    (1..=3).for_each(|id| nodes.stop(id));
    check_replicas(&nodes, TOPIC, PARTITIONS);
}

/// Clients can reach the broker, but its peers receive nothing from it. Producers that wait for replication must be
/// redirected.
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_broker_that_others_do_not_hear_keeps_no_producer_waiting() {
    if !is_inside("cut_off::a_broker_that_others_do_not_hear_keeps_no_producer_waiting") {
        return;
    }
    let mut nodes = Nodes::at(SUBNET, 3, program).start_all(3, &["min.insync.replicas=2"]);
    let (cluster, mut load) = loaded(&nodes).await;
    for id in 1..=3 {
        set_voice(id, false);
        nodes.until_replaced(id, TOPIC).await;
        load.goes_on().await;
        set_voice(id, true);
        nodes.until_in_sync(id % 3 + 1, TOPIC).await;
    }
    let written = load.stop().await;
    eprintln!("{written:?}");
    check(&cluster, TOPIC, &written).await;
    for written in &written {
        assert!(written.longest_gap < SILENCE_MAX, "nothing was acknowledged for {:?}", written.longest_gap);
    }
    (1..=3).for_each(|id| nodes.stop(id));
    check_replicas(&nodes, TOPIC, PARTITIONS);
}
