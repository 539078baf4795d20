//! `kafka-consumer-groups`: validates the options and dispatches to the requested action.

mod delete;
mod describe;
mod list;
mod reset;
mod reset_file;

use client::Cluster;
use ordered::OrderBy;
use toolkit::admin::groups;
use toolkit::error::{Failure, Outcome};
use toolkit::terminal_output::print_text;

pub(super) use self::delete::{delete_topic_offsets, print_deletions};
pub(super) use self::describe::{coordinator_label, format_assignment};
pub(super) use self::list::{capitalize, filter_values};
pub(super) use self::reset::{plan_absolute_reset, plan_cells, plan_reset, read_file, reset_table, validate_plan};
pub(super) use self::reset_file::write as reset_csv;
use super::errors::exception;
use super::flags::{Flag, ParsedArgs, switch, value};
use super::{BOOTSTRAP_SERVER, COMMAND_CONFIG, connect, require_one_action};

/// The options that select the target of `--reset-offsets`.
pub(super) const SCENARIOS: [&str; 8] =
    ["to-offset", "shift-by", "to-datetime", "by-duration", "to-earliest", "to-latest", "to-current", "from-file"];

pub(crate) const FLAGS: &[Flag] = &[
    BOOTSTRAP_SERVER,
    COMMAND_CONFIG,
    switch("list", "List consumer groups, one per line"),
    switch("describe", "Describe the offsets and lag, members or state of groups"),
    switch("delete", "Delete inactive groups"),
    switch("reset-offsets", "Reset the offsets of inactive groups"),
    switch("delete-offsets", "Delete a group's committed offsets for a topic"),
    value("validate-regex", "regex", "Check whether a regular expression is valid"),
    value("group", "name", "Consumer group; can be repeated"),
    switch("all-groups", "Apply to all consumer groups"),
    value("topic", "name[:0,1]", "Topic, optionally with a list of partitions; can be repeated"),
    switch("all-topics", "With --reset-offsets, all topics for which the group has committed offsets"),
    switch("members", "With --describe, show members instead of offsets"),
    switch("offsets", "With --describe, show offsets and lag (default)"),
    value("state", "states", "With --describe, show the group state; with --list, filter by these states").optional(),
    value("type", "types", "With --list, show group types, or filter by these types").optional(),
    switch("verbose", "With --describe, show additional columns"),
    switch("dry-run", "With --reset-offsets, show the new offsets without committing them"),
    switch("execute", "With --reset-offsets, commit the new offsets"),
    switch("export", "With --reset-offsets, print the new offsets as CSV for --from-file"),
    value("to-offset", "n", "Reset to this offset"),
    value(
        "from-file",
        "file",
        "Reset to the offsets in this CSV file: topic,partition,offset, preceded by the group if there are several",
    ),
    value("to-datetime", "moment", "Reset to the first record at or after YYYY-MM-DDThh:mm:ss.sss"),
    value("by-duration", "duration", "Reset to the first record within this duration before now, such as P1DT2H3M4S"),
    switch("to-earliest", "Reset to the earliest offset"),
    switch("to-latest", "Reset to the latest offset"),
    switch("to-current", "Reset to the committed offset, or to the latest offset if there is none"),
    value("shift-by", "n", "Shift the offset by n records; n can be negative"),
    value("timeout", "ms", "No effect: this option applies only to the Java client"),
];

pub(crate) async fn run(parsed: &ParsedArgs) -> Outcome {
    let actions = ["list", "describe", "delete", "reset-offsets", "delete-offsets", "validate-regex"];
    let listed = "--list, --describe, --delete, --reset-offsets, --delete-offsets, --validate-regex";
    let action = require_one_action(parsed, &actions, listed)?;
    if action == "validate-regex" {
        return validate_regex(parsed.required("validate-regex")?);
    }
    validate_options(parsed, action)?;
    match execute(parsed, action).await {
        // Kafka's tool writes these errors to standard output and exits with 0.
        Err(Failure::Client(error)) if error.code().is_some() => {
            let message = if action == "reset-offsets" { error.kafka_message() } else { exception(&error) };
            print_group_error(&format!("Executing consumer group command failed due to {message}"))?;
            eprint!("{}", Failure::Client(error).remedy_line());
            Ok(())
        }
        Err(Failure::Input(text)) => {
            // Kafka's message may be followed by a line with Ottla's remedy.
            let (message, remedy) = text.split_once('\n').unwrap_or((&text, ""));
            print_group_error(&format!("Executing consumer group command failed due to {message}"))?;
            if !remedy.is_empty() {
                eprintln!("{remedy}");
            }
            Ok(())
        }
        result => result,
    }
}

async fn execute(parsed: &ParsedArgs, action: &str) -> Outcome {
    // Validate the numbers before connecting.
    for flag in ["to-offset", "shift-by", "timeout"] {
        parsed.number::<i64>(flag)?;
    }
    let cluster = connect(parsed).await?;
    match action {
        "list" => list::run(&cluster, parsed).await,
        "describe" => describe::run(&cluster, parsed).await,
        "delete" => delete::groups(&cluster, parsed).await,
        "reset-offsets" => reset::run(&cluster, parsed).await,
        _ => delete::offsets(&cluster, parsed).await,
    }
}

/// Runs `--validate-regex` offline. Like Kafka's tool, exits with 0 even if the expression is invalid.
fn validate_regex(text: &str) -> Outcome {
    match re2::Pattern::new(text) {
        Ok(_) => print_text(&format!("The regular expression `{text}` is valid.\n")),
        Err(error) => print_text(&format!("The regular expression `{text}` is invalid: {error}.\n")),
    }
}

/// Validates the combination of options.
fn validate_options(parsed: &ParsedArgs, action: &'static str) -> Outcome {
    let usage = |text: String| Err(Failure::Usage(text));
    parsed.ensure_present("bootstrap-server")?;
    let allowed_actions = [
        ("members", &["describe"][..]),
        ("offsets", &["describe"]),
        ("verbose", &["describe"]),
        ("state", &["describe", "list"]),
        ("type", &["list"]),
    ];
    if let Some((flag, _)) =
        allowed_actions.iter().find(|(flag, actions)| parsed.has(flag) && !actions.contains(&action))
    {
        return usage(format!("Option(s) [{flag}] are unavailable given other options on the command line"));
    }
    let has_groups = parsed.has("group") || parsed.has("all-groups");
    match action {
        "describe" | "delete" | "reset-offsets" if !has_groups => {
            return usage(format!("Option [{action}] takes one of these options: [group], [all-groups]"));
        }
        "delete-offsets" if !(parsed.has("group") && parsed.has("topic")) => {
            return usage("Option [delete-offsets] takes the following options: [topic], [group]".into());
        }
        _ => {}
    }
    let views = ["members", "offsets", "state"];
    if action == "describe" && views.iter().filter(|view| parsed.has(view)).count() > 1 {
        return usage("Option [describe] takes at most one of these options: [members], [offsets], [state]".into());
    }
    if action == "describe" && parsed.value("state")?.is_some() {
        return usage("Option [describe] does not take a value for [state]".into());
    }
    if action == "reset-offsets" && parsed.has("dry-run") && parsed.has("execute") {
        return usage("Option [reset-offsets] only accepts one of [execute] and [dry-run]".into());
    }
    for scenario in SCENARIOS {
        let others: Vec<&str> = SCENARIOS.into_iter().filter(|other| *other != scenario).collect();
        parsed.excludes(scenario, &others)?;
    }
    parsed.excludes("group", &["all-groups", "list"])?;
    parsed.excludes("topic", &["list", "describe", "delete"])
}

/// Prints a per-group error to standard output, as Kafka's tool does.
pub(super) fn print_group_error(text: &str) -> Outcome {
    print_text(&format!("\nError: {}\n", security::escape::line(text)))
}

/// Returns the groups selected by `--group` or `--all-groups`.
async fn selected_groups(cluster: &Cluster, parsed: &ParsedArgs) -> Result<Vec<String>, Failure> {
    if parsed.has("all-groups") {
        let all = groups::list(cluster).await?;
        return Ok(all.into_iter().filter(groups::is_consumer_group).map(|group| group.group_id).collect());
    }
    let mut names: Vec<String> = parsed.values("group").map(str::to_owned).collect();
    names.order();
    names.dedup();
    Ok(names)
}
