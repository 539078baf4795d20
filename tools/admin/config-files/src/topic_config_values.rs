//! Normalizes topic config values. YAML, Helm and users may write 604800000 as `604_800_000`, `6.048e+08` or `7d`.
//!
//! A broker may report a value in a different notation than it was set in. Comparing raw text would therefore reapply
//! the same change forever.

use ordered::CollectOrdered;

use crate::numbers::{parse_integer, ratio};
use crate::size::{PlainUnits, parse_size_bytes};

/// The type of a setting's value.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum ValueType {
    Flag,
    Integer,
    /// An integer with an optional size unit.
    Bytes,
    /// An integer with an optional time unit.
    Time,
    Ratio,
    /// An unordered, comma-separated list.
    List,
    Text,
}

impl ValueType {
    /// Infers the type from the name's suffix, with a few exceptions, so that settings of later Kafka releases work
    /// too.
    fn of_setting(name: &str) -> ValueType {
        match name {
            "cleanup.policy" | "follower.replication.throttled.replicas" | "leader.replication.throttled.replicas" => {
                ValueType::List
            }
            "min.insync.replicas" => ValueType::Integer,
            "preallocate" | "ottla.backup.exclude" | "ottla.deletion.protection" => ValueType::Flag,
            _ => match name.rsplit('.').next() {
                Some("enable" | "disable" | "validation") => ValueType::Flag,
                Some("ms") => ValueType::Time,
                Some("bytes") => ValueType::Bytes,
                Some("messages" | "level") => ValueType::Integer,
                Some("ratio") => ValueType::Ratio,
                _ => ValueType::Text,
            },
        }
    }
}

/// Converts a value to the notation that brokers accept. An unparsable value is passed through for the broker to
/// reject.
///
/// # Errors
/// The value has an ambiguous unit.
pub fn canonical(name: &str, text: &str) -> Result<String, String> {
    let text = text.trim();
    let number = |number: Option<i64>| number.map(|number| number.to_string());
    let value = match ValueType::of_setting(name) {
        ValueType::Flag => parse_bool(text).map(|value| value.to_string()),
        ValueType::Integer => number(parse_integer(text)),
        ValueType::Bytes => number(parse_size_bytes(text, PlainUnits::Refused)?),
        ValueType::Time => number(parse_integer(text).or_else(|| parse_duration_ms(text))),
        ValueType::Ratio => ratio(text).map(|ratio| ratio.to_string()),
        ValueType::List => Some(list_items(text).collect::<Vec<_>>().join(",")),
        ValueType::Text => None,
    };
    Ok(value.unwrap_or_else(|| text.into()))
}

/// Whether two values of a setting are equivalent.
pub(crate) fn are_equivalent(name: &str, one: &str, other: &str) -> bool {
    if ValueType::of_setting(name) == ValueType::List {
        return list_items(one).collect_set() == list_items(other).collect_set();
    }
    one == other || canonical(name, one).is_ok_and(|one| canonical(name, other) == Ok(one))
}

pub(crate) fn list_items(text: &str) -> impl Iterator<Item = &str> {
    text.split(',').map(str::trim).filter(|item| !item.is_empty())
}

/// Parses a boolean as YAML 1.1, and therefore much of Kubernetes, does.
pub(crate) fn parse_bool(text: &str) -> Option<bool> {
    match text.trim().to_ascii_lowercase().as_str() {
        "true" | "yes" | "on" => Some(true),
        "false" | "no" | "off" => Some(false),
        _ => None,
    }
}

/// Parses a duration such as `7d`, `12h`, `30m`, `45s`, `500ms`, `7 days` or `1h30m`.
fn parse_duration_ms(text: &str) -> Option<i64> {
    let (mut rest, mut sum) = (text.trim(), 0_i64);
    loop {
        let unit_at = rest.find(|c: char| c.is_ascii_alphabetic())?;
        let (number, after) = rest.split_at(unit_at);
        let unit = after.split(|c: char| !c.is_ascii_alphabetic()).next()?;
        let unit_ms = match unit {
            "ms" | "millis" | "milliseconds" => 1,
            "s" | "sec" | "second" | "seconds" => 1000,
            "m" | "min" | "minute" | "minutes" => 60_000,
            "h" | "hour" | "hours" => 3_600_000,
            "d" | "day" | "days" => 86_400_000,
            "w" | "week" | "weeks" => 604_800_000,
            _ => return None,
        };
        sum = sum.checked_add(multiply(number.trim(), unit_ms).filter(|time| *time >= 0)?)?;
        rest = after[unit.len()..].trim_start();
        if rest.is_empty() {
            return Some(sum);
        }
    }
}

/// Returns `number * unit` if the product is an integer.
fn multiply(number: &str, unit: i64) -> Option<i64> {
    if let Some(number) = parse_integer(number) {
        return number.checked_mul(unit);
    }
    let product = ratio(number)? * unit as f64;
    (product.fract() == 0.0 && product.abs() < (1_i64 << 53) as f64).then_some(product as i64)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn integers_are_parsed_in_every_notation() {
        for text in [
            "604800000",
            " 604_800_000 ",
            "6.048e+08",
            "6.048E8",
            "60480000000e-2",
            "604800000.0",
            "+604800000",
            "0604800000",
            "0x240c8400",
            "0o4403102000",
        ] {
            assert_eq!(parse_integer(text), Some(604_800_000), "{text}");
        }
        let extremes = [("-1", -1), ("-1e0", -1), ("0", 0), ("0e5", 0), ("1e+06", 1_000_000), ("017", 17), ("1e-0", 1)];
        for (text, number) in extremes {
            assert_eq!(parse_integer(text), Some(number), "{text}");
        }
        // Helm renders `i64::MAX` (9223372036854775807) in these forms.
        assert_eq!(parse_integer("9.223372036854775807e+18"), Some(i64::MAX));
        assert_eq!(parse_integer("9.223372036854776e+18"), Some(i64::MAX));
        for text in [
            "",
            "soon",
            "1.5",
            "1e-1",
            "9223372036854775808",
            "1e19",
            "1e999999999999",
            "--1",
            "0x-1",
            "0x",
            "1,5",
            ".",
        ] {
            assert_eq!(parse_integer(text), None, "{text}");
        }
    }

    #[test]
    fn values_are_converted_to_broker_notation() {
        for (name, text, value) in [
            ("retention.ms", "6.048e+08", "604800000"),
            ("retention.ms", "7d", "604800000"),
            ("retention.ms", "7 days", "604800000"),
            ("retention.ms", "168h0m0s", "604800000"),
            ("retention.ms", "1d -1h", "1d -1h"),
            ("retention.ms", "", ""),
            ("confluent.value.schema.validation", "True", "true"),
            ("segment.ms", "1.5h", "5400000"),
            ("retention.bytes", "1Gi", "1073741824"),
            ("segment.bytes", "1.5 MiB", "1572864"),
            ("retention.bytes", "-1", "-1"),
            ("preallocate", "yes", "true"),
            ("unclean.leader.election.enable", "False", "false"),
            ("min.cleanable.dirty.ratio", "0.50", "0.5"),
            ("min.insync.replicas", "02", "2"),
            ("cleanup.policy", " compact, delete ", "compact,delete"),
            ("cleanup.policy", "", ""),
            ("compression.type", "zstd ", "zstd"),
            ("message.format.version", "3.0", "3.0"),
            // These are passed through for the broker to reject.
            ("retention.ms", "soon", "soon"),
            ("segment.bytes", "1.5", "1.5"),
            ("preallocate", "perhaps", "perhaps"),
        ] {
            assert_eq!(canonical(name, text).as_deref(), Ok(value), "{name}={text}");
        }
        for text in ["1GB", "64m", "10 K"] {
            let error = canonical("retention.bytes", text).unwrap_err();
            assert!(error.contains("ambiguous unit"), "{error}");
        }
    }

    #[test]
    fn equivalent_values_compare_equal() {
        assert!(are_equivalent("cleanup.policy", "compact,delete", "delete, compact"));
        assert!(
            are_equivalent("min.cleanable.dirty.ratio", "0.50", "0.5") && are_equivalent("preallocate", "TRUE", "true")
        );
        assert!(are_equivalent("retention.ms", "60000", "1m") && !are_equivalent("retention.ms", "60000", "6000"));
        assert!(!are_equivalent("compression.type", "3.0", "3"));
    }
}
