//! Java's JKS stores, the `keytool` default before Java 9, and JCEKS stores. Both formats are big-endian, and their
//! strings have a two-byte length. They differ in how keys are encrypted, but each key names its own scheme. JCEKS may
//! also contain secret keys.

use ring::digest::{Context, SHA1_FOR_LEGACY_USE_ONLY};

use super::{Keystore, KeystoreError, ProtectedPart, StoredKey};

const FORMAT: &str = "JKS store";
const JCEKS_FORMAT: &str = "JCEKS store";
/// A fixed string that Java includes in the store's integrity hash.
const WHITENER: &[u8] = b"Mighty Aphrodite";
const DIGEST_BYTES: usize = 20;

pub(super) fn read(bytes: &[u8], passwords: &[&str]) -> Result<Keystore, KeystoreError> {
    let is_jceks = bytes.starts_with(&[0xce]);
    let format = if is_jceks { JCEKS_FORMAT } else { FORMAT };
    let (content, digest) = bytes.split_last_chunk::<DIGEST_BYTES>().ok_or_else(|| KeystoreError::corrupt(format))?;
    let store = entries(content).ok_or_else(|| match is_jceks {
        true => KeystoreError::unsupported(
            "is a JCEKS store that is corrupt or contains secret keys, which are not supported",
        ),
        false => KeystoreError::corrupt(format),
    })?;
    let store = Keystore { format, ..store };
    // Like Java, skip the integrity check if there is no password.
    if !passwords.is_empty() && !passwords.iter().any(|password| integrity_digest(password, content) == digest) {
        return Err(KeystoreError::WrongPassword { format, part: ProtectedPart::Store });
    }
    Ok(store)
}

fn integrity_digest(password: &str, content: &[u8]) -> Vec<u8> {
    let mut context = Context::new(&SHA1_FOR_LEGACY_USE_ONLY);
    context.update(&utf16_be(password));
    context.update(WHITENER);
    context.update(content);
    context.finish().as_ref().into()
}

/// Encodes a password as UTF-16BE, as Java does.
pub(super) fn utf16_be(password: &str) -> Vec<u8> {
    password.encode_utf16().flat_map(u16::to_be_bytes).collect()
}

fn entries(content: &[u8]) -> Option<Keystore> {
    let mut reader = JksReader(content.get(4..)?);
    let version = reader.number()?;
    if !matches!(version, 1 | 2) {
        return None;
    }
    let mut store = Keystore { has_password: true, ..Keystore::default() };
    for _ in 0..reader.number()? {
        let kind = reader.number()?;
        reader.string()?; // the alias
        reader.take(8)?; // the creation time
        // Remember the entry's first certificate, which is the one that Java trusts: the certificate of a certificate
        // entry, or the leaf of a key entry.
        let first_index = store.certificates.len();
        match kind {
            1 => {
                let der = reader.bytes()?.to_vec();
                for _ in 0..reader.number()? {
                    store.certificates.push(reader.certificate(version)?);
                }
                let certificate = (store.certificates.len() > first_index).then_some(first_index);
                store.keys.push(StoredKey { der: Ok(der), certificate });
            }
            2 => store.certificates.push(reader.certificate(version)?),
            _ => return None,
        }
        store.trusted.extend((store.certificates.len() > first_index).then_some(first_index));
    }
    reader.0.is_empty().then_some(store)
}

struct JksReader<'a>(&'a [u8]);

impl<'a> JksReader<'a> {
    fn take(&mut self, length: usize) -> Option<&'a [u8]> {
        let (taken, rest) = self.0.split_at_checked(length)?;
        self.0 = rest;
        Some(taken)
    }

    fn number(&mut self) -> Option<u32> {
        self.take(4)?.try_into().ok().map(u32::from_be_bytes)
    }

    fn bytes(&mut self) -> Option<&'a [u8]> {
        let length = usize::try_from(self.number()?).ok()?;
        self.take(length)
    }

    fn string(&mut self) -> Option<&'a [u8]> {
        let length = u16::from_be_bytes(self.take(2)?.try_into().ok()?);
        self.take(length.into())
    }

    fn certificate(&mut self, version: u32) -> Option<Vec<u8>> {
        if version == 2 {
            self.string()?; // "X.509"
        }
        self.bytes().map(Into::into)
    }
}
