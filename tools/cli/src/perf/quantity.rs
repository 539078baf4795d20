//! Parses sizes and durations with units.

use std::time::Duration;

use config_files::{PlainUnits, parse_size_bytes};

const TIME_UNITS: [(&str, f64); 5] = [("ms", 1e-3), ("us", 1e-6), ("s", 1.0), ("m", 60.0), ("h", 3600.0)];
/// The maximum duration: one year.
const SECONDS_MAX: f64 = 31_536_000.0;

/// Parses a size such as 65536, 64KiB or 1.5MB.
pub(super) fn bytes(text: &str) -> Result<usize, String> {
    let bytes = parse_size_bytes(text, PlainUnits::Decimal)?.and_then(|bytes| usize::try_from(bytes).ok());
    bytes.ok_or_else(|| "expected a size such as 65536, 64KiB or 1.5MB".into())
}

/// Parses a duration such as 500ms, 10s or 5m.
pub(super) fn duration(text: &str) -> Result<Duration, String> {
    let seconds = parse_with_unit(text, &TIME_UNITS).filter(|seconds| (0.0..=SECONDS_MAX).contains(seconds));
    seconds.map(Duration::from_secs_f64).ok_or_else(|| "expected a duration such as 500ms, 10s or 5m".into())
}

fn parse_with_unit(text: &str, units: &[(&str, f64)]) -> Option<f64> {
    units.iter().find_map(|(unit, factor)| {
        let number: f64 = text.strip_suffix(unit)?.trim().parse().ok()?;
        Some(number * factor)
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn units_are_parsed_and_invalid_quantities_rejected() {
        let sizes = ["1", "64KiB", "1.5MB", "2 GB", "7B"].map(|text| bytes(text).unwrap());
        assert_eq!(sizes, [1, 65_536, 1_500_000, 2_000_000_000, 7]);
        assert!(["", "KiB", "-1", "nan", "infMB", "1PB", "1e30"].iter().all(|text| bytes(text).is_err()));
        let times = ["500ms", "10s", "1.5m", "1h", "20us"].map(|text| duration(text).unwrap().as_micros());
        assert_eq!(times, [500_000, 10_000_000, 90_000_000, 3_600_000_000, 20]);
        assert!(["10", "s", "-1s", "nans", "2y", "99999999999h"].iter().all(|text| duration(text).is_err()));
    }
}
