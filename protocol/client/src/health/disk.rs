//! Health check of the brokers' log directories.

use protocol::ErrorCode;
use protocol::messages::describe_log_dirs::DescribeLogDirsResult;

use super::Finding;

pub(super) const CHECK: &str = "disk";
/// The free space, in percent of the volume, below which the check warns or fails. It fails only if the free space is
/// also below `FREE_FAIL_BYTES`.
const FREE_WARN_PERCENT: i64 = 15;
const FREE_FAIL_PERCENT: i64 = 3;
const FREE_FAIL_BYTES: u64 = 2 << 30;

/// Checks that a log directory is online and that its volume has enough free space.
pub(super) fn log_dir(broker_id: i32, directory: &DescribeLogDirsResult) -> Finding {
    let description = format!("broker {broker_id}: {}", directory.log_dir);
    if directory.error_code != ErrorCode::NONE {
        let remedy = "the log directory accepts no writes; check the broker log for the cause, repair the disk, and \
             restart the broker";
        return Finding::fail(CHECK, format!("{description} is offline ({})", directory.error_code), remedy);
    }
    let (Ok(usable), Ok(total)) = (u64::try_from(directory.usable_bytes), u64::try_from(directory.total_bytes)) else {
        return Finding::ok(CHECK, format!("{description} is online; the broker does not report free space"));
    };
    let percent = directory.usable_bytes.saturating_mul(100) / directory.total_bytes.max(1);
    let description = format!("{description} has {} free of {} ({percent}% free)", size(usable), size(total));
    let remedy = "enlarge the volume, or lower retention: retention.ms and retention.bytes on the largest topics, or \
         ottla.log.retention.total.bytes for the whole broker";
    match percent {
        _ if usable == 0 => Finding::fail(CHECK, description, format!("{remedy}; if `df` shows space, check `df -i`")),
        ..FREE_FAIL_PERCENT if usable < FREE_FAIL_BYTES => Finding::fail(CHECK, description, remedy),
        ..FREE_WARN_PERCENT => Finding::warn(CHECK, description, remedy),
        _ => Finding::ok(CHECK, description),
    }
}

/// The finding for a disk operation that has not returned.
#[must_use]
pub fn stalled_disk(broker_id: i32, stall: &str) -> Finding {
    Finding::fail(CHECK, format!("broker {broker_id}: the disk is stalled: {stall}"), "check the disk (dmesg)")
}

pub(super) fn unknown_usage(broker_id: i32, reason: &str) -> Finding {
    let message = format!("broker {broker_id}: disk usage is unknown: {reason}");
    Finding::warn(CHECK, message, "run `df -h` on the broker's host")
}

/// The finding for a log directory whose volume has less than `reserve_bytes` free.
#[must_use]
pub fn rejected_writes(broker_id: i32, path: &str, reserve_bytes: u64) -> Finding {
    let free = size(reserve_bytes);
    let message =
        format!("broker {broker_id} is rejecting writes because its disk has less than {free} free in {path}");
    let remedy = "delete topics or records, lower retention.ms, retention.bytes or ottla.log.retention.total.bytes, or \
         enlarge the volume";
    Finding::fail(CHECK, message, remedy)
}

/// Formats a byte count with binary units.
#[must_use]
pub fn size(bytes: u64) -> String {
    let (mut value, mut unit) = (bytes as f64, "bytes");
    for larger in ["KiB", "MiB", "GiB", "TiB"] {
        if value < 1024.0 {
            break;
        }
        (value, unit) = (value / 1024.0, larger);
    }
    if unit == "bytes" { format!("{bytes} bytes") } else { format!("{value:.1} {unit}") }
}

#[cfg(test)]
mod tests {
    use super::super::Level;
    use super::*;

    #[test]
    fn nearly_full_volume_warns_and_full_volume_fails() {
        let directory = |usable_bytes, error_code| DescribeLogDirsResult {
            log_dir: "/data".into(),
            total_bytes: 100 << 30,
            usable_bytes,
            error_code,
            ..Default::default()
        };
        let level = |usable, code| log_dir(1, &directory(usable, code)).level;
        assert_eq!(level(50 << 30, ErrorCode::NONE), Level::Ok);
        assert_eq!(level(14 << 30, ErrorCode::NONE), Level::Warn);
        assert_eq!(level(2 << 30, ErrorCode::NONE), Level::Warn, "only two percent, but 2 GiB are free");
        assert_eq!(level(1 << 30, ErrorCode::NONE), Level::Fail);
        assert_eq!(level(-1, ErrorCode::NONE), Level::Ok, "an old broker does not report its space");
        assert_eq!(level(50 << 30, ErrorCode::KAFKA_STORAGE_ERROR), Level::Fail);
    }

    #[test]
    fn sizes_use_binary_units() {
        assert_eq!([size(1023), size(64 << 20), size(3 << 29)], ["1023 bytes", "64.0 MiB", "1.5 GiB"]);
    }
}
