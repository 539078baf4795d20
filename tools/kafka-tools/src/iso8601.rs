//! Parses ISO 8601 timestamps and durations.

use config_files::parse_duration_ms;
use toolkit::clock::{now_ms, parse_timestamp_ms};
use toolkit::error::Failure;

/// Parses `YYYY-MM-DDThh:mm:ss.sss`, optionally followed by `Z` or `+hh:mm`, into epoch milliseconds. Accepts the
/// years 1 to 9999. Times before 1970 are clamped to 0, because no record is older and negative timestamps have
/// special meanings.
pub(super) fn timestamp_ms(text: &str) -> Result<i64, Failure> {
    let timestamp_ms = parse_timestamp_ms(text).map(|timestamp_ms| timestamp_ms.max(0));
    timestamp_ms.ok_or_else(|| {
        let (_, time) = text.split_once('T').unwrap_or_default();
        // Match the error message of Kafka's tool, which appends `Z` to a timestamp that has no time zone.
        let zone = if time.contains(['+', '-', 'Z']) { "" } else { "Z" };
        let message = match text.contains('T') {
            true => format!("Unparseable date: \"{text}{zone}\""),
            false => "Error parsing timestamp. It does not contain a 'T' according to ISO8601 format".into(),
        };
        Failure::Input(format!(
            "java.text.ParseException: {message}\n  write it as 2026-01-31T12:00:00.000, with Z or +01:00 after it"
        ))
    })
}

/// Returns the time a duration ago in epoch milliseconds, clamped to 0. A negative duration gives a future time.
pub(super) fn ago_ms(text: &str) -> Result<i64, Failure> {
    let invalid = || Failure::Input("Text cannot be parsed to a Duration\n  write it as P1DT2H3M4S".into());
    let duration_ms = parse_duration_ms(text).ok_or_else(invalid)?;
    Ok((now_ms() - duration_ms).max(0))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn timestamps_are_parsed() {
        assert_eq!(timestamp_ms("1970-01-01T00:00:00.000").unwrap(), 0);
        assert_eq!(timestamp_ms("2000-02-29T12:30:15.500Z").unwrap(), 951_827_415_500);
        assert_eq!(timestamp_ms("2000-02-29T12:30:15.500+01:00").unwrap(), 951_823_815_500);
        assert_eq!(timestamp_ms("2024-12-31T23:59").unwrap(), 1_735_689_540_000);
        let absurd = [
            "9223372036854775807-01-01T00:00",
            "10000-01-01T00:00",
            "2000-9223372036854775807-01T00:00",
            "2000-01-9223372036854775807T00:00",
            "2000-01-01T9223372036854775807:00",
            "2000-01-01T00:9223372036854775807",
            "2000-01-01T00:00:1e300",
            "2000-01-01T00:00+9223372036854775807",
        ];
        for wrong in ["", "2000-01-01", "2000-13-01T00:00:00", "xT1"].into_iter().chain(absurd) {
            assert!(timestamp_ms(wrong).is_err(), "{wrong}");
        }
    }

    /// Times before 1970 must become 0, because ListOffsets would read a timestamp of -1 as the end of the log and -2
    /// as its start.
    #[test]
    fn timestamp_before_1970_is_clamped_to_zero() {
        assert_eq!(timestamp_ms("1969-12-31T23:59:59.999Z").unwrap(), 0);
        assert_eq!(timestamp_ms("0001-01-01T00:00").unwrap(), 0);
        assert_eq!(ago_ms("P40000D").unwrap(), 0);
    }
}
