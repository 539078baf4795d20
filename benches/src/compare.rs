//! Runs the comparison in rounds. The order of the contenders (the systems under test) rotates each round.

use std::collections::BTreeSet;
use std::fs;
use std::io::Write as _;
use std::path::{Path, PathBuf};
use std::time::{Duration, Instant};

use crate::contender::{self, Contender};
use crate::drivers::{self, Tool};
use crate::flame::FlameGraph;
use crate::machine::Machine;
use crate::metrics::ResultTable;
use crate::report::{self, Report, RunInfo};
use crate::round::{ContenderRunner, RunOutput, StartMode};
use crate::usage::now_seconds;
use crate::workloads::{self, Benchmark, Group, Kind};
use crate::{BenchResult, cargo_build, fd_limit, flame, performance_targets};

/// The maximum size of a file that is written and deleted twice before the first round, to fault in memory pages. On a
/// fresh VM, the first access to a page is many times slower than later ones, which would penalize the system that is
/// measured first.
const PREFAULT_BYTES_MAX: u64 = 1 << 30;
/// The file described at `PREFAULT_BYTES_MAX` is also limited to the machine's memory size divided by this.
const PREFAULT_MEMORY_DIVISOR: u64 = 4;
/// Default measurement time per workload.
const DEFAULT_SECONDS: f64 = 2.0;
/// Default measurement time per workload when only the `defaults` workload group runs.
const DEFAULTS_GROUP_SECONDS: f64 = 1.5;
/// Maximum warm-up time per contender and workload.
const WARM_UP_MAX: Duration = Duration::from_secs(30);
const WARM_UP_TYPICAL: Duration = Duration::from_secs(7);

/// Options of a comparison run.
pub(crate) struct Options {
    pub(crate) rounds: usize,
    /// Measurement time per workload, if specified.
    pub(crate) seconds: Option<f64>,
    /// The systems to compare. An empty list selects the default ones.
    pub(crate) contenders: Vec<Contender>,
    /// Workload groups or name substrings to run. Empty selects the core workloads.
    pub(crate) filters: Vec<String>,
    pub(crate) all: bool,
    /// Whether the contenders are restarted for each round.
    pub(crate) is_cold: bool,
    /// OpenMessaging Benchmark workload files to run.
    pub(crate) files: Vec<PathBuf>,
    /// Whether Ottla is profiled in the first round, to draw flame graphs.
    pub(crate) flame: bool,
    /// The Ottla binary to use instead of building this tree.
    pub(crate) broker: Option<PathBuf>,
    /// Output directory for the report.
    pub(crate) out: PathBuf,
}

impl Options {
    /// Whether only the `defaults` workload group runs. Such a run is meant to be repeated after each change to the
    /// broker, so it is kept to about eight minutes for three rounds: measurements are shorter, Ottla runs only with
    /// its default durability, and only systems with a JIT compiler are warmed up until their performance is steady.
    fn is_defaults_only(&self) -> bool {
        self.filters == [Group::Defaults.name()] && self.files.is_empty()
    }

    /// In the `durable` group, a warm-up would hide the creation of Ottla's journal from the first round.
    fn warms_only_kafka(&self) -> bool {
        self.is_defaults_only() || self.filters == [Group::Durable.name()]
    }

    fn seconds(&self) -> f64 {
        self.seconds.unwrap_or(if self.is_defaults_only() { DEFAULTS_GROUP_SECONDS } else { DEFAULT_SECONDS })
    }

    fn contenders(&self) -> Vec<Contender> {
        if !self.contenders.is_empty() {
            self.contenders.clone()
        } else if self.is_defaults_only() {
            vec![Contender::Ottla, Contender::Kafka, Contender::Baseline]
        } else {
            let mut contenders =
                vec![Contender::Ottla, Contender::OttlaKafkaMode, Contender::Kafka, Contender::Baseline];
            if self.all || self.filters.iter().any(|filter| filter == Group::Durable.name()) {
                contenders.extend([Contender::KafkaFlush, Contender::Sink]);
            }
            contenders
        }
    }

    fn start_mode(&self, contender: Contender) -> StartMode {
        if self.is_cold {
            StartMode::Cold
        } else if self.warms_only_kafka() && !contender.is_kafka() {
            StartMode::KeptRunning
        } else {
            StartMode::Warm(WARM_UP_MAX)
        }
    }

    fn benchmarks(&self) -> BenchResult<Vec<Benchmark>> {
        let is_wanted = |benchmark: &Benchmark| match &self.filters[..] {
            [] => self.all || (benchmark.is_core && self.files.is_empty()),
            filters => filters.iter().any(|filter| benchmark.matches(filter)),
        };
        let mut benchmarks: Vec<Benchmark> =
            workloads::benchmarks(self.seconds()).into_iter().filter(is_wanted).collect();
        for file in &self.files {
            benchmarks.push(workloads::from_file(file, self.seconds)?);
        }
        match benchmarks[..] {
            [] => {
                Err(format!("no workload matches {}; run `list` to see the workloads", self.filters.join(" or "))
                    .into())
            }
            _ => Ok(benchmarks),
        }
    }
}

/// Runs all rounds, rewriting the report after each, and prints the targets that were missed.
///
/// # Errors
/// Setup errors abort the run. Failed measurements are returned as an error after the last round.
pub(crate) async fn compare(options: &Options) -> BenchResult<()> {
    let benchmarks = options.benchmarks()?;
    let rounds = options.rounds;
    if options.flame {
        flame::check_tools_installed()?;
    }
    let ottla = prepare(options, &benchmarks)?;
    fs::create_dir_all(&options.out)?;
    let scratch = tempfile::tempdir_in(&options.out)?;
    eprintln!("estimated duration: {:.0} minutes", (estimate(options, &benchmarks).as_secs_f64() / 60.0).ceil());
    let mut report = Report {
        run_info: RunInfo {
            machine: describe_machine(scratch.path())?,
            rounds,
            seconds: options.seconds(),
            taken_at_seconds: now_seconds(),
            has_symbols: options.flame,
            is_cold: options.is_cold,
            warms_only_kafka: options.warms_only_kafka(),
        },
        table: ResultTable::default(),
        flames: Vec::new(),
    };
    let started = Instant::now();
    let runners = options.contenders().into_iter().map(|contender| {
        ContenderRunner::new(contender, options.start_mode(contender), scratch.path(), &ottla, &benchmarks)
    });
    let mut runners: Vec<ContenderRunner<'_>> = runners.collect();
    for round in 0..rounds {
        for runner in &mut runners {
            let contender = runner.contender;
            eprintln!("round {} of {rounds}: {}", round + 1, contender.name());
            let flame = options.flame && round == 0;
            runner.run_round(flame, &mut |workload, outcome| report.record(round, contender, workload, outcome)).await;
        }
        runners.rotate_left(1);
        report::write(&options.out, &report)?;
        eprintln!(
            "{:.0} s elapsed; report: {}",
            started.elapsed().as_secs_f64(),
            options.out.join("report.md").display()
        );
    }
    print!("{}", report::format_verdicts(&performance_targets::evaluate(&report.table)));
    for (workload, reason) in report.table.not_measured() {
        println!("NOT MEASURED {workload}: {reason}");
    }
    match report.table.failures() {
        [] => Ok(()),
        failures => Err(format!("some measurements failed:\n{}", failures.join("\n")).into()),
    }
}

impl Report {
    fn record(&mut self, round: usize, contender: Contender, workload: &str, outcome: RunOutput) {
        match outcome {
            RunOutput::Measurements(measurements) => {
                eprintln!("  {workload}: {}", report::progress_line(&measurements));
                self.table.add(round, workload, contender, &measurements);
            }
            RunOutput::Flame(FlameGraph { svg }) => self.flames.push((workload.to_owned(), contender, svg)),
            RunOutput::NotMeasured(reason) => {
                eprintln!("  NOT MEASURED {workload}: {reason}");
                self.table.add_not_measured(workload, reason);
            }
            RunOutput::Failed(error) => {
                eprintln!("  FAILED {workload}: {error}");
                self.table.add_failure(round, contender, &format!("{workload}: {error}"));
            }
        }
    }
}

/// Builds or downloads the systems under test and the third-party clients. Returns the path of the Ottla binary.
fn prepare(options: &Options, benchmarks: &[Benchmark]) -> BenchResult<PathBuf> {
    let required_fds = benchmarks.iter().map(Benchmark::required_fds).max().unwrap_or(0);
    if let Some(advice) = fd_limit::raise(required_fds) {
        eprintln!("{advice}");
    }
    let ottla = options.broker.clone().map_or_else(|| cargo_build::build(options.flame), Ok)?;
    if options.contenders().into_iter().any(Contender::is_kafka) {
        cargo_build::fetch_kafka()?;
    }
    if options.contenders().contains(&Contender::Nisshi) {
        contender::prepare_nisshi()?;
    }
    let tools = benchmarks.iter().filter_map(|benchmark| match &benchmark.kind {
        Kind::Driver(drive) => Some(drive.tool),
        _ => None,
    });
    drivers::prepare(&tools.collect::<Vec<Tool>>())?;
    Ok(ottla)
}

/// Estimates the duration of all rounds.
fn estimate(options: &Options, benchmarks: &[Benchmark]) -> Duration {
    let (mut once, mut round) = (Duration::ZERO, Duration::ZERO);
    let contenders: BTreeSet<Contender> = options.contenders().into_iter().collect();
    for contender in contenders {
        let benchmarks = benchmarks.iter().filter(|benchmark| benchmark.applies_to(contender));
        let restarts = benchmarks.clone().filter(|benchmark| benchmark.needs_restart).count() as u32;
        round += contender.estimate() * restarts + benchmarks.clone().map(Benchmark::estimate).sum::<Duration>();
        match options.start_mode(contender) {
            StartMode::Cold => round += contender.estimate(),
            StartMode::KeptRunning => once += contender.estimate(),
            StartMode::Warm(_) => {
                let warmed = benchmarks.filter(|benchmark| !benchmark.needs_restart);
                once += contender.estimate() + WARM_UP_TYPICAL * warmed.count() as u32;
            }
        }
    }
    once + round * options.rounds as u32
}

/// Describes the machine and measures the cost of first access to its memory.
fn describe_machine(scratch: &Path) -> BenchResult<Machine> {
    let mut machine = Machine::describe(scratch);
    let bytes = PREFAULT_BYTES_MAX.min(machine.memory_bytes / PREFAULT_MEMORY_DIVISOR);
    machine.memory.first_touch_mb_per_second = touch_pages(scratch, bytes)?;
    machine.memory.second_touch_mb_per_second = touch_pages(scratch, bytes)?;
    Ok(machine)
}

/// Makes the page cache touch `bytes` of memory, by writing and deleting a file of that size. Returns the write rate in
/// MB/s.
fn touch_pages(directory: &Path, bytes: u64) -> BenchResult<f64> {
    let path = directory.join("throw-away");
    let mut file = fs::File::create(&path)?;
    let block = vec![1; 1 << 20];
    let started = Instant::now();
    for _ in 0..bytes >> 20 {
        file.write_all(&block)?;
    }
    let seconds = started.elapsed().as_secs_f64();
    drop(file);
    fs::remove_file(path)?;
    Ok((bytes >> 20 << 20) as f64 / 1e6 / seconds)
}

#[cfg(test)]
mod tests {
    use super::*;

    fn options(filters: &[&str]) -> Options {
        Options {
            rounds: 5,
            seconds: None,
            contenders: Vec::new(),
            filters: filters.iter().map(|filter| (*filter).to_owned()).collect(),
            all: false,
            is_cold: false,
            files: Vec::new(),
            flame: false,
            broker: None,
            out: PathBuf::new(),
        }
    }

    #[test]
    fn default_workloads_take_at_most_half_an_hour() {
        let options = options(&[]);
        let benchmarks = options.benchmarks().unwrap();
        assert!(benchmarks.iter().all(|benchmark| benchmark.is_core));
        let estimate = estimate(&options, &benchmarks);
        assert!((600..=1700).contains(&estimate.as_secs()), "{estimate:?}");
    }

    #[test]
    fn tls_workloads_take_at_most_15_minutes() {
        let options = options(&["tls"]);
        let benchmarks = options.benchmarks().unwrap();
        assert!(benchmarks.iter().all(|benchmark| benchmark.group == workloads::Group::Tls));
        let estimate = estimate(&options, &benchmarks);
        assert!((60..=900).contains(&estimate.as_secs()), "{estimate:?}");
    }

    #[test]
    fn defaults_group_takes_about_8_minutes_beside_a_warm_kafka() {
        let options = Options { rounds: 3, ..options(&["defaults"]) };
        assert_eq!(options.start_mode(Contender::Kafka), StartMode::Warm(WARM_UP_MAX));
        let estimate = estimate(&options, &options.benchmarks().unwrap());
        assert!((420..=510).contains(&estimate.as_secs()), "{estimate:?}");
    }

    #[test]
    fn arguments_override_the_presets_of_the_defaults_group() {
        let contenders = vec![Contender::OttlaKafkaMode];
        let options = Options { seconds: Some(4.0), contenders, ..options(&["defaults"]) };
        assert_eq!((options.seconds(), options.contenders()), (4.0, vec![Contender::OttlaKafkaMode]));
    }

    #[test]
    fn unknown_workload_name_is_an_error() {
        let error = options(&["no such thing"]).benchmarks().err().unwrap().to_string();
        assert!(error.contains("no such thing") && error.contains("list"), "{error}");
    }
}
