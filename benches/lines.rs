//! Benchmark selection from the command line, and one-line result output.

use std::time::Duration;

/// Command-line filters that select benchmarks by name.
pub(crate) struct NameFilter(Vec<String>);

impl NameFilter {
    pub(crate) fn from_args() -> NameFilter {
        NameFilter(std::env::args().skip(1).filter(|arg| !arg.starts_with('-')).collect())
    }

    /// Whether the benchmark is selected. An empty filter selects all benchmarks.
    pub(crate) fn matches(&self, name: &str) -> bool {
        self.0.is_empty() || self.0.iter().any(|arg| name.contains(arg.as_str()))
    }
}

/// Prints the median and spread of `values`, followed by the `target` they are compared with.
pub(crate) fn report(name: &str, mut values: Vec<f64>, unit: &str, target: &str) {
    values.sort_by(f64::total_cmp);
    let at = |fraction: f64| values[((values.len() - 1) as f64 * fraction) as usize];
    let (min, median, p99, max) = (at(0.0), at(0.5), at(0.99), at(1.0));
    println!("{name:<52} {median:>9.2} {unit:<4} (min {min:.2}, p99 {p99:.2}, max {max:.2}; target {target})");
}

pub(crate) fn ms(duration: Duration) -> f64 {
    duration.as_secs_f64() * 1000.0
}
