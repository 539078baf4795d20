//! Formats numbers as Java does: `1e2` is `100.0`, and `1e7` is `1.0E7`. Java before 19 sometimes prints an extra
//! digit; this follows Java 21, on which Confluent Schema Registry 8.x runs.

use crate::json_parser::Value;

/// Rewrites the numbers in a value as Java would print them after parsing.
pub(super) fn as_java(value: &Value) -> Value {
    match value {
        Value::Number(digits) => Value::Number(number(digits)),
        Value::Array(items) => Value::Array(items.iter().map(as_java).collect()),
        Value::Object(members) => {
            Value::Object(members.iter().map(|(name, value)| (name.clone(), as_java(value))).collect())
        }
        other => other.clone(),
    }
}

fn number(digits: &str) -> String {
    match digits.parse() {
        Ok(value) if !is_integer(digits) => double(value),
        _ if digits == "-0" => "0".to_owned(),
        _ => digits.to_owned(),
    }
}

/// Whether Java parses the number as an `int`, `long` or `BigInteger`.
pub(super) fn is_integer(digits: &str) -> bool {
    digits.bytes().all(|byte| byte.is_ascii_digit() || byte == b'-')
}

/// Parses a number given as a string, which is allowed for `float` and `double` defaults.
pub(super) fn parse_text(text: &str) -> Option<f64> {
    let text = text.trim();
    let unsigned = text.strip_prefix(['+', '-']).unwrap_or(text);
    match unsigned {
        "NaN" => Some(f64::NAN),
        "Infinity" => Some(if text.starts_with('-') { f64::NEG_INFINITY } else { f64::INFINITY }),
        _ if unsigned.starts_with(|first: char| first.is_ascii_digit() || first == '.') => {
            text.strip_suffix(['f', 'F', 'd', 'D']).unwrap_or(text).parse().ok()
        }
        _ => None,
    }
}

/// Formats a `double` as JSON. NaN and the infinities are quoted.
pub(super) fn double(value: f64) -> String {
    if !value.is_finite() {
        return non_finite(value);
    }
    let shortest = format!("{value:e}");
    let nearest = format!("{value:.*e}", fraction_digits(&shortest));
    java_layout(if nearest.parse() == Ok(value) { nearest } else { shortest })
}

/// Formats a `float` as JSON.
pub(super) fn float(value: f32) -> String {
    if !value.is_finite() {
        return non_finite(f64::from(value));
    }
    let shortest = format!("{value:e}");
    let nearest = format!("{value:.*e}", fraction_digits(&shortest));
    java_layout(if nearest.parse() == Ok(value) { nearest } else { shortest })
}

fn non_finite(value: f64) -> String {
    let word = match value {
        _ if value.is_nan() => "NaN",
        _ if value > 0.0 => "Infinity",
        _ => "-Infinity",
    };
    format!("\"{word}\"")
}

/// Returns how many fraction digits Java prints for a number whose shortest exponential form in Rust is `shortest`: the
/// same number, but at least 1. Callers format the number again with this precision, because Java picks the nearest
/// decimal of that length and rounds ties to even.
fn fraction_digits(shortest: &str) -> usize {
    let mantissa = shortest.split('e').next().unwrap_or_default();
    mantissa.split('.').nth(1).map_or(1, str::len)
}

/// Turns Rust's `-1.25e-7` into Java's `-1.25E-7`, and `1.25e2` into `125.0`.
fn java_layout(exponential: String) -> String {
    let (sign, unsigned) = exponential.strip_prefix('-').map_or(("", exponential.as_str()), |rest| ("-", rest));
    let (mantissa, exponent) = unsigned.split_once('e').unwrap_or((unsigned, "0"));
    let exponent: i32 = exponent.parse().unwrap_or(0);
    let digits: String = mantissa.chars().filter(char::is_ascii_digit).collect();
    let digits = match digits.trim_end_matches('0') {
        "" => "0",
        digits => digits,
    };
    let or_zero = |rest: &str| if rest.is_empty() { "0".to_owned() } else { rest.to_owned() };
    match exponent {
        0..7 => {
            let whole = exponent.unsigned_abs() as usize + 1;
            let (before, after) = digits.split_at(whole.min(digits.len()));
            format!("{sign}{before:0<whole$}.{}", or_zero(after))
        }
        -3..0 => format!("{sign}0.{}{digits}", "0".repeat(exponent.unsigned_abs() as usize - 1)),
        _ => format!("{sign}{}.{}E{exponent}", &digits[..1], or_zero(&digits[1..])),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// The expected values are from `Double.toString` on JDK 19 or later.
    #[test]
    fn doubles_are_formatted_like_java() {
        let cases = [
            (0.0, "0.0"),
            (-0.0, "-0.0"),
            (1.0, "1.0"),
            (100.0, "100.0"),
            (0.001, "0.001"),
            (0.00099, "9.9E-4"),
            (9_999_999.0, "9999999.0"),
            (1e7, "1.0E7"),
            (-1.25e-7, "-1.25E-7"),
            (123.456, "123.456"),
            (1e23, "1.0E23"),
            (2e-3, "0.002"),
            (f64::MAX, "1.7976931348623157E308"),
            (f64::from_bits(1), "4.9E-324"),
            (f64::NAN, "\"NaN\""),
            (f64::NEG_INFINITY, "\"-Infinity\""),
        ];
        for (value, text) in cases {
            assert_eq!(double(value), text);
        }
        assert_eq!(float(1.1), "1.1");
        assert_eq!(float(3_435_357.2), "3435357.2");
        assert_eq!(float(f32::from_bits(1)), "1.4E-45");
        assert_eq!(float(16_777_216.0), "1.6777216E7");
    }

    #[test]
    fn whole_numbers_keep_their_digits() {
        for digits in ["1", "-7", "123456789012345678901234567890"] {
            assert_eq!(number(digits), digits);
        }
        assert_eq!(number("-0"), "0");
        assert_eq!(number("1.10"), "1.1");
        assert_eq!(number("1e400"), "\"Infinity\"");
    }

    #[test]
    fn strings_are_parsed_as_numbers_like_java() {
        assert_eq!(parse_text(" 1.5f "), Some(1.5));
        assert_eq!(parse_text("-Infinity"), Some(f64::NEG_INFINITY));
        assert_eq!(parse_text("inf"), None);
        assert_eq!(parse_text("one"), None);
    }
}
