//! A rule for topics holds whichever broker a client asks.

use test_support::backup::{assert_fails, run, try_run, wait_until};

use crate::test_cluster::TestCluster;

const PARTITIONS_MAX: &str = "ottla.topic.partitions.max";

fn await_rule(nodes: &TestCluster, id: i32, value: &str) {
    let address = &nodes.up[&id].address;
    wait_until("the rule is shared", || {
        let shown = try_run(address, &format!("config show --broker {id}"), "");
        let is_rule = |line: &str| line.split_whitespace().take(2).eq([PARTITIONS_MAX, value]);
        String::from_utf8_lossy(&shown.stdout).lines().any(is_rule)
    });
}

#[test]
fn rule_in_the_settings_of_one_broker_holds_on_all_and_follows_its_changes() {
    let mut nodes = TestCluster::start(3, &[]);
    for value in ["4", "2"] {
        let node = nodes.up.remove(&1).unwrap().restart_with(&[&format!("{PARTITIONS_MAX}={value}")]);
        nodes.up.insert(1, node);
        (1..=3).for_each(|id| await_rule(&nodes, id, value));
    }
    nodes.stop(1);
    let address = &nodes.up[&2].address;
    assert_fails(address, "topic create large -p 3 --replication-factor 2", "ottla.topic.partitions.max=2");
    assert_fails(address, &format!("config set --broker 2 {PARTITIONS_MAX}=9"), "cannot hold on one broker only");
}

#[test]
fn replication_factor_is_not_lowered_below_the_minimum() {
    let nodes = TestCluster::start(3, &["ottla.topic.replication.factor.min=3"]);
    let address = &nodes.up[&1].address;
    run(address, "topic create orders --replication-factor 3");
    assert_fails(address, "topic alter orders --replication-factor 2", "ottla.topic.replication.factor.min=3");
}
