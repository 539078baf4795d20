//! Varint and zigzag encoding, shared by Avro, Protobuf and Confluent's wire format.

pub(crate) fn put_varint(payload: &mut Vec<u8>, mut value: u64) {
    while value >= 128 {
        payload.push(value as u8 | 128);
        value >>= 7;
    }
    payload.push(value as u8);
}

/// Zigzag encoding, which keeps small negative numbers short.
pub(crate) fn zigzag(value: i64) -> u64 {
    (value << 1 ^ value >> 63) as u64
}

pub(crate) fn unzigzag(value: u64) -> i64 {
    (value >> 1) as i64 ^ -((value & 1) as i64)
}
