//! Parses ISO 8601 timestamps and durations.

use crate::clock::{DAY_MS, now_ms, parse_timestamp_ms};
use crate::error::Failure;

/// Durations are clamped to this length, which exceeds the range of supported timestamps.
const DURATION_DAYS_MAX: i64 = 4_000_000;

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

/// Returns the time a duration ago in epoch milliseconds, clamped to 0. A negative duration gives a future time. The
/// syntax is Java's, as in `P1DT2H3M4.5S`: each part is optional and may have a sign, and the whole duration may have
/// a sign too.
pub(super) fn ago_ms(text: &str) -> Result<i64, Failure> {
    let invalid = || Failure::Input("Text cannot be parsed to a Duration\n  write it as P1DT2H3M4S".into());
    let duration_ms = parse_duration(text).ok_or_else(invalid)?;
    Ok((now_ms() - duration_ms).max(0))
}

/// Parses a duration into milliseconds, clamped to [`DURATION_DAYS_MAX`].
fn parse_duration(text: &str) -> Option<i64> {
    let text = text.to_ascii_uppercase();
    let (sign, unsigned) = sign(&text);
    let rest = unsigned.strip_prefix('P')?;
    let (days, time) = rest.split_once('T').map_or((rest, None), |(days, time)| (days, Some(time)));
    if (days.is_empty() && time.is_none()) || time == Some("") {
        return None;
    }
    let day_ms = i128::from(DAY_MS);
    let (days_ms, rest) = parse_component(days, 'D', day_ms)?;
    let (hours_ms, time) = parse_component(time.unwrap_or_default(), 'H', 3_600_000)?;
    let (minutes_ms, time) = parse_component(time, 'M', 60_000)?;
    let (seconds_ms, trailing) = match time.find(['.', ',']) {
        // Only the seconds may have a fraction.
        Some(index) => {
            let fraction = time[index + 1..].strip_suffix('S')?;
            let is_fraction = fraction.len() <= 9 && fraction.bytes().all(|digit| digit.is_ascii_digit());
            let (whole_ms, _) = parse_component(&format!("{}S", &time[..index]), 'S', 1000)?;
            let fraction_ms: i128 = format!("{fraction:0<3}").get(..3)?.parse().ok().filter(|_| is_fraction)?;
            (whole_ms + if time.starts_with('-') { -fraction_ms } else { fraction_ms }, "")
        }
        None => parse_component(time, 'S', 1000)?,
    };
    let longest_ms = i128::from(DURATION_DAYS_MAX) * day_ms;
    let total_ms = i128::from(sign) * (days_ms + hours_ms + minutes_ms + seconds_ms);
    (rest.is_empty() && trailing.is_empty()).then_some(total_ms.clamp(-longest_ms, longest_ms) as i64)
}

/// Parses the number before `unit` into milliseconds and returns it with the remaining text. Returns 0 and all of
/// `text` if the unit is absent.
fn parse_component(text: &str, unit: char, unit_ms: i128) -> Option<(i128, &str)> {
    let Some((number, rest)) = text.split_once(unit) else { return Some((0, text)) };
    let (sign, digits) = sign(number);
    let is_number = !digits.is_empty() && digits.bytes().all(|digit| digit.is_ascii_digit());
    let number: i64 = digits.parse().ok().filter(|_| is_number)?;
    Some((i128::from(sign) * i128::from(number) * unit_ms, rest))
}

fn sign(text: &str) -> (i64, &str) {
    match text.strip_prefix('-') {
        Some(rest) => (-1, rest),
        None => (1, text.strip_prefix('+').unwrap_or(text)),
    }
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

    #[test]
    fn durations_are_parsed() {
        let hour_ms = 3_600_000;
        for (text, duration_ms) in [
            ("P1DT2H3M4.5S", 93_784_500),
            ("PT1H", hour_ms),
            ("pt1h", hour_ms),
            ("-PT1H", -hour_ms),
            ("PT-1H", -hour_ms),
            ("-PT-1H", hour_ms),
            ("+PT+1H-30M", hour_ms / 2),
            ("P0D", 0),
            ("PT-1,5S", -1500),
            ("PT0.0123456S", 12),
            ("P99999999D", DURATION_DAYS_MAX * DAY_MS),
        ] {
            assert_eq!(parse_duration(text), Some(duration_ms), "{text}");
        }
        for wrong in [
            "",
            "P",
            "PT",
            "P1DT",
            "1H",
            "P1H",
            "PT1D",
            "P1W",
            "P1M",
            "PT1M1H",
            "PT1.5H",
            "P1.5D",
            "PT1.S5",
            "PT.5S",
            "PT1.1234567890S",
            "PT--1H",
            "P-D",
            "PnanD",
            "P-infD",
            "PT1H ",
            "P1D1D",
            "P99999999999999999999D",
            "PT1Sx",
            "P\u{e9}D",
        ] {
            assert_eq!(parse_duration(wrong), None, "{wrong}");
        }
    }
}
