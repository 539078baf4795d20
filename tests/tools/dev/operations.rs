//! Stopping nodes, moving leaders, and cleaning topics on demand.

use std::net::TcpStream;

use protocol::records::Codec;
use test_support::topics::record;

use super::Dev;

#[tokio::test]
async fn acknowledged_records_survive_kills_of_one_node_and_of_all() {
    let dev = Dev::start("--nodes 3 --topic orders");
    let mut producer = client::Producer::idempotent(&dev.connect("test").await, Codec::None).await.unwrap();
    let mut sent = Vec::new();
    for (node, stop) in [(1, "stop --kill"), (2, "stop"), (3, "stop --kill")] {
        assert_eq!(dev.fault(&format!("move-leader orders --to {node}"))["node"], node);
        let address = dev.fault(&format!("{stop} {node}"))["address"].as_str().unwrap().to_owned();
        assert!(TcpStream::connect(&address).is_err());
        assert!(dev.try_run(&format!("fault move-leader orders --to {node}"), "").unwrap_err().contains("not running"));
        producer.send("orders", 0, &[record(&address)]).await.unwrap();
        assert_eq!(dev.fault(&format!("start {node}"))["address"], address.as_str());
        sent.push(address);
    }
    (1..=3).for_each(|node| drop(dev.fault(&format!("stop --kill {node}"))));
    let states = [1, 2, 3].map(|node| dev.fault(&format!("start {node}"))["state"].clone());
    assert_eq!(states, ["starting", "running", "running"]);
    assert_eq!(dev.values("orders"), sent);
}

#[test]
fn single_node_restarts_with_its_records() {
    let dev = Dev::start("--topic orders");
    for (value, stop) in [("a\n", "stop 1"), ("b\n", "stop 1 --kill")] {
        dev.try_run("produce orders", value).unwrap();
        assert_eq!((&dev.fault(stop)["state"], &dev.fault("start 1")["state"]), (&"stopped".into(), &"running".into()));
    }
    assert_eq!(dev.values("orders"), ["a", "b"]);
}

#[tokio::test]
async fn leaders_and_coordinators_move() {
    let dev = Dev::start("--nodes 3");
    let cluster = dev.connect("test").await;
    dev.run("topic create single --replication-factor 1");
    dev.try_run("produce single", "a\nb\nc\n").unwrap();
    for (node, value) in [(2, "a\n"), (3, "b\n"), (1, "c\n")] {
        let before = cluster.topic("single").await.unwrap().leader(0).unwrap();
        let moved = dev.fault("move-leader single");
        assert!(moved["from"] == before && moved["node"] == before % 3 + 1, "{moved}");
        assert_eq!(moved["node"], cluster.topic("single").await.unwrap().leader(0).unwrap());
        dev.fault(&format!("move-coordinator --group billing --to {node}"));
        assert_eq!(cluster.coordinator("billing").await.unwrap().address(), cluster.address(node).unwrap());
        assert_eq!(dev.run("consume single --group billing --from-beginning -n 1"), value);
        dev.fault(&format!("move-coordinator --transactional-id t --to {node}"));
        assert_eq!(cluster.transaction_coordinator_id("t").await.unwrap(), node);
    }
}

#[tokio::test]
async fn compaction_and_retention_run_on_demand() {
    for nodes in [1, 3] {
        let dev =
            Dev::start(&format!("--nodes {nodes} --topic state:1:cleanup.policy=compact --topic old --topic new"));
        for line in ["a:1\n", "b:2\n", "a:3\n"] {
            dev.try_run("produce state --key-separator :", line).unwrap();
        }
        assert_eq!(dev.values("state"), ["1", "2", "3"]);
        assert!(dev.fault("compact state")["removed_bytes"].as_u64() > Some(0));
        for node in 1..=nodes {
            dev.fault(&format!("move-leader state --to {node}"));
            assert_eq!(dev.values("state"), ["2", "3"], "node {node}");
        }
        let mut producer = client::Producer::idempotent(&dev.connect("test").await, Codec::None).await.unwrap();
        producer.send("old", 0, &[record("from 1970")]).await.unwrap();
        dev.try_run("produce new", "from today\n").unwrap();
        ["old", "new"].iter().for_each(|topic| drop(dev.fault(&format!("retention {topic}"))));
        assert_eq!((dev.values("old"), dev.values("new")), (vec![], vec!["from today".to_owned()]));
    }
}

#[tokio::test]
async fn retention_is_complete_on_every_node_right_after_a_start() {
    let dev = Dev::start("--nodes 3 --topic old");
    let mut producer = client::Producer::idempotent(&dev.connect("test").await, Codec::None).await.unwrap();
    for node in 1..=3 {
        producer.send("old", 0, &[record("from 1970")]).await.unwrap();
        dev.fault("retention old");
        dev.fault(&format!("stop --kill {node}"));
        assert_eq!(dev.values("old"), Vec::<String>::new(), "without node {node}");
        dev.fault(&format!("start {node}"));
    }
}
