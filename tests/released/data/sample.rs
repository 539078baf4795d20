//! Creates sample archives with a release's own binary, and unpacks them.

use std::fs::{self, OpenOptions};
use std::io::Write;
use std::path::{Path, PathBuf};
use std::process::{Command, Stdio};
use std::sync::Arc;

use client::{Cluster, TopicPartition};
use protocol::records::{Codec, compress, decompress};
use test_support::broker_process::BrokerProcess;
use test_support::clock_shim::ShiftedClock;
use test_support::journal_power_loss::erase_journaled_records;
use test_support::topics::{create_topic, read_values, send_once};

use super::state_listing::{self, list_state};
use super::{
    IDEMPOTENT_TOPIC, KILLED, STOPPED, assert_same_state, populate, settings, three_nodes, with_lenient_settings,
};

/// The highest zstd level that is reasonably fast.
const ZSTD_LEVEL: i32 = 19;
const JOURNALED_TOPIC: &str = "journaled";
/// Far more writes than the broker needs to decide that a journal pays off.
const JOURNAL_WRITES_MAX: usize = 1000;
const SAMPLE_BYTES_MAX: usize = 1 << 30;
/// Keeps the internal topics and the journal small.
const SETTINGS: [&str; 4] = [
    "offsets.topic.num.partitions=2",
    "transaction.state.log.num.partitions=2",
    "log.cleaner.backoff.ms=20",
    "ottla.log.journal.bytes=1048576",
];

fn collection_path(collection: &str) -> PathBuf {
    Path::new(env!("CARGO_MANIFEST_DIR")).join("tests/released").join(collection)
}

/// The directory of each release in a collection of samples, oldest first.
pub(super) fn directories(collection: &str) -> Vec<PathBuf> {
    let entries = fs::read_dir(collection_path(collection)).unwrap();
    let mut releases: Vec<PathBuf> = entries.map(|entry| entry.unwrap().path()).collect();
    releases.sort();
    assert!(!releases.is_empty());
    releases
}

/// Creates the directory of the release that is being recorded. Fails if it exists, so that no sample is overwritten.
pub(super) fn create_directory(collection: &str) -> PathBuf {
    let version = std::env::var("OTTLA_SAMPLE").expect("OTTLA_SAMPLE is set to the release's version");
    let release = collection_path(collection).join(version);
    fs::create_dir(&release).unwrap_or_else(|error| panic!("{}: {error}", release.display()));
    release
}

/// The binary of the release that is being recorded.
pub(super) fn release_binary() -> PathBuf {
    std::env::var_os("OTTLA_BIN").expect("OTTLA_BIN is set to the release's binary").into()
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "a release makes its samples once"]
async fn create_release_samples() {
    let (program, release) = (release_binary(), create_directory("samples"));
    for shutdown_kind in [STOPPED, KILLED] {
        create_sample(&program, &release, shutdown_kind).await;
    }
    three_nodes::create_samples(&program, &release).await;
}

async fn create_sample(program: &Path, release: &Path, shutdown_kind: &str) {
    let directory = Arc::new(tempfile::tempdir().unwrap());
    let clock = build_clock_shim(directory.path());
    let mut command = Command::new(program);
    command.env("LD_PRELOAD", &clock).args(SETTINGS.iter().flat_map(|setting| ["--set", setting]));
    let mut broker = BrokerProcess::start_in_directory(with_lenient_settings(command), Arc::clone(&directory));
    let is_in_the_future = broker.await_line(&["ready"]).starts_with("21");
    assert!(is_in_the_future, "the sample would expire; OTTLA_BIN must be linked dynamically for the clock shim");
    let cluster = Cluster::connect(&broker.address, "released").await.unwrap();
    let acknowledged = populate::fill(&broker, &cluster).await.0;
    if shutdown_kind == STOPPED {
        settings::force_metadata_snapshot(&cluster, "formats").await;
    }
    let mut stored = list_state(&cluster).await;
    let lost: Vec<_> = acknowledged.iter().filter(|line| stored.binary_search(line).is_err()).collect();
    assert!(lost.is_empty(), "acknowledged but missing: {lost:#?}");

    let sample = release.join(shutdown_kind);
    if shutdown_kind == STOPPED {
        assert_eq!(broker.stop().code(), Some(0));
    } else {
        let topic_partition = TopicPartition::new(IDEMPOTENT_TOPIC, 0);
        let batches = state_listing::read_batches(&cluster.any().await.unwrap(), &topic_partition, 0).await;
        write_through_journal(&broker, &cluster).await;
        broker.crash();
        append_torn_batch(&broker.data_dir().join(topic_partition.to_string()), &batches[0]);
        assert!(erase_journaled_records(&broker.data_dir()) > 0, "the sample must depend on its journal; try again");
    }
    pack(&broker.data_dir(), &sample);

    // The release must be able to read its own sample.
    let broker = broker.restart();
    let cluster = Cluster::connect(&broker.address, "released").await.unwrap();
    let found = list_state(&cluster).await;
    if shutdown_kind == KILLED {
        // Listing this topic before the kill would give the broker time to empty its journal.
        assert_eq!(read_values(&cluster, JOURNALED_TOPIC, 0).await.last().unwrap(), "in the journal");
        stored.extend(found.iter().filter(|line| line.contains(JOURNALED_TOPIC)).cloned());
        stored.sort();
    }
    assert_same_state(&stored, &found, &sample);
    fs::write(sample.with_extension("txt"), stored.join("\n") + "\n").unwrap();
}

/// Writes records that are durable only in the journal for the next second.
async fn write_through_journal(broker: &BrokerProcess, cluster: &Cluster) {
    create_topic(cluster, JOURNALED_TOPIC, 1, &[("retention.ms", "-1")]).await;
    // A log's first write creates its files, and so never uses the journal.
    send_once(cluster, JOURNALED_TOPIC, b"first").await.unwrap();
    for _ in (0..JOURNAL_WRITES_MAX).take_while(|_| !broker.log().contains("journal created")) {
        send_once(cluster, JOURNALED_TOPIC, b"before the journal").await.unwrap();
    }
    send_once(cluster, JOURNALED_TOPIC, b"in the journal").await.unwrap();
}

/// Builds a preload library that moves the clock 75 years ahead while a sample is created. Otherwise the sample's
/// offsets, transactions and producers would have expired by the time a later test opens it.
pub(super) fn build_clock_shim(directory: &Path) -> PathBuf {
    ShiftedClock::build(directory, 75 * 365).library
}

/// Appends half a batch to a log, as a power failure could.
pub(super) fn append_torn_batch(partition: &Path, batch: &[u8]) {
    let names = fs::read_dir(partition).unwrap().map(|entry| entry.unwrap().path());
    let newest = names.filter(|path| path.extension().is_some_and(|found| found == "log")).max().unwrap();
    let mut log = OpenOptions::new().append(true).open(newest).unwrap();
    log.write_all(&batch[..batch.len() / 2]).unwrap();
}

pub(super) fn pack(data: &Path, sample: &Path) {
    let mut tar = Command::new("tar");
    tar.args(["--create", "--sort=name", "--owner=0", "--group=0", "--numeric-owner", "--directory"]);
    let output = tar.arg(data.parent().unwrap()).arg(data.file_name().unwrap()).output().unwrap();
    assert!(output.status.success(), "{}", String::from_utf8_lossy(&output.stderr));
    fs::write(sample.with_extension("tar.zst"), compress(Codec::Zstd, Some(ZSTD_LEVEL), &output.stdout)).unwrap();
}

/// Unpacks a sample's data directory into `directory`.
pub(super) fn unpack(sample: &Path, directory: &Path) {
    let packed = fs::read(sample.with_extension("tar.zst")).unwrap();
    let archive = decompress(Codec::Zstd, &packed, SAMPLE_BYTES_MAX).unwrap();
    let mut tar = Command::new("tar");
    tar.args(["--extract", "--directory"]).arg(directory).stdin(Stdio::piped());
    let mut tar = tar.spawn().unwrap();
    tar.stdin.take().unwrap().write_all(&archive).unwrap();
    assert!(tar.wait().unwrap().success());
}
