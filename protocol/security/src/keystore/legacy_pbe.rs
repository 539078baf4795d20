//! Obsolete but still common key encryption schemes: PBES1 (PKCS#5 version 1, the `openssl pkcs8` default until 2016),
//! OpenSSL's `Proc-Type: 4,ENCRYPTED` PEM encryption, and the JCEKS scheme.

use md5::{Digest, Md5};
use ring::digest::{SHA1_FOR_LEGACY_USE_ONLY, digest};

use super::KeystoreError;
use super::cipher::Cipher;
use super::iteration_budget::IterationBudget;
use super::oids::{AES_256, RSADSI};
use crate::base64;
use crate::der::{OCTET_STRING, OID, Reader, SEQUENCE, element, sequence};

/// The salt length. OpenSSL's PEM encryption uses this many leading bytes of the IV as the salt.
const SALT_BYTES: usize = 8;

/// 1.3.6.1.4.1.42.2.19.1, which Java calls PBEWithMD5AndTripleDES.
const JCEKS_KEY_PROTECTOR: &[u8] = &[0x2b, 6, 1, 4, 1, 0x2a, 2, 19, 1];

/// A legacy encryption scheme.
#[derive(Debug)]
pub(super) enum LegacyPbe {
    /// PKCS#5 version 1.
    Pbes1 {
        hash: LegacyHash,
        cipher: Cipher,
    },
    OpenSslPem(&'static PemCipher),
    Jceks,
}

#[derive(Clone, Copy, Debug)]
pub(super) enum LegacyHash {
    Md5,
    Sha1,
}

impl LegacyHash {
    fn digest(self, bytes: &[u8]) -> Vec<u8> {
        match self {
            LegacyHash::Md5 => Md5::digest(bytes).to_vec(),
            LegacyHash::Sha1 => digest(&SHA1_FOR_LEGACY_USE_ONLY, bytes).as_ref().into(),
        }
    }
}

impl LegacyPbe {
    pub(super) fn from_oid(oid: &[u8]) -> Option<LegacyPbe> {
        let (hash, cipher) = match oid.strip_prefix(RSADSI) {
            Some([1, 5, 3]) => (LegacyHash::Md5, Cipher::Des),
            Some([1, 5, 6]) => (LegacyHash::Md5, Cipher::Rc2),
            Some([1, 5, 10]) => (LegacyHash::Sha1, Cipher::Des),
            Some([1, 5, 11]) => (LegacyHash::Sha1, Cipher::Rc2),
            _ if oid == JCEKS_KEY_PROTECTOR => return Some(LegacyPbe::Jceks),
            _ => return CIPHERS.iter().find(|cipher| cipher.oid == oid).map(LegacyPbe::OpenSslPem),
        };
        Some(LegacyPbe::Pbes1 { hash, cipher })
    }

    /// Decrypts `ciphertext` with this scheme, or returns `None` if the password is wrong. `parameters` must be
    /// positioned after the algorithm's object identifier.
    pub(super) fn decrypt(
        self,
        mut parameters: Reader<'_>,
        password: &str,
        ciphertext: &[u8],
        budget: &mut IterationBudget,
    ) -> Result<Option<Vec<u8>>, KeystoreError> {
        let corrupt = || KeystoreError::corrupt("key store");
        match self {
            LegacyPbe::Pbes1 { hash, cipher } => {
                let mut parameters = parameters.enter(SEQUENCE).ok_or_else(corrupt)?;
                let salt = parameters.take(OCTET_STRING).ok_or_else(corrupt)?;
                let rounds = budget.spend(parameters.small_integer().ok_or_else(corrupt)?)?;
                let first = hash.digest(&[password.as_bytes(), salt].concat());
                let key = (1..rounds.get()).fold(first, |key, _| hash.digest(&key));
                Ok(cipher.decrypt(&key[..8], &key[8..16], ciphertext))
            }
            // Each half of the salt derives one half of the key and IV material.
            LegacyPbe::Jceks => {
                let mut parameters = parameters.enter(SEQUENCE).ok_or_else(corrupt)?;
                let salt = parameters.take(OCTET_STRING).filter(|salt| salt.len() == SALT_BYTES).ok_or_else(corrupt)?;
                let iterations = parameters.small_integer().ok_or_else(corrupt)?;
                let mut material = Vec::with_capacity(32);
                for half in salt.chunks(SALT_BYTES / 2) {
                    let rounds = budget.spend(iterations)?.get();
                    let hash =
                        |previous: Vec<u8>, _| LegacyHash::Md5.digest(&[&previous, password.as_bytes()].concat());
                    material.extend((0..rounds).fold(half.to_vec(), hash));
                }
                Ok(Cipher::TripleDes.decrypt(&material[..24], &material[24..], ciphertext))
            }
            LegacyPbe::OpenSslPem(cipher) => {
                let iv = parameters.take(OCTET_STRING).ok_or_else(corrupt)?;
                Ok(cipher.decrypt(iv, password, ciphertext))
            }
        }
    }
}

/// A cipher for OpenSSL's PEM encryption.
#[derive(Debug, PartialEq)]
pub(super) struct PemCipher {
    name: &'static str,
    cipher: Cipher,
    key_bytes: usize,
    iv_bytes: usize,
    /// The cipher's object identifier.
    oid: &'static [u8],
}

const fn pem_cipher(
    name: &'static str,
    cipher: Cipher,
    key_bytes: usize,
    iv_bytes: usize,
    oid: &'static [u8],
) -> PemCipher {
    PemCipher { name, cipher, key_bytes, iv_bytes, oid }
}

static CIPHERS: [PemCipher; 5] = [
    pem_cipher("AES-128-CBC", Cipher::Aes, 16, 16, &[0x60, 0x86, 0x48, 1, 0x65, 3, 4, 1, 2]),
    pem_cipher("AES-192-CBC", Cipher::Aes, 24, 16, &[0x60, 0x86, 0x48, 1, 0x65, 3, 4, 1, 22]),
    pem_cipher("AES-256-CBC", Cipher::Aes, 32, 16, AES_256),
    pem_cipher("DES-EDE3-CBC", Cipher::TripleDes, 24, 8, &[0x2a, 0x86, 0x48, 0x86, 0xf7, 0x0d, 3, 7]),
    pem_cipher("DES-CBC", Cipher::Des, 8, 8, &[0x2b, 0x0e, 3, 2, 7]),
];

/// Converts a `Proc-Type: 4,ENCRYPTED` PEM body to the DER structure of other encrypted keys. Returns `None` if the
/// cipher is unsupported or the body is malformed.
pub(super) fn encrypted_pem_to_der(text: &str) -> Option<Vec<u8>> {
    let (name, rest) = text.split_once("DEK-Info:")?.1.split_once(',')?;
    let cipher = CIPHERS.iter().find(|cipher| cipher.name == name.trim())?;
    // Split the IV off by its length, because the encrypted key follows it directly if the line breaks were lost.
    let (iv, ciphertext) = rest.trim_start().split_at_checked(cipher.iv_bytes * 2)?;
    let iv = iv.as_bytes().chunks(2).map(|digits| u8::from_str_radix(std::str::from_utf8(digits).ok()?, 16).ok());
    let iv = iv.collect::<Option<Vec<_>>>()?;
    let algorithm = sequence(&[&element(OID, &[cipher.oid]), &element(OCTET_STRING, &[&iv])]);
    Some(sequence(&[&algorithm, &element(OCTET_STRING, &[&base64::decode_lenient(ciphertext)?])]))
}

impl PemCipher {
    fn decrypt(&self, iv: &[u8], password: &str, ciphertext: &[u8]) -> Option<Vec<u8>> {
        let salt = iv.get(..SALT_BYTES)?;
        let (mut key, mut last) = (Vec::new(), Vec::new());
        while key.len() < self.key_bytes {
            last = LegacyHash::Md5.digest(&[&last, password.as_bytes(), salt].concat());
            key.extend_from_slice(&last);
        }
        self.cipher.decrypt(&key[..self.key_bytes], iv, ciphertext)
    }
}
