//! Benchmark metrics and the table of results.

use std::collections::BTreeMap;

use serde::Serialize;

use crate::contender::Contender;
use crate::statistics::Spread;
use crate::usage::ResidentMemory;

/// A metric of one run.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize)]
#[serde(rename_all = "snake_case")]
pub(crate) enum Metric {
    MbPerSecond,
    RecordsPerSecond,
    RequestsPerSecond,
    TransactionsPerSecond,
    /// A share group's MB/s divided by that of a plain consumer of the same broker.
    OfPlainConsumer,
    /// New connections per second of broker CPU time.
    ConnectsPerCore,
    ConnectsPerSecond,
    /// Percentage of new connections that resumed a TLS session.
    ResumedPercent,
    /// Broker memory per idle connection.
    KbPerConnection,
    P50Ms,
    P99Ms,
    P999Ms,
    MaxMs,
    /// Broker CPU time only, excluding clients.
    CpuSecondsPerGb,
    CpuSecondsPerMillionRequests,
    /// Percentage of one core.
    CpuPercent,
    AnonymousMb,
    /// Growth of anonymous RSS during the run.
    #[serde(rename = "grown_mb")]
    RssGrowthMb,
    FileMb,
    /// Peak of anonymous and file-backed RSS combined.
    ResidentMb,
    DiskMb,
    /// Records that were due but not sent before the run ended.
    Unsent,
    /// Time until performance stopped improving.
    WarmUpSeconds,
    /// Total duration of the workload.
    Seconds,
    /// The longest time without an acknowledgement in any one partition.
    GapMs,
}

impl Metric {
    /// The metric's name and unit, as shown in tables.
    pub(crate) fn title(self) -> &'static str {
        match self {
            Metric::MbPerSecond => "MB/s",
            Metric::RecordsPerSecond => "records/s",
            Metric::RequestsPerSecond => "requests/s",
            Metric::TransactionsPerSecond => "transactions/s",
            Metric::OfPlainConsumer => "MB/s ÷ a plain consumer's",
            Metric::ConnectsPerCore => "new connections/s per core",
            Metric::ConnectsPerSecond => "new connections/s",
            Metric::ResumedPercent => "sessions resumed, %",
            Metric::KbPerConnection => "kB per connection",
            Metric::P50Ms => "p50, ms",
            Metric::P99Ms => "p99, ms",
            Metric::P999Ms => "p99.9, ms",
            Metric::MaxMs => "max, ms",
            Metric::CpuSecondsPerGb => "broker CPU-s/GB",
            Metric::CpuSecondsPerMillionRequests => "broker CPU-s/million requests",
            Metric::CpuPercent => "broker CPU, % of one core",
            Metric::AnonymousMb => "peak anonymous RSS, MB",
            Metric::RssGrowthMb => "anonymous RSS growth, MB",
            Metric::FileMb => "peak file RSS, MB",
            Metric::ResidentMb => "peak RSS, MB",
            Metric::DiskMb => "written to disk, MB",
            Metric::Unsent => "records not sent in time",
            Metric::WarmUpSeconds => "warm-up before the first round, s",
            Metric::Seconds => "duration, s",
            Metric::GapMs => "longest write pause, ms",
        }
    }
}

/// The metrics of one run.
pub(crate) type Measurements = BTreeMap<Metric, f64>;

/// Converts resident memory to metrics in MB.
pub(crate) fn memory_metrics(resident: ResidentMemory) -> [(Metric, f64); 3] {
    let ResidentMemory { anonymous, file, total } = resident;
    [(Metric::AnonymousMb, anonymous), (Metric::FileMb, file), (Metric::ResidentMb, total)]
        .map(|(metric, bytes)| (metric, bytes as f64 / 1e6))
}

/// The results of all rounds, with workloads in execution order.
#[derive(Default)]
pub(crate) struct ResultTable {
    workloads: Vec<String>,
    /// Values are keyed by round number because a failed round has no value.
    values: BTreeMap<(String, Metric, Contender), BTreeMap<usize, f64>>,
    failures: Vec<String>,
    /// The reason for each workload that this machine cannot run.
    not_measured: BTreeMap<String, String>,
}

impl ResultTable {
    /// Records a contender's results for a round.
    pub(crate) fn add(&mut self, round: usize, workload: &str, contender: Contender, measurements: &Measurements) {
        if !self.workloads.iter().any(|known| known == workload) {
            self.workloads.push(workload.to_owned());
        }
        for (metric, value) in measurements {
            self.values.entry((workload.to_owned(), *metric, contender)).or_default().insert(round, *value);
        }
    }

    /// Records that a contender failed a workload or a round.
    pub(crate) fn add_failure(&mut self, round: usize, contender: Contender, description: &str) {
        self.failures.push(format!("round {}: {}: {description}", round + 1, contender.name()));
    }

    /// Descriptions of the failed measurements.
    pub(crate) fn failures(&self) -> &[String] {
        &self.failures
    }

    /// Records that this machine cannot run a workload. Only the last round's reason is kept.
    pub(crate) fn add_not_measured(&mut self, workload: &str, reason: String) {
        self.not_measured.insert(workload.to_owned(), reason);
    }

    /// The workloads that this machine cannot run, each with the reason.
    pub(crate) fn not_measured(&self) -> &BTreeMap<String, String> {
        &self.not_measured
    }

    pub(crate) fn workloads(&self) -> &[String] {
        &self.workloads
    }

    /// The metrics recorded for a workload.
    pub(crate) fn metrics(&self, workload: &str) -> Vec<Metric> {
        let mut metrics: Vec<_> =
            self.values.keys().filter(|(name, ..)| name == workload).map(|(_, metric, _)| *metric).collect();
        metrics.dedup();
        metrics
    }

    /// The contenders that have any results.
    pub(crate) fn contenders(&self) -> Vec<Contender> {
        let ran = |contender: &Contender| self.values.keys().any(|(_, _, other)| other == contender);
        Contender::ALL.into_iter().filter(ran).collect()
    }

    /// Returns one value for each round that measured the metric.
    pub(crate) fn rounds(&self, workload: &str, metric: Metric, contender: Contender) -> Vec<f64> {
        let rounds = self.values.get(&(workload.to_owned(), metric, contender));
        rounds.map(|rounds| rounds.values().copied().collect()).unwrap_or_default()
    }

    /// Returns the median and range, or `None` if the metric was not measured.
    pub(crate) fn spread(&self, workload: &str, metric: Metric, contender: Contender) -> Option<Spread> {
        let values = self.rounds(workload, metric, contender);
        (!values.is_empty()).then(|| Spread::of(&values))
    }

    /// Returns the ratio `numerator / denominator`, computed per round so that changes in machine speed cancel out.
    /// `None` if no round has both values.
    pub(crate) fn ratio(
        &self,
        workload: &str,
        metric: Metric,
        numerator: Contender,
        denominator: Contender,
    ) -> Option<Spread> {
        let rounds = |contender| self.values.get(&(workload.to_owned(), metric, contender));
        let (numerator, denominator) = (rounds(numerator)?, rounds(denominator)?);
        let pairs = numerator
            .iter()
            .filter_map(|(round, value)| Some((value, denominator.get(round).filter(|other| **other != 0.0)?)));
        let ratios: Vec<f64> = pairs.map(|(value, other)| value / other).collect();
        (!ratios.is_empty()).then(|| Spread::of(&ratios))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn ratios_are_computed_per_round() {
        let mut table = ResultTable::default();
        for (round, (ottla, kafka)) in [(10.0, 5.0), (30.0, 10.0), (8.0, 2.0)].into_iter().enumerate() {
            table.add(round, "w", Contender::Ottla, &Measurements::from([(Metric::MbPerSecond, ottla)]));
            table.add(round, "w", Contender::Kafka, &Measurements::from([(Metric::MbPerSecond, kafka)]));
        }
        // Add a round in which only Ottla has a result, as if the other system had failed.
        table.add(3, "w", Contender::Ottla, &Measurements::from([(Metric::MbPerSecond, 1000.0)]));
        let (ottla, kafka) = (Contender::Ottla, Contender::Kafka);
        assert_eq!(
            table.ratio("w", Metric::MbPerSecond, ottla, kafka),
            Some(Spread { median: 3.0, min: 2.0, max: 4.0 })
        );
        assert_eq!(table.ratio("w", Metric::P99Ms, ottla, kafka), None);
        assert_eq!(table.spread("w", Metric::MbPerSecond, Contender::Kafka).map(|spread| spread.median), Some(5.0));
        assert_eq!((table.metrics("w"), table.contenders()), (vec![Metric::MbPerSecond], vec![ottla, kafka]));
    }
}
