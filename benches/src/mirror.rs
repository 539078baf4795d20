//! Compares Ottla's mirror with MirrorMaker 2 in paired rounds.
//!
//! Both read the same Kafka. Each copies its own topic, so it is idle while the other is measured.

use std::fs;
use std::future::pending;
use std::path::{Path, PathBuf};
use std::process::Command;
use std::time::{Duration, Instant};

use client::{Acks, Cluster, Consumer, StartOffset, TopicPartition, list_offsets, now_ms};
use loadgen::{ProducerSettings, RunLength, Topics, Workload};
use rustix::process::Signal;

use crate::contender::{Contender, RunningServer, signal, start_mirror_maker, start_ottla_with};
use crate::load_builders::{KIB, backlog_across, producers};
use crate::number_format::format_number;
use crate::performance_targets::Verdict;
use crate::statistics::Spread;
use crate::streaming_benchmark::ensure_no_losses;
use crate::usage::PeakSampler;
use crate::{BenchResult, cargo_build, report, scale_benchmarks, warm_up};

const OTTLA: &str = "ottla";
const MIRROR_MAKER: &str = "mirror-maker";
const PARTITIONS: i32 = 12;
const RECORDS_PER_SECOND: u32 = 10_000;
const MEMORY_LIMIT_MIB: f64 = 64.0;
const SPEEDUP_MIN: f64 = 3.0;
const P99_MAX_MS: f64 = 100.0;
const WARM_UP_LIMIT: Duration = Duration::from_secs(40);
/// How long a copy may take to appear or to catch up.
const TIMEOUT: Duration = Duration::from_secs(180);
const POLL_INTERVAL: Duration = Duration::from_millis(10);

#[derive(clap::Args)]
pub(crate) struct Options {
    /// Number of rounds
    #[arg(long, default_value_t = 5, value_parser = clap::value_parser!(u32).range(1..))]
    rounds: u32,
    /// Size of each backlog; the run needs about 60 times as much disk space
    #[arg(long, default_value_t = 250, value_parser = clap::value_parser!(u32).range(1..))]
    megabytes: u32,
    /// Seconds to measure the lag in each round
    #[arg(long, default_value_t = 10.0, value_parser = crate::seconds)]
    seconds: f64,
    /// The Ottla binary to use instead of building one
    #[arg(long, value_name = "FILE")]
    broker: Option<PathBuf>,
    /// Scratch files
    #[arg(long, default_value = "target/benches")]
    out: PathBuf,
}

/// A process that copies one topic of the source.
struct Copier {
    /// Also the name of its topic at the source.
    name: &'static str,
    source: String,
    process: RunningServer,
    destination: Cluster,
    partitions: Vec<TopicPartition>,
    memory: PeakSampler,
}

struct Round {
    mb_per_second: f64,
    p50_ms: f64,
    p99_ms: f64,
}

/// Runs the rounds, and prints the results and the targets.
pub(crate) async fn compare(options: &Options) -> BenchResult<()> {
    let ottla = options.broker.clone().map_or_else(|| cargo_build::build(false), Ok)?;
    cargo_build::fetch_kafka()?;
    fs::create_dir_all(&options.out)?;
    let scratch = tempfile::tempdir_in(&options.out)?;
    let start_kafka = |name| Contender::Kafka.start(&scratch.path().join(name), &ottla, None);
    let (source_server, destination) = (start_kafka("source")?, start_kafka("destination")?);
    let source = &source_server.bootstrap;
    let cluster = Cluster::connect(source, "benches").await?;
    for topic in [OTTLA, MIRROR_MAKER] {
        scale_benchmarks::create_topic(&cluster, topic, PARTITIONS).await?;
    }
    // Its log is outside the scratch directory, so that it outlasts a failure.
    let mirror_maker = start_mirror_maker(&options.out, source, &destination.bootstrap, MIRROR_MAKER)?;
    let copiers = [
        Copier::new(OTTLA, source, start_mirror(scratch.path(), &ottla, source)?, OTTLA).await?,
        Copier::new(MIRROR_MAKER, source, mirror_maker, &format!("source.{MIRROR_MAKER}")).await?,
    ];
    for copier in &copiers {
        let time = warm_up::until_steady(WARM_UP_LIMIT, async || copier.copy_backlog(options.megabytes).await).await?;
        copier.measure_lag(options.seconds).await?;
        eprintln!("{}: throughput warmed up for {} s", copier.name, time.as_secs());
    }
    let mut rounds = [Vec::new(), Vec::new()];
    for number in 1..=options.rounds {
        // Neither always runs after the other's writes.
        for index in if number % 2 == 1 { [0, 1] } else { [1, 0] } {
            let copier = &copiers[index];
            let mb_per_second = copier.copy_backlog(options.megabytes).await?;
            let [p50_ms, p99_ms] = copier.measure_lag(options.seconds).await?;
            eprintln!("round {number}, {}: {mb_per_second:.1} MB/s, p50 {p50_ms} ms, p99 {p99_ms} ms", copier.name);
            rounds[index].push(Round { mb_per_second, p50_ms, p99_ms });
        }
    }
    print_results(&copiers, &rounds);
    Ok(())
}

fn start_mirror(directory: &Path, ottla: &Path, source: &str) -> BenchResult<RunningServer> {
    let mut broker = Command::new(ottla);
    broker.args(["--set", &format!("ottla.memory.limit={MEMORY_LIMIT_MIB}MiB")]);
    let server = start_ottla_with(directory, broker)?;
    let mut create = Command::new(ottla);
    create.args(["mirror", "create", "bench", "--from", source, "--topics", OTTLA, "-b", &server.bootstrap]);
    cargo_build::output(create)?;
    Ok(server)
}

impl Copier {
    /// Waits until `process` has created the topic `copy`.
    async fn new(name: &'static str, source: &str, process: RunningServer, copy: &str) -> BenchResult<Copier> {
        let (memory, started) = (PeakSampler::start(&[process.pid]), Instant::now());
        let destination = Cluster::connect(&process.bootstrap, "benches").await?;
        let partitions: Vec<_> = (0..PARTITIONS).map(|index| TopicPartition::new(copy, index)).collect();
        while let Err(error) = list_offsets(&destination, &partitions, StartOffset::Latest).await {
            if started.elapsed() > TIMEOUT {
                return Err(format!("{name} has not created its topic: {error}").into());
            }
            tokio::time::sleep(10 * POLL_INTERVAL).await;
        }
        Ok(Copier { name, source: source.to_owned(), process, destination, partitions, memory })
    }

    /// Writes `records` of 1 KB to the source, with the backlog's producers unless `paced` is given.
    async fn produce(&self, records: u64, paced: Option<ProducerSettings>) -> BenchResult<()> {
        let backlog = backlog_across(0, PARTITIONS);
        let workload = Workload {
            topics: Topics { names: vec![self.name.to_owned()], create: None, keep: true },
            produce: paced.or(backlog.produce),
            length: RunLength::Records(records),
            ..backlog
        };
        ensure_no_losses(&loadgen::run(self.source.as_str(), &workload, &mut |_| (), pending()).await?)
    }

    async fn readable_records(&self) -> BenchResult<u64> {
        let ends = list_offsets(&self.destination, &self.partitions, StartOffset::Latest).await?;
        Ok(ends.values().sum::<i64>().try_into()?)
    }

    /// Returns the MB/s at which a backlog is copied. The process is suspended while that is written, so it stays warm.
    async fn copy_backlog(&self, megabytes: u32) -> BenchResult<f64> {
        let records = u64::from(megabytes) * 1_000_000 / KIB as u64;
        let expected = self.readable_records().await? + records;
        // The measurement must not pay for the writeback of earlier data.
        rustix::fs::sync();
        signal(self.process.pid, Signal::STOP)?;
        self.produce(records, None).await?;
        rustix::fs::sync();
        let started = Instant::now();
        signal(self.process.pid, Signal::CONT)?;
        while self.readable_records().await? < expected {
            if started.elapsed() > TIMEOUT {
                return Err(format!("{} has not copied the backlog within {} s", self.name, TIMEOUT.as_secs()).into());
            }
            tokio::time::sleep(POLL_INTERVAL).await;
        }
        Ok(f64::from(megabytes) / started.elapsed().as_secs_f64())
    }

    /// Returns the p50 and p99 of the milliseconds from a record's timestamp until a consumer of the copy has it.
    async fn measure_lag(&self, seconds: f64) -> BenchResult<[f64; 2]> {
        let rate = f64::from(RECORDS_PER_SECOND);
        let paced = ProducerSettings { rate: Some(rate), pre_encoded: false, ..producers(1, KIB, 16 * KIB, Acks::All) };
        let (records, mut consumer) = ((seconds * rate) as usize, Consumer::new(&self.destination));
        consumer.assign(&self.partitions, StartOffset::Latest).await?;
        rustix::fs::sync();
        let consume = async {
            let mut lags_ms = Vec::with_capacity(records);
            while lags_ms.len() < records {
                let record = consumer.next(TIMEOUT).await?;
                let record = record.ok_or_else(|| format!("{} has not copied every record", self.name))?;
                lags_ms.push(now_ms() - record.timestamp_ms);
            }
            BenchResult::Ok(lags_ms)
        };
        let ((), mut lags_ms) = tokio::try_join!(self.produce(records as u64, Some(paced)), consume)?;
        lags_ms.sort_unstable();
        Ok([50, 99].map(|percent| lags_ms[records * percent / 100] as f64))
    }
}

fn print_results(copiers: &[Copier; 2], rounds: &[Vec<Round>; 2]) {
    let spread = |rounds: &[Round], value: fn(&Round) -> f64| Spread::of(&rounds.iter().map(value).collect::<Vec<_>>());
    let mebibytes = |bytes: u64| bytes as f64 / f64::from(1 << 20);
    println!("| Copier | Backlog, MB/s | Lag p50, ms | Lag p99, ms | Peak resident MiB | Peak anonymous MiB |");
    println!("|---|---|---|---|---|---|");
    for (copier, rounds) in copiers.iter().zip(rounds) {
        let values: [fn(&Round) -> f64; 3] = [|one| one.mb_per_second, |one| one.p50_ms, |one| one.p99_ms];
        let (cells, peak) = (values.map(|value| spread(rounds, value).to_string()), copier.memory.peak());
        let memory = [peak.total, peak.anonymous].map(|bytes| format_number(mebibytes(bytes)));
        println!("| {} | {} | {} |", copier.name, cells.join(" | "), memory.join(" | "));
    }
    let [ottla, mirror_maker] = rounds;
    let ratios = ottla.iter().zip(mirror_maker).map(|(ours, theirs)| ours.mb_per_second / theirs.mb_per_second);
    let (speedup, p99) = (Spread::of(&ratios.collect::<Vec<_>>()), spread(ottla, |one| one.p99_ms));
    let resident = mebibytes(copiers[0].memory.peak().total);
    let verdicts = [
        ("MB/s, ottla ÷ mirror-maker", speedup.to_string(), format!("≥ {SPEEDUP_MIN}"), speedup.median >= SPEEDUP_MIN),
        ("lag p99 ms, ottla", p99.to_string(), format!("< {P99_MAX_MS}"), p99.median < P99_MAX_MS),
        ("resident MiB, ottla", format_number(resident), format!("≤ {MEMORY_LIMIT_MIB}"), resident <= MEMORY_LIMIT_MIB),
    ]
    .map(|(metric, measured, target, is_met)| Verdict {
        workload: "mirror",
        metric: metric.to_owned(),
        target,
        measured,
        is_met,
    });
    print!("\n{}", report::format_verdicts(&verdicts));
}
