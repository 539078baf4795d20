//! Third-party load generators: librdkafka (via confluent-kafka for Python) and Apache Kafka's perf tools.
//!
//! They leave the broker much less CPU than Ottla's own client does, but they represent real applications.

mod java;
mod rdkafka;

use std::future::pending;

use client::Cluster;

use crate::contender::RunningServer;
use crate::load_builders::{TOPIC_NAME, backlog_across};
use crate::metrics::{Measurements, Metric};
use crate::streaming_benchmark::ensure_no_losses;
use crate::usage::Usage;
use crate::{BenchResult, cargo_build, scale_benchmarks};

/// A third-party client and the task that it runs.
#[derive(Clone, Debug)]
pub(crate) struct DriverJob {
    pub(crate) tool: Tool,
    pub(crate) task: Task,
    /// The number of partitions in the topic.
    pub(crate) partitions: i32,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Tool {
    /// librdkafka, through the Python package `confluent-kafka`.
    Librdkafka,
    /// `kafka-producer-perf-test` and `kafka-consumer-perf-test`.
    JavaTools,
}

#[derive(Clone, Debug)]
pub(crate) enum Task {
    Produce {
        value_bytes: u64,
        /// The client's `acks` setting.
        acks: &'static str,
        seconds: f64,
        /// Records per second; `None` is unthrottled.
        rate: Option<u32>,
    },
    /// Consumes `bytes` bytes of 1 KB records from the start of the log.
    Consume { bytes: u64 },
}

/// The results that a tool reports.
#[derive(Debug, Default, PartialEq)]
struct ToolReport {
    /// Records in the timed part of the run.
    records: f64,
    seconds: f64,
    /// All records, including the warm-up.
    records_with_warmup: f64,
    latencies: Measurements,
}

/// Installs the dependencies of `tools`.
pub(crate) fn prepare(tools: &[Tool]) -> Result<(), String> {
    if tools.contains(&Tool::Librdkafka) {
        rdkafka::prepare()?;
    }
    if tools.contains(&Tool::JavaTools) {
        cargo_build::fetch_kafka()?;
    }
    Ok(())
}

/// Runs a client's task on a temporary topic.
pub(crate) async fn run(job: &DriverJob, server: &RunningServer, cluster: &Cluster) -> BenchResult<Measurements> {
    let topic = [TOPIC_NAME.to_owned()];
    match &job.task {
        Task::Produce { .. } => scale_benchmarks::create_topic(cluster, TOPIC_NAME, job.partitions).await?,
        Task::Consume { bytes } => {
            let backlog = backlog_across(*bytes, job.partitions);
            ensure_no_losses(&loadgen::run(&server.bootstrap, &backlog, &mut |_| (), pending()).await?)?;
            // Flush now. Otherwise a broker that flushes in the background would still be writing during the reads,
            // unlike the other brokers.
            rustix::fs::sync();
        }
    }
    let measurements = run_timed(job, server).await;
    scale_benchmarks::delete_topics(cluster, &topic).await?;
    measurements
}

async fn run_timed(job: &DriverJob, server: &RunningServer) -> BenchResult<Measurements> {
    let (task, bootstrap) = (job.task.clone(), server.bootstrap.clone());
    let run_tool = match job.tool {
        Tool::Librdkafka => rdkafka::run,
        Tool::JavaTools => java::run,
    };
    let before = Usage::of(server.pid)?;
    let report = tokio::task::spawn_blocking(move || run_tool(&task, &bootstrap)).await??;
    let after = Usage::of(server.pid)?;
    Ok(measurements(report, job.task.record_bytes(), before, after))
}

fn measurements(report: ToolReport, record_bytes: u64, before: Usage, after: Usage) -> Measurements {
    let per_second = report.records / report.seconds;
    let gigabytes = report.records_with_warmup * record_bytes as f64 / 1e9;
    let cpu_seconds = after.cpu.saturating_sub(before.cpu).as_secs_f64();
    let mut measurements = report.latencies;
    measurements.extend([
        (Metric::MbPerSecond, per_second * record_bytes as f64 / 1e6),
        (Metric::RecordsPerSecond, per_second),
        (Metric::CpuSecondsPerGb, cpu_seconds / gigabytes),
        (Metric::DiskMb, after.written_bytes.saturating_sub(before.written_bytes) as f64 / 1e6),
    ]);
    measurements.retain(|_, value| value.is_finite());
    measurements
}

impl Task {
    /// Size of one record value.
    fn record_bytes(&self) -> u64 {
        match self {
            Task::Produce { value_bytes, .. } => *value_bytes,
            Task::Consume { .. } => 1024,
        }
    }
}

#[cfg(test)]
mod tests {
    use std::time::Duration;

    use super::*;

    #[test]
    fn broker_cpu_includes_warm_up_and_throughput_excludes_it() {
        let report =
            ToolReport { records: 1e6, seconds: 2.0, records_with_warmup: 2e6, latencies: Measurements::new() };
        let usage = |seconds, written_bytes| Usage { cpu: Duration::from_secs(seconds), written_bytes };
        let measurements = measurements(report, 1000, usage(1, 0), usage(5, 3_000_000));
        let expected = [
            (Metric::MbPerSecond, 500.0),
            (Metric::RecordsPerSecond, 500_000.0),
            (Metric::CpuSecondsPerGb, 2.0),
            (Metric::DiskMb, 3.0),
        ];
        assert_eq!(measurements, Measurements::from(expected));
    }
}
