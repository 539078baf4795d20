//! `kafka-share-consumer-perf-test`: measures the throughput of a share group.

use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};
use std::time::{Duration, Instant};

use client::{AcknowledgeType, ClientError, ShareConsumer};
use ordered::OrderBy;
use tokio::task::JoinSet;
use toolkit::clock::now_ms;
use toolkit::error::{Failure, Outcome};
use toolkit::properties::Properties;
use toolkit::terminal_output::print_text;

use super::consumer_perf_test::record_count;
use super::date_format::DateFormat;
use super::flags::{Flag, ParsedArgs, java_only, switch, value};
use super::{BOOTSTRAP_SERVER, connect_with};

pub(crate) const FLAGS: &[Flag] = &[
    BOOTSTRAP_SERVER,
    value("topic", "name", "Topic to consume from"),
    value("num-records", "n", "Number of records to consume").with_aliases(&["messages"]),
    value("group", "name", "Share group to join (default: perf-share-consumer)"),
    value("threads", "n", "Number of share consumers (default: 1)"),
    value("timeout", "ms", "Exit if no record arrives within this time (default: 10000)"),
    switch("hide-header", "Do not print the header line"),
    value("command-property", "key=value", "Consumer property, such as max.poll.records; can be repeated"),
    value("command-config", "file", "Consumer properties file").with_aliases(&["consumer.config"]),
    value("date-format", "pattern", "Date format for timestamps (default: yyyy-MM-dd HH:mm:ss:SSS)"),
    switch("show-detailed-stats", "Also print each consumer's statistics at each reporting interval"),
    value("reporting-interval", "ms", "With --show-detailed-stats, the reporting interval (default: 5000)"),
    switch("show-consumer-stats", "Also print each consumer's totals"),
    java_only("fetch-size"),
    java_only("socket-buffer-size"),
];

const HEADINGS: &str =
    "start.time, end.time, data.consumed.in.MB, MB.sec, nMsg.sec, data.consumed.in.nMsg, fetch.time.ms\n";
/// How often a consumer without records checks whether the others have finished.
const POLL_TIMEOUT: Duration = Duration::from_millis(100);
/// The upper bound of `group.share.max.size`.
const CONSUMERS_MAX: usize = 1000;

/// The settings and the progress that all consumers share.
struct Run {
    wanted_records: u64,
    max_poll_records: i32,
    record_timeout: Duration,
    report_interval: Option<Duration>,
    date_format: DateFormat,
    records: AtomicU64,
}

/// What was consumed between two times.
#[derive(Clone, Copy)]
struct Totals {
    start_ms: i64,
    end_ms: i64,
    bytes: u64,
    records: u64,
}

impl Totals {
    fn starting_at(start_ms: i64) -> Totals {
        Totals { start_ms, end_ms: start_ms, bytes: 0, records: 0 }
    }

    fn add(&mut self, other: Totals) {
        (self.bytes, self.records) = (self.bytes + other.bytes, self.records + other.records);
        self.end_ms = self.end_ms.max(other.end_ms);
    }

    fn line(&self, format: &DateFormat) -> String {
        let (elapsed_ms, megabytes) = (self.end_ms - self.start_ms, self.bytes as f64 / f64::from(1 << 20));
        let (start, end, seconds) =
            (format.format(self.start_ms), format.format(self.end_ms), elapsed_ms.max(1) as f64 / 1e3);
        let (megabyte_rate, record_rate) = (megabytes / seconds, self.records as f64 / seconds);
        format!("{start}, {end}, {megabytes:.4}, {megabyte_rate:.4}, {record_rate:.4}, {}, {elapsed_ms}", self.records)
    }
}

pub(crate) async fn run(parsed: &ParsedArgs) -> Outcome {
    let (bootstrap, topics) = (parsed.required("bootstrap-server")?, [parsed.required("topic")?.to_owned()]);
    let mut settings = Properties::load_unresolved_client(parsed.value("command-config")?)?
        .with_settings(parsed.values("command-property"))?
        .resolve()?;
    let run = Arc::new(Run::new(parsed, &mut settings)?);
    let consumers = parsed.number::<usize>("threads")?.unwrap_or(1);
    if !(1..=CONSUMERS_MAX).contains(&consumers) {
        return Err(Failure::Usage(format!("--threads must be between 1 and {CONSUMERS_MAX}.")));
    }
    let client_id = settings.get("client.id").unwrap_or("perf-share-consumer-client").to_owned();
    settings.set("client.id", &client_id);
    let cluster = connect_with(bootstrap, &mut settings).await?;
    settings.warn_unused("kafka-share-consumer-perf-test");
    cluster.topic(&topics[0]).await?;
    if !parsed.has("hide-header") {
        print_text(HEADINGS)?;
    }
    let (start_ms, mut tasks) = (now_ms(), JoinSet::new());
    for number in 1..=consumers {
        let group_id = parsed.value("group")?.unwrap_or("perf-share-consumer");
        let (consumer, run) = (ShareConsumer::join(&cluster, group_id, &topics).await?, Arc::clone(&run));
        tasks.spawn(async move { (number, run.consume(consumer, number, start_ms).await) });
    }
    let (mut results, mut all) = (tasks.join_all().await, Totals::starting_at(start_ms));
    results.order_by_key(|(number, _)| *number);
    for (number, totals) in results {
        let totals = totals?;
        all.add(totals);
        if parsed.has("show-consumer-stats") {
            let line = totals.line(&run.date_format);
            print_text(&format!("Share consumer {number} having client id {client_id} consumption metrics- {line}\n"))?;
        }
    }
    if all.records < run.wanted_records {
        print_text(&format!(
            "WARNING: Exiting before consuming the expected number of records: timeout ({} ms) exceeded. You can use \
             the --timeout option to increase the timeout.\n",
            run.record_timeout.as_millis()
        ))?;
    }
    print_text(&format!("{}\n", all.line(&run.date_format)))
}

impl Run {
    fn new(parsed: &ParsedArgs, settings: &mut Properties) -> Result<Run, Failure> {
        let interval = Duration::from_millis(parsed.number("reporting-interval")?.unwrap_or(5000));
        if interval.is_zero() {
            return Err(Failure::Usage("Reporting interval must be greater than 0.".into()));
        }
        let max_poll_records = settings.take("max.poll.records").unwrap_or_else(|| "500".into());
        let invalid =
            || Failure::Input(format!("invalid max.poll.records={max_poll_records}: expected a positive number"));
        Ok(Run {
            wanted_records: record_count(parsed)?,
            max_poll_records: max_poll_records.parse().ok().filter(|records| *records > 0).ok_or_else(invalid)?,
            record_timeout: Duration::from_millis(parsed.number("timeout")?.unwrap_or(10_000)),
            report_interval: parsed.has("show-detailed-stats").then_some(interval),
            date_format: DateFormat::new(parsed.value("date-format")?.unwrap_or("yyyy-MM-dd HH:mm:ss:SSS"))?,
            records: AtomicU64::new(0),
        })
    }

    async fn consume(&self, mut consumer: ShareConsumer, number: usize, start_ms: i64) -> Result<Totals, ClientError> {
        let (mut totals, mut unreported) = (Totals::starting_at(start_ms), Totals::starting_at(start_ms));
        let (mut last_record_at, mut last_report_at) = (Instant::now(), Instant::now());
        while self.records.load(Ordering::Relaxed) < self.wanted_records
            && last_record_at.elapsed() < self.record_timeout
        {
            let records = consumer.poll(self.max_poll_records, POLL_TIMEOUT).await?;
            if records.is_empty() {
                continue;
            }
            records.iter().for_each(|acquired| consumer.acknowledge(acquired, AcknowledgeType::Accept));
            let parts = records.iter().flat_map(|acquired| [&acquired.record.key, &acquired.record.value]).flatten();
            let bytes = parts.map(|part| part.len() as u64).sum();
            let polled = Totals { start_ms, end_ms: now_ms(), bytes, records: records.len() as u64 };
            self.records.fetch_add(polled.records, Ordering::Relaxed);
            totals.add(polled);
            unreported.add(polled);
            last_record_at = Instant::now();
            if self.report_interval.is_some_and(|interval| last_report_at.elapsed() >= interval) {
                // The final line reports a closed standard output.
                let _ = print_text(&format!("{} for share consumer {number}\n", unreported.line(&self.date_format)));
                (unreported, last_report_at) = (Totals::starting_at(polled.end_ms), last_record_at);
            }
        }
        consumer.close().await.map(|()| totals)
    }
}
