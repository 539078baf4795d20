//! `kafka-producer-perf-test` and `kafka-consumer-perf-test`, as Apache Kafka ships them.

use std::process::Command;

use super::{Task, ToolReport};
use crate::cargo_build;
use crate::metrics::{Measurements, Metric};

/// The heap size that the tool's launch script uses.
const HEAP: &str = "512m";
/// The approximate maximum rates of the producer tool. The tool takes a record count, not a duration, so these rates
/// convert a duration to a count.
const RECORDS_PER_SECOND: f64 = 500_000.0;
const BYTES_PER_SECOND: f64 = 150e6;
/// The minimum warm-up of a rate-limited producer. It begins by catching up on the records that fell due while its JVM
/// started, and their latency says little about the broker.
const PACED_WARM_UP_SECONDS: u64 = 3;
/// Labels that follow the latency values in the tool's output.
const LATENCIES: [(&str, Metric); 4] = [
    ("ms max latency", Metric::MaxMs),
    ("ms 50th", Metric::P50Ms),
    ("ms 99th", Metric::P99Ms),
    ("ms 99.9th", Metric::P999Ms),
];
/// Column indexes in the consumer's output.
const RECORDS_COLUMN: usize = 4;
const FETCH_TIME_COLUMN: usize = 7;

pub(super) fn run(task: &Task, bootstrap: &str) -> Result<ToolReport, String> {
    match task {
        Task::Produce { value_bytes, acks, seconds, rate } => {
            let max_rate = RECORDS_PER_SECOND.min(BYTES_PER_SECOND / *value_bytes as f64);
            let records = (seconds * rate.map_or(max_rate, f64::from)) as u64;
            let warm_up_records = (records / 2).max(u64::from(rate.unwrap_or(0)) * PACED_WARM_UP_SECONDS);
            let mut tool = tool("producer-perf-test", bootstrap);
            tool.args(["--num-records", &(warm_up_records + records).to_string()]);
            tool.args(["--warmup-records", &warm_up_records.to_string()]);
            tool.args(["--record-size", &value_bytes.to_string()]);
            tool.args(["--throughput", &rate.map_or_else(|| "-1".to_owned(), |rate| rate.to_string())]);
            tool.args(["--command-property", &format!("acks={acks}")]);
            let output = cargo_build::output(tool)?;
            parse_producer_output(&output)
                .ok_or_else(|| format!("unexpected output from kafka-producer-perf-test:\n{output}"))
        }
        Task::Consume { bytes } => {
            let records = bytes / task.record_bytes();
            let mut tool = tool("consumer-perf-test", bootstrap);
            tool.args(["--num-records", &records.to_string(), "--hide-header"]);
            let output = cargo_build::output(tool)?;
            let report = parse_consumer_output(&output);
            let report = report.ok_or_else(|| format!("unexpected output from kafka-consumer-perf-test:\n{output}"))?;
            if report.records < records as f64 {
                return Err(format!("received only {} of {records} records", report.records));
            }
            Ok(report)
        }
    }
}

fn tool(name: &str, bootstrap: &str) -> Command {
    let mut command = cargo_build::xtask();
    command.env("ORACLE_HEAP", HEAP).args(["oracle", "tool", name]);
    command.args(["--bootstrap-server", bootstrap, "--topic", crate::load_builders::TOPIC_NAME]);
    command
}

/// Parses the producer's two summary lines: one for the whole run, and one that excludes the warm-up.
fn parse_producer_output(output: &str) -> Option<ToolReport> {
    let summaries: Vec<&str> = output.lines().filter(|line| line.contains("99.9th")).collect();
    let (all, steady) = (summaries.first()?, summaries.last()?);
    let number_before = |line: &str, label: &str| -> Option<f64> {
        let (text, _) = line.split_once(label)?;
        text.split([' ', ',']).rfind(|word| !word.is_empty())?.parse().ok()
    };
    let sent = |line: &str| line.split(' ').next()?.parse::<f64>().ok();
    let records = sent(steady)?;
    let latencies = LATENCIES.iter().filter_map(|(label, metric)| Some((*metric, number_before(steady, label)?)));
    Some(ToolReport {
        records,
        seconds: records / number_before(steady, "records/sec")?,
        records_with_warmup: sent(all)?.max(records),
        latencies: Measurements::from_iter(latencies),
    })
}

/// Parses the consumer's final line of comma-separated values.
fn parse_consumer_output(output: &str) -> Option<ToolReport> {
    let line = output.lines().rfind(|line| line.split(", ").count() > FETCH_TIME_COLUMN)?;
    let number = |column: usize| line.split(", ").nth(column)?.trim().parse::<f64>().ok();
    let records = number(RECORDS_COLUMN)?;
    Some(ToolReport {
        records,
        seconds: number(FETCH_TIME_COLUMN)? / 1000.0,
        records_with_warmup: records,
        latencies: Measurements::new(),
    })
}
