//! Formats timestamps in UTC using the numeric subset of Java's SimpleDateFormat patterns.

use chrono::{DateTime, Datelike};
use toolkit::error::Failure;

/// The maximum repeat count of a pattern letter, far above the digit count of any field.
const WIDTH_MAX: usize = 100;

/// A parsed `--date-format` pattern.
pub(super) struct DateFormat(Vec<Part>);

enum Part {
    Text(String),
    /// A pattern letter and its repeat count.
    Field(char, usize),
}

impl DateFormat {
    /// Parses a pattern. Fails if a letter is unsupported or repeated too often.
    pub(super) fn new(pattern: &str) -> Result<DateFormat, Failure> {
        let mut parts = Vec::new();
        let mut characters = pattern.chars().peekable();
        while let Some(character) = characters.next() {
            match character {
                '\'' => {
                    let text: String = characters.by_ref().take_while(|inside| *inside != '\'').collect();
                    // Two consecutive quotes are a literal quote.
                    parts.push(Part::Text(if text.is_empty() { "'".into() } else { text }));
                }
                'y' | 'M' | 'd' | 'H' | 'm' | 's' | 'S' => {
                    let mut width = 1;
                    while characters.next_if_eq(&character).is_some() {
                        width += 1;
                    }
                    if character == 'M' && width > 2 {
                        return Err(unsupported_letter_error(pattern, "MMM"));
                    }
                    if width > WIDTH_MAX {
                        return Err(Failure::Input(format!(
                            "--date-format: {character} is repeated {width} times, but the maximum is {WIDTH_MAX}"
                        )));
                    }
                    parts.push(Part::Field(character, width));
                }
                letter if letter.is_ascii_alphabetic() => {
                    return Err(unsupported_letter_error(pattern, &letter.to_string()));
                }
                other => parts.push(Part::Text(other.into())),
            }
        }
        Ok(DateFormat(parts))
    }

    /// Formats a timestamp given in epoch milliseconds.
    pub(super) fn format(&self, timestamp_ms: i64) -> String {
        let (year, month, day) = date(timestamp_ms.div_euclid(86_400_000));
        let time_of_day_ms = timestamp_ms.rem_euclid(86_400_000);
        let seconds = time_of_day_ms / 1000;
        let mut text = String::new();
        for part in &self.0 {
            match part {
                Part::Text(literal) => text.push_str(literal),
                // `yy` is the last two digits of the year.
                Part::Field('y', 2) => text.push_str(&format!("{:02}", year % 100)),
                Part::Field(letter, width) => {
                    let number = match letter {
                        'y' => year,
                        'M' => month,
                        'd' => day,
                        'H' => seconds / 3600,
                        'm' => seconds / 60 % 60,
                        's' => seconds % 60,
                        _ => time_of_day_ms % 1000,
                    };
                    text.push_str(&format!("{number:0width$}"));
                }
            }
        }
        text
    }
}

fn unsupported_letter_error(pattern: &str, letter: &str) -> Failure {
    Failure::Input(format!("--date-format {pattern}: {letter} is not supported; use y, M, MM, d, H, m, s and S"))
}

/// Converts days since 1970-01-01 to year, month and day.
fn date(days: i64) -> (i64, i64, i64) {
    // chrono supports dates only up to the year 262,142, but an i64 timestamp goes further. The calendar repeats every
    // 400 years, so convert within one such cycle.
    const CYCLE_DAYS: i64 = 146_097;
    let date = DateTime::from_timestamp(days.rem_euclid(CYCLE_DAYS) * 86_400, 0).unwrap_or_default();
    (i64::from(date.year()) + days.div_euclid(CYCLE_DAYS) * 400, date.month().into(), date.day().into())
}

#[cfg(test)]
mod tests {
    use super::*;

    fn formatted(pattern: &str, timestamp_ms: i64) -> String {
        DateFormat::new(pattern).unwrap().format(timestamp_ms)
    }

    #[test]
    fn timestamps_are_formatted_as_in_java() {
        let default_pattern = "yyyy-MM-dd HH:mm:ss:SSS";
        assert_eq!(formatted(default_pattern, 0), "1970-01-01 00:00:00:000");
        assert_eq!(formatted(default_pattern, 951_827_415_500), "2000-02-29 12:30:15:500");
        assert_eq!(formatted(default_pattern, 1_735_689_599_999), "2024-12-31 23:59:59:999");
        assert_eq!(formatted("yy/M/d 'at' H''mm", 951_827_415_500), "00/2/29 at 12'30");
        assert!(DateFormat::new("EEE").is_err() && DateFormat::new("MMM").is_err());
    }

    #[test]
    fn extreme_timestamps_are_formatted_and_oversized_patterns_rejected() {
        assert_eq!(formatted("y-M-d", i64::MAX), "292278994-8-17");
        assert!(formatted("yyyy-MM-dd HH:mm:ss:SSS", i64::MIN).starts_with('-'));
        assert_eq!(formatted(&"S".repeat(100), 1).len(), 100);
        assert!(DateFormat::new(&"y".repeat(70_000)).is_err());
    }
}
