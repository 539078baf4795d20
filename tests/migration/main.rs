//! Migration from Apache Kafka to Ottla and back, as described in `docs/migration.md`.
//!
//! One Kafka broker is used throughout. It is filled with data, killed and restarted on logs that Ottla wrote. It is
//! then stopped cleanly and restarted on newer logs from Ottla.

#![allow(clippy::unwrap_used, reason = "a test fails by panicking")]

mod files;
mod from_kafka;
mod kafka;
mod mirror_maker;
mod to_kafka;

use std::path::Path;
use std::time::Instant;

use test_support::broker_process::BrokerProcess;

use files::copy_dir;
use kafka::{ClientOutput, KafkaBroker, KafkaRelease, command};
use mirror_maker::MirrorMaker;

/// The topics that are first written on the Kafka broker, by Kafka's clients.
const KAFKA_TOPICS: [&str; 3] = ["k-codecs", "k-compacted", "k-transactions"];
/// The topics that are first written on the Ottla broker, by Kafka's clients.
const OTTLA_TOPICS: [&str; 2] = ["o-codecs", "o-compacted"];

const OTTLA_SETTINGS: [&str; 4] = [
    "log.cleaner.backoff.ms=20",
    "log.cleaner.min.cleanable.ratio=0.01",
    "offsets.topic.num.partitions=1",
    "log.roll.ms=50",
];

/// Builds a command for `run_clients` from `args` followed by `topics`.
fn command_for_topics(args: &[&str], topics: &[&str]) -> Vec<String> {
    command(&[args, topics].concat())
}

#[test]
fn kafka_and_ottla_read_each_others_logs_after_stop_or_kill() {
    let Some(release) = KafkaRelease::find() else { return };
    let started = Instant::now();
    let phase = |name: &str| eprintln!("{name} after {:.1?}", started.elapsed());
    let (mut kafka, mut ottla) = (KafkaBroker::start(&release), BrokerProcess::start(&OTTLA_SETTINGS));
    let (kafka_data, ottla_data) = (kafka.data_dir(), ottla.data_dir());
    let expected = release.run_clients(&[
        command(&["fill", &kafka.address, "k-", kafka_data.to_str().unwrap(), "transactions"]),
        command(&["fill", &ottla.address, "o-", ottla_data.to_str().unwrap()]),
        command_for_topics(&["read", &kafka.address], &KAFKA_TOPICS),
        command_for_topics(&["read", &ottla.address], &OTTLA_TOPICS),
    ]);
    phase("filled");
    // Mirroring also creates Ottla's topics on Kafka. Kafka's logs of those topics are replaced below.
    mirror_both(&release, &kafka.address, &ottla.address, &expected);
    phase("mirrored");

    // Kill both brokers and restart Kafka with Ottla's logs.
    let (killed, stopped) = (tempfile::tempdir().unwrap(), tempfile::tempdir().unwrap());
    kafka.kill();
    ottla.crash();
    snapshot_data_dirs(&kafka_data, &ottla_data, killed.path());
    OTTLA_TOPICS.iter().for_each(|topic| to_kafka::replace_kafka_log(&killed.path().join("ottla"), &kafka_data, topic));
    kafka.restart();
    let found = release.run_clients(&[command_for_topics(&["read", &kafka.address], &OTTLA_TOPICS)]);
    to_kafka::assert_no_log_warnings(&kafka.log());
    OTTLA_TOPICS.iter().for_each(|topic| to_kafka::assert_same_data(topic, &found, &expected));
    phase("killed and read");

    // Stop both brokers cleanly and restart Kafka with Ottla's logs and group offsets.
    kafka.stop();
    let mut ottla = ottla.restart();
    assert_eq!(ottla.stop().code(), Some(0));
    snapshot_data_dirs(&kafka_data, &ottla_data, stopped.path());
    for topic in OTTLA_TOPICS.into_iter().chain(["__consumer_offsets"]) {
        to_kafka::replace_kafka_log(&stopped.path().join("ottla"), &kafka_data, topic);
        to_kafka::delete_producer_snapshots(&kafka_data, topic);
    }
    kafka.restart();
    let ottla_data_dirs = [killed.path().join("ottla"), stopped.path().join("ottla")];
    let mut commands = vec![
        command_for_topics(&["read", &kafka.address], &OTTLA_TOPICS),
        command(&["committed", &kafka.address, "readers"]),
        command_for_topics(&["append", &kafka.address], &OTTLA_TOPICS),
    ];
    commands.extend(ottla_data_dirs.iter().flat_map(|dir| to_kafka::dump_commands(dir)));
    let found = release.run_clients(&commands);
    to_kafka::assert_no_log_warnings(&kafka.log());
    OTTLA_TOPICS.iter().for_each(|topic| to_kafka::assert_same_data(topic, &found, &expected));
    OTTLA_TOPICS.iter().for_each(|topic| to_kafka::assert_appended(topic, &found));
    assert!(found.lines_for("committed", "readers").contains(&"o-codecs-0 40 half"));
    to_kafka::assert_dumps_clean(&found, &ottla_data_dirs);
    phase("stopped and read");

    for (snapshot, was_clean) in [(&killed, false), (&stopped, true)] {
        from_kafka::assert_startup_rejects_kafka_directory(&snapshot.path().join("kafka"));
        from_kafka::assert_logs_readable(&snapshot.path().join("kafka"), was_clean, &expected);
    }
}

fn mirror_both(release: &KafkaRelease, kafka: &str, ottla: &str, expected: &ClientOutput) {
    let mirror = MirrorMaker::start(release, kafka, ottla);
    let copied = release.run_clients(&[
        command_for_topics(&["await-copy", kafka, ottla], &KAFKA_TOPICS),
        command_for_topics(&["await-copy", ottla, kafka], &OTTLA_TOPICS),
        command_for_topics(&["read", ottla], &KAFKA_TOPICS),
        command_for_topics(&["read", kafka], &OTTLA_TOPICS),
        command(&["committed", ottla, "readers"]),
    ]);
    assert!(!mirror.log().contains("ERROR"), "{}", mirror.log());
    mirror_maker::assert_copied(&KAFKA_TOPICS, &copied, expected);
    mirror_maker::assert_copied(&OTTLA_TOPICS, &copied, expected);
}

/// Snapshots both data directories.
fn snapshot_data_dirs(kafka_data: &Path, ottla_data: &Path, to: &Path) {
    copy_dir(kafka_data, &to.join("kafka"));
    copy_dir(ottla_data, &to.join("ottla"));
}
