//! Decodes push payloads: OpenTelemetry `MetricsData`, version 1 (KIP-714).
//!
//! Only gauges and sums are decoded. Protobuf fields may appear in any order, so each message is scanned twice: once
//! for the fields that its data points share, and once for the points. Unknown fields are skipped. The decoder does
//! not recurse and buffers only one point's attributes.

use super::protobuf::FieldValue::{Bytes, Fixed64, Varint};
use super::protobuf::{FieldValue, Fields, Malformed};

/// Maximum attributes of a data point, including resource attributes. A point with more is malformed.
const ATTRIBUTES_MAX: usize = 64;
const DELTA: u64 = 1;
/// The data point flag for "no recorded value".
const NO_VALUE: u64 = 1;

/// A numeric data point.
#[derive(Debug, PartialEq)]
pub(super) struct Point<'a> {
    /// The name of the metric, such as `org.apache.kafka.producer.record.send.total`.
    pub(super) metric: &'a str,
    pub(super) kind: ValueKind,
    pub(super) value: f64,
    /// The resource (client) attributes, followed by the point's own.
    pub(super) attributes: &'a [(&'a str, Attribute<'a>)],
}

/// How to interpret a data point's value: whether it can decrease, and whether it is a delta.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) struct ValueKind {
    /// The value never decreases.
    pub(super) is_monotonic: bool,
    /// The value is the change since the previous push.
    pub(super) is_delta: bool,
}

/// The value of an attribute.
#[derive(Clone, Copy, Debug, PartialEq)]
pub(super) enum Attribute<'a> {
    Text(&'a str),
    Boolean(bool),
    Integer(i64),
    Double(f64),
}

/// Receives the contents of a payload.
pub(super) trait Sink {
    fn point(&mut self, point: &Point<'_>);
    /// Reports an unsupported metric type: a histogram or a summary.
    fn unsupported_metric(&mut self);
}

/// Decodes a payload into `sink`.
///
/// # Errors
/// If the payload is malformed. Points decoded before the error have already been passed to the sink.
pub(super) fn read(payload: &[u8], sink: &mut impl Sink) -> Result<(), Malformed> {
    messages(payload, 1).try_for_each(|resource_metrics| {
        let resource_metrics = resource_metrics?;
        let mut attributes = Vec::new();
        for resource in messages(resource_metrics, 1) {
            read_attributes(resource?, 1, &mut attributes)?;
        }
        for scope_metrics in messages(resource_metrics, 2) {
            for metric in messages(scope_metrics?, 2) {
                read_metric(metric?, &mut attributes, sink)?;
            }
        }
        Ok(())
    })
}

/// Iterates over the embedded messages with field number `number`.
fn messages(message: &[u8], number: u64) -> impl Iterator<Item = Result<&[u8], Malformed>> {
    Fields::new(message).filter_map(move |field| match field {
        Ok((found, Bytes(bytes))) if found == number => Some(Ok(bytes)),
        Ok(_) => None,
        Err(malformed) => Some(Err(malformed)),
    })
}

fn read_metric<'a>(
    metric: &'a [u8],
    attributes: &mut Vec<(&'a str, Attribute<'a>)>,
    sink: &mut impl Sink,
) -> Result<(), Malformed> {
    let (mut name, mut data) = ("", None);
    for field in Fields::new(metric) {
        match field? {
            (1, Bytes(bytes)) => name = text(bytes)?,
            (number @ (5 | 7 | 9 | 10 | 11), Bytes(bytes)) => data = Some((number, bytes)),
            _ => {}
        }
    }
    let (data, kind) = match data {
        Some((5, gauge)) => (gauge, ValueKind { is_monotonic: false, is_delta: false }),
        Some((7, sum)) => (sum, sum_value_kind(sum)?),
        Some(_) => {
            sink.unsupported_metric();
            return Ok(());
        }
        None => return Ok(()),
    };
    let resource_attribute_count = attributes.len();
    for point in messages(data, 1) {
        let point = point?;
        read_attributes(point, 7, attributes)?;
        if let Some(value) = value(point)? {
            sink.point(&Point { metric: name, kind, value, attributes });
        }
        attributes.truncate(resource_attribute_count);
    }
    Ok(())
}

fn sum_value_kind(sum: &[u8]) -> Result<ValueKind, Malformed> {
    let mut kind = ValueKind { is_monotonic: false, is_delta: false };
    for field in Fields::new(sum) {
        match field? {
            (2, Varint(temporality)) => kind.is_delta = temporality == DELTA,
            (3, Varint(flag)) => kind.is_monotonic = flag != 0,
            _ => {}
        }
    }
    Ok(kind)
}

/// Returns the value of a data point, if it has one.
fn value(point: &[u8]) -> Result<Option<f64>, Malformed> {
    let mut value = None;
    for field in Fields::new(point) {
        match field? {
            (4, Fixed64(bits)) => value = Some(f64::from_bits(bits)),
            (6, Fixed64(bits)) => value = Some(bits.cast_signed() as f64),
            (8, Varint(flags)) if flags & NO_VALUE != 0 => return Ok(None),
            _ => {}
        }
    }
    Ok(value)
}

/// Appends the key-value pairs with field number `number` to `attributes`.
fn read_attributes<'a>(
    message: &'a [u8],
    number: u64,
    attributes: &mut Vec<(&'a str, Attribute<'a>)>,
) -> Result<(), Malformed> {
    for pair in messages(message, number) {
        let (mut key, mut value) = ("", None);
        for field in Fields::new(pair?) {
            match field? {
                (1, Bytes(bytes)) => key = text(bytes)?,
                (2, Bytes(bytes)) => value = attribute(bytes)?,
                _ => {}
            }
        }
        if attributes.len() == ATTRIBUTES_MAX {
            return Err(Malformed);
        }
        attributes.extend(value.map(|value| (key, value)));
    }
    Ok(())
}

/// Decodes a scalar attribute value. Returns `None` for arrays, maps and bytes.
fn attribute(value: &[u8]) -> Result<Option<Attribute<'_>>, Malformed> {
    let mut found = None;
    for field in Fields::new(value) {
        let (number, content): (u64, FieldValue<'_>) = field?;
        found = match (number, content) {
            (1, Bytes(bytes)) => Some(Attribute::Text(text(bytes)?)),
            (2, Varint(flag)) => Some(Attribute::Boolean(flag != 0)),
            (3, Varint(number)) => Some(Attribute::Integer(number.cast_signed())),
            (4, Fixed64(bits)) => Some(Attribute::Double(f64::from_bits(bits))),
            _ => found,
        };
    }
    Ok(found)
}

fn text(bytes: &[u8]) -> Result<&str, Malformed> {
    std::str::from_utf8(bytes).map_err(|_| Malformed)
}
