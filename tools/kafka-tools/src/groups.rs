//! `kafka-groups`: lists groups of every type.

use protocol::messages::list_groups::ListedGroup;
use toolkit::admin::groups;
use toolkit::error::{Failure, Outcome};
use toolkit::table::Column;
use toolkit::terminal_output::print_text;

use super::consumer_groups::capitalize;
use super::flags::{Flag, ParsedArgs, switch, value};
use super::table::spaced;
use super::{BOOTSTRAP_SERVER, COMMAND_CONFIG, connect};

pub(crate) const FLAGS: &[Flag] = &[
    BOOTSTRAP_SERVER,
    COMMAND_CONFIG,
    switch("list", "List groups of every type"),
    value("group-type", "type", "Filter by group type: classic, consumer or share"),
    value("protocol", "name", "Filter by protocol type"),
    switch("consumer", "List only consumer groups"),
    switch("share", "List only share groups"),
    switch("streams", "List only streams groups"),
];

/// The group types, including those that only other brokers support.
const TYPES: [&str; 4] = ["classic", "consumer", "share", "streams"];
/// The minimum column width.
const WIDTH: usize = 20;

pub(crate) async fn run(parsed: &ParsedArgs) -> Outcome {
    if !parsed.has("list") {
        return Err(Failure::Usage("Command must include exactly one action: --list.".into()));
    }
    let group_type = parsed.value("group-type")?.map(str::to_lowercase);
    if group_type.as_deref().is_some_and(|group_type| !TYPES.contains(&group_type)) {
        return Err(Failure::Usage("--group-type must be a valid group type.".into()));
    }
    for type_flag in ["consumer", "share", "streams"] {
        let others = ["consumer", "group-type", "protocol", "share", "streams"];
        parsed.excludes(type_flag, &others.into_iter().filter(|other| *other != type_flag).collect::<Vec<_>>())?;
    }
    let protocol = parsed.value("protocol")?;
    let mut found = groups::list(&connect(parsed).await?).await?;
    found.retain(|group| {
        group_type.as_ref().is_none_or(|group_type| group.group_type.to_lowercase() == *group_type)
            && protocol.is_none_or(|protocol| group.protocol_type == protocol)
            && (!parsed.has("consumer") || groups::is_consumer_group(group))
            && (!parsed.has("share") || group.group_type.eq_ignore_ascii_case("share"))
            && (!parsed.has("streams") || group.group_type.eq_ignore_ascii_case("streams"))
    });
    let cells = found.iter().flat_map(|group| [&group.group_id, &group.group_type, &group.protocol_type]);
    let width = cells.map(String::len).max().unwrap_or(0).max(WIDTH);
    let column =
        |heading, cell: fn(&ListedGroup) -> String| Column::fixed(heading, width, found.iter().map(cell).collect());
    print_text(&spaced(&[
        column("GROUP", |group| group.group_id.clone()),
        column("TYPE", |group| capitalize(&group.group_type)),
        column("PROTOCOL", |group| group.protocol_type.clone()),
    ]))
}
