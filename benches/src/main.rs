//! Compares Ottla, Apache Kafka and a minimal baseline server: `cargo run --profile dist -p benches -- compare`.
//!
//! `compare.rs` runs all rounds, `round.rs` runs one round and `workloads/` defines the workloads. `contender/` starts
//! the systems under test, `baseline/` is the baseline server and `performance_targets.rs` holds the targets. Load comes from the `loadgen`
//! crate, which `ottla perf` also uses, and from third-party clients (`drivers/`).

mod baseline;
mod cargo_build;
mod clusters;
mod compare;
mod contender;
mod disk_baseline;
mod drivers;
mod fd_limit;
mod flame;
mod load_builders;
mod machine;
mod metrics;
mod mirror;
mod number_format;
mod performance_targets;
mod regression_gate;
mod report;
mod restart;
mod round;
mod scale_benchmarks;
mod share_groups;
mod slow_disk;
mod statistics;
mod streaming_benchmark;
mod tls;
mod transactions;
mod usage;
mod warm_up;
mod workload_runner;
mod workloads;

use std::path::PathBuf;
use std::process::ExitCode;

use clap::{Parser, Subcommand};
use contender::Contender;

/// The broker's allocator, so that the baseline server is not limited by a slower one.
#[global_allocator]
static ALLOCATOR: tikv_jemallocator::Jemalloc = tikv_jemallocator::Jemalloc;

/// A result with a human-readable error.
type BenchResult<T> = Result<T, Box<dyn std::error::Error + Send + Sync>>;

#[derive(Parser)]
#[command(name = "benches", about = "Compares Ottla, Apache Kafka and a minimal baseline server")]
struct Arguments {
    #[command(subcommand)]
    command: Command,
}

#[derive(Subcommand)]
enum Command {
    /// Measure the contenders in alternating rounds and write a report
    Compare {
        /// Number of rounds; each contender runs once per round
        #[arg(long, default_value_t = 5)]
        rounds: usize,
        /// Seconds to measure each workload, after a warm-up of half as long [default: 2; 1.5 for `defaults`; or the
        /// workload file's]
        #[arg(long, value_parser = seconds)]
        seconds: Option<f64>,
        /// Systems to compare: ottla, ottla-kafka-mode, kafka, kafka-flush, kafka-512m, nisshi, baseline, sink [default:
        /// ottla,ottla-kafka-mode,kafka,baseline; ottla,kafka,baseline for `defaults`; also kafka-flush and sink for `durable`]
        #[arg(long, value_delimiter = ',', value_parser = parse_contender)]
        contenders: Vec<Contender>,
        /// Run all workloads, not only the core set
        #[arg(long)]
        all: bool,
        /// Measure cold starts: restart every contender for each round and skip the warm-up
        #[arg(long)]
        cold: bool,
        /// An OpenMessaging Benchmark workload file to run instead of the core set; can be repeated
        #[arg(long = "workload", value_name = "FILE")]
        files: Vec<PathBuf>,
        /// Sample Ottla's stacks with perf in the first round, and draw a flame graph of each workload with inferno
        #[arg(long)]
        flame: bool,
        /// The Ottla binary to use instead of building one, for example an earlier release
        #[arg(long, value_name = "FILE")]
        broker: Option<PathBuf>,
        /// Output directory for the report
        #[arg(long, default_value = "target/benches")]
        out: PathBuf,
        /// Select workloads by group (records, scenarios, tls, clusters, scaling, drivers, defaults, durable, files) or by name
        /// substring
        words: Vec<String>,
    },
    /// Regression check (about 40 s): fail if the broker is much slower or uses much more CPU than the baseline
    Gate {
        /// The Ottla binary to use instead of building one
        #[arg(long, value_name = "FILE")]
        broker: Option<PathBuf>,
        /// Scratch files
        #[arg(long, default_value = "target/benches")]
        out: PathBuf,
    },
    /// Compare Ottla's mirror with MirrorMaker 2 (about 5 minutes)
    Mirror(mirror::Options),
    /// List the workloads; * marks the core set
    List,
    /// Run the baseline server until it is killed
    Baseline {
        /// Scratch files
        directory: PathBuf,
        /// Enable TLS with this PEM keystore
        #[arg(long, value_name = "FILE")]
        keys: Option<PathBuf>,
        /// Make each Produce request durable with one synchronous write, and keep no log
        #[arg(long)]
        sink: bool,
    },
}

fn parse_contender(name: &str) -> Result<Contender, String> {
    // Scripts may still use the baseline's former name.
    let name = if name == "limit" { Contender::Baseline.name() } else { name };
    let found = Contender::ALL.into_iter().find(|contender| contender.name() == name);
    found.ok_or_else(|| format!("expected one of {}", Contender::ALL.map(Contender::name).join(", ")))
}

fn seconds(text: &str) -> Result<f64, String> {
    let seconds = text.parse().ok().filter(|seconds| (0.1..=3600.0).contains(seconds));
    seconds.ok_or_else(|| "expected a number of seconds from 0.1 to 3600".to_owned())
}

fn main() -> ExitCode {
    match run(Arguments::parse().command) {
        Ok(()) => ExitCode::SUCCESS,
        Err(error) => {
            eprintln!("{error}");
            ExitCode::FAILURE
        }
    }
}

fn run(command: Command) -> BenchResult<()> {
    match command {
        Command::Baseline { directory, keys, sink } => Ok(baseline::serve(&directory, keys.as_deref(), sink)?),
        Command::List => {
            for benchmark in workloads::benchmarks(1.0) {
                let groups: Vec<&str> = benchmark.groups().into_iter().map(workloads::Group::name).collect();
                println!("{} {:17} {}", if benchmark.is_core { "*" } else { " " }, groups.join(", "), benchmark.name);
            }
            Ok(())
        }
        Command::Compare {
            rounds,
            seconds,
            contenders,
            all,
            cold: is_cold,
            files,
            flame,
            broker,
            out,
            words: filters,
        } => {
            let options =
                compare::Options { rounds, seconds, contenders, filters, all, is_cold, files, flame, broker, out };
            runtime()?.block_on(async {
                tokio::select! {
                    compared = compare::compare(&options) => compared,
                    // Dropping the comparison stops the processes that it started.
                    _ = tokio::signal::ctrl_c() => Err("interrupted; the report contains the completed rounds".into()),
                }
            })
        }
        Command::Gate { broker, out } => runtime()?.block_on(regression_gate::gate(broker, &out)),
        Command::Mirror(options) => runtime()?.block_on(async {
            tokio::select! {
                compared = mirror::compare(&options) => compared,
                _ = tokio::signal::ctrl_c() => Err("interrupted".into()),
            }
        }),
    }
}

fn runtime() -> std::io::Result<tokio::runtime::Runtime> {
    tokio::runtime::Builder::new_multi_thread().worker_threads(2).enable_all().build()
}
