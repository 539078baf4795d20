//! One seeded run: a data directory, its clients and a broker that is repeatedly killed and restarted.

use std::process::{Command, Stdio};
use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::{Arc, Mutex};
use std::time::{Duration, Instant};

use client::{Cluster, Connection, TopicPartition, fetch_committed};
use protocol::messages::create_topics::CreateTopicsRequest;
use test_support::binary_under_test::ottla_path;
use test_support::broker_process::BrokerProcess;
use test_support::journal_power_loss::erase_journaled_records;
use test_support::partition_reader::read_partition;
use test_support::ports::free_port;
use test_support::topics::create_topic;

use crate::clients::{ClientContext, GROUP, LOAD_TOPIC, Member, PARTITIONS, Writer, delete_records};
use crate::compacted_topic::{COMPACTED_TOPIC, KeyedWriter, check_compacted, create_compacted};
use crate::crash_damage::Damage;
use crate::ledger::{Ledger, RetryMode};
use crate::topic_lifecycle::TopicAdmin;

/// Timeout for all clients to get their responses after a restart.
const RECOVERY_TIMEOUT: Duration = Duration::from_secs(60);
const RETRY_MODES: [RetryMode; 5] =
    [RetryMode::Idempotent, RetryMode::Idempotent, RetryMode::Idempotent, RetryMode::Retrying, RetryMode::NoRetry];

/// The load topic's segment size, which is the broker's minimum. Some seeds also use it as the retention size.
const SEGMENT_BYTES: usize = 1 << 20;
/// The exclusive upper bound on how many times files are damaged between a kill and a restart.
const DAMAGES_LIMIT: u32 = 5;

/// Event counts of a run.
#[derive(Clone, Copy, Debug, Default)]
pub(crate) struct RunStats {
    /// Acknowledged batches.
    pub(crate) acknowledged: u64,
    /// Records read and checked.
    pub(crate) read: u64,
    pub(crate) commits: u64,
    /// Successful DeleteRecords requests.
    pub(crate) deletions: u64,
    /// Successful operations of `TopicAdmin`, such as creating, altering or deleting a topic.
    pub(crate) changes: u64,
    /// Log cleaner passes.
    pub(crate) compactions: u64,
}

impl RunStats {
    pub(crate) fn add(&mut self, other: &RunStats) {
        self.acknowledged += other.acknowledged;
        self.read += other.read;
        self.commits += other.commits;
        self.deletions += other.deletions;
        self.changes += other.changes;
        self.compactions += other.compactions;
    }

    /// Whether the runs did enough work to be meaningful. The counts are summed over all seeds, because on a busy
    /// machine a single run may get little done between kills.
    pub(crate) fn has_sufficient_coverage(&self, seed_count: u64) -> bool {
        let enough =
            [self.commits, self.deletions, self.changes, self.compactions].iter().all(|count| *count >= seed_count);
        enough && self.acknowledged > 50 * seed_count
    }
}

pub(crate) struct SeedRun {
    seed: u64,
    random: fastrand::Rng,
    /// `None` only during a restart.
    broker: Option<BrokerProcess>,
    settings: Vec<String>,
    cluster: Cluster,
    ledger: Arc<Mutex<Ledger>>,
    writers: Vec<Writer>,
    keyed_writers: Vec<KeyedWriter>,
    member: Option<Member>,
    topic_admin: Option<TopicAdmin>,
    /// Number of log compactions.
    compactions: u64,
    /// Event log for diagnosing failures.
    events: Vec<String>,
}

impl SeedRun {
    pub(crate) async fn new(seed: u64) -> SeedRun {
        let mut random = fastrand::Rng::with_seed(seed);
        let settings = vec![
            format!("listeners=PLAINTEXT://127.0.0.1:{}", free_port()),
            format!("log.segment.bytes={SEGMENT_BYTES}"),
            "offsets.topic.num.partitions=1".into(),
            "group.min.session.timeout.ms=500".into(),
            "group.initial.rebalance.delay.ms=0".into(),
            "log.cleaner.backoff.ms=10".into(),
            "log.retention.check.interval.ms=50".into(),
            format!("ottla.log.journal.bytes={}", seed % 2 * (1 << 20)),
        ];
        let broker = BrokerProcess::start(&settings.iter().map(String::as_str).collect::<Vec<_>>());
        let cluster = Cluster::connect(&broker.address, "crash").await.unwrap();
        let retention_bytes = (random.u32(..3) == 0).then_some(SEGMENT_BYTES);
        create_load_topic(&cluster, retention_bytes, random.bool()).await;
        let tombstones_expire = random.bool();
        create_compacted(&cluster, tombstones_expire).await;
        let mut writers = Vec::new();
        for (id, retry_mode) in (0..).zip(RETRY_MODES) {
            writers.push(Writer::new(id, retry_mode, &cluster, random.fork()).await);
        }
        let mut keyed_writers = Vec::new();
        for (id, idempotent) in [(0, true), (1, false)] {
            keyed_writers.push(KeyedWriter::new(id, idempotent, &cluster, tombstones_expire, random.fork()).await);
        }
        let (member, topic_admin) = (Some(Member::new(&cluster)), Some(TopicAdmin::new(random.fork())));
        let ledger = Arc::new(Mutex::new(Ledger { retention_bytes, ..Ledger::default() }));
        let (broker, compactions, events) = (Some(broker), 0, Vec::new());
        SeedRun {
            seed,
            random,
            broker,
            settings,
            cluster,
            ledger,
            writers,
            keyed_writers,
            member,
            topic_admin,
            compactions,
            events,
        }
    }

    /// Runs one cycle: load, kill, optional file damage, restart and a full check.
    pub(crate) async fn cycle(&mut self) {
        await_writes_accepted(self.broker.as_ref().unwrap()).await;
        let stop = Arc::new(AtomicBool::new(false));
        let context =
            ClientContext { cluster: self.cluster.clone(), ledger: Arc::clone(&self.ledger), stop: Arc::clone(&stop) };
        let writers: Vec<_> = self.writers.drain(..).map(|writer| tokio::spawn(writer.run(context.clone()))).collect();
        let keyed_writers: Vec<_> =
            self.keyed_writers.drain(..).map(|keyed_writer| tokio::spawn(keyed_writer.run(context.clone()))).collect();
        let member = self.member.take().unwrap();
        let member = tokio::spawn(member.run(context.clone(), self.random.fork()));
        let topic_admin = tokio::spawn(self.topic_admin.take().unwrap().run(context.clone()));
        let deleter = tokio::spawn(delete_records(context.clone(), self.random.fork()));

        let delay = Duration::from_millis(self.random.u64(10..150));
        tokio::time::sleep(delay).await;
        // On a slow disk, a deletion seldom completes within the delay.
        let awaits_deletion = self.random.u32(..4) == 0;
        if awaits_deletion {
            self.await_next_deletion().await;
        }
        self.events.push(format!("killed after {delay:?}{}", if awaits_deletion { " and a deletion" } else { "" }));
        self.crash_and_restart(&stop);

        for writer in writers {
            self.writers.push(self.join(writer).await);
        }
        for keyed_writer in keyed_writers {
            self.keyed_writers.push(self.join(keyed_writer).await);
        }
        self.member = Some(self.join(member).await);
        self.topic_admin = Some(self.join(topic_admin).await);
        self.join(deleter).await;
        self.check().await;
    }

    async fn await_next_deletion(&self) {
        let deletions = || self.ledger.lock().unwrap().deletions;
        let (before, started) = (deletions(), Instant::now());
        while deletions() == before {
            assert!(started.elapsed() < RECOVERY_TIMEOUT, "no DeleteRecords request succeeded");
            tokio::time::sleep(Duration::from_millis(1)).await; // poll interval
        }
    }

    async fn join<T>(&self, task: tokio::task::JoinHandle<T>) -> T {
        tokio::time::timeout(RECOVERY_TIMEOUT, task).await.expect("a response after the restart").unwrap()
    }

    fn crash_and_restart(&mut self, stop: &AtomicBool) {
        let mut broker = self.broker.take().unwrap();
        broker.crash();
        stop.store(true, Ordering::Release);
        self.check_log(&broker.log());
        for _ in 0..self.random.u32(..DAMAGES_LIMIT) {
            self.damage(&broker);
        }
        if self.random.u32(..4) == 0 {
            self.kill_while_starting(&broker);
            if self.random.bool() {
                self.damage(&broker);
            }
        }
        erase_journaled_records(&broker.data_dir());
        self.broker = Some(broker.restart());
    }

    fn check_log(&mut self, log: &str) {
        assert_no_errors_logged(log);
        self.compactions += log.lines().filter(|line| line.contains(" compacted ")).count() as u64;
    }

    fn damage(&mut self, broker: &BrokerProcess) {
        let (damage, partition) = match self.random.i32(-3..PARTITIONS) {
            -3 => (Damage::random_tail(&mut self.random), "ottla-metadata".to_string()),
            -2 => (Damage::random(&mut self.random), "__consumer_offsets-0".to_string()),
            -1 => (Damage::random(&mut self.random), format!("{COMPACTED_TOPIC}-0")),
            index => (Damage::random(&mut self.random), format!("{LOAD_TOPIC}-{index}")),
        };
        self.events.push(format!("{damage:?} at {partition}"));
        damage.apply(&broker.data_dir(), &partition, &mut self.random);
        if damage == Damage::LogStartsRemoved {
            self.ledger.lock().unwrap().record_log_start_checkpoint_removed();
        }
    }

    /// Starts a broker and kills it during recovery.
    fn kill_while_starting(&mut self, broker: &BrokerProcess) {
        let mut command = Command::new(ottla_path());
        command.args(["--set", &format!("log.dirs={}", broker.data_dir().display())]);
        for setting in &self.settings {
            command.args(["--set", setting]);
        }
        let mut process = command.stderr(Stdio::piped()).stdin(Stdio::null()).spawn().unwrap();
        let delay = Duration::from_micros(self.random.u64(..30_000));
        self.events.push(format!("killed {delay:?} after its start"));
        std::thread::sleep(delay);
        process.kill().unwrap();
        let stderr = process.wait_with_output().unwrap().stderr;
        self.check_log(&String::from_utf8_lossy(&stderr));
    }

    async fn check(&mut self) {
        let partitions: Vec<TopicPartition> =
            (0..PARTITIONS).map(|index| TopicPartition::new(LOAD_TOPIC, index)).collect();
        let committed = fetch_committed(&self.cluster, GROUP, Some(&partitions)).await.unwrap();
        for topic_partition in &partitions {
            let contents = read_partition(&self.cluster, LOAD_TOPIC, topic_partition.partition).await.unwrap();
            let committed = committed.get(topic_partition).map(|committed| committed.offset);
            self.ledger.lock().unwrap().check(topic_partition.partition, &contents, committed);
        }
        let read = check_compacted(&self.cluster, &mut self.keyed_writers).await;
        self.ledger.lock().unwrap().records_read += read;
        self.topic_admin.as_mut().unwrap().check(&self.cluster).await;
    }

    /// Checks that the recovered data also survives a clean restart. Returns the run's event counts.
    pub(crate) async fn finish(mut self) -> RunStats {
        let mut broker = self.broker.take().unwrap();
        self.events.push("stopped".into());
        assert!(broker.stop().success(), "{}", broker.log());
        self.check_log(&broker.log());
        self.broker = Some(broker.restart());
        self.check().await;
        let ledger = self.ledger.lock().unwrap();
        let keyed_acknowledged: u64 = self.keyed_writers.iter().map(|keyed_writer| keyed_writer.acknowledged).sum();
        let changes = self.topic_admin.as_ref().unwrap().changes;
        let acknowledged = ledger.acknowledged + keyed_acknowledged;
        let (commits, deletions) = (ledger.commits, ledger.deletions);
        RunStats { acknowledged, read: ledger.records_read, commits, deletions, changes, compactions: self.compactions }
    }
}

impl Drop for SeedRun {
    fn drop(&mut self) {
        if std::thread::panicking() {
            let log = self.broker.as_ref().map(BrokerProcess::log).unwrap_or_default();
            eprintln!("OTTLA_SEED={}\n{}\nthe last broker:\n{log}", self.seed, self.events.join("\n"));
        }
    }
}

/// Asserts that the broker logged no error or panic. Neither a crash nor the damage it leaves may cause one.
pub(crate) fn assert_no_errors_logged(log: &str) {
    let error_line = log.lines().find(|line| line.contains(" ERROR ") || line.contains("panicked at"));
    assert!(error_line.is_none(), "the broker logged {error_line:?}:\n{log}");
}

/// Creates the load topic, with optional size-based retention and either size-based or time-based segment rolls.
async fn create_load_topic(cluster: &Cluster, retention_bytes: Option<usize>, short_segments: bool) {
    let retention_bytes = retention_bytes.map_or("-1".into(), |bytes| bytes.to_string());
    let segment_ms = if short_segments { "150" } else { "604800000" };
    let configs = [("retention.bytes", retention_bytes.as_str()), ("segment.ms", segment_ms)];
    create_topic(cluster, LOAD_TOPIC, PARTITIONS, &configs).await;
}

/// Waits out the time for which a broker holds writes after its start, so that the next kill interrupts real work.
pub(crate) async fn await_writes_accepted(broker: &BrokerProcess) {
    let connection = Connection::connect(&broker.address, "crash").await.unwrap();
    connection.send(&CreateTopicsRequest::default()).await.unwrap();
}
