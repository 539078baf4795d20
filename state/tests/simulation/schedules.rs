//! Runs a simulation's schedules (one run per seed) and sums their event counts. Every simulation includes this file.

use std::fmt::Debug;
use std::iter::Sum;

use test_support::seeds::Simulation;

/// Declares a struct of `u64` event counts that can be summed over schedules.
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
pub(crate) use event_counts;

/// Runs the simulation's schedules. Returns the summed event counts and the number of schedules, which callers use to
/// check that the scenarios under test occurred often enough. Returns `None` if environment variables selected too few
/// schedules for that check.
pub(crate) fn run_schedules<O: Debug + Send + Sum>(
    simulation: &Simulation,
    run: impl Fn(u64) -> O + Sync,
) -> Option<(O, u64)> {
    let outcomes = simulation.outcomes(run);
    let runs = outcomes.len() as u64;
    let total: O = outcomes.into_iter().sum();
    println!("{runs} schedules: {total:?}");
    (runs >= simulation.runs).then_some((total, runs))
}
