//! Encrypts each block by itself, so that it can still be read with one ranged request.
//!
//! An encrypted payload is the ID of the key (u32), a salt (16 bytes), and the AES-256-GCM ciphertext with its tag. HKDF
//! derives a cipher key from the salt, which is random for each object. The nonce is the block's position, and the
//! object's key is authenticated too, so a block is valid only where it was written.

use std::io::Read;

use base64::Engine;
use base64::engine::general_purpose::STANDARD_NO_PAD;
use bytes::{Buf, BufMut, Bytes, BytesMut};
use ring::aead::{AES_256_GCM, Aad, LessSafeKey, MAX_TAG_LEN, NONCE_LEN, Nonce};
use ring::hkdf::{HKDF_SHA256, Prk, Salt};
use ring::rand::{SecureRandom, SystemRandom};

use crate::error::ArchiveError;
use crate::key_id::KeyId;

const SECRET_MIN_BYTES: usize = 32;
const FILE_MAX_BYTES: u64 = 64 << 10;
const SALT_BYTES: usize = 16;
const PREFIX_BYTES: usize = size_of::<u32>() + SALT_BYTES;
/// As the first line of a key file, lets all nodes learn a key before any of them writes with it.
const NO_KEY: &str = "none";

/// The keys of a backup. The default has none.
#[derive(Default)]
pub struct KeyRing {
    keys: Vec<(KeyId, Prk)>,
    /// Whether the first key encrypts new objects.
    encrypts: bool,
}

impl KeyRing {
    /// Reads a key file, which has one key in base64 per line.
    ///
    /// # Errors
    /// A message with the remedy. It never quotes the file.
    pub fn read(file: impl Read) -> Result<KeyRing, String> {
        const REMEDY: &str = "create a key with `openssl rand -base64 32`";
        let mut content = Vec::new();
        file.take(FILE_MAX_BYTES + 1).read_to_end(&mut content).map_err(|error| error.to_string())?;
        if content.len() as u64 > FILE_MAX_BYTES {
            return Err(format!("the file is larger than {FILE_MAX_BYTES} bytes; {REMEDY}"));
        }
        let text = config_files::decode(&content)?;
        let lines = (1..).zip(config_files::lines(&text).map(str::trim));
        let mut lines = lines.filter(|(_, line)| !line.is_empty() && !line.starts_with('#')).peekable();
        let encrypts = lines.next_if(|(_, line)| *line == NO_KEY).is_none();
        let parse = |(number, line): (usize, &str)| {
            let secret = STANDARD_NO_PAD.decode(line.trim_end_matches('=')).ok();
            let secret = secret.filter(|secret| secret.len() >= SECRET_MIN_BYTES);
            let invalid = || format!("line {number} is not at least {SECRET_MIN_BYTES} bytes in base64; {REMEDY}");
            secret.map(|secret| derive(&secret)).ok_or_else(invalid)
        };
        let keys: Vec<_> = lines.map(parse).collect::<Result<_, _>>()?;
        if keys.is_empty() { Err(format!("the file has no key; {REMEDY}")) } else { Ok(KeyRing { keys, encrypts }) }
    }

    /// The key that encrypts new objects.
    pub fn writing_key(&self) -> Option<KeyId> {
        self.keys.first().filter(|_| self.encrypts).map(|(id, _)| *id)
    }

    pub fn ids(&self) -> impl Iterator<Item = KeyId> {
        self.keys.iter().map(|(id, _)| *id)
    }

    /// Returns the encryptor for one new object, unless objects are written as plaintext.
    pub(crate) fn encryptor(&self) -> Option<Encryptor> {
        let (id, secret) = self.keys.first().filter(|_| self.encrypts)?;
        let mut salt = [0; SALT_BYTES];
        SystemRandom::new().fill(&mut salt).expect("the object's key has needed random bytes already");
        Some(Encryptor { id: *id, salt, cipher: cipher(secret, &salt) })
    }

    pub(crate) fn secret(&self, key: &str, id: KeyId) -> Result<&Prk, ArchiveError> {
        let found = self.keys.iter().find(|(known, _)| *known == id);
        found.map(|(_, secret)| secret).ok_or_else(|| ArchiveError::UnknownKey { key: key.to_owned(), id })
    }

    /// Decrypts the payload of the block at `position` of the object `key`.
    pub(crate) fn decrypt(&self, key: &str, position: u64, mut payload: Bytes) -> Result<(KeyId, Bytes), ArchiveError> {
        if payload.len() < PREFIX_BYTES + MAX_TAG_LEN {
            return Err(ArchiveError::corrupt(key, "an encrypted block is truncated"));
        }
        let (id, mut salt) = (KeyId(payload.get_u32()), [0; SALT_BYTES]);
        payload.copy_to_slice(&mut salt);
        let (cipher, mut content) = (cipher(self.secret(key, id)?, &salt), BytesMut::from(payload));
        let opened =
            cipher.open_in_place(nonce(position), Aad::from(key), &mut content).map(|plaintext| plaintext.len());
        content.truncate(opened.map_err(|_| ArchiveError::corrupt(key, "an encrypted block was changed or moved"))?);
        Ok((id, content.freeze()))
    }
}

/// Encrypts the blocks of one object.
pub(crate) struct Encryptor {
    pub(crate) id: KeyId,
    salt: [u8; SALT_BYTES],
    cipher: LessSafeKey,
}

impl Encryptor {
    /// No two calls may have the same `position`.
    pub(crate) fn encrypt(&self, key: &str, position: u64, parts: &[Bytes]) -> Bytes {
        let mut payload = Vec::with_capacity(PREFIX_BYTES + parts.iter().map(Bytes::len).sum::<usize>() + MAX_TAG_LEN);
        payload.put_u32(self.id.0);
        payload.put_slice(&self.salt);
        parts.iter().for_each(|part| payload.put_slice(part));
        let tag = self.cipher.seal_in_place_separate_tag(nonce(position), Aad::from(key), &mut payload[PREFIX_BYTES..]);
        payload.put_slice(tag.expect("a block is far below the cipher's limit of 64 GiB").as_ref());
        payload.into()
    }
}

fn derive(secret: &[u8]) -> (KeyId, Prk) {
    let (secret, mut digest) = (Salt::new(HKDF_SHA256, b"ottla backup").extract(secret), [0; 32]);
    let filled = secret.expand(&[b"id"], HKDF_SHA256).and_then(|output| output.fill(&mut digest));
    filled.expect("the output has the size of one digest");
    (KeyId(digest.as_slice().get_u32()), secret)
}

fn cipher(secret: &Prk, salt: &[u8]) -> LessSafeKey {
    let info = [b"object", salt];
    LessSafeKey::new(secret.expand(&info, &AES_256_GCM).expect("the output has the size of one digest").into())
}

fn nonce(position: u64) -> Nonce {
    let mut bytes = [0; NONCE_LEN];
    bytes[NONCE_LEN - size_of::<u64>()..].copy_from_slice(&position.to_be_bytes());
    Nonce::assume_unique_for_key(bytes)
}
