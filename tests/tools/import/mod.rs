//! `ottla import kafka` on a directory that Kafka 4.3.1 wrote, in `SAMPLE=DIR tests/clients/import/run`. That suite runs Kafka
//! itself. These tests change its files, and interrupt the import.

mod interruptions;
mod refusals;

use std::collections::BTreeMap;
use std::fs;
use std::io::Write;
use std::os::unix::fs::MetadataExt;
use std::path::{Path, PathBuf};
use std::process::{Command, Output};
use std::sync::Arc;
use std::time::{Duration, Instant};

use client::{Acks, Cluster, Producer};
use protocol::api::Message;
use protocol::kraft::ConfigRecord;
use protocol::records::{BatchBuilder, Codec, batches};
use protocol::wire::Encoder;
use serde_json::Value;
use tempfile::TempDir;
use test_support::binary_under_test::{ottla, ottla_path, run_to_completion};
use test_support::broker_process::BrokerProcess;
use test_support::topics::{create_topic, record, send_once};

const METADATA_SEGMENT: &str = "__cluster_metadata-0/00000000000000000000.log";
const OTTLA_DIR: &str = "__cluster_metadata-1/ottla";
/// The last segment of `codecs-0`, which ends at offset 100.
const LAST_SEGMENT: &str = "codecs-0/00000000000000000080.log";

struct KafkaDir(Arc<TempDir>);

impl KafkaDir {
    fn unpack() -> KafkaDir {
        let (directory, mut tar) = (tempfile::tempdir().unwrap(), Command::new("tar"));
        tar.args([
            "--extract",
            "--no-same-owner",
            "--file",
            concat!(env!("CARGO_MANIFEST_DIR"), "/tests/tools/import/kafka-4.3.1.tar.gz"),
        ]);
        assert!(tar.arg("--directory").arg(directory.path()).status().unwrap().success());
        KafkaDir(Arc::new(directory))
    }

    fn path(&self, name: &str) -> PathBuf {
        self.0.path().join("data").join(name)
    }

    /// The contents of all files but those that an import adds.
    fn kafkas_files(&self) -> BTreeMap<PathBuf, Vec<u8>> {
        let is_added = |path: &Path| {
            ["__cluster_metadata-1", "/.lock", "OTTLA-"].iter().any(|part| path.to_str().unwrap().contains(part))
        };
        let (mut files, mut dirs) = (BTreeMap::new(), vec![self.path("")]);
        while let Some(dir) = dirs.pop() {
            for path in fs::read_dir(dir).unwrap().map(|entry| entry.unwrap().path()).filter(|path| !is_added(path)) {
                files.insert(path.clone(), fs::read(&path).unwrap_or_default());
                dirs.extend(path.is_dir().then_some(path));
            }
        }
        files
    }

    fn append(&self, name: &str, bytes: &[u8]) {
        fs::OpenOptions::new().append(true).open(self.path(name)).unwrap().write_all(bytes).unwrap();
    }

    /// Appends a record to the metadata log. `header` is its type and version.
    fn add_metadata(&self, header: [u8; 2], body: &[u8]) {
        let log = fs::read(self.path(METADATA_SEGMENT)).unwrap();
        let mut batch = BatchBuilder::new(batches(&log).last().unwrap().unwrap().next_offset());
        batch.append(0, None, Some(&[&[1], &header[..], body].concat()), &[]);
        self.append(METADATA_SEGMENT, &batch.build());
    }

    fn set_topic_config(&self, topic: &str, name: &str, value: &str) {
        let (mut body, value) = (Encoder::new(), Some(value.into()));
        ConfigRecord { resource_type: 2, resource_name: topic.into(), name: name.into(), value }.encode(&mut body, 0);
        self.add_metadata([4, 0], &body.into_bytes());
    }

    fn mark_killed(&self) {
        fs::remove_file(self.path(".kafka_cleanshutdown")).unwrap();
    }

    /// Runs the import through `command`, which ends with the binary.
    fn import_with(&self, mut command: Command, flags: &[&str]) -> Output {
        command
            .args(["import", "kafka"])
            .arg(self.path(""))
            .args(flags)
            .env_remove("OTTLA_BIN")
            .env_remove("OTTLA_SEED");
        run_to_completion(command, "")
    }

    fn import(&self, flags: &[&str]) -> Result<Value, String> {
        let output = self.import_with(Command::new(ottla_path()), &[flags, &["-o", "json"]].concat());
        match output.status.code() {
            Some(0) => Ok(serde_json::from_slice(&output.stdout).unwrap()),
            Some(1) => Err(String::from_utf8_lossy(&output.stderr).into_owned()),
            _ => panic!("{output:?}"),
        }
    }

    fn start(&self, settings: &[&str]) -> BrokerProcess {
        let mut command = Command::new(ottla_path());
        // An import closes Kafka's active segments, which compaction may then change.
        command.args(["--set", "log.cleaner.min.compaction.lag.ms=9000000000000"]);
        command.args(settings.iter().flat_map(|setting| ["--set", setting]));
        BrokerProcess::start_in_directory(command, Arc::clone(&self.0))
    }

    fn recover(&self) -> Output {
        let mut recover = ottla();
        recover.args(["cluster", "recover", "--execute"]).arg(self.path(""));
        run_to_completion(recover, "")
    }

    /// Returns the log of a broker that must not start.
    fn failed_start(&self) -> String {
        KafkaDir::failed_start_with(&self.path(""), &[])
    }

    fn failed_start_with(dir: &Path, settings: &[&str]) -> String {
        let mut command = Command::new(ottla_path());
        command.args(["--set", "listeners=PLAINTEXT://127.0.0.1:0", "--set", "ottla.http.listener=none"]);
        command.args(settings.iter().flat_map(|setting| ["--set", setting])).arg("--set");
        command.arg(format!("log.dirs={}", dir.display())).env_remove("OTTLA_BIN").env_remove("OTTLA_SEED");
        let output = run_to_completion(command, "");
        assert_eq!(output.status.code(), Some(1), "{output:?}");
        String::from_utf8_lossy(&output.stderr).into_owned()
    }

    /// What librdkafka has read from Kafka.
    fn values(&self, topic: &str) -> Vec<String> {
        let (text, prefix) =
            (fs::read_to_string(self.0.path().join("records.txt")).unwrap(), format!("{topic} read_uncommitted"));
        let value = |line: &str| line.split_once("' [(").unwrap().0.rsplit_once("b'").unwrap().1.to_owned();
        text.lines().filter(|line| line.starts_with(&prefix)).map(value).collect()
    }

    fn assert_served_by(&self, broker: &BrokerProcess) {
        for topic in ["codecs", "compacted", "trimmed", "emptied", "unused"] {
            assert_eq!(values(broker, topic), self.values(topic), "{topic}");
        }
    }
}

fn values(broker: &BrokerProcess, topic: &str) -> Vec<String> {
    let mut consume = ottla();
    consume.args(["consume", topic, "--partition", "0", "--exit-at-end", "-b", &broker.address]);
    let output = run_to_completion(consume, "");
    assert!(output.status.success(), "{output:?}");
    String::from_utf8(output.stdout).unwrap().lines().map(str::to_owned).collect()
}

async fn connect(broker: &BrokerProcess) -> Cluster {
    Cluster::connect(&broker.address, "test").await.unwrap()
}

fn batch(base_offset: i64, value: &str) -> Vec<u8> {
    let mut batch = BatchBuilder::new(base_offset);
    batch.append(1, None, Some(value.as_bytes()), &[]);
    batch.build().to_vec()
}

#[tokio::test]
async fn import_links_the_segments_and_never_changes_them() {
    let kafka = KafkaDir::unpack();
    let before = kafka.kafkas_files();
    let planned = kafka.import(&["--dry-run"]).unwrap();
    assert!(!kafka.path("__cluster_metadata-1").exists() && !kafka.path(".lock").exists());
    let report = kafka.import(&[]).unwrap();
    for (field, expected) in [("topics", 9), ("partitions", 12), ("users", 1), ("acls", 1), ("quotas", 1)] {
        assert_eq!((&planned[field], &report[field]), (&expected.into(), &expected.into()), "{field}");
    }
    assert_eq!((&planned["imported"], &report["imported"]), (&false.into(), &true.into()));
    assert_eq!(fs::metadata(kafka.path(LAST_SEGMENT)).unwrap().nlink(), 2);
    assert!(kafka.import(&[]).unwrap_err().contains("has Ottla's data already"));

    let mut broker = kafka.start(&[]);
    kafka.assert_served_by(&broker);
    for topic in ["codecs", "emptied", "unused"] {
        send_once(&connect(&broker).await, topic, b"new").await.unwrap();
    }
    broker.crash();
    let broker = broker.restart();
    assert_eq!(values(&broker, "codecs"), [kafka.values("codecs"), vec!["new".into()]].concat());
    assert_eq!(send_once(&connect(&broker).await, "emptied", b"next").await.unwrap().base_offset, 3);
    assert!(kafka.kafkas_files() == before);
}

#[tokio::test]
async fn setting_imports_once_and_is_needed_only_then() {
    let kafka = KafkaDir::unpack();
    assert!(kafka.failed_start().contains("set ottla.import.kafka=true"));
    assert!(KafkaDir::failed_start_with(kafka.0.path(), &["ottla.import.kafka=true"]).contains("below log.dirs"));
    let other_cluster = ["ottla.import.kafka=true", "ottla.cluster.id=MkU3OEVBNTcwNTJENDM2Qk"];
    assert!(KafkaDir::failed_start_with(&kafka.path(""), &other_cluster).contains("Kafka has the cluster ID"));
    for (settings, imports) in
        [(&["ottla.import.kafka=true"][..], true), (&["ottla.import.kafka=true"], false), (&[], false)]
    {
        let broker = kafka.start(settings);
        assert_eq!(broker.log().contains("imported from Kafka"), imports);
        assert_eq!(broker.log().contains("its ACLs are not enforced"), imports);
        kafka.assert_served_by(&broker);
    }
    BrokerProcess::start(&["ottla.import.kafka=true"]).await_line(&["WARN", "nothing to import"]);
}

#[test]
fn killed_kafka_loses_only_its_incomplete_write() {
    let torn = &batch(101, "torn")[..65];
    for tail in [&[][..], &torn[..5], torn, &[0; 5000]] {
        let kafka = KafkaDir::unpack();
        kafka.mark_killed();
        kafka.append(LAST_SEGMENT, &[&batch(100, "last"), tail].concat());
        kafka.append(METADATA_SEGMENT, tail);
        let (before, report) = (kafka.kafkas_files(), kafka.import(&[]).unwrap());
        assert_eq!(report["warnings"].to_string().contains("incomplete write at offset 101"), !tail.is_empty());
        let broker = kafka.start(&[]);
        assert_eq!(values(&broker, "codecs"), [kafka.values("codecs"), vec!["last".into()]].concat());
        assert!(kafka.kafkas_files() == before);
    }
}

#[test]
fn metadata_transaction_applies_only_if_it_ends() {
    // Tiering is refused, which shows whether the record has applied.
    for (end, applies) in [(Some(24), true), (Some(25), false), (None, false)] {
        let kafka = KafkaDir::unpack();
        kafka.add_metadata([23, 0], &[0]);
        kafka.set_topic_config("codecs", "remote.storage.enable", "true");
        end.into_iter().for_each(|kind| kafka.add_metadata([kind, 0], &[0]));
        assert_eq!(kafka.import(&["--dry-run"]).is_err(), applies, "{end:?}");
    }
}

#[test]
fn whatever_is_left_out_is_reported() {
    let kafka = KafkaDir::unpack();
    kafka.set_topic_config("codecs", "plugin.setting", "1");
    fs::create_dir(kafka.path("forgotten-0")).unwrap();
    let warnings = kafka.import(&[]).unwrap()["warnings"].to_string();
    assert!(
        warnings.contains("plugin.setting of topic codecs is left out") && warnings.contains("forgotten-0"),
        "{warnings}"
    );
    assert_eq!(kafka.import(&["--remove-source"]).unwrap()["kept"], serde_json::json!(["forgotten-0"]));
}

#[tokio::test]
async fn records_that_only_kafkas_default_has_kept_are_held() {
    let kafka = KafkaDir::unpack();
    let broker =
        kafka.start(&["ottla.import.kafka=true", "log.retention.ms=1000", "log.retention.check.interval.ms=50"]);
    broker.await_line(&["WARN", "topic live has records beyond Ottla's log.retention.ms"]);
    let (cluster, started) = (connect(&broker).await, Instant::now());
    create_topic(&cluster, "control", 1, &[]).await;
    // The second deletion shows that a whole pass over the topics has finished.
    for _ in 0..2 {
        Producer::new(&cluster, Acks::All, Codec::None).send("control", 0, &[record("from 1970")]).await.unwrap();
        while !values(&broker, "control").is_empty() {
            assert!(started.elapsed() < Duration::from_secs(120), "[timeout] retention has not run");
            tokio::time::sleep(Duration::from_millis(20)).await;
        }
    }
    assert_eq!(values(&broker, "live").len(), 100);
}

#[test]
fn kafkas_files_are_removed_only_after_an_import_and_while_ottla_runs() {
    let kafka = KafkaDir::unpack();
    let before = kafka.kafkas_files();
    assert!(kafka.import(&["--remove-source", "--accept-loss"]).unwrap_err().contains("has not been imported"));
    let broker = kafka.start(&["ottla.import.kafka=true"]);
    assert_eq!(kafka.import(&["--remove-source", "--dry-run"]).unwrap()["partitions"], 12);
    assert!(kafka.kafkas_files() == before);
    kafka.import(&["--remove-source"]).unwrap();
    assert_eq!(kafka.kafkas_files().into_keys().collect::<Vec<_>>(), Vec::<PathBuf>::new());
    kafka.assert_served_by(&broker.restart());
}

#[test]
fn kafkas_files_stay_while_ottlas_copy_is_incomplete() {
    let faults: [fn(&Path); 3] = [
        |dir| fs::remove_dir_all(dir.join("codecs-0")).unwrap(),
        |dir| fs::remove_file(dir.join(LAST_SEGMENT)).unwrap(),
        |dir| {
            fs::write(dir.join("empty"), "")
                .and_then(|()| fs::rename(dir.join("empty"), dir.join(LAST_SEGMENT)))
                .unwrap()
        },
    ];
    for fault in faults {
        let kafka = KafkaDir::unpack();
        let before = kafka.kafkas_files();
        kafka.import(&[]).unwrap();
        fault(&kafka.path(OTTLA_DIR));
        assert!(kafka.import(&["--remove-source"]).unwrap_err().contains("copy of codecs-0 is incomplete"));
        assert!(kafka.kafkas_files() == before);
    }
}

#[tokio::test]
async fn repairs_of_an_imported_directory_never_change_kafkas_files() {
    for (is_torn, uses_recover) in [(false, false), (true, false), (false, true), (true, true)] {
        let kafka = KafkaDir::unpack();
        kafka.start(&["ottla.import.kafka=true"]).stop();
        // Kafka's last segment becomes Ottla's last one.
        fs::remove_file(kafka.path(OTTLA_DIR).join("codecs-0/00000000000000000100.log")).unwrap();
        kafka.append(LAST_SEGMENT, if is_torn { &[1; 100] } else { &[] });
        let before = kafka.kafkas_files();
        if uses_recover {
            assert!(kafka.recover().status.success());
        } else {
            fs::write(kafka.path(OTTLA_DIR).join("codecs-0.accept-loss"), "").unwrap();
        }
        let broker = kafka.start(&[]);
        let cluster = connect(&broker).await;
        Producer::new(&cluster, Acks::All, Codec::None).send("codecs", 0, &[record("new")]).await.unwrap();
        assert_eq!(values(&broker, "codecs"), [kafka.values("codecs"), vec!["new".into()]].concat());
        assert!(kafka.kafkas_files() == before, "torn: {is_torn}, recover: {uses_recover}");
    }
}

#[tokio::test]
async fn ottla_does_not_start_after_kafka_has_run_again_until_one_is_chosen() {
    let kafka = KafkaDir::unpack();
    let mut broker = kafka.start(&["ottla.import.kafka=true"]);
    send_once(&connect(&broker).await, "codecs", b"from Ottla").await.unwrap();
    broker.stop();
    kafka.add_metadata([20, 0], &[0]);
    kafka.append(LAST_SEGMENT, &batch(100, "from Kafka"));
    let link = kafka.0.path().join("link");
    std::os::unix::fs::symlink(kafka.path(OTTLA_DIR), &link).unwrap();
    for dir in [kafka.path(""), kafka.path(OTTLA_DIR), link] {
        assert!(KafkaDir::failed_start_with(&dir, &[]).contains("Kafka has run on"));
    }
    assert!(String::from_utf8_lossy(&kafka.recover().stderr).contains("Kafka has run on"));
    assert!(kafka.import(&["--remove-source"]).unwrap_err().contains("Kafka has run on"));
    kafka.import(&["--remove-source", "--accept-loss"]).unwrap();
    let broker = broker.restart();
    let expected = [kafka.values("codecs"), vec!["from Ottla".into()]].concat();
    assert_eq!(values(&broker, "codecs"), expected);
}
