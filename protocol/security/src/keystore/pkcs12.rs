//! Reads and writes PKCS12 stores (RFC 7292, RFC 9579). A store holds keys and certificates in nested containers
//! ("bags"), with password-based encryption and a MAC.

use std::collections::HashMap;

use ring::digest::{self, digest};
use ring::hmac;
use ring::rand::SecureRandom;

use super::cipher::encrypt_aes_cbc;
use super::encryption::{Pkcs12KdfParams, decrypt, password_encodings, pbkdf2_key, pkcs12_kdf};
use super::iteration_budget::IterationBudget;
use super::oids::{AES_256, HMAC_SHA256, PBES2, PBKDF2};
use super::{Keystore, KeystoreError, ProtectedPart, StoredKey};
use crate::certificate::Certificate;
use crate::der::{
    EXPLICIT_0, INTEGER, NULL, OCTET_STRING, OID, Reader, SEQUENCE, SET, element, from_ber, integer, join_segments,
    sequence,
};
use crate::secret::constant_time_eq;

const FORMAT: &str = "PKCS12 store";
const DATA: &[u8] = &[0x2a, 0x86, 0x48, 0x86, 0xf7, 0x0d, 1, 7, 1];
const ENCRYPTED_DATA: &[u8] = &[0x2a, 0x86, 0x48, 0x86, 0xf7, 0x0d, 1, 7, 6];
/// The object identifier 1.2.840.113549.1.12.10.1. One more component is appended to it to give the bag type.
const BAG: &[u8] = &[0x2a, 0x86, 0x48, 0x86, 0xf7, 0x0d, 1, 12, 10, 1];
const X509: &[u8] = &[0x2a, 0x86, 0x48, 0x86, 0xf7, 0x0d, 1, 9, 22, 1];
const FRIENDLY_NAME: &[u8] = &[0x2a, 0x86, 0x48, 0x86, 0xf7, 0x0d, 1, 9, 20];
const LOCAL_KEY_ID: &[u8] = &[0x2a, 0x86, 0x48, 0x86, 0xf7, 0x0d, 1, 9, 21];
/// 2.16.840.1.113894.746875.1.1, the attribute with which Java marks trusted certificates.
const TRUSTED_USAGE: &[u8] = &[0x60, 0x86, 0x48, 1, 0x86, 0xf9, 0x66, 0xad, 0xca, 0x7b, 1, 1];
const PBMAC1: &[u8] = &[0x2a, 0x86, 0x48, 0x86, 0xf7, 0x0d, 1, 5, 14];
const SHA1: &[u8] = &[0x2b, 0x0e, 3, 2, 0x1a];
/// The object identifier 2.16.840.1.101.3.4.2. Appending 1, 2 or 3 gives SHA-256, SHA-384 or SHA-512.
const SHA2: &[u8] = &[0x60, 0x86, 0x48, 1, 0x65, 3, 4, 2];

/// The maximum nesting depth of bags.
const MAX_DEPTH: usize = 4;
/// The iteration count for written stores, the same as `keytool`'s.
const ITERATIONS: u32 = 10_000;

pub(super) fn read(bytes: &[u8], passwords: &[&str]) -> Result<Keystore, KeystoreError> {
    let mut parser = Pkcs12Parser { budget: IterationBudget::default(), bags: Bags::default(), has_password: false };
    let der = from_ber(bytes).ok_or_else(corrupt)?;
    let (content, mac) = parse_pfx(&der).ok_or_else(corrupt)?;
    let passwords = match mac {
        // Like Java, skip the MAC check if there is no password. The store is then readable only if its contents are
        // not encrypted.
        Some(mac) if !passwords.is_empty() => {
            let matching = parser.matching_password(mac, content, passwords)?;
            vec![matching.ok_or(KeystoreError::WrongPassword { format: FORMAT, part: ProtectedPart::Store })?]
        }
        _ if passwords.is_empty() => vec![""],
        _ => passwords.to_vec(),
    };
    let authenticated_safe = from_ber(content).ok_or_else(corrupt)?;
    let mut parts = Reader::new(&authenticated_safe).enter(SEQUENCE).ok_or_else(corrupt)?;
    while let Some(mut part) = parts.enter(SEQUENCE) {
        parser.read_content_info(&mut part, &passwords)?;
    }
    Ok(parser.bags.into_store(parser.has_password || mac.is_some()))
}

fn corrupt() -> KeystoreError {
    KeystoreError::corrupt(FORMAT)
}

/// Parses the outermost structure (PFX) of a store. Returns the content that the MAC covers, and the MAC, if any.
fn parse_pfx(der: &[u8]) -> Option<(&[u8], Option<Reader<'_>>)> {
    let mut pfx = Reader::new(der).enter(SEQUENCE)?;
    pfx.take(INTEGER)?;
    let mut content = pfx.enter(SEQUENCE)?;
    (content.take(OID)? == DATA).then_some(())?;
    Some((content.enter(EXPLICIT_0)?.take(OCTET_STRING)?, pfx.enter(SEQUENCE)))
}

struct Pkcs12Parser {
    budget: IterationBudget,
    bags: Bags,
    has_password: bool,
}

#[derive(Default)]
struct Bags {
    keys: Vec<(Attributes, Vec<u8>)>,
    certificates: Vec<(Attributes, Vec<u8>)>,
}

#[derive(Default)]
struct Attributes {
    /// The `localKeyId`, which links a key to its certificate.
    key_id: Option<Vec<u8>>,
    is_trusted: bool,
}

impl Pkcs12Parser {
    /// Returns the password among `passwords` with which the store's MAC verifies, if any.
    fn matching_password<'a>(
        &mut self,
        mac: Reader<'_>,
        content: &[u8],
        passwords: &[&'a str],
    ) -> Result<Option<&'a str>, KeystoreError> {
        for password in passwords {
            if self.verify_mac(mac, content, password)? {
                return Ok(Some(password));
            }
        }
        Ok(None)
    }

    fn verify_mac(&mut self, mut mac: Reader<'_>, content: &[u8], password: &str) -> Result<bool, KeystoreError> {
        let mut info = mac.enter(SEQUENCE).ok_or_else(corrupt)?;
        let mut algorithm = info.enter(SEQUENCE).ok_or_else(corrupt)?;
        let (oid, expected) = (algorithm.take(OID).ok_or_else(corrupt)?, info.take(OCTET_STRING).ok_or_else(corrupt)?);
        if oid == PBMAC1 {
            let mut parameters = algorithm.enter(SEQUENCE).ok_or_else(corrupt)?;
            let mut function = parameters.enter(SEQUENCE).ok_or_else(corrupt)?;
            function.take(OID).ok_or_else(corrupt)?;
            let function = function.enter(SEQUENCE).ok_or_else(corrupt)?;
            let hash = parameters.enter(SEQUENCE).and_then(|mut scheme| scheme.take(OID)).ok_or_else(corrupt)?;
            let (hash, length) = match hash.last() {
                Some(9) => (hmac::HMAC_SHA256, 32),
                Some(10) => (hmac::HMAC_SHA384, 48),
                Some(11) => (hmac::HMAC_SHA512, 64),
                _ => return Err(KeystoreError::unsupported("uses an unsupported MAC algorithm")),
            };
            let key = pbkdf2_key(function, password, length, &mut self.budget)?;
            return Ok(constant_time_eq(hmac::sign(&hmac::Key::new(hash, &key), content).as_ref(), expected));
        }
        let (hash, hmac_algorithm) = match (oid == SHA1, oid.strip_prefix(SHA2)) {
            (true, _) => (&digest::SHA1_FOR_LEGACY_USE_ONLY, hmac::HMAC_SHA1_FOR_LEGACY_USE_ONLY),
            (_, Some([1])) => (&digest::SHA256, hmac::HMAC_SHA256),
            (_, Some([2])) => (&digest::SHA384, hmac::HMAC_SHA384),
            (_, Some([3])) => (&digest::SHA512, hmac::HMAC_SHA512),
            _ => return Err(KeystoreError::unsupported("uses an unsupported MAC algorithm")),
        };
        let salt = mac.take(OCTET_STRING).ok_or_else(corrupt)?;
        let iterations = if mac.is_empty() { 1 } else { mac.small_integer().ok_or_else(corrupt)? };
        let kdf = Pkcs12KdfParams { algorithm: hash, salt, iterations };
        for password in password_encodings(password) {
            let key = pkcs12_kdf(&kdf, 3, &password, hash.output_len(), &mut self.budget)?;
            if constant_time_eq(hmac::sign(&hmac::Key::new(hmac_algorithm, &key), content).as_ref(), expected) {
                return Ok(true);
            }
        }
        Ok(false)
    }

    /// Reads one set of bags, either plain or encrypted.
    fn read_content_info(&mut self, content_info: &mut Reader<'_>, passwords: &[&str]) -> Result<(), KeystoreError> {
        let content_type = content_info.take(OID).ok_or_else(corrupt)?;
        let mut content = content_info.enter(EXPLICIT_0).ok_or_else(corrupt)?;
        if content_type == DATA {
            let bags = content.take(OCTET_STRING).ok_or_else(corrupt)?;
            return self.bags.read(bags, 0).ok_or_else(corrupt);
        }
        if content_type != ENCRYPTED_DATA {
            return Err(KeystoreError::unsupported("is encrypted with a certificate instead of a password"));
        }
        self.has_password = true;
        let (algorithm, ciphertext) = encrypted_content(content).ok_or_else(corrupt)?;
        for password in passwords {
            let plaintext = decrypt(algorithm, password, &ciphertext, &mut self.budget)?;
            // A wrong password can yield valid padding by chance, so check that the bags parse.
            if plaintext.is_some_and(|bags| self.bags.read(&bags, 0).is_some()) {
                return Ok(());
            }
        }
        Err(KeystoreError::WrongPassword { format: FORMAT, part: ProtectedPart::Store })
    }
}

fn encrypted_content(mut content: Reader<'_>) -> Option<(&[u8], Vec<u8>)> {
    let mut data = content.enter(SEQUENCE)?;
    data.take(INTEGER)?;
    let mut data = data.enter(SEQUENCE)?;
    data.take(OID)?;
    let algorithm = data.take(SEQUENCE)?;
    let ciphertext = match data.next_tag()? {
        0x80 => data.take(0x80)?.to_vec(),
        0xa0 => join_segments(data.take(0xa0)?)?,
        _ => return None,
    };
    Some((algorithm, ciphertext))
}

impl Bags {
    fn read(&mut self, bytes: &[u8], depth: usize) -> Option<()> {
        let der = from_ber(bytes).filter(|_| depth < MAX_DEPTH)?;
        let mut bags = Reader::new(&der).enter(SEQUENCE)?;
        while !bags.is_empty() {
            let mut bag = bags.enter(SEQUENCE)?;
            let kind = bag.take(OID)?.strip_prefix(BAG)?;
            let mut value = bag.enter(EXPLICIT_0)?;
            let attributes = bag.enter(SET).map(Attributes::read).unwrap_or_default();
            match kind {
                [1 | 2] => self.keys.push((attributes, value.next_element()?.der.into())),
                [3] => {
                    let mut certificate = value.enter(SEQUENCE)?;
                    if certificate.take(OID)? == X509 {
                        let der = certificate.enter(EXPLICIT_0)?.take(OCTET_STRING)?;
                        self.certificates.push((attributes, der.into()));
                    }
                }
                [6] => self.read(value.next_element()?.der, depth + 1)?,
                _ => {} // revocation lists and other secrets
            }
        }
        Some(())
    }

    fn into_store(self, has_password: bool) -> Keystore {
        let mut store = Keystore { format: FORMAT, has_password, ..Keystore::default() };
        let only_certificates = self.keys.is_empty();
        let mut certificate_by_key_id = HashMap::new();
        for (index, (attributes, der)) in self.certificates.into_iter().enumerate() {
            // OpenSSL does not write Java's trust attribute, so trust all certificates in a store without keys.
            if attributes.is_trusted || only_certificates {
                store.trusted.push(index);
            }
            if let Some(id) = attributes.key_id {
                certificate_by_key_id.entry(id).or_insert(index);
            }
            store.certificates.push(der);
        }
        for (attributes, der) in self.keys {
            let certificate = attributes.key_id.and_then(|id| certificate_by_key_id.get(&id).copied());
            store.trusted.extend(certificate);
            store.keys.push(StoredKey { der: Ok(der), certificate });
        }
        store
    }
}

impl Attributes {
    fn read(mut all: Reader<'_>) -> Attributes {
        let mut attributes = Attributes::default();
        while let Some(mut attribute) = all.enter(SEQUENCE) {
            match attribute.take(OID) {
                Some(LOCAL_KEY_ID) => attributes.key_id = attribute.take(SET).map(Into::into),
                Some(TRUSTED_USAGE) => attributes.is_trusted = true,
                _ => {}
            }
        }
        attributes
    }
}

/// Writes a store with one key and its chain, leaf first. OpenSSL and Java releases since 2021 can read it.
pub(crate) fn write(key: &[u8], chain: &[Vec<u8>], alias: &str, password: &str) -> Result<Vec<u8>, String> {
    let leaf = chain.first().and_then(|der| Certificate::read(der)).ok_or("the private key has no certificate")?;
    let id = digest(&digest::SHA1_FOR_LEGACY_USE_ONLY, leaf.key.der);
    let attribute = |name: &[u8], value: &[u8]| sequence(&[&element(OID, &[name]), &element(SET, &[value])]);
    let name: Vec<u8> = alias.encode_utf16().flat_map(u16::to_be_bytes).collect();
    let attributes = element(
        SET,
        &[
            &attribute(FRIENDLY_NAME, &element(0x1e, &[&name])),
            &attribute(LOCAL_KEY_ID, &element(OCTET_STRING, &[id.as_ref()])),
        ],
    );
    let bag = |kind: u8, value: &[u8], attributes: &[u8]| {
        sequence(&[&element(OID, &[BAG, &[kind]]), &element(EXPLICIT_0, &[value]), attributes])
    };
    let (algorithm, ciphertext) = encrypt(key, password)?;
    let key_bag = bag(2, &sequence(&[&algorithm, &element(OCTET_STRING, &[&ciphertext])]), &attributes);
    let certificate_bags: Vec<Vec<u8>> = (chain.iter().enumerate())
        .map(|(index, der)| {
            let value = element(EXPLICIT_0, &[&element(OCTET_STRING, &[der])]);
            bag(3, &sequence(&[&element(OID, &[X509]), &value]), if index == 0 { &attributes } else { &[] })
        })
        .collect();
    let (algorithm, ciphertext) = encrypt(&sequence(&[&certificate_bags.concat()]), password)?;
    let ciphertext = sequence(&[&element(OID, &[DATA]), &algorithm, &element(0x80, &[&ciphertext])]);
    let content = |name: &[u8], value: &[u8]| sequence(&[&element(OID, &[name]), &element(EXPLICIT_0, &[value])]);
    let authenticated_safe = sequence(&[
        &content(DATA, &element(OCTET_STRING, &[&sequence(&[&key_bag])])),
        &content(ENCRYPTED_DATA, &sequence(&[&integer(&[0]), &ciphertext])),
    ]);
    let mac = mac_data(&authenticated_safe, password)?;
    Ok(sequence(&[&integer(&[3]), &content(DATA, &element(OCTET_STRING, &[&authenticated_safe])), &mac]))
}

fn random<const N: usize>() -> Result<[u8; N], String> {
    let mut bytes = [0; N];
    ring::rand::SystemRandom::new().fill(&mut bytes).map_err(|_| "the system's random number generator failed")?;
    Ok(bytes)
}

/// Encrypts with PBES2. Returns the algorithm identifier and the ciphertext.
fn encrypt(plain: &[u8], password: &str) -> Result<(Vec<u8>, Vec<u8>), String> {
    let (salt, iv) = (random::<16>()?, random::<16>()?);
    let hash = sequence(&[&element(OID, &[HMAC_SHA256]), &element(NULL, &[])]);
    let parameters = sequence(&[&element(OCTET_STRING, &[&salt]), &integer(&ITERATIONS.to_be_bytes()), &hash]);
    let mut key = [0; 32];
    let iterations = std::num::NonZeroU32::new(ITERATIONS).ok_or("no iterations")?;
    ring::pbkdf2::derive(ring::pbkdf2::PBKDF2_HMAC_SHA256, iterations, &salt, password.as_bytes(), &mut key);
    let function = sequence(&[&element(OID, &[PBKDF2]), &parameters]);
    let cipher = sequence(&[&element(OID, &[AES_256]), &element(OCTET_STRING, &[&iv])]);
    let algorithm = sequence(&[&element(OID, &[PBES2]), &sequence(&[&function, &cipher])]);
    Ok((algorithm, encrypt_aes_cbc(&key, &iv, plain)))
}

fn mac_data(content: &[u8], password: &str) -> Result<Vec<u8>, String> {
    let salt = random::<16>()?;
    let password = password_encodings(password).swap_remove(0);
    let kdf = Pkcs12KdfParams { algorithm: &digest::SHA256, salt: &salt, iterations: ITERATIONS.into() };
    let key = pkcs12_kdf(&kdf, 3, &password, 32, &mut IterationBudget::default());
    let key = hmac::Key::new(hmac::HMAC_SHA256, &key.map_err(|_| "the password cannot be hashed")?);
    let algorithm = sequence(&[&element(OID, &[SHA2, &[1]]), &element(NULL, &[])]);
    let info = sequence(&[&algorithm, &element(OCTET_STRING, &[hmac::sign(&key, content).as_ref()])]);
    Ok(sequence(&[&info, &element(OCTET_STRING, &[&salt]), &integer(&ITERATIONS.to_be_bytes())]))
}
