//! `kafka-share-groups`: validates the options and dispatches to the requested action.

mod change;
mod show;

use client::{ClientError, Cluster};
use ordered::CollectOrdered;
use protocol::messages::list_groups::ListedGroup;
use toolkit::admin::groups;
use toolkit::admin::groups::SHARE;
use toolkit::error::{Failure, Outcome};

use super::consumer_groups::print_group_error;
use super::errors::exception;
use super::flags::{Flag, ParsedArgs, switch, value};
use super::{BOOTSTRAP_SERVER, COMMAND_CONFIG, connect, require_one_action};

/// The options that select the target of `--reset-offsets`.
const SCENARIOS: [&str; 3] = ["to-datetime", "to-earliest", "to-latest"];
const VIEWS: [&str; 3] = ["members", "offsets", "state"];

pub(crate) const FLAGS: &[Flag] = &[
    BOOTSTRAP_SERVER,
    COMMAND_CONFIG,
    switch("list", "List share groups, one per line"),
    switch("describe", "Describe the start offsets and lag, members or state of groups"),
    switch("delete", "Delete inactive groups"),
    switch("reset-offsets", "Reset the start offsets of an inactive group, which is created if necessary"),
    switch("delete-offsets", "Delete an inactive group's progress in a topic"),
    value("group", "name", "Share group; can be repeated with --describe and --delete"),
    switch("all-groups", "Apply to all share groups"),
    value("topic", "name[:0,1]", "Topic, with --reset-offsets optionally with partitions; can be repeated"),
    switch("all-topics", "With --reset-offsets, all topics that the group has consumed"),
    switch("members", "With --describe, show members instead of offsets"),
    switch("offsets", "With --describe, show start offsets and lag (default)"),
    value("state", "states", "With --describe, show the group state; with --list, filter by these states").optional(),
    switch("verbose", "With --describe, show additional columns"),
    switch("dry-run", "With --reset-offsets, show the new offsets without setting them"),
    switch("execute", "With --reset-offsets, set the new offsets"),
    value("to-datetime", "time", "Reset to the first record at or after YYYY-MM-DDThh:mm:ss.sss"),
    switch("to-earliest", "Reset to the earliest offset"),
    switch("to-latest", "Reset to the latest offset"),
    value("timeout", "ms", "No effect: this option applies only to the Java client"),
];

pub(crate) async fn run(parsed: &ParsedArgs) -> Outcome {
    validate_options(parsed)?;
    let actions = ["list", "describe", "delete", "reset-offsets", "delete-offsets"];
    let action =
        require_one_action(parsed, &actions, "--list, --describe, --delete, --reset-offsets, --delete-offsets.")?;
    let cluster = connect(parsed).await?;
    let outcome = match action {
        "list" => show::list(&cluster, parsed).await,
        "describe" => show::describe(&cluster, parsed).await,
        "delete" => change::delete_groups(&cluster, parsed).await,
        "reset-offsets" => change::reset_offsets(&cluster, parsed).await,
        _ => change::delete_offsets(&cluster, parsed).await,
    };
    match outcome {
        // Kafka's tool writes these errors to standard output and exits with 0.
        Err(Failure::Client(error)) if error.code().is_some() => {
            let message = if action == "reset-offsets" { error.kafka_message() } else { exception(&error) };
            print_group_error(&format!("Executing share group command failed due to {message}"))?;
            eprint!("{}", Failure::Client(error).remedy_line());
            Ok(())
        }
        outcome => outcome,
    }
}

fn validate_options(parsed: &ParsedArgs) -> Outcome {
    let has = |flag| parsed.has(flag);
    let is_misplaced = |flag: &&str| parsed.has(flag) && !has("describe") && !(*flag == "state" && has("list"));
    if let Some(flag) = VIEWS.into_iter().chain(["verbose"]).find(is_misplaced) {
        return Err(Failure::Usage(format!(
            "Option(s) [{flag}] are unavailable given other options on the command line"
        )));
    }
    parsed.ensure_present("bootstrap-server")?;
    parsed.number::<i64>("timeout")?;
    let (has_groups, view_count) =
        (has("group") || has("all-groups"), VIEWS.into_iter().filter(|view| has(view)).count());
    let rules = [
        ("describe", !has_groups, "takes one of these options: [all-groups], [group]"),
        ("describe", view_count > 1, "takes at most one of these options: [members], [offsets], [state]"),
        ("describe", parsed.value("state")?.is_some(), "does not take a value for [state]"),
        ("delete", !has_groups, "takes the options [group] or [all-groups]."),
        ("delete", has("group") && has("all-groups"), "takes either [group] or [all-groups], not both."),
        ("delete", has("topic"), "does not take the option: [topic]"),
        ("delete-offsets", !has("group") || !has("topic"), "takes the following options: [group], [topic]"),
        ("reset-offsets", has("dry-run") && has("execute"), "only accepts one of [execute] and [dry-run]"),
        ("reset-offsets", !has("dry-run") && !has("execute"), "takes the option: [execute] or [dry-run]"),
        ("reset-offsets", !has("group"), "takes the option: [group]"),
        ("reset-offsets", !has("topic") && !has("all-topics"), "takes one of these options: [all-topics], [topic]"),
        (
            "reset-offsets",
            !SCENARIOS.into_iter().any(has),
            "takes one of these options: [to-datetime], [to-earliest], [to-latest]",
        ),
    ];
    if let Some((action, _, rule)) = rules.into_iter().find(|(action, is_broken, _)| has(action) && *is_broken) {
        return Err(Failure::Usage(format!("Option [{action}] {rule}")));
    }
    for scenario in SCENARIOS {
        parsed.excludes(scenario, &SCENARIOS.into_iter().filter(|other| *other != scenario).collect::<Vec<_>>())?;
    }
    parsed.excludes("group", &["all-groups", "list"])?;
    parsed.excludes("topic", &["list", "describe"])
}

async fn all_groups(cluster: &Cluster) -> Result<Vec<ListedGroup>, ClientError> {
    let mut all = groups::list(cluster).await?;
    all.retain(|group| group.group_type.eq_ignore_ascii_case(SHARE));
    Ok(all)
}

/// Returns the groups selected by `--group` or `--all-groups`, sorted.
async fn selected_groups(cluster: &Cluster, parsed: &ParsedArgs) -> Result<Vec<String>, ClientError> {
    if parsed.has("all-groups") {
        return Ok(all_groups(cluster).await?.into_iter().map(|group| group.group_id).collect());
    }
    let names: std::collections::BTreeSet<&str> = parsed.values("group").collect_set();
    Ok(names.into_iter().map(str::to_owned).collect())
}
