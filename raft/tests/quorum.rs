//! Black-box tests of a single-node quorum: acknowledged commands are visible and survive any kind of stop.

#![allow(clippy::unwrap_used, reason = "a test fails by panicking")]

use std::collections::{BTreeMap, BTreeSet};
use std::fs;
use std::os::unix::fs::PermissionsExt;
use std::path::Path;

use protocol::{ErrorCode, Uuid};
use raft::{InitialUser, MAX_COMMAND_BYTES, METADATA_DIR, ProposeError, Quorum, QuorumConfig, QuorumMember, RaftError};
use security::{Mechanism, ScramCredential, Secret};
use state::cluster::{
    Command, ConfigAlteration, ConfigChange, ConfigResource, Image, NewTopic, RegisterBroker, ScramAlteration,
};
use storage::{Disk, OsDisk};
use tempfile::TempDir;

async fn start(dir: &Path) -> Quorum {
    Quorum::start(QuorumConfig::new(dir, 1)).await.unwrap()
}

/// Registers broker 1, as a broker does whenever it starts, and returns its broker epoch.
async fn register(quorum: &Quorum, incarnation: u8) -> i64 {
    let replaces_epoch = quorum.image().broker(1).map_or(-1, |broker| broker.epoch);
    let command = Command::RegisterBroker(RegisterBroker {
        broker_id: 1,
        incarnation_id: Uuid([incarnation; 16]),
        directory_id: quorum.directory_id(),
        listeners: Vec::new(),
        rack: None,
        fenced: false,
        replaces_epoch,
        lost_records: false,
    });
    quorum.propose(command).await.unwrap().into_broker_epoch().unwrap()
}

fn create_topic_command(number: u32) -> Command {
    let mut id = [1; 16];
    id[..4].copy_from_slice(&number.to_be_bytes());
    Command::CreateTopics(vec![NewTopic {
        name: format!("topic-{number}"),
        id: Uuid(id),
        assignments: vec![vec![1]],
        configs: BTreeMap::from([("retention.ms".to_owned(), number.to_string())]),
        ..Default::default()
    }])
}

async fn create_topic(quorum: &Quorum, number: u32) {
    let outcome = quorum.propose(create_topic_command(number)).await.unwrap().into_items();
    assert_eq!(outcome, [Ok(())]);
    assert!(quorum.image().topic(&format!("topic-{number}")).is_some(), "not visible when acknowledged");
}

fn set_default_retention(value: impl ToString) -> Command {
    let configs = BTreeMap::from([("log.retention.ms".to_owned(), value.to_string())]);
    Command::AlterConfigs(vec![ConfigAlteration {
        resource: ConfigResource::DefaultBroker,
        change: ConfigChange::Replace(configs),
    }])
}

/// Returns the image's snapshot records for comparison. Skips the first, which holds the controller epoch and so
/// changes with every election.
fn contents(image: &Image) -> Vec<state::cluster::Record> {
    image.records().skip(1).collect()
}

/// Copies the directory as a process kill would leave it. Retries if a concurrent snapshot renames or deletes files.
fn copy_data_dir(from: &Path) -> TempDir {
    let names = || -> BTreeSet<_> {
        fs::read_dir(from.join(METADATA_DIR)).unwrap().map(|file| file.unwrap().file_name()).collect()
    };
    for _ in 0..100 {
        let (to, before) = (tempfile::tempdir().unwrap(), names());
        fs::copy(from.join("meta.properties"), to.path().join("meta.properties")).unwrap();
        fs::create_dir(to.path().join(METADATA_DIR)).unwrap();
        let copied = before.iter().try_for_each(|name| {
            fs::copy(from.join(METADATA_DIR).join(name), to.path().join(METADATA_DIR).join(name)).map(drop)
        });
        if names() == before {
            copied.unwrap();
            return to;
        }
    }
    panic!("the files of {} keep changing", from.display());
}

fn count_files_with_extension(dir: &Path, extension: &str) -> usize {
    let files = fs::read_dir(dir.join(METADATA_DIR)).unwrap();
    files.filter(|file| file.as_ref().unwrap().path().extension().is_some_and(|found| found == extension)).count()
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn new_directory_becomes_a_single_node_cluster() {
    let dir = tempfile::tempdir().unwrap();
    let quorum = start(&dir.path().join("deep/data")).await;
    assert_eq!(quorum.leader_id(), Some(1));
    assert_eq!(quorum.cluster_id().len(), 22);
    let image = quorum.image();
    assert_eq!(image.cluster_id(), Some(quorum.cluster_id()));
    assert_eq!((image.controller_id(), image.controller_epoch()), (Some(1), 1));
    let status = quorum.status();
    let voter = QuorumMember { node_id: 1, directory_id: quorum.directory_id(), last_log_index: status.last_log_index };
    assert_eq!((status.node_id, status.voters, status.observers), (1, vec![voter], vec![]));
    quorum.shutdown().await;
    assert_eq!(quorum.propose(create_topic_command(1)).await, Err(ProposeError::Stopped));
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn acknowledged_commands_survive_clean_shutdown_and_kill() {
    let mut dir = tempfile::tempdir().unwrap();
    let (mut cluster_id, mut blocks, mut epochs) = (None, BTreeSet::new(), BTreeSet::new());
    let mut expected = Vec::new();
    for run in 0..8u8 {
        let quorum = start(dir.path()).await;
        let id = cluster_id.get_or_insert_with(|| quorum.cluster_id().to_owned());
        assert_eq!(quorum.cluster_id(), id);
        assert_eq!(contents(&quorum.image()), expected, "run {run}");
        assert_eq!(quorum.image().controller_epoch(), i32::from(run) + 1);

        let epoch = register(&quorum, run).await;
        assert!(epochs.insert(epoch), "a broker epoch was reused");
        for i in 0..3 {
            create_topic(&quorum, u32::from(run) * 3 + i).await;
            let command = Command::AllocateProducerIds { broker_id: 1, broker_epoch: epoch, count: 1000 };
            let block = quorum.propose(command).await.unwrap().into_producer_ids().unwrap();
            assert!(blocks.insert(block.first / 1000), "a block of producer ids was reused");
        }
        quorum.propose(set_default_retention(run)).await.unwrap();
        expected = contents(&quorum.image());
        if run % 2 == 0 {
            quorum.shutdown().await;
        } else {
            // Simulate a kill: there is no final flush.
            dir = copy_data_dir(dir.path());
        }
    }
    assert_eq!(blocks, (0..24).collect());
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn snapshot_plus_remaining_log_restore_the_same_image() {
    let dir = tempfile::tempdir().unwrap();
    let config = |dir: &Path| QuorumConfig { snapshot_interval_entries: 50, ..QuorumConfig::new(dir, 1) };
    let quorum = Quorum::start(config(dir.path())).await.unwrap();
    register(&quorum, 0).await;
    for number in 0..200 {
        create_topic(&quorum, number).await;
    }
    // Snapshots are taken in the background, so keep proposing until one completes and the log is purged.
    let mut number = 200;
    while quorum.status().purged_index.is_none() {
        create_topic(&quorum, number).await;
        number += 1;
        assert!(number < 20_000, "no snapshot was taken: {:?}", quorum.status());
    }
    let expected = contents(&quorum.image());
    let killed = copy_data_dir(dir.path());
    quorum.shutdown().await;
    // A snapshot that was in progress at shutdown finishes on its own thread, and only then is the oldest snapshot
    // deleted. Wait for that.
    let started = std::time::Instant::now();
    while count_files_with_extension(dir.path(), "snapshot") > 2 {
        assert!(started.elapsed().as_secs() < 30, "obsolete snapshots were not deleted");
        tokio::task::yield_now().await;
    }
    for data_dir in [dir.path(), killed.path()] {
        let quorum = Quorum::start(config(data_dir)).await.unwrap();
        assert!(quorum.status().snapshot_index.is_some());
        assert_eq!(contents(&quorum.image()), expected);
        create_topic(&quorum, 1_000_000).await;
        quorum.shutdown().await;
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn concurrent_proposals_are_batched_and_applied_serially() {
    let dir = tempfile::tempdir().unwrap();
    let quorum = start(dir.path()).await;
    let epoch = register(&quorum, 0).await;
    let before = quorum.status().last_log_index.unwrap();
    let mut running = tokio::task::JoinSet::new();
    for i in 0..200u32 {
        let quorum = quorum.clone();
        running.spawn(async move {
            // All 200 tasks create the same topic name with different topic ids. Only one creation may succeed.
            let Command::CreateTopics(mut topics) = create_topic_command(i) else { unreachable!() };
            topics[0].name = "wanted".to_owned();
            let created = quorum.propose(Command::CreateTopics(topics)).await.unwrap().into_items().remove(0);
            let block = Command::AllocateProducerIds { broker_id: 1, broker_epoch: epoch, count: 10 };
            (created, quorum.propose(block).await.unwrap().into_producer_ids().unwrap().first)
        });
    }
    let results = running.join_all().await;
    assert_eq!(results.iter().filter(|(created, _)| created.is_ok()).count(), 1);
    let errors = results.iter().filter_map(|(created, _)| created.as_ref().err());
    assert!(errors.clone().all(|rejection| rejection.error == ErrorCode::TOPIC_ALREADY_EXISTS));
    let firsts: BTreeSet<i64> = results.iter().map(|(_, first)| *first).collect();
    assert_eq!(firsts, (0..200).map(|i| i * 10).collect());
    let entries = quorum.status().last_log_index.unwrap() - before;
    assert!(entries < 200, "400 commands took {entries} entries: proposals are not batched");
    quorum.shutdown().await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn watchers_see_the_last_image() {
    let dir = tempfile::tempdir().unwrap();
    let quorum = start(dir.path()).await;
    let mut images = quorum.watch_image();
    let old = images.borrow_and_update().clone();
    register(&quorum, 0).await;
    create_topic(&quorum, 1).await;
    assert!(images.has_changed().unwrap());
    let new = images.borrow_and_update().clone();
    assert_eq!(new, quorum.image());
    let changes = state::cluster::changes(&old, &new);
    assert!(matches!(changes[0], state::cluster::Change::TopicCreated(_)), "{changes:?}");
    quorum.shutdown().await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn start_fails_on_a_locked_directory_or_mismatched_ids() {
    let dir = tempfile::tempdir().unwrap();
    let quorum = start(dir.path()).await;
    let second = Quorum::start(QuorumConfig::new(dir.path(), 1)).await;
    assert!(matches!(second.err(), Some(RaftError::InUse { .. })));
    quorum.shutdown().await;

    let other_node = Quorum::start(QuorumConfig::new(dir.path(), 2)).await;
    assert!(matches!(other_node.err(), Some(RaftError::Mismatch { .. })));
    let mut config = QuorumConfig::new(dir.path(), 1);
    config.cluster_id = Some("another".to_owned());
    assert!(matches!(Quorum::start(config).await.err(), Some(RaftError::Mismatch { .. })));
    assert!(matches!(Quorum::start(QuorumConfig::new(dir.path(), -1)).await.err(), Some(RaftError::Config(_))));
    start(dir.path()).await.shutdown().await;
}

/// `meta.properties` must not be written while another process holds the directory lock. Two concurrent writers could
/// otherwise each use their own cluster and directory ids while only one set stays on disk.
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn ids_are_written_only_under_the_directory_lock() {
    let dir = tempfile::tempdir().unwrap();
    let (config, ids) = (|| QuorumConfig::new(dir.path(), 1), dir.path().join("meta.properties"));
    let lock = OsDisk.lock(&dir.path().join(".lock")).unwrap();
    assert!(matches!(Quorum::start(config()).await.err(), Some(RaftError::InUse { .. })));
    assert!(matches!(raft::format(&config()), Err(RaftError::InUse { .. })));
    assert!(!ids.exists() && !dir.path().join(METADATA_DIR).exists());
    drop(lock);
    raft::format(&config()).unwrap();

    // `format` only reads a complete `meta.properties`, so it needs no lock. A file written by Kafka may lack
    // `directory.id`; adding it needs the lock.
    let written = fs::read_to_string(&ids).unwrap();
    let without_id: Vec<&str> = written.lines().filter(|line| !line.starts_with("directory.id")).collect();
    let lock = OsDisk.lock(&dir.path().join(".lock")).unwrap();
    raft::format(&config()).unwrap();
    fs::write(&ids, without_id.join("\n")).unwrap();
    assert!(matches!(raft::format(&config()), Err(RaftError::InUse { .. })));
    drop(lock);
    raft::format(&config()).unwrap();
    assert!(fs::read_to_string(&ids).unwrap().contains("directory.id="));
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn corrupt_snapshot_falls_back_to_the_previous_one() {
    let dir = tempfile::tempdir().unwrap();
    let config = || QuorumConfig { snapshot_interval_entries: 20, ..QuorumConfig::new(dir.path(), 1) };
    let quorum = Quorum::start(config()).await.unwrap();
    register(&quorum, 0).await;
    let mut number = 0;
    while count_files_with_extension(dir.path(), "snapshot") < 2 {
        create_topic(&quorum, number).await;
        number += 1;
        assert!(number < 20_000, "fewer than two snapshots were taken: {:?}", quorum.status());
    }
    let expected = contents(&quorum.image());
    quorum.shutdown().await;
    let mut snapshots: Vec<_> = fs::read_dir(dir.path().join(METADATA_DIR))
        .unwrap()
        .map(|file| file.unwrap().path())
        .filter(|path| path.extension().is_some_and(|found| found == "snapshot"))
        .collect();
    snapshots.sort();
    let newest = snapshots.pop().unwrap();
    let mut bytes = fs::read(&newest).unwrap();
    let middle = bytes.len() / 2;
    bytes[middle] ^= 1;
    fs::write(&newest, bytes).unwrap();

    let quorum = Quorum::start(config()).await.unwrap();
    assert_eq!(contents(&quorum.image()), expected);
    quorum.shutdown().await;
    assert_eq!(count_files_with_extension(dir.path(), "corrupt"), 1);
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn oversized_command_is_rejected_and_the_quorum_continues() {
    let dir = tempfile::tempdir().unwrap();
    let quorum = start(dir.path()).await;
    let rejected = quorum.propose(set_default_retention("9".repeat(MAX_COMMAND_BYTES))).await;
    assert!(matches!(rejected, Err(ProposeError::TooLarge { .. })), "{rejected:?}");
    let largest = set_default_retention("9".repeat(MAX_COMMAND_BYTES - 200));
    assert_eq!(quorum.propose(largest).await.unwrap().into_items(), [Ok(())]);
    let expected = contents(&quorum.image());
    quorum.shutdown().await;
    let quorum = start(dir.path()).await;
    assert_eq!(contents(&quorum.image()), expected);
    quorum.shutdown().await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn disk_failure_stops_the_quorum_without_data_loss() {
    let dir = tempfile::tempdir().unwrap();
    let quorum = start(dir.path()).await;
    register(&quorum, 0).await;
    create_topic(&quorum, 1).await;
    let before = contents(&quorum.image());
    // A directory at the next log file's path makes creating that file fail, as on a full disk.
    fs::create_dir(dir.path().join(METADATA_DIR).join("wal-00000000000000000001.log")).unwrap();
    let mut failed = std::pin::pin!(quorum.failed());
    let large = || set_default_retention("9".repeat(3 << 20));
    let mut rejected = None;
    for _ in 0..3 {
        if let Err(error) = quorum.propose(large()).await {
            rejected = Some(error);
            break;
        }
    }
    assert_eq!(rejected, Some(ProposeError::Stopped));
    let reason = failed.as_mut().await;
    assert!(!reason.is_empty());
    drop(reason);
    quorum.shutdown().await;
    fs::remove_dir(dir.path().join(METADATA_DIR).join("wal-00000000000000000001.log")).unwrap();
    let quorum = start(dir.path()).await;
    assert_eq!(contents(&quorum.image())[..2], before[..2]);
    quorum.shutdown().await;
}

#[tokio::test]
async fn initial_users_are_committed_only_at_the_first_start() {
    let dir = tempfile::tempdir().unwrap();
    let config = || QuorumConfig::new(dir.path(), 1);
    raft::format(&config()).unwrap();
    let user = |name: &str, iterations| {
        let mechanism = Mechanism::ScramSha256;
        let credential = ScramCredential::from_password(mechanism, &Secret::new("secret"), vec![7; 16], iterations);
        InitialUser { name: name.into(), mechanism, credential }
    };
    assert!(
        raft::write_initial_users(&config(), vec![user("alice", 1)]).is_err(),
        "too few iterations for any cluster"
    );
    raft::write_initial_users(&config(), vec![user("alice", 4096), user("bob", 8192)]).unwrap();
    let is_private = |name| fs::metadata(dir.path().join(name)).unwrap().permissions().mode() & 0o007 == 0;
    assert!(is_private("ottla-first-users"), "other local users could brute-force the passwords");
    let quorum = start(dir.path()).await;
    assert!(is_private(METADATA_DIR));
    let iterations = |quorum: &Quorum, user| quorum.image().scram_credential(user, 1).map(|stored| stored.iterations);
    assert_eq!((iterations(&quorum, "alice"), iterations(&quorum, "bob")), (Some(4096), Some(8192)));
    let deletion = ScramAlteration { user: "alice".into(), changes: BTreeMap::from([(1, None)]) };
    quorum.propose(Command::AlterScramCredentials(vec![deletion])).await.unwrap();
    quorum.shutdown().await;
    let quorum = start(dir.path()).await;
    assert_eq!((iterations(&quorum, "alice"), iterations(&quorum, "bob")), (None, Some(8192)));
    quorum.shutdown().await;
}
