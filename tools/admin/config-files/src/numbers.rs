//! Parses numbers in the notations that YAML, Helm and users write.

/// The maximum number of digits when parsing an integer: enough for an `i64`, plus trailing zeros that a negative
/// exponent cancels, as in `1000e-3`.
const DIGITS_MAX: usize = 36;

/// Parses an integer. Accepts exponents, underscores, leading zeros, zeros after the decimal point, hexadecimal and
/// octal (`0o17`). `017` is 17, as in YAML 1.2 and Kafka.
pub(crate) fn parse_integer(text: &str) -> Option<i64> {
    let text = strip_underscores(text)?;
    let (is_negative, digits) = match text.strip_prefix('-') {
        Some(digits) => (true, digits),
        None => (false, text.strip_prefix('+').unwrap_or(&text)),
    };
    for (prefix, radix) in [("0x", 16), ("0o", 8)] {
        if let Some(digits) = digits.strip_prefix(prefix).filter(|digits| !digits.starts_with(['+', '-'])) {
            return i64::from_str_radix(digits, radix).ok().map(|number| if is_negative { -number } else { number });
        }
    }
    let (mantissa, exponent) = digits.split_once(['e', 'E']).unwrap_or((digits, "0"));
    let (before, after) = mantissa.split_once('.').unwrap_or((mantissa, ""));
    let mut digits = format!("{before}{after}");
    if digits.is_empty() || !digits.bytes().all(|byte| byte.is_ascii_digit()) {
        return None;
    }
    let shift = exponent.parse::<i64>().ok()?.checked_sub(after.len() as i64)?;
    let zeros = usize::try_from(shift.unsigned_abs()).ok().filter(|zeros| digits.len() + zeros <= DIGITS_MAX)?;
    if shift >= 0 {
        digits.extend(std::iter::repeat_n('0', zeros));
    } else {
        let rest = digits.split_off(digits.len().saturating_sub(zeros));
        if rest.bytes().any(|byte| byte != b'0') {
            return None;
        }
    }
    let magnitude = if digits.is_empty() { 0 } else { digits.parse::<i128>().ok()? };
    let number = if is_negative { -magnitude } else { magnitude };
    // Helm converts `i64::MAX`, Kafka's value for "forever", to a float, which rounds it up beyond the `i64` range. Map
    // that float back to `i64::MAX`.
    let is_rounded_up = text.contains(['e', 'E']) && number as f64 == i64::MAX as f64;
    i64::try_from(number).ok().or(is_rounded_up.then_some(i64::MAX))
}

/// Removes underscores. Returns `None` if the text does not start like a number.
fn strip_underscores(text: &str) -> Option<String> {
    let text = text.trim();
    text.starts_with(|first: char| first.is_ascii_digit() || "+-.".contains(first)).then(|| text.replace('_', ""))
}

pub(crate) fn ratio(text: &str) -> Option<f64> {
    strip_underscores(text)?.parse().ok().filter(|ratio: &f64| ratio.is_finite())
}
