//! Fills a small private file system and kills the broker while it is full. Uses ext4 if loop devices are available,
//! and tmpfs wherever mounting is permitted.

use std::io::{BufRead, BufReader, Write};
use std::process::{Child, Command, Stdio};
use std::sync::Arc;
use std::time::{Duration, Instant};

use client::{Cluster, Producer};
use protocol::ErrorCode;
use protocol::messages::DeleteTopicsRequest;
use protocol::messages::delete_topics::DeleteTopicState;
use protocol::records::Codec;
use tempfile::TempDir;
use test_support::backup::run;
use test_support::binary_under_test::ottla_path;
use test_support::broker_process::{BrokerProcess, DEADLINE};
use test_support::partition_reader::read_partition;
use test_support::skips::{self, Missing};
use test_support::topics::{create_topic, current_record_of_size, send_once};

const DISK_BYTES: u64 = 24 << 20;
const BATCH_BYTES: usize = 300_000;
/// More batches than can fit on the disk.
const BATCHES_MAX: usize = DISK_BYTES as usize / BATCH_BYTES;

/// Mount commands: `$0` is the image file, `$1` the mount point and `$2` the size in bytes.
const MOUNT_EXT4: &str = "mkfs.ext4 -q -m 0 \"$0\" && mount -o loop \"$0\" \"$1\"";
const MOUNT_TMPFS: &str = "mount -t tmpfs -o size=\"$2\" small \"$1\"";

/// A small file system, mounted in a private mount namespace. It exists as long as the `holder` process runs.
struct SmallDisk {
    holder: Child,
    directory: Arc<TempDir>,
    /// Holds the disk image.
    _image: TempDir,
}

impl SmallDisk {
    /// Returns `None` if mounting is not permitted, or if ext4 needs a loop device that is not available.
    fn mount(mount: &str) -> Option<SmallDisk> {
        let (directory, image) = (Arc::new(tempfile::tempdir().unwrap()), tempfile::tempdir().unwrap());
        let file = image.path().join("disk");
        std::fs::File::create(&file).unwrap().set_len(DISK_BYTES).unwrap();
        let script = format!("{mount} && echo mounted && exec sleep infinity");
        let mut command = Command::new("unshare");
        command.args(["--mount", "sh", "-c", &script]).arg(&file).arg(directory.path()).arg(DISK_BYTES.to_string());
        let spawned = command.stdin(Stdio::null()).stdout(Stdio::piped()).stderr(Stdio::piped()).spawn();
        let mut holder = match spawned {
            Ok(holder) => holder,
            Err(error) => return skip(&format!("unshare: {error}")),
        };
        let mut first_line = String::new();
        BufReader::new(holder.stdout.take().expect("stdout is piped")).read_line(&mut first_line).unwrap();
        if first_line.trim() == "mounted" {
            return Some(SmallDisk { holder, directory, _image: image });
        }
        let output = holder.wait_with_output().unwrap();
        skip(&String::from_utf8_lossy(&output.stderr))
    }

    fn start(&self, settings: &[&str]) -> BrokerProcess {
        let mut command = Command::new("nsenter");
        command.args(["--mount", "--target", &self.holder.id().to_string(), ottla_path()]);
        for setting in settings {
            command.args(["--set", setting]);
        }
        BrokerProcess::start_in_directory(command, Arc::clone(&self.directory))
    }

    fn path(&self, name: &str) -> String {
        format!("/proc/{}/root{}/{name}", self.holder.id(), self.directory.path().display())
    }

    /// Deleting the segment frees no space while it is open.
    fn open_first_segment(&self) -> std::fs::File {
        std::fs::File::open(self.path(&format!("data/full-0/{:020}.log", 0))).unwrap()
    }

    fn take_all_space(&self) {
        let mut filler = std::fs::File::create(self.path("filler")).unwrap();
        assert!((0..DISK_BYTES / 1024).any(|_| filler.write_all(&[1; 1024]).is_err()));
    }
}

impl Drop for SmallDisk {
    fn drop(&mut self) {
        let _ = self.holder.kill();
        let _ = self.holder.wait();
    }
}

fn skip(reason: &str) -> Option<SmallDisk> {
    skips::skip(Missing::Permission, format!("no small disk can be mounted: {}", reason.trim()));
    None
}

fn value(index: usize) -> Vec<u8> {
    let mut value = format!("{index}/").into_bytes();
    value.resize(BATCH_BYTES, b'x');
    value
}

/// Produces until the disk is full and returns the number of acknowledged batches.
async fn fill(cluster: &Cluster) -> usize {
    for index in 0..BATCHES_MAX {
        if let Err(error) = send_once(cluster, "full", &value(index)).await {
            assert_eq!(error.code(), Some(ErrorCode::KAFKA_STORAGE_ERROR), "{error}");
            return index;
        }
    }
    panic!("{BATCHES_MAX} batches of {BATCH_BYTES} bytes fit into {DISK_BYTES} bytes")
}

async fn assert_acknowledged_records_present(cluster: &Cluster, acknowledged: usize) {
    let found = read_partition(cluster, "full", 0).await.unwrap().records;
    // The rejected batch may still have been appended at the end.
    assert!((acknowledged..=acknowledged + 1).contains(&found.len()), "{} of {acknowledged}", found.len());
    for (index, record) in found.iter().enumerate() {
        assert_eq!(record.offset, index as i64);
        assert!(record.value.as_deref() == Some(value(index).as_slice()), "record {index} differs from the one sent");
    }
}

async fn fill_kill_and_recover(mount: &str, reserve: &str) {
    let Some(disk) = SmallDisk::mount(mount) else { return };
    let mut broker = disk.start(&["log.segment.bytes=1048576", reserve]);
    let cluster = Cluster::connect(&broker.address, "test").await.unwrap();
    create_topic(&cluster, "kept", 1, &[]).await;
    create_topic(&cluster, "full", 1, &[]).await;
    send_once(&cluster, "kept", b"before").await.unwrap();
    let acknowledged = fill(&cluster).await;
    assert!(acknowledged > 10, "{acknowledged} batches");
    assert_acknowledged_records_present(&cluster, acknowledged).await;

    broker.crash();
    let broker = broker.restart();
    let cluster = Cluster::connect(&broker.address, "test").await.unwrap();
    assert_acknowledged_records_present(&cluster, acknowledged).await;
    let topic = DeleteTopicState { name: Some("full".into()), ..Default::default() };
    let request = DeleteTopicsRequest { topics: vec![topic], timeout_ms: 10_000, ..Default::default() };
    let response = cluster.any().await.unwrap().send(&request).await.unwrap();
    assert!(!response.responses[0].error_code.is_error(), "{response:?}");
    let started = Instant::now();
    loop {
        match send_once(&cluster, "kept", b"after").await {
            Ok(written) => break assert_eq!(written.base_offset, 1),
            // Writes may still fail for a while, because the broker checks for free space only periodically.
            Err(error) => assert_eq!(error.code(), Some(ErrorCode::KAFKA_STORAGE_ERROR), "{error}"),
        }
        assert!(started.elapsed() < DEADLINE, "writes still fail after space was freed:\n{}", broker.log());
        tokio::time::sleep(Duration::from_millis(20)).await;
    }
    assert_eq!(read_partition(&cluster, "kept", 0).await.unwrap().records.len(), 2);
}

/// Ten batches use up the space that is preallocated for their segment, which a deletion would otherwise free first.
async fn start_with_records(disk: &SmallDisk) -> (BrokerProcess, Cluster) {
    let broker = disk.start(&[]);
    let cluster = Cluster::connect(&broker.address, "test").await.unwrap();
    create_topic(&cluster, "full", 1, &[]).await;
    for index in 0..10 {
        send_once(&cluster, "full", &value(index)).await.unwrap();
    }
    (broker, cluster)
}

#[tokio::test]
async fn broker_writes_its_metadata_when_it_starts_on_a_disk_that_another_program_has_filled() {
    let Some(disk) = SmallDisk::mount(MOUNT_TMPFS) else { return };
    let (mut broker, _) = start_with_records(&disk).await;
    broker.crash();
    disk.take_all_space();
    let broker = broker.restart();
    assert!(!broker.log().contains("No space left"), "{}", broker.log());
    assert_acknowledged_records_present(&Cluster::connect(&broker.address, "test").await.unwrap(), 10).await;
}

#[tokio::test]
async fn records_are_deleted_although_another_program_has_taken_all_space() {
    for (mount, is_segment_open) in [(MOUNT_EXT4, false), (MOUNT_TMPFS, false), (MOUNT_TMPFS, true)] {
        let Some(disk) = SmallDisk::mount(mount) else { return };
        let (broker, cluster) = start_with_records(&disk).await;
        let reader = is_segment_open.then(|| disk.open_first_segment());
        disk.take_all_space();
        let purge = ["topic", "purge", "full", "--partition", "0", "--before", "10", "-b", &broker.address];
        let purge = Command::new(ottla_path()).args(purge).stderr(Stdio::piped()).spawn().unwrap();
        if let Some(reader) = reader {
            broker.await_line(&["delete records", "No space left on device"]);
            drop(reader);
        }
        let output = purge.wait_with_output().unwrap();
        assert!(output.status.success(), "{output:?}\n{}", broker.log());
        assert_eq!(send_once(&cluster, "full", b"after").await.unwrap().base_offset, 10);
    }
}

#[tokio::test]
async fn retried_purge_keeps_later_records_and_those_of_a_new_topic() {
    for is_created_again in [false, true] {
        let Some(disk) = SmallDisk::mount(MOUNT_TMPFS) else { return };
        let (broker, cluster) = start_with_records(&disk).await;
        let _reader = disk.open_first_segment();
        disk.take_all_space();
        let purge = ["topic", "purge", "full", "-b", &broker.address];
        let purge = Command::new(ottla_path()).args(purge).stderr(Stdio::piped()).spawn().unwrap();
        // By then, the pause before the next attempt is long enough for what follows.
        let (started, failures) = (Instant::now(), ["operation=\"delete records\"", "deleted records may reappear"]);
        while failures.iter().map(|text| broker.log().matches(text).count()).sum::<usize>() < 5 {
            assert!(started.elapsed() < DEADLINE, "the purge was not retried:\n{}", broker.log());
            tokio::time::sleep(Duration::from_millis(10)).await;
        }
        std::fs::remove_file(disk.path("filler")).unwrap();
        if is_created_again {
            run(&broker.address, "topic delete full");
            create_topic(&cluster, "full", 1, &[]).await;
        }
        let cluster = Cluster::connect(&broker.address, "test").await.unwrap();
        let mut producer = Producer::idempotent(&cluster, Codec::None).await.unwrap();
        producer.send("full", 0, &[current_record_of_size(1)]).await.unwrap();
        let output = purge.wait_with_output().unwrap();
        assert_eq!(read_partition(&cluster, "full", 0).await.unwrap().records.len(), 1, "{output:?}");
    }
}

#[tokio::test]
async fn ext4_filled_to_the_reserve_survives_a_kill() {
    fill_kill_and_recover(MOUNT_EXT4, "ottla.log.reserve.bytes=4194304").await;
}

#[tokio::test]
async fn ext4_filled_completely_survives_a_kill() {
    fill_kill_and_recover(MOUNT_EXT4, "ottla.log.reserve.bytes=0").await;
}

#[tokio::test]
async fn tmpfs_filled_to_the_reserve_survives_a_kill() {
    fill_kill_and_recover(MOUNT_TMPFS, "ottla.log.reserve.bytes=4194304").await;
}

#[tokio::test]
async fn tmpfs_filled_completely_survives_a_kill() {
    fill_kill_and_recover(MOUNT_TMPFS, "ottla.log.reserve.bytes=0").await;
}
