//! The sample of a killed broker with a share group: a member, and finished, released and acquired records.

use std::path::{Path, PathBuf};
use std::process::Command;
use std::sync::Arc;

use client::{AcknowledgeType, Acks, Cluster, Producer, ShareConsumer};
use protocol::records::Codec;
use test_support::binary_under_test::{ottla, ottla_path, run_to_completion};
use test_support::broker_process::{BrokerProcess, DEADLINE};
use test_support::topics::{create_topic, record};

use super::sample::{pack, unpack};

fn sample() -> PathBuf {
    Path::new(env!("CARGO_MANIFEST_DIR")).join("tests/released/share-samples/0.1.0+2026-12-28/killed")
}

fn run(broker: &BrokerProcess, line: &str) -> String {
    let mut command = ottla();
    command.args(line.split(' ')).args(["--bootstrap-server", &broker.address]);
    let output = run_to_completion(command, "");
    assert!(output.status.success(), "{output:?}");
    String::from_utf8(output.stdout).unwrap()
}

#[test]
fn share_group_of_a_release_continues() {
    let directory = Arc::new(tempfile::tempdir().unwrap());
    unpack(&sample(), directory.path());
    let broker = BrokerProcess::start_in_directory(Command::new(ottla_path()), directory);
    let members = run(&broker, "kafka-share-groups --describe --group workers --members");
    assert!(members.contains("released") && members.ends_with("jobs:0\n"), "{members}");
    let consume =
        "kafka-console-share-consumer --topic jobs --group workers --max-messages 4 --property print.delivery=true";
    assert_eq!(run(&broker, consume), "Delivery:1\t1\nDelivery:2\t2\nDelivery:1\t5\nDelivery:1\t6\n");
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "a release makes its samples once"]
async fn create_share_sample() {
    let mut broker =
        BrokerProcess::start(&["offsets.topic.num.partitions=2", "share.coordinator.state.topic.num.partitions=2"]);
    let cluster = Cluster::connect(&broker.address, "released").await.unwrap();
    create_topic(&cluster, "jobs", 1, &[("retention.ms", "-1")]).await;
    run(&broker, "group reset workers --share --topic jobs --to earliest");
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
    broker.crash();
    std::fs::create_dir_all(sample().parent().unwrap()).unwrap();
    pack(&broker.data_dir(), &sample());
}
