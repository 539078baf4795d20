//! Selects the seeds of randomized tests from the environment, and runs the state machines' simulations over them.

use std::fmt::Debug;
use std::iter::Sum;

const THREADS: u64 = 2;

/// Parses a numeric environment variable, if it is set.
pub fn env_number(name: &str) -> Option<u64> {
    std::env::var(name).ok().map(|text| text.parse().unwrap_or_else(|_| panic!("{name} is not a number: {text}")))
}

/// Names a simulation's environment variables and test target.
pub struct Simulation {
    /// The prefix of the simulation's environment variables: `{env_prefix}_SEED` runs only that seed, and
    /// `{env_prefix}_RUNS` sets the number of seeds.
    pub env_prefix: &'static str,
    pub test: &'static str,
    /// The number of seeds to run by default.
    pub runs: u64,
}

/// Prints the command that reproduces a failure if dropped during a panic.
struct ReproduceHint<'a>(&'a Simulation, u64);

impl Drop for ReproduceHint<'_> {
    fn drop(&mut self) {
        if std::thread::panicking() {
            let ReproduceHint(Simulation { env_prefix, test, .. }, seed) = self;
            let package = std::env::var("CARGO_PKG_NAME").map_or("--workspace".to_owned(), |name| format!("-p {name}"));
            eprintln!("reproduce: {env_prefix}_SEED={seed} cargo test {package} --test {test}");
        }
    }
}

impl Simulation {
    /// Calls `run` with each seed and returns the outcomes. If the environment selects a single seed, prints its
    /// outcome and returns an empty list.
    pub fn outcomes<O: Debug + Send>(&self, run: impl Fn(u64) -> O + Sync) -> Vec<O> {
        let run = |seed| {
            let _hint = ReproduceHint(self, seed);
            run(seed)
        };
        if let Some(seed) = self.env_number("SEED") {
            println!("{:?}", run(seed));
            return Vec::new();
        }
        let runs = self.env_number("RUNS").unwrap_or(self.runs);
        std::thread::scope(|scope| {
            let threads = (0..THREADS).map(|thread| {
                let seeds = (0..runs).filter(move |seed| seed % THREADS == thread);
                scope.spawn(move || seeds.map(run).collect::<Vec<_>>())
            });
            let threads: Vec<_> = threads.collect();
            let joined = threads.into_iter().map(|thread| thread.join());
            joined.flat_map(|result| result.unwrap_or_else(|panic| std::panic::resume_unwind(panic))).collect()
        })
    }

    fn env_number(&self, suffix: &str) -> Option<u64> {
        env_number(&format!("{}_{suffix}", self.env_prefix))
    }
}

/// Declares a struct of `u64` event counts that can be summed over schedules.
#[macro_export]
macro_rules! event_counts {
    ($name:ident { $($(#[$doc:meta])* $field:ident),+ $(,)? }) => {
        /// Event counts, used to check the simulation's coverage.
        #[derive(Debug, Default, PartialEq, Eq)]
        pub(crate) struct $name {
            $($(#[$doc])* pub(crate) $field: u64,)+
        }

        impl std::iter::Sum for $name {
            fn sum<I: Iterator<Item = $name>>(outcomes: I) -> $name {
                outcomes.fold($name::default(), |total, next| $name { $($field: total.$field + next.$field,)+ })
            }
        }
    };
}

/// Runs the simulation's schedules. Returns the summed event counts and the number of schedules, which callers use to
/// check that the scenarios under test occurred often enough. Returns `None` if environment variables selected too few
/// schedules for that check.
pub fn run_schedules<O: Debug + Send + Sum>(
    simulation: &Simulation,
    run: impl Fn(u64) -> O + Sync,
) -> Option<(O, u64)> {
    let outcomes = simulation.outcomes(run);
    let runs = outcomes.len() as u64;
    let total: O = outcomes.into_iter().sum();
    println!("{runs} schedules: {total:?}");
    (runs >= simulation.runs).then_some((total, runs))
}
