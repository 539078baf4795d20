//! Wall-clock time and ISO 8601 timestamp parsing.

use chrono::{NaiveDate, NaiveTime};
pub use client::now_ms;

pub(crate) const DAY_MS: i64 = 86_400_000;

/// Parses `YYYY-MM-DDThh:mm:ss.sss`, optionally followed by `Z` or `+hh:mm`, into epoch milliseconds. Accepts the
/// years 1 to 9999.
pub fn parse_timestamp_ms(text: &str) -> Option<i64> {
    let (date, time) = text.split_once('T')?;
    let mut numbers = date.split('-').map(|number| number.parse::<i64>().ok());
    let (year, month, day) = (numbers.next()??, numbers.next()??, numbers.next()??);
    let (time, offset_ms) = match time.find(['Z', '+', '-']) {
        None => (time, 0),
        Some(index) if &time[index..] == "Z" => (&time[..index], 0),
        Some(index) => {
            let digits: String = time[index + 1..].chars().filter(|character| *character != ':').collect();
            let number: i64 = digits.parse().ok().filter(|_| digits.len() <= 4)?;
            let (hours, minutes) = if digits.len() > 2 { (number / 100, number % 100) } else { (number, 0) };
            let sign = if time[index..].starts_with('-') { -1 } else { 1 };
            (&time[..index], sign * (hours * 60 + minutes) * 60_000)
        }
    };
    let mut parts = time.splitn(3, ':');
    let (hours, minutes): (i64, i64) = (parts.next()?.parse().ok()?, parts.next()?.parse().ok()?);
    let seconds: f64 = parts.next().unwrap_or("0").parse().ok()?;
    let is_valid = (1..=9999).contains(&year)
        && (1..=12).contains(&month)
        && (1..=31).contains(&day)
        && (0..24).contains(&hours)
        && (0..60).contains(&minutes)
        && (0.0..61.0).contains(&seconds);
    if !is_valid {
        return None;
    }
    // Like Kafka's tools, a day past the end of the month rolls over into the next month.
    let first_of_month = NaiveDate::from_ymd_opt(year as i32, month as u32, 1)?.and_time(NaiveTime::MIN).and_utc();
    let time_of_day_ms = (hours * 60 + minutes) * 60_000 + (seconds * 1000.0).round() as i64;
    Some(first_of_month.timestamp_millis() + (day - 1) * DAY_MS + time_of_day_ms - offset_ms)
}
