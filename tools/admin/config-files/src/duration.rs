//! Parses ISO 8601 durations, as used in group settings and by the tools.

const DAY_MS: i128 = 86_400_000;
/// Durations are clamped to this length, which exceeds the range of supported timestamps.
const DURATION_DAYS_MAX: i64 = 4_000_000;

/// Parses a duration into milliseconds, clamped to about 11,000 years. The syntax is Java's, as in
/// `P1DT2H3M4.5S`: each part is optional and may have a sign, and the whole duration may have a sign too.
pub fn parse_duration_ms(text: &str) -> Option<i64> {
    let text = text.to_ascii_uppercase();
    let (sign, unsigned) = sign(&text);
    let rest = unsigned.strip_prefix('P')?;
    let (days, time) = rest.split_once('T').map_or((rest, None), |(days, time)| (days, Some(time)));
    if (days.is_empty() && time.is_none()) || time == Some("") {
        return None;
    }
    let (days_ms, rest) = parse_component(days, 'D', DAY_MS)?;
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
    let longest_ms = i128::from(DURATION_DAYS_MAX) * DAY_MS;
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
            ("P99999999D", DURATION_DAYS_MAX * 24 * hour_ms),
        ] {
            assert_eq!(parse_duration_ms(text), Some(duration_ms), "{text}");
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
            assert_eq!(parse_duration_ms(wrong), None, "{wrong}");
        }
    }
}
