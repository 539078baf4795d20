//! `kafka-streams-groups`: validates the options and dispatches to the requested action.

mod change;
mod show;

use std::collections::BTreeSet;

use client::{ClientError, Cluster};
use ordered::CollectOrdered;
use protocol::messages::list_groups::ListedGroup;
use toolkit::admin::groups;
use toolkit::admin::streams_groups::STREAMS;
use toolkit::error::{Failure, Outcome};

use super::consumer_groups::{SCENARIOS, print_group_error};
use super::errors::exception;
use super::flags::{Flag, ParsedArgs, switch, value};
use super::{BOOTSTRAP_SERVER, COMMAND_CONFIG, connect, require_one_action};

const VIEWS: [&str; 4] = ["members", "offsets", "state", "topology"];

pub(crate) const FLAGS: &[Flag] = &[
    BOOTSTRAP_SERVER,
    COMMAND_CONFIG,
    switch("list", "List streams groups, one per line"),
    switch("describe", "Describe the lag, members or state of groups"),
    switch("delete", "Delete inactive groups"),
    switch("reset-offsets", "Reset the offsets of inactive groups"),
    switch("delete-offsets", "Delete an inactive group's committed offsets in its input topics"),
    value("group", "name", "Streams group, which is the application ID; can be repeated"),
    switch("all-groups", "Apply to all streams groups"),
    value("input-topic", "name[:0,1]", "Input topic, optionally with a list of partitions; can be repeated"),
    switch("all-input-topics", "All source topics for which the group has committed offsets"),
    switch("members", "With --describe, show members and their tasks instead of lag"),
    switch("offsets", "With --describe, show the lag of the active tasks (default)"),
    value("state", "states", "With --describe, show the group state; with --list, filter by these states").optional(),
    switch("topology", "With --describe, fail as Kafka does without a plug-in: Ottla stores no topology descriptions"),
    switch("verbose", "With --describe, show additional columns"),
    switch("dry-run", "With --reset-offsets, show the new offsets without committing them"),
    switch("execute", "With --reset-offsets, commit the new offsets"),
    switch("export", "With --reset-offsets, print the new offsets as CSV for --from-file"),
    value("to-offset", "n", "Reset to this offset"),
    value("from-file", "file", "Reset to the offsets in this CSV file, in the format of --export"),
    value("to-datetime", "time", "Reset to the first record at or after YYYY-MM-DDThh:mm:ss.sss"),
    value("by-duration", "duration", "Reset to the first record within this duration before now, such as P1DT2H3M4S"),
    switch("to-earliest", "Reset to the earliest offset"),
    switch("to-latest", "Reset to the latest offset"),
    switch("to-current", "Reset to the committed offset"),
    value("shift-by", "n", "Shift the offset by n records; n can be negative"),
    value(
        "delete-internal-topic",
        "name",
        "With --reset-offsets --execute, delete this internal topic; can be repeated",
    ),
    switch(
        "delete-all-internal-topics",
        "With --delete or --reset-offsets --execute, delete the changelog and repartition topics",
    ),
    value("timeout", "ms", "No effect: this option applies only to the Java client"),
];

pub(crate) async fn run(parsed: &ParsedArgs) -> Outcome {
    validate_options(parsed)?;
    let actions = ["list", "describe", "delete", "reset-offsets", "delete-offsets"];
    let action =
        require_one_action(parsed, &actions, "--list, --describe, --delete, --reset-offsets, or --delete-offsets.")?;
    let cluster = connect(parsed).await?;
    let outcome = match action {
        "list" => show::list(&cluster, parsed).await,
        "describe" => show::describe(&cluster, parsed).await,
        "delete" => change::delete_groups(&cluster, parsed).await,
        "reset-offsets" => change::reset_offsets(&cluster, parsed).await,
        _ => change::delete_offsets(&cluster, parsed).await,
    };
    match outcome {
        // Kafka's tool writes these errors to standard output and exits with 1.
        Err(Failure::Client(error)) if error.code().is_some() => {
            print_group_error(&format!("Executing streams group command failed due to {}", exception(&error)))?;
            eprint!("{}", Failure::Client(error).remedy_line());
            Err(Failure::AlreadyReported)
        }
        outcome => outcome,
    }
}

/// The messages are Kafka's.
fn validate_options(parsed: &ParsedArgs) -> Outcome {
    let has = |flag| parsed.has(flag);
    let is_misplaced = |flag: &&str| parsed.has(flag) && !has("describe") && !(*flag == "state" && has("list"));
    if let Some(flag) = VIEWS.into_iter().chain(["verbose"]).find(is_misplaced) {
        return Err(Failure::Usage(format!(
            "Option(s) [{flag}] are unavailable given other options on the command line"
        )));
    }
    parsed.ensure_present("bootstrap-server")?;
    for flag in ["to-offset", "shift-by", "timeout"] {
        parsed.number::<i64>(flag)?;
    }
    let (lacks_groups, has_topics) =
        (!has("group") && !has("all-groups"), has("input-topic") || has("all-input-topics"));
    let (resets, needs_group) = (has("reset-offsets"), "takes one of these options: [all-groups], [group]");
    let view_count = VIEWS.into_iter().filter(|view| has(view)).count();
    let rules = [
        ("describe", lacks_groups, needs_group),
        ("describe", view_count > 1, "takes at most one of these options: [members], [offsets], [state], [topology]"),
        ("describe", parsed.value("state")?.is_some(), "does not take a value for [state]"),
        ("delete", lacks_groups, needs_group),
        (
            "delete-offsets",
            !has_topics || !has("group"),
            "takes the [group] and one of these options: [all-input-topics], [input-topic]",
        ),
        ("delete-offsets", parsed.values("group").count() > 1, "supports only one [group] at a time"),
        ("reset-offsets", has("dry-run") && has("execute"), "only accepts one of [execute] and [dry-run]"),
        ("reset-offsets", !has("dry-run") && !has("execute"), "takes the option: [execute] or [dry-run]"),
        ("reset-offsets", lacks_groups, needs_group),
        (
            "delete-all-internal-topics",
            !resets && !has("delete"),
            "takes one of these options: [delete], [reset-offsets]",
        ),
        ("delete-all-internal-topics", resets && !has("execute"), "takes [execute] when [reset-offsets] is used."),
        ("delete-internal-topic", !resets || !has("execute"), "takes [reset-offsets] when [execute] is used."),
    ];
    if let Some((flag, _, rule)) = rules.into_iter().find(|(flag, is_broken, _)| has(flag) && *is_broken) {
        return Err(Failure::Usage(format!("Option [{flag}] {rule}")));
    }
    let rules = [
        (
            has("delete") && has_topics,
            "Kafka Streams does not support topic-specific offset deletion from a streams group.",
        ),
        (!resets && (has("dry-run") || has("execute")), "Only Option [reset-offsets] accepts [execute] or [dry-run]"),
        (
            resets && !has_topics && !has("from-file"),
            "One of the reset scopes should be defined: --all-input-topics, --input-topic.",
        ),
    ];
    if let Some((_, rule)) = rules.into_iter().find(|(is_broken, _)| *is_broken) {
        return Err(Failure::Usage(rule.to_owned()));
    }
    if resets && !SCENARIOS.into_iter().any(has) {
        let all = SCENARIOS.map(|scenario| format!("[{scenario}]")).join(", ");
        return Err(Failure::Usage(format!(
            "Option '[reset-offsets]' requires one of the following scenarios: [{all}]"
        )));
    }
    for scenario in SCENARIOS {
        parsed.excludes(scenario, &SCENARIOS.into_iter().filter(|other| *other != scenario).collect::<Vec<_>>())?;
    }
    parsed.excludes("group", &["all-groups", "list"])?;
    parsed.excludes("input-topic", &["list", "describe"])
}

async fn all_groups(cluster: &Cluster) -> Result<Vec<ListedGroup>, ClientError> {
    let mut all = groups::list(cluster).await?;
    all.retain(|group| group.group_type.eq_ignore_ascii_case(STREAMS));
    Ok(all)
}

/// Returns the groups selected by `--group` or `--all-groups`.
async fn selected_groups(cluster: &Cluster, parsed: &ParsedArgs) -> Result<BTreeSet<String>, ClientError> {
    Ok(match parsed.has("all-groups") {
        true => all_groups(cluster).await?.into_iter().map(|group| group.group_id).collect_set(),
        false => parsed.values("group").map(str::to_owned).collect_set(),
    })
}
