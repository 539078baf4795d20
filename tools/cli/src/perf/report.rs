//! Formats benchmark results.

use std::fmt::Write as _;

use loadgen::{ClientSummary, Latency, Summary};
use toolkit::error::{Failure, Outcome};
use toolkit::terminal_output::{OutputArgs, print_as};

pub(super) fn print(output: OutputArgs, summary: &Summary) -> Outcome {
    print_as(output, summary, text)
}

/// Fails if any records were rejected or lost, so that the command exits with a non-zero code.
pub(super) fn check_errors(summary: &Summary) -> Outcome {
    let clients = [("produced", &summary.produced), ("consumed", &summary.consumed)];
    for (name, client) in clients {
        let Some(client) = client.as_ref().filter(|client| client.error_count() > 0) else { continue };
        return Err(Failure::Input(format!("not all records were {name}: {}", format_errors(client))));
    }
    match summary.missing {
        0 => Ok(()),
        missing => {
            Err(Failure::Input(format!("{} records were produced but never consumed", with_separators(missing))))
        }
    }
}

fn text(summary: &Summary) -> String {
    let mut text = String::new();
    let unit = "ms";
    // The results of `writeln!` below are ignored, because writing to a string cannot fail.
    for (name, label, client) in [
        ("produced", "from scheduled send to acknowledgement", &summary.produced),
        ("consumed", "per fetch", &summary.consumed),
    ] {
        let Some(client) = client else { continue };
        let _ = writeln!(
            text,
            "{name:<11} {} records in {:.2} s: {} records/s, {:.1} MB/s, {} requests/s",
            with_separators(client.records),
            client.seconds,
            with_separators(client.records_per_second as u64),
            client.megabytes_per_second,
            with_separators(client.requests_per_second as u64),
        );
        if client.latency.count > 0 {
            let _ = writeln!(text, "{:<11} {}   {label}", "", latency(&client.latency, unit));
        }
        if client.error_count() > 0 {
            let _ = writeln!(text, "{:<11} errors: {}", "", format_errors(client));
        }
        if client.retried > 0 {
            let _ = writeln!(text, "{:<11} retried after a leader change: {}", "", with_separators(client.retried));
        }
    }
    if let Some(end_to_end) = &summary.end_to_end {
        let _ =
            writeln!(text, "{:<11} {}   from scheduled send to consumption", "end to end", latency(end_to_end, unit));
    }
    let _ = writeln!(text, "{:<11} {:.2} s of CPU", "client", summary.client_cpu_seconds);
    if let Some(rate) = summary.sustainable_rate {
        let _ = writeln!(text, "{:<11} {} records/s", "sustainable", with_separators(rate as u64));
    }
    if summary.unsent > 0 {
        let _ = writeln!(
            text,
            "TARGET RATE NOT REACHED: {} scheduled records were not sent; the latencies above exclude them",
            with_separators(summary.unsent)
        );
    }
    if summary.missing > 0 {
        let _ = writeln!(text, "MISSING: {} records were never consumed", with_separators(summary.missing));
    }
    if summary.interrupted {
        let _ = writeln!(text, "interrupted; the results are partial");
    }
    text
}

pub(super) fn latency(latency: &Latency, unit: &str) -> String {
    let Latency { mean, p50, p90, p99, p99_9, max, .. } = latency;
    format!("{unit}: mean {mean:.2}  p50 {p50:.2}  p90 {p90:.2}  p99 {p99:.2}  p99.9 {p99_9:.2}  max {max:.2}")
}

fn format_errors(client: &ClientSummary) -> String {
    let format_error = |(reason, count): (&String, &u64)| format!("{reason} {}", with_separators(*count));
    client.errors.iter().map(format_error).collect::<Vec<_>>().join(", ")
}

/// Formats a number with thousands separators.
pub(super) fn with_separators(number: u64) -> String {
    let digits = number.to_string();
    let mut text = String::new();
    for (index, digit) in digits.chars().enumerate() {
        if index > 0 && (digits.len() - index).is_multiple_of(3) {
            text.push(',');
        }
        text.push(digit);
    }
    text
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn numbers_have_commas() {
        assert_eq!([0, 999, 1000, 1_234_567].map(with_separators), ["0", "999", "1,000", "1,234,567"]);
    }

    #[test]
    fn errors_or_missing_records_fail_the_benchmark() {
        let good = ClientSummary { records: 5, ..ClientSummary::default() };
        let mut summary = Summary { produced: Some(good.clone()), ..Summary::default() };
        assert!(check_errors(&summary).is_ok() && text(&summary).starts_with("produced    5 records in"));
        summary.missing = 1;
        assert!(check_errors(&summary).is_err() && text(&summary).contains("MISSING: 1 records"));
        let bad = ClientSummary { errors: [("MESSAGE_TOO_LARGE".to_string(), 3)].into(), ..good };
        let summary = Summary { produced: Some(bad), ..Summary::default() };
        let failure = check_errors(&summary).unwrap_err().to_string();
        assert!(failure.contains("MESSAGE_TOO_LARGE 3"), "{failure}");
    }
}
