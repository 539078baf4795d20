//! SVG plots: bar charts that compare contenders, and line charts over partition count, connection count or data size.

use std::fmt::Write as _;

use super::Image;
use crate::contender::Contender;
use crate::metrics::{Metric, ResultTable};
use crate::number_format::{format_count, format_number};

const WIDTH: f64 = 860.0;
const LABEL_WIDTH: f64 = 390.0;
const BAR_HEIGHT: f64 = 14.0;
const GAP: f64 = 14.0;
const HEADER_HEIGHT: f64 = 34.0;
/// Width and height of a line chart's plot area.
const PLOT_SIZE: (f64, f64) = (620.0, 280.0);

/// The x-axes of the line charts, each with the metrics to plot over it. An axis is named by the suffix of its
/// workloads' names, such as "partitions" in "produce 16 KB, 100 partitions".
const AXES: [(&str, &[(&str, Metric)]); 4] = [
    ("partitions", LOAD_METRICS),
    ("connections", LOAD_METRICS),
    ("GB of backlog", LOAD_METRICS),
    ("GB of logs", &[("start", Metric::Seconds)]),
];
const LOAD_METRICS: &[(&str, Metric)] =
    &[("throughput", Metric::MbPerSecond), ("memory", Metric::AnonymousMb), ("rss", Metric::ResidentMb)];

/// Renders the plots, skipping metrics without data.
pub(super) fn plots(table: &ResultTable) -> Vec<Image> {
    let mut plots = Vec::new();
    for (name, metric) in [("throughput", Metric::MbPerSecond), ("cpu", Metric::CpuSecondsPerGb)] {
        let workloads: Vec<&String> =
            table.workloads().iter().filter(|workload| table.metrics(workload).contains(&metric)).collect();
        if !workloads.is_empty() {
            let (file, title) = (format!("{name}.svg"), metric.title().to_owned());
            plots.push(Image { file, title, svg: bar_chart(table, metric, &workloads) });
        }
    }
    for (axis, axis_metrics) in AXES {
        for &(name, metric) in axis_metrics {
            let points = longest_series(table, axis);
            if points.len() > 2 {
                let (file, title) = (
                    format!("{name}-over-{}.svg", axis.replace(' ', "-").to_lowercase()),
                    format!("{} over {axis}", metric.title()),
                );
                plots.push(Image { file, svg: line_chart(table, metric, &title, &points), title });
            }
        }
    }
    plots
}

/// Returns the longest series of workloads whose names differ only in the number before `axis`, each with its number.
fn longest_series<'a>(table: &'a ResultTable, axis: &str) -> Vec<(f64, &'a str)> {
    let mut series: Vec<(&str, Vec<(f64, &str)>)> = Vec::new();
    for workload in table.workloads() {
        let Some((rest, count)) = workload.strip_suffix(axis).and_then(|text| text.trim_end().rsplit_once(' ')) else {
            continue;
        };
        let Ok(count) = count.replace(',', "").parse() else { continue };
        match series.iter_mut().find(|(name, _)| *name == rest) {
            Some((_, points)) => points.push((count, workload.as_str())),
            None => series.push((rest, vec![(count, workload.as_str())])),
        }
    }
    let mut points = series.into_iter().map(|(_, points)| points).max_by_key(Vec::len).unwrap_or_default();
    points.sort_by(|a, b| a.0.total_cmp(&b.0));
    points
}

fn colour(contender: Contender) -> &'static str {
    match contender {
        Contender::Ottla => "#0b6e4f",
        Contender::OttlaKafkaMode => "#3fb68b",
        Contender::Kafka => "#c1440e",
        Contender::Kafka512m => "#e8a17d",
        Contender::Nisshi => "#5b6ee1",
        Contender::Baseline => "#9aa0a6",
        Contender::KafkaFlush => "#7a2b09",
        Contender::Sink => "#5f6368",
    }
}

/// Escapes text for SVG.
fn escape_xml(text: &str) -> String {
    text.replace('&', "&amp;").replace('<', "&lt;").replace('>', "&gt;")
}

fn svg_header(width: f64, height: f64, title: &str) -> String {
    format!(
        "<svg xmlns=\"http://www.w3.org/2000/svg\" viewBox=\"0 0 {width} {height}\" font-family=\"sans-serif\" \
         font-size=\"12\">\n<rect width=\"100%\" height=\"100%\" fill=\"white\"/>\n\
         <text x=\"8\" y=\"18\" font-size=\"14\" font-weight=\"bold\">{title}</text>\n"
    )
}

fn write_legend(svg: &mut String, contenders: &[Contender], width: f64) {
    let mut x = width - 110.0 * contenders.len() as f64;
    for contender in contenders {
        let _ = writeln!(
            svg,
            "<rect x=\"{x}\" y=\"9\" width=\"10\" height=\"10\" fill=\"{}\"/><text x=\"{}\" y=\"18\" font-size=\"10\">{}</text>",
            colour(*contender),
            x + 13.0,
            contender.name()
        );
        x += 110.0;
    }
}

fn bar_chart(table: &ResultTable, metric: Metric, workloads: &[&String]) -> String {
    let contenders = table.contenders();
    let group_height = BAR_HEIGHT * contenders.len() as f64 + GAP;
    let medians = |workload: &str, contender| table.spread(workload, metric, contender).map(|spread| spread.median);
    let all =
        workloads.iter().flat_map(|workload| contenders.iter().filter_map(|contender| medians(workload, *contender)));
    let max = all.fold(f64::MIN_POSITIVE, f64::max);
    let mut svg = svg_header(WIDTH, HEADER_HEIGHT + group_height * workloads.len() as f64, metric.title());
    write_legend(&mut svg, &contenders, WIDTH);
    for (row, workload) in workloads.iter().enumerate() {
        let top = HEADER_HEIGHT + group_height * row as f64;
        let _ = writeln!(svg, "<text x=\"8\" y=\"{}\">{}</text>", top + BAR_HEIGHT, escape_xml(workload));
        for (index, contender) in contenders.iter().enumerate() {
            let Some(value) = medians(workload, *contender) else { continue };
            let (y, length) = (top + BAR_HEIGHT * index as f64, (WIDTH - LABEL_WIDTH - 70.0) * value / max);
            let _ = writeln!(
                svg,
                "<rect x=\"{LABEL_WIDTH}\" y=\"{y}\" width=\"{length:.1}\" height=\"{}\" fill=\"{}\"/>\
                 <text x=\"{:.1}\" y=\"{}\" font-size=\"10\">{}</text>",
                BAR_HEIGHT - 2.0,
                colour(*contender),
                LABEL_WIDTH + length + 4.0,
                y + BAR_HEIGHT - 4.0,
                format_number(value)
            );
        }
    }
    svg + "</svg>\n"
}

/// Plots medians on log-log axes, because both counts and results span orders of magnitude.
fn line_chart(table: &ResultTable, metric: Metric, title: &str, points: &[(f64, &str)]) -> String {
    let contenders = table.contenders();
    let median = |workload, contender| table.spread(workload, metric, contender).map(|spread| spread.median);
    let all =
        points.iter().flat_map(|(_, workload)| contenders.iter().filter_map(|contender| median(workload, *contender)));
    let (x_scale, y_scale) =
        (LogScale::spanning(points.iter().map(|(count, _)| *count)), LogScale::spanning_decades(all));
    let (left, top) = (70.0, HEADER_HEIGHT + 8.0);
    let x = |count: f64| left + PLOT_SIZE.0 * x_scale.position(count);
    let y = |value: f64| top + PLOT_SIZE.1 * (1.0 - y_scale.position(value));
    let (width, height) = (left + PLOT_SIZE.0 + 40.0, top + PLOT_SIZE.1 + 40.0);
    let mut svg = svg_header(width, height, title);
    write_legend(&mut svg, &contenders, width);
    for value in y_scale.ticks() {
        let (at, right) = (y(value), left + PLOT_SIZE.0);
        let _ = writeln!(
            svg,
            "<line x1=\"{left}\" x2=\"{right}\" y1=\"{at:.1}\" y2=\"{at:.1}\" stroke=\"#ddd\"/>\
             <text x=\"{}\" y=\"{:.1}\" text-anchor=\"end\">{}</text>",
            left - 6.0,
            at + 4.0,
            format_number(value)
        );
    }
    for (count, _) in points {
        let (x, y) = (x(*count), top + PLOT_SIZE.1 + 18.0);
        let _ = writeln!(
            svg,
            "<text x=\"{x:.1}\" y=\"{y:.1}\" text-anchor=\"middle\">{}</text>",
            format_count(*count as usize)
        );
    }
    for contender in contenders {
        let coordinates =
            points.iter().filter_map(|(count, workload)| Some((x(*count), y(median(workload, contender)?))));
        let (coordinates, colour): (Vec<(f64, f64)>, _) = (coordinates.collect(), colour(contender));
        let path: Vec<String> = coordinates.iter().map(|(x, y)| format!("{x:.1},{y:.1}")).collect();
        let path = path.join(" ");
        let _ = writeln!(svg, "<polyline points=\"{path}\" fill=\"none\" stroke=\"{colour}\" stroke-width=\"2\"/>");
        for (x, y) in coordinates {
            let _ = writeln!(svg, "<circle cx=\"{x:.1}\" cy=\"{y:.1}\" r=\"3\" fill=\"{colour}\"/>");
        }
    }
    svg + "</svg>\n"
}

/// A logarithmic scale.
struct LogScale {
    min: f64,
    max: f64,
}

impl LogScale {
    /// Spans the minimum to the maximum of `values`.
    fn spanning(values: impl Iterator<Item = f64>) -> LogScale {
        let (min, max) = values.fold((f64::MAX, f64::MIN_POSITIVE), |(low, high), v| (low.min(v), high.max(v)));
        LogScale { min: min.min(max), max }
    }

    /// Spans `values`, rounded outward to powers of ten.
    fn spanning_decades(values: impl Iterator<Item = f64>) -> LogScale {
        let LogScale { min, max } = LogScale::spanning(values.filter(|value| *value > 0.0));
        let min = 10_f64.powf(min.log10().floor());
        LogScale { min, max: 10_f64.powf(max.log10().ceil()).max(10.0 * min) }
    }

    /// Maps a value to a position from 0 to 1.
    fn position(&self, value: f64) -> f64 {
        let (value, whole) = (value.max(self.min) / self.min, self.max / self.min);
        value.ln() / whole.ln().max(f64::MIN_POSITIVE)
    }

    fn ticks(&self) -> impl Iterator<Item = f64> {
        let decades = (self.max / self.min).log10().round() as i32;
        (0..=decades).map(|decade| self.min * 10_f64.powi(decade))
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::metrics::Measurements;

    #[test]
    fn series_is_ordered_by_the_number_before_the_axis_name() {
        let mut table = ResultTable::default();
        for count in ["1,000", "1", "12"] {
            let metrics = [(Metric::MbPerSecond, 5.0), (Metric::AnonymousMb, 3.0), (Metric::ResidentMb, 8.0)];
            let measurements = Measurements::from(metrics);
            table.add(0, &format!("produce 16 KB, {count} partitions"), Contender::Ottla, &measurements);
        }
        let counts: Vec<f64> = longest_series(&table, "partitions").into_iter().map(|(count, _)| count).collect();
        assert_eq!(counts, [1.0, 12.0, 1000.0]);
        let plots = plots(&table);
        let files: Vec<&str> = plots.iter().map(|plot| plot.file.as_str()).collect();
        assert_eq!(
            files,
            [
                "throughput.svg",
                "throughput-over-partitions.svg",
                "memory-over-partitions.svg",
                "rss-over-partitions.svg"
            ]
        );
        for Image { svg, .. } in &plots {
            assert!(!svg.contains("NaN") && !svg.contains("inf"), "{svg}");
        }
        // One point per count, with the smallest at the left edge and the largest at the right.
        assert_eq!(plots[1].svg.matches("<circle").count(), 3);
        assert!(plots[1].svg.contains("cx=\"70.0\"") && plots[1].svg.contains("cx=\"690.0\""), "{}", plots[1].svg);
    }

    #[test]
    fn log_scale_spans_whole_decades_with_a_tick_at_each() {
        let scale = LogScale::spanning_decades([25.0, 900.0].into_iter());
        assert_eq!(scale.ticks().map(f64::round).collect::<Vec<_>>(), [10.0, 100.0, 1000.0]);
        assert_eq!((scale.position(10.0), scale.position(1000.0)), (0.0, 1.0));
        assert!((scale.position(100.0) - 0.5).abs() < 1e-9 && scale.position(1.0) == 0.0);
        // Degenerate inputs: a single value, and no values.
        assert_eq!(LogScale::spanning_decades([10.0].into_iter()).position(10.0), 0.0);
        assert!(LogScale::spanning_decades([].into_iter()).ticks().all(f64::is_finite));
    }
}
