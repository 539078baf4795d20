//! Runs seeds, each in its own real process, because a simulation takes over the process.

use std::ops::Range;
use std::process::{Command, ExitCode, Output, Stdio};
use std::sync::Mutex;
use std::time::{Duration, Instant};

use rustix::process::{Resource, Rlimit, setrlimit};
use rustix::time::{ClockId, clock_gettime};

use crate::Summary;

const USAGE: &str = "usage: simulation --seed SEED [--log LEVEL | --quiet]
       simulation --seeds FIRST..END [--seconds LIMIT] [--jobs COUNT] [--first-failure] [--replay]";
/// Selects one of the bugs in a build of `cargo xtask mutants simulated`.
const MUTANT_VARIABLE: &str = "SIMULATED_MUTANT";
/// Makes the C library's allocator keep its memory, in huge pages, because each of its system calls is trapped.
const ALLOCATOR_TUNING: &str = "glibc.malloc.hugetlb=1:glibc.malloc.tcache_count=200:glibc.malloc.mxfast=0:\
                                glibc.malloc.top_pad=67108864:glibc.malloc.mmap_threshold=33554432";
/// Ends a run in which a thread loops without a system call.
const PROCESSOR_LIMIT_S: u64 = 900;
/// The start of the line by which a seed reports success. Its simulated and its processor time follow, in seconds.
pub const PASSED: &str = "passed:";
/// Takes its place if the faults have destroyed every replica after all, so that the final checks were impossible.
pub const ABANDONED: &str = "abandoned:";
/// The start of the line that a mutant prints where it would change what the code does.
pub const REACHED: &str = "mutant reached: ";

/// The names and values of environment variables.
pub type Environment<'text> = [(&'text str, &'text str)];

#[derive(Clone, Debug)]
struct Options {
    seeds: Range<u64>,
    /// The nodes' log level, if the trace is printed.
    log_level: Option<String>,
    /// Whether this process runs the first seed itself.
    is_child: bool,
    /// After this time, no further seed starts.
    time_limit: Duration,
    jobs: usize,
    stops_at_failure: bool,
    /// Whether the first seed runs twice, to check that it takes the same course.
    replays: bool,
}

impl Options {
    fn parse(arguments: &[String]) -> Result<Options, &'static str> {
        let jobs = std::thread::available_parallelism().map_or(1, usize::from);
        let mut options = Options {
            seeds: 0..0,
            log_level: None,
            is_child: false,
            time_limit: Duration::MAX,
            jobs,
            stops_at_failure: false,
            replays: false,
        };
        let number = |text: &str| text.parse::<u64>().map_err(|_| USAGE);
        let mut arguments = arguments.iter().map(String::as_str);
        while let Some(flag) = arguments.next() {
            let mut value = || arguments.next().ok_or(USAGE);
            match flag {
                "--seed" => {
                    let seed = number(value()?)?;
                    (options.seeds, options.log_level) = (seed..seed.saturating_add(1), Some("info".to_owned()));
                }
                "--seeds" => {
                    let (first, end) = value()?.split_once("..").ok_or(USAGE)?;
                    options.seeds = number(first)?..if end.is_empty() { u64::MAX } else { number(end)? };
                }
                "--log" => options.log_level = Some(value()?.to_owned()),
                "--quiet" => options.log_level = None,
                "--seconds" => options.time_limit = Duration::from_secs(number(value()?)?),
                "--jobs" => options.jobs = number(value()?)?.max(1) as usize,
                "--first-failure" => options.stops_at_failure = true,
                "--replay" => options.replays = true,
                "--child" => options.is_child = true,
                _ => return Err(USAGE),
            }
        }
        if options.seeds.is_empty() { Err(USAGE) } else { Ok(options) }
    }
}

#[derive(Default)]
struct Progress {
    started: u64,
    passed: u64,
    abandoned: u64,
    failed: Vec<u64>,
    simulated_s: f64,
    processor_s: f64,
}

/// The `main` function of a simulation. `simulate` gets a seed, and a log level if it is to print a trace. It calls
/// [`run`](crate::run), and returns [`PASSED`] or [`ABANDONED`] with the summary. Simulated processes see only `environment`.
pub fn main(
    arguments: impl Iterator<Item = String>,
    environment: &Environment<'_>,
    simulate: impl FnOnce(u64, Option<&str>) -> (&'static str, Summary),
) -> ExitCode {
    let options = match Options::parse(&arguments.collect::<Vec<_>>()) {
        Ok(options) if options.is_child => options,
        Ok(options) => return run(&options, environment),
        Err(usage) => {
            eprintln!("{usage}");
            return ExitCode::from(2);
        }
    };
    let _ = setrlimit(Resource::Cpu, Rlimit { current: Some(PROCESSOR_LIMIT_S), maximum: Some(PROCESSOR_LIMIT_S) });
    let (outcome, summary) = simulate(options.seeds.start, options.log_level.as_deref());
    let used = clock_gettime(ClockId::ProcessCPUTime);
    let (simulated_s, processor_s) = (summary.elapsed.as_secs(), used.tv_sec as f64 + used.tv_nsec as f64 / 1e9);
    let (calls, fingerprint) = (summary.call_count, summary.fingerprint);
    println!(
        "{outcome} {simulated_s} s simulated in {processor_s:.2} s; {calls} system calls, fingerprint {fingerprint:016x}"
    );
    ExitCode::SUCCESS
}

fn run(options: &Options, environment: &Environment<'_>) -> ExitCode {
    if let Some(level) = &options.log_level {
        let status = child(options.seeds.start, environment).args(["--log", level]).status();
        return if status.is_ok_and(|status| status.success()) { ExitCode::SUCCESS } else { ExitCode::FAILURE };
    }
    let (started, progress) = (Instant::now(), Mutex::default());
    std::thread::scope(|scope| {
        for _ in 0..options.jobs {
            scope.spawn(|| work(options, environment, started, &progress));
        }
    });
    let Progress { passed, abandoned, failed, simulated_s, processor_s, .. } =
        progress.into_inner().expect("no worker panics");
    let (minutes, speed) = (simulated_s / 60.0, simulated_s / processor_s.max(f64::MIN_POSITIVE));
    println!(
        "{passed} seeds passed, {abandoned} abandoned: {minutes:.0} cluster-minutes in {processor_s:.0} CPU-seconds, \
         {speed:.0} per CPU-minute"
    );
    let Some(first) = failed.iter().min() else { return ExitCode::SUCCESS };
    // Another build can take another course with the same seed.
    let program = std::env::args().next().unwrap_or_default();
    println!("{} seeds failed; `{program} --seed {first}` replays the first with a trace", failed.len());
    ExitCode::FAILURE
}

fn work(options: &Options, environment: &Environment<'_>, started: Instant, progress: &Mutex<Progress>) {
    let lock = || progress.lock().expect("no worker panics");
    loop {
        let seed = {
            let mut progress = lock();
            let seed = options.seeds.start + progress.started;
            let has_failed = options.stops_at_failure && !progress.failed.is_empty();
            if has_failed || seed >= options.seeds.end || started.elapsed() >= options.time_limit {
                return;
            }
            progress.started += 1;
            seed
        };
        let run_seed = || child(seed, environment).arg("--quiet").output().expect("cannot start a seed");
        let output = run_seed();
        if options.replays && seed == options.seeds.start && fingerprint(&output) != fingerprint(&run_seed()) {
            println!("seed {seed} FAILED: it took another course when it ran again");
            lock().failed.push(seed);
            continue;
        }
        let text = String::from_utf8_lossy(&[output.stdout, output.stderr].concat()).trim().to_owned();
        let (reached, lines): (Vec<_>, Vec<_>) = text.lines().partition(|line| line.starts_with(REACHED));
        let (text, mut progress) = (lines.join("\n"), lock());
        reached.iter().for_each(|line| println!("{line}"));
        let times = text.strip_prefix(PASSED).or(text.strip_prefix(ABANDONED)).filter(|_| output.status.success());
        let mut times = times.into_iter().flat_map(str::split_whitespace).filter_map(|word| word.parse::<f64>().ok());
        if let (Some(simulated_s), Some(processor_s)) = (times.next(), times.next()) {
            println!("seed {seed} {text}");
            *if text.starts_with(PASSED) { &mut progress.passed } else { &mut progress.abandoned } += 1;
            progress.simulated_s += simulated_s;
            progress.processor_s += processor_s;
        } else {
            println!("seed {seed} {}", if text.is_empty() { format!("FAILED with {}", output.status) } else { text });
            progress.failed.push(seed);
        }
    }
}

/// The last word of a seed that has passed is the hash of all its system calls.
fn fingerprint(output: &Output) -> Option<&[u8]> {
    output.stdout.rsplit(|byte| *byte == b' ').next()
}

/// All simulated processes see the child's environment, so it has only what the run needs.
fn child(seed: u64, environment: &Environment<'_>) -> Command {
    // Unlike the program's path, this stays the same program if a build replaces it during a campaign.
    let mut command = Command::new("/proc/self/exe");
    command.env_clear().envs(std::env::var_os(MUTANT_VARIABLE).map(|name| (MUTANT_VARIABLE, name)));
    command.env("GLIBC_TUNABLES", ALLOCATOR_TUNING);
    command.envs(environment.iter().copied()).stdin(Stdio::null()).args(["--child", "--seed", &seed.to_string()]);
    command
}
