//! The samples of a killed broker and a killed cluster with a share group: a member, and finished, released and acquired
//! records. In the cluster, a rejected record is also waiting for its dead-letter topic.

use std::path::Path;
use std::process::Command;
use std::sync::Arc;

use client::{AcknowledgeType, Acks, Cluster, Producer, ShareConsumer};
use protocol::records::Codec;
use test_support::binary_under_test::{ottla, ottla_path, run_to_completion};
use test_support::broker_process::{BrokerProcess, DEADLINE};
use test_support::supervisor::Supervisor;
use test_support::topics::record;

use super::sample::{create_directory, directories, pack, release_binary, unpack};
use super::three_nodes::SAMPLE_SUBNET;

const COLLECTION: &str = "share-samples";
const ONE_NODE: &str = "killed";
const THREE_NODES: &str = "three-nodes-killed";
const SETTINGS: [&str; 2] = ["offsets.topic.num.partitions=2", "share.coordinator.state.topic.num.partitions=2"];

fn run(address: &str, line: &str) -> String {
    let mut command = ottla();
    command.args(line.split(' ')).args(["--bootstrap-server", address]);
    let output = run_to_completion(command, "");
    assert!(output.status.success(), "{output:?}");
    String::from_utf8(output.stdout).unwrap()
}

#[test]
fn share_group_of_a_release_continues() {
    for release in directories(COLLECTION) {
        let directory = Arc::new(tempfile::tempdir().unwrap());
        unpack(&release.join(ONE_NODE), directory.path());
        assert_group_continues(&BrokerProcess::start_in_directory(Command::new(ottla_path()), directory).address);
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn share_group_of_a_released_cluster_continues_and_writes_its_dead_letter() {
    for release in directories(COLLECTION) {
        assert_cluster_continues(&release.join(THREE_NODES)).await;
    }
}

async fn assert_cluster_continues(sample: &Path) {
    let mut nodes = Supervisor::new(3, Path::new(ottla_path()), &SETTINGS);
    unpack(sample, nodes.root());
    nodes.start_all();
    nodes.wait_until_healthy().await;
    let address = nodes.node(1).client_address();
    assert_group_continues(&address);
    run(&address, "kafka-topics --create --topic dlq.jobs --config errors.deadletterqueue.group.enable=true");
    let consume =
        "kafka-console-consumer --topic dlq.jobs --from-beginning --max-messages 1 --property print.headers=true";
    let found = run(&address, consume);
    assert!(found.contains("__dlq.errors.offset:3,") && found.ends_with("Offset rejected by client.\t3\n"), "{found}");
}

fn assert_group_continues(address: &str) {
    let members = run(address, "kafka-share-groups --describe --group workers --members");
    assert!(members.contains("released") && members.ends_with("jobs:0\n"), "{members}");
    let consume =
        "kafka-console-share-consumer --topic jobs --group workers --max-messages 4 --property print.delivery=true";
    assert_eq!(run(address, consume), "Delivery:1\t1\nDelivery:2\t2\nDelivery:1\t5\nDelivery:1\t6\n");
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "a release makes its samples once"]
async fn create_share_samples() {
    let release = create_directory(COLLECTION);
    let mut broker = BrokerProcess::start_with_command(Command::new(release_binary()), &SETTINGS);
    let _member = fill(&broker.address, 1).await;
    broker.crash();
    pack(&broker.data_dir(), &release.join(ONE_NODE));

    let mut nodes = Supervisor::in_subnet(SAMPLE_SUBNET, 3, &release_binary(), &SETTINGS);
    nodes.start_all();
    nodes.wait_until_healthy().await;
    let address = nodes.node(1).client_address();
    let queue = "errors.deadletterqueue.topic.name=dlq.jobs,errors.deadletterqueue.copy.record.enable=true";
    run(&address, &format!("kafka-configs --alter --group workers --add-config {queue}"));
    let _member = fill(&address, 3).await;
    nodes.kill_all();
    pack(&nodes.root().join("data"), &release.join(THREE_NODES));
}

/// Returns a member that holds records.
async fn fill(address: &str, replicas: i16) -> ShareConsumer {
    run(
        address,
        &format!(
            "kafka-topics --create --topic jobs --partitions 1 --replication-factor {replicas} --config retention.ms=-1"
        ),
    );
    run(address, "group reset workers --share --topic jobs --to earliest");
    let cluster = Cluster::connect(address, "released").await.unwrap();
    let records: Vec<_> = (0..7).map(|number| record(&number.to_string())).collect();
    Producer::new(&cluster, Acks::All, Codec::None).send("jobs", 0, &records).await.unwrap();
    let mut consumer = ShareConsumer::join(&cluster, "workers", &["jobs".to_owned()]).await.unwrap();
    let acquired = consumer.poll(6, DEADLINE).await.unwrap();
    for (offset, kind) in [
        (0, AcknowledgeType::Accept),
        (2, AcknowledgeType::Release),
        (3, AcknowledgeType::Reject),
        (4, AcknowledgeType::Accept),
    ] {
        consumer.acknowledge(&acquired[offset], kind);
    }
    assert!(consumer.commit().await.is_empty());
    consumer
}
