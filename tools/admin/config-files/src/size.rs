//! The one parser of sizes such as `64MiB`, for settings, files and command-line options.

use crate::numbers::{parse_integer, ratio};

/// What a unit without an `i`, such as `MB` or `m`, means. Each place keeps the meaning that it was released with.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum PlainUnits {
    /// Powers of 1024, as in the JVM's options.
    Binary,
    /// Powers of 1000.
    Decimal,
    /// They are ambiguous, and an error.
    Refused,
}

/// Parses a number of bytes, or a number with a unit such as `64Mi`, `64MiB` or `1.5 GiB`. A fraction of a byte is dropped.
/// Returns `None` if the text is not a size.
///
/// # Errors
/// The unit is ambiguous.
pub fn parse_size_bytes(text: &str, plain_units: PlainUnits) -> Result<Option<i64>, String> {
    let text = text.trim();
    if let Some(bytes) = parse_integer(text) {
        return Ok(Some(bytes));
    }
    let number = text.trim_end_matches(|c: char| c.is_ascii_alphabetic());
    let (unit, number) = (text[number.len()..].to_ascii_lowercase(), number.trim());
    let unit = unit.strip_suffix('b').unwrap_or(&unit);
    let Some((letter, power)) = ['k', 'm', 'g', 't'].into_iter().zip(1..).find(|(letter, _)| unit.starts_with(*letter))
    else {
        return Ok(parse_integer(number).filter(|_| unit.is_empty()));
    };
    let base: i64 = match (&unit[1..], plain_units) {
        ("i", _) | ("", PlainUnits::Binary) => 1024,
        ("", PlainUnits::Decimal) => 1000,
        ("", PlainUnits::Refused) => {
            let binary = letter.to_ascii_uppercase();
            return Err(format!(
                "{text} has an ambiguous unit (powers of 1000 or of 1024); write {number}{binary}iB, or a number of bytes"
            ));
        }
        _ => return Ok(None),
    };
    Ok(match parse_integer(number) {
        Some(number) => number.checked_mul(base.pow(power)),
        None => {
            let bytes = ratio(number).map(|number| number * base.pow(power) as f64);
            bytes.filter(|bytes| bytes.abs() < (1_i64 << 53) as f64).map(|bytes| bytes as i64)
        }
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_plain_units_depend_on_the_place() {
        let all = |text| {
            [PlainUnits::Binary, PlainUnits::Decimal, PlainUnits::Refused]
                .map(|units| parse_size_bytes(text, units).ok())
        };
        for (text, bytes) in [
            ("7", 7),
            ("7 B", 7),
            ("64Mi", 64 << 20),
            (" 64 mib ", 64 << 20),
            ("1.5KiB", 1536),
            ("1.1Ki", 1126),
            ("2TiB", 2 << 40),
        ] {
            assert_eq!(all(text), [Some(Some(bytes)); 3], "{text}");
        }
        for text in ["64MB", "64m", "64 Mb"] {
            assert_eq!(all(text), [Some(Some(64 << 20)), Some(Some(64_000_000)), None], "{text}");
        }
        for text in ["", "MiB", "1.5", "1.5B", "1 Mx", "1PiB", "nan", "1e30KiB", "9223372036854775807Ki"] {
            assert_eq!(all(text), [Some(None); 3], "{text}");
        }
    }
}
