//! Checks whether a broker trusts its clock.

use super::Finding;

/// The name of a read-only config entry that a broker reports while it expires nothing. Its value is the reason.
pub const CLOCK_PROBLEM_KEY: &str = "ottla.clock.problem";

/// What to do about a clock that is not trusted.
pub const CLOCK_REMEDY: &str =
    "synchronize the clocks of all nodes with chrony or systemd-timesyncd, and start the nodes that are down";

/// The finding for a broker that reports [`CLOCK_PROBLEM_KEY`].
pub(super) fn clock(broker_id: i32, problem: &str) -> Finding {
    let message = format!("broker {broker_id} expires no records, offsets or backups by time: {problem}");
    Finding::warn("clock", message, CLOCK_REMEDY)
}
