//! Password-based encryption of keys and stores: PBES2 (PKCS#5 version 2), the older PKCS12 schemes, and the JKS
//! scheme. Still older schemes are in `legacy_pbe.rs`.

use ring::digest::{self, SHA1_FOR_LEGACY_USE_ONLY, digest};
use ring::pbkdf2;

use super::cipher::Cipher;
use super::iteration_budget::IterationBudget;
use super::jks::utf16_be;
use super::legacy_pbe::LegacyPbe;
use super::oids::{AES, PBES2, PBKDF2, RSADSI};
use super::{KeystoreError, ProtectedPart};
use crate::der::{INTEGER, OCTET_STRING, OID, Reader, SEQUENCE};
use crate::distinguished_name::dotted;
use crate::secret::constant_time_eq;

/// The OID prefix 1.2.840.113549.1.12.1. Followed by 3, 4, 5 or 6, it names one of the supported PKCS12 encryption
/// schemes.
const PKCS12_PBE: &[u8] = &[0x2a, 0x86, 0x48, 0x86, 0xf7, 0x0d, 1, 12, 1];
/// 1.3.6.1.4.1.42.2.17.1.1, the key encryption scheme of JKS stores.
const JKS_KEY_PROTECTOR: &[u8] = &[0x2b, 6, 1, 4, 1, 0x2a, 2, 17, 1, 1];

/// Whether a private key is encrypted.
pub(crate) fn is_encrypted(der: &[u8]) -> bool {
    Reader::new(der).enter(SEQUENCE).is_some_and(|inside| inside.next_tag() == Some(SEQUENCE))
}

/// Decrypts a private key, trying each password. An unencrypted key is returned unchanged.
pub(crate) fn decrypt_key(
    der: &[u8],
    passwords: &[&str],
    budget: &mut IterationBudget,
) -> Result<Vec<u8>, KeystoreError> {
    let ciphertext = Reader::new(der)
        .enter(SEQUENCE)
        .and_then(|mut inside| Some((inside.take(SEQUENCE)?, inside.take(OCTET_STRING)?)));
    let Some((algorithm, ciphertext)) = ciphertext else { return Ok(der.into()) };
    // A wrong password can yield valid padding by chance, so check the structure too.
    let is_key =
        |der: &Vec<u8>| Reader::new(der).enter(SEQUENCE).is_some_and(|inside| inside.next_tag() == Some(INTEGER));
    // If no password is set, try the empty one: some stores have an empty password, and the settings treat that as
    // unset.
    for password in if passwords.is_empty() { &[""] } else { passwords } {
        if let Some(der) = decrypt(algorithm, password, ciphertext, budget)?.filter(is_key) {
            return Ok(der);
        }
    }
    Err(KeystoreError::WrongPassword { format: "private key", part: ProtectedPart::Key })
}

/// Decrypts `ciphertext` with `algorithm`, an object identifier and its parameters. Returns `None` if the password is
/// wrong.
pub(super) fn decrypt(
    algorithm: &[u8],
    password: &str,
    ciphertext: &[u8],
    budget: &mut IterationBudget,
) -> Result<Option<Vec<u8>>, KeystoreError> {
    let mut reader = Reader::new(algorithm);
    let oid = reader.take(OID).unwrap_or_default();
    let corrupt = || KeystoreError::corrupt("key store");
    if oid == JKS_KEY_PROTECTOR {
        return Ok(decrypt_jks_key(password, ciphertext));
    }
    if let Some(scheme) = LegacyPbe::from_oid(oid) {
        return scheme.decrypt(reader, password, ciphertext, budget);
    }
    if oid == PBES2 {
        return pbes2(reader.enter(SEQUENCE).ok_or_else(corrupt)?, password, ciphertext, budget);
    }
    let pkcs12_scheme = oid.strip_prefix(PKCS12_PBE).and_then(|last| match last {
        [3] => Some((24, Cipher::TripleDes)),
        [4] => Some((16, Cipher::TripleDes)),
        [5] => Some((16, Cipher::Rc2)),
        [6] => Some((5, Cipher::Rc2)),
        _ => None,
    });
    let Some((key_bytes, cipher)) = pkcs12_scheme else { return Err(unsupported_algorithm(oid)) };
    let mut parameters = reader.enter(SEQUENCE).ok_or_else(corrupt)?;
    let salt = parameters.take(OCTET_STRING).ok_or_else(corrupt)?;
    let iterations = parameters.small_integer().ok_or_else(corrupt)?;
    // Try each encoding of the password: implementations encode an empty one either as no bytes at all or as just the
    // two-byte terminator.
    let kdf = Pkcs12KdfParams { algorithm: &SHA1_FOR_LEGACY_USE_ONLY, salt, iterations };
    for password in password_encodings(password) {
        let key = pkcs12_kdf(&kdf, 1, &password, key_bytes, budget)?;
        let iv = pkcs12_kdf(&kdf, 2, &password, 8, budget)?;
        if let Some(plaintext) = cipher.decrypt(&key, &iv, ciphertext) {
            return Ok(Some(plaintext));
        }
    }
    Ok(None)
}

fn unsupported_algorithm(oid: &[u8]) -> KeystoreError {
    KeystoreError::other(
        format!("is encrypted with an unsupported algorithm ({})", dotted(oid)),
        "convert it with `openssl pkcs8 -topk8 -v2 aes256 -in FILE -out NEW.key`, or, for a key store, with `keytool \
         -importkeystore -srckeystore FILE -destkeystore NEW.p12 -deststoretype PKCS12`",
    )
}

/// Decrypts with PBES2: a block cipher with a PBKDF2-derived key.
fn pbes2(
    mut parameters: Reader<'_>,
    password: &str,
    ciphertext: &[u8],
    budget: &mut IterationBudget,
) -> Result<Option<Vec<u8>>, KeystoreError> {
    let corrupt = || KeystoreError::corrupt("key store");
    let mut kdf = parameters.enter(SEQUENCE).ok_or_else(corrupt)?;
    let mut scheme = parameters.enter(SEQUENCE).ok_or_else(corrupt)?;
    let kdf_oid = kdf.take(OID).ok_or_else(corrupt)?;
    if kdf_oid != PBKDF2 {
        return Err(unsupported_algorithm(kdf_oid));
    }
    let cipher_oid = scheme.take(OID).ok_or_else(corrupt)?;
    let (cipher, key_bytes) = match (cipher_oid.strip_prefix(AES), cipher_oid.strip_prefix(RSADSI)) {
        (Some([2]), _) => (Cipher::Aes, 16),
        (Some([22]), _) => (Cipher::Aes, 24),
        (Some([42]), _) => (Cipher::Aes, 32),
        (_, Some([3, 7])) => (Cipher::TripleDes, 24),
        _ => return Err(unsupported_algorithm(cipher_oid)),
    };
    let iv = scheme.take(OCTET_STRING).ok_or_else(corrupt)?;
    let key = pbkdf2_key(kdf.enter(SEQUENCE).ok_or_else(corrupt)?, password, key_bytes, budget)?;
    Ok(cipher.decrypt(&key, iv, ciphertext))
}

/// Derives a key from DER-encoded PBKDF2 parameters.
pub(super) fn pbkdf2_key(
    mut parameters: Reader<'_>,
    password: &str,
    key_bytes: usize,
    budget: &mut IterationBudget,
) -> Result<Vec<u8>, KeystoreError> {
    let corrupt = || KeystoreError::corrupt("key store");
    let salt = parameters.take(OCTET_STRING).ok_or_else(corrupt)?;
    let iterations = budget.spend(parameters.small_integer().ok_or_else(corrupt)?)?;
    parameters.take(INTEGER); // Skip the key length, which the cipher determines.
    let hash = parameters.enter(SEQUENCE).map_or(Some(&[2, 7][..]), |mut hash| hash.take(OID)?.strip_prefix(RSADSI));
    let algorithm = match hash {
        Some([2, 7]) => pbkdf2::PBKDF2_HMAC_SHA1,
        Some([2, 9]) => pbkdf2::PBKDF2_HMAC_SHA256,
        Some([2, 10]) => pbkdf2::PBKDF2_HMAC_SHA384,
        Some([2, 11]) => pbkdf2::PBKDF2_HMAC_SHA512,
        _ => return Err(KeystoreError::unsupported("uses an unsupported password hash algorithm")),
    };
    let mut key = vec![0; key_bytes];
    pbkdf2::derive(algorithm, iterations, salt, password.as_bytes(), &mut key);
    Ok(key)
}

/// Returns the PKCS12 encodings of a password: UTF-16BE with a two-byte terminator and, for an empty password, also an
/// empty byte string.
pub(super) fn password_encodings(password: &str) -> Vec<Vec<u8>> {
    let mut text = utf16_be(password);
    text.extend([0, 0]);
    if password.is_empty() { vec![text, Vec::new()] } else { vec![text] }
}

/// The parameters of the PKCS12 key derivation.
#[derive(Clone, Copy)]
pub(super) struct Pkcs12KdfParams<'a> {
    pub(super) algorithm: &'static digest::Algorithm,
    pub(super) salt: &'a [u8],
    pub(super) iterations: u64,
}

/// The PKCS12 key derivation function (RFC 7292, appendix B.2).
pub(super) fn pkcs12_kdf(
    kdf: &Pkcs12KdfParams<'_>,
    id: u8,
    password: &[u8],
    length: usize,
    budget: &mut IterationBudget,
) -> Result<Vec<u8>, KeystoreError> {
    let Pkcs12KdfParams { algorithm, salt, iterations } = *kdf;
    let block = algorithm.block_len();
    let fill =
        |bytes: &[u8]| -> Vec<u8> { bytes.iter().copied().cycle().take(bytes.len().next_multiple_of(block)).collect() };
    let mut input = [fill(salt), fill(password)].concat();
    let mut key = Vec::with_capacity(length + algorithm.output_len());
    while key.len() < length {
        let rounds = budget.spend(iterations)?.get();
        let mut hash = digest(algorithm, &[&vec![id; block], &input[..]].concat());
        for _ in 1..rounds {
            hash = digest(algorithm, hash.as_ref());
        }
        key.extend_from_slice(hash.as_ref());
        let addend: Vec<u8> = hash.as_ref().iter().copied().cycle().take(block).collect();
        for part in input.chunks_mut(block) {
            let mut carry = 1;
            for (byte, other) in part.iter_mut().zip(&addend).rev() {
                let sum = u16::from(*byte) + u16::from(*other) + carry;
                (*byte, carry) = (sum as u8, sum >> 8);
            }
        }
    }
    key.truncate(length);
    Ok(key)
}

/// Decrypts a JKS key. The data is a salt, the key XORed with a SHA-1 keystream, and a checksum.
fn decrypt_jks_key(password: &str, ciphertext: &[u8]) -> Option<Vec<u8>> {
    let (salt, rest) = ciphertext.split_first_chunk::<20>()?;
    let (encrypted, checksum) = rest.split_last_chunk::<20>()?;
    let password = utf16_be(password);
    let sha1 = |bytes: &[u8]| digest(&SHA1_FOR_LEGACY_USE_ONLY, &[&password, bytes].concat());
    let (mut key, mut hash) = (Vec::with_capacity(encrypted.len()), sha1(salt));
    for chunk in encrypted.chunks(20) {
        key.extend(chunk.iter().zip(hash.as_ref()).map(|(byte, mask)| byte ^ mask));
        hash = sha1(hash.as_ref());
    }
    constant_time_eq(sha1(&key).as_ref(), checksum).then_some(key)
}
