//! Readable JSON for values of logical types: exact numbers for decimals, ISO 8601 for dates and times.
//!
//! No readable form can be mistaken for Avro's own JSON encoding of the same type, so the encoder accepts both. A value
//! that has no readable form, such as a date after the year 9999, keeps Avro's JSON encoding.

use std::collections::HashMap;

use chrono::{DateTime, Datelike, NaiveDate, NaiveDateTime, NaiveTime, Timelike};

use super::types::{TypeId, TypeKind, Types};
use super::{decimal, logical};
use crate::json_parser::Value;
use crate::schema_id::SchemaId;

const DAY_SECONDS: i64 = 86_400;
const DURATION_PARTS: [&str; 3] = ["months", "days", "milliseconds"];

/// A logical type on `int` or `long`. `digits` is the number of fraction digits of a second.
#[derive(Clone, Copy)]
pub(super) enum Temporal {
    Date,
    Time { digits: u32 },
    Timestamp { digits: u32, is_utc: bool },
}

/// A logical type on `bytes` or `fixed`.
#[derive(Clone, Copy)]
pub(super) enum Binary {
    Decimal { precision: usize, scale: usize, fixed_bytes: Option<usize> },
    Uuid,
    Duration,
}

#[derive(Clone, Copy)]
pub(super) enum Logical {
    Temporal(Temporal),
    Binary(Binary),
}

/// Which of Avro's logical types are decoded to their readable form.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub enum LogicalScope {
    #[default]
    All,
    /// Only decimals. This suits output that scripts parse, in which dates and times must stay numbers.
    Decimals,
}

/// Caches the logical type of each type: finding it scans the type's properties, and a schema can have thousands.
#[derive(Default)]
pub(super) struct LogicalTypes {
    scope: LogicalScope,
    cache: HashMap<TypeId, Option<Logical>>,
}

impl LogicalTypes {
    pub(super) fn new(scope: LogicalScope) -> LogicalTypes {
        LogicalTypes { scope, cache: HashMap::new() }
    }

    pub(super) fn get(&mut self, types: &Types, id: TypeId) -> Option<Logical> {
        if types[id].properties.is_empty() {
            return None;
        }
        let logical = (*self.cache.entry(id).or_insert_with(|| find_logical_type(types, id)))?;
        (self.scope == LogicalScope::All || matches!(logical, Logical::Binary(Binary::Decimal { .. })))
            .then_some(logical)
    }
}

fn find_logical_type(types: &Types, id: TypeId) -> Option<Logical> {
    let fixed_bytes = if let TypeKind::Fixed(fixed) = &types[id].kind { Some(fixed.size) } else { None };
    Some(match logical::logical_type_name(types, id)? {
        "decimal" if fixed_bytes.is_none_or(|size| size <= decimal::SIZE_MAX_BYTES) => {
            let (precision, scale) = logical::decimal(&types[id])?;
            let (precision, scale) = (usize::try_from(precision).ok()?, usize::try_from(scale).ok()?);
            Logical::Binary(Binary::Decimal { precision, scale, fixed_bytes })
        }
        "uuid" if fixed_bytes.is_some() => Logical::Binary(Binary::Uuid),
        "duration" => Logical::Binary(Binary::Duration),
        "date" => Logical::Temporal(Temporal::Date),
        name => {
            let (kind, unit) = name.rsplit_once('-')?;
            let (_, digits) = [("millis", 3), ("micros", 6), ("nanos", 9)].into_iter().find(|entry| entry.0 == unit)?;
            Logical::Temporal(match kind {
                "time" => Temporal::Time { digits },
                _ => Temporal::Timestamp { digits, is_utc: kind == "timestamp" },
            })
        }
    })
}

impl Temporal {
    /// Formats the value as a JSON string of constant width, so that filters can compare times as text.
    pub(super) fn to_json(self, value: i64) -> Option<String> {
        let utc = |seconds| DateTime::from_timestamp(seconds, 0).filter(|time| (0..=9999).contains(&time.year()));
        let split = |digits: u32| {
            let (per_second, width) = (10_i64.pow(digits), digits as usize);
            (value.div_euclid(per_second), format!("{:0width$}", value.rem_euclid(per_second)))
        };
        Some(match self {
            Temporal::Date => format!("\"{}\"", utc(value.checked_mul(DAY_SECONDS)?)?.date_naive()),
            Temporal::Time { digits } => {
                let (seconds, fraction) = split(digits);
                let time = utc(seconds).filter(|_| (0..DAY_SECONDS).contains(&seconds))?.time();
                format!("\"{time}.{fraction}\"")
            }
            Temporal::Timestamp { digits, is_utc } => {
                let (seconds, fraction) = split(digits);
                let (time, zone) = (utc(seconds)?, if is_utc { "Z" } else { "" });
                format!("\"{}T{}.{fraction}{zone}\"", time.date_naive(), time.time())
            }
        })
    }

    /// Parses an ISO 8601 date or time into the number that Avro stores. The error describes the expected format.
    pub(super) fn parse(self, text: &str) -> Result<i64, String> {
        let timestamp_units =
            |time: NaiveDateTime, digits| to_units(time.and_utc().timestamp(), time.nanosecond(), digits);
        let (value, example, digits) = match self {
            Temporal::Date => {
                let midnight = text.parse::<NaiveDate>().map(|date| date.and_time(NaiveTime::MIN).and_utc());
                let days = midnight.map(|time| time.timestamp() / DAY_SECONDS);
                return days.map_err(|_| "a date such as \"2026-01-31\"".to_owned());
            }
            Temporal::Time { digits } => {
                let time_of_day_units =
                    |time: NaiveTime| to_units(time.num_seconds_from_midnight().into(), time.nanosecond(), digits);
                (text.parse().ok().and_then(time_of_day_units), "a time such as \"12:30:00.250\"", digits)
            }
            Temporal::Timestamp { digits, is_utc: true } => {
                let value =
                    DateTime::parse_from_rfc3339(text).ok().and_then(|time| timestamp_units(time.naive_utc(), digits));
                (value, "a timestamp such as \"2026-01-31T12:30:00.250Z\"", digits)
            }
            Temporal::Timestamp { digits, is_utc: false } => {
                let value = text.parse().ok().and_then(|time| timestamp_units(time, digits));
                (value, "a local timestamp such as \"2026-01-31T12:30:00.250\"", digits)
            }
        };
        value.ok_or_else(|| format!("{example}, with at most {digits} fraction digits"))
    }
}

/// Converts a time to a count of 10^-`digits` seconds, such as milliseconds for 3 digits. Returns `None` for a leap
/// second, on overflow, or if the time would have to be rounded.
fn to_units(seconds: i64, nanos: u32, digits: u32) -> Option<i64> {
    let unit_nanos = 10_u32.pow(9 - digits);
    let units = i128::from(seconds) * 10_i128.pow(digits) + i128::from(nanos / unit_nanos);
    i64::try_from(units).ok().filter(|_| nanos < 1_000_000_000 && nanos.is_multiple_of(unit_nanos))
}

impl Binary {
    pub(super) fn to_json(self, bytes: &[u8]) -> Option<String> {
        match self {
            Binary::Decimal { scale, .. } => decimal::to_text(bytes, scale),
            Binary::Uuid => Some(format!("\"{}\"", SchemaId::Guid(bytes.try_into().ok()?))),
            Binary::Duration => {
                let parts = DURATION_PARTS.iter().zip(bytes.as_chunks().0);
                let parts = parts.map(|(name, part)| format!("\"{name}\":{}", u32::from_le_bytes(*part)));
                Some(format!("{{{}}}", parts.collect::<Vec<_>>().join(",")))
            }
        }
    }

    /// Converts the readable JSON form of a value, such as a UUID with hyphens, to the bytes that Avro stores. Returns
    /// `None` if the JSON does not use the readable form, and an error that describes the expected format if it does
    /// but is invalid.
    pub(super) fn parse(self, value: &Value) -> Option<Result<Vec<u8>, String>> {
        Some(match (self, value) {
            (Binary::Decimal { precision, scale, fixed_bytes }, Value::Number(number)) => {
                let bytes = decimal::from_text(number, precision, scale);
                let bytes = bytes.and_then(|bytes| decimal::sign_extend(&bytes, fixed_bytes.unwrap_or(bytes.len())));
                bytes.ok_or_else(|| format!("a decimal with precision {precision} and scale {scale}"))
            }
            // A string of 16 characters is Avro's own JSON encoding of the UUID's bytes, not the readable form.
            (Binary::Uuid, Value::String(text)) if text.chars().count() != 16 => {
                uuid(text).ok_or_else(|| "a UUID such as \"123e4567-e89b-12d3-a456-426614174000\"".to_owned())
            }
            (Binary::Duration, Value::Object(members)) => {
                let part = |name| match value.get(name) {
                    Some(Value::Number(number)) if members.len() == 3 => number.parse().ok().map(u32::to_le_bytes),
                    _ => None,
                };
                let parts: Option<Vec<[u8; 4]>> = DURATION_PARTS.into_iter().map(part).collect();
                let expected = r#"a duration such as {"months":1,"days":2,"milliseconds":3}"#;
                parts.map(|parts| parts.concat()).ok_or_else(|| expected.to_owned())
            }
            _ => return None,
        })
    }
}

fn uuid(text: &str) -> Option<Vec<u8>> {
    let is_valid = text.split('-').map(str::len).eq([8, 4, 4, 4, 12]) && !text.starts_with('+');
    let number = is_valid.then(|| u128::from_str_radix(&text.replace('-', ""), 16).ok())??;
    Some(number.to_be_bytes().to_vec())
}

#[cfg(test)]
mod tests {
    use crate::{Budget, Schema, SchemaKind, Strictness};

    const DECIMAL: &str = r#""bytes","logicalType":"decimal","precision":4,"scale":2"#;
    const UUID: &str = r#""fixed","name":"F","size":16,"logicalType":"uuid""#;
    const DURATION: &str = r#""fixed","name":"F","size":12,"logicalType":"duration""#;

    fn parsed(text: &str) -> Schema {
        Schema::parse(SchemaKind::Avro, text, &[], Strictness::Stored).unwrap()
    }

    fn array_of(type_and_properties: &str) -> Schema {
        parsed(&format!(r#"{{"type":"array","items":{{"type":{type_and_properties}}}}}"#))
    }

    fn readable(schema: &Schema, payload: &[u8]) -> String {
        schema.decode_logical(&[], payload, &Budget::for_input(payload.len()), super::LogicalScope::All).unwrap()
    }

    #[test]
    fn both_forms_encode_to_the_same_payload() {
        let fixed = r#""fixed","name":"F","size":3,"logicalType":"decimal","precision":4,"scale":2"#;
        let duration = r#""\u0001\u0000\u0000\u0000\u0002\u0000\u0000\u0000\u0003\u0001\u0000\u0000""#;
        for (avro_type, plain, logical) in [
            (DECIMAL, r#""\u0007Æ""#, "19.90"),
            (DECIMAL, r#""""#, r#""""#),
            (fixed, r#""ÿÿû""#, "-0.05"),
            (UUID, r#""0123456789abcdef""#, r#""30313233-3435-3637-3839-616263646566""#),
            (DURATION, duration, r#"{"months":1,"days":2,"milliseconds":259}"#),
            (r#""int","logicalType":"date""#, "-1", r#""1969-12-31""#),
            (r#""int","logicalType":"date""#, "2147483647", "2147483647"),
            (r#""int","logicalType":"time-millis""#, "45000250", r#""12:30:00.250""#),
            (r#""int","logicalType":"time-millis""#, "86400000", "86400000"),
            (r#""long","logicalType":"time-micros""#, "1", r#""00:00:00.000001""#),
            (r#""long","logicalType":"timestamp-millis""#, "-1", r#""1969-12-31T23:59:59.999Z""#),
            (r#""long","logicalType":"timestamp-micros""#, "1767225600000000", r#""2026-01-01T00:00:00.000000Z""#),
            (r#""long","logicalType":"timestamp-micros""#, "9223372036854775807", "9223372036854775807"),
            (
                r#""long","logicalType":"timestamp-nanos""#,
                "-9223372036854775808",
                r#""1677-09-21T00:12:43.145224192Z""#,
            ),
            (r#""long","logicalType":"local-timestamp-millis""#, "1000", r#""1970-01-01T00:00:01.000""#),
            (r#""long","logicalType":"date""#, "5", "5"),
        ] {
            let (schema, plain, logical) = (array_of(avro_type), format!("[{plain}]"), format!("[{logical}]"));
            let payload = schema.encode(&[], &plain).unwrap();
            assert_eq!(readable(&schema, &payload), logical, "{avro_type}");
            assert_eq!(schema.encode(&[], &logical).unwrap(), payload, "{avro_type}");
            assert_eq!(schema.decode(&[], &payload).unwrap(), plain, "the kafka-* tools print Avro's own form");
        }
    }

    #[test]
    fn a_decimal_that_is_the_whole_payload_has_no_length_prefix() {
        let schema = parsed(&format!(r#"{{"type":{DECIMAL}}}"#));
        assert_eq!(schema.encode(&[], "19.9").unwrap(), [7, 0xc6]);
        assert_eq!(readable(&schema, &[7, 0xc6]), "19.90");
    }

    #[test]
    fn a_timestamp_may_have_an_offset() {
        let schema = array_of(r#""long","logicalType":"timestamp-millis""#);
        assert_eq!(schema.encode(&[], r#"["1970-01-01T01:00:01+01:00"]"#), schema.encode(&[], "[1000]"));
    }

    #[test]
    fn values_that_do_not_fit_are_rejected() {
        for (avro_type, json, expected) in [
            (DECIMAL, "19.999", "a decimal with precision 4 and scale 2"),
            (UUID, r#""123e4567""#, "a UUID"),
            (DURATION, r#"{"months":1,"days":-2,"milliseconds":3}"#, "a duration"),
            (r#""int","logicalType":"date""#, r#""2026-02-30""#, "a date"),
            (r#""int","logicalType":"time-millis""#, r#""23:59:60""#, "a time"),
            (r#""long","logicalType":"timestamp-millis""#, r#""2026-01-01T00:00:00.0001Z""#, "a timestamp"),
            (r#""long","logicalType":"timestamp-nanos""#, r#""9999-01-01T00:00:00Z""#, "a timestamp"),
            (r#""long","logicalType":"local-timestamp-millis""#, r#""2026-01-01T00:00:00Z""#, "a local timestamp"),
        ] {
            let error = array_of(avro_type).encode(&[], &format!("[{json}]")).unwrap_err().0;
            assert!(error.starts_with(&format!("[0]: expected {expected}")), "{json}: {error}");
        }
    }
}
