//! Measures startup, commit and restart latency and the memory use of a single-node quorum.
//!
//! Run `cargo bench --profile dist -p raft [directory]`, with a directory on the disk to measure.

use std::path::{Path, PathBuf};
use std::time::{Duration, Instant};

use protocol::Uuid;
use raft::{Quorum, QuorumConfig};
use state::cluster::{Command, NewTopic, RegisterBroker};

const STARTS: u32 = 20;
const TOPICS: u32 = 1000;
const PROPOSALS: u32 = 2000;
const CONCURRENT_PROPOSALS: u32 = 20_000;

fn main() {
    let base_dir = std::env::args().skip(1).find(|argument| !argument.starts_with('-')).map(PathBuf::from);
    let base_dir = base_dir.unwrap_or_else(std::env::temp_dir).join(format!("ottla-bench-{}", std::process::id()));
    report("resident before", resident_kib(), "KiB");
    let runtime =
        tokio::runtime::Builder::new_multi_thread().worker_threads(2).enable_all().build().expect("a runtime");
    runtime.block_on(measure(&base_dir));
    if let Err(error) = std::fs::remove_dir_all(&base_dir) {
        eprintln!("{}: {error}", base_dir.display());
    }
}

async fn measure(base_dir: &Path) {
    let mut fresh = Vec::new();
    for i in 0..STARTS {
        let (quorum, elapsed) = start(&base_dir.join(i.to_string())).await;
        fresh.push(elapsed);
        quorum.shutdown().await;
    }
    report_percentiles("start in an empty directory", fresh);
    let dir = base_dir.join("0");
    report_percentiles("start again", restarts(&dir).await);

    let (quorum, _) = start(&dir).await;
    report("resident, idle", resident_kib(), "KiB");
    let epoch = register(&quorum).await;
    let mut create_times = Vec::new();
    let started = Instant::now();
    for number in 0..TOPICS {
        create_times.push(time_proposal(&quorum, create_topic_command(number)).await);
    }
    report("1,000 topics one by one", started.elapsed().as_millis(), "ms");
    report_percentiles("a topic", create_times);
    let mut propose_times = Vec::new();
    for _ in 0..PROPOSALS {
        propose_times.push(time_proposal(&quorum, allocate_producer_ids_command(epoch)).await);
    }
    report_percentiles("a proposal", propose_times);
    let started = Instant::now();
    let mut running = tokio::task::JoinSet::new();
    for _ in 0..CONCURRENT_PROPOSALS {
        let quorum = quorum.clone();
        running.spawn(async move { quorum.propose(allocate_producer_ids_command(epoch)).await.is_ok() });
    }
    assert!(running.join_all().await.into_iter().all(|ok| ok));
    report("20,000 proposals at once", started.elapsed().as_millis(), "ms");
    report("resident, 1,000 topics", resident_kib(), "KiB");
    let cpu = cpu_ticks();
    tokio::time::sleep(Duration::from_secs(5)).await;
    report("processor while idle for 5 s", (cpu_ticks() - cpu) * 10, "ms");
    quorum.shutdown().await;
    drop(quorum);
    report_percentiles("start again with 1,000 topics", restarts(&dir).await);
}

async fn start(dir: &Path) -> (Quorum, Duration) {
    let started = Instant::now();
    let quorum = Quorum::start(QuorumConfig::new(dir, 1)).await.expect("the quorum starts");
    (quorum, started.elapsed())
}

async fn restarts(dir: &Path) -> Vec<Duration> {
    let mut durations = Vec::new();
    for _ in 0..STARTS {
        let (quorum, elapsed) = start(dir).await;
        durations.push(elapsed);
        quorum.shutdown().await;
    }
    durations
}

async fn time_proposal(quorum: &Quorum, command: Command) -> Duration {
    let started = Instant::now();
    quorum.propose(command).await.expect("the proposal commits");
    started.elapsed()
}

async fn register(quorum: &Quorum) -> i64 {
    let command = Command::RegisterBroker(RegisterBroker {
        broker_id: 1,
        incarnation_id: Uuid([9; 16]),
        directory_id: quorum.directory_id(),
        listeners: Vec::new(),
        rack: None,
        fenced: false,
        replaces_epoch: -1,
        lost_records: false,
    });
    quorum.propose(command).await.expect("the proposal commits").into_broker_epoch().expect("the first registration")
}

fn create_topic_command(number: u32) -> Command {
    let mut id = [1; 16];
    id[..4].copy_from_slice(&number.to_be_bytes());
    let name = format!("measured.topic.{number}");
    Command::CreateTopics(vec![NewTopic {
        name,
        id: Uuid(id),
        assignments: vec![vec![1]],
        configs: [].into(),
        ..Default::default()
    }])
}

fn allocate_producer_ids_command(broker_epoch: i64) -> Command {
    Command::AllocateProducerIds { broker_id: 1, broker_epoch, count: 1000 }
}

fn report_percentiles(label: &str, mut durations: Vec<Duration>) {
    durations.sort();
    let percentile = |percent: usize| durations[(durations.len() - 1) * percent / 100].as_micros();
    println!("{label:32} p50 {:>7} p99 {:>7} max {:>7} µs", percentile(50), percentile(99), percentile(100));
}

fn report(label: &str, value: impl std::fmt::Display, unit: &str) {
    println!("{label:32} {value:>7} {unit}");
}

/// Returns the process's resident memory (VmRSS) in KiB.
fn resident_kib() -> u64 {
    let status = std::fs::read_to_string("/proc/self/status").unwrap_or_default();
    let line = status.lines().find_map(|line| line.strip_prefix("VmRSS:"));
    line.and_then(|line| line.split_whitespace().next()).and_then(|kib| kib.parse().ok()).unwrap_or(0)
}

/// User and system time, in ticks of 10 ms.
fn cpu_ticks() -> u64 {
    let stat = std::fs::read_to_string("/proc/self/stat").unwrap_or_default();
    let fields = stat.rsplit(") ").next().unwrap_or_default().split(' ');
    fields.skip(11).take(2).filter_map(|ticks| ticks.parse::<u64>().ok()).sum()
}
