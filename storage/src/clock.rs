//! The wall clock, for operations whose caller does not pass the time.

use std::sync::OnceLock;
use std::time::{SystemTime, UNIX_EPOCH};

static REPLACEMENT: OnceLock<fn() -> i64> = OnceLock::new();

/// Makes all logs of this process take the time from `wall_ms`, because the system clock may be wrong. Only the first call counts.
pub fn replace_clock(wall_ms: fn() -> i64) {
    REPLACEMENT.get_or_init(|| wall_ms);
}

/// Returns the milliseconds since the Unix epoch.
pub(crate) fn wall_ms() -> i64 {
    REPLACEMENT.get().map_or_else(system_ms, |wall_ms| wall_ms())
}

/// Returns [`wall_ms`], unless the system clock has reached it.
pub(crate) fn wall_ms_if_system_is_behind() -> Option<i64> {
    REPLACEMENT.get().map(|wall_ms| wall_ms()).filter(|now_ms| *now_ms > system_ms())
}

fn system_ms() -> i64 {
    SystemTime::now().duration_since(UNIX_EPOCH).map_or(0, |since| since.as_millis() as i64)
}
