//! The findings about share groups that do not deliver their records.

use std::time::Duration;

use security::escape::ShellOperand;

use super::{Finding, duration};

pub(super) const CHECK: &str = "queues";

/// The finding for a group that has finished no record of a partition with lag for the time `stalled`.
#[must_use]
pub fn stalled_share_group(group_id: &str, partition: &str, stalled: Duration, has_members: bool) -> Finding {
    let stalled = duration(i64::try_from(stalled.as_millis()).unwrap_or(i64::MAX));
    let message = format!("share group {group_id} is stalled: it has finished no record of {partition} for {stalled}");
    let describe = format!("`ottla group describe {}`", ShellOperand(group_id));
    let remedy = match has_members {
        true => format!(
            "run {describe}; if records are in flight, check the members' logs, and otherwise the log of the partition's leader"
        ),
        false => {
            format!("the group has no members; start its consumers, or delete the group if it is unused ({describe})")
        }
    };
    Finding::warn(CHECK, message, remedy)
}

/// The finding for a group whose dead-letter records could not be written to `topic`.
#[must_use]
pub fn unusable_dead_letter_queue(group_id: &str, topic: &str, remedy: &str) -> Finding {
    let message = format!(
        "share group {group_id} cannot use its dead-letter queue {topic}, so a failed record stalls its partition"
    );
    Finding::warn(CHECK, message, remedy)
}
