//! `ottla perf`: benchmarks any Kafka-compatible cluster.
//!
//! The `loadgen` crate generates the load. This module handles the options, the progress output and the report.

mod arguments;
mod progress;
mod quantity;
mod rebalance;
mod report;
mod transactions;

use std::path::Path;

use client::Target;
use loadgen::{ConsumerSettings, LoadError, ProducerSettings, RunLength, StartPosition, Summary, Values, Workload};
use toolkit::error::{Failure, Outcome};
use toolkit::interrupts::Interrupts;
use toolkit::small_file::read_text;

pub(crate) use self::arguments::PerfCommand;
use self::arguments::{PerfConsumeArgs, PerfProduceArgs, PerfRunArgs};
use self::progress::ProgressPrinter;

/// The batch size used to fill the topic before a consume test.
const FILL_BATCH_BYTES: usize = 256 << 10;

/// Returns the number of runtime worker threads.
pub(crate) fn threads(subcommand: &PerfCommand) -> usize {
    let processors = || std::thread::available_parallelism().map_or(1, usize::from);
    subcommand.common().threads.map_or_else(processors, usize::from)
}

pub(crate) async fn run(target: &Target, subcommand: &PerfCommand) -> Outcome {
    let is_quiet = subcommand.common().quiet;
    let summary = match subcommand {
        PerfCommand::Produce(args) => run_workload(target, &produce_workload(args, None)?, "", is_quiet).await?,
        PerfCommand::EndToEnd(args) => {
            let read = args.readers.consumer_settings(StartPosition::Latest, args.backlog);
            run_workload(target, &produce_workload(&args.write, Some(read))?, "", is_quiet).await?
        }
        PerfCommand::Consume(args) => consume(target, args).await?,
        PerfCommand::Run(args) => run_file(target, args).await?,
        PerfCommand::Rebalance(args) => return rebalance::run(target, args).await,
        PerfCommand::Transactions(args) => return transactions::run(target, args).await,
    };
    report::print(subcommand.common().output, &summary)?;
    report::check_errors(&summary)
}

/// Builds a produce workload, optionally with consumers.
fn produce_workload(args: &PerfProduceArgs, consume: Option<ConsumerSettings>) -> Result<Workload, Failure> {
    Ok(Workload {
        topics: args.topic.topics(&topic_name(args.topic.topic.as_deref())?, true),
        produce: Some(args.records.producer_settings(&args.batches)?),
        consume,
        warmup: args.length.warmup(),
        length: args.length.length(),
    })
}

async fn consume(target: &Target, args: &PerfConsumeArgs) -> Result<Summary, Failure> {
    let length = match (args.duration, args.records) {
        (Some(duration), _) => RunLength::Time(duration),
        (None, Some(records)) => RunLength::Records(records),
        (None, None) if args.tail => {
            return Err(Failure::Input("--tail requires --duration or --records".into()));
        }
        (None, None) => RunLength::Everything,
    };
    let topic = topic_name(args.topic.topic.as_deref())?;
    let is_temporary = args.topic.topic.is_none();
    let start = if args.tail { StartPosition::Latest } else { StartPosition::Earliest };
    let mut topics = args.topic.topics(&topic, is_temporary);
    // Keep the topic after the run that fills it, because the consume run reads it next. It is deleted only after both
    // runs.
    topics.keep = true;
    let fill = Workload {
        topics: topics.clone(),
        produce: Some(fill_settings(args)),
        consume: None,
        warmup: std::time::Duration::ZERO,
        length: RunLength::Records((args.fill / args.record_size.max(1)).max(1) as u64),
    };
    let read = Workload {
        topics,
        produce: None,
        consume: Some(args.readers.consumer_settings(start, 0)),
        warmup: args.warmup,
        length,
    };
    read.check()?;
    let work = async {
        if is_temporary {
            let filled = run_workload(target, &fill, "filling  ", args.common.quiet).await?;
            report::check_errors(&filled)?;
            if filled.interrupted {
                return Ok(filled);
            }
        }
        run_workload(target, &read, "", args.common.quiet).await
    };
    let result = work.await;
    let was_reachable = !matches!(result, Err(Failure::Client(client::ClientError::NoBroker { .. })));
    if is_temporary && !args.topic.keep && was_reachable {
        let deleted = loadgen::delete_topics(target, &[topic]).await.map_err(Failure::from);
        return first_failure(result, deleted);
    }
    result
}

/// Combines the results of a benchmark and of deleting its topics. If both failed, returns the benchmark's error, which
/// often caused the deletion to fail too.
fn first_failure<T>(result: Result<T, Failure>, deleted: Outcome) -> Result<T, Failure> {
    let value = result?;
    deleted?;
    Ok(value)
}

/// Returns producer settings for maximum throughput at minimal client CPU cost.
fn fill_settings(args: &PerfConsumeArgs) -> ProducerSettings {
    ProducerSettings {
        connections: 2,
        values: Values::random(args.record_size, 1.0),
        keys: 0,
        batch_bytes: FILL_BATCH_BYTES,
        linger: std::time::Duration::ZERO,
        acks: client::Acks::Leader,
        codec: protocol::records::Codec::None,
        idempotent: false,
        rate: None,
        searches_rate: false,
        in_flight: 5,
        pre_encoded: true,
        max_version: None,
    }
}

async fn run_file(target: &Target, args: &PerfRunArgs) -> Result<Summary, Failure> {
    let path = args.file.display();
    let text = read_text(&args.file)?;
    let with_path = |error: LoadError| match error {
        LoadError::Workload(text) => Failure::Input(format!("{path}: {text}")),
        other => other.into(),
    };
    let file = loadgen::OpenMessagingWorkload::parse(&text).map_err(with_path)?;
    let template = args.batches.producer_settings(Values::random(file.message_size, 1.0));
    let directory = args.file.parent().unwrap_or(Path::new("."));
    let mut workload = file.workload(&template, directory, &random_suffix()?).map_err(with_path)?;
    workload.topics.keep = args.keep;
    workload.warmup = args.warmup.unwrap_or(workload.warmup);
    if let Some(duration) = args.duration {
        workload.length = RunLength::Time(duration);
    }
    run_workload(target, &workload, "", args.common.quiet).await
}

async fn run_workload(target: &Target, workload: &Workload, label: &str, is_quiet: bool) -> Result<Summary, Failure> {
    let mut printer = ProgressPrinter::new(label, is_quiet);
    // Install the signal handlers before the topic is created, so that an interrupted run always cleans up.
    let mut interrupts = Interrupts::new()?;
    let result = loadgen::run(target, workload, &mut |progress| printer.print(progress), interrupts.next()).await;
    printer.clear();
    Ok(result?)
}

fn topic_name(given: Option<&str>) -> Result<String, Failure> {
    match given {
        Some(topic_name) => Ok(topic_name.into()),
        None => Ok(format!("ottla-perf-{}", random_suffix()?)),
    }
}

fn random_suffix() -> Result<String, Failure> {
    let number =
        getrandom::u32().map_err(|error| Failure::Input(format!("failed to generate a random name: {error}")))?;
    Ok(format!("{number:08x}"))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn run_failure_takes_precedence_over_cleanup_failure() {
        let failure = |text: &str| Failure::Input(text.into());
        let message = |result: Result<i32, Failure>| result.unwrap_err().to_string();
        assert_eq!(message(first_failure(Err(failure("run")), Err(failure("deleting")))), "run");
        assert_eq!(message(first_failure(Err(failure("run")), Ok(()))), "run");
        assert_eq!(message(first_failure(Ok(1), Err(failure("deleting")))), "deleting");
        assert!(matches!(first_failure(Ok(1), Ok(())), Ok(1)));
    }
}
