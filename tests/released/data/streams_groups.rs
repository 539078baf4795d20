//! The samples of a killed broker with a streams group: a topology, a member with tasks, and an offset.

use std::path::Path;
use std::process::Command;
use std::sync::Arc;

use client::{Cluster, TopicPartition, fetch_committed};
use test_support::binary_under_test::ottla_path;
use test_support::broker_process::BrokerProcess;
use test_support::streams_member::StreamsMember;
use test_support::topics::create_topic;

use super::KILLED;
use super::sample::{create_directory, directories, pack, release_binary, unpack};

const COLLECTION: &str = "streams-samples";

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn streams_group_of_a_release_continues() {
    for release in directories(COLLECTION) {
        assert_group_continues(&release.join(KILLED)).await;
    }
}

async fn assert_group_continues(sample: &Path) {
    let directory = Arc::new(tempfile::tempdir().unwrap());
    unpack(sample, directory.path());
    let broker = BrokerProcess::start_in_directory(Command::new(ottla_path()), directory);
    let cluster = Cluster::connect(&broker.address, "released").await.unwrap();
    let mut member = StreamsMember { epoch: 3, ..StreamsMember::new("released") };
    assert_eq!(member.heartbeat(&cluster).await.member_epoch, 3);
    let rejoined = StreamsMember::new("released").heartbeat(&cluster).await;
    assert_eq!((rejoined.member_epoch, &rejoined.active_tasks.unwrap()[0].partitions[..]), (3, &[0, 1][..]));
    assert_eq!(fetch_committed(&cluster, "app", None).await.unwrap()[&TopicPartition::new("input", 1)].offset, 7);
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "a release makes its samples once"]
async fn create_streams_sample() {
    let sample = create_directory(COLLECTION).join(KILLED);
    let settings = ["offsets.topic.num.partitions=2", "group.streams.initial.rebalance.delay.ms=0"];
    let mut broker = BrokerProcess::start_with_command(Command::new(release_binary()), &settings);
    let cluster = Cluster::connect(&broker.address, "released").await.unwrap();
    create_topic(&cluster, "input", 2, &[]).await;
    let mut member = StreamsMember::new("released");
    member.join_until_assigned(&cluster).await;
    member.commit(&cluster, 1, 7).await;
    broker.crash();
    pack(&broker.data_dir(), &sample);
}
