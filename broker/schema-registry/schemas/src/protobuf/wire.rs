//! The Protobuf wire format: varints and tagged fields.

use crate::SchemaError;
use crate::varint::put_varint;

/// The maximum nesting depth of skipped groups.
const GROUP_DEPTH_MAX: usize = 100;

/// An undecoded field value.
#[derive(Clone, Copy, Debug)]
pub(super) enum RawValue<'p> {
    Varint(u64),
    Fixed64(u64),
    Bytes(&'p [u8]),
    Fixed32(u32),
}

fn truncated() -> SchemaError {
    SchemaError("the payload was not written with this schema: it ends in the middle of a field".to_owned())
}

pub(super) fn varint(payload: &mut &[u8]) -> Result<u64, SchemaError> {
    let mut value = 0;
    for at in 0..10 {
        let (byte, rest) = payload.split_first().ok_or_else(truncated)?;
        *payload = rest;
        value |= u64::from(byte & 127).wrapping_shl(7 * at);
        if *byte < 128 {
            return Ok(value);
        }
    }
    Err(SchemaError("the payload was not written with this schema: a varint is too long".to_owned()))
}

fn fixed<const N: usize>(payload: &mut &[u8]) -> Result<[u8; N], SchemaError> {
    let (bytes, rest) = payload.split_first_chunk().ok_or_else(truncated)?;
    *payload = rest;
    Ok(*bytes)
}

/// Reads the next field's number and value. Groups are not supported: they are skipped and yield no value.
pub(super) fn field<'p>(payload: &mut &'p [u8]) -> Result<(u32, Option<RawValue<'p>>), SchemaError> {
    let (number, wire_type) = tag(payload)?;
    Ok((
        number,
        match wire_type {
            3 => {
                skip_group(payload, number)?;
                None
            }
            _ => Some(raw(payload, wire_type)?),
        },
    ))
}

fn tag(payload: &mut &[u8]) -> Result<(u32, u8), SchemaError> {
    let tag = varint(payload)?;
    match u32::try_from(tag >> 3) {
        Ok(number) if number > 0 => Ok((number, (tag & 7) as u8)),
        _ => Err(SchemaError("the payload was not written with this schema: a field number is invalid".to_owned())),
    }
}

/// Reads a value of the given wire type.
pub(super) fn raw<'p>(payload: &mut &'p [u8], wire_type: u8) -> Result<RawValue<'p>, SchemaError> {
    Ok(match wire_type {
        0 => RawValue::Varint(varint(payload)?),
        1 => RawValue::Fixed64(u64::from_le_bytes(fixed(payload)?)),
        2 => {
            let length = usize::try_from(varint(payload)?).map_err(|_| truncated())?;
            let (bytes, rest) = payload.split_at_checked(length).ok_or_else(truncated)?;
            *payload = rest;
            RawValue::Bytes(bytes)
        }
        5 => RawValue::Fixed32(u32::from_le_bytes(fixed(payload)?)),
        _ => return Err(SchemaError(format!("a field of the payload has the unknown wire type {wire_type}"))),
    })
}

fn skip_group(payload: &mut &[u8], number: u32) -> Result<(), SchemaError> {
    let mut open_groups = vec![number];
    while let Some(innermost) = open_groups.last() {
        let (number, wire_type) = tag(payload)?;
        match wire_type {
            3 if open_groups.len() == GROUP_DEPTH_MAX => {
                return Err(SchemaError("groups in the payload are nested too deeply".to_owned()));
            }
            3 => open_groups.push(number),
            4 if number == *innermost => drop(open_groups.pop()),
            _ => drop(raw(payload, wire_type)?),
        }
    }
    Ok(())
}

pub(super) fn put_tag(payload: &mut Vec<u8>, number: u32, wire_type: u8) {
    put_varint(payload, u64::from(number) << 3 | u64::from(wire_type));
}

pub(super) fn put_bytes(payload: &mut Vec<u8>, number: u32, bytes: &[u8]) {
    put_tag(payload, number, 2);
    put_varint(payload, bytes.len() as u64);
    payload.extend_from_slice(bytes);
}
