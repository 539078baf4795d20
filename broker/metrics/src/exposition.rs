//! A chunked writer for the Prometheus text format, version 0.0.4.

use std::fmt::{Display, Write};

use bytes::Bytes;
use foundation::instruments::{Histogram, HistogramSnapshot};

/// A chunk is sent once it reaches this size.
const CHUNK_BYTES: usize = 16 * 1024;
/// Buffer capacity beyond `CHUNK_BYTES`, because the last line of a chunk may run past that size.
const LINE_BYTES: usize = 1024;
/// The bucket bounds of latency histograms. An entry `n` stands for 2^n microseconds, so they range from 64 us to 67 s.
const TIME_POWERS: [usize; 11] = [6, 8, 10, 12, 14, 16, 18, 20, 22, 24, 26];
/// Bucket bounds of unitless histograms, as powers of two.
const NUMBER_POWERS: [usize; 10] = [1, 2, 3, 4, 5, 6, 7, 8, 9, 10];
/// The quantiles that summaries report, as label text and fraction. They match the percentiles of Kafka's metrics.
const QUANTILES: [(&str, f64); 6] =
    [("0.50", 0.5), ("0.75", 0.75), ("0.95", 0.95), ("0.98", 0.98), ("0.99", 0.99), ("0.999", 0.999)];

/// The metric type in a family's `TYPE` line.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum MetricType {
    Counter,
    Gauge,
    Summary,
    Histogram,
    /// For counters whose names do not end in `_total`, such as those that follow Confluent's `persec` naming
    /// convention.
    Untyped,
}

/// The value of a label.
#[derive(Clone, Copy)]
pub(super) enum Label<'a> {
    Text(&'a str),
    Number(i64),
}

pub(super) type Labels<'a> = &'a [(&'static str, Label<'a>)];

/// The output of one scrape.
pub(super) struct Exposition<'a> {
    text: String,
    send: Box<dyn FnMut(Bytes) -> bool + 'a>,
    /// False once the reader has disconnected.
    is_connected: bool,
}

impl<'a> Exposition<'a> {
    /// `send` receives each chunk and returns false to stop the output.
    pub(super) fn new(send: impl FnMut(Bytes) -> bool + 'a) -> Exposition<'a> {
        Exposition { text: String::with_capacity(CHUNK_BYTES + LINE_BYTES), send: Box::new(send), is_connected: true }
    }

    /// Starts a metric family. Its samples must follow.
    pub(super) fn family(&mut self, name: &str, kind: MetricType, help: &str) {
        let kind = match kind {
            MetricType::Counter => "counter",
            MetricType::Gauge => "gauge",
            MetricType::Summary => "summary",
            MetricType::Histogram => "histogram",
            MetricType::Untyped => "untyped",
        };
        // Writing to a string cannot fail, here and below.
        let _ = writeln!(self.text, "# HELP {name} {help}\n# TYPE {name} {kind}");
    }

    /// Writes a sample of the current family.
    pub(super) fn sample(&mut self, name: &str, labels: Labels<'_>, value: impl Display) {
        self.line(name, "", labels, None, value);
    }

    /// Writes a sample that a client pushed (KIP-714). `labels` holds two preformatted label lists, which are joined;
    /// either may be empty.
    pub(super) fn pushed_sample(&mut self, name: &str, labels: [&str; 2], value: f64) {
        if !self.is_connected {
            return;
        }
        let comma = if labels.iter().any(|part| part.is_empty()) { "" } else { "," };
        let _ = writeln!(self.text, "{name}{{{}{comma}{}}} {value}", labels[0], labels[1]);
        self.send_if_full();
    }

    /// Writes a family with one unlabeled sample.
    pub(super) fn single(&mut self, name: &str, kind: MetricType, help: &str, value: impl Display) {
        self.family(name, kind, help);
        self.sample(name, &[], value);
    }

    /// Writes a microsecond histogram as a summary in milliseconds. Quantiles cover the last 15 to 30 seconds; the sum
    /// and count are totals since startup.
    pub(super) fn summary_ms(&mut self, name: &str, labels: Labels<'_>, histogram: &Histogram) {
        let recent = histogram.recent();
        for (text, fraction) in QUANTILES {
            let quantile = ("quantile", Label::Text(text));
            self.line(name, "", labels, Some(quantile), recent.quantile(fraction) / 1e3);
        }
        let counts = histogram.snapshot();
        self.line(name, "_sum", labels, None, counts.sum as f64 / 1e3);
        self.line(name, "_count", labels, None, counts.total());
    }

    /// Writes a microsecond histogram with buckets in seconds.
    pub(super) fn histogram_seconds(&mut self, name: &str, labels: Labels<'_>, histogram: &Histogram) {
        self.histogram(name, labels, &histogram.snapshot(), &TIME_POWERS, 1e6);
    }

    /// Writes several microsecond histograms merged into one.
    pub(super) fn merged_histogram_seconds<'h>(
        &mut self,
        name: &str,
        labels: Labels<'_>,
        histograms: impl Iterator<Item = &'h Histogram>,
    ) {
        let all = histograms.map(Histogram::snapshot).fold(Histogram::new().snapshot(), HistogramSnapshot::merge);
        self.histogram(name, labels, &all, &TIME_POWERS, 1e6);
    }

    /// Writes a histogram of unitless values.
    pub(super) fn histogram_numbers(&mut self, name: &str, labels: Labels<'_>, histogram: &Histogram) {
        self.histogram(name, labels, &histogram.snapshot(), &NUMBER_POWERS, 1.0);
    }

    fn histogram(&mut self, name: &str, labels: Labels<'_>, counts: &HistogramSnapshot, powers: &[usize], unit: f64) {
        for power in powers {
            // Prometheus's `le` bound is inclusive, but a `Histogram` bucket's bound is exclusive, so subtract one from
            // the bound. Skip that for latencies, where one microsecond is negligible.
            let end = if unit == 1.0 { (1u64 << power) - 1 } else { 1 << power };
            let le = (end as f64 / unit).to_string();
            self.line(name, "_bucket", labels, Some(("le", Label::Text(&le))), counts.below_power(*power));
        }
        self.line(name, "_bucket", labels, Some(("le", Label::Text("+Inf"))), counts.total());
        self.line(name, "_sum", labels, None, counts.sum as f64 / unit);
        self.line(name, "_count", labels, None, counts.total());
    }

    fn line(
        &mut self,
        name: &str,
        suffix: &str,
        labels: Labels<'_>,
        extra_label: Option<(&'static str, Label<'_>)>,
        value: impl Display,
    ) {
        if !self.is_connected {
            return;
        }
        self.text.push_str(name);
        self.text.push_str(suffix);
        let mut separator = '{';
        for (name, label) in labels.iter().copied().chain(extra_label) {
            self.text.push(separator);
            separator = ',';
            self.text.push_str(name);
            self.text.push_str("=\"");
            match label {
                Label::Text(text) => self.escape(text),
                Label::Number(number) => {
                    let _ = write!(self.text, "{number}");
                }
            }
            self.text.push('"');
        }
        if separator == ',' {
            self.text.push('}');
        }
        let _ = writeln!(self.text, " {value}");
        self.send_if_full();
    }

    fn send_if_full(&mut self) {
        if self.text.len() >= CHUNK_BYTES {
            let full = std::mem::replace(&mut self.text, String::with_capacity(CHUNK_BYTES + LINE_BYTES));
            self.is_connected = (self.send)(full.into());
        }
    }

    fn escape(&mut self, text: &str) {
        if !text.contains(['\\', '"', '\n']) {
            return self.text.push_str(text);
        }
        for c in text.chars() {
            match c {
                '\\' => self.text.push_str("\\\\"),
                '"' => self.text.push_str("\\\""),
                '\n' => self.text.push_str("\\n"),
                other => self.text.push(other),
            }
        }
    }

    /// Sends the last partial chunk.
    pub(super) fn finish(mut self) {
        if self.is_connected && !self.text.is_empty() {
            (self.send)(std::mem::take(&mut self.text).into());
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn render(write: impl FnOnce(&mut Exposition<'_>)) -> (String, usize) {
        let (mut text, mut chunks) = (String::new(), 0);
        let mut out = Exposition::new(|chunk| {
            text.push_str(std::str::from_utf8(&chunk).unwrap());
            chunks += 1;
            true
        });
        write(&mut out);
        out.finish();
        (text, chunks)
    }

    #[test]
    fn samples_use_prometheus_text_format() {
        let (text, _) = render(|out| {
            out.single("up", MetricType::Gauge, "Whether it is.", 1);
            out.sample("g", &[("group", Label::Text("a\"\\\nb")), ("partition", Label::Number(-1))], f64::NAN);
        });
        assert_eq!(
            text,
            "# HELP up Whether it is.\n# TYPE up gauge\nup 1\ng{group=\"a\\\"\\\\\\nb\",partition=\"-1\"} NaN\n"
        );
    }

    #[test]
    fn buckets_are_cumulative_and_end_with_inf() {
        let histogram = Histogram::new();
        [1, 1, 2, 3, 900, 5000].into_iter().for_each(|value| histogram.record(value));
        let (text, _) = render(|out| out.histogram_numbers("h", &[], &histogram));
        for line in ["h_bucket{le=\"1\"} 2\n", "h_bucket{le=\"3\"} 4\n", "h_bucket{le=\"+Inf\"} 6\n", "h_count 6\n"] {
            assert!(text.contains(line), "{line} in {text}");
        }
        let (text, _) = render(|out| out.histogram_seconds("h", &[], &histogram));
        assert!(text.contains("h_bucket{le=\"0.001024\"} 5\n") && text.contains("h_sum 0.005907\n"), "{text}");
    }

    #[test]
    fn output_is_chunked_and_stops_when_reader_disconnects() {
        let many = |out: &mut Exposition<'_>| (0..10_000).for_each(|i| out.sample("a_name", &[], i));
        let (text, chunks) = render(many);
        assert_eq!(text.lines().count(), 10_000);
        assert!(chunks > 5);
        let mut sent = 0;
        let mut out = Exposition::new(|_| {
            sent += 1;
            false
        });
        many(&mut out);
        out.finish();
        assert_eq!(sent, 1);
    }
}
