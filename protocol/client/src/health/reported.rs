//! Findings that only a broker can make, which it reports as entries of DescribeConfigs.

use super::partitions::abbreviated_list;
use super::{Finding, Level, certificate, disk, share_groups};

/// The name of the read-only config entries. A broker returns them only if they are requested by name.
pub const WARNING_KEY: &str = "ottla.warning";
/// The check that warns about a Schema Registry that anyone can change.
pub const REGISTRY_CHECK: &str = "registry";

/// Separates the check, the message and the remedy. It is replaced where it occurs in them.
const SEPARATOR: &str = "\n";

const LOGS_CHECK: &str = "logs";
/// Follows the remedy of a failure.
const FAIL: &str = "fail";

/// Whether the value of a [`WARNING_KEY`] entry says that a disk is full or stalled.
#[must_use]
pub fn is_disk_warning(value: &str) -> bool {
    value.split(SEPARATOR).next() == Some(disk::CHECK)
}

/// The finding for `count` partitions whose only replica is offline. `names` are those that the user may see.
#[must_use]
pub fn offline_logs(broker_id: i32, count: usize, names: &[String]) -> Finding {
    failed_logs(broker_id, "cannot use the only log of", count, names)
}

/// Like [`offline_logs`], for partitions with corrupt records that have not been repaired.
#[must_use]
pub fn corrupt_logs(broker_id: i32, count: usize, names: &[String]) -> Finding {
    failed_logs(broker_id, "has corrupt records in", count, names)
}

/// Like [`offline_logs`], for partitions with a transaction that has outlived every timeout. An unclean election leaves one if
/// it loses the transaction's marker.
#[must_use]
pub fn hanging_transactions(broker_id: i32, count: usize, names: &[String]) -> Finding {
    let what =
        describe_logs(broker_id, "has a hanging transaction, at which read_committed consumers stop, in", count, names);
    let remedy = format!(
        "run `kafka-transactions find-hanging --broker-id {broker_id}`, and end each with `kafka-transactions abort`, which \
         discards its records in that partition"
    );
    Finding::warn(LOGS_CHECK, what, remedy)
}

/// Like [`offline_logs`], for partitions that stay in tiered storage although it has been turned off.
#[must_use]
pub fn unfinished_tier_exits(broker_id: i32, count: usize, names: &[String]) -> Finding {
    let what =
        describe_logs(broker_id, "needs tiered storage until all replicas have the same records in", count, names);
    let remedy = format!(
        "keep the bucket, bring all replicas in sync and finalize any upgrade; if it lasts, follow the warning in the log of \
         broker {broker_id}"
    );
    Finding::warn(LOGS_CHECK, what, remedy)
}

fn failed_logs(broker_id: i32, problem: &str, count: usize, names: &[String]) -> Finding {
    let remedy = format!("find the cause and the remedy among the errors in the log of broker {broker_id}");
    Finding::fail(LOGS_CHECK, describe_logs(broker_id, problem, count, names), remedy)
}

fn describe_logs(broker_id: i32, problem: &str, count: usize, names: &[String]) -> String {
    let partitions = if count == 1 { "1 partition".to_owned() } else { format!("{count} partitions") };
    let names = if names.is_empty() { String::new() } else { format!(": {}", abbreviated_list(names)) };
    format!("broker {broker_id} {problem} {partitions}{names}")
}

/// The value of the entry for a warning.
#[must_use]
pub fn encode_warning(finding: &Finding) -> String {
    let parts = [finding.check, &finding.what, finding.cure.as_deref().unwrap_or_default()];
    let text = parts.map(|part| part.replace(SEPARATOR, "\\n")).join(SEPARATOR);
    if finding.level == Level::Fail { [&text, FAIL].join(SEPARATOR) } else { text }
}

/// The warning in the value of an entry.
pub(super) fn decode_warning(value: &str) -> Finding {
    let mut parts = value.split(SEPARATOR);
    let name = parts.next();
    // A later release may have checks that this one does not know.
    let check = [share_groups::CHECK, REGISTRY_CHECK, LOGS_CHECK, disk::CHECK, certificate::CHECK]
        .into_iter()
        .find(|check| name == Some(check))
        .unwrap_or("broker");
    let (what, remedy) = (parts.next().unwrap_or_default(), parts.next().unwrap_or_default());
    if parts.next() == Some(FAIL) { Finding::fail(check, what, remedy) } else { Finding::warn(check, what, remedy) }
}
