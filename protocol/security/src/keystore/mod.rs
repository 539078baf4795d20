//! Reads key stores, trust stores and PEM files. As in Java, the format is detected from the content, not from the
//! name.

mod cipher;
mod encryption;
mod error;
mod iteration_budget;
mod jks;
mod legacy_pbe;
mod oids;
mod pem;
mod pkcs12;

pub(crate) use encryption::{decrypt_key, is_encrypted};
pub(crate) use error::{KeystoreError, ProtectedPart};
pub(crate) use iteration_budget::IterationBudget;
pub(crate) use pem::write as write_pem;
pub(crate) use pkcs12::write as write_pkcs12;

use crate::certificate::Certificate;
use crate::der::{EXPLICIT_0, INTEGER, OCTET_STRING, OID, Reader, SEQUENCE, SET, from_ber};

const SIGNED_DATA: &[u8] = &[0x2a, 0x86, 0x48, 0x86, 0xf7, 0x0d, 1, 7, 2];

/// The keys and certificates in a file.
#[derive(Debug, Default)]
pub(crate) struct Keystore {
    /// The format's name, for messages.
    pub(crate) format: &'static str,
    pub(crate) keys: Vec<StoredKey>,
    /// All certificates in file order, including those of the keys.
    pub(crate) certificates: Vec<Vec<u8>>,
    /// The indexes of the certificates that are trusted when the file is used as a trust store.
    pub(crate) trusted: Vec<usize>,
    /// Whether the store as a whole is password-protected.
    pub(crate) has_password: bool,
}

/// A private key, which may have its own password.
pub(crate) struct StoredKey {
    /// The DER-encoded key in PKCS#8 (encrypted or not), PKCS#1 or SEC1 format, or the reason why it could not be read
    /// from the store.
    pub(crate) der: Result<Vec<u8>, KeystoreError>,
    /// The index of the certificate that the store associates with this key.
    pub(crate) certificate: Option<usize>,
}

impl std::fmt::Debug for StoredKey {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.debug_struct("StoredKey").field("certificate", &self.certificate).finish_non_exhaustive()
    }
}

/// Reads a store, trying each password. The keys stay encrypted.
pub(crate) fn read(bytes: &[u8], passwords: &[&str]) -> Result<Keystore, KeystoreError> {
    match bytes {
        [] => Err(KeystoreError::other("is empty", "write a key store or PEM text to it, or remove the setting")),
        _ if is_text_mangled(bytes) => Err(KeystoreError::other(
            "is a key store that was irreversibly corrupted by a text conversion",
            "copy the original again in binary mode, and exclude it from variable substitution in build tools",
        )),
        [0xfe, 0xed, 0xfe, 0xed, ..] | [0xce, 0xce, 0xce, 0xce, ..] => jks::read(bytes, passwords),
        [0, 0, 0, 1 | 2, ..] => Err(KeystoreError::bouncy_castle()),
        [SEQUENCE, ..] => {
            let mut store = Keystore { format: "DER file", ..Keystore::default() };
            match detect_der_kind(bytes) {
                Some(DerKind::Pkcs12) => pkcs12::read(bytes, passwords),
                Some(kind) if store.add(kind, bytes) => Ok(store),
                _ if from_ber(bytes).is_none() => Err(KeystoreError::corrupt("PKCS12 store or certificate")),
                _ => Err(KeystoreError::bouncy_castle()),
            }
        }
        _ => pem::read(bytes, passwords),
    }
}

/// Detects a binary store that went through a text conversion, which replaces invalid bytes with U+FFFD.
fn is_text_mangled(bytes: &[u8]) -> bool {
    let replaced = bytes.windows(3).filter(|bytes| *bytes == [0xef, 0xbf, 0xbd]).count();
    replaced > 3 && !bytes.windows(6).any(|bytes| bytes == b"-BEGIN")
}

/// The type of a DER object. It is detected from the content, because PEM labels are often wrong.
#[derive(Clone, Copy, Debug, PartialEq)]
enum DerKind {
    Pkcs12,
    Certificate,
    /// A certificate bundle, as Windows exports.
    Pkcs7,
    Key,
    SigningRequest,
    Other,
}

fn detect_der_kind(der: &[u8]) -> Option<DerKind> {
    if der.get(1) == Some(&0x80) {
        return detect_der_kind(&from_ber(der)?);
    }
    let mut inside = Reader::new(der).enter(SEQUENCE)?;
    let (first, second) = (inside.next_element()?, inside.next_tag());
    Some(match (first.tag, first.content, second) {
        (INTEGER, [3], Some(SEQUENCE)) => DerKind::Pkcs12,
        (INTEGER, _, Some(SEQUENCE | INTEGER | OCTET_STRING)) | (SEQUENCE, _, Some(OCTET_STRING)) => DerKind::Key,
        (OID, SIGNED_DATA, _) => DerKind::Pkcs7,
        (SEQUENCE, [INTEGER, 1, 0, ..], Some(SEQUENCE)) if Certificate::read(der).is_none() => DerKind::SigningRequest,
        (SEQUENCE, _, Some(SEQUENCE)) if Certificate::read(der).is_some() => DerKind::Certificate,
        _ => DerKind::Other,
    })
}

impl Keystore {
    /// Adds the keys or certificates in `der`. Returns whether there were any.
    fn add(&mut self, kind: DerKind, der: &[u8]) -> bool {
        let certificates = match kind {
            DerKind::Key => {
                self.keys.push(StoredKey { der: Ok(der.into()), certificate: None });
                return true;
            }
            DerKind::Certificate => Certificate::read(der).map(|certificate| vec![certificate.der.to_vec()]),
            DerKind::Pkcs7 => pkcs7_certificates(der),
            DerKind::Pkcs12 | DerKind::SigningRequest | DerKind::Other => None,
        };
        let certificates = certificates.unwrap_or_default();
        let before = self.certificates.len();
        self.certificates.extend(certificates);
        self.trusted.extend(before..self.certificates.len());
        self.certificates.len() > before
    }
}

fn pkcs7_certificates(bytes: &[u8]) -> Option<Vec<Vec<u8>>> {
    let der = from_ber(bytes)?;
    let mut outer = Reader::new(&der).enter(SEQUENCE)?;
    outer.take(OID)?;
    let mut data = outer.enter(EXPLICIT_0)?.enter(SEQUENCE)?;
    data.take(INTEGER)?;
    data.take(SET)?;
    data.take(SEQUENCE)?;
    let (mut inside, mut certificates) = (data.enter(EXPLICIT_0)?, Vec::new());
    while let Some(element) = inside.next_element() {
        certificates.extend(Certificate::read(element.der).map(|certificate| certificate.der.to_vec()));
    }
    Some(certificates)
}
