//! The samples of a bucket in each format, together with the killed broker that wrote it. Each has a tiered topic, a tail,
//! a group and an open transaction. Format 2 is encrypted.

use std::path::Path;
use std::process::Command;

use client::Cluster;
use test_support::backup::{TIERED, await_eviction, broker_command, broker_command_of, run, run_with_input};
use test_support::broker_process::BrokerProcess;
use test_support::topics::create_topic;
use test_support::transactional_producer::{RawTransactionalProducer, TransactionProtocol};

use super::KILLED;
use super::sample::{create_directory, directories, pack, release_binary, unpack};

const COLLECTION: &str = "backup-samples";
/// The only sample that is not encrypted.
const FORMAT_1_RELEASE: &str = "0.1.0+2026-12-28";
const SAMPLE_KEY: &str = "dGhlIHB1YmxpYyBrZXkgb2YgdGhlIHRlc3Qgc2FtcGxl";

fn start(command: Command, directory: &Path, data_dir: &str, restore: &str, is_encrypted: bool) -> BrokerProcess {
    std::fs::write(directory.join("key"), SAMPLE_KEY).unwrap();
    let key_file = if is_encrypted { directory.join("key").display().to_string() } else { String::new() };
    let root = directory.join("sample").display().to_string();
    let settings = [
        format!("ottla.bucket=file://{root}/bucket"),
        format!("ottla.bucket.encryption.key.file={key_file}"),
        format!("log.dirs={root}/{data_dir}"),
        format!("ottla.restore={restore}"),
        "offsets.retention.minutes=2147483647".to_owned(),
    ];
    BrokerProcess::start_with_command(command, &settings.each_ref().map(String::as_str))
}

#[test]
fn backup_of_a_release_is_restored_and_continued() {
    let releases = directories(COLLECTION);
    let starts = |release| [(release, "restored", "latest"), (release, "data", "")];
    for (release, data_dir, restore) in releases.iter().flat_map(starts) {
        let directory = tempfile::tempdir().unwrap();
        unpack(&release.join(KILLED), directory.path());
        let is_encrypted = !release.ends_with(FORMAT_1_RELEASE);
        let broker = start(broker_command(), directory.path(), data_dir, restore, is_encrypted);
        run_with_input(&broker.address, "produce tiered", "c\n");
        await_eviction(&broker, "tiered");
        assert_eq!(run(&broker.address, "consume tiered --exit-at-end"), "a\nb\nc");
        assert_eq!(run(&broker.address, "consume plain --group readers -n 1"), "b");
        run(&broker.address, "backup now");
        run(&broker.address, &format!("backup verify --encryption-key-file {}/key", directory.path().display()));
    }
}

#[tokio::test]
#[ignore = "a release makes its samples once"]
async fn create_backup_sample() {
    let sample = create_directory(COLLECTION).join(KILLED);
    let directory = tempfile::tempdir().unwrap();
    let mut broker = start(broker_command_of(&release_binary()), directory.path(), "data", "", true);
    let cluster = Cluster::connect(&broker.address, "released").await.unwrap();
    create_topic(&cluster, "tiered", 1, &TIERED).await;
    create_topic(&cluster, "plain", 1, &[("retention.ms", "-1")]).await;
    ["tiered", "plain"]
        .iter()
        .for_each(|topic| drop(run_with_input(&broker.address, &format!("produce {topic}"), "a\nb\n")));
    run(&broker.address, "group reset readers --topic plain:0 --to 1");
    let mut producer = RawTransactionalProducer::init(&cluster, "open", TransactionProtocol::V2, 60_000).await;
    assert!(producer.send("plain", 0, &["open"]).await.is_none());
    await_eviction(&broker, "tiered");
    run(&broker.address, "backup now");
    broker.crash();
    pack(&directory.path().join("sample"), &sample);
}
