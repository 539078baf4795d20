//! `kafka-producer-perf-test`: measures producer throughput and latency.

use std::collections::BTreeMap;
use std::time::Duration;

use client::{OutgoingRecord, partition_for_key};
use tokio::time::{Instant, sleep_until};
use toolkit::clock::now_ms;
use toolkit::error::{Failure, Outcome};
use toolkit::properties::Properties;
use toolkit::terminal_output::print_text;

use super::connect_with;
use super::flags::{Flag, ParsedArgs, switch, value};
use super::perf_latency::LatencyHistogram;
use super::perf_payload::{Keys, Payload, print_warmup_notice, warmup};
use super::perf_producer::PerfProducer;

pub(crate) const FLAGS: &[Flag] = &[
    value("topic", "name", "Topic to produce to"),
    value("num-records", "n", "Number of records to produce"),
    value("record-size", "bytes", "Size of each record"),
    value("payload-file", "file", "File of payloads, from which each record's value is chosen at random"),
    value("payload-delimiter", "text", "Delimiter between the payloads in the file (default: newline)"),
    switch("payload-monotonic", "Use increasing integers as payloads instead of random bytes"),
    value("key-distribution", "none|range|random", "Send no keys (default), round-robin keys or random keys"),
    value("record-key-range", "n", "Number of distinct keys; required with a key distribution"),
    value("random-seed", "n", "Seed for random keys and payloads (default: 0)"),
    value("throughput", "n", "Maximum records per second; -1 for unlimited"),
    value("bootstrap-server", "host:port", "Brokers to connect to"),
    value("command-property", "key=value", "A producer property").with_aliases(&["producer-props"]).several(),
    value("command-config", "file", "Producer properties file").with_aliases(&["producer.config"]),
    value("reporting-interval", "ms", "Interval between progress reports"),
    value("warmup-records", "n", "Number of warm-up records to exclude from the steady-state results"),
    switch("print-metrics", "Not supported: use the broker's /metrics"),
    value("transactional-id", "id", "Produce in transactions with this transactional ID"),
    value("transaction-duration-ms", "ms", "Commit each transaction after this duration (default: 3000)"),
];

/// The default `batch.size` of Kafka's producer.
const BATCH_BYTES: usize = 16 << 10;
const DEFAULT_INTERVAL: Duration = Duration::from_secs(5);
/// The longest throttling delay: one year.
const DELAY_SECONDS_MAX: f64 = 31_536_000.0;

/// The workload to produce.
struct Workload {
    records: u64,
    payload: Payload,
    keys: Keys,
    seed: u64,
    /// The number of initial records to exclude from the steady state.
    warmup: u64,
    /// Records per second; `None` for unlimited.
    throughput: Option<f64>,
    interval: Duration,
}

pub(crate) async fn run(parsed: &ParsedArgs) -> Outcome {
    if parsed.has("print-metrics") {
        return Err(Failure::Input("--print-metrics is not supported; see COMPAT.md for the supported options".into()));
    }
    let topic_name = parsed.required("topic")?;
    let workload = parse_workload(parsed)?;
    let mut settings = Properties::load_unresolved_client(parsed.value("command-config")?)?
        .with_settings(parsed.values("command-property"))?
        .resolve()?;
    let from_settings = settings.take("bootstrap.servers");
    let bootstrap = parsed.value("bootstrap-server")?.map(str::to_owned).or(from_settings);
    let missing = || Failure::Usage("error: --bootstrap-server or the bootstrap.servers property is required".into());
    let cluster = connect_with(&bootstrap.ok_or_else(missing)?, &mut settings).await?;
    let mut writer = PerfProducer::new(&cluster, parsed, &mut settings).await?;
    let batch_bytes = batch_bytes(&mut settings)?;
    settings.warn_unused("kafka-producer-perf-test");
    let partitions = cluster.topic_or_create(topic_name).await?.partition_count().max(1);
    let per_batch = (batch_bytes / workload.payload.typical_bytes().max(1)).clamp(1, 10_000) as u64;
    print_warmup_notice(workload.warmup)?;
    let mut report = Report::new(&workload);
    let (mut written, mut partition) = (0, 0);
    while written < workload.records {
        // End a batch at the end of the warm-up, so that no batch mixes warm-up and steady-state records.
        let until = if written < workload.warmup { workload.warmup } else { workload.records };
        let count = per_batch.min(until - written);
        if let Some(throughput) = workload.throughput {
            sleep_until(due_time(report.started, written as f64 / throughput)).await;
        }
        let batches = batches(&workload, written..written + count, partition, partitions);
        written += count;
        partition = (partition + 1) % partitions;
        for (partition, records) in batches {
            let sent_at = Instant::now();
            writer.send(topic_name, partition, &records).await?;
            report.add(AckedBatch {
                records: records.len() as u64,
                bytes: records.iter().filter_map(|record| record.value.as_ref()).map(|value| value.len() as u64).sum(),
                latency: sent_at.elapsed(),
                is_steady: written > workload.warmup,
            })?;
        }
    }
    writer.finish().await?;
    report.print_summary()
}

/// Returns the instant `seconds` after `started`, capped at one year.
fn due_time(started: Instant, seconds: f64) -> Instant {
    started + Duration::from_secs_f64(seconds.min(DELAY_SECONDS_MAX))
}

fn batch_bytes(settings: &mut Properties) -> Result<usize, Failure> {
    let Some(size) = settings.take("batch.size") else { return Ok(BATCH_BYTES) };
    let invalid =
        |_| Failure::Input(format!("Invalid value {size} for configuration batch.size: expected a number of bytes"));
    size.trim().parse().map_err(invalid)
}

fn parse_workload(parsed: &ParsedArgs) -> Result<Workload, Failure> {
    let missing = |flag: &str| Failure::Usage(format!("error: argument --{flag} is required"));
    let throughput: f64 = parsed.number("throughput")?.ok_or_else(|| missing("throughput"))?;
    let records = parsed.number("num-records")?.ok_or_else(|| missing("num-records"))?;
    let interval = parsed.number("reporting-interval")?.map_or(DEFAULT_INTERVAL, Duration::from_millis);
    if interval.is_zero() {
        return Err(Failure::Usage("error: --reporting-interval should be greater than zero.".into()));
    }
    Ok(Workload {
        records,
        payload: Payload::new(parsed)?,
        keys: Keys::new(parsed)?,
        seed: parsed.number::<i64>("random-seed")?.unwrap_or(0).cast_unsigned(),
        warmup: warmup(parsed, records)?,
        throughput: (throughput > 0.0).then_some(throughput),
        interval,
    })
}

/// Groups the records with these sequence numbers by partition. Those without a key go to `next_partition`.
fn batches(
    workload: &Workload,
    numbers: std::ops::Range<u64>,
    next_partition: i32,
    partitions: i32,
) -> BTreeMap<i32, Vec<OutgoingRecord>> {
    let (timestamp_ms, mut batches) = (now_ms(), BTreeMap::<i32, Vec<OutgoingRecord>>::new());
    for number in numbers {
        let (key, value) = (workload.keys.key(number, workload.seed), workload.payload.value(number, workload.seed));
        let partition = key.as_ref().map_or(next_partition, |key| partition_for_key(key, partitions));
        let record = OutgoingRecord { key, value: Some(value), timestamp_ms, ..OutgoingRecord::default() };
        batches.entry(partition).or_default().push(record);
    }
    batches
}

/// An acknowledged batch.
struct AckedBatch {
    records: u64,
    bytes: u64,
    latency: Duration,
    /// Whether the batch was sent after the warm-up.
    is_steady: bool,
}

/// The statistics accumulated since `started`.
struct Window {
    started: Instant,
    latencies: LatencyHistogram,
    bytes: u64,
}

impl Window {
    fn new(started: Instant) -> Window {
        Window { started, latencies: LatencyHistogram::new(), bytes: 0 }
    }

    fn add(&mut self, batch: &AckedBatch) {
        self.latencies.add(batch.records, batch.latency.as_millis() as u64);
        self.bytes += batch.bytes;
    }

    /// Returns the records per second and MiB per second.
    fn rates(&self) -> (f64, f64) {
        let seconds = self.started.elapsed().as_secs_f64().max(0.001);
        (self.latencies.records as f64 / seconds, self.bytes as f64 / seconds / f64::from(1 << 20))
    }

    fn summary(&self, label: &str) -> String {
        let [p50, p95, p99, p999] = [0.5, 0.95, 0.99, 0.999].map(|quantile| self.latencies.percentile(quantile));
        let (per_second, megabytes) = self.rates();
        format!(
            "{} {label} sent, {per_second:.6} records/sec ({megabytes:.2} MB/sec), {:.2} ms avg latency, {:.2} ms max \
             latency, {p50} ms 50th, {p95} ms 95th, {p99} ms 99th, {p999} ms 99.9th.\n",
            self.latencies.records,
            self.latencies.mean(),
            self.latencies.max_ms as f64
        )
    }
}

/// The statistics of the whole run, the steady state and the current reporting interval.
struct Report {
    started: Instant,
    all: Window,
    steady: Option<Window>,
    recent: Window,
    interval: Duration,
    has_warmup: bool,
}

impl Report {
    fn new(workload: &Workload) -> Report {
        let started = Instant::now();
        let (all, recent) = (Window::new(started), Window::new(started));
        Report { started, all, steady: None, recent, interval: workload.interval, has_warmup: workload.warmup > 0 }
    }

    fn add(&mut self, batch: AckedBatch) -> Outcome {
        self.all.add(&batch);
        self.recent.add(&batch);
        if self.has_warmup && batch.is_steady {
            let started = Instant::now() - batch.latency;
            self.steady.get_or_insert_with(|| Window::new(started)).add(&batch);
        }
        if self.recent.started.elapsed() < self.interval {
            return Ok(());
        }
        let recent = std::mem::replace(&mut self.recent, Window::new(Instant::now()));
        let (per_second, megabytes) = recent.rates();
        print_text(&format!(
            "{} records sent, {per_second:.1} records/sec ({megabytes:.2} MB/sec), {:.1} ms avg latency, {:.1} ms max \
             latency.\n",
            recent.latencies.records,
            recent.latencies.mean(),
            recent.latencies.max_ms as f64
        ))
    }

    fn print_summary(&self) -> Outcome {
        print_text(&self.all.summary("records"))?;
        self.steady.iter().try_for_each(|steady| print_text(&steady.summary("steady state records")))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn non_numeric_batch_size_is_rejected() {
        let read =
            |setting: &[&str]| batch_bytes(&mut Properties::default().with_settings(setting.iter().copied()).unwrap());
        assert_eq!((read(&[]).unwrap(), read(&["batch.size=100"]).unwrap()), (BATCH_BYTES, 100));
        for wrong in ["batch.size=16k", "batch.size=-1", "batch.size="] {
            let error = read(&[wrong]).unwrap_err().to_string();
            assert!(error.contains("batch.size"), "{wrong}: {error}");
        }
    }

    #[test]
    fn due_time_does_not_overflow() {
        let started = Instant::now();
        assert_eq!(due_time(started, 0.5) - started, Duration::from_millis(500));
        assert!([1e18, f64::MAX, f64::INFINITY].iter().all(|seconds| due_time(started, *seconds) > started));
    }
}
