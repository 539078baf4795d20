//! The two forms of a schema ID, and their text.

use std::fmt;

/// Identifies a schema in the registry.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub enum SchemaId {
    /// A numeric ID from the payload prefix.
    Number(u32),
    /// A GUID from a header.
    Guid([u8; 16]),
}

/// Formats a decimal number or a hyphenated UUID.
impl fmt::Display for SchemaId {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            SchemaId::Number(number) => number.fmt(f),
            SchemaId::Guid(guid) => {
                for (at, byte) in guid.iter().enumerate() {
                    write!(f, "{}{byte:02x}", if matches!(at, 4 | 6 | 8 | 10) { "-" } else { "" })?;
                }
                Ok(())
            }
        }
    }
}
