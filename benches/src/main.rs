//! Compares Ottla, Apache Kafka and a minimal baseline server: `cargo run --release -p benches -- compare`.
//!
//! `compare.rs` runs all rounds, `round.rs` runs one round and `workloads/` defines the workloads. `contender/` starts
//! the systems under test, `limit/` is the baseline server and `bars.rs` holds the targets. Load comes from the `load`
//! crate, which `ottla perf` also uses, and from third-party clients (`drivers/`).

mod bars;
mod clusters;
mod compare;
mod contender;
mod descriptors;
mod disk;
mod drivers;
mod flame;
mod gate;
mod limit;
mod measure;
mod report;
mod restart;
mod round;
mod scenes;
mod stage;
mod statistics;
mod stream;
mod tls;
mod transactions;
mod tree;
mod usage;
mod warm;
mod workloads;

use std::path::PathBuf;
use std::process::ExitCode;

use clap::{Parser, Subcommand};
use contender::Contender;

/// The broker's allocator, so that the baseline server is not limited by a slower one.
#[global_allocator]
static ALLOCATOR: tikv_jemallocator::Jemalloc = tikv_jemallocator::Jemalloc;

/// A result with a human-readable error.
type Outcome<T> = Result<T, Box<dyn std::error::Error + Send + Sync>>;

#[derive(Parser)]
#[command(name = "benches", about = "Ottla, Apache Kafka and the machine's own limit, side by side")]
struct Arguments {
    #[command(subcommand)]
    command: Command,
}

#[derive(Subcommand)]
enum Command {
    /// Measure the contenders in alternating rounds and write a report
    Compare {
        /// How often each contender has its turn
        #[arg(long, default_value_t = 5)]
        rounds: usize,
        /// How long each workload is measured, after a warm-up of half of that; 2 unless a file says otherwise
        #[arg(long, value_parser = seconds)]
        seconds: Option<f64>,
        /// Who: ottla, ottla-kafka-mode, kafka, kafka-512m, nisshi, limit
        #[arg(long, value_delimiter = ',', value_parser = contender, default_value = "ottla,ottla-kafka-mode,kafka,limit")]
        contenders: Vec<Contender>,
        /// Every workload and not just the core
        #[arg(long)]
        all: bool,
        /// Start every contender anew for each round, and warm nobody up: what a start is worth
        #[arg(long)]
        cold: bool,
        /// A workload file of the OpenMessaging Benchmark, instead of the core; may be given several times
        #[arg(long = "workload", value_name = "FILE")]
        files: Vec<PathBuf>,
        /// Sample Ottla's stacks with perf in the first round, and draw a flame graph of each workload
        #[arg(long)]
        flame: bool,
        /// Ottla's program, if it is not to be built: an earlier release, for one
        #[arg(long, value_name = "FILE")]
        broker: Option<PathBuf>,
        /// Where the report goes
        #[arg(long, default_value = "target/benches")]
        out: PathBuf,
        /// Only these: groups (records, scenes, tls, clusters, growth, drivers, files), or words of names
        words: Vec<String>,
    },
    /// Fail when the broker has come to cost much more than the limit: half a minute, for after a change
    Gate {
        /// The broker's program, if it is not to be built
        #[arg(long, value_name = "FILE")]
        broker: Option<PathBuf>,
        /// Scratch files
        #[arg(long, default_value = "target/benches")]
        out: PathBuf,
    },
    /// Say which workloads there are
    List,
    /// Be the limit, with data in this directory, until killed
    Limit {
        /// Scratch files
        directory: PathBuf,
        /// Speak TLS, with the key in this store
        #[arg(long, value_name = "FILE")]
        keys: Option<PathBuf>,
    },
}

fn contender(name: &str) -> Result<Contender, String> {
    let found = Contender::ALL.into_iter().find(|contender| contender.name() == name);
    found.ok_or_else(|| format!("it is one of {}", Contender::ALL.map(Contender::name).join(", ")))
}

fn seconds(text: &str) -> Result<f64, String> {
    let seconds = text.parse().ok().filter(|seconds| (0.1..=3600.0).contains(seconds));
    seconds.ok_or_else(|| "it is a number of seconds from 0.1 to 3600".to_owned())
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

fn run(command: Command) -> Outcome<()> {
    match command {
        Command::Limit { directory, keys } => Ok(limit::serve(&directory, keys.as_deref())?),
        Command::List => {
            for row in workloads::rows(1.0) {
                println!("{} {:8} {}", if row.is_core { "*" } else { " " }, row.group.name(), row.name);
            }
            Ok(())
        }
        Command::Compare { rounds, seconds, contenders, all, cold, files, flame, broker, out, words: only } => {
            let is_cold = cold;
            let options =
                compare::Options { rounds, seconds, contenders, only, all, is_cold, files, flame, broker, out };
            runtime()?.block_on(async {
                tokio::select! {
                    compared = compare::compare(&options) => compared,
                    // What it has started ends with it.
                    _ = tokio::signal::ctrl_c() => Err("interrupted; the report has the rounds that were complete".into()),
                }
            })
        }
        Command::Gate { broker, out } => runtime()?.block_on(gate::gate(broker, &out)),
    }
}

fn runtime() -> std::io::Result<tokio::runtime::Runtime> {
    tokio::runtime::Builder::new_multi_thread().worker_threads(2).enable_all().build()
}
