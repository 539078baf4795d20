//! Random unique ids.

use protocol::{ErrorCode, Uuid};

/// Generates a random id, such as a topic, incarnation or client instance id.
///
/// # Errors
/// `UNKNOWN_SERVER_ERROR` if the operating system provides no random bytes.
pub fn new_id() -> Result<Uuid, ErrorCode> {
    loop {
        let mut bytes = [0; 16];
        getrandom::fill(&mut bytes).map_err(|_| ErrorCode::UNKNOWN_SERVER_ERROR)?;
        if let Some(id) = Uuid::from_random(bytes) {
            return Ok(id);
        }
    }
}

/// Generates a random UUID in the hyphenated form used in member ids.
///
/// # Errors
/// As [`new_id`].
pub fn random_uuid() -> Result<String, ErrorCode> {
    let id = u128::from_be_bytes(new_id()?.0);
    let (a, b, c, d, e) = (id >> 96, id >> 80 & 0xffff, id >> 64 & 0xffff, id >> 48 & 0xffff, id & 0xffff_ffff_ffff);
    Ok(format!("{a:08x}-{b:04x}-{c:04x}-{d:04x}-{e:012x}"))
}
