//! The Protobuf wire format: varints and tagged fields.

use crate::Invalid;

/// The maximum nesting depth of skipped groups.
const GROUPS_MAX: usize = 100;

/// An undecoded field value.
#[derive(Clone, Copy, Debug)]
pub(super) enum Raw<'p> {
    Varint(u64),
    Fixed64(u64),
    Bytes(&'p [u8]),
    Fixed32(u32),
}

fn cut() -> Invalid {
    Invalid("the payload was not written with this schema: it ends in the middle of a field".to_owned())
}

pub(super) fn varint(payload: &mut &[u8]) -> Result<u64, Invalid> {
    let mut value = 0;
    for at in 0..10 {
        let (byte, rest) = payload.split_first().ok_or_else(cut)?;
        *payload = rest;
        value |= u64::from(byte & 127).wrapping_shl(7 * at);
        if *byte < 128 {
            return Ok(value);
        }
    }
    Err(Invalid("the payload was not written with this schema: a varint is too long".to_owned()))
}

fn fixed<const N: usize>(payload: &mut &[u8]) -> Result<[u8; N], Invalid> {
    let (bytes, rest) = payload.split_first_chunk().ok_or_else(cut)?;
    *payload = rest;
    Ok(*bytes)
}

/// Reads the next field's number and value. Groups are not supported: they are skipped and yield no value.
pub(super) fn field<'p>(payload: &mut &'p [u8]) -> Result<(u32, Option<Raw<'p>>), Invalid> {
    let (number, kind) = tag(payload)?;
    Ok((
        number,
        match kind {
            3 => {
                skip_group(payload, number)?;
                None
            }
            _ => Some(raw(payload, kind)?),
        },
    ))
}

fn tag(payload: &mut &[u8]) -> Result<(u32, u8), Invalid> {
    let tag = varint(payload)?;
    match u32::try_from(tag >> 3) {
        Ok(number) if number > 0 => Ok((number, (tag & 7) as u8)),
        _ => Err(Invalid("the payload was not written with this schema: a field number is invalid".to_owned())),
    }
}

/// Reads a value of the given wire type.
pub(super) fn raw<'p>(payload: &mut &'p [u8], kind: u8) -> Result<Raw<'p>, Invalid> {
    Ok(match kind {
        0 => Raw::Varint(varint(payload)?),
        1 => Raw::Fixed64(u64::from_le_bytes(fixed(payload)?)),
        2 => {
            let length = usize::try_from(varint(payload)?).map_err(|_| cut())?;
            let (bytes, rest) = payload.split_at_checked(length).ok_or_else(cut)?;
            *payload = rest;
            Raw::Bytes(bytes)
        }
        5 => Raw::Fixed32(u32::from_le_bytes(fixed(payload)?)),
        _ => return Err(Invalid(format!("a field of the payload has the unknown wire type {kind}"))),
    })
}

fn skip_group(payload: &mut &[u8], number: u32) -> Result<(), Invalid> {
    let mut open = vec![number];
    while let Some(innermost) = open.last() {
        let (number, kind) = tag(payload)?;
        match kind {
            3 if open.len() == GROUPS_MAX => {
                return Err(Invalid("groups in the payload are nested too deeply".to_owned()));
            }
            3 => open.push(number),
            4 if number == *innermost => drop(open.pop()),
            _ => drop(raw(payload, kind)?),
        }
    }
    Ok(())
}

pub(super) fn put_varint(payload: &mut Vec<u8>, mut value: u64) {
    while value >= 128 {
        payload.push(value as u8 | 128);
        value >>= 7;
    }
    payload.push(value as u8);
}

pub(super) fn put_tag(payload: &mut Vec<u8>, number: u32, kind: u8) {
    put_varint(payload, u64::from(number) << 3 | u64::from(kind));
}

pub(super) fn put_bytes(payload: &mut Vec<u8>, number: u32, bytes: &[u8]) {
    put_tag(payload, number, 2);
    put_varint(payload, bytes.len() as u64);
    payload.extend_from_slice(bytes);
}

/// Zigzag encoding, which keeps small negative numbers short.
pub(super) fn zigzag(value: i64) -> u64 {
    (value << 1 ^ value >> 63) as u64
}

pub(super) fn unzigzag(value: u64) -> i64 {
    (value >> 1) as i64 ^ -((value & 1) as i64)
}
