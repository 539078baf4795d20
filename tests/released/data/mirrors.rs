//! The samples of a killed broker with mirrors: one has failed over, and the other is copying an open transaction.

use std::path::Path;
use std::process::Command;
use std::sync::Arc;

use client::{Cluster, Isolation};
use test_support::backup::{assert_fails, offset_at, run, run_with_input, wait_until};
use test_support::binary_under_test::ottla_path;
use test_support::broker_process::BrokerProcess;
use test_support::transactional_producer::{RawTransactionalProducer, TransactionProtocol, read_visible_values};

use super::sample::{build_clock_shim, create_directory, directories, pack, release_binary, unpack};
use super::settings::force_metadata_snapshot;
use super::{KILLED, with_lenient_settings};

/// No test listens there, so the sample's source stays unreachable.
const SOURCE: &str = "127.0.0.254:19092";
const TOPICS: [&str; 2] = ["copying", "promoted"];
const COLLECTION: &str = "mirror-samples";

#[tokio::test]
async fn mirrors_of_a_release_keep_their_state_and_fail_over() {
    for release in directories(COLLECTION) {
        assert_mirrors_continue(&release.join(KILLED)).await;
    }
}

async fn assert_mirrors_continue(sample: &Path) {
    let directory = Arc::new(tempfile::tempdir().unwrap());
    unpack(sample, directory.path());
    let broker = BrokerProcess::start_in_directory(Command::new(ottla_path()), directory);
    let (address, aborted) = (&broker.address, "from offset 2 on was aborted");
    let described = run(address, "mirror describe");
    assert!(
        described.contains("mirror copying: paused") && described.contains("mirror promoted: promoted"),
        "{described}"
    );
    assert_eq!(described.matches(aborted).count(), 1, "{described}");
    assert_fails(address, "topic purge copying", "read-only");
    assert!(run(address, "mirror failover copying").contains(aborted));
    let cluster = Cluster::connect(address, "released").await.unwrap();
    for topic in TOPICS {
        run_with_input(address, &format!("produce {topic}"), "local\n");
        assert_eq!(read_visible_values(&cluster, topic, 0, Isolation::ReadCommitted).await, ["a", "b", "local"]);
        assert_eq!(
            run(address, &format!("kafka-console-consumer --topic {topic} --group readers --max-messages 1")),
            "b"
        );
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "a release makes its samples once"]
async fn create_mirror_sample() {
    let sample = create_directory(COLLECTION).join(KILLED);
    let directory = tempfile::tempdir().unwrap();
    let mut command = Command::new(release_binary());
    command.env("LD_PRELOAD", build_clock_shim(directory.path()));
    let settings = ["offsets.topic.num.partitions=2", "ottla.log.journal.bytes=0"];
    let mut copy = BrokerProcess::start_with_command(with_lenient_settings(command), &settings);
    let source = BrokerProcess::start(&[&format!("listeners=PLAINTEXT://{SOURCE}")]);
    let cluster = Cluster::connect(&source.address, "released").await.unwrap();
    for topic in TOPICS {
        run(SOURCE, &format!("topic create {topic} -p 1 -c retention.ms=-1"));
        run_with_input(SOURCE, &format!("produce {topic}"), "a\nb\n");
        run(SOURCE, &format!("group reset readers --topic {topic} --to 1"));
        let mut producer = RawTransactionalProducer::init(&cluster, topic, TransactionProtocol::V2, 600_000).await;
        producer.send(topic, 0, &["open"]).await;
        run(&copy.address, &format!("mirror create {topic} --from {SOURCE} --topics {topic}"));
        wait_until("all is copied", || {
            offset_at(&copy.address, topic, "latest") == Some(3)
                && run(&copy.address, &format!("mirror describe {topic}")).contains(": readers")
        });
    }
    // One change is only in the snapshot, and one only in the log.
    run(&copy.address, "mirror failover promoted");
    force_metadata_snapshot(&Cluster::connect(&copy.address, "released").await.unwrap(), "promoted").await;
    run(&copy.address, "mirror pause copying");
    copy.crash();
    pack(&copy.data_dir(), &sample);
}
