//! The JSON forms of `Timestamp`, `Duration` and `FieldMask`.

use chrono::{DateTime, Datelike, NaiveDate, Timelike};

/// The valid range, from the start of year 1 to the end of year 9999.
const TIMESTAMP_SECONDS_RANGE: std::ops::RangeInclusive<i64> = -62_135_596_800..=253_402_300_799;
const DURATION_MAX_SECONDS: u64 = 315_576_000_000;

/// Formats a timestamp as `2020-01-02T03:04:05.006Z`. Returns `None` if it is out of range.
pub(super) fn timestamp(seconds: i64, nanos: i32) -> Option<String> {
    if !TIMESTAMP_SECONDS_RANGE.contains(&seconds) || !(0..1_000_000_000).contains(&nanos) {
        return None;
    }
    let time = DateTime::from_timestamp(seconds, 0)?;
    let (year, month, day) = (time.year(), time.month(), time.day());
    let (hour, minute, second) = (time.hour(), time.minute(), time.second());
    let fraction = fraction(nanos.unsigned_abs());
    Some(format!("{year:04}-{month:02}-{day:02}T{hour:02}:{minute:02}:{second:02}{fraction}Z"))
}

/// Formats the fraction with 0, 3, 6 or 9 digits.
fn fraction(nanos: u32) -> String {
    match nanos {
        0 => String::new(),
        _ if nanos.is_multiple_of(1_000_000) => format!(".{:03}", nanos / 1_000_000),
        _ if nanos.is_multiple_of(1000) => format!(".{:06}", nanos / 1000),
        _ => format!(".{nanos:09}"),
    }
}

/// Parses an RFC 3339 timestamp into seconds and nanoseconds.
pub(super) fn parse_timestamp(text: &str) -> Option<(i64, i32)> {
    let (date_text, rest) = text.split_once(['T', 't'])?;
    let mut parts = date_text.split('-').map(digits);
    let (year, month, day) = (parts.next()??, parts.next()??, parts.next()??);
    let zone_at = rest.find(['Z', 'z', '+', '-'])?;
    let (time, zone) = rest.split_at(zone_at);
    let (time, fraction) = time.split_once('.').unwrap_or((time, "0"));
    let mut parts = time.split(':').map(digits);
    let (hour, minute, second) = (parts.next()??, parts.next()??, parts.next()??);
    let to_u32 = |number: i64| u32::try_from(number).ok();
    let date = NaiveDate::from_ymd_opt(year.try_into().ok()?, to_u32(month)?, to_u32(day)?)?;
    let local = date.and_hms_opt(to_u32(hour)?, to_u32(minute)?, to_u32(second)?)?;
    let offset = if zone.eq_ignore_ascii_case("z") {
        0
    } else {
        let (hours, minutes) = zone[1..].split_once(':')?;
        let seconds = digits(hours)? * 3600 + digits(minutes)? * 60;
        if zone.starts_with('-') { -seconds } else { seconds }
    };
    let seconds = local.and_utc().timestamp() - offset;
    TIMESTAMP_SECONDS_RANGE.contains(&seconds).then_some((seconds, nanos(fraction)?))
}

fn digits(text: &str) -> Option<i64> {
    if text.is_empty() || text.len() > 12 || !text.bytes().all(|digit| digit.is_ascii_digit()) {
        return None;
    }
    text.parse().ok()
}

fn nanos(fraction: &str) -> Option<i32> {
    if fraction.len() > 9 {
        return None;
    }
    digits(&format!("{fraction:0<9}")).and_then(|nanos| i32::try_from(nanos).ok())
}

/// Formats a duration as `-1.500s`.
pub(super) fn duration(seconds: i64, nanos: i32) -> String {
    let sign = if seconds < 0 || nanos < 0 { "-" } else { "" };
    format!("{sign}{}{}s", seconds.unsigned_abs(), fraction(nanos.unsigned_abs()))
}

pub(super) fn parse_duration(text: &str) -> Option<(i64, i32)> {
    let text = text.strip_suffix('s')?;
    let (sign, text) = text.strip_prefix('-').map_or((1, text), |text| (-1, text));
    let (seconds, fraction) = text.split_once('.').unwrap_or((text, "0"));
    let seconds = digits(seconds).filter(|seconds| seconds.unsigned_abs() <= DURATION_MAX_SECONDS)?;
    Some((seconds * sign, nanos(fraction)? * sign as i32))
}

/// Converts `some_name` to `someName`.
pub(super) fn camel_case(name: &str) -> String {
    let mut is_after_underscore = false;
    let letters = name.chars().filter_map(|letter| {
        let was_after_underscore = std::mem::replace(&mut is_after_underscore, letter == '_');
        (letter != '_').then_some(if was_after_underscore { letter.to_ascii_uppercase() } else { letter })
    });
    letters.collect()
}

/// Converts `someName` to `some_name`.
pub(super) fn snake_case(name: &str) -> String {
    let mut snake = String::with_capacity(name.len() + 4);
    for letter in name.chars() {
        if letter.is_ascii_uppercase() {
            snake.push('_');
        }
        snake.push(letter.to_ascii_lowercase());
    }
    snake
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn timestamps_round_trip() {
        for (text, seconds, nanos) in [
            ("1970-01-01T00:00:00Z", 0, 0),
            ("0001-01-01T00:00:00Z", -62_135_596_800, 0),
            ("9999-12-31T23:59:59.999999999Z", 253_402_300_799, 999_999_999),
            ("2024-02-29T12:30:01.500Z", 1_709_209_801, 500_000_000),
            ("1969-12-31T23:59:59.000001Z", -1, 1000),
        ] {
            assert_eq!(timestamp(seconds, nanos).as_deref(), Some(text));
            assert_eq!(parse_timestamp(text), Some((seconds, nanos)));
        }
        assert_eq!(parse_timestamp("2024-02-29T12:30:01+01:00"), Some((1_709_206_201, 0)));
        for invalid in [
            "",
            "2023-02-29T00:00:00Z",
            "2023-01-01",
            "2023-01-01T24:00:00Z",
            "2023-01-01T00:00:00",
            "2023-01-01T00:00:00+é",
        ] {
            assert_eq!(parse_timestamp(invalid), None, "{invalid}");
        }
        assert_eq!(timestamp(i64::MAX, 0), None);
    }

    #[test]
    fn durations_round_trip() {
        for (text, seconds, nanos) in
            [("0s", 0, 0), ("-1.500s", -1, -500_000_000), ("3.000000001s", 3, 1), ("-0.100s", 0, -100_000_000)]
        {
            assert_eq!(duration(seconds, nanos), text);
            assert_eq!(parse_duration(text), Some((seconds, nanos)));
        }
        assert_eq!(parse_duration("1"), None);
        assert_eq!(parse_duration("999999999999s"), None);
    }

    #[test]
    fn field_mask_paths_convert_between_cases() {
        assert_eq!(camel_case("user.display_name"), "user.displayName");
        assert_eq!(snake_case("user.displayName"), "user.display_name");
    }
}
