//! Obsolete but still common key encryption schemes: PBES1 (PKCS#5 version 1, the `openssl pkcs8` default until 2016),
//! OpenSSL's `Proc-Type: 4,ENCRYPTED` PEM encryption, and the JCEKS scheme.

use md5::{Digest, Md5};
use ring::digest::{SHA1_FOR_LEGACY_USE_ONLY, digest};

use super::Fault;
use super::encryption::{AES_256, Budget, Cipher, RSADSI};
use crate::der::{OCTET_STRING, OID, Reader, SEQUENCE, element, sequence};

/// The salt length. OpenSSL's PEM encryption uses this many leading bytes of the IV as the salt.
const SALT_BYTES: usize = 8;

/// 1.3.6.1.4.1.42.2.19.1, which Java calls PBEWithMD5AndTripleDES.
const JCES_OWN: &[u8] = &[0x2b, 6, 1, 4, 1, 0x2a, 2, 19, 1];

/// A legacy encryption scheme.
#[derive(Debug)]
pub(super) enum OldLock {
    /// PKCS#5 version 1.
    Pbes1 {
        hash: Hash,
        cipher: Cipher,
    },
    OpenSsls(&'static OldCipher),
    Jces,
}

#[derive(Clone, Copy, Debug)]
pub(super) enum Hash {
    Md5,
    Sha1,
}

impl Hash {
    fn of(self, bytes: &[u8]) -> Vec<u8> {
        match self {
            Hash::Md5 => Md5::digest(bytes).to_vec(),
            Hash::Sha1 => digest(&SHA1_FOR_LEGACY_USE_ONLY, bytes).as_ref().into(),
        }
    }
}

impl OldLock {
    pub(super) fn named(name: &[u8]) -> Option<OldLock> {
        let (hash, cipher) = match name.strip_prefix(RSADSI) {
            Some([1, 5, 3]) => (Hash::Md5, Cipher::Des),
            Some([1, 5, 6]) => (Hash::Md5, Cipher::Rc2),
            Some([1, 5, 10]) => (Hash::Sha1, Cipher::Des),
            Some([1, 5, 11]) => (Hash::Sha1, Cipher::Rc2),
            _ if name == JCES_OWN => return Some(OldLock::Jces),
            _ => return CIPHERS.iter().find(|cipher| cipher.oid == name).map(OldLock::OpenSsls),
        };
        Some(OldLock::Pbes1 { hash, cipher })
    }

    /// Like `encryption::decrypt`. `parameters` is positioned after the algorithm's object identifier.
    pub(super) fn open(
        self,
        mut parameters: Reader<'_>,
        password: &str,
        sealed: &[u8],
        budget: &mut Budget,
    ) -> Result<Option<Vec<u8>>, Fault> {
        let damaged = || Fault::damaged("key store");
        match self {
            OldLock::Pbes1 { hash, cipher } => {
                let mut parameters = parameters.enter(SEQUENCE).ok_or_else(damaged)?;
                let salt = parameters.take(OCTET_STRING).ok_or_else(damaged)?;
                let rounds = budget.spend(parameters.small_integer().ok_or_else(damaged)?)?;
                let first = hash.of(&[password.as_bytes(), salt].concat());
                let key = (1..rounds.get()).fold(first, |key, _| hash.of(&key));
                Ok(cipher.decrypt(&key[..8], &key[8..16], sealed))
            }
            // Each half of the salt derives one half of the key and IV material.
            OldLock::Jces => {
                let mut parameters = parameters.enter(SEQUENCE).ok_or_else(damaged)?;
                let salt = parameters.take(OCTET_STRING).filter(|salt| salt.len() == SALT_BYTES).ok_or_else(damaged)?;
                let iterations = parameters.small_integer().ok_or_else(damaged)?;
                let mut made = Vec::with_capacity(32);
                for half in salt.chunks(SALT_BYTES / 2) {
                    let rounds = budget.spend(iterations)?.get();
                    let hash = |known: Vec<u8>, _| Hash::Md5.of(&[&known, password.as_bytes()].concat());
                    made.extend((0..rounds).fold(half.to_vec(), hash));
                }
                Ok(Cipher::TripleDes.decrypt(&made[..24], &made[24..], sealed))
            }
            OldLock::OpenSsls(cipher) => {
                let vector = parameters.take(OCTET_STRING).ok_or_else(damaged)?;
                Ok(cipher.open(vector, password, sealed))
            }
        }
    }
}

/// A cipher for OpenSSL's PEM encryption.
#[derive(Debug, PartialEq)]
pub(super) struct OldCipher {
    name: &'static str,
    cipher: Cipher,
    key_bytes: usize,
    vector_bytes: usize,
    /// The cipher's object identifier.
    oid: &'static [u8],
}

const fn row(
    name: &'static str,
    cipher: Cipher,
    key_bytes: usize,
    vector_bytes: usize,
    oid: &'static [u8],
) -> OldCipher {
    OldCipher { name, cipher, key_bytes, vector_bytes, oid }
}

static CIPHERS: [OldCipher; 5] = [
    row("AES-128-CBC", Cipher::Aes, 16, 16, &[0x60, 0x86, 0x48, 1, 0x65, 3, 4, 1, 2]),
    row("AES-192-CBC", Cipher::Aes, 24, 16, &[0x60, 0x86, 0x48, 1, 0x65, 3, 4, 1, 22]),
    row("AES-256-CBC", Cipher::Aes, 32, 16, AES_256),
    row("DES-EDE3-CBC", Cipher::TripleDes, 24, 8, &[0x2a, 0x86, 0x48, 0x86, 0xf7, 0x0d, 3, 7]),
    row("DES-CBC", Cipher::Des, 8, 8, &[0x2b, 0x0e, 3, 2, 7]),
];

/// Converts a `Proc-Type: 4,ENCRYPTED` PEM body to the DER structure of other encrypted keys. Returns `None` if the
/// cipher is unsupported or the body is malformed.
pub(super) fn openssls_own(text: &str) -> Option<Vec<u8>> {
    let (name, rest) = text.split_once("DEK-Info:")?.1.split_once(',')?;
    let cipher = CIPHERS.iter().find(|cipher| cipher.name == name.trim())?;
    // Split by length, because the key directly follows the IV if line breaks were lost.
    let (vector, locked) = rest.trim_start().split_at_checked(cipher.vector_bytes * 2)?;
    let vector =
        vector.as_bytes().chunks(2).map(|digits| u8::from_str_radix(std::str::from_utf8(digits).ok()?, 16).ok());
    let vector = vector.collect::<Option<Vec<_>>>()?;
    let algorithm = sequence(&[&element(OID, &[cipher.oid]), &element(OCTET_STRING, &[&vector])]);
    Some(sequence(&[&algorithm, &element(OCTET_STRING, &[&super::pem::decode(locked)?])]))
}

impl OldCipher {
    fn open(&self, vector: &[u8], password: &str, locked: &[u8]) -> Option<Vec<u8>> {
        let salt = vector.get(..SALT_BYTES)?;
        let (mut key, mut last) = (Vec::new(), Vec::new());
        while key.len() < self.key_bytes {
            last = Hash::Md5.of(&[&last, password.as_bytes(), salt].concat());
            key.extend_from_slice(&last);
        }
        self.cipher.decrypt(&key[..self.key_bytes], vector, locked)
    }
}
