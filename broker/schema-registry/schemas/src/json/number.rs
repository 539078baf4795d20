//! Arbitrary-precision decimals, like Java's `BigDecimal`.

use std::cmp::Ordering;

/// The maximum number of digits in a `multipleOf` divisor for exact arithmetic, so that it fits in 64 bits.
const DIVISOR_DIGITS_MAX: usize = 18;

/// The number `digits` × 10^-`scale`.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) struct Decimal {
    is_negative: bool,
    /// The decimal digits, without leading zeros unless the number is zero.
    digits: String,
    scale: i32,
}

impl Decimal {
    /// Parses a valid JSON number. Returns `None` if the exponent is outside Java's range.
    pub(super) fn parse(text: &str) -> Option<Decimal> {
        let (mantissa, exponent) = match text.find(['e', 'E']) {
            Some(at) => (&text[..at], text[at + 1..].parse::<i32>().ok()?),
            None => (text, 0),
        };
        let (is_negative, mantissa) = match mantissa.strip_prefix('-') {
            Some(rest) => (true, rest),
            None => (false, mantissa),
        };
        let (whole, fraction) = mantissa.split_once('.').unwrap_or((mantissa, ""));
        let all = format!("{whole}{fraction}");
        let digits = all.trim_start_matches('0');
        let digits = if digits.is_empty() { "0" } else { digits };
        let scale = i64::try_from(fraction.len()).ok()? - i64::from(exponent);
        Some(Decimal {
            is_negative: is_negative && digits != "0",
            digits: digits.to_owned(),
            scale: i32::try_from(scale).ok()?,
        })
    }

    fn is_zero(&self) -> bool {
        self.digits == "0"
    }

    /// The power of ten of the first digit.
    fn magnitude(&self) -> i64 {
        i64::try_from(self.digits.len()).unwrap_or(i64::MAX) - 1 - i64::from(self.scale)
    }

    /// Returns the digits without trailing zeros, and the adjusted scale.
    fn without_trailing_zeros(&self) -> (&str, i64) {
        let digits = self.digits.trim_end_matches('0');
        let zeros = i64::try_from(self.digits.len() - digits.len()).unwrap_or(0);
        (digits, i64::from(self.scale) - zeros)
    }

    pub(super) fn compare(&self, other: &Decimal) -> Ordering {
        let sign = |number: &Decimal| match (number.is_zero(), number.is_negative) {
            (true, _) => 0,
            (false, true) => -1,
            (false, false) => 1,
        };
        if sign(self) != sign(other) || self.is_zero() {
            return sign(self).cmp(&sign(other));
        }
        let larger = self
            .magnitude()
            .cmp(&other.magnitude())
            .then_with(|| self.without_trailing_zeros().0.cmp(other.without_trailing_zeros().0));
        if self.is_negative { larger.reverse() } else { larger }
    }

    /// Whether the number is an integer.
    pub(super) fn is_integer(&self) -> bool {
        self.is_zero() || self.without_trailing_zeros().1 <= 0
    }

    /// Whether the number is an integer multiple of `other`.
    pub(super) fn is_multiple_of(&self, other: &Decimal) -> bool {
        if other.is_zero() {
            return false;
        }
        if self.is_zero() {
            return true;
        }
        let ((digits, scale), (divisor, divisor_scale)) =
            (self.without_trailing_zeros(), other.without_trailing_zeros());
        if scale > divisor_scale {
            return false;
        }
        if divisor.len() > DIVISOR_DIGITS_MAX {
            return digits == divisor;
        }
        let Ok(divisor) = divisor.parse::<u128>() else { return false };
        let rest = digits.bytes().fold(0, |rest, digit| (rest * 10 + u128::from(digit - b'0')) % divisor);
        (rest * power_of_ten(divisor_scale - scale, divisor)).is_multiple_of(divisor)
    }
}

/// Returns 10^`exponent` modulo `divisor`.
fn power_of_ten(mut exponent: i64, divisor: u128) -> u128 {
    let (mut power, mut base) = (1 % divisor, 10 % divisor);
    while exponent > 0 {
        if exponent % 2 == 1 {
            power = power * base % divisor;
        }
        base = base * base % divisor;
        exponent /= 2;
    }
    power
}

/// Formats a JSON number as Java prints it after parsing. Returns `None` if the exponent is outside Java's range.
pub(super) fn java_format(text: &str) -> Option<String> {
    if !text.contains(['.', 'e', 'E']) {
        return Some(if text == "-0" { "0".to_owned() } else { text.to_owned() });
    }
    let number = Decimal::parse(text)?;
    let sign = if number.is_negative { "-" } else { "" };
    let (digits, magnitude) = (&number.digits, number.magnitude());
    if number.scale == 0 {
        return Some(format!("{sign}{digits}"));
    }
    if number.scale > 0 && magnitude >= -6 {
        let scale = usize::try_from(number.scale).ok()?;
        return Some(match digits.len().checked_sub(scale) {
            Some(whole) if whole > 0 => format!("{sign}{}.{}", &digits[..whole], &digits[whole..]),
            _ => format!("{sign}0.{digits:0>scale$}"),
        });
    }
    let (first, rest) = digits.split_at(1);
    let point = if rest.is_empty() { "" } else { "." };
    Some(if magnitude == 0 {
        format!("{sign}{first}{point}{rest}")
    } else {
        format!("{sign}{first}{point}{rest}E{magnitude:+}")
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn numbers_are_printed_as_java_prints_them() {
        let cases = [
            ("1", "1"),
            ("-0", "0"),
            ("-0.0", "0.0"),
            ("1.10", "1.10"),
            ("1e2", "1E+2"),
            ("1E-2", "0.01"),
            ("1e0", "1"),
            ("1.5e3", "1.5E+3"),
            ("1.5e1", "15"),
            ("0.000001", "0.000001"),
            ("0.0000001", "1E-7"),
            ("-0.00000012", "-1.2E-7"),
            ("0e5", "0E+5"),
            ("0.00", "0.00"),
            ("12.34e-1", "1.234"),
            ("123456789012345678901234567890.5", "123456789012345678901234567890.5"),
        ];
        for (text, expected) in cases {
            assert_eq!(java_format(text).as_deref(), Some(expected), "{text}");
        }
        assert_eq!(java_format("1e99999999999"), None);
    }

    #[test]
    fn numbers_compare_by_value() {
        let number = |text| Decimal::parse(text).unwrap();
        let ascending = ["-1e3", "-10", "-0.1", "0", "1e-9", "0.1", "1", "1.5", "10", "99999999999999999999", "1e99"];
        for (at, smaller) in ascending.iter().enumerate() {
            for larger in &ascending[at + 1..] {
                assert_eq!(number(smaller).compare(&number(larger)), Ordering::Less, "{smaller} < {larger}");
            }
        }
        assert_eq!(number("1.0").compare(&number("10e-1")), Ordering::Equal);
        assert_eq!(number("0.0").compare(&number("-0")), Ordering::Equal);
    }

    #[test]
    fn multiples_are_exact() {
        let is_multiple = |text, of| Decimal::parse(text).unwrap().is_multiple_of(&Decimal::parse(of).unwrap());
        assert!(is_multiple("0.3", "0.1") && !is_multiple("1e400", "0.7e-3") && is_multiple("10", "2.5"));
        assert!(is_multiple("1e2000000000", "8") && is_multiple("-6", "3") && is_multiple("0", "7"));
        assert!(!is_multiple("1", "2") && !is_multiple("0.35", "0.1") && !is_multiple("5", "0"));
        assert!(is_multiple("3", "1.5") && !is_multiple("1.5", "3"));
    }
}
