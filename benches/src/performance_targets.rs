//! Performance targets and their evaluation.

use crate::contender::Contender::{self, Baseline, Kafka, KafkaFlush, Ottla, OttlaKafkaMode, Sink};
use crate::metrics::Metric::{self, *};
use crate::metrics::ResultTable;
use crate::number_format::format_number;
use crate::workloads as w;

/// A bound on one metric of a workload, either absolute or as a ratio to the result of another benchmarked server.
struct PerfTarget {
    workload: &'static str,
    metric: Metric,
    contender: Contender,
    relative_to: Option<Contender>,
    bound: Bound,
}

#[derive(Clone, Copy)]
enum Bound {
    AtLeast(f64),
    AtMost(f64),
}
use Bound::{AtLeast, AtMost};

/// The result of checking one target.
pub(crate) struct Verdict {
    pub(crate) workload: &'static str,
    pub(crate) metric: String,
    pub(crate) target: String,
    pub(crate) measured: String,
    pub(crate) is_met: bool,
}

const fn ratio_target(
    workload: &'static str,
    metric: Metric,
    contender: Contender,
    relative_to: Contender,
    bound: Bound,
) -> PerfTarget {
    PerfTarget { workload, metric, contender, relative_to: Some(relative_to), bound }
}

const fn absolute_target(workload: &'static str, metric: Metric, contender: Contender, bound: Bound) -> PerfTarget {
    PerfTarget { workload, metric, contender, relative_to: None, bound }
}

const TARGETS: &[PerfTarget] = &[
    ratio_target(w::CATCH_UP, MbPerSecond, Ottla, Kafka, AtLeast(1.5)),
    ratio_target(w::CATCH_UP, CpuSecondsPerGb, Ottla, Kafka, AtMost(0.5)),
    ratio_target(w::CATCH_UP, MbPerSecond, Ottla, Baseline, AtLeast(0.9)),
    ratio_target(w::CATCH_UP_WIDE, MbPerSecond, Ottla, Kafka, AtLeast(1.5)),
    ratio_target(w::CATCH_UP_WIDE, CpuSecondsPerGb, Ottla, Kafka, AtMost(0.5)),
    ratio_target(w::CATCH_UP_WIDE, MbPerSecond, Ottla, Baseline, AtLeast(0.9)),
    ratio_target(w::CATCH_UP_MANY, MbPerSecond, Ottla, Kafka, AtLeast(1.5)),
    ratio_target(w::CATCH_UP_MANY, CpuSecondsPerGb, Ottla, Kafka, AtMost(0.5)),
    ratio_target(w::CATCH_UP_MANY, MbPerSecond, Ottla, Baseline, AtLeast(0.9)),
    ratio_target(w::CATCH_UP_MANY_WIDE, MbPerSecond, Ottla, Kafka, AtLeast(1.5)),
    ratio_target(w::CATCH_UP_MANY_WIDE, CpuSecondsPerGb, Ottla, Kafka, AtMost(0.5)),
    ratio_target(w::CATCH_UP_MANY_WIDE, MbPerSecond, Ottla, Baseline, AtLeast(0.9)),
    ratio_target(w::CATCH_UP_COLD, MbPerSecond, Ottla, Kafka, AtLeast(1.5)),
    ratio_target(w::CATCH_UP_COLD, MbPerSecond, Ottla, Baseline, AtLeast(0.9)),
    ratio_target(w::LARGE_BATCHES, MbPerSecond, Ottla, Kafka, AtLeast(1.4)),
    ratio_target(w::LARGE_BATCHES, MbPerSecond, Ottla, Baseline, AtLeast(0.9)),
    ratio_target(w::LARGE_BATCHES, CpuSecondsPerGb, Ottla, Kafka, AtMost(0.4)),
    ratio_target(w::LARGEST_BATCHES, MbPerSecond, Ottla, Kafka, AtLeast(1.4)),
    ratio_target(w::LARGEST_BATCHES, MbPerSecond, Ottla, Baseline, AtLeast(0.9)),
    ratio_target(w::LARGEST_BATCHES, CpuSecondsPerGb, Ottla, Kafka, AtMost(0.4)),
    ratio_target(w::DURABLE_1_PRODUCER, MbPerSecond, Ottla, Kafka, AtLeast(1.0)),
    ratio_target(w::DURABLE_1_PRODUCER, MbPerSecond, Ottla, Baseline, AtLeast(0.9)),
    ratio_target(w::DURABLE_4_PRODUCERS, MbPerSecond, Ottla, Kafka, AtLeast(1.0)),
    ratio_target(w::DURABLE_4_PRODUCERS, MbPerSecond, Ottla, Baseline, AtLeast(0.9)),
    ratio_target(w::DURABLE_16_PRODUCERS, MbPerSecond, Ottla, Kafka, AtLeast(1.0)),
    ratio_target(w::DURABLE_16_PRODUCERS, MbPerSecond, Ottla, Baseline, AtLeast(0.9)),
    ratio_target(w::SMALL_REQUESTS, RequestsPerSecond, Ottla, Kafka, AtLeast(2.5)),
    ratio_target(w::SMALL_REQUESTS, RequestsPerSecond, Ottla, Baseline, AtLeast(0.9)),
    ratio_target(w::SMALLEST_REQUESTS, RequestsPerSecond, Ottla, Kafka, AtLeast(2.5)),
    ratio_target(w::SMALLEST_REQUESTS, RequestsPerSecond, Ottla, Baseline, AtLeast(0.9)),
    ratio_target(w::BATCHED, MbPerSecond, Ottla, Kafka, AtLeast(2.5)),
    ratio_target(w::BATCHED, MbPerSecond, Ottla, Baseline, AtLeast(0.9)),
    ratio_target(w::SHARE_GROUP, MbPerSecond, Ottla, Kafka, AtLeast(2.0)),
    absolute_target(w::SHARE_GROUP, OfPlainConsumer, Ottla, AtLeast(0.7)),
    ratio_target(w::SHARE_GROUP_MANY, MbPerSecond, Ottla, Kafka, AtLeast(2.0)),
    absolute_target(w::SHARE_GROUP_MANY, OfPlainConsumer, Ottla, AtLeast(0.7)),
    ratio_target(w::TAIL, CpuSecondsPerGb, Ottla, Kafka, AtMost(0.7)),
    ratio_target(w::PACED, P99Ms, OttlaKafkaMode, Kafka, AtMost(0.3)),
    ratio_target(w::PACED, CpuPercent, OttlaKafkaMode, Kafka, AtMost(0.35)),
    absolute_target(w::PACED, P99Ms, Ottla, AtMost(5.0)),
    absolute_target(w::PACED, P999Ms, Ottla, AtMost(20.0)),
    absolute_target(w::MILLION_RECORDS_PER_SECOND, RecordsPerSecond, Ottla, AtLeast(999_000.0)),
    absolute_target(w::MILLION_RECORDS_PER_SECOND, P99Ms, Ottla, AtMost(100.0)),
    absolute_target(w::MOST_MEMORY_INTENSIVE, AnonymousMb, Ottla, AtMost(64.0)),
    ratio_target(w::MOST_MEMORY_INTENSIVE, AnonymousMb, Ottla, Kafka, AtMost(0.1)),
    ratio_target(w::TRANSACTIONS, TransactionsPerSecond, OttlaKafkaMode, Kafka, AtLeast(2.0)),
    ratio_target(w::TRANSACTIONS, P99Ms, OttlaKafkaMode, Kafka, AtMost(0.5)),
    ratio_target(w::TRANSACTIONS_ONE_PRODUCER, TransactionsPerSecond, OttlaKafkaMode, Kafka, AtLeast(2.0)),
    ratio_target(w::TRANSACTIONS_ONE_PRODUCER, P99Ms, OttlaKafkaMode, Kafka, AtMost(0.5)),
    absolute_target(w::TRANSACTIONAL_IDS, RssGrowthMb, Ottla, AtMost(30.0)),
    ratio_target(w::CLUSTER_LARGE, MbPerSecond, OttlaKafkaMode, Kafka, AtLeast(2.0)),
    ratio_target(w::CLUSTER_LARGE, MbPerSecond, Ottla, Kafka, AtLeast(1.0)),
    ratio_target(w::TLS_LARGE, CpuSecondsPerGb, Ottla, Baseline, AtMost(1.25)),
    ratio_target(w::TLS_LARGE, MbPerSecond, Ottla, Kafka, AtLeast(2.0)),
    ratio_target(w::TLS_CONSUME, CpuSecondsPerGb, Ottla, Baseline, AtMost(1.25)),
    ratio_target(w::TLS_CONSUME, MbPerSecond, Ottla, Kafka, AtLeast(2.0)),
    ratio_target(w::TLS_SMALL, CpuSecondsPerMillionRequests, Ottla, Baseline, AtMost(1.25)),
    ratio_target(w::TLS_SMALL, RequestsPerSecond, Ottla, Kafka, AtLeast(2.0)),
    absolute_target(w::TLS_NEW, ConnectsPerCore, Ottla, AtLeast(1000.0)),
    absolute_target(w::TLS_RESUMED, ConnectsPerCore, Ottla, AtLeast(1000.0)),
    absolute_target(w::TLS_IDLE, KbPerConnection, Ottla, AtMost(40.0)),
    absolute_target(w::START, Seconds, Ottla, AtMost(0.05)),
    ratio_target(w::START, Seconds, Ottla, Kafka, AtMost(1.0 / 40.0)),
    ratio_target(w::THOUSAND_PARTITIONS, Seconds, Ottla, Kafka, AtMost(0.25)),
    ratio_target(w::THOUSAND_PARTITIONS, AnonymousMb, Ottla, Kafka, AtMost(0.1)),
    ratio_target(w::JAVA_PRODUCE, MbPerSecond, Ottla, Kafka, AtLeast(0.95)),
    ratio_target(w::JAVA_PRODUCE_WIDE, MbPerSecond, Ottla, Kafka, AtLeast(0.95)),
    ratio_target(w::JAVA_PACED, P99Ms, Ottla, Kafka, AtMost(1.0)),
    ratio_target(w::LIBRDKAFKA_CONSUME, MbPerSecond, Ottla, Kafka, AtLeast(1.0)),
    ratio_target(w::DAPR_CATCH_UP, MbPerSecond, Ottla, Kafka, AtLeast(1.5)),
    ratio_target(w::DAPR_CATCH_UP, CpuSecondsPerGb, Ottla, Kafka, AtMost(0.5)),
    ratio_target(w::DAPR_CATCH_UP, MbPerSecond, Ottla, Baseline, AtLeast(0.9)),
    ratio_target(w::FETCH_V11_CATCH_UP, MbPerSecond, Ottla, Kafka, AtLeast(1.5)),
    ratio_target(w::FETCH_V11_CATCH_UP, CpuSecondsPerGb, Ottla, Kafka, AtMost(0.5)),
    ratio_target(w::FETCH_V11_CATCH_UP, MbPerSecond, Ottla, Baseline, AtLeast(0.9)),
    ratio_target(w::DAPR_PRODUCE, RequestsPerSecond, Ottla, Sink, AtLeast(0.9)),
    ratio_target(w::DAPR_PRODUCE, RequestsPerSecond, Ottla, KafkaFlush, AtLeast(2.3)),
    ratio_target(w::DAPR_PRODUCE, RequestsPerSecond, OttlaKafkaMode, Kafka, AtLeast(2.3)),
    ratio_target(w::DAPR_PRODUCE_MANY, RequestsPerSecond, Ottla, Kafka, AtLeast(1.1)),
    ratio_target(w::JAVA_PACED, P99Ms, Ottla, Sink, AtMost(1.5)),
    ratio_target(w::JAVA_PRODUCE, MbPerSecond, Ottla, KafkaFlush, AtLeast(4.0)),
    ratio_target(w::SMALL_RECORDS, MbPerSecond, Ottla, Baseline, AtLeast(0.85)),
    ratio_target(w::SLOW_DISK, P50Ms, Ottla, Sink, AtMost(1.1)),
    ratio_target(w::SLOW_DISK_CLUSTER, P50Ms, Ottla, Sink, AtMost(1.5)),
    absolute_target(w::CLUSTER_SNAPPY, RecordsPerSecond, Ottla, AtLeast(2_500_000.0)),
];

/// The thresholds of the regression check. They are two thirds of what the test build reaches, because the check runs
/// only a few short rounds, possibly on a busy machine.
const GATE_THRESHOLDS: &[PerfTarget] = &[
    ratio_target(w::LARGE_BATCHES, MbPerSecond, Ottla, Baseline, AtLeast(0.35)),
    ratio_target(w::LARGE_BATCHES, CpuSecondsPerGb, Ottla, Baseline, AtMost(2.3)),
    ratio_target(w::SMALL_REQUESTS, RequestsPerSecond, Ottla, Baseline, AtLeast(0.4)),
    ratio_target(w::CATCH_UP, MbPerSecond, Ottla, Baseline, AtLeast(0.5)),
    ratio_target(w::CATCH_UP, CpuSecondsPerGb, Ottla, Baseline, AtMost(1.85)),
    // The next three thresholds are looser, because they are measured in three very short rounds. The last one also
    // depends on the disk.
    ratio_target(w::DAPR_CATCH_UP, MbPerSecond, Ottla, Baseline, AtLeast(0.4)),
    ratio_target(w::DAPR_CATCH_UP, CpuSecondsPerGb, Ottla, Baseline, AtMost(2.4)),
    ratio_target(w::DURABLE_DEFAULT_BATCHES, MbPerSecond, Ottla, Baseline, AtLeast(0.25)),
];

/// Evaluates the regression thresholds.
pub(crate) fn evaluate_gate(table: &ResultTable) -> Vec<Verdict> {
    GATE_THRESHOLDS.iter().filter_map(|target| target.evaluate(table)).collect()
}

/// Evaluates every target for which the required measurements exist.
pub(crate) fn evaluate(table: &ResultTable) -> Vec<Verdict> {
    TARGETS.iter().filter_map(|target| target.evaluate(table)).collect()
}

impl PerfTarget {
    fn evaluate(&self, table: &ResultTable) -> Option<Verdict> {
        let spread = match self.relative_to {
            Some(relative_to) => table.ratio(self.workload, self.metric, self.contender, relative_to),
            None => table.spread(self.workload, self.metric, self.contender),
        }?;
        let title = self.metric.title();
        let metric = match self.relative_to {
            Some(relative_to) => format!("{title}, {} ÷ {}", self.contender.name(), relative_to.name()),
            None => format!("{title}, {}", self.contender.name()),
        };
        let (target, is_met) = match self.bound {
            AtLeast(min) => (format!("≥ {}", format_number(min)), spread.median >= min),
            AtMost(max) => (format!("≤ {}", format_number(max)), spread.median <= max),
        };
        Some(Verdict { workload: self.workload, metric, target, measured: spread.to_string(), is_met })
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::metrics::Measurements;

    #[test]
    fn gate_passes_only_results_near_the_baseline() {
        let evaluated = |megabytes, cpu| {
            let mut table = ResultTable::default();
            for (contender, numbers) in [(Ottla, [megabytes, cpu]), (Baseline, [500.0, 0.5])] {
                let [megabytes, cpu] = numbers;
                table.add(0, w::LARGE_BATCHES, contender, &[(MbPerSecond, megabytes), (CpuSecondsPerGb, cpu)].into());
            }
            evaluate_gate(&table).iter().map(|verdict| verdict.is_met).collect::<Vec<_>>()
        };
        assert_eq!(evaluated(250.0, 1.0), [true, true]);
        assert_eq!(evaluated(140.0, 1.6), [false, false]);
    }

    #[test]
    fn only_targets_with_measurements_are_evaluated() {
        let mut table = ResultTable::default();
        table.add(0, w::START, Ottla, &Measurements::from([(Seconds, 0.03)]));
        let verdicts = evaluate(&table);
        assert_eq!(verdicts.len(), 1);
        assert!(verdicts[0].is_met && verdicts[0].target == "≤ 0.050", "{}", verdicts[0].target);
        table.add(0, w::START, Kafka, &Measurements::from([(Seconds, 0.9)]));
        assert_eq!(evaluate(&table).iter().map(|verdict| verdict.is_met).collect::<Vec<_>>(), [true, false]);
    }
}
