//! The object identifiers of key derivation functions and ciphers, as DER content bytes.

/// The OIDs of PBES2 (1.2.840.113549.1.5.13) and PBKDF2 (1.2.840.113549.1.5.12), both under `pkcs-5`.
pub(super) const PBES2: &[u8] = &[0x2a, 0x86, 0x48, 0x86, 0xf7, 0x0d, 1, 5, 13];
pub(super) const PBKDF2: &[u8] = &[0x2a, 0x86, 0x48, 0x86, 0xf7, 0x0d, 1, 5, 12];
/// The OID prefix `rsadsi`, 1.2.840.113549. Appending 2.7 to 2.11 gives the OIDs of the HMAC algorithms.
pub(super) const RSADSI: &[u8] = &[0x2a, 0x86, 0x48, 0x86, 0xf7, 0x0d];
pub(super) const HMAC_SHA256: &[u8] = &[0x2a, 0x86, 0x48, 0x86, 0xf7, 0x0d, 2, 9];
/// The OID prefix of AES, 2.16.840.1.101.3.4.1. Appending 2, 22 or 42 gives AES-CBC with a 128-, 192- or 256-bit key.
pub(super) const AES: &[u8] = &[0x60, 0x86, 0x48, 1, 0x65, 3, 4, 1];
pub(super) const AES_256: &[u8] = &[0x60, 0x86, 0x48, 1, 0x65, 3, 4, 1, 42];
