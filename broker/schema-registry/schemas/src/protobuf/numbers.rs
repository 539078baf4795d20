//! Normalizes numeric literals as Confluent does: parsed like commons-lang, and printed by Java with up to three
//! decimal places.

use std::cmp::Ordering;

/// The maximum number of decimal places printed.
const DECIMALS_MAX: usize = 3;
/// Numbers with a larger exponent are left as written.
const DIGITS_MAX: u64 = 5000;

/// Normalizes a numeric literal as Confluent's Java code does. Returns the text unchanged if that code cannot parse it.
pub(super) fn normalized(text: &str) -> String {
    let (sign, digits) = text.strip_prefix('-').map_or(("", text), |digits| ("-", digits));
    let unmarked = digits.strip_suffix(['l', 'L']).unwrap_or(digits);
    let is_integer =
        unmarked.bytes().all(|digit| digit.is_ascii_digit()) || digits.starts_with('0') && has_hex_prefix(digits);
    match if is_integer { normalize_integer(unmarked) } else { normalize_fraction(digits) } {
        Some(number) if is_integer && number == "0" => number,
        Some(number) => format!("{sign}{number}"),
        None => text.to_owned(),
    }
}

/// Like [`normalized`], but never changes the number's value. If Confluent's form has another value or is not a valid
/// literal, returns the shortest text that parses to the same double.
pub(super) fn normalized_exactly(text: &str) -> String {
    let java = normalized(text);
    let digits = text.trim_start_matches('-');
    let is_integer = digits.bytes().all(|digit| digit.is_ascii_digit()) || has_hex_prefix(digits);
    if is_integer {
        // Keep the sign of `-0`, because it matters to a floating-point field.
        return if java == "0" && text.starts_with('-') { "-0".to_owned() } else { java };
    }
    let Some(number) = text.trim_end_matches(['f', 'F']).parse::<f64>().ok().filter(|number| number.is_finite()) else {
        return text.to_owned();
    };
    let is_literal = java.contains('.') || java.parse::<i64>().is_ok() && java != "-0";
    if is_literal && java.parse() == Ok(number) { java } else { format!("{number:?}") }
}

fn has_hex_prefix(digits: &str) -> bool {
    digits.as_bytes().get(1).is_some_and(|letter| matches!(letter, b'x' | b'X'))
}

/// Converts an integer to decimal. `0x` starts a hexadecimal number and `0` an octal one.
fn normalize_integer(digits: &str) -> Option<String> {
    let number = match digits.strip_prefix('0').filter(|rest| !rest.is_empty()) {
        Some(hexadecimal) if has_hex_prefix(digits) => u128::from_str_radix(&hexadecimal[1..], 16),
        Some(octal) => u128::from_str_radix(octal, 8),
        None if digits.is_empty() => return None,
        None => return Some(digits.to_owned()),
    };
    Some(number.ok()?.to_string())
}

/// Normalizes a non-integer literal. The digits depend on the type that Java parses it into, so this makes the same
/// choice: a float if that prints like the double, else a double if that is exact, else a `BigDecimal`.
fn normalize_fraction(text: &str) -> Option<String> {
    let (text, suffix) = match text.as_bytes().last()? {
        b'f' | b'F' | b'd' | b'D' => text.split_at(text.len() - 1),
        _ => (text, ""),
    };
    let exact = decimal(text)?;
    let (single, double): (f32, f64) = (text.parse().ok()?, text.parse().ok()?);
    let is_zero = exact.0.is_empty();
    let is_single = single.is_finite() && (is_zero || single != 0.0);
    let is_double = double.is_finite() && (is_zero || double != 0.0);
    if is_single && (matches!(suffix, "f" | "F") || suffix.is_empty() && format!("{single:e}") == format!("{double:e}"))
    {
        return Some(format_double(f64::from(single)));
    }
    if is_double && (!suffix.is_empty() || decimal(&format!("{double:e}")).as_ref() == Some(&exact)) {
        return Some(format_double(double));
    }
    let (digits, power) = exact;
    format_decimal(digits, power)
}

fn format_double(number: f64) -> String {
    let shortest = number.to_string();
    let decimals = shortest.split_once('.').map_or(0, |(_, decimals)| decimals.len());
    if decimals > DECIMALS_MAX { trim_trailing_zeros(format!("{number:.DECIMALS_MAX$}")) } else { shortest }
}

fn trim_trailing_zeros(text: String) -> String {
    if text.contains('.') { text.trim_end_matches('0').trim_end_matches('.').to_owned() } else { text }
}

/// Returns the digits without leading or trailing zeros, and the power of ten of the last digit.
fn decimal(text: &str) -> Option<(String, i64)> {
    let (digits, exponent) = text.split_once(['e', 'E']).unwrap_or((text, "0"));
    let (whole, decimals) = digits.split_once('.').unwrap_or((digits, ""));
    let exponent: i32 = exponent.parse().ok()?;
    let all = format!("{whole}{decimals}");
    if all.is_empty() || !all.bytes().all(|digit| digit.is_ascii_digit()) {
        return None;
    }
    let digits = all.trim_end_matches('0');
    if digits.is_empty() {
        return Some((String::new(), 0));
    }
    let power = i64::from(exponent) - decimals.len() as i64 + (all.len() - digits.len()) as i64;
    Some((digits.trim_start_matches('0').to_owned(), power))
}

/// Formats a decimal, rounding half to even at three places.
fn format_decimal(mut digits: String, power: i64) -> Option<String> {
    if power.unsigned_abs() > DIGITS_MAX {
        return None;
    }
    if power >= 0 {
        digits.extend(std::iter::repeat_n('0', power as usize));
        return Some(digits);
    }
    let decimals = power.unsigned_abs() as usize;
    let width = digits.len().max(decimals + 1);
    let digits = format!("{digits:0>width$}");
    let (kept, dropped) = digits.split_at(digits.len() - decimals.saturating_sub(DECIMALS_MAX));
    let mut kept: Vec<u8> = kept.bytes().collect();
    let is_odd = kept.last().is_some_and(|digit| digit % 2 == 1);
    let rounds_up = match dropped.as_bytes().first().map(|first| first.cmp(&b'5')) {
        Some(Ordering::Greater) => true,
        Some(Ordering::Equal) => dropped.len() > 1 || is_odd,
        _ => false,
    };
    if rounds_up {
        let nines = kept.iter().rev().take_while(|digit| **digit == b'9').count();
        let at = kept.len() - nines;
        kept[at..].fill(b'0');
        match at.checked_sub(1) {
            Some(at) => kept[at] += 1,
            None => kept.insert(0, b'1'),
        }
    }
    let mut text: String = kept.into_iter().map(char::from).collect();
    text.insert(text.len() - decimals.min(DECIMALS_MAX), '.');
    Some(trim_trailing_zeros(text))
}

#[cfg(test)]
mod tests {
    use super::normalized;

    /// The expected values are Java's output.
    #[test]
    fn number_normalization_matches_java() {
        for (text, expected) in [
            ("-0", "0"),
            ("010", "8"),
            ("09", "09"),
            ("-0x1f", "-31"),
            ("0xffffffffffffffffff", "4722366482869645213695"),
            ("1.50", "1.5"),
            ("1.2345", "1.235"),
            ("0.0025", "0.002"),
            ("0.0625", "0.062"),
            ("0.9995", "0.999"),
            ("999.9995", "1000"),
            ("2.5e3", "2500"),
            ("1e22", "9999999778196308000000"),
            ("1e-400", "0"),
            ("-0.0001", "-0"),
            ("1.23456789012345678901234567890", "1.235"),
            ("9007199254740993.5", "9007199254740993.5"),
            ("5f", "5"),
            ("1.5L", "1.5L"),
            ("1e2147483648", "1e2147483648"),
            ("1.2.3", "1.2.3"),
            ("-inf", "-inf"),
        ] {
            assert_eq!(normalized(text), expected, "{text}");
        }
    }
}
