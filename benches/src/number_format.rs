//! Formats numbers for reports and workload names.

/// Formats with about three significant digits and thousands separators.
pub(crate) fn format_number(value: f64) -> String {
    let digits = match value.abs() {
        v if v >= 100.0 => 0,
        v if v >= 10.0 => 1,
        v if v >= 1.0 => 2,
        _ => 3,
    };
    with_separators(&format!("{value:.digits$}"))
}

/// Formats an integer with thousands separators.
pub(crate) fn format_count(value: usize) -> String {
    with_separators(&value.to_string())
}

fn with_separators(text: &str) -> String {
    let integer_len = text.find('.').unwrap_or(text.len());
    let mut with_separators = String::new();
    for (index, digit) in text.chars().enumerate() {
        if index > 0
            && index < integer_len
            && (integer_len - index).is_multiple_of(3)
            && !with_separators.ends_with('-')
        {
            with_separators.push(',');
        }
        with_separators.push(digit);
    }
    with_separators
}

#[cfg(test)]
mod tests {
    use super::{format_count, format_number};

    #[test]
    fn numbers_are_rounded_and_grouped_by_thousands() {
        let formatted = [0.01234, 1.234, 12.34, 123.4, 1234.0, 1234567.0].map(format_number);
        assert_eq!(formatted, ["0.012", "1.23", "12.3", "123", "1,234", "1,234,567"]);
        assert_eq!([1, 200, 10_000].map(format_count), ["1", "200", "10,000"]);
    }
}
