//! Converts private keys in any supported encoding to rustls signing keys.

use std::sync::Arc;

use rustls::crypto::ring::sign::any_supported_type;
use rustls::pki_types::{PrivateKeyDer, PrivatePkcs1KeyDer, PrivatePkcs8KeyDer};
use rustls::sign::SigningKey;

use crate::certificate::{Certificate, bit_string_bytes};
use crate::der::{BIT_STRING, EXPLICIT_0, INTEGER, OCTET_STRING, OID, Reader, SEQUENCE, element, integer, sequence};
use crate::distinguished_name::dotted;
use crate::keystore::KeystoreError;

const RSA: &[u8] = &[0x2a, 0x86, 0x48, 0x86, 0xf7, 0x0d, 1, 1, 1];
const RSA_PSS: &[u8] = &[0x2a, 0x86, 0x48, 0x86, 0xf7, 0x0d, 1, 1, 10];
const DSA: &[u8] = &[0x2a, 0x86, 0x48, 0xce, 0x38, 4, 1];
const EC: &[u8] = &[0x2a, 0x86, 0x48, 0xce, 0x3d, 2, 1];
const P256: &[u8] = &[0x2a, 0x86, 0x48, 0xce, 0x3d, 3, 1, 7];
const P384: &[u8] = &[0x2b, 0x81, 4, 0, 34];
const ED25519: &[u8] = &[0x2b, 0x65, 112];

/// A parsed private key. An EC key that was stored without its public key cannot sign until it gets that from the
/// certificate.
pub(crate) enum PrivateKey {
    Complete(Arc<dyn SigningKey>),
    /// An EC key without its public point, as Java writes it. The point comes from the certificate.
    MissingPublicPoint {
        curve: &'static [u8],
        scalar: Vec<u8>,
    },
}

impl PrivateKey {
    /// Reads PKCS#8, PKCS#1 and SEC1.
    pub(crate) fn read(der: &[u8]) -> Result<PrivateKey, KeystoreError> {
        let mut inside = Reader::new(der).enter(SEQUENCE).ok_or_else(unreadable)?;
        inside.take(INTEGER).ok_or_else(unreadable)?;
        match inside.next_tag() {
            Some(SEQUENCE) => PrivateKey::pkcs8(der, inside),
            Some(OCTET_STRING) => PrivateKey::sec1(der, None),
            // After the version, an RSA key has eight integers and a DSA key has five.
            _ if std::iter::from_fn(|| inside.take(INTEGER)).count() == 5 => Err(unsupported("a DSA key")),
            _ => PrivateKey::rsa(der),
        }
    }

    fn pkcs8(der: &[u8], mut inside: Reader<'_>) -> Result<PrivateKey, KeystoreError> {
        let mut algorithm = inside.enter(SEQUENCE).ok_or_else(unreadable)?;
        let oid = algorithm.take(OID).ok_or_else(unreadable)?;
        let key = inside.take(OCTET_STRING).ok_or_else(unreadable)?;
        match oid {
            RSA => PrivateKey::rsa(key),
            EC => PrivateKey::sec1(key, algorithm.take(OID)),
            ED25519 => signer(PrivatePkcs8KeyDer::from(der.to_vec()).into()).map(PrivateKey::Complete),
            DSA => Err(unsupported("a DSA key")),
            RSA_PSS => Err(unsupported("an RSA key restricted to PSS signatures")),
            other => Err(unsupported(&format!("a key of type {}", dotted(other)))),
        }
    }

    fn rsa(der: &[u8]) -> Result<PrivateKey, KeystoreError> {
        let mut numbers = Reader::new(der).enter(SEQUENCE).ok_or_else(unreadable)?;
        numbers.take(INTEGER);
        let modulus = numbers.take(INTEGER).ok_or_else(unreadable)?;
        let modulus = &modulus[modulus.iter().take_while(|byte| **byte == 0).count()..];
        let bits = modulus.first().map_or(0, |first| modulus.len() * 8 - first.leading_zeros() as usize);
        if !(2048..=4096).contains(&bits) {
            return Err(unsupported(&format!("an RSA key of {bits} bits (outside the range 2048 to 4096)")));
        }
        signer(PrivatePkcs1KeyDer::from(der.to_vec()).into()).map(PrivateKey::Complete)
    }

    fn sec1(der: &[u8], curve: Option<&[u8]>) -> Result<PrivateKey, KeystoreError> {
        let mut inside = Reader::new(der).enter(SEQUENCE).ok_or_else(unreadable)?;
        inside.take(INTEGER).ok_or_else(unreadable)?;
        let scalar = inside.take(OCTET_STRING).ok_or_else(unreadable)?;
        let embedded_curve = inside.enter(EXPLICIT_0).and_then(|mut parameters| parameters.take(OID));
        let point = inside.enter(0xa1).and_then(|mut point| bit_string_bytes(point.take(BIT_STRING)?));
        let (curve, size): (_, usize) = match curve.or(embedded_curve) {
            Some(P256) => (P256, 32),
            Some(P384) => (P384, 48),
            Some(_) => return Err(unsupported("a key on a curve other than P-256 or P-384")),
            None => return Err(unsupported("a key with explicit curve parameters instead of a named curve")),
        };
        // Bring the scalar to the curve's size: some encoders omit its leading zeros, and some add an extra one.
        let scalar = &scalar[scalar.iter().take_while(|byte| **byte == 0).count()..];
        let missing = size.checked_sub(scalar.len()).ok_or_else(unreadable)?;
        let scalar = [&vec![0; missing], scalar].concat();
        Ok(match point.and_then(|point| with_point(curve, &scalar, point)) {
            Some(key) => PrivateKey::Complete(key),
            None => PrivateKey::MissingPublicPoint { curve, scalar },
        })
    }

    /// Returns the signing key if it matches the certificate.
    pub(crate) fn signing_key_for(&self, certificate: &Certificate<'_>) -> Option<Arc<dyn SigningKey>> {
        match self {
            PrivateKey::Complete(key) => {
                let public_key = key.public_key()?;
                let mut public_key = Reader::new(&public_key).enter(SEQUENCE)?;
                public_key.take(SEQUENCE)?;
                (bit_string_bytes(public_key.take(BIT_STRING)?)? == certificate.key.bits).then(|| key.clone())
            }
            PrivateKey::MissingPublicPoint { curve, scalar } => with_point(curve, scalar, certificate.key.bits),
        }
    }
}

/// Builds an EC signing key. Returns `None` if `point` is not the public key for `scalar`.
fn with_point(curve: &[u8], scalar: &[u8], point: &[u8]) -> Option<Arc<dyn SigningKey>> {
    let point = element(0xa1, &[&element(BIT_STRING, &[&[0], point])]);
    let key = sequence(&[&integer(&[1]), &element(OCTET_STRING, &[scalar]), &point]);
    let algorithm = sequence(&[&element(OID, &[EC]), &element(OID, &[curve])]);
    let pkcs8 = sequence(&[&integer(&[0]), &algorithm, &element(OCTET_STRING, &[&key])]);
    signer(PrivatePkcs8KeyDer::from(pkcs8).into()).ok()
}

fn signer(der: PrivateKeyDer<'_>) -> Result<Arc<dyn SigningKey>, KeystoreError> {
    any_supported_type(&der).map_err(|_| unreadable())
}

fn unreadable() -> KeystoreError {
    KeystoreError::other(
        "has a corrupt private key",
        "convert it with `openssl pkcs8 -topk8 -nodes -in FILE -out NEW.key`",
    )
}

fn unsupported(description: &str) -> KeystoreError {
    KeystoreError::other(
        format!("has {description}, which is not supported"),
        "generate a new key with `keytool -genkeypair -keyalg RSA -keysize 2048` or `openssl req -newkey rsa:2048`, \
         and have its certificate signed",
    )
}
