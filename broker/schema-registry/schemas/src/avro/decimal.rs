//! Converts between Avro's `decimal` (a big-endian two's complement integer and a scale) and exact decimal text.

/// The size of the largest decimal that is converted to text. Larger ones are left as bytes, because base conversion
/// takes quadratic time. The limit allows 153 digits, whereas the limits of databases range from 38 to 76 digits.
pub(super) const SIZE_MAX_BYTES: usize = 64;
/// The maximum number of digits in a decimal's text. It also limits the scale, which would otherwise let one byte stand
/// for any number of zeros.
const DIGITS_MAX: usize = 160;

/// Converts a decimal to a JSON number with exactly `scale` fraction digits. Returns `None` if `bytes` is empty or
/// exceeds the limits.
pub(super) fn to_text(bytes: &[u8], scale: usize) -> Option<String> {
    if bytes.len() > SIZE_MAX_BYTES || scale > DIGITS_MAX {
        return None;
    }
    let is_negative = *bytes.first()? >= 0x80;
    let mut magnitude = bytes.to_vec();
    if is_negative {
        negate(&mut magnitude);
    }
    // Collect the decimal digits, least significant first.
    let mut digits = Vec::new();
    while magnitude.iter().any(|byte| *byte != 0) {
        let mut remainder = 0_u16;
        for byte in &mut magnitude {
            let dividend = remainder << 8 | u16::from(*byte);
            (*byte, remainder) = ((dividend / 10) as u8, dividend % 10);
        }
        digits.push(b'0' + remainder as u8);
    }
    digits.resize(digits.len().max(scale + 1), b'0');
    if scale > 0 {
        digits.insert(scale, b'.');
    }
    digits.extend(is_negative.then_some(b'-'));
    Some(digits.into_iter().rev().map(char::from).collect())
}

/// Converts a JSON number to its shortest two's complement encoding. Returns `None` if the number does not fit the
/// precision and scale without rounding.
pub(super) fn from_text(number: &str, precision: usize, scale: usize) -> Option<Vec<u8>> {
    let (mantissa, exponent) = number.split_once(['e', 'E']).unwrap_or((number, "0"));
    let unsigned = mantissa.trim_start_matches('-');
    let (whole, fraction) = unsigned.split_once('.').unwrap_or((unsigned, ""));
    let digits = [whole, fraction].concat();
    let digits = digits.trim_start_matches('0');
    let significant = digits.trim_end_matches('0');
    if significant.is_empty() {
        return Some(vec![0]);
    }
    let zeros = (scale + digits.len() - significant.len()).checked_add_signed(exponent.parse().ok()?)?;
    let zeros = zeros.checked_sub(fraction.len())?;
    if significant.len().saturating_add(zeros) > precision.min(DIGITS_MAX) {
        return None;
    }
    // Allocate one byte per two digits. Two digits need only seven bits, which leaves room for the sign bit.
    let mut bytes = vec![0_u8; (significant.len() + zeros) / 2 + 1];
    for digit in significant.chars().chain(std::iter::repeat_n('0', zeros)) {
        let mut carry = digit.to_digit(10)?;
        for byte in bytes.iter_mut().rev() {
            let product = u32::from(*byte) * 10 + carry;
            (*byte, carry) = (product as u8, product >> 8);
        }
    }
    if mantissa.starts_with('-') {
        negate(&mut bytes);
    }
    let redundant = bytes.windows(2).take_while(|pair| pair[0] == sign_byte(pair[1])).count();
    Some(bytes.split_off(redundant))
}

/// Sign-extends an encoding to the size of a `fixed`; `None` if it is longer than that.
pub(super) fn sign_extend(bytes: &[u8], size_bytes: usize) -> Option<Vec<u8>> {
    let mut extended = vec![sign_byte(*bytes.first()?); size_bytes.checked_sub(bytes.len())?];
    extended.extend_from_slice(bytes);
    Some(extended)
}

fn sign_byte(most_significant: u8) -> u8 {
    if most_significant >= 0x80 { 0xff } else { 0 }
}

fn negate(bytes: &mut [u8]) {
    let mut carry = true;
    for byte in bytes.iter_mut().rev() {
        (*byte, carry) = (!*byte).overflowing_add(u8::from(carry));
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn conversions_agree_with_i128() {
        let mut rng = fastrand::Rng::with_seed(1);
        let random = (0..5000).map(|_| rng.i128(..) >> rng.u32(..128));
        for value in (-300..300).chain([i128::MIN, i128::MAX]).chain(random) {
            let (text, bytes) = (value.to_string(), value.to_be_bytes());
            assert_eq!(to_text(&bytes, 0).unwrap(), text);
            let shortest = from_text(&text, 39, 0).unwrap();
            assert_eq!(sign_extend(&shortest, 16).unwrap(), bytes, "{value}");
            let bits = 129 - if value < 0 { value.leading_ones() } else { value.leading_zeros() };
            assert_eq!(shortest.len(), bits.div_ceil(8) as usize, "{value}");
        }
    }

    #[test]
    fn scale_positions_the_decimal_point() {
        for (bytes, text) in [(&[7, 0xc6][..], "19.90"), (&[0xfb], "-0.05"), (&[0], "0.00")] {
            assert_eq!(to_text(bytes, 2).unwrap(), text);
            assert_eq!(from_text(text, 4, 2).unwrap(), bytes);
        }
        for same in ["19.9", "19.900000", "1.99e1", "1990E-2", "0.199e+2"] {
            assert_eq!(from_text(same, 4, 2).unwrap(), [7, 0xc6], "{same}");
        }
    }

    #[test]
    fn nothing_is_rounded_and_huge_values_are_not_converted() {
        for number in ["19.901", "100", "1e-3", "1e9223372036854775807", "1e-9223372036854775808"] {
            assert_eq!(from_text(number, 4, 2), None, "{number}");
        }
        assert_eq!(from_text(&"9".repeat(1 << 20), usize::MAX, 0), None);
        assert_eq!(from_text("1", 1 << 31, 1 << 30), None);
        assert_eq!((to_text(&[1; SIZE_MAX_BYTES + 1], 0), to_text(&[1], 1 << 30), to_text(&[], 0)), (None, None, None));
        let longest = [0x80; SIZE_MAX_BYTES];
        assert_eq!(from_text(&to_text(&longest, 5).unwrap(), 200, 5).unwrap(), longest);
    }
}
