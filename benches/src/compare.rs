//! Runs the comparison in rounds, rotating the order of the contenders each round.

use std::collections::BTreeSet;
use std::fs;
use std::io::Write as _;
use std::path::{Path, PathBuf};
use std::time::{Duration, Instant};

use crate::contender::{self, Contender};
use crate::drivers::{self, Tool};
use crate::flame::Flame;
use crate::measure::Table;
use crate::report::{self, Report, Setting};
use crate::round::{Condition, Player, Taken};
use crate::tree::{self, Machine};
use crate::usage::now_seconds;
use crate::workloads::{self, Kind, Row};
use crate::{Outcome, bars, descriptors, flame};

/// Bytes written and deleted twice before the first round. On a fresh VM, the first access to a page is many times
/// slower than later ones, which would penalize the first contender.
const THROW_AWAY_BYTES_MAX: u64 = 1 << 30;
/// Limits the throwaway file to this fraction (1/N) of memory.
const THROW_AWAY_PART: u64 = 4;
/// Default measurement time per workload.
const SECONDS: f64 = 2.0;
/// Maximum warm-up time per contender and workload.
const WARM_UP_MAX: Duration = Duration::from_secs(30);
const WARM_UP_USUAL: Duration = Duration::from_secs(7);

/// Options of a comparison run.
pub(crate) struct Options {
    pub(crate) rounds: usize,
    /// Measurement time per workload, if specified.
    pub(crate) seconds: Option<f64>,
    pub(crate) contenders: Vec<Contender>,
    /// Workload groups or name substrings to run. Empty selects the core workloads.
    pub(crate) only: Vec<String>,
    pub(crate) all: bool,
    /// Whether the contenders are restarted for each round.
    pub(crate) is_cold: bool,
    /// Workload files.
    pub(crate) files: Vec<PathBuf>,
    /// Whether stacks are sampled in the first round.
    pub(crate) flame: bool,
    /// The Ottla binary to use instead of building this tree.
    pub(crate) broker: Option<PathBuf>,
    /// Output directory for the report.
    pub(crate) out: PathBuf,
}

impl Options {
    fn seconds(&self) -> f64 {
        self.seconds.unwrap_or(SECONDS)
    }

    fn condition(&self) -> Condition {
        if self.is_cold { Condition::Cold } else { Condition::Warm(WARM_UP_MAX) }
    }

    fn rows(&self) -> Outcome<Vec<Row>> {
        let is_wanted = |row: &Row| match &self.only[..] {
            [] => self.all || (row.is_core && self.files.is_empty()),
            words => words.iter().any(|word| row.is_meant(word)),
        };
        let mut rows: Vec<Row> = workloads::rows(self.seconds()).into_iter().filter(is_wanted).collect();
        for file in &self.files {
            rows.push(workloads::from_file(file, self.seconds)?);
        }
        match rows[..] {
            [] => Err(format!("no workload is called {}; `list` names them", self.only.join(" or ")).into()),
            _ => Ok(rows),
        }
    }
}

/// Runs all rounds, rewriting the report after each, and prints the targets that were missed.
///
/// # Errors
/// Setup errors abort the run. Failed measurements are returned as an error after the last round.
pub(crate) async fn compare(options: &Options) -> Outcome<()> {
    let rows = options.rows()?;
    let rounds = options.rounds;
    if options.flame {
        flame::check()?;
    }
    let ottla = prepare(options, &rows)?;
    fs::create_dir_all(&options.out)?;
    let scratch = tempfile::tempdir_in(&options.out)?;
    eprintln!("about {:.0} minutes", (estimate(options, &rows).as_secs_f64() / 60.0).ceil());
    let mut report = Report {
        setting: Setting {
            machine: describe(scratch.path())?,
            rounds,
            seconds: options.seconds(),
            taken_at_seconds: now_seconds(),
            has_symbols: options.flame,
            is_cold: options.is_cold,
        },
        table: Table::default(),
        flames: Vec::new(),
    };
    let begun = Instant::now();
    let places = (scratch.path(), ottla.as_path());
    let players = options.contenders.iter().map(|who| Player::new(*who, options.condition(), places, &rows));
    let mut players: Vec<Player<'_>> = players.collect();
    for round in 0..rounds {
        for player in &mut players {
            let contender = player.contender;
            eprintln!("round {} of {rounds}: {}", round + 1, contender.name());
            let flame = options.flame && round == 0;
            player.play(flame, &mut |workload, taken| report.take(round, contender, workload, taken)).await;
        }
        players.rotate_left(1);
        report::write(&options.out, &report)?;
        eprintln!("{:.0} s so far; {}", begun.elapsed().as_secs_f64(), options.out.join("report.md").display());
    }
    print!("{}", report::verdicts(&bars::judge(&report.table)));
    match report.table.failures() {
        [] => Ok(()),
        failures => Err(format!("not everything was measured:\n{}", failures.join("\n")).into()),
    }
}

impl Report {
    fn take(&mut self, round: usize, contender: Contender, workload: &str, taken: Taken) {
        match taken {
            Taken::Numbers(numbers) => {
                eprintln!("  {workload}: {}", report::line(&numbers));
                self.table.add(round, workload, contender, &numbers);
            }
            Taken::Flame(Flame { svg }) => self.flames.push((workload.to_owned(), contender, svg)),
            Taken::Failed(error) => {
                eprintln!("  FAILED {workload}: {error}");
                self.table.fail(round, contender, &format!("{workload}: {error}"));
            }
        }
    }
}

/// Builds or downloads the contenders and drivers. Returns the path of the Ottla binary.
fn prepare(options: &Options, rows: &[Row]) -> Outcome<PathBuf> {
    let wanted = rows.iter().map(Row::descriptors).max().unwrap_or(0);
    if let Some(advice) = descriptors::raise(wanted) {
        eprintln!("{advice}");
    }
    let ottla = options.broker.clone().map_or_else(|| tree::build(options.flame), Ok)?;
    if options.contenders.iter().any(|contender| contender.is_kafka()) {
        tree::fetch_kafka()?;
    }
    if options.contenders.contains(&Contender::Nisshi) {
        contender::prepare_nisshi()?;
    }
    let tools = rows.iter().filter_map(|row| match &row.kind {
        Kind::Drive(drive) => Some(drive.tool),
        _ => None,
    });
    drivers::prepare(&tools.collect::<Vec<Tool>>())?;
    Ok(ottla)
}

/// Estimates the duration of all rounds.
fn estimate(options: &Options, rows: &[Row]) -> Duration {
    let (mut once, mut round) = (Duration::ZERO, Duration::ZERO);
    let contenders: BTreeSet<Contender> = options.contenders.iter().copied().collect();
    for contender in contenders {
        let rows = rows.iter().filter(|row| row.is_for(contender));
        let starts = rows.clone().filter(|row| row.is_fresh).count() as u32;
        round += contender.estimate() * starts + rows.clone().map(Row::estimate).sum::<Duration>();
        if options.is_cold {
            round += contender.estimate();
        } else {
            let warmed = rows.filter(|row| !row.is_fresh);
            once += contender.estimate() + WARM_UP_USUAL * warmed.count() as u32;
        }
    }
    once + round * options.rounds as u32
}

/// Describes the machine and measures the cost of first access to its memory.
fn describe(scratch: &Path) -> Outcome<Machine> {
    let mut machine = Machine::describe(scratch);
    let bytes = THROW_AWAY_BYTES_MAX.min(machine.memory_bytes / THROW_AWAY_PART);
    machine.memory.first_touch_mb_per_second = touch_pages(scratch, bytes)?;
    machine.memory.again_mb_per_second = touch_pages(scratch, bytes)?;
    Ok(machine)
}

/// Writes and deletes a file of `bytes` bytes. Returns the write rate in MB/s.
fn touch_pages(directory: &Path, bytes: u64) -> Outcome<f64> {
    let path = directory.join("throw-away");
    let mut file = fs::File::create(&path)?;
    let block = vec![1; 1 << 20];
    let begun = Instant::now();
    for _ in 0..bytes >> 20 {
        file.write_all(&block)?;
    }
    let seconds = begun.elapsed().as_secs_f64();
    drop(file);
    fs::remove_file(path)?;
    Ok((bytes >> 20 << 20) as f64 / 1e6 / seconds)
}

#[cfg(test)]
mod tests {
    use super::*;

    fn options(only: &[&str]) -> Options {
        Options {
            rounds: 5,
            seconds: None,
            contenders: vec![Contender::Ottla, Contender::OttlaKafkaMode, Contender::Kafka, Contender::Limit],
            only: only.iter().map(|word| (*word).to_owned()).collect(),
            all: false,
            is_cold: false,
            files: Vec::new(),
            flame: false,
            broker: None,
            out: PathBuf::new(),
        }
    }

    #[test]
    fn what_runs_unasked_takes_at_most_half_an_hour() {
        let options = options(&[]);
        let rows = options.rows().unwrap();
        assert!(rows.iter().all(|row| row.is_core));
        let estimate = estimate(&options, &rows);
        assert!((600..=1700).contains(&estimate.as_secs()), "{estimate:?}");
    }

    #[test]
    fn what_is_measured_over_tls_is_over_in_a_quarter_of_an_hour() {
        let options = options(&["tls"]);
        let rows = options.rows().unwrap();
        assert!(rows.iter().all(|row| row.group == workloads::Group::Tls));
        let estimate = estimate(&options, &rows);
        assert!((60..=900).contains(&estimate.as_secs()), "{estimate:?}");
    }

    #[test]
    fn a_word_that_means_nothing_is_told() {
        let refused = options(&["no such thing"]).rows().err().unwrap().to_string();
        assert!(refused.contains("no such thing") && refused.contains("list"), "{refused}");
    }
}
