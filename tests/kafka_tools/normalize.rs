//! Normalizes tool output that may differ between two clusters or between equivalent tools.

use super::ToolOutput;
use super::command_lines::Step;

/// The normalized output.
#[derive(Debug, PartialEq, Eq)]
pub(crate) struct NormalizedOutput {
    code: i32,
    out: Vec<String>,
    /// The first relevant line of stderr. Set only if the tool failed and printed nothing to stdout.
    err: Option<String>,
}

/// Substrings whose next word depends on the cluster or the time, and is therefore masked.
const VOLATILE_VALUE_MARKERS: [&str; 10] = [
    "TopicId: ",
    "Cluster ID: ",
    "CreateTime:",
    "LogAppendTime:",
    "ottla-cli-",
    "\"logDir\":",
    "directory.id=",
    "log.dirs=",
    "\"directoryId\": ",
    "\"log_dirs\":[\"/",
];
/// Cluster-specific or time-dependent columns in transaction tables.
const VOLATILE_COLUMNS: [&str; 4] =
    ["ProducerId", "LastTimestamp", "CurrentTransactionStartTimeMs", "TransactionDurationMs"];
/// Prefixes of usage errors from tools with subcommands. The usage text itself may differ.
const USAGE_PREFIXES: [&str; 3] = ["usage: ", "error: ", "Command line error: "];
/// Prefixes of lines whose remainder is cluster-specific.
const CLUSTER_SPECIFIC_PREFIXES: [&str; 2] = ["ClusterId: ", "HighWatermark: "];
/// Substrings after which the two tools' output may differ: Kafka's tool continues with an error code's message where
/// Ottla prints the code's name, or with a list in hash order.
const JAVA_TEXT_MARKERS: [&str; 5] = [
    "only supports operations ",
    "is invalid: ",
    "Valid states are: ",
    " takes one of these options: ",
    "since the following feature had an error: ",
];

/// The two orders in which Kafka's tool may print this set of options, depending on hash order. The second is replaced
/// by the first.
const OPTIONS_BY_HASH: [&str; 2] = ["[[bootstrap-server], [config]]", "[[config], [bootstrap-server]]"];

/// The start of an error line of `kafka-acls`, which is followed by a Java stack trace.
const ACLS_FAILED: &str = "Error while executing ACL command: ";

pub(crate) fn normalize(step: &Step<'_>, output: &ToolOutput) -> NormalizedOutput {
    let mut out: Vec<String> = output.stdout.lines().filter(|line| !is_noise(line)).map(line).collect();
    let error = out.iter().position(|line| line.starts_with("Error: ") || line.starts_with(ACLS_FAILED));
    if let Some(index) = error.filter(|_| step.tool != "consumer-groups") {
        // Drop the Java stack trace.
        out.truncate(index + 1);
    }
    if step.tool.ends_with("groups") && step.arguments.contains("--list") {
        // Collapse whitespace, because column widths depend on groups that were filtered out above.
        out.iter_mut().for_each(|line| *line = line.split_whitespace().collect::<Vec<_>>().join(" "));
    }
    if step.arguments.contains("--replication") {
        out.iter_mut().filter(|line| line.ends_with("Leader\t")).for_each(|line| *line = mask_quorum_row(line));
    }
    if step.tool == "delegation-tokens" {
        out.iter_mut().for_each(|line| *line = mask_token(line));
    }
    if step.tool == "transactions" {
        out = mask_transaction_table(&out);
    }
    if step.tool == "acls" {
        // Remove indentation before sorting, because list items after the first are indented by one more space.
        out.iter_mut().for_each(|line| *line = line.trim_start().to_owned());
    }
    // Kafka's tool orders ACLs by a hash that differs between JVM runs.
    if step.is_unordered || step.tool == "acls" {
        out.sort_unstable();
    }
    let compares_stderr = out.iter().all(String::is_empty) && output.code != 0;
    let is_usage = |line: &&str| USAGE_PREFIXES.iter().any(|start| line.starts_with(start));
    let err = output
        .stderr
        .lines()
        .map(str::trim_end)
        .find(|line| !line.is_empty() && !is_noise(line))
        .map(|text| if is_usage(&text) { "<usage>".into() } else { line(text) });
    NormalizedOutput { code: output.code, out, err: err.filter(|_| compares_stderr) }
}

/// Whether a line is ignored in the comparison: a deprecation notice, a console consumer's generated group, or Java's
/// rendering of bootstrap records.
fn is_noise(line: &str) -> bool {
    line.contains("is deprecated and will be removed")
        || line.starts_with("The consumer rebalance protocol")
        || line.starts_with("console-consumer-")
        || line.starts_with("Bootstrap metadata: ")
}

/// Masks a quorum member's directory ID, offset and timestamps, but keeps the column widths.
fn mask_quorum_row(line: &str) -> String {
    const MASKED_COLUMNS: [usize; 4] = [1, 2, 4, 5];
    let cell = |(index, cell): (usize, &str)| match cell {
        cell if MASKED_COLUMNS.contains(&index) => format!("<{} wide, age {}>", cell.len(), cell.contains(" ms ago")),
        cell => cell.to_string(),
    };
    line.split('\t').enumerate().map(cell).collect::<Vec<_>>().join("\t")
}

/// Masks a token's random values and timestamps. Kafka's tool prints local time and Ottla's prints UTC.
fn mask_token(line: &str) -> String {
    let is_time = |word: &str| word.len() == 16 && word.contains('T') && word.ends_with(|c: char| c.is_ascii_digit());
    let is_random = |word: &str| word.len() >= 22 && !word.trim_start_matches(':').contains(':');
    let word = |word: &str| match word {
        word if is_time(word) => "<time>".into(),
        word if is_random(word) => format!("<{} random>", word.len()),
        word => word.to_owned(),
    };
    line.split(' ').map(word).collect::<Vec<_>>().join(" ")
}

/// Masks the cluster-specific numbers in a transaction table. Each becomes `<N wide>`, so that the column widths are
/// still compared.
fn mask_transaction_table(table: &[String]) -> Vec<String> {
    let columns: Vec<&str> =
        table.first().map(|line| line.split('\t').map(str::trim_end).collect()).unwrap_or_default();
    let cell = |(index, cell): (usize, &str)| match columns.get(index) {
        Some(column) if VOLATILE_COLUMNS.contains(column) && cell.trim_end().parse::<i64>().is_ok() => {
            format!("<{} wide>", cell.len())
        }
        _ => cell.to_owned(),
    };
    let line = |line: &String| line.split('\t').enumerate().map(cell).collect::<Vec<_>>().join("\t");
    table.iter().map(line).collect()
}

fn line(text: &str) -> String {
    if let Some(prefix) = CLUSTER_SPECIFIC_PREFIXES.iter().find(|prefix| text.starts_with(**prefix)) {
        return format!("{prefix}*");
    }
    if let Some((action, _reason)) = text.split_once(": ").filter(|(action, _)| action.starts_with("Failed to ")) {
        return format!("{action}: *");
    }
    // Strip Java exception class names.
    let text = text.trim_start_matches("org.apache.kafka.common.KafkaException: ");
    let text = text.trim_start_matches("org.apache.kafka.common.config.ConfigException: ");
    let text = text.trim_start_matches("joptsimple.UnavailableOptionException: ");
    let text = text.trim_start_matches("java.lang.RuntimeException: ");
    let mut text = text.replace(OPTIONS_BY_HASH[1], OPTIONS_BY_HASH[0]);
    for marker in VOLATILE_VALUE_MARKERS {
        let mut from = 0;
        while let Some(index) = text[from..].find(marker) {
            let start = from + index + marker.len();
            let end = text[start..].find(['\t', ' ', ',', '|', '}']).map_or(text.len(), |length| start + length);
            text.replace_range(start..end, "*");
            from = start;
        }
    }
    for marker in JAVA_TEXT_MARKERS {
        if let Some(index) = text.find(marker) {
            text.truncate(index + marker.len());
        }
    }
    text
}
