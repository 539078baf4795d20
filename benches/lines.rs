//! Benchmark selection from the command line, and one-line result output.

use std::time::Duration;

/// Command-line filters that select benchmarks by name.
pub(crate) struct Words(Vec<String>);

impl Words {
    pub(crate) fn given() -> Words {
        Words(std::env::args().skip(1).filter(|word| !word.starts_with('-')).collect())
    }

    /// Whether the benchmark is selected. An empty filter selects all benchmarks.
    pub(crate) fn pick(&self, name: &str) -> bool {
        self.0.is_empty() || self.0.iter().any(|word| name.contains(word.as_str()))
    }
}

/// Prints the median and spread of `values`, and the target `bar`.
pub(crate) fn report(name: &str, mut values: Vec<f64>, unit: &str, bar: &str) {
    values.sort_by(f64::total_cmp);
    let at = |part: f64| values[((values.len() - 1) as f64 * part) as usize];
    let (least, median, p99, most) = (at(0.0), at(0.5), at(0.99), at(1.0));
    println!("{name:<52} {median:>9.2} {unit:<4} (min {least:.2}, p99 {p99:.2}, max {most:.2}; bar {bar})");
}

pub(crate) fn ms(duration: Duration) -> f64 {
    duration.as_secs_f64() * 1000.0
}
