//! Data of an earlier release keeps its metadata version until the upgrade is finalized.

use std::fs;
use std::path::{Path, PathBuf};
use std::process::Command;
use std::sync::Arc;

use client::Cluster;
use test_support::binary_under_test::{ottla, ottla_path};
use test_support::broker_process::BrokerProcess;
use test_support::http_client::send;
use test_support::supervisor::Supervisor;
use test_support::topics::{create_topic, read_values, send_once};

use super::{IDEMPOTENT_TOPIC, STOPPED, releases, sample, three_nodes};

pub(super) const FORMAT_1_RELEASE: &str = "0.1.0+2026-12-26.f23ee41";
const FORMAT_2_RELEASE: &str = "0.1.0+2026-12-27";

pub(super) fn release(name: &str) -> PathBuf {
    releases().into_iter().find(|release| release.ends_with(name)).unwrap()
}

fn start_from(release_name: &str, setting: &str) -> BrokerProcess {
    let directory = Arc::new(tempfile::tempdir().unwrap());
    sample::unpack(&release(release_name).join(STOPPED), directory.path());
    let mut command = Command::new(ottla_path());
    command.args(["--set", setting]);
    BrokerProcess::start_in_directory(command, directory)
}

fn format(data_dir: &Path) -> u32 {
    storage::format_version::parse(&fs::read(data_dir.join("ottla-format")).unwrap()).unwrap()
}

/// Runs `kafka-features`, and returns its output as `Ok` if it succeeded.
pub(super) fn features(address: &str, arguments: &str) -> Result<String, String> {
    let mut command = ottla();
    command.args(["kafka-features", "--bootstrap-server", address]).args(arguments.split(' '));
    let output = command.output().unwrap();
    let text = String::from_utf8(output.stdout).unwrap();
    if output.status.success() { Ok(text) } else { Err(text) }
}

/// Returns `None` if the node does not answer.
fn try_finalized_level(address: &str) -> Option<u32> {
    let described = features(address, "describe").ok()?;
    let line = described.lines().find(|line| line.contains("ottla.metadata.version"))?;
    line.split_whitespace().skip_while(|word| *word != "FinalizedVersionLevel:").nth(1)?.parse().ok()
}

fn finalized_level(address: &str) -> u32 {
    try_finalized_level(address).unwrap()
}

fn doctor(address: &str) -> String {
    String::from_utf8(ottla().args(["doctor", "--read-only", "-b", address]).output().unwrap().stdout).unwrap()
}

#[tokio::test]
async fn single_node_keeps_its_version_until_the_operator_finalizes() {
    let broker = start_from(FORMAT_1_RELEASE, "ottla.log.journal.bytes=1048576");
    let state = |broker: &BrokerProcess| (finalized_level(&broker.address), format(&broker.data_dir()));
    // After finalization, this many flushes would justify a journal.
    let cluster = Cluster::connect(&broker.address, "released").await.unwrap();
    create_topic(&cluster, "busy", 1, &[]).await;
    for _ in 0..100 {
        send_once(&cluster, "busy", b"value").await.unwrap();
    }
    let report = doctor(&broker.address);
    assert!(
        report.contains("not finalized") && report.contains("upgrade --feature ottla.metadata.version=4"),
        "{report}"
    );
    features(&broker.address, "upgrade --release-version 4.3 --dry-run").unwrap();
    features(&broker.address, "upgrade --release-version 4.4 --dry-run").unwrap();
    features(&broker.address, "upgrade --feature ottla.metadata.version=9").unwrap_err();
    features(&broker.address, "upgrade --feature ottla.metadata.version=3 --feature streams.version=2").unwrap_err();
    let broker = broker.restart();
    assert_eq!(state(&broker), (1, 2), "releases that read only format 1 must refuse the directory");

    features(&broker.address, "upgrade --feature ottla.metadata.version=2").unwrap();
    assert_eq!(state(&broker), (2, 2));
    features(&broker.address, "upgrade --feature ottla.metadata.version=3").unwrap();
    assert_eq!(state(&broker), (3, 4));
    features(&broker.address, "upgrade --release-version 4.3").unwrap();
    assert_eq!(state(&broker), (4, 5));
    broker.await_line(&["INFO", "upgrade finalized", "metadata_version=4"]);
    assert!(!doctor(&broker.address).contains("not finalized"));
    let refusal = features(&broker.address, "downgrade --feature ottla.metadata.version=2 --unsafe").unwrap_err();
    assert!(refusal.contains("restore all data directories from a backup"), "{refusal}");

    fs::remove_file(broker.data_dir().join("ottla-format")).unwrap();
    assert_eq!(state(&broker.restart()), (4, 5), "a lost format file is restored");
}

#[test]
fn doctor_and_the_console_name_the_command_that_finalizes() {
    let broker = start_from(FORMAT_2_RELEASE, "ottla.upgrade.finalize.delay.ms=-1");
    let reports = || [doctor(&broker.address), send(&broker.http_address(), "GET", "/api/cluster", "").body];
    let command = |report: String| Some(report.split('`').find(|part| part.contains("kafka-features"))?.to_owned());
    for command in reports().map(command) {
        assert!(ottla().args(command.unwrap().split(' ').skip(1)).output().unwrap().status.success());
    }
    assert_eq!(reports().map(command), [None, None]);
}

#[test]
fn associations_are_refused_until_the_upgrade_is_finalized() {
    let broker = start_from(FORMAT_2_RELEASE, "ottla.upgrade.finalize.delay.ms=-1");
    let body = r#"{"resourceName":"t","resourceNamespace":"n","associations":[{"schema":{"schema":"\"int\""}}]}"#;
    let associate = || send(&broker.registry_address(), "PUT", "/associations/resources/id", body);
    let refusal = associate();
    assert!(refusal.status == 422 && refusal.body.contains("upgrade --release-version 4.4"), "{}", refusal.body);
    features(&broker.address, "upgrade --release-version 4.4").unwrap();
    assert_eq!(associate().status, 200);
}

#[test]
fn second_log_directory_is_refused_until_the_upgrade_is_finalized() {
    let mut broker = start_from(FORMAT_2_RELEASE, "ottla.upgrade.finalize.delay.ms=-1");
    assert!(broker.stop().success());
    let (data, second) = (broker.data_dir(), broker.data_dir().with_file_name("second"));
    let both = format!("log.dirs={},{}", data.display(), second.display());
    let settings = ["listeners=PLAINTEXT://127.0.0.1:0", "ottla.http.listener=none", &both];
    let output = ottla().args(settings.iter().flat_map(|setting| ["--set", setting])).output().unwrap();
    let log = String::from_utf8(output.stderr).unwrap();
    assert!(!output.status.success() && log.contains("upgrade --feature ottla.metadata.version=3"), "{log}");
    assert_eq!((format(&data), second.exists()), (2, false));

    let broker = broker.restart();
    features(&broker.address, "upgrade --feature ottla.metadata.version=3").unwrap();
    let _broker = broker.restart_with(&[&both]);
    assert_eq!(format(&second), 4);
}

#[test]
fn upgrade_is_finalized_after_the_delay_unless_that_is_disabled() {
    let broker = start_from(FORMAT_2_RELEASE, "ottla.upgrade.finalize.delay.ms=-1");
    assert_eq!((finalized_level(&broker.address), format(&broker.data_dir())), (2, 2));
    let broker = broker.restart_with(&["ottla.upgrade.finalize.delay.ms=100"]);
    broker.await_line(&["INFO", "upgrade finalized", "ottla.upgrade.finalize.delay.ms"]);
    assert_eq!(format(&broker.data_dir()), 5);
}

#[tokio::test]
async fn segments_that_an_earlier_release_deleted_are_not_reported_as_lost() {
    let mut broker = start_from(FORMAT_1_RELEASE, "ottla.upgrade.finalize.delay.ms=-1");
    let cluster = Cluster::connect(&broker.address, "released").await.unwrap();
    create_topic(&cluster, "rolled", 1, &[("segment.bytes", "1048576"), ("retention.ms", "-1")]).await;
    let value = "x".repeat(600_000);
    for _ in 0..2 {
        send_once(&cluster, "rolled", value.as_bytes()).await.unwrap();
    }
    assert_eq!(broker.stop().code(), Some(0));

    // This is what a rollback to format 1 left once that release had applied retention.
    fs::write(broker.data_dir().join("ottla-format"), "version=1\n").unwrap();
    let paths = fs::read_dir(broker.data_dir().join("rolled-0")).unwrap().map(|entry| entry.unwrap().path());
    let removed = paths.filter(|path| path.file_name().unwrap().to_string_lossy().starts_with("00000000000000000000."));
    assert!(removed.map(|path| fs::remove_file(path).unwrap()).count() > 0);
    let broker = broker.restart();
    let cluster = Cluster::connect(&broker.address, "released").await.unwrap();
    assert_eq!(send_once(&cluster, "rolled", b"more").await.unwrap().base_offset, 2);
    assert_eq!(read_values(&cluster, "rolled", 0).await, [value.as_str(), "more"]);
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn cluster_raises_its_version_to_repair_a_replica_and_on_request() {
    let mut nodes = three_nodes::start_from(&release(FORMAT_1_RELEASE).join(three_nodes::STOPPED));
    nodes.wait_until_healthy().await;
    let controller = nodes.controller().await;
    let (follower, down) = (controller % 3 + 1, (controller + 1) % 3 + 1);
    let address = nodes.node(follower).client_address();
    features(&address, "upgrade --feature ottla.metadata.version=3 --dry-run").unwrap();
    await_format(&mut nodes, 2).await;
    assert_eq!(finalized_level(&address), 1);

    // A node that is down may be in the middle of a rollback, so only a repair raises the version without it.
    nodes.node(down).stop();
    let is_refused = async |_: &Supervisor| {
        let refusal = features(&address, "upgrade --feature ottla.metadata.version=3 --dry-run").err();
        refusal.filter(|refusal| refusal.contains(&format!("Node {down} is down"))).ok_or("it is not".to_owned())
    };
    nodes.wait_until("finalization is refused", is_refused).await;
    features(&address, "upgrade --feature ottla.metadata.version=3").unwrap_err();
    assert_eq!(finalized_level(&address), 1);

    nodes.node(follower).stop();
    let replica = nodes.node(follower).data_dir.join(format!("{IDEMPOTENT_TOPIC}-0"));
    fs::remove_dir_all(&replica).unwrap();
    nodes.node(follower).start();
    await_level(&mut nodes, follower, 2).await;
    nodes.node(down).start();
    await_level(&mut nodes, down, 2).await;
    nodes.wait_until_healthy().await;
    assert!(replica.exists());

    features(&address, "upgrade --feature ottla.metadata.version=3").unwrap();
    assert_eq!(finalized_level(&address), 3);
    await_format(&mut nodes, 4).await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn repair_raises_the_version_although_a_node_has_stayed_down_since_all_stopped() {
    let mut nodes = three_nodes::start_from(&release(FORMAT_1_RELEASE).join(three_nodes::STOPPED));
    nodes.wait_until_healthy().await;
    await_level(&mut nodes, 1, 1).await;
    nodes.kill_all();
    fs::remove_dir_all(nodes.node(1).data_dir.join(format!("{IDEMPOTENT_TOPIC}-0"))).unwrap();
    [1, 2].into_iter().for_each(|id| nodes.node(id).start());
    await_level(&mut nodes, 1, 2).await;
}

/// Waits until node `id` reports this metadata version.
pub(super) async fn await_level(nodes: &mut Supervisor, id: i32, expected: u32) {
    let has_level = async |nodes: &Supervisor| {
        let level = try_finalized_level(&nodes.nodes[&id].client_address());
        (level == Some(expected)).then_some(()).ok_or(format!("it reports {level:?}"))
    };
    nodes.wait_until(&format!("node {id} reports metadata version {expected}"), has_level).await;
}

async fn await_format(nodes: &mut Supervisor, expected: u32) {
    let has_format = async |nodes: &Supervisor| {
        let formats: Vec<u32> = nodes.nodes.values().map(|node| format(&node.data_dir)).collect();
        formats.iter().all(|found| *found == expected).then_some(()).ok_or(format!("the formats are {formats:?}"))
    };
    nodes.wait_until(&format!("all nodes are in format {expected}"), has_format).await;
}
