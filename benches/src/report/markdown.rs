//! The Markdown report.

use std::fmt::Write as _;

use super::{Image, RunInfo};
use crate::contender::Contender;
use crate::metrics::ResultTable;
use crate::number_format::format_number;
use crate::performance_targets;

/// Ratio columns: title, numerator and denominator.
const RATIOS: [(&str, Contender, Contender); 9] = [
    ("ottla ÷ kafka", Contender::Ottla, Contender::Kafka),
    ("kafka mode ÷ kafka", Contender::OttlaKafkaMode, Contender::Kafka),
    ("ottla ÷ kafka flush", Contender::Ottla, Contender::KafkaFlush),
    ("ottla ÷ sink", Contender::Ottla, Contender::Sink),
    ("ottla ÷ kafka 512m", Contender::Ottla, Contender::Kafka512m),
    ("ottla ÷ nisshi", Contender::Ottla, Contender::Nisshi),
    ("ottla ÷ baseline", Contender::Ottla, Contender::Baseline),
    ("kafka mode ÷ baseline", Contender::OttlaKafkaMode, Contender::Baseline),
    ("baseline ÷ kafka", Contender::Baseline, Contender::Kafka),
];

/// The images that the report links to.
pub(super) struct Images<'a> {
    pub(super) plots: &'a [Image],
    pub(super) flames: &'a [Image],
}

pub(super) fn report(run_info: &RunInfo, table: &ResultTable, images: &Images<'_>) -> String {
    let mut text = String::from("# Ottla, Apache Kafka and the baseline server\n\n");
    write_run_info(&mut text, run_info);
    let verdicts = performance_targets::evaluate(table);
    if !verdicts.is_empty() {
        text.push_str(
            "\n## Targets\n\n| workload | metric | target | median of rounds | met |\n|---|---|---|---|---|\n",
        );
    }
    for verdict in verdicts {
        let met = if verdict.is_met { "yes" } else { "**no**" };
        let performance_targets::Verdict { workload, metric, target, measured, .. } = verdict;
        let _ = writeln!(text, "| {workload} | {metric} | {target} | {measured} | {met} |");
    }
    if !table.failures().is_empty() {
        let _ = writeln!(text, "\nFailed measurements:\n\n- {}", table.failures().join("\n- "));
    }
    for Image { file, title, .. } in images.plots {
        let _ = writeln!(text, "\n![{title}]({file})");
    }
    for workload in table.workloads() {
        write_section(&mut text, table, workload);
    }
    for (workload, reason) in table.not_measured() {
        let _ = writeln!(text, "\n## {workload}\n\nNot measured: {reason}");
    }
    if !images.flames.is_empty() {
        text.push_str("\n## Flame graphs\n\nSampled during the first round, including its warm-up.\n");
    }
    for Image { file, title, .. } in images.flames {
        let _ = writeln!(text, "\n[{title}]({file})\n\n![{title}]({file})");
    }
    text
}

fn write_run_info(text: &mut String, run_info: &RunInfo) {
    let RunInfo { machine, rounds, seconds, .. } = run_info;
    let gigabytes = |bytes: u64| format!("{:.1} GB", bytes as f64 / 1e9);
    let memory = &machine.memory;
    let start_mode_note = match run_info.is_cold {
        true => "Contenders\nwere restarted for each round.",
        false if run_info.warms_only_kafka => {
            "Contenders\nkept running, and Kafka was warmed up on each workload until its performance was steady."
        }
        false => "Contenders\nkept running, and were warmed up on each workload until their performance was steady.",
    };
    let _ = writeln!(
        text,
        "{rounds} rounds, {seconds} s each, in alternating order; clients and brokers share the machine. {start_mode_note}\n\
         Values are medians, with the range in brackets. Ratios are computed per round. Memory is the peak during a\n\
         workload, on a contender that has already run other workloads; the partition and connection scaling workloads\n\
         use a newly started one.\n\n\
         - {} × {}, {}, Linux {}, {}\n- Ottla {}, {}",
        machine.processors,
        machine.processor,
        gigabytes(machine.memory_bytes),
        machine.kernel,
        machine.file_system,
        machine.commit,
        machine.java,
    );
    let _ = writeln!(
        text,
        "- before the first round: {} free, {} in the page cache, {} of swap, huge pages: {}; scratch data was written at\n  \
         {} MB/s, then at {} MB/s (a much slower first pass means that the memory had not been touched before)",
        gigabytes(memory.free_bytes),
        gigabytes(memory.cached_bytes),
        gigabytes(memory.swap_bytes),
        memory.huge_pages,
        format_number(memory.first_touch_mb_per_second),
        format_number(memory.second_touch_mb_per_second),
    );
    if run_info.has_symbols {
        text.push_str(
            "- Ottla was built with symbols and frame pointers and profiled in the first round, which slows it slightly\n",
        );
    }
}

fn write_section(text: &mut String, table: &ResultTable, workload: &str) {
    let contenders = table.contenders();
    let metrics = table.metrics(workload);
    let has_ratio = |numerator, denominator| {
        metrics.iter().any(|metric| table.ratio(workload, *metric, numerator, denominator).is_some())
    };
    let ratios: Vec<_> =
        RATIOS.into_iter().filter(|(_, numerator, denominator)| has_ratio(*numerator, *denominator)).collect();
    let titles = contenders.iter().map(|contender| contender.name()).chain(ratios.iter().map(|ratio| ratio.0));
    let titles: Vec<&str> = titles.collect();
    let _ = writeln!(text, "\n## {workload}\n\n| | {} |\n|---|{}", titles.join(" | "), "---|".repeat(titles.len()));
    for metric in metrics {
        let mut cells = Vec::new();
        for contender in &contenders {
            cells.push(
                table.spread(workload, metric, *contender).map_or_else(|| "-".to_owned(), |spread| spread.to_string()),
            );
        }
        for (_, numerator, denominator) in &ratios {
            cells.push(
                table
                    .ratio(workload, metric, *numerator, *denominator)
                    .map_or_else(|| "-".to_owned(), |spread| spread.to_string()),
            );
        }
        let _ = writeln!(text, "| {} | {} |", metric.title(), cells.join(" | "));
    }
}
