//! Writes benchmark results as Markdown, plots and JSON.

mod markdown;
mod plot;

use std::fs;
use std::path::Path;

use serde::Serialize;

use crate::contender::Contender;
use crate::machine::Machine;
use crate::metrics::{Measurements, ResultTable};
use crate::number_format::format_number;
use crate::performance_targets;

/// The conditions of the run.
#[derive(Serialize)]
pub(crate) struct RunInfo {
    pub(crate) machine: Machine,
    pub(crate) rounds: usize,
    /// Measurement time per workload, excluding warm-up.
    pub(crate) seconds: f64,
    pub(crate) taken_at_seconds: u64,
    /// Whether Ottla was built with symbols and frame pointers and was profiled in the first round.
    pub(crate) has_symbols: bool,
    /// Whether the systems under test were restarted for each round.
    pub(crate) is_cold: bool,
    /// Whether Kafka was the only system that was warmed up to steady performance before measuring. Ignored if
    /// `is_cold` is set.
    pub(crate) warms_only_kafka: bool,
}

/// The contents of a report.
pub(crate) struct Report {
    pub(crate) run_info: RunInfo,
    pub(crate) table: ResultTable,
    /// The flame graphs, each as (workload name, system under test, SVG text).
    pub(crate) flames: Vec<(String, Contender, String)>,
}

/// Writes `report.md`, `report.json`, the plots and the flame graphs.
pub(crate) fn write(directory: &Path, report: &Report) -> Result<(), String> {
    let failed = |error: std::io::Error| format!("{}: {error}", directory.display());
    fs::create_dir_all(directory).map_err(failed)?;
    let Report { run_info, table, flames } = report;
    let plots = plot::plots(table);
    let flames: Vec<Image> =
        flames.iter().map(|(workload, contender, svg)| flame_image(workload, *contender, svg)).collect();
    for Image { file, svg, .. } in plots.iter().chain(&flames) {
        fs::write(directory.join(file), svg).map_err(failed)?;
    }
    let images = markdown::Images { plots: &plots, flames: &flames };
    fs::write(directory.join("report.md"), markdown::report(run_info, table, &images)).map_err(failed)?;
    fs::write(directory.join("report.json"), json(run_info, table)).map_err(failed)
}

/// An SVG image in the report directory.
struct Image {
    /// The file name.
    file: String,
    title: String,
    svg: String,
}

fn flame_image(workload: &str, contender: Contender, svg: &str) -> Image {
    let mut slug = String::new();
    for c in workload.chars().filter(|c| *c != ',') {
        match c.is_ascii_alphanumeric() {
            true => slug.push(c.to_ascii_lowercase()),
            false if slug.ends_with('-') => {}
            false => slug.push('-'),
        }
    }
    let (slug, contender_name) = (slug.trim_matches('-'), contender.name());
    Image {
        file: format!("flame-{contender_name}-{slug}.svg"),
        title: format!("{workload}, {contender_name}"),
        svg: svg.to_owned(),
    }
}

/// Formats the metrics of a run as one progress line.
pub(crate) fn progress_line(measurements: &Measurements) -> String {
    let parts = measurements.iter().map(|(metric, value)| format!("{} {}", format_number(*value), metric.title()));
    parts.collect::<Vec<_>>().join("; ")
}

/// Formats the target results for the final summary.
pub(crate) fn format_verdicts(verdicts: &[performance_targets::Verdict]) -> String {
    let mut text = String::new();
    for verdict in verdicts {
        let performance_targets::Verdict { workload, metric, target, measured, is_met } = verdict;
        let status = if *is_met { "met   " } else { "MISSED" };
        text.push_str(&format!("{status} {workload}: {metric}: {measured}; target {target}\n"));
    }
    text
}

/// Serializes the per-round metrics, target results and failures.
fn json(run_info: &RunInfo, table: &ResultTable) -> String {
    let mut results = Vec::new();
    for workload in table.workloads() {
        for metric in table.metrics(workload) {
            for contender in table.contenders() {
                let rounds = table.rounds(workload, metric, contender);
                if !rounds.is_empty() {
                    results.push(serde_json::json!({
                        "workload": workload, "measure": metric, "contender": contender, "rounds": rounds,
                    }));
                }
            }
        }
    }
    let verdicts: Vec<_> = performance_targets::evaluate(table)
        .into_iter()
        .map(|performance_targets::Verdict { workload, metric, target, measured, is_met }| {
            serde_json::json!({
                "workload": workload, "measure": metric, "bar": target, "found": measured, "reached": is_met,
            })
        })
        .collect();
    let report = serde_json::json!({
        "setting": run_info, "results": results, "bars": verdicts, "failures": table.failures(),
        "not_measured": table.not_measured(),
    });
    format!("{report:#}\n")
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::metrics::Metric;

    #[test]
    fn report_lists_images_machine_and_failures() {
        let directory = tempfile::tempdir().unwrap();
        let mut table = ResultTable::default();
        table.add(
            0,
            "produce 16 KB, 1 partitions",
            Contender::Ottla,
            &Measurements::from([(Metric::MbPerSecond, 5.0)]),
        );
        table.add_failure(0, Contender::Kafka, "produce: it broke");
        table.add_not_measured("in a cgroup", "permission denied".to_owned());
        let report = Report {
            run_info: RunInfo {
                machine: Machine::describe(directory.path()),
                rounds: 1,
                seconds: 2.0,
                taken_at_seconds: 7,
                has_symbols: true,
                is_cold: false,
                warms_only_kafka: false,
            },
            table,
            flames: vec![("produce 16 KB, 1 partitions".to_owned(), Contender::Ottla, "<svg/>".to_owned())],
        };
        write(directory.path(), &report).unwrap();
        let text = fs::read_to_string(directory.path().join("report.md")).unwrap();
        for expected in
            ["throughput.svg", "(flame-ottla-produce-16-kb-1-partitions.svg)", "it broke", "page cache", "Linux"]
        {
            assert!(text.contains(expected), "{expected} is not in\n{text}");
        }
        assert!(text.contains("## in a cgroup\n\nNot measured: permission denied"), "{text}");
        let flame = directory.path().join("flame-ottla-produce-16-kb-1-partitions.svg");
        assert_eq!(fs::read_to_string(flame).unwrap(), "<svg/>");
        let json: serde_json::Value =
            serde_json::from_slice(&fs::read(directory.path().join("report.json")).unwrap()).unwrap();
        assert_eq!((&json["results"][0]["rounds"][0], json["failures"].as_array().unwrap().len()), (&5.0.into(), 1));
        assert_eq!(json["not_measured"]["in a cgroup"], "permission denied");
    }
}
