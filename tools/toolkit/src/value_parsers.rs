//! Parsers for option values that several commands share. Durations and sizes take the units that topic files accept.

use client::Acks;
use protocol::records::Codec;

use crate::clock::{now_ms, parse_timestamp_ms};

pub fn key_value(text: &str) -> Result<String, String> {
    match text.split_once('=') {
        Some((key, _)) if !key.trim().is_empty() => Ok(text.into()),
        _ => Err("expected KEY=VALUE".into()),
    }
}

pub fn acks(text: &str) -> Result<Acks, String> {
    match text {
        "all" | "-1" => Ok(Acks::All),
        "1" | "leader" => Ok(Acks::Leader),
        "0" | "none" => Ok(Acks::None),
        _ => Err("expected all, 1 (leader only) or 0 (no acknowledgement)".into()),
    }
}

pub fn codec(text: &str) -> Result<Codec, String> {
    Codec::from_name(text).ok_or_else(|| "expected none, gzip, snappy, lz4 or zstd".into())
}

/// Converts a config value to the broker's units: `7d` to milliseconds and `1GiB` to bytes. Any other value is passed
/// on unchanged for the broker to validate.
fn config_value(name: &str, text: &str) -> Result<String, String> {
    let is_byte_rate = name.ends_with(".throttled.rate") || name.ends_with(".bytes.per.second");
    match name.rsplit('.').next() {
        Some("ms" | "bytes") => config_files::canonical(name, text),
        _ if is_byte_rate || name.ends_with(".memory.limit") => size_bytes(text),
        _ => Ok(text.to_owned()),
    }
}

/// Converts a size such as `1MiB` to a number of bytes. Text without a size unit is returned unchanged.
pub fn size_bytes(text: &str) -> Result<String, String> {
    config_files::canonical("size.bytes", text)
}

/// Parses `KEY=VALUE` and converts the unit of the value.
pub fn config_entry(text: &str) -> Result<String, String> {
    let entry = key_value(text)?;
    let (name, value) = entry.split_once('=').unwrap_or((&entry, ""));
    Ok(format!("{name}={}", config_value(name.trim(), value)?))
}

/// Parses milliseconds, or a duration such as `30s`.
pub fn duration_ms(text: &str) -> Result<u64, String> {
    let parsed = config_files::canonical("duration.ms", text)?.parse();
    parsed.map_err(|_| "expected milliseconds, or a duration such as 30s or 1h30m".to_owned())
}

/// Parses milliseconds since the epoch, an ISO 8601 time, or a duration before now.
pub fn timestamp_ms(text: &str) -> Result<i64, String> {
    let ago = || {
        let has_unit = text.ends_with(|last: char| last.is_ascii_alphabetic());
        let ago_ms = i64::try_from(duration_ms(text).ok().filter(|_| has_unit)?).ok()?;
        Some((now_ms() - ago_ms).max(0))
    };
    let parsed = text.parse().ok().or_else(|| parse_timestamp_ms(text)).or_else(ago).filter(|time_ms| *time_ms >= 0);
    parsed.ok_or_else(|| {
        "expected milliseconds since the epoch, a time such as 2026-01-31T12:00Z, or a duration such as 2h".to_owned()
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn units_are_converted_only_where_the_setting_has_one() {
        for (given, sent) in [
            ("retention.ms=7d", "retention.ms=604800000"),
            ("retention.ms=-1", "retention.ms=-1"),
            ("retention.ms=soon", "retention.ms=soon"),
            ("segment.bytes=1GiB", "segment.bytes=1073741824"),
            ("leader.replication.throttled.rate=1MiB", "leader.replication.throttled.rate=1048576"),
            ("ssl.key.password=7d", "ssl.key.password=7d"),
        ] {
            assert_eq!(config_entry(given).as_deref(), Ok(sent));
        }
        assert!(config_entry("segment.bytes=1GB").is_err());
    }

    #[test]
    fn timestamp_is_absolute_or_relative() {
        assert_eq!(timestamp_ms("1500"), Ok(1500));
        assert_eq!(timestamp_ms("1970-01-01T00:01Z"), Ok(60_000));
        assert!((now_ms() - 7_200_000 - timestamp_ms("2h").unwrap()).abs() < 60_000);
        assert!(timestamp_ms("-1").is_err() && timestamp_ms("yesterday").is_err());
    }
}
