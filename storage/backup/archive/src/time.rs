//! The times that identify restore points.

use chrono::{DateTime, SecondsFormat};

/// The time that selects the newest restore point.
pub const LATEST: i64 = i64::MAX;

/// Parses `latest` or an RFC 3339 time into milliseconds since the Unix epoch.
///
/// # Errors
/// A message with an example. A time needs its zone, because a guess could restore a state that is hours off.
pub fn parse_time(text: &str) -> Result<i64, String> {
    if text.eq_ignore_ascii_case("latest") {
        return Ok(LATEST);
    }
    let time = DateTime::parse_from_rfc3339(text).map(|time| time.timestamp_millis());
    time.map_err(|_| "expected latest, or a time with its zone, such as 2026-03-01T14:30:00Z".to_owned())
}

/// Formats a time so that [`parse_time`] returns it exactly.
pub fn format_time(time_ms: i64) -> String {
    let time = DateTime::from_timestamp_millis(time_ms);
    time.map_or_else(|| "latest".to_owned(), |time| time.to_rfc3339_opts(SecondsFormat::Millis, true))
}
