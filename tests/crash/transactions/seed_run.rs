//! One seeded run: starts the applications, kills and restarts the broker, and checks the final state.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::{Duration, Instant};

use client::{Consumer, Isolation, StartOffset, TopicPartition};
use test_support::broker_process::{BrokerProcess, DEADLINE};
use test_support::journal_power_loss::erase_journaled_records;
use test_support::ports::free_port;
use test_support::topics::create_topic;
use test_support::transactional_producer::TransactionProtocol;
use tokio::task::{JoinHandle, JoinSet};

use super::bank::{self, BANK_TOPIC, Balances, Statement};
use super::checker::{FinalLog, check};
use super::context::{ClientContext, PHASES, backoff};
use super::history::{PartitionKey, RecordId};
use super::list_append::{self, LISTS_TOPIC};
use super::observers::{consume_committed, latest_offset, probe_last_stable_offsets};
use super::pipeline::{self, INPUT_TOPIC, OUTPUT_PARTITIONS, OUTPUT_TOPIC};
use super::producer::{LONG_TIMEOUT_MS, Producer, ProducerConfig};
use super::stats::RunStats;
use crate::crash_damage::Damage;
use crate::seed_run::{assert_no_errors_logged, await_writes_accepted};

const APPENDERS: u32 = 3;
const READERS: u32 = 2;
/// Timeout for a producer to reach the phase in which the broker is to be killed.
const PHASE_TIMEOUT: Duration = Duration::from_secs(2);
/// The exclusive upper bound on how many times files are damaged between a kill and a restart.
const DAMAGES_LIMIT: u32 = 3;
const INTERNAL_PARTITIONS: [&str; 3] = ["__transaction_state-0", "__transaction_state-1", "__consumer_offsets-0"];

fn all_partitions() -> Vec<PartitionKey> {
    let topic_partitions = |topic: &'static str, count: i32| (0..count).map(move |index| (topic, index));
    topic_partitions(LISTS_TOPIC, list_append::PARTITIONS)
        .chain(topic_partitions(BANK_TOPIC, bank::PARTITIONS))
        .chain(topic_partitions(OUTPUT_TOPIC, OUTPUT_PARTITIONS))
        .collect()
}

pub(crate) struct SeedRun {
    seed: u64,
    random: fastrand::Rng,
    /// `None` only during a restart.
    broker: Option<BrokerProcess>,
    context: ClientContext,
    clients: JoinSet<()>,
    feeder: JoinHandle<u64>,
    /// Set when the client that writes the pipeline's input topic has finished.
    input_finished: Arc<AtomicBool>,
    stats: RunStats,
    /// Event log for diagnosing failures.
    events: Vec<String>,
}

impl SeedRun {
    pub(crate) async fn new(seed: u64) -> SeedRun {
        let mut random = fastrand::Rng::with_seed(seed);
        let listener = format!("listeners=PLAINTEXT://127.0.0.1:{}", free_port());
        let settings = [
            listener.as_str(),
            "offsets.topic.num.partitions=1",
            "transaction.state.log.num.partitions=2",
            "transaction.abort.timed.out.transaction.cleanup.interval.ms=20",
            ["ottla.log.journal.bytes=0", "ottla.log.journal.bytes=1048576"][seed as usize % 2],
        ];
        let broker = BrokerProcess::start(&settings);
        let context = ClientContext::new(&broker.address).await;
        for (topic, partitions) in [
            (LISTS_TOPIC, list_append::PARTITIONS),
            (BANK_TOPIC, bank::PARTITIONS),
            (INPUT_TOPIC, 1),
            (OUTPUT_TOPIC, OUTPUT_PARTITIONS),
        ] {
            create_topic(&context.cluster, topic, partitions, &[]).await;
        }
        let (mut clients, input_finished) = (JoinSet::new(), Arc::<AtomicBool>::default());
        for appender in 0..APPENDERS {
            let appending = list_append::append(context.clone(), format!("appender-{appender}"), random.fork());
            clients.spawn(appending);
        }
        let new_context = async || context.with_own_connections().await;
        clients.spawn(list_append::abandon(new_context().await, "abandoned".into(), random.fork()));
        clients.spawn(bank::transfer(new_context().await, random.fork()));
        clients.spawn(pipeline::copy(new_context().await, Arc::clone(&input_finished), random.fork()));
        for reader in 0..READERS {
            let context = new_context().await;
            clients.spawn(async move { consume_committed(context, reader, &all_partitions()).await });
        }
        let (prober, probe_random) = (new_context().await, random.fork());
        clients.spawn(async move { probe_last_stable_offsets(prober, &all_partitions(), probe_random).await });
        let feeder = tokio::spawn(pipeline::feed(new_context().await, random.fork()));
        let (broker, stats, events) = (Some(broker), RunStats::default(), Vec::new());
        SeedRun { seed, random, broker, context, clients, feeder, input_finished, stats, events }
    }

    /// Lets the broker run, kills it, damages its files and restarts it. Sometimes it is killed again during startup.
    pub(crate) async fn cycle(&mut self) {
        let (work_ms, phase) = (self.random.u64(20..300), PHASES[self.random.usize(..PHASES.len())]);
        // The delay before the kill is usually short enough that a request is still in flight.
        let delay_max_us = 1 << self.random.u32(1..13);
        let delay = Duration::from_micros(self.random.u64(..delay_max_us));
        await_writes_accepted(self.broker.as_ref().unwrap()).await;
        tokio::time::sleep(Duration::from_millis(work_ms)).await;
        let reached_phase = tokio::time::timeout(PHASE_TIMEOUT, self.context.await_phase(phase)).await.is_ok();
        std::thread::sleep(delay);
        self.stats.record_kill(reached_phase.then_some(phase));
        self.events.push(format!("killed after {work_ms} ms and {delay:?} after {phase:?}: {reached_phase}"));
        self.crash_and_restart();
        if self.random.u32(..5) == 0 {
            let delay = Duration::from_micros(self.random.u64(..15_000));
            std::thread::sleep(delay);
            self.events.push(format!("killed {delay:?} after it was ready"));
            self.stats.record_kill(None);
            self.crash_and_restart();
        }
        while let Some(ended) = self.clients.try_join_next() {
            ended.unwrap();
        }
    }

    fn crash_and_restart(&mut self) {
        let mut broker = self.broker.take().unwrap();
        broker.crash();
        assert_no_errors_logged(&broker.log());
        for _ in 0..self.random.u32(..DAMAGES_LIMIT) {
            let damage = Damage::random(&mut self.random);
            let mut partitions: Vec<String> = INTERNAL_PARTITIONS.map(str::to_owned).into();
            partitions.extend(all_partitions().into_iter().map(|(topic, index)| format!("{topic}-{index}")));
            let partition = &partitions[self.random.usize(..partitions.len())];
            self.events.push(format!("{damage:?} at {partition}"));
            damage.apply(&broker.data_dir(), partition, &mut self.random);
        }
        erase_journaled_records(&broker.data_dir());
        self.broker = Some(broker.restart());
    }

    /// Stops the clients, completes any open transactions and runs all checks.
    pub(crate) async fn finish(mut self) -> RunStats {
        self.context.stop();
        self.stats.copied = (&mut self.feeder).await.unwrap();
        self.input_finished.store(true, Ordering::Release);
        while let Some(ended) =
            tokio::time::timeout(2 * DEADLINE, self.clients.join_next()).await.expect("the clients finish")
        {
            ended.unwrap();
        }
        let appenders = (0..APPENDERS).map(|appender| format!("appender-{appender}"));
        for transactional_id in appenders.chain(["banker".into(), "copier".into()]) {
            let config =
                ProducerConfig { transactional_id, protocol: TransactionProtocol::V2, timeout_ms: LONG_TIMEOUT_MS };
            Producer::init(self.context.clone(), &config).await;
        }
        if self.random.bool() {
            self.events.push("stopped".into());
            let mut broker = self.broker.take().unwrap();
            assert!(broker.stop().success(), "{}", broker.log());
            assert_no_errors_logged(&broker.log());
            self.broker = Some(broker.restart());
        }
        self.check_final_state().await;
        self.stats.clone()
    }

    async fn check_final_state(&mut self) {
        let mut contents = BTreeMap::new();
        let mut payloads: BTreeMap<PartitionKey, Vec<String>> = BTreeMap::new();
        for key in all_partitions() {
            let (last_stable_offset, end_offset) = await_stable_end(&self.context, key).await;
            let all = read(&self.context, key, Isolation::ReadUncommitted).await;
            let committed = read(&self.context, key, Isolation::ReadCommitted).await;
            self.stats.records += all.len() as u64;
            let with_record_ids = |found: &[(i64, String)]| {
                found.iter().map(|(offset, text)| (*offset, RecordId::parse(text).map(|(value, _)| value))).collect()
            };
            let payload =
                |(_, text): &(i64, String)| RecordId::parse(text).map_or(String::new(), |(_, p)| p.to_owned());
            payloads.insert(key, committed.iter().map(payload).collect());
            let (all, committed) = (with_record_ids(&all), with_record_ids(&committed));
            contents.insert(key, FinalLog { committed, all, last_stable_offset, end_offset });
        }
        let violations = self.context.with_history(|history| {
            self.stats.add_history(history);
            check(history, &contents)
        });
        let shown: Vec<String> =
            violations.iter().take(10).map(|(anomaly, description)| format!("{anomaly:?}: {description}")).collect();
        assert!(shown.is_empty(), "{} violations:\n{}", violations.len(), shown.join("\n"));
        let bank_payloads = payloads.iter().filter(|((topic, _), _)| *topic == BANK_TOPIC).flat_map(|(_, texts)| texts);
        let statements: Vec<Statement> =
            bank_payloads.map(|text| Statement::parse(text).expect("a statement")).collect();
        self.stats.transfers = Balances::replay(&statements).unwrap_or_else(|error| panic!("{error}")).transfers;
        let output_payloads = payloads.iter().filter(|((topic, _), _)| *topic == OUTPUT_TOPIC);
        let outputs: Vec<Vec<u64>> = output_payloads
            .map(|(_, texts)| texts.iter().map(|text| text.parse().expect("a number")).collect())
            .collect();
        pipeline::check(self.stats.copied, &outputs).unwrap_or_else(|error| panic!("{error}"));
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

/// Waits until the last stable offset equals the end offset, and returns both. On timeout, returns the unequal offsets,
/// which the checker then reports as a failure.
async fn await_stable_end(context: &ClientContext, key: PartitionKey) -> (i64, i64) {
    let started = Instant::now();
    loop {
        let stable = latest_offset(context, key, Isolation::ReadCommitted).await;
        let end = latest_offset(context, key, Isolation::ReadUncommitted).await;
        if let (Some(stable), Some(end)) = (stable, end)
            && (stable == end || started.elapsed() > DEADLINE)
        {
            return (stable, end);
        }
        assert!(started.elapsed() < 2 * DEADLINE, "{key:?} has no leader");
        backoff().await;
    }
}

/// Reads all records visible at the isolation level.
async fn read(context: &ClientContext, key: PartitionKey, isolation: Isolation) -> Vec<(i64, String)> {
    let (topic, index) = key;
    let mut consumer = Consumer::new(&context.cluster).isolation(isolation);
    consumer.assign(&[TopicPartition::new(topic, index)], StartOffset::Earliest).await.unwrap();
    let mut found = Vec::new();
    while !consumer.is_caught_up() {
        if let Some(record) = consumer.next(Duration::from_millis(50)).await.unwrap() {
            let value = record.value.as_deref().unwrap_or_default();
            found.push((record.offset, String::from_utf8_lossy(value).into_owned()));
        }
    }
    found
}
